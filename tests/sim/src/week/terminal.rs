//! Closes the terminal of a job, as the client handles that: commands that have not started are cancelled, the others get
//! 12 hours, and `--resume` submits the cancelled ones again.

use super::HOUR;
use crate::clock::SECOND;
use crate::workload::ClientOp;
use crate::world::SimWorld;
use rc_scheduler::TaskId;
use std::ops::Range;

const GRACE: u64 = 12 * HOUR;

/// The stages of a closed terminal, in their order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TerminalStage {
    Open,
    Closed,
    GraceOver,
    Resumed,
}

/// A terminal that closes while its job may still run.
pub(super) struct ClosingTerminal {
    scripts: Range<usize>,
    /// From the second at which it closes to that of `--resume`.
    closed: Range<u64>,
    /// The device that gets the requests.
    device: usize,
    stage: TerminalStage,
    pub(super) cancelled: Vec<TaskId>,
}

impl ClosingTerminal {
    pub(super) const fn new(scripts: Range<usize>, closed: Range<u64>, device: usize) -> Self {
        Self { scripts, closed, device, stage: TerminalStage::Open, cancelled: Vec::new() }
    }

    /// Makes the requests that are due.
    pub(super) fn advance(&mut self, world: &mut SimWorld) {
        let second = world.now / SECOND;
        match self.stage {
            TerminalStage::Open if second >= self.closed.start => {
                self.cancel_open(world, |world, task| world.attempts().all(|attempt| attempt.task != task));
                self.stage = TerminalStage::Closed;
            }
            TerminalStage::Closed | TerminalStage::GraceOver if second >= self.closed.end => {
                for task in &self.cancelled {
                    world.client(ClientOp::Reopen(*task, self.device));
                }
                self.stage = TerminalStage::Resumed;
            }
            TerminalStage::Closed if second >= self.closed.start + GRACE => {
                self.cancel_open(world, |_, _| true);
                self.stage = TerminalStage::GraceOver;
            }
            _ => {}
        }
    }

    fn cancel_open(&mut self, world: &mut SimWorld, is_meant: impl Fn(&SimWorld, TaskId) -> bool) {
        for script in self.scripts.clone() {
            let Some(task) = world.tasks.get(&script).copied() else { continue };
            let is_open = !world.oracle.told.contains_key(&(task, 0)) && !self.cancelled.contains(&task);
            if is_open && is_meant(world, task) {
                world.client(ClientOp::Cancel(task, self.device));
                self.cancelled.push(task);
            }
        }
    }
}
