//! Removes times that a device recorded before its clock was set; they would read as 56 years ago.

use rc_node_base::clock::are_comparable;
use rc_node_model::reports::TaskReport;
use std::cmp::Reverse;

/// The order of a list. An open task whose submission is unknown counts as new, so that it is not overlooked.
pub(in crate::driver) fn newest_first(report: &TaskReport) -> Reverse<u64> {
    let is_new = report.submitted_wall_ms == 0 && !report.status.is_terminal();
    Reverse(if is_new { u64::MAX } else { report.submitted_wall_ms })
}

/// Replaces wrong times with 0, which stands for an unknown time. An unknown submission counts as just before the first
/// attempt.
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
