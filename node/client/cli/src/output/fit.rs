//! Decides what a table gives up to fit into a terminal: the ends of its ids, then spare columns, then the ends of texts.

use super::OutputStyle;
use crate::width::columns;
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_scheduler::TaskId;

/// The first ten characters of an id are a time, which all tasks of a batch share. With six more, an id among 10,000 such
/// tasks is ambiguous once in 100,000 cases.
const SHORT_ID_CHARS: usize = 16;
/// Headings of columns that begin with the id of a task, a job or a device.
const IDS: [&str; 3] = ["ID", "TASK", "BATCH"];
/// Headings of columns with timestamps.
const TIMES: [&str; 6] = ["AT", "TIME", "DUE", "SUBMITTED", "STARTED", "FINISHED"];
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// Least width of a clipped text, and of a wrapped one. Spare columns are dropped to give them twice as much.
const CLIPPED_MIN: usize = 12;
const WRAPPED_MIN: usize = 24;
/// Spaces between two columns.
pub(super) const GAP: usize = 2;

/// The beginning of an id, which every verb accepts in its place. Any other text stays whole.
pub(crate) fn short_id(id: &str) -> &str {
    if id.parse::<TaskId>().is_ok() { &id[..SHORT_ID_CHARS] } else { id }
}

/// The end of a text, with an ellipsis for what exceeds `most` columns.
pub(crate) fn clip_start(text: &str, most: usize) -> String {
    if columns(text) <= most {
        return text.to_owned();
    }
    let ends = text.char_indices().rev().map(|(at, _)| &text[at..]);
    format!("…{}", ends.take_while(|end| columns(end) < most).last().unwrap_or_default())
}

/// The last whole words of a note. Notes begin alike, and end with their cause, which advice in brackets may follow.
pub(super) fn clip_note(note: &str, most: usize) -> String {
    if columns(note) <= most {
        return note.to_owned();
    }
    let cause = note.strip_suffix(')').and_then(|rest| rest.split_once(" (")).map_or(note, |(cause, _)| cause);
    let end = clip_start(cause, most);
    match end.split_once(' ') {
        Some((_, words)) if end != cause => format!("… {words}"),
        _ => end,
    }
}

/// A cell as a terminal shows it: with a short id, and without today's date.
pub(super) fn abbreviated(heading: &str, text: &str, style: &OutputStyle) -> String {
    if IDS.contains(&heading) {
        return Vec::from_iter(text.split(' ').map(short_id)).join(" ");
    }
    if TIMES.contains(&heading)
        && parse_rfc3339(text).is_some_and(|ms| ms / DAY_MS == style.now_ms / DAY_MS)
        && let Some((_, time)) = text.split_once('T')
    {
        return time.to_owned();
    }
    text.to_owned()
}

/// A column of a table.
#[derive(Clone, Copy, Debug)]
pub(super) struct TableColumn<'a> {
    /// Its place in a row.
    pub(super) index: usize,
    pub(super) heading: &'a str,
    /// The width of its longest cell.
    pub(super) width: usize,
}

/// The columns of one kind of table that give way on a narrow terminal, by their headings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableFit {
    /// Columns that may be dropped, the least useful first. The last one stays as long as it fits at all.
    pub(crate) spare: &'static [&'static str],
    /// Columns whose texts may be clipped. Any other text in the last column continues on further lines.
    pub(crate) clipped: &'static [&'static str],
}

impl TableFit {
    /// Nothing is left out.
    pub(crate) const WHOLE: Self = Self { spare: &[], clipped: &[] };

    /// The least width of each column, if texts get `scale` times their minimum.
    pub(super) fn least_widths(self, columns: &[TableColumn<'_>], scale: usize) -> Vec<usize> {
        let mut widths = Vec::new();
        for (place, TableColumn { heading, width, .. }) in columns.iter().enumerate() {
            let is_useless_in_part = IDS.contains(heading) || TIMES.contains(heading) || *heading == "TRACE";
            let least = if self.clipped.contains(heading) {
                scale * CLIPPED_MIN
            } else if place + 1 == columns.len() && !is_useless_in_part {
                scale * WRAPPED_MIN
            } else {
                *width
            };
            widths.push(least.min(*width));
        }
        widths
    }

    /// The columns to show in `room` characters: the necessary ones, and the most useful spare ones that fit.
    pub(super) fn choose<'a>(self, all: &[TableColumn<'a>], room: usize) -> Vec<TableColumn<'a>> {
        let mut chosen = all.to_vec();
        chosen.retain(|column| !self.spare.contains(&column.heading));

        for (rank, heading) in self.spare.iter().rev().enumerate() {
            let mut more = chosen.clone();
            more.extend(all.iter().filter(|column| column.heading == *heading));
            more.sort_by_key(|column| column.index);

            let widths = self.least_widths(&more, if rank == 0 { 1 } else { 2 });
            if widths.iter().sum::<usize>() + GAP * widths.len() <= room + GAP {
                chosen = more;
            }
        }
        chosen
    }
}
