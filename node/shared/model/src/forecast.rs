//! The question and the answer of a simulation. The engine runs it.

use crate::reasons::CodedReason;
use rc_scheduler::{Capacity, DeviceId, TaskId, TimeSpan};
use std::time::Duration;

/// Most devices in a simulation, and most tasks. If there are more tasks, the newest are used.
pub const DEVICES_MAX: usize = 64;
/// See [`DEVICES_MAX`].
pub const TASKS_MAX: usize = 5_000;
/// Longest time that a simulation may compute.
pub const WORK_TIME_MAX: Duration = Duration::from_secs(30);

/// The changes to simulate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForecastChanges {
    /// Devices to leave out.
    pub without: Vec<DeviceId>,
    /// Devices to add.
    pub add: Vec<AddedDevice>,
    /// Replays finished tasks that were submitted within this time before now, instead of simulating the open ones.
    pub replay: Option<TimeSpan>,
}

/// An additional device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddedDevice {
    /// The capacity that it would report.
    pub capacity: Capacity,
    /// An existing device whose speed it has.
    pub like: Option<DeviceId>,
}

/// A forecast is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ForecastError {
    /// The question is invalid.
    #[error("{0}")]
    Asked(String),
    /// There are too many devices.
    #[error("{0} devices are too many to simulate; the limit is {DEVICES_MAX}")]
    TooManyDevices(usize),
    /// The simulation takes too long.
    #[error("the simulation takes more than {} s on this device; simulate fewer tasks or a shorter time", WORK_TIME_MAX.as_secs())]
    TooLong,
    /// The simulated scheduler did not start.
    #[error("cannot start the simulated cluster: {0}")]
    Broken(String),
}

/// The result of a simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterForecast {
    /// Milliseconds until the last task that can run has ended; in a replay, since the first submission.
    pub makespan_ms: u64,
    /// All tasks, in the order of their submission.
    pub tasks: Vec<TaskForecast>,
}

/// The predicted course of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskForecast {
    /// The real task.
    pub task: TaskId,
    /// The task type.
    pub task_type: String,
    /// Time of submission in milliseconds: 0 (now) for open tasks, and in a replay since the first submission.
    pub submitted_ms: u64,
    /// The device, and the start and end of the run in milliseconds from now; in a replay, since the first submission.
    pub runs: Option<(DeviceId, u64, u64)>,
    /// Why it would not run, for people.
    pub misfit: Option<String>,
    /// The same as a value, if it waits for a device.
    pub cause: Option<CodedReason>,
    /// The source of its running time.
    pub basis: EstimateBasis,
}

/// The source of a running time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EstimateBasis {
    /// The task's own record: it has run on that device.
    Own,
    /// The median of this many similar tasks on that device.
    There(usize),
    /// The median of this many similar tasks on other devices.
    Elsewhere(usize),
    /// There is no record of similar tasks, so the timeout is used as the upper bound.
    Timeout,
}
