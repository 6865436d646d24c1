//! Splits text into rows of cells, as RFC 4180 does, with any separator and any line ends.
//!
//! The `csv` crate does not fit: it takes the rest of the file as one cell after a quote that is never closed, and does
//! not recognise a quote after a space. Both would change a sweep without a word.

use crate::parameters::COLUMNS_MAX;
use std::borrow::Cow;

/// A row that has at least one value.
pub(crate) struct TableRecord<'a> {
    /// The line on which it begins, from 1.
    pub(crate) line: usize,
    /// The byte at which it begins.
    pub(crate) start: usize,
    /// The cells up to the last one that has a value, or the mistake in its quotes.
    pub(crate) cells: Result<Vec<Cow<'a, str>>, &'static str>,
    /// The number of cells, with empty ones at the end.
    pub(crate) width: usize,
}

/// Reads rows. Leaves out empty ones, and the fences of a table that was copied from Markdown.
#[derive(Clone)]
pub(crate) struct RecordReader<'a> {
    text: &'a str,
    at: usize,
    line: usize,
    /// `None` for a table of one column.
    pub(crate) separator: Option<char>,
}

impl<'a> RecordReader<'a> {
    pub(crate) const fn new(text: &'a str, at: usize, separator: Option<char>) -> Self {
        Self { text, at, line: 1, separator }
    }

    /// Reads a cell and stops before the character that ends it. Spaces around it count only inside of quotes.
    fn cell(&mut self) -> Result<Cow<'a, str>, &'static str> {
        let separator = self.separator;
        let is_end = |c: char| c == '\n' || c == '\r' || Some(c) == separator;
        let rest = self.text[self.at..].trim_start_matches(' ');
        let (cell, rest) = match rest.strip_prefix('"') {
            Some(quoted) => {
                let mut end = 0;
                loop {
                    end += quoted[end..].find('"').ok_or("a quote is never closed")?;
                    if !quoted[end + 1..].starts_with('"') {
                        break;
                    }
                    end += 2;
                }

                let cell = &quoted[..end];
                let rest = quoted[end + 1..].trim_start_matches(' ');
                if rest.starts_with(|c| !is_end(c)) {
                    return Err("a cell goes on after its closing quote");
                }

                (if cell.contains('"') { cell.replace("\"\"", "\"").into() } else { cell.into() }, rest)
            }
            None => {
                let (cell, rest) = rest.split_at(rest.find(is_end).unwrap_or(rest.len()));
                (cell.trim().into(), rest)
            }
        };

        self.at = self.text.len() - rest.len();
        Ok(cell)
    }

    fn cells(&mut self) -> Result<Vec<Cow<'a, str>>, &'static str> {
        let mut cells = vec![self.cell()?];
        while let Some(separator) = self.separator.filter(|separator| self.text[self.at..].starts_with(*separator)) {
            self.at += separator.len_utf8();
            if cells.len() > 4 * COLUMNS_MAX {
                return Err("the row has far more cells than a spreadsheet has columns");
            }
            cells.push(self.cell()?);
        }
        Ok(cells)
    }
}

impl<'a> Iterator for RecordReader<'a> {
    type Item = TableRecord<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.at < self.text.len() {
            let line = self.line;
            let start = self.at;
            let mut cells = self.cells();
            let rest = &self.text[self.at..];
            self.at +=
                rest.find(['\n', '\r']).map_or(rest.len(), |at| at + 1 + usize::from(rest[at..].starts_with("\r\n")));

            let read = &self.text[start..self.at];
            self.line += read.matches(['\n', '\r']).count() - read.matches("\r\n").count();
            let width = cells.as_ref().map_or(0, Vec::len);
            if let Ok(cells) = &mut cells {
                while cells.pop_if(|cell| cell.is_empty()).is_some() {}
                if cells.is_empty() || (width == 1 && read.starts_with("```")) {
                    continue;
                }
            }

            return Some(TableRecord { line, start, cells, width });
        }
        None
    }
}
