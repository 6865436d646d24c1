//! Judges devices, stores, schedules, services, volumes and the targets of notifications. `doctor`, `peers`, the web page and the
//! notifications all show these verdicts. Asks nobody.

#[cfg(test)]
mod tests;

use crate::api::{
    NotifyTargetView, PeerView, ScheduleTrouble, ScheduleView, ServiceStatus, ServiceView, StoreView, TroubleKind,
    TroubleSeverity, TroubleView, VolumeStatus, VolumeView,
};
use crate::reasons::ReasonKind;
use crate::states::DeviceState;
use crate::stored_forms::OUTDATED_DEFINITION;
use rc_node_base::units::show_size;
use rc_p2p::{RELEASE_MIN, is_outdated};
use rc_scheduler::service::READY_WORDS;
use rc_scheduler::shell_word;

/// The fault of a device that has the identity of another one, and its cause.
pub const DUPLICATE: &str =
    "a duplicate identity: two devices have copies of one data directory, or an older copy of it was restored";
/// The way out of that.
pub const ONE_EACH: &str = "on all but one of them, or on the device whose data was restored, \
    stop the node, delete its data directory and join again";
const FREE_RESULTS: &str = "`rc-node blob ls --all` shows the files and their tasks, and `rc-node rm TASK` frees them";

/// A trouble of the thing with this name, without words.
#[must_use]
pub fn trouble(kind: TroubleKind, severity: TroubleSeverity, name: &str) -> TroubleView {
    TroubleView { kind, severity, name: name.to_owned(), ..TroubleView::default() }
}

impl TroubleView {
    /// Adds the words.
    #[must_use]
    pub fn saying(self, title: String, cause: &str, advice: impl Into<String>) -> Self {
        Self { title, cause: cause.to_owned(), advice: advice.into(), ..self }
    }

    /// Takes in a trouble that this one causes. It is then as grave as that, and shows again if it was dismissed.
    pub fn add_effect(&mut self, effect: Self) {
        self.severity = self.severity.min(effect.severity);
        self.key = self.key.take().zip(effect.key.as_ref()).map(|(own, other)| format!("{own} {other}"));
        if effect.kind == TroubleKind::VolumeUnavailable {
            self.advice = format!("start the node there; for the volume {}, {}", effect.name, effect.advice);
        }

        self.cause =
            if self.cause.is_empty() { effect.title.clone() } else { format!("{}; {}", self.cause, effect.title) };
        self.cause.extend((effect.kind == TroubleKind::RunLate).then_some(" is late"));
        self.effects.push(effect);
    }
}

/// The troubles of a device.
#[must_use]
pub fn of_device(peer: &PeerView) -> Vec<TroubleView> {
    let name = peer.shown_name();
    let word = shell_word(peer.shown_name());
    let about = |kind, severity| TroubleView { device_id: Some(peer.id.clone()), ..trouble(kind, severity, name) };
    let is_offline = peer.state() == Some(DeviceState::Offline);
    let mut found = Vec::new();

    if peer.twins {
        let twins = about(TroubleKind::DuplicateIdentity, TroubleSeverity::Failure);
        found.push(twins.saying(format!("{name} has {DUPLICATE}"), "", ONE_EACH));
    } else if peer.awaits_approval() {
        let advice =
            format!("if it is yours, run `rc-node peers approve {word}` on a device whose CLUSTER ROLE is member");
        let waits = about(TroubleKind::AwaitsApproval, TroubleSeverity::Note);
        found.push(waits.saying(
            format!("{name} waits for approval"),
            "the device that had let it in was revoked",
            advice,
        ));
    } else if peer.needs_upgrade || (is_offline && !peer.only_submits()) {
        let key = Some(format!("{} {}", peer.id, peer.incarnation.as_deref().unwrap_or_default()));
        let offline = TroubleView { key, ..about(TroubleKind::DeviceOffline, TroubleSeverity::Note) };
        let forget = format!("if it is gone for good, run `rc-node peers forget {word}`");
        found.push(match peer.version.as_deref() {
            _ if peer.needs_upgrade => offline.saying(outdated_words(peer), "", upgrade_advice()),
            Some(version) if is_outdated(version) => {
                let advice = format!("upgrade it to {RELEASE_MIN} or later, and start its node; {forget}");
                offline.saying(format!("{name} is offline, and last ran {version}"), "", advice)
            }
            _ => {
                let advice = format!("start the node there, or run `rc-node doctor` on it; {forget}");
                offline.saying(format!("{name} is offline"), "", advice)
            }
        });
    }

    if !is_offline && peer.blocked_causes.iter().any(|it| matches!(it.kind(), ReasonKind::DiskUnhealthy { .. })) {
        found.push(TroubleView { device_id: Some(peer.id.clone()), ..unhealthy_disk(name) });
    }
    found
}

/// Names a device that needs an upgrade, and its version. A device that has never sent its name is named by its address.
#[must_use]
pub fn outdated_words(peer: &PeerView) -> String {
    let version = peer.version.as_deref().unwrap_or("an old version");
    let parts: Vec<_> = peer.address.as_deref().unwrap_or_default().split('/').collect();
    match parts[..] {
        // The port is left out, because it may be that of an outgoing connection.
        ["", _, host, "tcp", _] if peer.name == peer.id => format!("the device at {host} runs {version}"),
        _ => format!("{} runs {version}", peer.shown_name()),
    }
}

/// The advice on a device that needs an upgrade.
#[must_use]
pub fn upgrade_advice() -> String {
    format!("upgrade it, because this device works only with {RELEASE_MIN} and later: `rc-node help upgrading`")
}

/// The trouble of a device whose log cannot be written.
#[must_use]
pub fn unhealthy_disk(name: &str) -> TroubleView {
    let cause = "it accepts no new records, and may also be broken";
    let advice = "free some space, and check the disk";
    let disk = trouble(TroubleKind::DiskUnhealthy, TroubleSeverity::Failure, name);
    disk.saying(format!("the disk of {name} is full"), cause, advice)
}

/// The trouble of a store that is full of data that it does not drop by itself, or whose disk is.
#[must_use]
pub fn of_store(store: &StoreView) -> Option<TroubleView> {
    let name = &store.device;
    let about = |kind| TroubleView {
        device_id: Some(store.device_id.clone()),
        ..trouble(kind, TroubleSeverity::Warning, name)
    };

    if store.is_full() {
        let cause = format!("its limit is {}, and it keeps {}", show_size(store.max_bytes), kept_words(store));
        let advice = format!("{FREE_RESULTS}; or run `rc-node config set blobs_max_bytes SIZE` on {name}");
        Some(about(TroubleKind::StoreFull).saying(format!("the blob store of {name} is full"), &cause, advice))
    } else if store.is_disk_full() {
        let free = show_size(store.disk_free_bytes?);
        let kept = show_size(store.kept());
        let cause = format!("{free} are free, and the blob store keeps {kept}");
        let advice = format!("{FREE_RESULTS}; or delete other files on {name}");
        Some(about(TroubleKind::DiskFull).saying(format!("the disk of {name} is full"), &cause, advice))
    } else {
        None
    }
}

/// The bytes that a store does not drop by itself, in words.
#[must_use]
pub fn kept_words(store: &StoreView) -> String {
    let parts =
        [(store.results, "of results"), (store.kept().saturating_sub(store.results), "for open tasks and new uploads")];
    let words =
        parts.iter().filter(|(bytes, _)| *bytes > 0).map(|(bytes, what)| format!("{} {what}", show_size(*bytes)));
    words.collect::<Vec<_>>().join(", ")
}

/// The trouble of a schedule.
#[must_use]
pub fn of_schedule(schedule: &ScheduleView) -> Option<TroubleView> {
    let ScheduleTrouble { kind, detail, due_at, task_id, batch_id, device } = schedule.trouble.clone()?;
    let (kind, severity) = match kind.as_str() {
        ScheduleTrouble::LATE => (TroubleKind::RunLate, TroubleSeverity::Warning),
        ScheduleTrouble::MISSED => (TroubleKind::RunMissed, TroubleSeverity::Warning),
        _ => (TroubleKind::RunFailed, TroubleSeverity::Failure),
    };

    let name = &schedule.name;
    let word = shell_word(&schedule.name);
    let cause = device.map_or_else(|| detail.clone(), |device| format!("{detail} (on {device})"));
    let advice = format!("see `rc-node schedule history {word}`; `rc-node schedule run {word}` tries again now");
    let at = due_at.or_else(|| schedule.last.as_ref()?.at.clone());
    let run = TroubleView { at, task_id, batch_id, ..trouble(kind, severity, name) };
    Some(run.saying(format!("the schedule {name}"), &cause, advice))
}

/// The trouble of a service.
#[must_use]
pub fn of_service(service: &ServiceView) -> Option<TroubleView> {
    let ServiceView { name, ready_replicas: ready, replicas, .. } = service;
    let short = format!("has {ready} of {replicas} replicas");
    let (kind, severity, state) = match (service.status, ready) {
        (ServiceStatus::Failing, _) => (TroubleKind::ServiceFailing, TroubleSeverity::Failure, "fails"),
        (ServiceStatus::Waiting, 0) => (TroubleKind::ServiceWaiting, TroubleSeverity::Failure, "is down"),
        (ServiceStatus::Waiting, _) => (TroubleKind::ServiceWaiting, TroubleSeverity::Warning, "cannot be updated"),
        (ServiceStatus::Partial, _) => (TroubleKind::ServiceWaiting, TroubleSeverity::Note, short.as_str()),
        (ServiceStatus::Starting, _) | (ServiceStatus::Updating, 0) => {
            (TroubleKind::ServiceStarting, TroubleSeverity::Note, short.as_str())
        }
        _ if service.withdrawn.is_some() => {
            (TroubleKind::UpdateWithdrawn, TroubleSeverity::Note, "runs its earlier revision")
        }
        _ => return None,
    };

    let cause = if kind == TroubleKind::UpdateWithdrawn { &service.withdrawn } else { &service.detail };
    let advice = format!("see `rc-node serve show {name}` and `rc-node serve logs {name}`");
    let unready = service.tasks.iter().find(|replica| !READY_WORDS.contains(&replica.state.as_str()));
    let about = TroubleView {
        key: cause.clone().filter(|_| kind == TroubleKind::UpdateWithdrawn),
        count: Some(*ready as usize),
        total: Some(*replicas as usize),
        task_id: unready.or(service.tasks.first()).map(|replica| replica.task_id.clone()),
        ..trouble(kind, severity, name)
    };
    Some(about.saying(format!("the service {name} {state}"), cause.as_deref().unwrap_or_default(), advice))
}

/// The trouble of a service whose program has written files that go with its replica.
#[must_use]
pub fn of_service_files(ServiceView { name, unsaved_file, .. }: &ServiceView) -> Option<TroubleView> {
    let cause = format!("it has written {}, which goes when it is restarted, updated or moved", unsaved_file.as_ref()?);
    let advice = "to keep its files, add it with --here, or let it write them into the DIR of a --volume NAME:DIR";
    let files = TroubleView {
        key: unsaved_file.clone(),
        ..trouble(TroubleKind::FilesWithoutVolume, TroubleSeverity::Note, name)
    };
    Some(files.saying(format!("the service {name} has files outside of a volume"), &cause, advice))
}

/// The note on a schedule whose commands follow other rules than when it was added.
#[must_use]
pub fn of_outdated_schedule(ScheduleView { name, outdated, .. }: &ScheduleView) -> Option<TroubleView> {
    let advice = format!("check `rc-node schedule history {}`, then add the schedule again", shell_word(name));
    outdated.then(|| outdated_definition("schedule", name, advice))
}

/// The same for a service.
#[must_use]
pub fn of_outdated_service(ServiceView { name, outdated, .. }: &ServiceView) -> Option<TroubleView> {
    let advice = format!("check `rc-node serve show {name}`, then remove the service and add it again");
    outdated.then(|| outdated_definition("service", name, advice))
}

fn outdated_definition(noun: &str, name: &str, advice: String) -> TroubleView {
    let note = trouble(TroubleKind::DefinitionOutdated, TroubleSeverity::Note, name);
    let title = format!("the {noun} {name} is outdated");
    TroubleView { key: Some(noun.to_owned()), ..note }.saying(title, OUTDATED_DEFINITION, advice)
}

/// The advice on a device that hears no other one: a takeover there would set aside what the others write.
pub const CUT_OFF: &str = "this device hears no other one, so check first whether it is away from your network";

/// The troubles of a volume.
#[must_use]
pub fn of_volume(volume: &VolumeView) -> Vec<TroubleView> {
    let VolumeView { name, device, .. } = volume;
    let about =
        |kind, severity| TroubleView { device_id: Some(volume.device_id.clone()), ..trouble(kind, severity, name) };
    let mut found = Vec::new();

    match (volume.status, &volume.problem) {
        (VolumeStatus::Offline | VolumeStatus::Unavailable, problem) => {
            let cause = problem
                .as_ref()
                .map_or_else(|| format!("{device} is offline"), |problem| format!("on {device}, {problem}"));
            let with_copy = volume.successors.iter().find(|device| volume.copies.contains(device));
            let successor = with_copy.or(volume.successors.first()).filter(|_| !volume.copies.is_empty());
            let advice = match successor {
                _ if volume.cut_off => CUT_OFF.to_owned(),
                Some(to) => format!(
                    "bring it back, or continue from its last snapshot, which sets aside later writes on {device}: \
                     `rc-node volume move {name} {} --force`",
                    shell_word(to)
                ),
                None if volume.copies.is_empty() => "bring it back; no other device has a snapshot".to_owned(),
                None => "bring it back, or start another device that can run its command".to_owned(),
            };

            let away = TroubleView {
                at: volume.copied_at.clone(),
                remedy_device: successor.cloned(),
                ..about(TroubleKind::VolumeUnavailable, TroubleSeverity::Failure)
            };
            found.push(away.saying(format!("the volume {name} is not available"), &cause, advice));
        }
        (_, Some(problem)) => {
            let advice = format!("until that is fixed, its latest writes are only on {device}");
            let uncopied = TroubleView {
                at: volume.copied_at.clone(),
                ..about(TroubleKind::VolumeUncopied, TroubleSeverity::Warning)
            };
            found.push(uncopied.saying(format!("the volume {name} has no recent second copy"), problem, advice));
        }
        (_, None) if volume.failover.is_some() && volume.successors.is_empty() => {
            let cause = "no other online device of its architecture can run its command now";
            let advice = "start such a device; or add --portable if its files work on any architecture";
            let stuck = about(TroubleKind::VolumeCannotFailOver, TroubleSeverity::Note);
            found.push(stuck.saying(format!("the volume {name} has no device to fail over to"), cause, advice));
        }
        _ => {}
    }

    found.extend(
        volume
            .snapshots
            .iter()
            .filter(|it| it.set_aside)
            .map(|it| TroubleView { at: it.made_at.clone(), ..of_set_aside(name, it.number, &it.made_on) }),
    );
    found
}

/// The trouble of a snapshot with writes that its volume lacks.
#[must_use]
pub fn of_set_aside(name: &str, number: u64, made_on: &str) -> TroubleView {
    let cause = format!("the volume has gone on without what was written last on {made_on}; snapshot {number} has it");
    let advice = format!(
        "`rc-node volume get {name} DIR --snapshot {number}` fetches it, and `rc-node volume rm {name} --snapshot {number}` deletes it"
    );
    let aside = trouble(TroubleKind::VolumeSetAside, TroubleSeverity::Warning, name);
    TroubleView { count: usize::try_from(number).ok(), ..aside }.saying(
        format!("writes to the volume {name} were set aside"),
        &cause,
        advice,
    )
}

/// The trouble of a target that does not take its messages.
#[must_use]
pub fn of_target(NotifyTargetView { name, address, error, .. }: &NotifyTargetView) -> Option<TroubleView> {
    let advice =
        "its messages wait; `rc-node notify test` tries now, and `rc-node notify add URL --name NAME` corrects it";
    let target = trouble(TroubleKind::TargetFailing, TroubleSeverity::Warning, name);
    Some(target.saying(format!("notifications do not reach {name} at {address}"), error.as_ref()?, advice))
}
