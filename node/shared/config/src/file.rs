//! Reads the configuration file: TOML, with the same names as the flags. An unknown key is an error.

use super::layer::SettingsLayer;
use clap::{Args, Command};
use rc_node_base::parse_error::{pasted, reworded};
use rc_node_base::text;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Longest configuration file, in bytes.
const FILE_BYTES_MAX: u64 = 256 * 1024;

/// The configuration file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read.
    #[error("cannot read {path}: {}", text::strip_os_error_code(.source))]
    Io {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// The file is too long.
    #[error("{0} is longer than {FILE_BYTES_MAX} bytes")]
    TooLong(PathBuf),
    /// The file is not valid TOML, or has an unknown key or value.
    #[error("{path}: {message}")]
    Syntax {
        /// The file.
        path: PathBuf,
        /// The place and the reason, in several lines.
        message: String,
    },
}

/// Reads the settings in a file. A missing file is an error only if the user named it.
///
/// # Errors
/// See [`FileError`].
pub fn read_file(path: &Path, asked_for: bool) -> Result<SettingsLayer, FileError> {
    parse(path, &read_text(path, asked_for)?)
}

pub(super) fn read_text(path: &Path, asked_for: bool) -> Result<String, FileError> {
    let io = |source| FileError::Io { path: path.to_owned(), source };
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound && !asked_for => {
            return Ok(String::new());
        }
        Err(error) => return Err(io(error)),
    };
    let mut bytes = Vec::new();
    let read = file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(io)? as u64 > FILE_BYTES_MAX {
        return Err(FileError::TooLong(path.to_owned()));
    }
    let syntax = |message: String| FileError::Syntax { path: path.to_owned(), message };
    text::decode(bytes).map_err(|error| syntax(format!("{error}; {}", error.hint())))
}

/// The node's settings in the text of the file at `path`.
pub(super) fn parse(path: &Path, text: &str) -> Result<SettingsLayer, FileError> {
    let mut layer: SettingsLayer = toml::from_str(text).map_err(|error| FileError::Syntax {
        path: path.to_owned(),
        message: plain(&error.to_string()) + &pasted(text),
    })?;

    let dir = std::path::absolute(path).map_err(|source| FileError::Io { path: path.to_owned(), source })?;
    for handler in layer.handlers.iter_mut().flat_map(|handlers| handlers.values_mut()) {
        handler.command.iter_mut().for_each(|word| beside(word, &dir));
    }
    Ok(layer)
}

/// The parser's message. Where a value has the wrong type, it says what to write instead.
fn plain(message: &str) -> String {
    let message = message.trim_end();
    reworded_setting(message).unwrap_or_else(|| reworded(message, "a table"))
}

/// Shows how to write a single value that should be a list, and a number that should be text.
fn reworded_setting(message: &str) -> Option<String> {
    let (place, rest) = message.split_once("invalid type: ")?;
    let (given, expected) = rest.rsplit_once(", expected ")?;
    let number = given.strip_prefix("integer `").or_else(|| given.strip_prefix("floating point `"));
    let number = number.and_then(|number| number.strip_suffix('`'));
    let text = given.strip_prefix("string ").map(str::to_owned).or_else(|| Some(format!("\"{}\"", number?)));
    let advice = match expected {
        "a sequence" => format!("this is a list; write [{}]", text?),
        "a string" => {
            // The message begins with the line in question.
            let line = place.lines().find_map(|line| line.split_once(" | ")).map_or("", |(_, line)| line);
            let (what, unit) = match value_name(line.split('=').next().unwrap_or_default().trim()).as_deref() {
                Some("DURATION") => ("this is a duration and needs a unit", "h"),
                Some("SIZE") => ("this is a size and needs a unit", "GiB"),
                _ => ("this is text", ""),
            };
            format!("{what}; write \"{}{unit}\"", number?)
        }
        _ => return None,
    };
    Some(format!("{place}{advice}"))
}

/// The placeholder for the value of a key in the help of its flag.
fn value_name(key: &str) -> Option<String> {
    let flags = SettingsLayer::augment_args(Command::new("run"));
    let flag = flags.get_arguments().find(|flag| flag.get_id() == key)?;
    flag.get_value_names()?.first().map(ToString::to_string)
}

/// Replaces a word of a command with an absolute path if it names a file next to the configuration file, because
/// commands run in another directory.
fn beside(word: &mut String, config: &Path) {
    let file = config.parent().map(|dir| dir.join(word.as_str())).filter(|file| file.is_file());
    if let Some(file) = file.as_ref().and_then(|file| file.to_str()) {
        file.clone_into(word);
    }
}

#[cfg(test)]
mod tests {
    use super::read_file;

    #[test]
    fn a_value_of_the_wrong_type_is_answered_with_the_right_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        let refused = |text: &str| {
            std::fs::write(&path, text).unwrap();
            read_file(&path, true).unwrap_err().to_string()
        };
        let said = refused("name = \"attic\"\ntags = \"ssd\"\n");
        assert!(said.contains("line 2") && said.ends_with("this is a list; write [\"ssd\"]"), "{said}");
        for (text, end) in [
            ("name = 5", "this is text; write \"5\""),
            ("listen = 4001", "this is a list; write [\"4001\"]"),
            ("retention = 48", "this is a duration and needs a unit; write \"48h\""),
            ("blobs_max_bytes = 20", "this is a size and needs a unit; write \"20GiB\""),
            ("bandwidth = \"50\"", "must be a whole number from 0 to 4294967295, not the text \"50\""),
            ("no_mdns = [1]", "must be true or false, not a list"),
            ("name = [\"attic\"]", "must be text, not a list"),
        ] {
            let said = refused(text);
            assert!(said.ends_with(end), "{text}: {said}");
        }
        assert!(refused("bandwith = 5").ends_with("unknown field `bandwith`; did you mean `bandwidth`?"));
    }
}
