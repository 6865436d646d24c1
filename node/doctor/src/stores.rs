//! The blob stores of all devices: those that are full of data that they do not drop by themselves.

use crate::facts::DoctorInputs;
use crate::finding::DoctorFinding;
use rc_node_base::units::show_size;
use rc_node_model::api::StoreView;

const FREE_RESULTS: &str = "`rc-node blob ls --all` shows the files and their tasks, and `rc-node rm TASK` frees them";

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let finding = |store: &StoreView| {
        let is_me = store.device_id == facts.status.id;
        let (who, there) = if is_me { ("this device", "") } else { (store.device.as_str(), " there") };
        let (cause, advice) = if store.is_full() {
            let (limit, kept) = (show_size(store.max_bytes), kept_words(store));
            let cause = format!("the blob store of {who} is full: its limit is {limit}, and it keeps {kept}");
            (cause, format!("{FREE_RESULTS}; or raise --blobs-max-bytes{there}"))
        } else if store.is_disk_full() && (!is_me || store.kept() > 0) {
            let (free, kept) = (show_size(store.disk_free_bytes?), show_size(store.kept()));
            let cause = format!("the disk of {who} is full: {free} are free, and the blob store keeps {kept}");
            (cause, format!("{FREE_RESULTS}; or delete other files{there}"))
        } else {
            return None;
        };
        Some(DoctorFinding { problem: is_me, ..DoctorFinding::note("store", cause, advice) })
    };
    facts.stores.devices.iter().filter_map(finding).collect()
}

/// The bytes that a store does not drop by itself, in words.
pub fn kept_words(store: &StoreView) -> String {
    let parts =
        [(store.results, "of results"), (store.kept().saturating_sub(store.results), "for open tasks and new uploads")];
    let words =
        parts.iter().filter(|(bytes, _)| *bytes > 0).map(|(bytes, what)| format!("{} {what}", show_size(*bytes)));
    words.collect::<Vec<_>>().join(", ")
}
