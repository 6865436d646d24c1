//! Facts about an attempt that the node knows and passes to the built-in handlers. Programs never see them.

use crate::SubtaskSettings;
use rc_node_base::locks::locked;
use rc_scheduler::{DeviceId, RerunCause, RerunMark, RunSandboxes, TaskTraits, may_rerun};
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

/// The facts about one attempt.
#[derive(Debug, Default)]
pub struct AttemptSettings {
    /// The things that it may use.
    pub scope: AttemptScope,
    /// The facts that decide whether it may run again.
    pub reruns: RerunOptions,
    /// Gets the CPU that its program wants.
    pub cpu_demand: CpuDemandReporter,
    /// Frees its slot while it waits for subtasks.
    pub subtasks: Arc<SubtaskSettings>,
    /// The socket of its node, if the handler is part of a Rust program.
    pub node_socket: OnceLock<Arc<Path>>,
}

/// Tells the scheduler how many cores a command uses or waits for (rule 26c).
#[derive(Default)]
pub struct CpuDemandReporter {
    tell: Option<Box<dyn Fn(u32) + Send + Sync>>,
    told_milli: Mutex<Option<u32>>,
}

impl std::fmt::Debug for CpuDemandReporter {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("CpuDemandReporter").field("told_milli", &self.told_milli).finish_non_exhaustive()
    }
}

impl CpuDemandReporter {
    /// Smaller changes are not passed on.
    const STEP_MILLI: u32 = 100;

    /// `tell` gets thousandths of cores, and must not block.
    pub fn new(tell: impl Fn(u32) + Send + Sync + 'static) -> Self {
        Self { tell: Some(Box::new(tell)), told_milli: Mutex::default() }
    }

    /// Notes a measurement, in thousandths of cores.
    pub fn report(&self, milli: u32) {
        let mut told = locked(&self.told_milli);
        if let Some(tell) = &self.tell
            && told.is_none_or(|told| told.abs_diff(milli) >= Self::STEP_MILLI)
        {
            *told = Some(milli);
            tell(milli);
        }
    }
}

/// The things that an attempt may use, and its layout. Attempts share a warm process only if all of this is equal.
#[derive(Debug, Default, Clone)]
pub struct AttemptScope {
    /// A guest may have asked for the task.
    pub is_for_guest: bool,
    /// The guest that is known to have asked for it.
    pub guest: Option<DeviceId>,
    /// The user has started it on this device, so the originals for `undo` may give way to it.
    pub is_own_job: bool,
    /// The task is private, and its cluster may have guests.
    pub is_private: bool,
    /// It is a member's task that reads a volume which it does not have.
    pub may_read_volumes: bool,
    /// The volume that it may have.
    pub volume: Option<String>,
    /// `None` unless it asked for caches when it was submitted.
    pub caches: Option<CacheScope>,
    /// The affinity key of its warm process, and its submitter.
    pub warm: Option<(u32, String)>,
    /// A `map` waits for the results and syncs them itself. It ends with a power cut here, or may run the command again.
    pub has_transient_results: bool,
    /// The work directory is `HOME` and `TMPDIR`, too, and `data` is a link in it, which can be moved.
    pub has_single_directory: bool,
}

/// The commands with which a command shares its caches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CacheScope {
    /// The commands of all members.
    Members,
    /// The commands of this guest.
    Guest(DeviceId),
    /// None: it gets empty directories, which are not kept.
    Nobody,
}

/// Another device that could take the task now.
#[derive(Debug, Clone, Copy)]
pub struct OtherDevice {
    /// Its id.
    pub id: DeviceId,
    /// It has a sandbox.
    pub is_sandboxed: bool,
}

/// The facts that decide whether a task runs again after this attempt, and the runner's decision.
#[derive(Debug, Default)]
pub struct RerunOptions {
    /// The task's traits.
    pub traits: TaskTraits,
    /// This device has no sandbox.
    pub lacks_sandbox: bool,
    /// An earlier attempt has failed on a device without one.
    pub has_run_unsandboxed: bool,
    /// The task has been started or passed on before.
    pub is_repeated: bool,
    /// The attempt has the device to itself, so a kill for memory rules the device out.
    pub is_alone: bool,
    /// A kill for memory has hit an earlier attempt, or may have.
    pub may_have_lacked_memory: bool,
    /// No attempt was killed before, and the crash limit leaves room for a kill.
    pub has_room_for_kill: bool,
    /// Its submitter may print its output while it runs.
    pub is_streamed: bool,
    /// It is no part of a job, so a user who reads its output takes that for its result.
    pub is_single: bool,
    /// Its submitter has named the devices for it.
    pub has_named_devices: bool,
    /// Some other devices; the submitter's comes first.
    pub others: Vec<OtherDevice>,
    /// Some other devices that could run the task if they had its volume.
    pub other_homes: Vec<DeviceId>,
    /// The device on which it was submitted.
    pub submitter: Option<DeviceId>,
    /// It is a command for which placeholders may be of use.
    pub may_get_placeholders: bool,
    /// The version of that device's list of programs, if the task names it.
    pub programs_version: Option<u64>,
    /// Identifies the task's job, or else the task. All runs of one `map` line are one job, and so are all of `watch`.
    pub job: u64,
    /// Identifies the tasks whose notices one user reads together, such as one run of `map`.
    pub audience: u64,
    /// The reason for running the task again.
    pub mark: Mutex<Option<RerunMark>>,
    /// See [`Self::note_unread_payload`].
    pub unread_payload: OnceLock<()>,
}

impl RerunOptions {
    /// Whether the task may run again on a device with or without a sandbox.
    pub fn permits(&self, cause: RerunCause, next: bool) -> bool {
        let earlier = !self.lacks_sandbox && !self.has_run_unsandboxed;
        may_rerun(&self.traits, cause, RunSandboxes { earlier, next }).is_ok()
    }

    /// Whether the task may run again on this device.
    pub fn permits_here(&self, cause: RerunCause) -> bool {
        self.permits(cause, !self.lacks_sandbox)
    }

    /// The other devices on which the task may run again.
    pub fn permitted(&self, cause: RerunCause) -> Vec<DeviceId> {
        self.others.iter().filter(|other| self.permits(cause, other.is_sandboxed)).map(|other| other.id).collect()
    }

    /// Whether placeholders may stand for all missing programs, from the start of the command to its end.
    pub const fn allows_all_placeholders(&self) -> bool {
        !self.is_streamed && !self.has_named_devices
    }

    /// Notes that the payload does not fit the input type of the handler, whose function has therefore not begun.
    pub fn note_unread_payload(&self) {
        self.unread_payload.get_or_init(|| ());
    }

    /// Whether the handler has rejected the payload before its function began.
    pub fn is_payload_unread(&self) -> bool {
        self.unread_payload.get().is_some()
    }

    /// Takes the reason that the runner has given.
    pub fn take_mark(&self) -> Option<RerunMark> {
        locked(&self.mark).take()
    }
}
