//! The table of reasons: for each one its code, its parts and its plain words. Codes and parts are promised to
//! programs; the words are not. Parts may come from other devices, so the words escape control characters in names.

use super::{AttemptEnd, CodedReason, DelayedStep, PastSuspension, Repetition, ViewObstacle};
use crate::task::request::requirements::PROPERTY_WORDS;
use serde::{Deserialize, Serialize};

macro_rules! reasons {
    ($($name:ident $code:literal $({ $($part:ident: $type:ty),+ })? => $words:expr,)+) => {
        /// The code of a reason, with its parts.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(tag = "code")]
        #[non_exhaustive]
        #[expect(missing_docs, reason = "the words in the table say what each reason means")]
        pub enum ReasonKind {
            $(#[serde(rename = $code)] $name $({ $($part: $type),+ })?,)+
            /// A reason that this version does not know.
            #[serde(untagged)]
            Unknown { code: String },
        }

        impl ReasonKind {
            /// Every code, with the names of its parts.
            pub const CODES: &'static [(&'static str, &'static [&'static str])] =
                &[$(($code, &[$($(stringify!($part)),+)?]),)+];

            /// The reason in plain words.
            #[must_use]
            #[expect(unused_variables, reason = "some parts are only for programs")]
            pub fn words(&self) -> String {
                match self {
                    $(Self::$name $({ $($part),+ })? => String::from($words),)+
                    Self::Unknown { code } => code.clone(),
                }
            }
        }
    };
}

reasons! {
    // A task waits.
    ClosestDevice "closest_device" { device: String, unmet: Vec<CodedReason> } => closest(device, unmet),
    NoDevice "no_device" => "no device is suitable",
    AllBusy "all_busy" => "all suitable devices are busy",
    BusyMayBeSooner "busy_may_be_sooner" => "a busy device may finish it sooner than the free ones",
    WaitsForProgram "waits_for_program" => "waits for a device that has its programs",
    WorkerStopped "worker_stopped" { task_type: String, device: String } => format!(
        "the worker of {} on {} has stopped; to start one, run the program that offers this type again, on any device",
        escaped(task_type), escaped(device)
    ),
    NotAcceptedYet "not_accepted_yet" => "no suitable device has accepted it yet",
    DevicesLeft "devices_left" =>
        "every device that it may run on has left the cluster; submit it again for another one",
    Reassigning "reassigning" { device: String } =>
        format!("{device} went offline; another device takes the task over"),
    Stranded "stranded" { device: String } => format!("{device} went offline; no other device is suitable"),
    WaitsForTasks "waits_for_tasks" { tasks: Vec<String> } => format!("waits for {}", tasks.join(", ")),
    WaitsForRequest "waits_for_request" => "waits for other tasks of this request",
    WaitsForData "waits_for_data" { message: String } => message,
    PreparingSoftware "preparing_software" { device: String, step: String } => format!("{device} is {step}"),
    SoftwareUnavailable "software_unavailable" { device: String, message: String } =>
        format!("no device can get the software; {device}: {message}"),
    WaitsForRoom "waits_for_room"
        { device: String, resource: String, reserved: String, total: String, task_count: u64 } =>
        format!("{device}: waits for {resource}; {reserved} of {total} are reserved by {task_count} task")
            + plural(*task_count as usize),
    WaitsToBeAlone "waits_to_be_alone" { device: String } => format!("waits for the other tasks on {device} to end"),
    WaitsForStop "waits_for_stop" { device: String, service: String } =>
        format!("waits until the service {} has stopped on {}", escaped(service), escaped(device)),
    WaitsForRetry "waits_for_retry" => "waits before the next attempt",
    RetryIn "retry_in" { attempt: u32, error: Option<String>, seconds: u64 } =>
        format!("{}; the next one begins in {seconds} s", failed_attempt(*attempt, error.as_deref())),
    Transfer "transfer" { message: String } => message,
    WaitsForOrigin "waits_for_origin" { message: String } => message.replace(char::is_control, " "),
    HeldUp "held_up" { device: String, waits_for: DelayedStep, seconds: u64, grant: Option<String> } =>
        super::delay::held_up(&escaped(device), *waits_for, *seconds, grant.as_deref()),
    Suspended "suspended" { device: String, by: String, why: String, since_ms: u64 } => format!("suspended: {why}"),
    LostWork "lost_work" { times: u32, device: String, why: String } =>
        format!("has lost its work {times} times, last on {}: {why}", escaped(device)),
    LongRun "long_run" { hours: u64 } => format!("has run for {hours} h and has no timeout; if it hangs, cancel it"),

    // A task has ended.
    FilesRemoved "files_removed" => "its files were removed with `rc-node rm`",
    LackedMemory "lacked_memory" { attempts: Vec<Repetition> } =>
        attempts.iter().fold("it has run out of memory".to_owned(), |text, it| format!("{text}; {}", it.words())),
    RanAgain "ran_again" { attempts: Vec<Repetition> } => Vec::from_iter(attempts.iter().map(Repetition::words)).join("; "),
    WasSuspended "was_suspended" { suspensions: Vec<PastSuspension> } =>
        Vec::from_iter(suspensions.iter().map(PastSuspension::words)).join("; "),

    // A device accepts no work.
    Paused "paused" { detail: String } => detailed("paused", " ", detail),
    Draining "draining" { detail: String } => detailed("draining", ": ", detail),
    OwnerPolicy "owner_policy" { detail: String } =>
        detailed(if detail.is_empty() { "paused by its owner's policy" } else { "paused" }, ": ", detail),
    DiskUnhealthy "disk_unhealthy" { detail: String } => detailed("its disk accepts no new records", ": ", detail),
    Overloaded "overloaded" { detail: String } => detailed("too busy", ": ", detail),

    // A device is not suitable for a task.
    Offline "offline" => "not online",
    NeverSeen "never_seen" => "offline since this device started",
    GaveTaskBack "gave_task_back" => "gave this task back",
    HeldByServices "held_by_services" { services: String } =>
        format!("has no room for the task beside its services ({})", escaped(services)),
    SubmitOnly "submit_only" => "its role lets it submit tasks, not run them",
    WorkerOnly "worker_only" => "is worker-only, and gets the directory of --here only if --only-devices names it",
    QueueFull "queue_full" { queued: u32, limit: u32 } => format!("queue full: {queued} of {limit} wait"),
    TypeUnknown "type_unknown" { task_type: String } => of_type(task_type, "is unknown to the device"),
    TypeNotAllowed "type_not_allowed" { task_type: String } =>
        of_type(task_type, "is not allowed by the device's owner"),
    TypeNotBuilt "type_not_built" { task_type: String } => of_type(task_type, "is not in the device's program"),
    TypeNotPossible "type_not_possible" { task_type: String } =>
        of_type(task_type, "is not possible on the device's system"),
    LacksPermissions "lacks_permissions" { permissions: Vec<String> } =>
        format!("its owner has not granted {}", list(permissions, escaped)),
    NeedsNewerVersion "needs_newer_version" => "needs a newer rc-node for directories and --data",
    LacksCapabilities "lacks_capabilities" { features: Vec<String> } =>
        format!("needs a newer rc-node for {}", list(features, escaped))
            .replace("projects", "projects, --cores, --memory, --data as real files or results in scripts"),
    LacksSecrets "lacks_secrets" { secrets: Vec<String> } =>
        format!("does not have the secret{} {}", plural(secrets.len()), list(secrets, escaped)),
    LacksVolume "lacks_volume" { volume: String } => format!("does not have the volume {}", escaped(volume)),
    VolumeInUse "volume_in_use" { user: String } => format!("the volume is in use by {}", escaped(user)),
    SoftwareNotInstalled "software_not_installed" => "has not installed the software",
    InstallingSoftware "installing_software" { step: String } => format!("is {step}"),
    LacksSoftware "lacks_software" { message: String } => message,
    UnfitForLocal "unfit_for_local" { obstacle: ViewObstacle, actual: String } =>
        format!("cannot use --with local, because {} ({})", obstacle.cause(actual), obstacle.advice()),
    LacksSandbox "lacks_sandbox" { limits: Vec<String> } =>
        lacks_sandbox(limits),
    LacksTags "lacks_tags" { tags: Vec<String> } =>
        format!("lacks the tag{} {}", plural(tags.len()), list(tags, |tag| format!("\"{}\"", escaped(tag)))),
    LacksSensors "lacks_sensors" { sensors: Vec<String> } =>
        format!("lacks the sensor{} {}", plural(sensors.len()), list(sensors, escaped)),
    LacksFeature "lacks_feature" { field: String } => format!("has no {}", requirement_words(field).0),
    ValueUnknown "value_unknown" { field: String } => format!("{} unknown", requirement_words(field).0),
    ValueUnsuitable "value_unsuitable" { field: String, needed: String, actual: String } =>
        unsuitable(field, needed, actual),
    OtherRequirement "other_requirement" { message: String } => message,
    Excluded "excluded" => "excluded by --exclude-devices",
    NotIncluded "not_included" => "excluded by --only-devices",

    // A change would let a task run on a device.
    WithFlag "with_flag" { flag: String } => format!("with {flag}"),
    WithoutFlag "without_flag" { flag: String } => format!("without {flag}"),
    AfterCommand "after_command" { command: String } => format!("after `{command}`"),
    OnceAllowed "once_allowed" { allow: Vec<String> } => format!("after `{}` there", allow_command(allow)),
    OnceUpgraded "once_upgraded" => "once it runs a newer rc-node",
    OnceFitForLocal "once_fit_for_local" => "once it can use --with local",
    OnceConfigured "once_configured" { task_type: String } =>
        format!("once its configuration file has [handlers.{}], or a worker offers the type there", escaped(task_type)),
    OnceBandwidthSet "once_bandwidth_set" { mbps: u64 } =>
        format!("once its node is restarted with --bandwidth {mbps}"),
    WhenOnline "when_online" => "when it is online again",
    WhenRestarted "when_restarted" => "when its node runs again",
    WhenStateChanges "when_state_changes" => "when its state changes",
    WhenQueueHasRoom "when_queue_has_room" => "when its queue has room",
    WhenSlotIsFree "when_slot_is_free" => "when a task there has ended",
    WhenServiceEnds "when_service_ends" => "when a service there has ended, or reserves less (--memory, --cores)",
    WhenVolumeIsFree "when_volume_is_free" => "when the volume is free",
    WhenPolicyAllows "when_policy_allows" => "when its owner's policy allows work",
    WhenDiskIsHealthy "when_disk_is_healthy" => "when its disk accepts new records",
    WhenInstalled "when_installed" => "when it has installed the software",
    WhenLessBusy "when_less_busy" => "when its CPU is less busy",

    // Attempts, histories and events.
    ForFiles "for_files" { files: String } => format!("for {files}"),
    AttemptEnded "attempt_ended" { how: AttemptEnd } => how.words(),
    Assigned "assigned" { attempt: u32, is_copy: bool, score_ppm: u32 } => {
        let copy = if *is_copy { "copy beside " } else { "" };
        format!("{copy}attempt {attempt}, score {:.3}", f64::from(*score_ppm) / 1e6)
    },
    Stored "stored" { disks: u32 } => format!("on {disks} disk{}", if *disks == 1 { "" } else { "s" }),
    ConflictingRecords "conflicting_records" => "two records of the task contradict each other",
    EventsMissed "events_missed" { count: u64 } => format!("{count} events are no longer available"),
    NodeRestarted "node_restarted" => "the node was restarted; earlier events may be missing",

    // The source of a running time in a simulation.
    OwnRun "own_run" => "its recorded run",
    RunsThere "runs_there" { runs: usize } => format!("{runs} run{} on that device", plural(*runs)),
    RunsElsewhere "runs_elsewhere" { runs: usize } => format!("{runs} run{} on other devices", plural(*runs)),
    NoRuns "no_runs" => "assumed (no past runs)",
}

/// The part of [`ReasonKind::RetryIn`] that stays the same while its seconds run out.
pub fn failed_attempt(attempt: u32, error: Option<&str>) -> String {
    let error = error.map_or_else(String::new, |error| format!(" ({error})"));
    format!("attempt {attempt} failed{error}")
}

fn closest(device: &str, unmet: &[CodedReason]) -> String {
    let words = unmet.iter().map(|reason| match reason.kind() {
        // No list of remedies follows this sentence.
        ReasonKind::Draining { detail } if detail.is_empty() => {
            "drained, so it accepts no tasks until `rc-node peers undrain`"
        }
        _ => reason.text(),
    });
    format!(
        "closest match is {device}: {}{}",
        words.collect::<Vec<_>>().join("; "),
        CodedReason::how_to_allow(device, unmet)
    )
}

fn detailed(state: &str, separator: &str, detail: &str) -> String {
    if detail.is_empty() { state.to_owned() } else { format!("{state}{separator}{}", escaped(detail)) }
}

fn of_type(task_type: &str, verdict: &str) -> String {
    format!("task type {} {verdict}", escaped(task_type))
}

/// The property that a requirement asks for, and the words before and after a device's value.
fn requirement_words(field: &str) -> (&str, &str, &str) {
    let known = PROPERTY_WORDS.iter().find(|words| words.0 == field);
    known.map_or((field, "has ", ", the task needs "), |&(_, noun, before, after)| (noun, before, after))
}

fn unsuitable(field: &str, needed: &str, actual: &str) -> String {
    let (_, before, after) = requirement_words(field);
    let unit = if field.ends_with("_gb") { " GiB" } else { "" };
    format!("{before}{actual}{after}{needed}{unit}")
}

/// Every device with a POSIX shell for commands limits the size of files, and no other does. So tasks that need such a
/// shell require that limit.
fn lacks_sandbox(limits: &[String]) -> String {
    let lacks_shell = limits.iter().any(|limit| limit == crate::task::limits::FILE_SIZE);
    let shell = if lacks_shell { "has no POSIX shell for commands, and " } else { "" };
    format!("{shell}its sandbox cannot enforce {}", list(limits, sandbox_limit))
}

/// A limit of the sandbox as the user set it.
fn sandbox_limit(name: &str) -> String {
    match name {
        "cpu" => "--cpu-limit".to_owned(),
        "memory" => "--memory-limit".to_owned(),
        "file_size" => "--max-file-size".to_owned(),
        "network" => "a ban on the network".to_owned(),
        "filesystem" => "a ban on the device's own files".to_owned(),
        "own_network" => "a private network for --port or --connect (--allow-network needs none)".to_owned(),
        name => escaped(name),
    }
}

fn allow_command(allow: &[String]) -> String {
    // These permissions alone open no file.
    let needs_path = allow.iter().any(|name| matches!(name.as_str(), "read_files" | "write_files"));
    let path = if needs_path { " --path DIRECTORY" } else { "" };
    format!("rc-node allow {}{path}", rc_scheduler::shell_word(&escaped(&allow.join(","))))
}

impl CodedReason {
    /// The end of a sentence, with the line that removes all these obstacles. Empty unless permissions are all it takes.
    pub fn how_to_allow(device: &str, unmet: &[Self]) -> String {
        let words = unmet.iter().map(|reason| match reason.kind() {
            ReasonKind::TypeNotAllowed { task_type } => Some(vec![task_type.clone()]),
            ReasonKind::LacksPermissions { permissions } => Some(crate::conventions::granted(permissions)),
            _ => None,
        });
        match &words.collect::<Option<Vec<_>>>().unwrap_or_default().concat()[..] {
            [] => String::new(),
            words => format!("; on {device}, run: {}", allow_command(words)),
        }
    }
}

fn list(names: &[String], show: impl Fn(&str) -> String) -> String {
    names.iter().map(|name| show(name)).collect::<Vec<_>>().join(", ")
}

fn escaped(text: &str) -> String {
    text.escape_debug().to_string()
}

const fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}
