//! The targets of notifications: those that do not take their messages.

use crate::facts::DoctorInputs;
use crate::finding::DoctorFinding;
use rc_node_model::api::NotifyTargetView;

const ADVICE: &str =
    "its messages wait; `rc-node notify test` tries now, and `rc-node notify add URL --name NAME` corrects it";

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let finding = |NotifyTargetView { name, address, error, .. }: &NotifyTargetView| {
        let cause = format!("notifications do not reach {name} at {address}: {}", error.as_ref()?);
        Some(DoctorFinding::problem("notify", cause, ADVICE))
    };
    facts.targets.iter().filter_map(finding).collect()
}
