//! Draws a progress bar for bytes that move. Does not know where the numbers come from.

use super::ProgressReporter;
use crate::width::{clip, columns};
use rc_node_base::units::{show_estimate, show_size};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The rate is that of this much time.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// The fewest and the most columns between the brackets.
const BAR_COLUMNS: (usize, usize) = (8, 30);
/// The fewest columns in which a clipped name still says something.
const NAME_COLUMNS_MIN: usize = 16;

/// A bar on the terminal's status line, until it is dropped.
pub(crate) struct TransferBar {
    progress: ProgressReporter,
    what: String,
    /// The bytes that were done at some times, the oldest first.
    samples: VecDeque<(Instant, u64)>,
}

impl TransferBar {
    /// A bar that is not shown yet; `None` if this reporter shows none.
    pub(crate) fn new(progress: &ProgressReporter) -> Option<Self> {
        progress.bars.then(|| Self { progress: progress.share(), what: String::new(), samples: VecDeque::new() })
    }

    /// Shows the state of a transfer. `bytes` is 0 if the length is unknown.
    pub(crate) fn show(&mut self, what: &str, done: u64, bytes: u64) {
        let now = Instant::now();
        if what != self.what || self.samples.back().is_some_and(|(_, before)| *before > done) {
            self.samples.clear();
            what.clone_into(&mut self.what);
        }
        while self.samples.len() > 1 && self.samples.front().is_some_and(|(at, _)| now - *at > RATE_WINDOW) {
            self.samples.pop_front();
        }
        let rate = self.samples.front().map(|(at, before)| (done - before) as f64 / (now - *at).as_secs_f64());
        self.samples.push_back((now, done));
        self.progress.draw_bar(|room| line(what, done, bytes, rate.filter(|rate| rate.is_finite()), room));
    }

    /// Shows a step that may not count its bytes; both numbers are 0 then.
    pub(crate) fn show_step(&mut self, what: &str, done: u64, bytes: u64) {
        if bytes > 0 || done > 0 {
            return self.show(what, done, bytes);
        }
        self.samples = [(Instant::now(), 0)].into();
        self.what.clear();
        self.progress.draw_bar(|room| clip(&what.replace(char::is_control, ""), room));
    }

    /// Gives the line back.
    pub(crate) fn hide(&mut self) {
        if !std::mem::take(&mut self.samples).is_empty() {
            self.progress.clear();
        }
    }
}

/// The text in at most `room` columns. The bar goes first if they are few, then the name, then the numbers from the end.
fn line(what: &str, done: u64, bytes: u64, rate: Option<f64>, room: usize) -> String {
    let is_known = bytes >= done && bytes > 0;
    let of = if is_known { format!(" of {}", show_size(bytes)) } else { String::new() };
    let mut parts = vec![format!("{}{of}", show_size(done))];
    // The step may go on after its last byte, for example to unpack.
    let rate = if done != bytes { rate } else { None };
    parts.extend(rate.map(|rate| format!("{}/s", show_size(rate as u64))));
    let left =
        rate.filter(|_| is_known).and_then(|rate| Duration::try_from_secs_f64((bytes - done) as f64 / rate).ok());
    parts.extend(left.map(|left| format!("{} left", show_estimate(left))));
    let what = what.replace(char::is_control, "");
    let numbers = parts.join(", ");
    let width = room.saturating_sub(columns(&what) + numbers.len() + " [] ".len()).min(BAR_COLUMNS.1);
    if is_known && width >= BAR_COLUMNS.0 {
        let full = "#".repeat((width as f64 * done as f64 / bytes as f64) as usize);
        return format!("{what} [{full:-<width$}] {numbers}");
    }

    let what = clip(&what, room.saturating_sub(numbers.len() + ": ".len()).max(NAME_COLUMNS_MIN));
    let fewer = (1..=parts.len()).rev().map(|count| parts[..count].join(", "));
    let mut lines = [format!("{what}: {numbers}")].into_iter().chain(fewer);
    lines.find(|line| columns(line) <= room).unwrap_or_else(|| clip(&show_size(done), room))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_narrow_terminal_gets_the_most_important_parts() {
        let at = |room| line("copying to 阁楼", 25 * MIB, 100 * MIB, Some(2.5 * MIB as f64), room);
        assert_eq!(at(79), "copying to 阁楼 [####-------------] 25.0 MiB of 100.0 MiB, 2.5 MiB/s, 30 s left");
        assert_eq!(at(60), "copying to 阁楼: 25.0 MiB of 100.0 MiB, 2.5 MiB/s, 30 s left");
        assert_eq!(at(45), "25.0 MiB of 100.0 MiB, 2.5 MiB/s, 30 s left");
        assert_eq!(at(25), "25.0 MiB of 100.0 MiB");
        assert_eq!(at(10), "25.0 MiB");
        assert!((1..200).all(|room| columns(&at(room)) <= room));
    }

    #[test]
    fn unknown_numbers_are_left_out() {
        assert_eq!(line("storing", MIB, 0, Some(1024.0), 79), "storing: 1.0 MiB, 1.0 KiB/s");
        assert!(line("storing", MIB, 2 * MIB, Some(0.0), 79).ends_with("] 1.0 MiB of 2.0 MiB, 0 B/s"));
        assert!(line("storing", MIB, 2 * MIB, None, 79).ends_with("] 1.0 MiB of 2.0 MiB"));
    }

    #[test]
    fn a_long_name_leaves_room_for_the_rate_and_a_complete_transfer_has_none() {
        let long = line("imagemagick ffmpeg on old-laptop: downloading", MIB, 31 * MIB, Some(MIB as f64), 79);
        assert_eq!(long, "imagemagick ffmpeg on old-laptop: d…: 1.0 MiB of 31.0 MiB, 1.0 MiB/s, 30 s left");
        assert!(line("storing", MIB, MIB, Some(0.0), 79).ends_with("] 1.0 MiB of 1.0 MiB"));
    }
}
