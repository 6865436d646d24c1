//! Holds the state of a simulated device: scheduler, disk, attempts, clocks, and whether it is running.

use super::disk::SimDisk;
use super::event::SimEvent;
use super::executor::SimExecutor;
use super::heat::CpuSamples;
use crate::clock::{DeviceClock, TrueMicros};
use crate::fault::MidStepFault;
use rc_scheduler::{Capacity, DeviceId, DeviceRecord, Effect, Scheduler, SchedulerConfig};

/// A fault planned for a device after a number of effects.
#[derive(Clone, Copy, Debug)]
pub struct PlannedFault {
    /// Number of effects that it still carries out.
    pub left: u32,
    /// The kind of fault.
    pub fate: MidStepFault,
    /// When it is running again after the fault.
    pub back: Option<TrueMicros>,
}

/// One device.
pub struct SimDevice {
    /// Its name.
    pub id: DeviceId,
    /// The scheduler, while the process is running.
    pub core: Option<Scheduler>,
    /// Increases with every start.
    pub life: u32,
    /// Its disk.
    pub disk: SimDisk,
    /// Its attempts.
    pub executor: SimExecutor,
    /// Its clocks.
    pub clock: DeviceClock,
    /// Whether it has joined the cluster.
    pub joined: bool,
    /// Whether its host answers; true even if only the process is dead.
    pub host_up: bool,
    /// Since when the process is suspended.
    pub asleep_since: Option<TrueMicros>,
    /// Events that arrived while it was suspended, with their sources.
    pub inbox: Vec<(usize, SimEvent)>,
    /// The time of the valid timer event in the queue.
    pub tick_at: Option<TrueMicros>,
    /// Distinguishes that timer event from older ones.
    pub tick_stamp: u64,
    /// A planned fault.
    pub doom: Option<PlannedFault>,
    /// Effects that it had not yet carried out when it was suspended.
    pub unfinished: Vec<Effect>,
    /// When its core made the latest effects; a freeze may delay them.
    pub stepped_at: TrueMicros,
    /// It is carrying out effects decided before it was suspended.
    pub waking: bool,
    /// Number of effects carried out in all incarnations.
    pub effects: u64,
    /// The owner's settings.
    pub config: SchedulerConfig,
    /// Its capacity.
    pub capacity: Capacity,
    /// A fixed CPU load in parts per million; `None`: the load follows from its attempts.
    pub load: Option<u32>,
    /// Recent measurements of its CPU load.
    pub heat: CpuSamples,
    /// When its present or last incarnation started.
    pub born: TrueMicros,
    /// When its owner paused it.
    pub paused: Option<TrueMicros>,
    /// When its owner reclaimed it.
    pub reclaimed: Option<TrueMicros>,
    /// Its own old records, for replayed gossip.
    pub gossiped: Vec<DeviceRecord>,
}

impl SimDevice {
    /// Whether the process is running and not suspended.
    #[must_use]
    pub const fn is_awake(&self) -> bool {
        self.core.is_some() && self.asleep_since.is_none()
    }
}
