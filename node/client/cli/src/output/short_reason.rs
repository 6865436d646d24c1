//! The causes of a task in two or three words, for a table that has no room for their sentences. The most telling word
//! comes early, because even these may be cut.

use rc_node_model::reasons::{CodedReason, ReasonKind};

/// `None` for a reason that is free text, or is not about a task.
pub(super) fn short_reason(reason: &CodedReason) -> Option<String> {
    let short = match reason.kind() {
        ReasonKind::ClosestDevice { unmet, .. } => {
            let unmet = unmet.iter().map(|reason| short_reason(reason).unwrap_or_else(|| reason.text().to_owned()));
            return Some(Vec::from_iter(unmet).join("; "));
        }
        ReasonKind::WaitsForRoom { resource, .. } => format!("waits for {resource}"),
        ReasonKind::WaitsForStop { service, .. } => format!("waits for {service}"),
        ReasonKind::Reassigning { device } | ReasonKind::Stranded { device } => format!("lost {device}"),
        ReasonKind::RetryIn { seconds, .. } => format!("retry in {seconds} s"),
        ReasonKind::LostWork { times, .. } => format!("lost work {times} times"),
        ReasonKind::LongRun { hours } => format!("{hours} h, no timeout"),
        ReasonKind::LacksPermissions { permissions } => format!("no {}", permissions.join(", ")),
        ReasonKind::LacksSecrets { secrets } => format!("no secret {}", secrets.join(", ")),
        ReasonKind::LacksVolume { volume } => format!("no volume {volume}"),
        ReasonKind::LacksTags { tags } => format!("no tag {}", tags.join(", ")),
        ReasonKind::LacksSensors { sensors } => format!("no sensor {}", sensors.join(", ")),
        ReasonKind::LacksFeature { field } | ReasonKind::ValueUnknown { field } => format!("needs {}", flag_of(field)),
        ReasonKind::ValueUnsuitable { field, needed, .. } => format!("needs {} {needed}", flag_of(field)),
        other => fixed_words(other)?.to_owned(),
    };
    Some(short)
}

/// The name of a requirement's flag, without its dashes and its `min-`.
fn flag_of(field: &str) -> String {
    let flag = crate::spelling::taught_flags(&format!("--{}", field.replace('_', "-")));
    flag.trim_start_matches("--").trim_start_matches("min-").replace('-', " ")
}

const fn fixed_words(kind: &ReasonKind) -> Option<&'static str> {
    Some(match kind {
        ReasonKind::NoDevice => "no device fits",
        ReasonKind::AllBusy | ReasonKind::BusyMayBeSooner | ReasonKind::Overloaded { .. } => "devices busy",
        ReasonKind::QueueFull { .. } => "queue full",
        ReasonKind::WaitsForProgram => "lacks a program",
        ReasonKind::NotAcceptedYet => "not accepted yet",
        ReasonKind::DevicesLeft => "devices left",
        ReasonKind::WaitsForTasks { .. } | ReasonKind::WaitsForRequest => "after other tasks",
        ReasonKind::WaitsToBeAlone { .. } => "waits to run alone",
        ReasonKind::WaitsForData { .. } => "waits for files",
        ReasonKind::Transfer { .. } => "copying files",
        ReasonKind::WaitsForOrigin { .. } => "waits for its shell",
        ReasonKind::WaitsForRetry => "waits to retry",
        ReasonKind::PreparingSoftware { .. } | ReasonKind::InstallingSoftware { .. } => "installing",
        ReasonKind::SoftwareUnavailable { .. }
        | ReasonKind::SoftwareNotInstalled
        | ReasonKind::LacksSoftware { .. } => "lacks software",
        ReasonKind::HeldUp { .. } => "held up",
        ReasonKind::Suspended { .. } => "suspended",
        ReasonKind::FilesRemoved => "files removed",
        ReasonKind::LackedMemory { .. } => "out of memory",
        ReasonKind::RanAgain { .. } => "ran again",
        ReasonKind::WasSuspended { .. } => "was suspended",
        ReasonKind::Paused { .. } | ReasonKind::OwnerPolicy { .. } => "device paused",
        ReasonKind::Draining { .. } => "device drained",
        ReasonKind::DiskUnhealthy { .. } => "disk failing",
        ReasonKind::Offline | ReasonKind::NeverSeen => "device offline",
        ReasonKind::GaveTaskBack => "given back",
        ReasonKind::HeldByServices { .. } => "full of services",
        ReasonKind::SubmitOnly => "submit-only device",
        ReasonKind::WorkerOnly => "worker-only device",
        ReasonKind::TypeUnknown { .. } => "unknown type",
        ReasonKind::WorkerStopped { .. } => "worker stopped",
        ReasonKind::TypeNotAllowed { .. } => "not allowed",
        ReasonKind::TypeNotBuilt { .. } | ReasonKind::TypeNotPossible { .. } => "unsupported type",
        ReasonKind::NeedsNewerVersion | ReasonKind::LacksCapabilities { .. } => "rc-node too old",
        ReasonKind::VolumeInUse { .. } => "volume in use",
        ReasonKind::UnfitForLocal { .. } => "no --with local",
        ReasonKind::LacksSandbox { .. } => "sandbox too weak",
        ReasonKind::Excluded | ReasonKind::NotIncluded => "device excluded",
        _ => return None,
    })
}

#[test]
fn the_closest_device_gives_way_to_what_it_lacks() {
    let memory =
        ReasonKind::ValueUnsuitable { field: "min_memory_gb".into(), needed: "64".into(), actual: "3.5".into() };
    let unmet = [
        ReasonKind::LacksFeature { field: "requires_gpu".into() },
        memory,
        ReasonKind::LacksTags { tags: vec!["ssd".into()] },
        ReasonKind::OtherRequirement { message: "its own words".into() },
    ];
    let closest = ReasonKind::ClosestDevice { device: "attic".into(), unmet: unmet.map(CodedReason::from).into() };

    assert_eq!(short_reason(&closest.into()).unwrap(), "needs gpu; needs memory 64; no tag ssd; its own words");
}
