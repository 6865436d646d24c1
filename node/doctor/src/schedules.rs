//! The schedules that are in trouble.

use crate::facts::DoctorInputs;
use crate::finding::DoctorFinding;
use rc_scheduler::shell_word;

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let troubled = facts.schedules.iter().filter_map(|schedule| Some((&schedule.name, schedule.trouble.as_ref()?)));
    troubled
        .map(|(name, trouble)| {
            let word = shell_word(name);
            let advice =
                format!("see `rc-node schedule history {word}`; `rc-node schedule run {word}` tries again now");
            DoctorFinding::problem("schedule", format!("the schedule {name}: {}", trouble.detail), advice)
        })
        .collect()
}
