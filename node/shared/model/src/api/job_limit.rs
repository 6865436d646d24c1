//! Judges from a timeline what limits a job, for the terminal and the web page.

use super::{TimelineState, TimelineView};
use serde::{Deserialize, Serialize};

/// A cause limits a job if it takes this share of the time.
const LIMITING: f64 = 0.3;
/// A shorter task costs about as much around it as in it.
const SHORT_MS: f64 = 50.0;

/// The main reason why a job is not faster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct JobLimit {
    /// `transfers`, `software`, `failures`, `waiting`, `last_device`, `starts`, `jobs`, `memory` or `tasks`.
    pub code: String,
    /// The same for people, after "limited by".
    pub text: String,
    /// Its share of the time.
    pub percent: u8,
    /// The device that has ended last.
    pub device: String,
}

impl TimelineView {
    /// `None` until a device has begun.
    #[must_use]
    pub fn find_limit(&self) -> Option<JobLimit> {
        let mut spans = Vec::new();
        let mut ends = Vec::new();
        let [mut transfers, mut software, mut failures, mut runs, mut count] = [0.0; 5];
        for lane in &self.lanes {
            let mut own = Vec::from_iter(
                lane.installations.iter().map(|[from, to]| [self.from_ms.max(*from) as f64, *to as f64]),
            );
            software += own.iter().map(|[from, to]| to - from).sum::<f64>();
            for attempt in &lane.attempts {
                let weight = attempt.weight as f64;
                let from = attempt.from_ms.saturating_sub(attempt.fetch_ms) as f64;
                let moved = weight * (attempt.fetch_ms as f64 + attempt.store_ms as f64);
                let run = weight * attempt.run_ms().max(1) as f64;
                transfers += moved;
                count += weight;

                match attempt.state {
                    TimelineState::Fetching => transfers += run,
                    TimelineState::Failed | TimelineState::Lost => failures += run,
                    _ => runs += run,
                }

                own.push([from, from + moved + run]);
            }

            ends.extend(own.iter().map(|[_, to]| *to).reduce(f64::max).map(|end| (end, &lane.device)));
            spans.extend(own);
        }
        ends.sort_by(|a, b| b.0.total_cmp(&a.0));
        spans.sort_by(|a, b| a[0].total_cmp(&b[0]));
        let (last_end, device) = *ends.first()?;
        let (covered, _) =
            spans.iter().fold((0.0, 0.0), |(sum, end), [from, to]| (sum + (to - from.max(end)).max(0.0), to.max(end)));

        let length = self.to_ms.saturating_sub(self.from_ms).max(1) as f64;
        let all = transfers + software + failures + runs;
        let (idle, idle_text) = if runs < count * SHORT_MS && length < count * 10.0 * SHORT_MS {
            ("starts", "the start of each task")
        } else {
            ("waiting", "waiting for devices")
        };
        let causes = [
            (transfers / all, "transfers", "the link"),
            (software / all, "software", "installing software"),
            (failures / all, "failures", "failed attempts"),
            (1.0 - covered / length, idle, idle_text),
            (ends.get(1).map_or(0.0, |(second, _)| (last_end - second) / length), "last_device", "its last task"),
        ];
        let worst = causes.into_iter().filter(|cause| cause.0 >= LIMITING).max_by(|a, b| a.0.total_cmp(&b.0));
        let (share, code, text) = worst.unwrap_or((runs / all, "tasks", "the speed of the devices"));
        let percent = (100.0 * share.min(1.0)).round() as u8;
        Some(JobLimit { code: code.to_owned(), text: text.to_owned(), percent, device: device.clone() })
    }
}

#[test]
fn the_largest_share_of_the_time_is_the_limit() {
    use serde_json::json;
    for (state, [fetch_ms, from_ms, to_ms], other_ms, expected) in [
        ("completed", [0, 0, 1000], 900, "tasks 100"),
        ("completed", [900, 900, 1000], 800, "transfers 50"),
        ("failed", [0, 0, 1000], 1000, "failures 50"),
        ("stopped", [0, 0, 1000], 1000, "tasks 100"),
        ("completed", [0, 0, 1000], 200, "last_device 80"),
        ("completed", [0, 100, 400], 300, "waiting 60"),
    ] {
        let attempts = [
            json!({"state": state, "fetch_ms": fetch_ms, "from_ms": from_ms, "to_ms": to_ms, "weight": 1}),
            json!({"state": "completed", "to_ms": other_ms, "weight": 1}),
        ];
        let timeline = json!({"to_ms": 1000, "lanes": attempts.map(|attempt| json!({"attempts": [attempt]}))});
        let limit = TimelineView::deserialize(timeline).unwrap().find_limit().unwrap();
        assert_eq!(format!("{} {}", limit.code, limit.percent), expected);
    }
}
