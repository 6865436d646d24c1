//! The devices of the cluster: clocks, versions, names, identities and membership.

use crate::facts::DoctorInputs;
use crate::finding::{DoctorFinding, names};
use rc_node_base::units::show_duration;
use rc_node_model::api::PeerView;
use rc_node_model::health::{DUPLICATE, ONE_EACH, outdated_words, upgrade_advice};
use rc_scheduler::shell_word;
use std::collections::BTreeMap;
use std::time::Duration;

/// Clocks that differ by less do no harm.
const CLOCK_SECONDS_MAX: f64 = 60.0;

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let mut found = clocks(facts);
    found.extend(outdated(facts));
    found.extend(versions(facts));
    found.extend(
        facts.has_twin().then(|| DoctorFinding::problem("identity", format!("this device has {DUPLICATE}"), ONE_EACH)),
    );
    found.extend(namesakes(facts));
    found
}

fn shown<'a>(peers: impl IntoIterator<Item = &'a PeerView>) -> String {
    names(peers.into_iter().map(PeerView::shown_name))
}

/// Says whose clock is wrong: that of this device if most others agree against it.
fn clocks(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let ahead: Vec<_> =
        facts.answers().filter_map(|device| Some((device.device.as_str(), device.clock_ahead_seconds?))).collect();
    let (off, right): (Vec<_>, Vec<_>) = ahead.into_iter().partition(|(_, seconds)| seconds.abs() > CLOCK_SECONDS_MAX);
    let say = |seconds: f64| {
        let time = show_duration(Duration::from_secs(seconds.abs().round() as u64));
        format!("{time} {}", if seconds > 0.0 { "behind" } else { "ahead of" })
    };
    let set = "set the clock, and let it follow the network's time: on Linux, `sudo timedatectl set-ntp true`";

    if off.len() > right.len()
        && let Some((_, seconds)) = off.first()
    {
        let who = names(off.iter().map(|(name, _)| *name));
        let cause = format!("the clock of this device is {} that of {who}", say(*seconds));
        let advice = if off.len() == 1 { format!("on the device whose clock is wrong, {set}") } else { set.to_owned() };
        return vec![DoctorFinding::problem("clock", cause, advice)];
    }

    let other = |(name, seconds): &(&str, f64)| {
        DoctorFinding::note(
            "clock",
            format!("the clock of {name} is {} that of this device", say(-seconds)),
            format!("there, {set}"),
        )
    };
    off.iter().map(other).collect()
}

/// This device still belongs to its certified cluster.
pub(crate) fn membership(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let me = facts.me()?;
    match me.membership {
        Some(_) if me.awaits_approval() => {
            let cause = "this device waits for approval, because the device that had let it in was revoked";
            let advice = format!(
                "on a device whose CLUSTER ROLE is member, run `rc-node peers approve {}`",
                shell_word(me.shown_name())
            );
            Some(DoctorFinding::problem("membership", cause, advice))
        }
        None if is_out(&facts.peers) => {
            let cause = "this device does not belong to the cluster any more: it was revoked, or has left";
            let advice = "to let it in again, delete what it stores with `rc-node leave --force`, then run `rc-node invite` on a device whose CLUSTER ROLE is member";
            Some(DoctorFinding::problem("membership", cause, advice))
        }
        _ => None,
    }
}

/// Whether a certified cluster has revoked this device.
pub fn is_out(peers: &[PeerView]) -> bool {
    peers.iter().any(|peer| peer.me && peer.membership.is_none()) && peers.iter().any(|peer| peer.membership.is_some())
}

/// The devices that are refused because of their version.
fn outdated(facts: &DoctorInputs) -> impl Iterator<Item = DoctorFinding> {
    let refused = facts.others().filter(|peer| peer.needs_upgrade);
    refused.map(|peer| DoctorFinding::problem("version", outdated_words(peer), upgrade_advice()))
}

/// The version of each device that this one can work with, if they differ.
fn versions(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let own = facts.status.version.as_str();
    let mut by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let admitted = || facts.others().filter(|peer| !peer.version.as_deref().is_some_and(rc_p2p::is_outdated));
    for peer in admitted() {
        by_version.entry(peer.version.as_deref().unwrap_or("an unknown version")).or_default().push(peer.shown_name());
    }
    admitted().find(|peer| peer.version.as_ref().is_some_and(|version| version != own))?;
    let others: Vec<_> =
        by_version.iter().map(|(version, names)| format!("{version} on {}", names.join(", "))).collect();
    let cause = format!("this device runs rc-node {own}, and the others run {}", others.join("; "));
    let advice = "they work together; install the newest version on all of them when you can: `rc-node help upgrading`";
    Some(DoctorFinding::note("version", cause, advice))
}

fn namesakes(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let mut by_name: BTreeMap<&str, Vec<&PeerView>> = BTreeMap::new();
    for peer in facts.peers.iter().filter(|peer| peer.distinct_name.is_some()) {
        by_name.entry(&peer.name).or_default().push(peer);
    }
    let finding = |(name, peers): (&str, Vec<&PeerView>)| {
        let cause = format!("{} devices are named {name:?}; the lists call them {}", peers.len(), shown(peers));
        DoctorFinding::note("name", cause, "to rename one, run `rc-node name NEW-NAME` on it")
    };
    by_name.into_iter().map(finding).collect()
}
