//! Removes times that a device recorded before its clock was set. Such a clock starts in 1970, so the times would read as
//! decades ago. In a report, the time 0 stands for an unknown time.

use rc_node_base::clock::are_comparable;
use rc_node_model::reports::TaskReport;
use std::cmp::Reverse;

/// The sort key for a list of tasks. An open task whose time of submission is unknown comes first, so that it is not
/// overlooked.
pub(crate) fn newest_first(report: &TaskReport) -> Reverse<u64> {
    let is_new = report.submitted_wall_ms == 0 && !report.status.is_terminal();
    Reverse(if is_new { u64::MAX } else { report.submitted_wall_ms })
}

/// Replaces wrong times with 0. A wrong time of submission becomes the earliest known start of an attempt, if there is one.
pub(super) fn drop_wrong(report: &mut TaskReport, now_ms: u64) {
    for attempt in &mut report.attempts {
        for wall_ms in attempt.started_wall_ms.iter_mut().chain(&mut attempt.finished_wall_ms) {
            clear_if_wrong(wall_ms, now_ms);
        }
    }

    if let Some(outcome) = &mut report.outcome {
        clear_if_wrong(&mut outcome.started_wall_ms, now_ms);
        clear_if_wrong(&mut outcome.finished_wall_ms, now_ms);
    }

    if !are_comparable(report.submitted_wall_ms, now_ms) {
        let started = report.attempts.iter().filter_map(|attempt| attempt.started_wall_ms);
        report.submitted_wall_ms = started.filter(|ms| *ms > 0).min().unwrap_or(0);
    }
}

fn clear_if_wrong(wall_ms: &mut u64, now_ms: u64) {
    if !are_comparable(*wall_ms, now_ms) {
        *wall_ms = 0;
    }
}
