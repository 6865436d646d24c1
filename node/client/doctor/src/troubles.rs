//! Shows the troubles that the node has found in the cluster.

use crate::facts::DoctorInputs;
use crate::finding::DoctorFinding;
use rc_node_model::api::{TroubleKind, TroubleSeverity, TroubleTopic, TroubleView};

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let Some(troubles) = &facts.troubles else {
        let cause = "the node has not listed its troubles, so schedules, services and disks were not checked";
        return vec![DoctorFinding::note("node", cause, "stop it and start it again")];
    };
    troubles.iter().filter_map(|trouble| finding(facts, trouble)).collect()
}

fn finding(facts: &DoctorInputs, trouble: &TroubleView) -> Option<DoctorFinding> {
    let is_here = trouble.device_id.as_ref() == Some(&facts.status.id);
    let is_grave = trouble.severity != TroubleSeverity::Note;
    let needs_upgrade = facts.others().any(|peer| peer.needs_upgrade && trouble.device_id.as_ref() == Some(&peer.id));
    let (check, problem) = match (trouble.kind, trouble.topic) {
        // The checks of this device say more about these.
        (TroubleKind::DiskUnhealthy | TroubleKind::DuplicateIdentity, _) if is_here => return None,
        (TroubleKind::DeviceOffline, _)
            if trouble.effects.is_empty() && (needs_upgrade || !facts.others().any(|peer| peer.answers())) =>
        {
            return None;
        }

        (TroubleKind::DeviceOffline, _) => {
            let is_problem = |effect| finding(facts, effect).is_some_and(|found| found.problem);
            ("offline", trouble.effects.iter().any(is_problem))
        }
        (TroubleKind::AwaitsApproval, _) => ("approval", false),
        (TroubleKind::DuplicateIdentity, _) => ("identity", true),
        (TroubleKind::DiskFull, _) if is_here => ("disk", true),
        (_, TroubleTopic::Schedules) => ("schedule", is_grave),
        (_, TroubleTopic::Services) => ("service", is_grave),
        (_, TroubleTopic::Volumes) => ("volume", is_grave),
        (_, TroubleTopic::Notifications) => ("notify", is_grave),
        // Neither a single task nor another device's disk decides the exit code.
        (_, TroubleTopic::Tasks) => ("task", false),
        _ => ("store", is_here),
    };
    Some(DoctorFinding { check, problem, cause: trouble.text(), advice: trouble.advice.clone() })
}
