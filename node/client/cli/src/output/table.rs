//! Formats tables with aligned columns, and labelled lines.

use super::fit::{GAP, TableColumn, TableFit, abbreviated, clip_note};
use super::style::{ColourRole, OutputStyle, StyledCell};
use crate::width::{clip, columns, fold, narrow, wrap};

/// Replaces control characters, so that a remote name or error cannot control the terminal.
fn shown(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Spaces before the lines of a row after its first.
const INDENT: usize = 2;

/// Columns that are printed next to each other, with their widths.
struct ColumnGroup {
    columns: Vec<usize>,
    widths: Vec<usize>,
    indent: usize,
    /// The treatment of a long text in the last of them. All others are clipped.
    overflow: TextOverflow,
}

enum TextOverflow {
    Wrap,
    Clip,
    ClipNote,
}

impl ColumnGroup {
    /// The columns at their full widths.
    fn of(all: &[TableColumn<'_>]) -> Self {
        let (columns, widths) = all.iter().map(|column| (column.index, column.width)).unzip();
        Self { columns, widths, indent: 0, overflow: TextOverflow::Clip }
    }
}

/// Formats a table with headings; columns without any value are left out. On a terminal, it is shortened as `fit` allows,
/// and not at all without one. Columns that still do not fit continue on further lines.
/// `short_notes` has a replacement for the NOTE of each row, or is empty.
pub(super) fn table(
    head: &[&str],
    rows: &[Vec<StyledCell>],
    short_notes: &[Option<String>],
    style: &OutputStyle,
    fit: Option<TableFit>,
) -> String {
    let mut texts: Vec<Vec<String>> =
        rows.iter().map(|row| row.iter().map(|cell| shown(&cell.text)).collect()).collect();
    if style.columns.is_some() && fit.is_some() {
        for (text, heading) in texts.iter_mut().flat_map(|row| row.iter_mut().zip(head)) {
            *text = abbreviated(heading, text, style);
        }
    }

    if let Some((room, fit)) = style.columns.zip(fit)
        && fit.choose(&used_columns(head, &texts), room).iter().all(|column| column.heading != "TYPE")
    {
        name_by_type(head, &mut texts);
    }

    let used = used_columns(head, &texts);
    let lines = match style.columns {
        Some(room) => fitted_lines(&used, room, fit.unwrap_or(TableFit::WHOLE)),
        None => vec![ColumnGroup::of(&used)],
    };

    let mut out = String::new();
    put(&mut out, &lines, style, None, &|column| (head[column].to_owned(), ColourRole::Dim));
    for (number, (row, texts)) in rows.iter().zip(&texts).enumerate() {
        let short_note = short_notes.get(number).and_then(Option::as_deref);
        put(&mut out, &lines, style, short_note, &|column| {
            let text = texts.get(column).cloned().unwrap_or_default();
            (text, row.get(column).map_or(ColourRole::Plain, |cell| cell.paint))
        });
    }
    out
}

/// The columns that have a value, with their widths.
fn used_columns<'a>(head: &[&'a str], texts: &[Vec<String>]) -> Vec<TableColumn<'a>> {
    let mut used = Vec::new();
    for (index, heading) in head.iter().enumerate() {
        let cells = texts.iter().filter_map(|row| row.get(index));
        if texts.is_empty() || cells.clone().any(|text| !text.is_empty()) {
            let width = cells.map(|text| columns(text)).fold(columns(heading), usize::max);
            used.push(TableColumn { index, heading, width });
        }
    }
    used
}

/// Gives the rows without a NAME their TYPE as one, so that they still say what they are when that column is dropped.
fn name_by_type(head: &[&str], texts: &mut [Vec<String>]) {
    let place = |heading| head.iter().position(|other| *other == heading);
    let (Some(name), Some(task_type)) = (place("NAME"), place("TYPE")) else { return };
    for row in texts.iter_mut().filter(|row| row[name].is_empty()) {
        row[name] = row[task_type].clone();
    }
}

/// Distributes the columns over lines that fit into `room`.
fn fitted_lines(used: &[TableColumn<'_>], room: usize, fit: TableFit) -> Vec<ColumnGroup> {
    let chosen = fit.choose(used, room);
    let least = fit.least_widths(&chosen, 1);

    let mut lines = Vec::new();
    for places in fold(&least, GAP, INDENT, room) {
        let own = &chosen[places.clone()];
        let mut line = ColumnGroup::of(own);
        line.indent = if places.start > 0 { INDENT } else { 0 };
        line.overflow = match own.last().map(|last| last.heading).filter(|heading| fit.clipped.contains(heading)) {
            Some("NOTE") => TextOverflow::ClipNote,
            Some(_) => TextOverflow::Clip,
            None => TextOverflow::Wrap,
        };
        narrow(&mut line.widths, &least[places], GAP, room.saturating_sub(line.indent));
        lines.push(line);
    }
    lines
}

/// Prints a row or the headings. Further lines without any value are left out.
fn put(
    out: &mut String,
    lines: &[ColumnGroup],
    style: &OutputStyle,
    short_note: Option<&str>,
    cell: &dyn Fn(usize) -> (String, ColourRole),
) {
    for (number, ColumnGroup { columns: places, widths, indent, overflow }) in lines.iter().enumerate() {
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

            let parts = match overflow {
                TextOverflow::Wrap => wrap(&value, *width),
                TextOverflow::Clip => vec![clip(&value, *width)],
                TextOverflow::ClipNote => match short_note {
                    Some(short) if columns(&value) > *width => vec![clip(&shown(short), *width)],
                    _ => vec![clip_note(&value, *width)],
                },
            };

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
    use crate::output::TableRow;
    use rc_node_model::api::TaskView;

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
        table(&HEAD, &rows, &[], &OutputStyle { colour: false, now_ms: 0, columns }, (!wide).then_some(TaskView::FIT))
    }

    #[test]
    fn a_wide_table_fits_into_every_terminal_and_loses_nothing() {
        for room in 40..=240 {
            let text = with(Some(room), true);
            assert!(text.lines().all(|line| columns(line) <= room), "{room}:\n{text}");
            for word in ROWS.iter().flatten().flat_map(|cell| cell.split_whitespace()) {
                assert!(text.split_whitespace().any(|part| part == word), "{room}:\n{text}");
            }
        }
        assert_eq!(with(Some(240), true), with(None, true), "there is room for everything");
    }

    #[test]
    fn a_table_drops_columns_before_it_wraps() {
        for room in 20..=240 {
            let text = with(Some(room), false);
            assert!(text.lines().all(|line| columns(line) <= room), "{room}:\n{text}");
            assert!(
                ["01kakzqv4v8w5v8v", "completed", "22:00"].iter().all(|part| text.contains(part)),
                "{room}:\n{text}"
            );
            assert!(room < 55 || text.lines().count() == 4, "{room}:\n{text}");
        }

        let headings =
            |room| Vec::from_iter(with(Some(room), false).lines().next().unwrap().split_whitespace()).join(" ");
        assert_eq!(headings(60), "ID STATUS NAME NOTE");
        assert_eq!(headings(80), "ID STATUS DEVICE NAME NOTE");
        assert_eq!(headings(120), HEAD.join(" "));
    }

    #[test]
    fn a_narrow_row_keeps_its_type_and_a_short_cause() {
        let note = "closest match is attic: task type thumbnail is unknown to the device";
        let rows = [ROWS[0], ROWS[1], [ROWS[2][0], "thumbnail", "pending", "", "2 h", "", note]];
        let rows = rows.map(|row| row.map(StyledCell::new).to_vec());
        let short_notes = [None, None, Some("unknown type".to_owned())];
        let last_row = |columns| {
            let style = OutputStyle { colour: false, now_ms: 0, columns };
            let text = table(&HEAD, &rows, &short_notes, &style, Some(TaskView::FIT));
            Vec::from_iter(text.lines().last().unwrap().split_whitespace().skip(1)).join(" ")
        };

        assert_eq!(last_row(Some(80)), "pending thumbnail unknown type");
        assert_eq!(last_row(Some(240)), format!("thumbnail pending 2 h {note}"));
        assert_eq!(last_row(None), last_row(Some(240)));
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
    fn a_clipped_note_keeps_its_cause_in_whole_words() {
        assert_eq!(clip_note("the shell cannot find `xz` (name its package with --with)", 20), "… cannot find `xz`");
        assert_eq!(clip_note("the type is unknown there", 12), "… there");
    }

    #[test]
    fn only_ids_and_the_times_of_today_are_abbreviated() {
        let style = OutputStyle { colour: false, now_ms: 0, columns: Some(80) };
        let id = ROWS[0][0];
        assert_eq!(abbreviated("TASK", &format!("{id} +3"), &style), "01kakzqv4v8w5v8v +3");
        assert_eq!(abbreviated("TIME", "1970-01-01T10:00:00.000Z", &style), "10:00:00.000Z");
        for (heading, text) in [("NAME", id), ("ID", "the id of something else"), ("TIME", "1970-01-02T10:00:00.000Z")]
        {
            assert_eq!(abbreviated(heading, text, &style), text);
        }
    }
}
