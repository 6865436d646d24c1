//! Prints data on stdout in the chosen format. The columns are defined next to each kind of data.

mod batch;
mod extra;
mod flags;
mod rows;
mod style;
mod table;
mod words;

pub(super) use super::width::{columns, prose_for_stderr, shown_lines};
pub(super) use batch::{Done, bar, blocks};
pub(super) use rows::result_card;
pub(super) use style::{Cell, Paint, Style};
pub(super) use words::{address, error_line};

use super::error::{CliError, Exit};
use clap::ValueEnum;
use serde::Serialize;
use std::io::{self, Write};

/// Output formats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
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
pub(super) trait Row: Serialize {
    /// Column headings: those of the normal table, and the additional ones of the wide table.
    const HEAD: (&'static [&'static str], &'static [&'static str]);
    /// The id that `-o id` prints.
    fn id(&self) -> String;
    /// One cell per heading, including the wide ones.
    fn cells(&self, style: &Style) -> Vec<Cell>;
    /// Whether people tell the rows apart by a text, which therefore is never shortened.
    const TOLD_BY_TEXT: bool = false;
}

impl<T: Row> Row for &T {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = T::HEAD;
    const TOLD_BY_TEXT: bool = T::TOLD_BY_TEXT;
    fn id(&self) -> String {
        T::id(self)
    }
    fn cells(&self, style: &Style) -> Vec<Cell> {
        T::cells(self, style)
    }
}

/// Data that is printed as labelled lines.
pub(super) trait Card: Serialize {
    /// The id that `-o id` prints.
    fn id(&self) -> String;
    /// Labels and values; lines with empty values are left out.
    fn lines(&self, wide: bool, style: &Style) -> Vec<(&'static str, Cell)>;
}

/// Prints to a writer in one format.
pub(super) struct Output<W> {
    format: Format,
    style: Style,
    to: W,
}

impl Output<io::Stdout> {
    /// Prints to stdout.
    pub(super) fn stdout(format: Format) -> Self {
        Self::new(format, Style::of_stdout(), io::stdout())
    }
}

impl<W: Write> Output<W> {
    pub(super) const fn new(format: Format, style: Style, to: W) -> Self {
        Self { format, style, to }
    }

    /// Takes the current time as the reference for ages, after a long wait.
    pub(super) fn look_at_the_clock(&mut self) {
        self.style.look_at_the_clock();
    }

    pub(super) const fn format(&self) -> Format {
        self.format
    }

    /// Prints a list: as a table, a JSON array, or a line each.
    pub(super) fn list<T: Row>(&mut self, rows: &[T]) -> Result<(), CliError> {
        let text = match self.format {
            Format::Table | Format::Wide => {
                let wide = self.format == Format::Wide;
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
                table::table(&head, &cells, &self.style, wide || T::TOLD_BY_TEXT)
            }
            Format::Json => pretty(&rows)?,
            Format::Jsonl => rows.iter().map(compact).collect::<Result<String, _>>()?,
            Format::Id => rows.iter().map(|row| row.id() + "\n").collect(),
        };
        self.text(&text)
    }

    /// Prints one line for each row, without headings, for output that grows: words for a table, otherwise as in a
    /// list.
    pub(super) fn lines<T: Row>(&mut self, rows: &[T]) -> Result<(), CliError> {
        if !matches!(self.format, Format::Table | Format::Wide) {
            let format = self.format;
            self.format = if format == Format::Id { Format::Id } else { Format::Jsonl };
            let done = self.list(rows);
            self.format = format;
            return done;
        }
        let line = |row: &T| {
            let cells = row.cells(&self.style).into_iter().take(T::HEAD.0.len());
            let words = cells.filter(|cell| !cell.text.is_empty()).map(|cell| {
                let text: String = cell.text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
                self.style.paint(&text, cell.paint)
            });
            words.collect::<Vec<_>>().join("  ") + "\n"
        };
        let text: String = rows.iter().map(line).collect();
        self.text(&text)
    }

    /// Prints a single item.
    pub(super) fn one<T: Card>(&mut self, card: &T) -> Result<(), CliError> {
        let text = match self.format {
            Format::Table | Format::Wide => {
                let wide = self.format == Format::Wide;
                table::card(&card.lines(wide, &self.style), &self.style)
            }
            Format::Json => pretty(card)?,
            Format::Jsonl => compact(card)?,
            Format::Id => card.id() + "\n",
        };
        self.text(&text)
    }

    /// Prints a value as JSON.
    pub(super) fn json(&mut self, value: &impl Serialize) -> Result<(), CliError> {
        let text = match self.format {
            Format::Json => pretty(value)?,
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
    CliError::new(Exit::Failed, "cannot print", error.to_string(), "")
}
