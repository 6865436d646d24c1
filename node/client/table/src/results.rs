//! The results of tasks as one table. The tasks stay as they came, and a row's cells are made when it is written.

use crate::cells::{is_formula, is_json_number};
use crate::output::{self, NESTED};
use rc_node_base::pairs::{OrderedFields, in_one_line, written_field};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

/// Most columns for the fields of outputs. Fields that differ in every task would make the table grow as their square.
const FIELDS_MAX: usize = 1_000;
/// The columns that every table has.
const FIXED: [(ColumnKind, &str); 5] = [
    (ColumnKind::State, "status"),
    (ColumnKind::State, "device"),
    (ColumnKind::End, "output"),
    (ColumnKind::End, "error"),
    (ColumnKind::End, "task_id"),
];

/// A task and its result; empty strings stand for what is not known.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct TaskResult {
    pub status: String,
    pub device: String,
    pub output: String,
    pub error: String,
    pub task_id: String,
    /// The JSON of the task's name, and of the `parameters` in its metadata.
    pub(crate) name: Option<String>,
    pub(crate) parameters: Option<String>,
    /// For a task without parameters: the JSON of its `argv`, or else of its payload.
    pub(crate) input: Option<String>,
}

impl TaskResult {
    /// A task with this `extra` and this payload, both as JSON.
    pub fn of_task(extra: &str, payload: &str) -> Self {
        let parameters = written_field(extra, "metadata").and_then(|metadata| written_field(&metadata, "parameters"));
        let parameters = parameters.filter(|json| pairs(json).is_some());
        let input = || written_field(payload, "argv").unwrap_or_else(|| in_one_line(payload));
        let input = parameters.is_none().then(input).filter(|input| !input.is_empty());
        Self { name: written_field(extra, "name"), parameters, input, ..Self::default() }
    }

    fn argv(&self) -> Option<Vec<String>> {
        serde_json::from_str(self.input.as_deref()?).ok()
    }
}

/// The names and values in a list of pairs, or in an object.
fn pairs(json: &str) -> Option<Vec<(String, &RawValue)>> {
    let fields = |OrderedFields(fields)| fields.into_iter().map(|(name, value)| (name.into_owned(), value)).collect();
    serde_json::from_str(json).or_else(|_| serde_json::from_str(json).map(fields)).ok()
}

/// The formats for other programs.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum ResultFormat {
    Csv,
    Tsv,
    Json,
    Jsonl,
}

/// The groups of columns, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ColumnKind {
    Parameter,
    State,
    Field,
    End,
}

type ColumnKey = (ColumnKind, String);

#[derive(Clone)]
enum ResultCell {
    Missing,
    /// Text, which is a number in JSON if its whole column is.
    Text(String),
    Json(String),
}

impl ResultCell {
    fn into_text(self) -> String {
        match self {
            Self::Missing => String::new(),
            Self::Text(text) => text,
            Self::Json(json) if json == "null" => String::new(),
            Self::Json(json) => serde_json::from_str(&json).unwrap_or(json),
        }
    }

    /// A JSON value whose strings are text.
    fn of_parameter(json: &str) -> Self {
        serde_json::from_str(json).map_or_else(|_| Self::Json(json.to_owned()), Self::Text)
    }
}

/// Results that can be read several times, because the columns depend on all of them.
pub trait TaskResults {
    /// Reads them from the beginning.
    fn all(&self) -> Box<dyn Iterator<Item = TaskResult> + '_>;
}

impl TaskResults for Vec<TaskResult> {
    fn all(&self) -> Box<dyn Iterator<Item = TaskResult> + '_> {
        Box::new(self.iter().cloned())
    }
}

/// A row for each task.
pub struct ResultTable<'a> {
    tasks: &'a dyn TaskResults,
    /// The places in `argv` that are the same for all commands, and so say nothing about one.
    is_common: Vec<bool>,
    /// The place of each column.
    places: BTreeMap<ColumnKey, usize>,
    is_numeric: Vec<bool>,
    /// The distinct names of the columns: parameters, `status`, `device`, fields, `output`, `error` and `task_id`.
    pub headings: Vec<String>,
    /// The outputs have too many different fields, and so they stay whole.
    pub has_too_many_fields: bool,
}

impl<'a> ResultTable<'a> {
    /// Finds the columns.
    pub fn new(tasks: &'a dyn TaskResults) -> Self {
        let first = tasks.all().find_map(|task| task.argv()).unwrap_or_default();
        let mut is_common = vec![true; first.len()];
        for argv in tasks.all().filter_map(|task| task.argv()) {
            is_common.iter_mut().enumerate().for_each(|(at, is_common)| *is_common &= argv.get(at) == first.get(at));
        }

        let mut table = Self {
            tasks,
            is_common,
            places: BTreeMap::new(),
            is_numeric: Vec::new(),
            headings: Vec::new(),
            has_too_many_fields: false,
        };

        let columns = table.columns().unwrap_or_else(|| {
            table.has_too_many_fields = true;
            table.columns().unwrap_or_default()
        });
        let mut taken: BTreeSet<_> = FIXED.iter().map(|(_, name)| (*name).to_owned()).collect();
        for (place, ((kind, name), is_numeric)) in columns.into_iter().enumerate() {
            let mut heading = name.replace(NESTED, ".");
            while matches!(kind, ColumnKind::Parameter | ColumnKind::Field) && !taken.insert(heading.clone()) {
                heading.insert_str(0, if kind == ColumnKind::Field { "output." } else { "parameter." });
            }
            let may_be_number = kind == ColumnKind::Parameter || heading == "output";
            table.is_numeric.push(is_numeric && may_be_number);
            table.headings.push(heading);
            table.places.insert((kind, name), place);
        }
        table
    }

    /// The columns in their order, each with whether it has only numbers. `None` if there are too many fields.
    fn columns(&self) -> Option<Vec<(ColumnKey, bool)>> {
        let fixed = FIXED.iter().enumerate().map(|(seen, (kind, name))| ((*kind, (*name).to_owned()), (seen, true)));
        let mut found: BTreeMap<_, _> = fixed.collect();
        let mut fields = 0;
        for (key, cell) in self.tasks.all().flat_map(|task| self.cells(&task)) {
            let seen = found.len();
            let is_field = key.0 == ColumnKind::Field;
            let (_, is_numeric) = found.entry(key).or_insert((seen, true));
            *is_numeric &= !matches!(&cell, ResultCell::Text(text) if !text.is_empty() && !is_json_number(text));
            fields += usize::from(is_field && found.len() > seen);
            if fields > FIELDS_MAX {
                return None;
            }
        }

        let mut found = Vec::from_iter(found);
        found.sort_by_key(|((kind, _), (seen, _))| (*kind, *seen));
        Some(found.into_iter().map(|(key, (_, is_numeric))| (key, is_numeric)).collect())
    }

    fn cells(&self, task: &TaskResult) -> Vec<(ColumnKey, ResultCell)> {
        let input = task.argv().map(|argv| {
            let own = argv.iter().enumerate().filter(|(at, _)| self.is_common.get(*at) != Some(&true));
            let own: Vec<_> = own.map(|(_, word)| word.clone()).collect();
            ResultCell::Text(if own.is_empty() { argv } else { own }.join(" "))
        });

        let input = input.or_else(|| task.input.as_deref().map(ResultCell::of_parameter));
        let own = [("name", task.name.clone().map(ResultCell::Json)), ("input", input)];
        let own = own.into_iter().filter_map(|(name, cell)| Some((name.to_owned(), cell?)));
        let given = task.parameters.as_deref().and_then(pairs).into_iter().flatten();
        let parameters = own.chain(given.map(|(name, value)| (name, ResultCell::of_parameter(value.get()))));
        let mut cells: Vec<_> = parameters.map(|(name, cell)| ((ColumnKind::Parameter, name), cell)).collect();
        let (text, fields) =
            if self.has_too_many_fields { (&*task.output, Vec::new()) } else { output::split(&task.output) };
        cells.extend(fields.into_iter().map(|(name, json)| ((ColumnKind::Field, name), ResultCell::Json(json))));

        let texts = [&*task.status, &*task.device, text.trim_end_matches(['\n', '\r']), &*task.error, &*task.task_id];
        let fixed = FIXED.iter().zip(texts).filter(|(_, text)| !text.is_empty());
        cells
            .extend(fixed.map(|((kind, name), text)| ((*kind, (*name).to_owned()), ResultCell::Text(text.to_owned()))));
        cells
    }

    fn rows(&self) -> impl Iterator<Item = Vec<ResultCell>> {
        self.tasks.all().map(|task| {
            let mut row = vec![ResultCell::Missing; self.headings.len()];
            for (key, cell) in self.cells(&task) {
                row[self.places[&key]] = cell;
            }
            row
        })
    }

    /// The text of each cell, row by row.
    pub fn texts(&self) -> impl Iterator<Item = Vec<String>> {
        self.rows().map(|row| row.into_iter().map(ResultCell::into_text).collect())
    }

    /// Writes the table.
    ///
    /// # Errors
    /// The writer fails.
    pub fn write(&self, format: ResultFormat, to: &mut dyn Write) -> io::Result<()> {
        match format {
            ResultFormat::Csv | ResultFormat::Tsv => {
                let separator = if format == ResultFormat::Csv { "," } else { "\t" };
                for row in [self.headings.clone()].into_iter().chain(self.texts()) {
                    writeln!(to, "{}", row.into_iter().map(for_spreadsheet).collect::<Vec<_>>().join(separator))?;
                }
            }
            ResultFormat::Jsonl => self.rows().try_for_each(|row| writeln!(to, "{}", self.object(row)))?,
            ResultFormat::Json => {
                write!(to, "[")?;
                for (index, row) in self.rows().enumerate() {
                    write!(to, "{}\n  {}", if index == 0 { "" } else { "," }, self.object(row))?;
                }
                writeln!(to, "\n]")?;
            }
        }
        to.flush()
    }

    fn object(&self, row: Vec<ResultCell>) -> String {
        let fields = row.into_iter().zip(&self.headings).zip(&self.is_numeric).map(|((cell, name), is_numeric)| {
            let json = match cell {
                ResultCell::Text(text) if !is_numeric => Value::from(text).to_string(),
                ResultCell::Text(json) | ResultCell::Json(json) if !json.is_empty() => json,
                _ => "null".to_owned(),
            };
            format!("{}:{json}", Value::from(name.as_str()))
        });
        format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
    }
}

/// A cell that a spreadsheet reads as text or as a number. Every separator that it may assume is quoted.
fn for_spreadsheet(mut cell: String) -> String {
    if is_formula(&cell) {
        cell.insert(0, '\'');
    }
    let needs_quotes = cell.contains([',', ';', '\t', '"', '\n', '\r']) || cell.trim().len() < cell.len();
    if needs_quotes { format!("\"{}\"", cell.replace('"', "\"\"")) } else { cell }
}
