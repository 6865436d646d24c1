//! The values that one command of a batch gets: a line or a number, or a row of a table.

use crate::args::BatchSubmitArgs;
use crate::describe::input::InputText;
use crate::error::CliError;
use crate::progress::ProgressReporter;
use rc_node_base::file_details::glob_escaped;
use rc_node_client::describe::replacement::{is_in, replaced};
use rc_node_model::api::BATCH_BYTES_MAX;
use rc_node_table::{ParameterTable, SweepCommand, SweepRow};
use std::path::Path;

/// The replacements for the placeholders in a command's options.
pub(super) enum CommandValues<'a> {
    /// The value and the command's number.
    One(&'a str, u64),
    Row(&'a SweepRow<'a>),
}

impl CommandValues<'_> {
    pub(super) fn text(&self, text: &str) -> String {
        match self {
            Self::One(value, number) => replaced(text, value, *number),
            Self::Row(row) => row.text(text),
        }
    }

    /// No part of a value is a pattern.
    pub(super) fn pattern(&self, text: &str) -> String {
        match self {
            Self::One(value, number) => {
                replaced(text, &String::from_utf8_lossy(&glob_escaped(value.as_bytes())), *number)
            }
            Self::Row(row) => row.pattern(text),
        }
    }

    /// Whether a text has a placeholder.
    pub(super) fn is_in(&self, text: &str) -> bool {
        match self {
            Self::One(..) => is_in(text),
            Self::Row(row) => row.text(text) != text,
        }
    }
}

/// Reads the table of `--csv`, and prints its notices.
pub(super) fn read_table(file: &str, args: &BatchSubmitArgs) -> Result<ParameterTable, CliError> {
    let flags = &args.files;
    let paths = flags.ins.iter().chain(&flags.data).chain(&flags.stdin).map(|path| path.to_string_lossy().into_owned());
    let options =
        paths.chain(flags.outs.iter().chain(&flags.env).chain(&flags.checkpoint).chain(&flags.cwd).cloned()).collect();
    let mut input = InputText::open(Path::new(file), false)?;
    let command = SweepCommand { argv: &args.argv, options, has_decimal_commas: args.decimal_comma };
    let bytes = input.bytes_of_lines(BATCH_BYTES_MAX as u64)?;
    let table = ParameterTable::read(&input.name, bytes, &command)?;
    table.notices.iter().for_each(|notice| ProgressReporter::stderr().notice(&format!("rc-node: {notice}")));
    Ok(table)
}
