//! Reads the variables of a `.env` file, in the syntax that python-dotenv and Docker Compose share. Runs no shell.

use crate::error::FilesError;
use rc_node_base::text::decode;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;

/// The limit for a file, and for its values after `${NAME}` is filled in.
const BYTES_MAX: usize = 1 << 20;
/// Stands for `\$` until the variables are filled in. A text file never contains this character.
const ESCAPED_DOLLAR: char = '\0';

/// The variables by name.
pub type EnvVariables = BTreeMap<String, String>;

/// A mistake in a `.env` file. The message never contains a value, which may be a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum EnvMistake {
    #[error("expected NAME=VALUE")]
    NoAssignment,
    #[error("a quote is not closed")]
    OpenQuote,
    #[error("text follows the closing quote")]
    AfterQuote,
    #[error("the value is in typographic quotes; use \" or '")]
    TypographicQuote,
    #[error("it takes the value of a variable that is not set; a value in single quotes stays as it is")]
    Unset,
    #[error("only the operators -, :-, +, :+, ? and :? work after the name of a variable")]
    Operator,
    #[error("the values are longer than 1 MiB")]
    TooLong,
}

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {mistake}")]
struct EnvLineError {
    /// Counted from 1.
    line: usize,
    mistake: EnvMistake,
}

/// The `NAME=VALUE` at the start of a text.
struct Assignment<'a> {
    name: &'a str,
    value: String,
    /// The lines that follow.
    after: &'a str,
}

/// Adds the variables of a file to those of earlier files.
pub fn read_env_file(path: &Path, variables: &mut EnvVariables) -> Result<(), FilesError> {
    let unread = |error: io::Error| FilesError::file("read", path.display(), &error);
    let invalid = |why: String| FilesError::usage(format!("--env-file {}: {why}", path.display()), "");

    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(unread)?;
    if file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(unread)? > BYTES_MAX {
        return Err(invalid("it is longer than 1 MiB".to_owned()));
    }

    let text = decode(bytes).map_err(|error| invalid(error.to_string()))?;
    parse(&text, variables).map_err(|error| invalid(error.to_string()))
}

fn parse(text: &str, variables: &mut EnvVariables) -> Result<(), EnvLineError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut rest = text.as_str();
    let mut room = BYTES_MAX;
    loop {
        // A file that was concatenated from several files may have a byte-order mark at the start of any line.
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if rest.is_empty() {
            return Ok(());
        }
        if rest.starts_with('#') {
            (_, rest) = first_line(rest);
            continue;
        }

        let before = &text[..text.len() - rest.len()];
        let located = |mistake| EnvLineError { line: before.matches('\n').count() + 1, mistake };
        let Assignment { name, value, after } = assignment(rest, variables).map_err(located)?;
        room = room.checked_sub(value.len()).ok_or_else(|| located(EnvMistake::TooLong))?;
        variables.insert(name.to_owned(), value);
        rest = after;
    }
}

/// Splits a text into its first line and the rest.
fn first_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() && c != '\n'
}

fn lookup(name: &str, known: &EnvVariables) -> Option<String> {
    known.get(name).cloned().or_else(|| std::env::var(name).ok())
}

/// Reads the assignment that a text begins with. A name without `=` takes its value from `known` or the environment.
fn assignment<'a>(text: &'a str, known: &EnvVariables) -> Result<Assignment<'a>, EnvMistake> {
    let text = text.strip_prefix("export").filter(|rest| rest.starts_with(is_blank)).unwrap_or(text).trim_start();
    let (name, rest) = text.split_at(text.find(['=', '\n']).unwrap_or(text.len()));
    let name = name.trim_end();
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c)) {
        return Err(EnvMistake::NoAssignment);
    }
    let Some(rest) = rest.strip_prefix('=') else {
        return Ok(Assignment { name, value: lookup(name, known).ok_or(EnvMistake::Unset)?, after: rest });
    };

    let mut chars = rest.trim_start_matches(is_blank).chars();
    match chars.next() {
        Some(quote @ ('"' | '\'')) => {
            let value = quoted(&mut chars, quote)?;
            let (tail, after) = first_line(chars.as_str());
            // Only a comment may follow the closing quote.
            if tail.trim_start().starts_with(|c| c != '#') {
                return Err(EnvMistake::AfterQuote);
            }
            let value = if quote == '"' { expanded(&value, known)?.replace(ESCAPED_DOLLAR, "$") } else { value };
            Ok(Assignment { name, value, after })
        }
        Some('“' | '”' | '„' | '‘' | '’') => Err(EnvMistake::TypographicQuote),
        _ => {
            let (line, after) = first_line(rest);
            // A `#` begins a comment only after a blank.
            let mut before_hashes = line.match_indices('#').map(|(at, _)| &line[..at]);
            let value = before_hashes.find(|before| before.ends_with(is_blank)).unwrap_or(line);
            Ok(Assignment { name, value: expanded(value.trim(), known)?, after })
        }
    }
}

/// Reads up to the closing quote.
fn quoted(chars: &mut std::str::Chars<'_>, quote: char) -> Result<String, EnvMistake> {
    let mut value = String::new();
    loop {
        match chars.next().ok_or(EnvMistake::OpenQuote)? {
            '\\' => match (chars.next().ok_or(EnvMistake::OpenQuote)?, quote) {
                ('n', '"') => value.push('\n'),
                ('r', '"') => value.push('\r'),
                ('t', '"') => value.push('\t'),
                ('\\', '"') => value.push('\\'),
                ('$', '"') => value.push(ESCAPED_DOLLAR),
                (c, _) if c == quote => value.push(c),
                (c, _) => value.extend(['\\', c]),
            },
            c if c == quote => return Ok(value),
            c => value.push(c),
        }
    }
}

/// The value of `${INNER}`, where `inner` is a name and perhaps one of Compose's operators with its argument.
fn substitution(inner: &str, known: &EnvVariables) -> Result<String, EnvMistake> {
    // Try the whole text first, because a name may itself contain `-`.
    if let Some(value) = lookup(inner, known) {
        return Ok(value);
    }

    // `:-` has priority for the same reason: `${a-b:-c}` is the variable `a-b` with the default `c`.
    let name_end = inner.find(":-").or_else(|| inner.find([':', '-', '+', '?'])).unwrap_or(inner.len());
    let (name, operation) = inner.split_at(name_end);
    // With a colon, an empty value counts as unset.
    let value = lookup(name, known).filter(|value| !(operation.starts_with(':') && value.is_empty()));

    match operation.trim_start_matches(':').split_at_checked(1) {
        Some(("-", default)) => Ok(value.unwrap_or_else(|| default.into())),
        Some(("+", replacement)) => Ok(if value.is_some() { replacement.into() } else { String::new() }),
        Some(("?", _)) => value.ok_or(EnvMistake::Unset),
        _ if inner.contains([':', '#', '%', '/', '=', '^', ',', '!']) => Err(EnvMistake::Operator),
        _ => Err(EnvMistake::Unset),
    }
}

/// Fills in each `${…}`. Any other `$` stays, because passwords may contain it.
fn expanded(mut text: &str, known: &EnvVariables) -> Result<String, EnvMistake> {
    let mut value = String::new();
    while let Some((before, rest)) = text.split_once("${")
        && let Some((inner, after)) = rest.split_once('}')
    {
        value += before;
        value += &substitution(inner, known)?;
        if value.len() > BYTES_MAX {
            return Err(EnvMistake::TooLong);
        }
        text = after;
    }
    Ok(value + text)
}

/// The fuzz target.
pub fn fuzz_env_file(bytes: &[u8]) {
    _ = parse(&String::from_utf8_lossy(bytes), &mut EnvVariables::new());
}
