//! Fills the command of a batch with a line or a number. In a script, a line is several arguments or one value.

use crate::args::BatchSubmitArgs;
use crate::error::CliError;
use rc_node_client::describe::replacement::values_in;
use rc_node_guess::shell::values::{UnquotedValues, ValueSource, WordUse, edited, protect, unquoted_values, uses};
use std::path::Path;

/// Replaced with the line or the number in each command.
const PLACEHOLDER: &str = "{}";
const SPLIT: &str = "is split into arguments; to keep it as one, write \"{}\" in the script";
const WHOLE: &str = "stays one value; for several arguments, pass --env 'ARGS={}' and write $ARGS in the script";

/// The command for one line.
pub(super) struct LineCommand {
    pub(super) words: Vec<String>,
    /// The meaning that the line got, if it could have another one.
    pub(super) notice: Option<&'static str>,
}

/// Whether a line is the name of a file: one that is here, that an option names, or that the device may have.
fn names_file(args: &BatchSubmitArgs, line: &str) -> bool {
    let flags = &args.files;
    let inputs = flags.ins.iter().chain(&flags.data).chain(&flags.stdin).map(|path| path.to_string_lossy());
    let mut paths = inputs.chain(flags.outs.iter().map(Into::into));
    paths.any(|path| values_in(&path, line, 0).iter().any(|(_, value)| value != "0"))
        || Path::new(line).has_root()
        || Path::new(line).symlink_metadata().is_ok()
}

impl LineCommand {
    pub(super) fn new(args: &BatchSubmitArgs, line: &str, number: u64) -> Result<Self, CliError> {
        let mut command = Self { words: Vec::new(), notice: None };
        let mut has_placeholder = false;
        for (word, usage) in args.argv.iter().zip(uses(&args.argv)) {
            let mut values = values_in(word, line, number);
            // `${#}` belongs to the shell.
            values.retain(|(at, _)| &word[at.clone()] == PLACEHOLDER || !word[..at.start].ends_with('$'));
            has_placeholder |= !values.is_empty();

            let unquoted = if usage == WordUse::Script { unquoted_values(word, &values) } else { None };
            let (source, notice) = match unquoted.filter(|_| !names_file(args, line)) {
                Some(UnquotedValues::Arguments) => (ValueSource::Words, Some(SPLIT)),
                unquoted => (ValueSource::Lines, unquoted.map(|_| WHOLE)),
            };
            command.notice = command.notice.or(notice);

            let hint = "pass it in a variable: --env 'NAME={}'";
            let assignments = protect(word, usage, &mut values, source);
            let assignments = assignments.map_err(|error| CliError::usage(error.to_string(), hint))?;
            command.words.push(assignments + &edited(word, values));
        }

        if !has_placeholder {
            command.words.push(line.to_owned());
        }
        Ok(command)
    }
}
