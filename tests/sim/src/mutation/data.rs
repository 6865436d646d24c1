//! Mutations of the rules for tasks whose data is away, slow or large.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a record is not sent to the device that has its blobs" breaks "14b" in Scene("records-follow-their-blobs") => {
        "replication/share.rs": "note_coming(device, true)" => "note_coming(device, !MUTANT)";
    }

    "fetching a task's data costs nothing" breaks "22d" in Scene("large-data") => {
        "placement/pick.rs": "- i64::from(fetches.cost(device))" => "- i64::from(if MUTANT { 0 } else { fetches.cost(device) })";
    }

    "a coordinator forgets where its leases have taken data" breaks "22d" in Scene("large-data") => {
        "coordinator/locality.rs": "|| self.coordinator.sightings" => "|| !MUTANT && self.coordinator.sightings";
    }

    "starting a process costs nothing" breaks "22d" in Scene("a-warm-process") => {
        "placement/fetch.rs": "if self.is_cold {" => "if self.is_cold && !MUTANT {";
    }

    "the device that accepts a task counts as warm" breaks "22d" in Scene("a-warm-process") => {
        "coordinator/locality.rs": "|| data.blobs.contains_key(&blob) &&" => "|| (MUTANT || data.blobs.contains_key(&blob)) &&";
    }

    "a preferred device is as good as any" breaks "22d" in Scene("a-preferred-device") => {
        "placement/fetch.rs": "|| PreferredDevices::keys_of(" => "|| !MUTANT && PreferredDevices::keys_of(";
    }

    "an evicted record is not annotated" breaks "6a" in Scene("files-are-removed-while-a-device-is-off") => {
        "handler/annotate.rs": "self.store.keeps(task)" => "self.store.keeps(task) && (!MUTANT || self.store.get(task).is_some())";
    }

    "waiting for data counts as a failure" breaks "31g" in Scene("data-that-is-away") => {
        "record/resolve.rs": "&& !outcome.waits_for_data() =>" => "&& (MUTANT || !outcome.waits_for_data()) =>";
    }

    "waiting for data counts as a loss" breaks "31g" in Scene("data-that-is-away") => {
        "coordinator/lease.rs": "_ if state.data_wait().is_some()" => "_ if !MUTANT && state.data_wait().is_some()";
    }

    "a task is leased again and again while its data is away" breaks "31g" in Scene("data-that-is-away") => {
        "coordinator/next_action.rs": "if outcome.data_on().all(is_away)" => "if !MUTANT && outcome.data_on().all(is_away)";
    }

    "a task goes on waiting when its data is back" breaks "31g" in Scene("data-that-is-away") => {
        "coordinator/next_action.rs": "{ self.env.config().dead };" => "{ if MUTANT { DATA_PAUSE } else { self.env.config().dead } };";
    }

    "the transfer of data counts towards the timeout" breaks "31c" in Scene("data-that-is-away") => {
        "store/entry.rs": "if live.transfer().is_some()" => "if !MUTANT && live.transfer().is_some()";
    }
}
