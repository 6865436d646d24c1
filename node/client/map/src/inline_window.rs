//! Limits the small files that are inlined into the tasks of a `map`. Every replica of a task gets these files, even if the
//! command runs locally, so they could saturate a slow link. A blob goes only to the device that needs it.

use rc_node_model::command::inline_files::InlineRoom;

/// The minimum, initial and maximum limit on the inlined bytes in flight.
const WINDOW_MIN: u64 = 8 << 10;
const WINDOW_FIRST: u64 = 64 << 10;
const WINDOW_MAX: u64 = 16 << 20;
/// Up to this length, inlined files do not count, because a blob would put as many bytes on the link.
const FREE_BYTES: u64 = 2 << 10;

/// The part of the window that one command gets.
pub(crate) struct InlineShare {
    /// The room for files inside its task.
    pub(crate) room: InlineRoom,
    /// The bytes to [release](InlineWindow::release) when the command ends.
    pub(crate) bytes: u64,
}

/// The bytes of files inside the tasks under way, and inside their results.
#[derive(Debug)]
pub struct InlineWindow {
    /// The room that the node advises for one task.
    pub room: InlineRoom,
    /// No other device stores tasks now.
    pub is_alone: bool,
    limit: u64,
    used: u64,
    /// The length of the last command's results, if they would fit into a task; `None` until a command has ended.
    result_bytes: Option<u64>,
}

impl Default for InlineWindow {
    fn default() -> Self {
        Self { room: InlineRoom::default(), is_alone: false, limit: WINDOW_FIRST, used: 0, result_bytes: None }
    }
}

impl InlineWindow {
    /// Reserves a share for a command whose small files have this length.
    pub(crate) fn admit(&mut self, input_bytes: u64) -> InlineShare {
        // The results are inlined, too. Until a command has ended, they are assumed to fill the whole room.
        let bytes = input_bytes.min(self.room.bytes) + self.result_bytes.unwrap_or(self.room.bytes);
        if self.is_alone || bytes <= FREE_BYTES {
            return InlineShare { room: self.room, bytes: 0 };
        }
        if self.used + bytes > self.limit {
            return InlineShare { room: InlineRoom::default(), bytes: 0 };
        }

        self.used += bytes;
        InlineShare { room: self.room, bytes }
    }

    pub(crate) const fn release(&mut self, bytes: u64) {
        self.used -= bytes;
    }

    pub(crate) const fn note_results(&mut self, bytes: u64) {
        self.result_bytes = Some(if bytes <= self.room.bytes { bytes } else { 0 });
    }

    /// Adjusts the limit after a command with a share of `bytes` has ended. The node waits only briefly for a second disk,
    /// so an end that is stored on one disk shows that the link is behind.
    pub(crate) fn note_end(&mut self, bytes: u64, disks: u32) {
        let limit = if disks > 1 { self.limit + 2 * bytes } else { self.limit / 2 };
        self.limit = limit.clamp(WINDOW_MIN, WINDOW_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs rounds of 100 commands, and returns how many of the last round carry their files.
    fn carried(window: &mut InlineWindow, (input, result): (u64, u64), disks: u32) -> usize {
        window.room = InlineRoom::WHOLE;
        let mut round = Vec::new();
        for _ in 0..5 {
            round = Vec::from_iter((0..100).map(|_| window.admit(input)));
            for InlineShare { bytes, .. } in &round {
                window.release(*bytes);
                window.note_results(result);
                window.note_end(*bytes, disks);
            }
        }
        round.iter().filter(|share| share.room.bytes > 0).count()
    }

    #[test]
    fn results_count_as_large_until_one_is_known() {
        let mut window = InlineWindow { room: InlineRoom::WHOLE, ..InlineWindow::default() };
        assert_eq!((0..24).filter(|_| window.admit(0).room.bytes > 0).count(), 2);
        window.note_results(100);
        assert_eq!(window.admit(0).room.bytes, InlineRoom::WHOLE.bytes);
    }

    #[test]
    fn files_travel_inside_tasks_only_while_the_link_keeps_up() {
        for (sizes, disks, expected) in
            [((20_000, 0), 2, 100), ((20_000, 0), 1, 0), ((0, 20_000), 1, 0), ((4_000, 0), 1, 2), ((900, 900), 1, 100)]
        {
            assert_eq!(carried(&mut InlineWindow::default(), sizes, disks), expected, "{sizes:?} {disks}");
        }
        assert_eq!(carried(&mut InlineWindow { is_alone: true, ..InlineWindow::default() }, (20_000, 0), 1), 100);
    }
}
