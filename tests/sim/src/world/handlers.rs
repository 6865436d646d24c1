//! Simulates handlers that wait for subtasks, and handlers that work on after their attempts (rule 26d).

use super::SimWorld;
use super::event::SimEvent;
use crate::clock::{MS, TrueMicros};
use rc_scheduler::{Epoch, TaskId};

/// The time between two looks of a parent at its subtask.
const POLL_PAUSE: TrueMicros = 100 * MS;

impl SimWorld {
    /// Lets an attempt begin or cease to wait for its subtask.
    pub(crate) fn set_waiting(&mut self, device: usize, task: TaskId, epoch: Epoch, is_waiting: bool) {
        let it = &mut self.devices[device];
        if let Some((core, run)) = it.core.as_mut().zip(it.executor.runs.get_mut(&(task, epoch))) {
            run.is_waiting = is_waiting;
            core.note_subtask_wait(it.clock.read(self.now), task, epoch, is_waiting);
            self.drain(device);
        }
    }

    /// Lets a waiting parent do its own work if the end of its subtask has been reported, or else look again later.
    pub(crate) fn look_at_subtask(&mut self, device: usize, task: TaskId, epoch: Epoch) {
        let Some(run) = self.devices[device].executor.runs.get_mut(&(task, epoch)) else { return };
        let wanted = self.scripts[run.script].waits_for;
        let mut subtasks = self.oracle.accepted.iter().filter(|(_, accepted)| Some(accepted.script) == wanted);
        let has_ended = subtasks.any(|(id, _)| self.oracle.told.range((*id, 0)..=(*id, u32::MAX)).next().is_some());

        run.at = self.now + if has_ended { run.length } else { POLL_PAUSE };
        self.queue.push(run.at, SimEvent::Stage { device, task, epoch, stamp: run.stamp });
        if has_ended {
            self.set_waiting(device, task, epoch, false);
        }
    }

    /// Abandons the handler of an attempt that ends, if its script says so.
    pub(crate) fn abandon_handler(&mut self, device: usize, script: usize) {
        if let Some(time) = self.scripts[script].abandoned_for {
            self.queue.push(self.now + time, SimEvent::HandlerReturns { device });
            self.set_abandoned(device, self.devices[device].executor.abandoned + 1);
        }
    }

    /// Frees the slot of an abandoned handler.
    pub(crate) fn handler_returns(&mut self, device: usize) {
        self.set_abandoned(device, self.devices[device].executor.abandoned.saturating_sub(1));
    }

    fn set_abandoned(&mut self, device: usize, count: u32) {
        let it = &mut self.devices[device];
        it.executor.abandoned = count;
        if let Some(core) = it.core.as_mut() {
            core.note_abandoned_handlers(it.clock.read(self.now), count);
            self.drain(device);
        }
    }
}
