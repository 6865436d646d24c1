//! The constants of the protocol, all durations or counts. Every device of a cluster should use the same.

use crate::task::{ReadNeeds, TaskNeeds};
use crate::time::TimeSpan;

/// The constants that a device may change, with the defaults of PROTOCOL.md.
#[derive(Clone, Debug)]
pub struct SchedulerConfig {
    /// R: the number of members in a task's replica set. More replicas cost bytes, fewer survive fewer losses.
    pub replica_set_size: usize,
    /// Up to this many other devices, every two exchange heartbeats. With more, a device does so with its neighbours and
    /// with those that it has business with (rule 19a).
    pub all_beat_up_to: usize,
    /// The number of neighbours on each side.
    pub neighbours: usize,
    /// Period of the heartbeat to each peer.
    pub beat: TimeSpan,
    /// F: after this long without an echo from anybody, a device considers itself isolated. `isolated + beat + drift <
    /// dead` must hold.
    pub isolated: TimeSpan,
    /// D: this long after its last answer, a peer is declared dead. Wi-Fi often fails for some seconds, and a peer that
    /// is back sooner has lost nothing.
    pub dead: TimeSpan,
    /// P: how long a device waits for answers before it acts without them.
    pub patience: TimeSpan,
    /// How many devices must have stored a task before `submit` answers, the accepting one included.
    pub ack_disks: usize,
    /// After this long `submit` answers anyway, with the true count.
    pub ack_timeout: TimeSpan,
    /// After this long without a sign of life, a device no longer counts for the choice of replicas in reserve.
    pub reserve_after: TimeSpan,
    /// Longest wait for a silent holder that is not proven dead, from when it was last heard, before its task is leased
    /// again. A quarter of the attempt's age, if that is shorter: a long task is worth some patience.
    pub silent_holder_max: TimeSpan,
    /// How far beyond its timeout an attempt may run before the lease counts as lost, even if its holder is online.
    pub overrun: TimeSpan,
    /// How long a credit is valid.
    pub credit_ttl: TimeSpan,
    /// How much work a device accepts ahead, measured by what it completed lately and by how long tasks of those types
    /// took.
    pub window: TimeSpan,
    /// A lease that has waited longer than this moves to an idle device. If there is none and tasks wait longer than
    /// this, the cluster reports that it could use another device.
    pub move_after: TimeSpan,
    /// An attempt is a straggler when it has run for longer than this, and longer than
    /// [`SchedulerConfig::straggler_percent`] of what 95 of 100 attempts of its type took. A task that asks for it then
    /// gets a copy on another device (rule 28c).
    pub straggler_floor: TimeSpan,
    /// See [`SchedulerConfig::straggler_floor`].
    pub straggler_percent: u32,
    /// This many attempts of a type must have succeeded before any of that type can be a straggler.
    pub straggler_samples: u32,
    /// Period of the comparison of digests with each peer.
    pub digest_period: TimeSpan,
    /// Records that changed less than this ago are not compared: their facts are probably still in flight.
    pub digest_quiet: TimeSpan,
    /// How long an ended task is kept, in running time of the device that accepted it.
    pub retention: TimeSpan,
    /// Most ended tasks whose records a device keeps, of those it accepted; beyond that, the oldest are purged early.
    /// Bounds memory and disk at any rate of tasks.
    pub ended_tasks_max: usize,
    /// How often the running time is saved; a device that stops loses up to this much of it.
    pub clock_save: TimeSpan,
    /// Open tasks that a device accepts before it answers `QueueFull`.
    pub queue_max: usize,
    /// Approximate limit for the bytes of facts in one frame.
    pub frame_bytes: usize,
    /// Most unacknowledged frames per peer.
    pub frames_in_flight: usize,
    /// Facts that nobody waits for are batched for this long before they are sent; twice as long if their writer sends
    /// them itself, and four times as long on the one of a pair with the larger id. Longer saves frames and disk syncs,
    /// and leaves the replicas beyond the first few behind for longer.
    pub gather: TimeSpan,
    /// How many leases may end without the task's fault (device lost, lease released) before the task fails.
    pub releases_max: u32,
    /// How long a device gets no work of a kind that it could not run, while another device fits.
    pub fault_pause: TimeSpan,
    /// Reads what a task needs of a device from the parts that the core does not interpret.
    pub read_needs: ReadNeeds,
}

impl Default for SchedulerConfig {
    fn default() -> Self {
        Self {
            replica_set_size: 3,
            all_beat_up_to: 8,
            neighbours: 2,
            beat: TimeSpan::from_ms(1_000),
            isolated: TimeSpan::from_secs(3),
            dead: TimeSpan::from_ms(5_800),
            patience: TimeSpan::from_secs(10),
            ack_disks: 2,
            ack_timeout: TimeSpan::from_secs(2),
            reserve_after: TimeSpan::from_secs(30),
            silent_holder_max: TimeSpan::from_secs(60),
            overrun: TimeSpan::from_secs(30),
            credit_ttl: TimeSpan::from_secs(2),
            window: TimeSpan::from_secs(1),
            move_after: TimeSpan::from_secs(2),
            straggler_floor: TimeSpan::from_secs(1),
            straggler_percent: 200,
            straggler_samples: 20,
            digest_period: TimeSpan::from_secs(30),
            digest_quiet: TimeSpan::from_secs(5),
            retention: TimeSpan::from_secs(7 * 24 * 3_600),
            ended_tasks_max: 100_000,
            clock_save: TimeSpan::from_secs(3_600),
            queue_max: 1_000_000,
            frame_bytes: 256 * 1024,
            frames_in_flight: 8,
            gather: TimeSpan::from_ms(5),
            releases_max: 20,
            fault_pause: TimeSpan::from_secs(60),
            read_needs: TaskNeeds::none,
        }
    }
}
