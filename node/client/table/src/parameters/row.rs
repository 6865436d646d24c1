//! Fills the placeholders of a command with the cells of one row.

use super::ParameterTable;
use crate::SweepError;
use crate::placeholders::{braced, is_name};
use rc_node_base::file_details::glob_escaped;
use rc_node_guess::shell::values::{UnsafeValue, ValueSource, WordEdit, WordUse, edited, protect, uses};
use serde_json::value::{RawValue, to_raw_value};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The limit of a task's `metadata`, in bytes.
const METADATA_BYTES_MAX: usize = 32 * 1024;

/// A row of a table.
pub struct SweepRow<'a> {
    pub(super) table: &'a ParameterTable,
    pub(super) index: usize,
    pub(super) cells: Vec<Cow<'a, str>>,
}

impl SweepRow<'_> {
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", |cell| cell)
    }

    /// The values for the placeholders of a text.
    fn values(&self, text: &str) -> Vec<WordEdit> {
        let values = braced(text).filter(|found| !found.is_escaped).filter_map(|found| {
            let value = match self.table.placeholders.get(found.inner) {
                Some((column, part)) => {
                    String::from_utf8_lossy(&part.of(self.cell(*column).as_bytes(), 0)).into_owned()
                }
                None if found.inner == "#" => (self.index + 1).to_string(),
                None => return None,
            };
            Some((found.range, value))
        });
        values.collect()
    }

    /// The text with these values, and with single braces for doubled ones.
    fn edited(&self, text: &str, mut edits: Vec<WordEdit>) -> String {
        let needs_escape = |inner| inner == "#" || is_name(inner) || self.table.placeholders.contains_key(inner);
        let escaped = braced(text).filter(|found| found.is_escaped && needs_escape(found.inner));
        edits.extend(escaped.map(|found| (found.range, format!("{{{}}}", found.inner))));
        edited(text, edits)
    }

    /// The value of an option.
    pub fn text(&self, text: &str) -> String {
        self.edited(text, self.values(text))
    }

    /// A pattern for names of files, in which a cell matches only itself.
    pub fn pattern(&self, text: &str) -> String {
        let escaped =
            |(range, value): WordEdit| (range, String::from_utf8_lossy(&glob_escaped(value.as_bytes())).into_owned());
        self.edited(text, self.values(text).into_iter().map(escaped).collect())
    }

    /// The words of the command.
    ///
    /// # Errors
    /// A shell would run a part of a cell.
    pub fn argv(&self, argv: &[String]) -> Result<Vec<String>, SweepError> {
        let word = |(word, usage): (&String, WordUse)| {
            let mut values = self.values(word);
            let assignments = protect(word, usage, &mut values, ValueSource::Cells)?;
            Ok(assignments + &self.edited(word, values))
        };
        argv.iter().zip(uses(argv)).map(word).collect::<Result<_, UnsafeValue>>().map_err(|error| {
            SweepError::new(
                format!("{}: {error}", self.table.place(self.index)),
                "correct the cell, or pass it in a variable: --env 'NAME={column}'",
            )
        })
    }

    /// The `metadata` of the row's task. The cells are a list of pairs, because an object would lose their order.
    ///
    /// # Errors
    /// The row is too long.
    pub fn metadata(&self) -> Result<Box<RawValue>, SweepError> {
        let pairs: Vec<_> = self.table.columns.iter().map(|(column, name)| (name, self.cell(*column))).collect();
        let json = to_raw_value(&BTreeMap::from([("parameters", pairs)])).ok();
        json.filter(|json| json.get().len() <= METADATA_BYTES_MAX).ok_or_else(|| {
            SweepError::new(
                format!("{}: the row and the names of its columns have more than 32 KiB", self.table.place(self.index)),
                "put long values into files, and send those with --in '{column}'",
            )
        })
    }
}
