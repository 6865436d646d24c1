//! Takes the software that a client has added by itself out of a command again, if it would keep the command from running.
//! A NAS that allows no software then runs the line as the user has typed it. Does not know why the software was added.

use super::operations::{add_notice, stored_spec};
use super::peers::{self, SoftwarePeer};
use crate::handle::NodeHandle;
use crate::operations::guests::trust;
use rc_node_base::text::mentions;
use rc_node_driver::handle::restart_drain::is_restart;
use rc_node_driver::report::record_of;
use rc_node_driver::submit::needs::read_needs;
use rc_node_model::api::TaskRequest;
use rc_node_model::capabilities::PACKAGES_CAPABILITY;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::secrets::{SECRET_PREFIX, SecretUse};
use rc_node_model::command::software_notes::software_of;
use rc_node_model::command::software_request::{ADDED_MARK, AdditionNeed, SoftwareRequest};
use rc_node_model::reports::DriverError;
use rc_scheduler::volume::without_volume;
use rc_scheduler::{Blocked, DeviceId, ExplanationRow, NewTask, SchedulerView, TaskSpec, UnmetRequirement};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

const NOTICE: &str = "the devices for a command cannot get the added programs now, so it runs there without them";

/// The software that a client has added to a command.
#[derive(Clone, PartialEq)]
pub(crate) struct SoftwareAddition {
    software: SoftwareRequest,
    need: AdditionNeed,
    /// The permissions for the command's secrets, which its task gets later.
    secrets: Vec<String>,
}

/// A device that could run a command without its software.
struct CandidateDevice {
    id: DeviceId,
    /// It is offline, or its owner lets it take no work.
    is_away: bool,
    knows_packages: bool,
}

impl SoftwareAddition {
    /// `None` unless the payload is that of a command with added software.
    pub(crate) fn of(task_type: &str, payload: &[u8]) -> Option<Self> {
        if task_type != CommandPayload::TASK_TYPE || !mentions(payload, ADDED_MARK.as_bytes()) {
            return None;
        }

        let command = CommandPayload::decode(payload);
        let with = command.with.read()?;
        let secrets = SecretUse::parse_all(&command.secrets.read().unwrap_or_default()).ok()?;
        let secrets = Vec::from_iter(secrets.iter().map(|secret| [SECRET_PREFIX, &secret.name].concat()));

        // The approval for a secret covers the software, so the runs of a schedule must not change with the devices' states.
        let marked = AdditionNeed::among(&with)?;
        let need = if secrets.is_empty() { marked } else { AdditionNeed::Needed };
        Some(Self { software: SoftwareRequest::parse(with).ok()?, need, secrets })
    }

    pub(crate) fn is_optional(&self) -> bool {
        self.need == AdditionNeed::Optional
    }

    /// Whether the software would keep a command from the devices that could run it. `spec` has no software yet, and
    /// `copies` is the number of devices that should run the command together.
    pub(crate) async fn is_in_the_way(
        &self,
        node: &NodeHandle,
        (spec, payload): (&TaskSpec, &[u8]),
        copies: usize,
    ) -> Result<bool, DriverError> {
        let mut probe = spec.clone();
        probe.required_permissions.extend(self.secrets.iter().cloned());
        let payload = payload.to_vec();
        let mut devices = node.query(move |driver| candidates(driver.core.view(), &probe, &payload)).await?;

        // A command waits for a device that is away only if it needs the software, or has no other device.
        if self.is_optional() && devices.iter().any(|device| !device.is_away) {
            devices.retain(|device| !device.is_away);
        }

        let members = peers::members(node).await?;
        let is_trusted = trust(node);
        let may_get_files = |id| is_trusted(id) || !self.is_optional() && spec.requirements.only_devices.contains(&id);
        let can_install = |device: &&CandidateDevice| {
            (device.knows_packages || self.software.further().is_empty())
                && (may_get_files(device.id) || self.software.further().lone_programs().next().is_none())
                && members.iter().any(|peer| peer.id == device.id && self.suits(peer))
        };

        let wanted = if self.is_optional() { copies } else { 1 };
        Ok(devices.iter().filter(can_install).count() < wanted.min(devices.len()))
    }

    /// Whether the owner, the sandbox and the processor of a device allow the software.
    fn suits(&self, peer: &SoftwarePeer) -> bool {
        let Some(platform) = peer.platform.as_ref().filter(|_| peer.allows) else { return false };
        peer.could_use(&self.software) && self.software.further().lone_programs().all(|file| platform.runs(file))
    }
}

fn candidates(view: SchedulerView<'_>, spec: &TaskSpec, payload: &[u8]) -> Vec<CandidateDevice> {
    let needs = read_needs(spec, payload);
    let candidate = |row: ExplanationRow| {
        let has = &record_of(view, row.device)?.capacity;
        let fits = !row.unmet.iter().any(UnmetRequirement::is_lasting) && needs.are_granted(has);
        fits.then(|| CandidateDevice {
            id: row.device,
            is_away: row.unmet.iter().any(means_away),
            knows_packages: has.permissions.contains(PACKAGES_CAPABILITY),
        })
    };

    let found = Vec::from_iter(view.plan(spec).rows.into_iter().filter_map(candidate));
    if !found.is_empty() {
        return found;
    }
    // A new volume has no device yet.
    view.plan(&without_volume(spec)).rows.into_iter().filter_map(candidate).collect()
}

fn means_away(unmet: &UnmetRequirement) -> bool {
    match unmet {
        UnmetRequirement::Blocked { by, .. } => *by != Blocked::Busy && !is_restart(unmet),
        other => *other == UnmetRequirement::Unreachable,
    }
}

fn without_software(payload: &[u8]) -> Option<Box<RawValue>> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(payload).ok()?;
    fields.remove("with");
    to_raw_value(&fields).ok()
}

/// The same request without any software.
pub(crate) fn as_typed(request: &TaskRequest) -> TaskRequest {
    let payload = without_software(request.payload.get().as_bytes()).unwrap_or_else(|| request.payload.clone());
    TaskRequest { payload, ..request.clone() }
}

/// Tells the user that a command goes without its added software.
pub(crate) fn tell_of_removal() {
    add_notice(NOTICE);
}

/// Removes the added software from the tasks for which it is in the way.
pub(super) async fn remove_hindering(node: &NodeHandle, tasks: &mut [NewTask]) -> Result<(), DriverError> {
    // The tasks of a batch are mostly alike.
    let mut last: Option<(SoftwareAddition, TaskSpec, bool)> = None;
    for task in tasks {
        let Some(addition) = SoftwareAddition::of(&task.spec.task_type, &task.payload) else { continue };
        let is_alike = |(other, spec, _): &&(SoftwareAddition, TaskSpec, bool)| {
            *other == addition
                && spec.requirements == task.spec.requirements
                && spec.required_permissions == task.spec.required_permissions
                && read_needs(spec, b"").paths == read_needs(&task.spec, b"").paths
        };

        // Another device may have submitted this run of a schedule, and it must stay the same task.
        let stored = match &task.spec.idempotency_key {
            Some(key) => stored_spec(node, key).await,
            None => None,
        };
        let is_removed = match (stored, last.as_ref().filter(is_alike)) {
            (Some(stored), _) => software_of(&stored).is_none(),
            (None, Some((.., is_removed))) => *is_removed,
            (None, None) => {
                let is_removed = addition.is_in_the_way(node, (&task.spec, &task.payload), 1).await?;
                last = Some((addition, task.spec.clone(), is_removed));
                is_removed
            }
        };

        if is_removed && let Some(payload) = without_software(&task.payload) {
            task.payload = payload.get().as_bytes().to_vec().into();
            tell_of_removal();
        }
    }
    Ok(())
}
