//! Prints data on stdout in the chosen format. The columns are defined next to each kind of data.

mod batch;
mod checkpoint;
mod explain_rows;
mod extra;
mod fit;
mod flags;
mod rows;
mod short_reason;
mod style;
mod table;
mod words;

pub(super) use super::width::{columns, prose_for_stderr, shown_lines};
pub(super) use batch::{BatchActionResult, blocks, outlook, progress_line};
pub(super) use fit::{TableFit, clip_start, short_id};
pub(super) use rows::result_card;
pub(super) use rows::uses;
pub(super) use style::{ColourRole, OutputStyle, StyledCell};
pub(super) use words::{address, error_line};

use super::error::{CliError, ExitKind};
use clap::ValueEnum;
use serde::Serialize;
use std::io::{self, Write};

/// Output formats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum OutputFormat {
    /// A table
    #[default]
    Table,
    /// A table with all columns
    Wide,
    /// JSON, as in the HTTP API
    Json,
    /// One JSON object per line
    Jsonl,
    /// Only ids
    Id,
}

/// Data that is printed as a row of a table.
pub(super) trait TableRow: Serialize {
    /// Column headings: those of the normal table, and the additional ones of the wide table.
    const HEAD: (&'static [&'static str], &'static [&'static str]);
    /// The columns that give way on a narrow terminal.
    const FIT: TableFit = TableFit::WHOLE;
    /// The id that `-o id` prints.
    fn id(&self) -> String;
    /// One cell per heading, including the wide ones.
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell>;
    /// The text that replaces the column NOTE where that would be cut.
    fn short_note(&self) -> Option<String> {
        None
    }
}

impl<T: TableRow> TableRow for &T {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = T::HEAD;
    const FIT: TableFit = T::FIT;
    fn id(&self) -> String {
        T::id(self)
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        T::cells(self, style)
    }
    fn short_note(&self) -> Option<String> {
        T::short_note(self)
    }
}

/// Data that is printed as labelled lines.
pub(super) trait DetailCard: Serialize {
    /// The id that `-o id` prints.
    fn id(&self) -> String;
    /// Labels and values; lines with empty values are left out.
    fn lines(&self, wide: bool, style: &OutputStyle) -> Vec<(&'static str, StyledCell)>;
}

/// Prints to a writer in one format.
pub(super) struct FormatPrinter<W> {
    format: OutputFormat,
    style: OutputStyle,
    to: W,
}

impl FormatPrinter<io::Stdout> {
    /// Prints to stdout.
    pub(super) fn stdout(format: OutputFormat) -> Self {
        Self::new(format, OutputStyle::of_stdout(), io::stdout())
    }
}

impl<W: Write> FormatPrinter<W> {
    pub(super) const fn new(format: OutputFormat, style: OutputStyle, to: W) -> Self {
        Self { format, style, to }
    }

    /// Takes the current time as the reference for ages, after a long wait.
    pub(super) fn look_at_the_clock(&mut self) {
        self.style.look_at_the_clock();
    }

    pub(super) const fn format(&self) -> OutputFormat {
        self.format
    }

    /// Whether the output is the default one on a terminal, which no script relies on.
    pub(super) fn is_for_terminal(&self) -> bool {
        self.format == OutputFormat::Table && self.style.columns.is_some()
    }

    /// Prints a list: as a table, a JSON array, or a line each.
    pub(super) fn list<T: TableRow>(&mut self, rows: &[T]) -> Result<(), CliError> {
        let text = match self.format {
            OutputFormat::Table | OutputFormat::Wide => {
                let wide = self.format == OutputFormat::Wide;
                let (narrow, more) = T::HEAD;
                let mut head = narrow.to_vec();
                if wide {
                    head.extend_from_slice(more);
                }

                let cells = rows.iter().map(|row| {
                    let mut cells = row.cells(&self.style);
                    cells.truncate(head.len());
                    cells
                });

                let cells = cells.collect::<Vec<_>>();
                let short_notes = Vec::from_iter(rows.iter().map(TableRow::short_note));
                table::table(&head, &cells, &short_notes, &self.style, (!wide).then_some(T::FIT))
            }
            OutputFormat::Json => pretty(&rows)?,
            OutputFormat::Jsonl => rows.iter().map(compact).collect::<Result<String, _>>()?,
            OutputFormat::Id => rows.iter().map(|row| row.id() + "\n").collect(),
        };
        self.text(&text)
    }

    /// Prints a table whose headings come from its data.
    pub(super) fn grid(&mut self, head: &[String], rows: &[Vec<StyledCell>]) -> Result<(), CliError> {
        let head: Vec<_> = head.iter().map(|name| name.replace(char::is_control, " ").to_uppercase()).collect();
        self.text(&table::table(&head.iter().map(String::as_str).collect::<Vec<_>>(), rows, &[], &self.style, None))
    }

    /// Prints one line for each row, without headings, for output that grows: words for a table, otherwise as in a
    /// list.
    pub(super) fn lines<T: TableRow>(&mut self, rows: &[T]) -> Result<(), CliError> {
        if !matches!(self.format, OutputFormat::Table | OutputFormat::Wide) {
            let format = self.format;
            self.format = if format == OutputFormat::Id { OutputFormat::Id } else { OutputFormat::Jsonl };
            let done = self.list(rows);
            self.format = format;
            return done;
        }

        let line = |row: &T| {
            let cells = row.cells(&self.style).into_iter().zip(T::HEAD.0);
            let words = cells.filter(|(cell, _)| !cell.text.is_empty()).map(|(cell, heading)| {
                let mut text: String = cell.text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
                if self.is_for_terminal() {
                    text = fit::abbreviated(heading, &text, &self.style);
                }
                self.style.paint(&text, cell.paint)
            });
            words.collect::<Vec<_>>().join("  ") + "\n"
        };

        let text: String = rows.iter().map(line).collect();
        self.prose(&text, 2)
    }

    /// Prints a single item.
    pub(super) fn one<T: DetailCard>(&mut self, card: &T) -> Result<(), CliError> {
        let text = match self.format {
            OutputFormat::Table | OutputFormat::Wide => {
                let wide = self.format == OutputFormat::Wide;
                table::card(&card.lines(wide, &self.style), &self.style)
            }
            OutputFormat::Json => pretty(card)?,
            OutputFormat::Jsonl => compact(card)?,
            OutputFormat::Id => card.id() + "\n",
        };
        self.text(&text)
    }

    /// Prints a value as JSON.
    pub(super) fn json(&mut self, value: &impl Serialize) -> Result<(), CliError> {
        let text = match self.format {
            OutputFormat::Json => pretty(value)?,
            _ => compact(value)?,
        };
        self.text(&text)
    }

    /// Prints sentences; on a terminal, they are broken into lines that fit. `hang` spaces open each further line.
    pub(super) fn prose(&mut self, text: &str, hang: usize) -> Result<(), CliError> {
        match self.style.columns {
            Some(room) => self.text(&super::width::prose(text, room, hang)),
            None => self.text(text),
        }
    }

    /// Prints text unchanged.
    pub(super) fn text(&mut self, text: &str) -> Result<(), CliError> {
        self.bytes(text.as_bytes())
    }

    /// Prints bytes unchanged.
    pub(super) fn bytes(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        let written = self.to.write_all(bytes);
        written.and_then(|()| self.to.flush()).map_err(|error| CliError::output("standard output", &error))
    }
}

fn pretty(value: &impl Serialize) -> Result<String, CliError> {
    serde_json::to_string_pretty(value).map(|text| text + "\n").map_err(unprintable)
}

fn compact(value: &impl Serialize) -> Result<String, CliError> {
    serde_json::to_string(value).map(|text| text + "\n").map_err(unprintable)
}

fn unprintable(error: serde_json::Error) -> CliError {
    CliError::new(ExitKind::Failed, "cannot print", error.to_string(), "")
}
