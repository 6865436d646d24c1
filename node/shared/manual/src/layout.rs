//! Fits paragraphs and tables into the width of a terminal. The strings may contain escape sequences for styles.

use textwrap::core::display_width;
use textwrap::{Options, WordSplitter};

/// Stands for a space at which no line breaks.
pub(super) const KEPT_SPACE: &str = "\u{a0}";
/// Spaces between two columns.
const GAP: usize = 2;
/// Least width to which a column of sentences is narrowed.
const COLUMN_MIN: usize = 20;

/// Breaks a text between words. `first` opens the first line and `rest` the others; each ends with a newline.
pub(super) fn wrap(text: &str, columns: usize, first: &str, rest: &str) -> String {
    let options = Options::new(columns).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(text, options.initial_indent(first).subsequent_indent(rest)) + "\n"
}

/// A table whose first row has the headings: a grid if that fits, otherwise a list of its rows.
pub(super) fn table(rows: &[Vec<String>], columns: usize) -> String {
    let Some((head, body)) = rows.split_first() else { return String::new() };
    let Some(widths) = widths(rows, columns) else {
        return body.iter().map(|row| labelled_row(head, row, columns)).collect::<Vec<_>>().join("\n");
    };
    let mut text = String::new();
    if head.iter().any(|heading| !heading.is_empty()) {
        let rules: Vec<_> = widths.iter().map(|width| "-".repeat(*width)).collect();
        text = grid_row(head, &widths) + &grid_row(&rules, &widths);
    }
    let body: Vec<_> = body.iter().map(|row| grid_row(row, &widths)).collect();
    // Rows of several lines would run into each other.
    let between = if body.iter().any(|row| row.lines().count() > 1) { "\n" } else { "" };
    text + &body.join(between)
}

/// The widths of a grid's columns, of which the widest give way first; `None` if they would be too narrow to read.
fn widths(rows: &[Vec<String>], columns: usize) -> Option<Vec<usize>> {
    let measure = |column: usize| {
        let cells = || rows.iter().filter_map(|row| row.get(column));
        let whole = cells().map(|cell| display_width(cell)).max().unwrap_or(0);
        let word = cells().flat_map(|cell| cell.split(' ')).map(display_width).max().unwrap_or(0);
        (whole, word.max(whole.min(COLUMN_MIN)))
    };
    let (mut widths, least): (Vec<_>, Vec<_>) = (0..rows.first()?.len()).map(measure).unzip();
    while widths.iter().map(|width| width + GAP).sum::<usize>() > columns + GAP {
        let wide = (0..widths.len()).filter(|column| widths[*column] > least[*column]);
        let widest = wide.max_by_key(|column| widths[*column])?;
        widths[widest] -= 1;
    }
    Some(widths)
}

fn grid_row(row: &[String], widths: &[usize]) -> String {
    let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| wrap(cell, *width, "", "")).collect();
    let height = cells.iter().map(|cell| cell.lines().count()).max().unwrap_or(0);
    let mut text = String::new();
    for number in 0..height {
        let parts = cells.iter().zip(widths).map(|(cell, width)| {
            let part = cell.lines().nth(number).unwrap_or_default();
            part.to_owned() + &" ".repeat((width + GAP).saturating_sub(display_width(part)))
        });
        text += parts.collect::<String>().trim_end();
        text.push('\n');
    }
    text
}

/// A row as its first cell, and below it the others with their headings.
fn labelled_row(head: &[String], row: &[String], columns: usize) -> String {
    let cells = head.iter().zip(row).enumerate().filter(|(_, (_, cell))| !cell.is_empty());
    let lines = cells.map(|(column, (heading, cell))| match column {
        0 => wrap(cell, columns, "", ""),
        _ if heading.is_empty() => wrap(cell, columns, "  ", "  "),
        _ => wrap(&format!("{heading}: {cell}"), columns, "  ", "    "),
    });
    lines.collect()
}
