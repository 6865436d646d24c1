//! Simulates how a node treats the earlier runs of a schedule, runs by hand and pauses, with the rules of
//! `scheduler/src/schedule/runs.rs`. All devices learn of a user's change at once.

use super::SimWorld;
use crate::clock::{MS, TrueMicros};
use crate::invariants;
use crate::workload::ScheduleRole;
use rc_scheduler::schedule::{Overlap, RunStanding, ScheduleEdit};
use rc_scheduler::{Liveness, Status, TaskId};

impl SimWorld {
    /// The first script of the run to which a script belongs.
    pub(crate) fn run_of(&self, script: usize) -> Option<usize> {
        match self.scripts[script].in_schedule {
            Some(ScheduleRole::Beside(run)) => Some(run),
            Some(ScheduleRole::ByHand(_)) => Some(script),
            _ => self.scripts[script].due.map(|_| script),
        }
    }

    fn tasks_of_run(&self, run: usize) -> Vec<TaskId> {
        self.tasks.iter().filter(|(script, _)| self.run_of(**script) == Some(run)).map(|(_, task)| *task).collect()
    }

    /// The runs whose records a device has.
    pub(super) fn runs_seen_by(&self, device: usize) -> Vec<(usize, RunStanding)> {
        let Some(view) = self.devices[device].core.as_ref().map(rc_scheduler::Scheduler::view) else { return vec![] };
        let of_task = |task: TaskId| {
            let holder = view.record(task)?.resolve().lease.map(|lease| lease.to);
            let is_gone = view.peers().any(|peer| Some(peer.device) == holder && peer.liveness == Liveness::Offline);
            // As a node shows it: a lease stays open until another one follows.
            let status = view.status(task).map(|it| if is_gone && !it.is_terminal() { Status::Pending } else { it })?;
            Some(RunStanding::of_task(status, view.waiting_reason(task).map(|(reason, _)| reason), false))
        };
        let runs = self.tasks.keys().copied().filter(|script| self.run_of(*script) == Some(*script));
        runs.map(|run| (run, RunStanding::of_run(self.tasks_of_run(run).into_iter().filter_map(of_task)))).collect()
    }

    /// Withdraws the runs that give way to the one of this script.
    pub(super) fn make_way(&mut self, device: usize, script: usize) {
        invariants::a_run_begins(self, device, script);
        for (run, standing) in self.runs_seen_by(device) {
            if run != script && standing.gives_way(Overlap::Skip) {
                self.tasks_of_run(run).into_iter().for_each(|task| self.withdraw(device, task));
            }
        }
    }

    /// Starts the runs that a user has asked this device for since a time.
    pub(super) fn run_by_hand(&mut self, device: usize, since: TrueMicros) {
        for script in 0..self.scripts.len() {
            if let Some(ScheduleRole::ByHand(at)) = self.scripts[script].in_schedule
                && self.scripts[script].device == device
                && (since..self.now).contains(&at)
                && !self.runs_seen_by(device).iter().any(|(_, run)| run.holds_back_a_run_by_hand(Overlap::Skip))
            {
                self.make_way(device, script);
                self.submit_alone(device, script);
            }
        }
    }

    /// The changes that users have made by a time, in order.
    fn schedule_edits(&self, by: TrueMicros) -> impl DoubleEndedIterator<Item = (TrueMicros, ScheduleEdit)> {
        let edits = self.scripts.iter().filter_map(|script| match script.in_schedule? {
            ScheduleRole::Pause(at) => Some((at, ScheduleEdit::Pause)),
            ScheduleRole::Replace(at) => Some((at, ScheduleEdit::Replace)),
            ScheduleRole::Resume(at) => Some((at, ScheduleEdit::Resume)),
            ScheduleRole::Beside(_) | ScheduleRole::ByHand(_) => None,
        });
        edits.filter(move |(at, _)| *at <= by)
    }

    /// Whether the stored schedule is paused, and the true time of its last change in milliseconds.
    pub(super) fn schedule_pause(&self) -> (bool, u64) {
        self.schedule_edits(self.now).fold((false, 0), |(was, _), (at, edit)| (edit.leaves_paused(was), at / MS))
    }

    /// Whether the user had asked for a pause at a time, and not for its end.
    pub(crate) fn is_pause_wanted(&self, at: TrueMicros) -> bool {
        let last = self.schedule_edits(at).rfind(|(_, edit)| *edit != ScheduleEdit::Replace);
        last.is_some_and(|(_, edit)| edit == ScheduleEdit::Pause)
    }

    /// Whether a due time needs no run: it came during a pause, or while another run was running.
    pub(crate) fn may_be_left_out(&self, script: usize) -> bool {
        let Some(due) = self.scripts[script].due else { return false };
        let ran_then = |(other, task): (&usize, &TaskId)| {
            let mut starts = self.oracle.starts.get(task).into_iter().flatten();
            starts.any(|start| (start.at..start.at + self.scripts[*other].length).contains(&due))
        };
        self.is_pause_wanted(due) || self.tasks.iter().any(ran_then)
    }
}
