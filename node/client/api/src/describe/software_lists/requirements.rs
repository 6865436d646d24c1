//! Reads a requirements file as pip does (`pip/_internal/req/req_file.py`). Refuses the lines that choose a source of
//! packages, because the owner of the device that downloads decides that.

use super::{FileAccess, ListError, ListedSoftware};
use rc_node_model::command::software_request::{CONSTRAINT, NAMES_ONLY, PIP, is_file_name, pip, split_name};
use std::path::{Path, PathBuf};

/// Limit on the files that one file may include, directly or not.
const FILES_MAX: usize = 64;
/// Limit on the lines that name a package in all files together. Repeated lines count.
const PACKAGES_MAX: usize = 10_000;
/// Longest line in bytes, with its continuations and the values of its variables.
const LINE_BYTES_MAX: usize = 1 << 20;

/// The options that choose a source.
const SOURCES: [&str; 8] =
    ["-i", "--index-url", "--pypi-url", "--extra-index-url", "--no-index", "-f", "--find-links", "--trusted-host"];

struct RequirementsReader<'a> {
    access: &'a FileAccess<'a>,
    /// The directory from which lines name projects.
    base: &'a Path,
    /// The files that are being read, the outermost first.
    open: Vec<PathBuf>,
    included_count: usize,
    listed: ListedSoftware,
}

/// The meaning of the packages in a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileRole {
    /// They are installed, as with `-r`.
    Requirements,
    /// They only limit versions, as with `-c`.
    Constraints,
}

/// A problem at one line of a requirements file.
#[derive(Debug, thiserror::Error)]
pub(super) enum LineError {
    #[error("the line is longer than 1 MiB")]
    TooLong,
    #[error("more than {PACKAGES_MAX} lines name a package")]
    TooManyPackages,
    #[error("the files include each other, or more than {FILES_MAX} others")]
    TooManyIncludes,
    #[error("{excerpt:?}: {mistake}")]
    Invalid { excerpt: String, mistake: LineMistake },
    /// The file or the project that the line names cannot be used.
    #[error(transparent)]
    Named(ListError),
}

/// A mistake in the text of a line.
#[derive(Debug, thiserror::Error)]
pub(super) enum LineMistake {
    #[error("a quote is not closed")]
    OpenQuote,
    #[error("{0} needs a value")]
    NoValue(String),
    #[error("{0} needs a line of its own")]
    NeedsOwnLine(String),
    #[error("the option {0} is not supported; remove it")]
    UnsupportedOption(String),
    #[error("a task cannot choose an index; remove the line, and set the index on the device that downloads")]
    ChoosesIndex,
    #[error("a hash must begin with sha256:, sha384: or sha512:")]
    UnknownHash,
    #[error("the line before it must end with a backslash")]
    HashWithoutPackage,
    #[error("download the file, and include it by its path")]
    IncludesUrl,
    #[error("{NAMES_ONLY}")]
    UrlOrArchive,
    #[error("{NAMES_ONLY}; `pip list --format=freeze` prints versions in place of such paths")]
    FileUrl,
    /// The requirement is not valid, for this reason.
    #[error("{0}")]
    Requirement(String),
}

/// The meaning of a line.
enum RequirementLine {
    Package { entry: String, hashes: Vec<String> },
    Project { path: String, extras: Vec<String> },
    RequireHashes,
    Include { name: String, role: FileRole },
    Nothing,
}

pub(super) fn read(path: &Path, access: &FileAccess<'_>) -> Result<ListedSoftware, ListError> {
    read_text(path, &access.text(path)?, Path::new(""), access)
}

/// Reads `text`, which is all or a part of the file at `path`. The paths of projects in it are relative to `base`.
pub(super) fn read_text(
    path: &Path,
    text: &str,
    base: &Path,
    access: &FileAccess<'_>,
) -> Result<ListedSoftware, ListError> {
    let mut reader =
        RequirementsReader { access, base, open: Vec::new(), included_count: 0, listed: ListedSoftware::default() };
    reader.file(path, text, FileRole::Requirements).map(|()| reader.listed)
}

impl RequirementsReader<'_> {
    fn file(&mut self, path: &Path, text: &str, role: FileRole) -> Result<(), ListError> {
        if text.lines().any(|line| line.starts_with("# $ conda create") || line == "@EXPLICIT") {
            return Err(ListError::CondaExport { path: path.to_owned() });
        }

        self.open.push(path.to_owned());
        for (number, line) in joined_lines(text) {
            let at_line = |error| ListError::Line { path: path.to_owned(), number, error: Box::new(error) };
            match self.parse_line(&line, role).map_err(at_line)? {
                RequirementLine::Nothing => {}
                RequirementLine::Package { .. } if self.listed.entries.len() == PACKAGES_MAX => {
                    return Err(at_line(LineError::TooManyPackages));
                }
                RequirementLine::Package { entry, hashes } => self.add_package(entry, &hashes, path, number),
                RequirementLine::RequireHashes => self.listed.files.needs_hashes = true,
                RequirementLine::Project { path, extras } => {
                    let added = self.listed.add_editable(&self.base.join(path), &extras, self.access);
                    added.map_err(LineError::Named).map_err(at_line)?;
                }
                RequirementLine::Include { name, role } => {
                    let included = path.parent().unwrap_or(path).join(name);
                    let text = self.read_included(&included).map_err(at_line)?;
                    self.file(&included, &text, role)?;
                }
            }
        }

        self.open.pop();
        Ok(())
    }

    fn parse_line(&self, line: &str, role: FileRole) -> Result<RequirementLine, LineError> {
        // A file that was concatenated from several files may have a byte-order mark at the start of any line.
        let line = without_comment(line.trim_start_matches('\u{feff}')).trim();
        let expanded = self.expanded(line)?;
        meaning(&expanded, role)
            .map_err(|mistake| LineError::Invalid { excerpt: line.chars().take(80).collect(), mistake })
    }

    /// Adds the package of the line `number` in the file at `path`.
    fn add_package(&mut self, entry: String, hashes: &[String], path: &Path, number: usize) {
        let (_prefix, requirement) = entry.split_once(':').unwrap_or_default();
        let (name, _) = split_name(requirement);

        let sums = Vec::from_iter(hashes.iter().filter_map(|hash| hash.strip_prefix("sha256:")).map(str::to_lowercase));
        if !sums.is_empty() {
            self.listed.files.hashes.entry(name.to_owned()).or_default().extend(sums);
        } else if !hashes.is_empty() {
            let notice = format!("{}:{number}: only hashes that begin with sha256: are compared", path.display());
            self.listed.notices.push(notice);
        }
        self.listed.entries.push(entry);
    }

    fn read_included(&mut self, path: &PathBuf) -> Result<String, LineError> {
        self.included_count += 1;
        if self.open.contains(path) || self.included_count > FILES_MAX {
            return Err(LineError::TooManyIncludes);
        }
        self.access.text(path).map_err(LineError::Named)
    }

    /// Replaces each `${NAME}` whose variable is set.
    fn expanded(&self, line: &str) -> Result<String, LineError> {
        let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'));
        let mut parts = line.split("${");
        let mut whole = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            // Once the line is too long, no more values are filled in, so that it cannot grow much further.
            let named = part.split_once('}').filter(|(name, _)| is_name(name) && whole.len() <= LINE_BYTES_MAX);
            match named.and_then(|(name, rest)| Some(((self.access.variable)(name)?, rest))) {
                Some((value, rest)) if !value.is_empty() => whole.extend([value.as_str(), rest]),
                _ => whole.extend(["${", part]),
            }
        }
        if whole.len() > LINE_BYTES_MAX { Err(LineError::TooLong) } else { Ok(whole) }
    }
}

/// The lines with their continuations, each with the number of its first line.
fn joined_lines(text: &str) -> impl Iterator<Item = (usize, String)> {
    // The ends of lines that Python's `splitlines` knows.
    let mut lines =
        (1..).zip(text.split(['\n', '\x0b', '\x0c', '\x1c', '\x1d', '\x1e', '\u{85}', '\u{2028}', '\u{2029}']));
    std::iter::from_fn(move || {
        let (number, mut line) = lines.next()?;
        let mut whole = String::new();
        // A comment line ends the continuation, and is dropped.
        while !line.trim_start().starts_with('#') {
            if !line.ends_with('\\') {
                return Some((number, whole + line));
            }
            whole.push_str(line.trim_matches('\\'));
            line = lines.next().map_or("", |(_, line)| line);
        }
        Some((number, whole))
    })
}

fn without_comment(line: &str) -> &str {
    let is_start = |at: &usize| line[..*at].chars().next_back().is_none_or(char::is_whitespace);
    &line[..line.match_indices('#').map(|(at, _)| at).find(is_start).unwrap_or(line.len())]
}

/// Splits `--option=VALUE` or `-oVALUE` into the option and the value that is attached to it.
fn split_option(word: &str) -> (&str, Option<&str>) {
    let split = if word.starts_with("--") { word.split_once('=') } else { word.split_at_checked(2) };
    let (option, value) = split.unwrap_or((word, ""));
    (option, if value.is_empty() { None } else { Some(value) })
}

/// Parses a line without its comment: a package, or options, or a package followed by options.
fn meaning(line: &str, role: FileRole) -> Result<RequirementLine, LineMistake> {
    let start = if line.starts_with('-') { 0 } else { line.find(" -").unwrap_or(line.len()) };
    let (package, options) = line.split_at(start);
    let mut words = words(options)?.into_iter();

    let mut hashes = Vec::new();
    let mut include = None;
    while let Some(word) = words.next() {
        let (option, attached) = split_option(&word);
        let attached = attached.map(str::to_owned);
        let value = || attached.or_else(|| words.next()).ok_or_else(|| LineMistake::NoValue(option.to_owned()));
        match option {
            "--hash" => match value()? {
                hash if ["sha256:", "sha384:", "sha512:"].iter().any(|kind| hash.starts_with(kind)) => {
                    hashes.push(hash)
                }
                _ => return Err(LineMistake::UnknownHash),
            },
            "-r" | "--requirement" | "-c" | "--constraint" if package.is_empty() && include.is_none() => {
                let is_constraint = matches!(option, "-c" | "--constraint");
                include = Some((value()?, if is_constraint { FileRole::Constraints } else { FileRole::Requirements }));
            }
            "-r" | "--requirement" | "-c" | "--constraint" => return Err(LineMistake::NeedsOwnLine(option.to_owned())),
            // Wheels are preferred in any case, so `--only-binary` and `--prefer-binary` have no effect.
            "--only-binary" => drop(value()?),
            "--require-hashes" if package.is_empty() => return Ok(RequirementLine::RequireHashes),
            "--prefer-binary" | "--require-hashes" => {}
            "-e" | "--editable" => return project(&value()?),
            _ if SOURCES.contains(&option) => {
                // PyPI itself is accepted, because the files that Pipenv exports name it.
                if !value().is_ok_and(|url| pip::is_pypi(&url)) {
                    return Err(LineMistake::ChoosesIndex);
                }
            }
            _ => return Err(LineMistake::UnsupportedOption(option.to_owned())),
        }
    }

    match include {
        Some((name, _)) if name.contains("://") => Err(LineMistake::IncludesUrl),
        Some((name, role)) => Ok(RequirementLine::Include { name, role }),
        None if package.is_empty() && !hashes.is_empty() => Err(LineMistake::HashWithoutPackage),
        None if package.is_empty() => Ok(RequirementLine::Nothing),
        None if package.starts_with('.') => project(package.trim()),
        None if package.contains("@ file:") => Err(LineMistake::FileUrl),
        None => {
            let entry = match role {
                FileRole::Constraints => pip::constraint(package).map(|constraint| [CONSTRAINT, &constraint].concat()),
                FileRole::Requirements => pip::normalised(package).map(|requirement| [PIP, &requirement].concat()),
            };
            Ok(RequirementLine::Package { entry: entry.map_err(LineMistake::Requirement)?, hashes })
        }
    }
}

/// Reads `PATH` or `PATH[EXTRA,EXTRA]`.
fn project(word: &str) -> Result<RequirementLine, LineMistake> {
    let (path, extras) = word.strip_suffix(']').and_then(|word| word.rsplit_once('[')).unwrap_or((word, ""));
    let path = path.strip_prefix("file:").unwrap_or(path);
    if path.contains(':') || is_file_name(path) {
        return Err(LineMistake::UrlOrArchive);
    }
    let extras = extras.split_terminator(',').map(|extra| extra.trim().to_owned()).collect();
    Ok(RequirementLine::Project { path: path.to_owned(), extras })
}

/// Splits options as Python's `shlex` does.
fn words(text: &str) -> Result<Vec<String>, LineMistake> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, ' ' | '\t') => words.extend(word.take()),
            (None, '"' | '\'') => quote = Some(c),
            (None, '\\') => word.get_or_insert_default().extend(chars.next()),
            _ if quote == Some(c) => quote = None,
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    if quote.is_some() { Err(LineMistake::OpenQuote) } else { Ok(words) }
}
