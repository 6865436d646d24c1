//! Formats tables with aligned columns, and labelled lines.

use super::style::{ColourRole, OutputStyle, StyledCell};
use crate::width::{clip, columns, fold, narrow, wrap};

/// Replaces control characters, so that a remote name or error cannot control the terminal.
fn shown(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Headings of columns with free text, which may be shortened. The last column continues on further lines instead.
const TEXTS: [&str; 5] = ["NAME", "TYPE", "DESCRIPTION", "SUBMITTER", "AFTER"];
/// Headings of columns that are useless in part.
const WHOLE: [&str; 7] = ["ID", "AT", "TIME", "SUBMITTED", "STARTED", "FINISHED", "TRACE"];
/// Least width of a text, and of the last column.
const TEXT_MIN: usize = 12;
const LAST_MIN: usize = 24;
/// Spaces between two columns.
const GAP: usize = 2;
/// Spaces before the lines of a row after its first.
const INDENT: usize = 2;

/// Columns that are printed next to each other, with their widths.
struct ColumnGroup {
    columns: Vec<usize>,
    widths: Vec<usize>,
    indent: usize,
    /// Whether the last of them continues on further lines if it is too long. All others are shortened.
    wraps: bool,
}

/// Formats a table with headings; columns without any value are left out. On a narrow terminal, long texts are
/// shortened, unless the table is `wide`, and columns that do not fit continue on further lines.
pub(super) fn table(head: &[&str], rows: &[Vec<StyledCell>], style: &OutputStyle, wide: bool) -> String {
    let texts: Vec<Vec<String>> = rows.iter().map(|row| row.iter().map(|cell| shown(&cell.text)).collect()).collect();
    let used =
        |column: &usize| rows.is_empty() || texts.iter().any(|row| row.get(*column).is_some_and(|t| !t.is_empty()));
    let used: Vec<usize> = (0..head.len()).filter(used).collect();
    let widths = used.iter().map(|column| {
        let cells = texts.iter().filter_map(|row| row.get(*column));
        cells.map(|text| columns(text)).max().unwrap_or(0).max(columns(head[*column]))
    });
    let lines = lines(head, used.clone(), widths.collect(), style.columns, wide);
    let mut out = String::new();
    put(&mut out, &lines, style, &|column| (head[column].to_owned(), ColourRole::Dim));
    for (row, texts) in rows.iter().zip(&texts) {
        put(&mut out, &lines, style, &|column| {
            let text = texts.get(column).cloned().unwrap_or_default();
            (text, row.get(column).map_or(ColourRole::Plain, |cell| cell.paint))
        });
    }
    out
}

/// Distributes the columns over lines that fit into `room`.
fn lines(head: &[&str], used: Vec<usize>, widths: Vec<usize>, room: Option<usize>, wide: bool) -> Vec<ColumnGroup> {
    let Some(room) = room else { return Vec::from([ColumnGroup { columns: used, widths, indent: 0, wraps: false }]) };
    let least = |(place, width): (usize, &usize)| {
        let name = &head[used[place]];
        // The first column names the row.
        match place {
            0 => *width,
            _ if place + 1 == used.len() && !WHOLE.contains(name) => LAST_MIN.min(*width),
            _ if TEXTS.contains(name) && !wide => TEXT_MIN.min(*width),
            _ => *width,
        }
    };
    let least: Vec<_> = widths.iter().enumerate().map(least).collect();
    let mut lines = Vec::new();
    for mut places in fold(&least, GAP, INDENT, room) {
        // Beyond the first line, an id at the end only repeats what the first column says.
        if places.start > 0 && places.end == used.len() && head[used[places.end - 1]] == "ID" && !wide {
            places.end -= 1;
        }
        if places.is_empty() {
            continue;
        }
        let indent = if places.start > 0 { INDENT } else { 0 };
        let mut widths = widths[places.clone()].to_vec();
        narrow(&mut widths, &least[places.clone()], GAP, room.saturating_sub(indent));
        let wraps = wide || places.end == used.len() || !TEXTS.contains(&head[used[places.end - 1]]);
        lines.push(ColumnGroup { columns: used[places].to_vec(), widths, indent, wraps });
    }
    lines
}

/// Prints a row or the headings. Further lines without any value are left out.
fn put(out: &mut String, lines: &[ColumnGroup], style: &OutputStyle, cell: &dyn Fn(usize) -> (String, ColourRole)) {
    for (number, ColumnGroup { columns: places, widths, indent, wraps }) in lines.iter().enumerate() {
        if number > 0 && places.iter().all(|column| cell(*column).0.is_empty()) {
            continue;
        }
        let mut text = " ".repeat(*indent);
        let mut before = *indent;
        for (place, (column, width)) in places.iter().zip(widths).enumerate() {
            let (value, paint) = cell(*column);
            if place + 1 < places.len() {
                let value = clip(&value, *width);
                text.push_str(&style.paint(&value, paint));
                text.extend(std::iter::repeat_n(' ', width.saturating_sub(columns(&value)) + GAP));
                before += width + GAP;
                continue;
            }
            let parts = if *wraps { wrap(&value, *width) } else { vec![clip(&value, *width)] };
            for (number, part) in parts.iter().enumerate() {
                if number > 0 {
                    text.push('\n');
                    text.extend(std::iter::repeat_n(' ', before));
                }
                text.push_str(&style.paint(part, paint));
            }
        }
        out.push_str(text.trim_end());
        out.push('\n');
    }
}

/// Formats labelled lines; lines without a value are left out. On a narrow terminal, values continue on further lines.
pub(super) fn card(lines: &[(&str, StyledCell)], style: &OutputStyle) -> String {
    let lines: Vec<_> = lines.iter().filter(|(_, cell)| !cell.text.is_empty()).collect();
    let beside = lines.iter().map(|(label, _)| columns(label)).max().unwrap_or(0) + GAP;
    let mut out = String::new();
    for (label, cell) in lines {
        out.push_str(&style.paint(label, ColourRole::Dim));
        let text = shown(&cell.text);
        let Some(room) = style.columns else {
            out.extend(std::iter::repeat_n(' ', beside - columns(label)));
            out.push_str(&style.paint(&text, cell.paint));
            out.push('\n');
            continue;
        };
        // A word that does not fit beside its label, e.g. an address, is whole below it.
        let is_below = text.split(' ').any(|word| columns(word) > room.saturating_sub(beside));
        let indent = if is_below { INDENT } else { beside };
        for (number, part) in wrap(&text, room.saturating_sub(indent)).iter().enumerate() {
            if number == 0 && !is_below {
                out.extend(std::iter::repeat_n(' ', beside - columns(label)));
            } else {
                out.push('\n');
                out.extend(std::iter::repeat_n(' ', indent));
            }
            out.push_str(&style.paint(part, cell.paint));
        }
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: [&str; 7] = ["ID", "TYPE", "STATUS", "DEVICE", "AGE", "NAME", "NOTE"];
    const ROWS: [[&str; 7]; 3] = [
        [
            "01kakzqv4v8w5v8v5v8v5v8v5v",
            "command",
            "pending",
            "",
            "3.1 m",
            "ffmpeg -i holiday.mkv -c:v libx265 small.mkv",
            "closest match is raspberrypi-7k2f: paused by its owner until 22:00",
        ],
        ["01kakzqv4v8w5v8v5v8v5v8v5w", "command", "completed", "raspberrypi-7k2f", "2 h", "uname -a", ""],
        ["01kakzqv4v8w5v8v5v8v5v8v5x", "echo", "running", "raspberrypi-9d1c", "2 h", "", ""],
    ];

    fn with(columns: Option<usize>, wide: bool) -> String {
        let rows: Vec<_> = ROWS.iter().map(|row| row.map(StyledCell::new).to_vec()).collect();
        table(&HEAD, &rows, &OutputStyle { colour: false, now_ms: 0, columns }, wide)
    }

    #[test]
    fn a_table_fits_into_every_terminal_and_keeps_what_identifies_a_row() {
        for room in 40..=240 {
            for wide in [false, true] {
                let text = with(Some(room), wide);
                assert!(text.lines().all(|line| columns(line) <= room), "{room}:\n{text}");
                for [id, _, status, device, ..] in ROWS {
                    let whole = |word: &str| text.split_whitespace().any(|part| part == word);
                    assert!(whole(id) && whole(status) && (device.is_empty() || whole(device)), "{room}:\n{text}");
                }
                assert!(text.contains("22:00"), "{room}:\n{text}");
                let words: String = text.split_whitespace().collect();
                assert!(!wide || words.contains("libx265small.mkv"), "{room}:\n{text}");
            }
        }
        assert_eq!(with(Some(240), false), with(None, false), "there is room for everything");
    }

    #[test]
    fn a_table_is_complete_elsewhere() {
        let text = with(None, false);
        assert!(text.lines().count() == 4 && ROWS[0].iter().all(|cell| text.contains(cell)), "{text}");
    }

    #[test]
    fn values_beside_labels_fit_into_the_terminal() {
        let lines = [("listening", "/ip4/192.168.178.23/tcp/40287"), ("tasks", "1 open, 0 running, 16 stored here")];
        let lines = lines.map(|(label, value)| (label, StyledCell::new(value)));
        let with = |columns| card(&lines, &OutputStyle { colour: false, now_ms: 0, columns });
        let address = "listening\n  /ip4/192.168.178.23/tcp/40287\n";
        let tasks = "tasks      1 open, 0 running,\n           16 stored here\n";
        assert_eq!(with(Some(31)), format!("{address}{tasks}"));
        assert_eq!(with(Some(80)), with(None));
        assert!(with(None).ends_with("tasks      1 open, 0 running, 16 stored here\n"));
    }

    #[test]
    fn an_id_beside_a_name_takes_no_line_of_its_own() {
        let rows = [["attic", "idle", "1a769cadvny4bbngf57mmtew0d"].map(StyledCell::new).to_vec()];
        let style = OutputStyle { colour: false, now_ms: 0, columns: Some(30) };
        assert_eq!(table(&["NAME", "STATE", "ID"], &rows, &style, false), "NAME   STATE\nattic  idle\n");
    }
}
