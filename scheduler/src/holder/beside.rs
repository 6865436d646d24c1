//! Starts a command beside a replica at once, on that replica's slot (rule 33j).
//!
//! A replica is a running instance of a service. A command that runs *beside* one needs no slot or credit of its own.

use super::LeasePhase;
use super::run::start_of;
use crate::core::Scheduler;
use crate::effect::Effect;
use crate::id::TaskId;
use crate::record::LeasedFact;

impl Scheduler {
    /// Starts a lease that was just taken.
    pub(super) fn start_beside(&mut self, task: TaskId, lease: &LeasedFact) {
        let Some(start) = start_of(task, &self.store.entries()[&task], lease) else { return };
        let Some(run) = self.holder.runs.get_mut(task) else { return };

        run.phase = LeasePhase::Running;
        self.holder.queue.remove(task);
        self.holder.beside.insert(task);
        self.agenda.emit(Effect::Start(start));
    }
}
