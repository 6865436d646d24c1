//! Finds a device that resolves or packs software. All devices try the others in the same order, so that simultaneous
//! requests meet at one of them, which does the work once.

use super::peers::{self, SoftwarePeer};
use super::wire::{CallOutcome, DeviceSoftware, FailureKind, SoftwareCall, SoftwareFailure};
use crate::handle::NodeHandle;
use crate::operations::guests::trust;
use rc_scheduler::DeviceId;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time for a device that was lost to come back, if no other one can do the work.
const RETURN_TIME_MAX: Duration = Duration::from_secs(20);
const RETURN_PAUSE: Duration = Duration::from_millis(500);
/// Most devices that a message names.
const NAMED_MAX: usize = 3;

/// Asks one device after the other. `key` names the work, and `asking` hears of each device that has yet to do it.
pub(crate) async fn ask_sources(
    node: &NodeHandle,
    key: &str,
    call: &SoftwareCall,
    asking: &(dyn Fn(&str) + Sync),
) -> CallOutcome {
    let mut failures = BTreeMap::new();
    let mut lost_at = None;
    let is_lost = |(_, failure): &(String, SoftwareFailure)| failure.kind == FailureKind::Lost;
    let needs_apt = match call {
        SoftwareCall::Resolve { with, from_debian, .. } => with.has_system() || !from_debian.is_empty(),
        _ => false,
    };

    let has_archive = matches!(call, SoftwareCall::Resolve { with, .. } if with.further().image.iter().any(|it| it.archive().is_some()));
    loop {
        let members = peers::members(node).await?;
        let mut devices = peers::survey(node, &members).await;
        let is_trusted = trust(node);
        devices.retain(|(peer, _)| is_trusted(peer.id) && failures.get(&peer.id).is_none_or(is_lost));
        devices.sort_by_cached_key(|(peer, status)| {
            // The user's own sources of apt have the packages and versions that the user knows.
            let may_serve = |status: &DeviceSoftware| status.has_apt && status.has_reached != Some(false);
            let is_first = peer.id == node.software().me()
                && (has_archive || (needs_apt && status.as_ref().is_some_and(may_serve)));
            (!is_first, Reverse(status.as_ref().map(|status| promise(status, key))), place(peer, key))
        });

        for (peer, status) in devices {
            let outcome = match status {
                Some(status) => {
                    if !has_pack(&status, key) && status.cannot_download.is_none() {
                        asking(&peer.name);
                    }
                    peers::ask(node, peer.id, call).await
                }
                None => Err(SoftwareFailure::new(FailureKind::Lost, "it does not answer")),
            };
            match outcome {
                Err(failure) if failure.kind != FailureKind::Mistake => {
                    failures.insert(peer.id, (peer.name, failure));
                }
                outcome => return outcome,
            }
        }

        if !failures.values().any(is_lost) || lost_at.get_or_insert_with(Instant::now).elapsed() > RETURN_TIME_MAX {
            return Err(nobody(failures.into_values().collect(), &members, is_trusted));
        }

        sleep(RETURN_PAUSE).await;
    }
}

fn has_pack(status: &DeviceSoftware, key: &str) -> bool {
    status.packs.iter().any(|(digest, _)| digest == key)
}

/// The more a device promises, the earlier it is asked: one without Internet may take long to find that out.
fn promise(status: &DeviceSoftware, key: &str) -> [bool; 6] {
    let is_working = status.jobs.iter().any(|job| job == key);
    let reached = status.has_reached;
    [
        has_pack(status, key),
        status.cannot_download.is_none(),
        reached != Some(false),
        status.builds,
        is_working,
        reached == Some(true),
    ]
}

fn place(peer: &SoftwarePeer, key: &str) -> [u8; 32] {
    *blake3::Hasher::new().update(key.as_bytes()).update(&peer.id.0).finalize().as_bytes()
}

/// Says why no device has done the work, and what would help.
fn nobody(
    mut failures: Vec<(String, SoftwareFailure)>,
    members: &[SoftwarePeer],
    is_trusted: impl Fn(DeviceId) -> bool,
) -> SoftwareFailure {
    failures.sort_by(|(one, a), (other, b)| (a.kind, one).cmp(&(b.kind, other)));
    let is_away = |peer: &SoftwarePeer| peer.allows && is_trusted(peer.id) && !peer.is_online;
    let mut message = match failures.first() {
        // The others may have no Internet, so micromamba would not help them.
        Some((_, failure)) if failure.kind == FailureKind::NoMicromamba && members.iter().any(is_away) => {
            "no device that is online and allows software has micromamba; start the one that downloads, or install \
             micromamba on one that reaches the Internet"
                .to_owned()
        }
        None if members.iter().any(is_away) => "no device that is online allows software".to_owned(),
        None => format!(
            "no device allows software; {}",
            peers::how_to_allow(members.iter().filter(|peer| is_trusted(peer.id)))
        ),
        Some((name, failure)) if failure.kind == FailureKind::NoMicromamba => {
            format!("no device that is online and allows software has micromamba; {name}: {}", failure.message)
        }
        Some(_) => {
            let tried = failures.iter().filter(|(_, failure)| failure.kind != FailureKind::NoMicromamba);
            let tried = tried.take(NAMED_MAX).map(|(name, failure)| format!("{name}: {}", failure.message));
            format!("no device can download the packages; {}", Vec::from_iter(tried).join("; "))
        }
    };

    for (state, are_trusted) in [("offline", true), ("neither member nor worker", false)] {
        let is_meant = |peer: &&SoftwarePeer| is_trusted(peer.id) == are_trusted && peer.is_online != are_trusted;
        let others = members.iter().filter(|peer| peer.allows).filter(is_meant).take(NAMED_MAX);
        let names = Vec::from_iter(others.map(|peer| peer.name.as_str()));
        if !names.is_empty() {
            message = format!("{message}; {state}: {}", names.join(", "));
        }
    }

    SoftwareFailure::of_device(message)
}
