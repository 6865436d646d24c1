//! Draws the timeline of a job as text.

use rc_node_model::api::{TimelineState, TimelineView};

const COLUMNS: u64 = 48;

/// A row for each device. The `victim` was killed at this time.
pub(super) fn draw(timeline: &TimelineView, victim: &str, killed_ms: u64) -> String {
    let length = timeline.to_ms.saturating_sub(timeline.from_ms).max(1);
    let column = |ms: u64| (ms.saturating_sub(timeline.from_ms) * COLUMNS / length).min(COLUMNS - 1) as usize;
    let mut text = String::new();
    for lane in &timeline.lanes {
        let mut row = ['.'; COLUMNS as usize];
        let mut done = Vec::from_iter(lane.attempts.iter().filter(|it| it.state == TimelineState::Completed));
        done.sort_by_key(|attempt| attempt.repeated);
        for attempt in &done {
            row[column(attempt.from_ms)..=column(attempt.to_ms)].fill(if attempt.repeated { '+' } else { '#' });
        }
        if lane.device == victim {
            row[column(killed_ms)..].fill(' ');
            row[column(killed_ms)] = 'X';
        }
        text += &format!("{:10}  {}  {:2} files\n", lane.device, String::from_iter(row), done.len());
    }

    text + &format!("{:12}# working   X killed   + work taken over   ({:.1} s in all)\n", "", length as f64 / 1e3)
}
