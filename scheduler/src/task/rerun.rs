//! Decides whether a task may run again (rule 24c). The coordinator, the runner and `map` all ask [`may_rerun`], and
//! Python's `_rerun.py` is tested against the same cases.
//!
//! Only a lost device, a suspension, an observed kill or the user's retry settings start a command again that may have
//! had effects outside its directory.

use super::status::words;
use super::traits::{OutsideGrant, TaskTraits};

words! {
    /// Why a task would run again.
    #[non_exhaustive]
    RerunCause {
        /// The device could not start it.
        NotStarted = 0 "not_started",
        /// The device has not started it, because another one has more of the programs that it names.
        PassedOn = 1 "passed_on",
        /// Its device went offline or was reclaimed, or its results were lost with that device.
        LostDevice = 2 "lost_device",
        /// The device's system or its owner ended it.
        Kill = 3 "kill",
        /// The system ended it to free memory.
        OutOfMemory = 4 "out_of_memory",
        /// The retry policy covers its error.
        RetrySetting = 5 "retry_setting",
        /// It failed, and its shell reported a missing program.
        MissingProgram = 6 "missing_program",
        /// Its shell reported a missing program, and still exited with 0.
        MissingInPipeline = 7 "missing_in_pipeline",
        /// It started the placeholder for a program that another device has.
        Placeholder = 8 "placeholder",
        /// It started a placeholder, and no device with that program can take it. It runs again without the placeholder.
        Fallback = 9 "fallback",
        /// Its output or exit code suggests that another device would do better.
        SuspectedDevice = 10 "suspected_device",
        /// Its exit code or a full disk suggests that the device ended it.
        SuspectedKill = 11 "suspected_kill",
        /// Its output suggests that memory was short.
        SuspectedMemory = 12 "suspected_memory",
        /// It failed without a known cause, as one of the commands of a job (rule 24j).
        FailureInJob = 13 "failure_in_job",
        /// Its device is slow, or does not answer (rule 28e).
        SlowDevice = 14 "slow_device",
        /// It succeeded, but running it again is faster than fetching its results.
        SlowResults = 15 "slow_results",
        /// Another command of its job changed one of its files meanwhile.
        Conflict = 16 "conflict",
        /// The node stopped before it confirmed the task.
        Unconfirmed = 17 "unconfirmed",
        /// Its job is being detached, and has to do without this device.
        Detached = 18 "detached",
        /// The result of a Python call was lost.
        LostCall = 19 "lost_call",
        /// A Python call that has begun needs a further file or a module, or its writes conflict.
        CallRestart = 20 "call_restart",
        /// The device has not started it, because it certainly starts a program that only other devices have.
        AwaitsProgram = 21 "awaits_program",
        /// It failed after a suspension, during which its clocks went on and its connections may have closed (rule 27g).
        Suspension = 22 "suspension",
        /// Its handler has rejected the payload, and other devices have another version of that handler.
        RejectedPayload = 23 "rejected_payload",
    }
}

/// Whether the sandboxes of the two runs keep a command without grants inside its directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunSandboxes {
    /// The earlier runs.
    pub earlier: bool,
    /// The run that would follow.
    pub next: bool,
}

impl RunSandboxes {
    /// For the question whether a task could run again on any devices.
    pub const BOTH: Self = Self { earlier: true, next: true };
    /// For the question whether a task may run again on all devices.
    pub const NEITHER: Self = Self { earlier: false, next: false };
}

/// Why a task must not run again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum RerunRefusal {
    /// Its `max_retries` is 0.
    RetriesForbidden,
    /// It may have had effects through this grant.
    Grant(OutsideGrant),
    /// Nothing keeps it from having effects twice.
    NoSandbox,
}

/// Whether a task may run again for this cause.
///
/// # Errors
/// The reason why not.
pub fn may_rerun(traits: &TaskTraits, cause: RerunCause, sandboxes: RunSandboxes) -> Result<(), RerunRefusal> {
    use OutsideGrant::{Beside, Network, Service, Volume, WritablePath};
    use RerunCause as Cause;

    let require = |holds: bool, refusal| if holds { Ok(()) } else { Err(refusal) };
    let unless_idempotent = |verdict| if traits.is_idempotent { Ok(()) } else { verdict };
    let has_retries = require(traits.may_retry, RerunRefusal::RetriesForbidden);
    let has_no_grant = match traits.grant {
        None => Ok(()),
        Some(grant @ (Network | Service | WritablePath | Volume | Beside)) => Err(RerunRefusal::Grant(grant)),
    };
    let is_confined = |has_sandbox| unless_idempotent(has_no_grant.and(require(has_sandbox, RerunRefusal::NoSandbox)));
    // With one sandbox, only one of the two runs can have effects.
    let is_harmless = is_confined(sandboxes.earlier || sandboxes.next);

    match cause {
        Cause::NotStarted | Cause::PassedOn | Cause::AwaitsProgram | Cause::RejectedPayload => Ok(()),
        Cause::LostDevice | Cause::Suspension | Cause::Kill | Cause::OutOfMemory | Cause::RetrySetting => Ok(()),
        Cause::LostCall => has_retries,
        // The command should reach a device that has its program.
        Cause::MissingProgram => is_harmless.or(has_retries),
        Cause::MissingInPipeline => is_harmless.or(has_no_grant.and(has_retries)),
        Cause::Placeholder | Cause::Fallback | Cause::SlowResults => is_harmless,
        Cause::SuspectedDevice | Cause::SuspectedKill | Cause::SuspectedMemory => is_harmless,
        Cause::FailureInJob => has_retries.and(has_no_grant).and(is_harmless),
        // Either run may be stopped halfway.
        Cause::SlowDevice => has_no_grant.and(is_confined(sandboxes.earlier && sandboxes.next)),
        // A Mac has no sandbox, and its jobs could not finish otherwise.
        Cause::Conflict | Cause::Unconfirmed | Cause::Detached => unless_idempotent(has_no_grant),
        Cause::CallRestart => has_retries.and(unless_idempotent(has_no_grant)),
    }
}
