//! The scheduler on this device's clock.

use crate::submit::task_data::DATA_READER;
use rc_node_base::clock;
use rc_p2p::SlowHandshake;
use rc_scheduler::{
    ClockTimes, CommandId, DeviceId, Effect, Epoch, Fact, MonoTime, PollOutput, Scheduler, SchedulerInput,
    SchedulerView, TaskId, TimeSpan,
};

/// The scheduler, with the times of its last input and of its next tick.
pub struct TimedScheduler {
    core: Scheduler,
    fed_at: ClockTimes,
    wake: Option<MonoTime>,
}

impl TimedScheduler {
    /// Takes over a restored scheduler, which may have effects already.
    pub fn new(mut core: Scheduler) -> Self {
        core.read_data_with(DATA_READER);
        core.recognise_bulk_commands_with(rc_node_model::conventions::is_bulk_command);
        Self { core, fed_at: clock::now(), wake: None }
    }

    /// Read access to the scheduler's state.
    pub fn view(&self) -> SchedulerView<'_> {
        self.core.view()
    }

    /// Gives the scheduler an input. All effects must be polled before the next one.
    pub(crate) fn handle(&mut self, input: SchedulerInput) {
        self.fed_at = clock::now();
        self.core.handle(self.fed_at, input);
    }

    /// Has the scheduler send records to a device. As after [`Self::handle`], all effects must be polled.
    pub(crate) fn share(&mut self, tasks: &[TaskId], device: DeviceId) {
        self.fed_at = clock::now();
        self.core.share(self.fed_at, tasks, device);
    }

    /// Cancels a task unless it runs or has succeeded. As after [`Self::handle`], all effects must be polled.
    pub(crate) fn withdraw(&mut self, id: CommandId, task: TaskId) {
        self.fed_at = clock::now();
        self.core.withdraw(self.fed_at, id, task);
    }

    /// Adds facts that the scheduler stores but does not interpret. As after [`Self::handle`], all effects must be polled.
    pub fn annotate(&mut self, facts: Vec<(TaskId, Fact)>) {
        self.fed_at = clock::now();
        self.core.annotate(self.fed_at, facts);
    }

    /// Passes on the CPU that a command wants, in thousandths of a core. As after [`Self::handle`], all effects must be
    /// polled.
    pub(crate) fn note_cpu_demand(&mut self, task: TaskId, milli: u32) {
        self.fed_at = clock::now();
        self.core.note_cpu_demand(self.fed_at, task, milli);
    }

    /// Passes on whether an attempt waits for subtasks. As after [`Self::handle`], all effects must be polled.
    pub(crate) fn note_subtask_wait(&mut self, task: TaskId, epoch: Epoch, is_waiting: bool) {
        self.fed_at = clock::now();
        self.core.note_subtask_wait(self.fed_at, task, epoch, is_waiting);
    }

    /// Passes on the number of abandoned handlers. As after [`Self::handle`], all effects must be polled.
    pub(crate) fn note_abandoned_handlers(&mut self, count: u32) {
        self.fed_at = clock::now();
        self.core.note_abandoned_handlers(self.fed_at, count);
    }

    /// Tells the scheduler that this device is short of space. As after [`Self::handle`], all effects must be polled.
    pub(crate) fn make_room(&mut self) {
        self.fed_at = clock::now();
        self.core.make_room(self.fed_at);
    }

    /// Gives peers more time if the cluster is large. Takes effect with the next input.
    pub(crate) fn note_slow_handshake(&mut self, handshake: SlowHandshake) {
        let took = TimeSpan(u64::try_from(handshake.took.as_micros()).unwrap_or(u64::MAX));
        self.core.note_slow_handshake(took, handshake.devices);
    }

    /// The next effect; `None` when the scheduler is idle.
    pub(crate) fn poll(&mut self) -> Option<Effect> {
        match self.core.poll() {
            PollOutput::Effect(effect) => Some(effect),
            PollOutput::Idle { wake } => {
                self.wake = wake;
                None
            }
        }
    }

    /// The time of the last input.
    pub(crate) const fn fed_at(&self) -> ClockTimes {
        self.fed_at
    }

    /// When the scheduler needs a tick.
    pub(crate) const fn wake(&self) -> Option<MonoTime> {
        self.wake
    }
}
