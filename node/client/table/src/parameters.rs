//! A table of parameters. The command's placeholders tell which row has the names of the columns, and which character
//! separates them. Only the text and the places of the rows stay in memory.

mod doubts;
mod row;

pub use row::SweepRow;

use crate::cells::{is_number, with_decimal_point};
use crate::placeholders::{braced, columns_named, is_name, near_miss};
use crate::records::{RecordReader, TableRecord};
use crate::{SweepError, encoding};
use rc_node_base::suggest::suggestion;
use rc_node_client::describe::replacement::FileNamePart;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

const SEPARATORS: [Option<char>; 5] = [None, Some(','), Some(';'), Some('\t'), Some('|')];
/// Rows among which the names of the columns are searched.
const HEADER_ROWS_MAX: usize = 50;
/// Most columns; a spreadsheet has no more.
pub(crate) const COLUMNS_MAX: usize = 16_384;
/// Most rows, as a batch has no more tasks.
const ROWS_MAX: usize = 1_000_000;
const QUOTES_HINT: &str = "put a cell with a separator or a quote into quotes, and double its own: \"5\"\", wide\"";

/// The command that runs for each row.
pub struct SweepCommand<'a> {
    /// The program and its arguments.
    pub argv: &'a [String],
    /// The values of options that may have placeholders.
    pub options: Vec<String>,
    /// Numbers such as `1.234,5` become `1234.5`.
    pub has_decimal_commas: bool,
}

/// The rows of a table, each of which becomes a task.
pub struct ParameterTable {
    file: String,
    text: String,
    separator: Option<char>,
    /// The columns that have a name or a value, with distinct names.
    columns: Vec<(usize, String)>,
    /// The column for the inside of each placeholder.
    placeholders: BTreeMap<String, (usize, FileNamePart)>,
    /// The line and the first byte of each row.
    rows: Vec<(usize, usize)>,
    /// With decimal commas: whether a column has nothing but numbers of that style, so that its points are thousands.
    is_numeric: Option<Vec<bool>>,
    /// Guesses that were made, and cells that are probably not meant as they are.
    pub notices: Vec<String>,
}

/// The row with the names of the columns.
struct HeaderRow<'a> {
    line: usize,
    names: Vec<String>,
    /// The number of rows with text above it.
    above: usize,
    below: RecordReader<'a>,
}

impl<'a> HeaderRow<'a> {
    /// The first of the widest rows among those that have most of the wanted names.
    fn find(text: &'a str, wanted: &BTreeSet<&str>) -> Option<Self> {
        // Excel reads the separator from such a line.
        let first = text.split(['\n', '\r']).next().unwrap_or_default().trim_matches('"');
        let declared = first.get(..4).filter(|start| start.eq_ignore_ascii_case("sep="));
        let declared = declared.and_then(|_| first[4..].chars().next()).filter(|c| *c != ' ').map(|c| [Some(c)]);
        let start = if declared.is_some() { text.find(['\n', '\r'])? } else { 0 };
        let mut best = None;

        for separator in declared.as_ref().map_or(&SEPARATORS[..], |declared| declared) {
            let mut reader = RecordReader::new(text, start, *separator);
            for above in 0..HEADER_ROWS_MAX {
                let Some(TableRecord { line, cells, width, .. }) = reader.next() else { break };
                let Some(cells) = cells.ok().filter(|_| width <= COLUMNS_MAX) else { continue };
                let name = |cell: &Cow<'_, str>| cell.split_whitespace().collect::<Vec<_>>().join(" ");
                let mut names: Vec<_> = cells.iter().map(name).collect();
                let is_found =
                    |inner: &&&str| inner.contains(char::is_alphabetic) && columns_named(inner, &names).is_some();
                let found = wanted.iter().filter(is_found).count();
                let words = names.iter().filter(|name| found == 0 && name.contains(char::is_alphabetic)).count();
                let rank = (found, words, names.len());

                if best.as_ref().is_none_or(|(best, _)| rank > *best) {
                    // Columns without a name may follow.
                    names.resize(width, String::new());
                    best = Some((rank, Self { line, names, above, below: reader.clone() }));
                }
            }
        }

        best.map(|(_, header)| header)
    }

    fn refuse_near_misses(&self, file: &str, command: &SweepCommand<'_>) -> Result<(), SweepError> {
        let words: Vec<_> = command.argv.iter().chain(&command.options).map(String::as_str).collect();
        match self.names.iter().find_map(|name| Some((name, near_miss(&words, name)?))) {
            Some((name, text)) => Err(SweepError::new(
                format!("{file}:{}: {text} would not be filled from the column {name}", self.line),
                format!("write {{{name}}}; for a variable, add --env '{name}={{{name}}}'"),
            )),
            None => Ok(()),
        }
    }

    fn placeholders(
        &self,
        file: &str,
        wanted: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, (usize, FileNamePart)>, SweepError> {
        let place = format!("{file}:{}", self.line);
        let names = || self.names.iter().map(String::as_str).filter(|name| !name.is_empty());
        let listed = names().take(30).map(|name| format!("{{{name:.40}}}")).collect::<Vec<_>>().join(", ");
        // A column may be called `2024`, so a likely typing mistake is named first.
        let seems_data = names().any(is_number) && wanted.iter().all(|inner| suggestion(inner, names()).is_empty());
        let mut found = BTreeMap::new();

        for inner in wanted {
            match columns_named(inner, &self.names) {
                Some((columns, part)) if columns.len() == 1 => {
                    found.insert((*inner).to_owned(), (columns[0], part));
                }
                Some((columns, _)) => {
                    let why =
                        format!("{place}: {{{inner}}} names the columns {} and {}", columns[0] + 1, columns[1] + 1);
                    return Err(SweepError::new(why, "rename one of them"));
                }
                None if is_name(inner) && seems_data => {
                    let why =
                        format!("{place}: {{{inner}}} names no column, and this row has numbers instead of names");
                    return Err(SweepError::new(why, "write a line with the names of the columns above it"));
                }
                None if is_name(inner) => {
                    return Err(SweepError::new(
                        format!("{place}: {{{inner}}} names no column{}", suggestion(inner, names())),
                        format!("the columns are {listed}; to pass {{{inner}}} itself, write {{{{{inner}}}}}"),
                    ));
                }
                None => {}
            }
        }

        if found.is_empty() {
            let why = format!("{place}: the command names no column");
            return Err(SweepError::new(why, format!("write the columns that it needs as {listed}")));
        }
        Ok(found)
    }
}

impl ParameterTable {
    /// Reads a table. `file` is its name in messages.
    ///
    /// # Errors
    /// Names the line that is wrong.
    pub fn read(file: &str, bytes: Vec<u8>, command: &SweepCommand<'_>) -> Result<Self, SweepError> {
        let (text, guess) = encoding::decode(file, bytes)?;
        let braces = command.argv.iter().chain(&command.options).flat_map(|word| braced(word));
        let wanted = braces.filter(|found| !found.is_escaped && found.inner != "#").map(|found| found.inner).collect();
        let no_rows = || {
            SweepError::new(
                format!("{file} has no rows"),
                "write the names of the columns, and below them a row for each task",
            )
        };

        let header = HeaderRow::find(&text, &wanted).ok_or_else(no_rows)?;
        header.refuse_near_misses(file, command)?;
        let placeholders = header.placeholders(file, &wanted)?;
        let needed = placeholders.values().map(|(column, _)| column + 1).max().unwrap_or(0);
        let HeaderRow { line: header_line, names, above, below } = header;
        let separator = below.separator;
        let mut rows = Vec::new();
        let mut has_value = vec![false; names.len()];
        let mut is_numeric = vec![true; names.len()];
        let named = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let mut surplus = None;

        for TableRecord { line, start, cells, width } in below {
            let cells = cells.map_err(|why| SweepError::new(format!("{file}:{line}: {why}"), QUOTES_HINT))?;
            if cells.len() > names.len() || width < needed {
                let hint = if width < needed { "complete the row, or remove it" } else { QUOTES_HINT };
                let why = format!("{file}:{line}: the table has {} columns, but this row has {width}", names.len());
                return Err(SweepError::new(why, hint));
            }

            for (column, cell) in cells.iter().enumerate().filter(|(_, cell)| !cell.is_empty()) {
                has_value[column] = true;
                is_numeric[column] &= command.has_decimal_commas && with_decimal_point(cell).is_some();
            }

            surplus = surplus.or((cells.len() > named).then_some(line));
            if rows.len() == ROWS_MAX {
                let why = format!("{file}:{line}: the table has more rows than a batch takes; the limit is {ROWS_MAX}");
                return Err(SweepError::new(why, "let each command do several points, or submit several batches"));
            }

            rows.push((line, start));
        }

        if rows.is_empty() {
            return Err(no_rows());
        }

        let mut taken = BTreeSet::new();
        let kept = names.into_iter().enumerate().filter(|(column, name)| !name.is_empty() || has_value[*column]);
        let distinct = |(column, mut name): (usize, String)| {
            while name.is_empty() || !taken.insert(name.clone()) {
                name = format!("{name} column {}", column + 1).trim_start().to_owned();
            }
            (column, name)
        };

        let columns = kept.map(distinct).collect();
        let title =
            (above > 0).then(|| format!("{file}:{header_line}: the table begins here; the text above is left out"));
        let surplus = surplus.map(|line| {
            format!("{file}:{line}: a cell lies behind the last named column; if cells have shifted, {QUOTES_HINT}")
        });
        let notices = guess.into_iter().chain(title).chain(surplus).collect();
        let is_numeric = command.has_decimal_commas.then_some(is_numeric);
        let mut table =
            Self { file: file.to_owned(), text, separator, columns, placeholders, rows, is_numeric, notices };
        let doubts = doubts::of(&table);
        table.notices.extend(doubts);
        Ok(table)
    }

    /// The number of rows.
    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// The file and the line of a row.
    pub fn place(&self, index: usize) -> String {
        format!("{}:{}", self.file, self.rows[index].0)
    }

    /// Whether a text has a placeholder.
    pub fn is_named_in(&self, text: &str) -> bool {
        braced(text)
            .any(|found| !found.is_escaped && (found.inner == "#" || self.placeholders.contains_key(found.inner)))
    }

    /// The cells of a row as the file has them.
    fn written_cells(&self, index: usize) -> Vec<Cow<'_, str>> {
        let record = RecordReader::new(&self.text, self.rows[index].1, self.separator).next();
        record.and_then(|record| record.cells.ok()).unwrap_or_default()
    }

    /// The row with this index, from 0.
    pub fn row(&self, index: usize) -> SweepRow<'_> {
        let mut cells = self.written_cells(index);
        for (cell, is_numeric) in cells.iter_mut().zip(self.is_numeric.iter().flatten()) {
            if let Some(plain) = with_decimal_point(cell)
                && (*is_numeric || cell.contains(','))
            {
                *cell = plain.into();
            }
        }
        SweepRow { table: self, index, cells }
    }
}
