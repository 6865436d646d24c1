//! Reads a requirements file as pip does (`pip/_internal/req/req_file.py`). Refuses the lines that choose a source of
//! packages, because the owner of the device that downloads decides that.

use super::{FileAccess, ListedSoftware};
use rc_node_model::software_request::{CONSTRAINT, NAMES_ONLY, PIP, is_file_name, pip, split_name};
use std::path::{Path, PathBuf};

/// Most files that one file may include, directly or not.
const FILES_MAX: usize = 64;
/// Most lines with a package in all of them, with repetitions.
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
    files: usize,
    listed: ListedSoftware,
}

/// The meaning of a line.
enum RequirementLine {
    Package { entry: String, hashes: Vec<String> },
    Project { path: String, extras: Vec<String> },
    RequireHashes,
    Include { name: String, are_constraints: bool },
    Nothing,
}

pub(super) fn read(path: &Path, access: &FileAccess<'_>) -> Result<ListedSoftware, String> {
    read_text(path, &access.text(path)?, Path::new(""), access)
}

/// Reads lines that stand in the file at `path`.
pub(super) fn read_text(
    path: &Path,
    text: &str,
    base: &Path,
    access: &FileAccess<'_>,
) -> Result<ListedSoftware, String> {
    let mut reader = RequirementsReader { access, base, open: Vec::new(), files: 0, listed: ListedSoftware::default() };
    reader.file(path, text, false).map(|()| reader.listed)
}

impl RequirementsReader<'_> {
    fn file(&mut self, path: &Path, text: &str, are_constraints: bool) -> Result<(), String> {
        if text.lines().any(|line| line.starts_with("# $ conda create") || line == "@EXPLICIT") {
            return Err(format!(
                "{} is an export of conda; use the file of `conda env export --from-history`",
                path.display()
            ));
        }

        self.open.push(path.to_owned());
        for (number, line) in joined_lines(text) {
            let placed = |why: String| format!("{}:{number}: {why}", path.display());
            // Joining files leaves their byte-order marks in the middle.
            let line = without_comment(line.trim_start_matches('\u{feff}')).trim();
            let expanded = self.expanded(line).map_err(placed)?;
            let quoted = |why: String| placed(format!("{:?}: {why}", line.chars().take(80).collect::<String>()));
            match meaning(&expanded, are_constraints).map_err(quoted)? {
                RequirementLine::Nothing => {}
                RequirementLine::Package { .. } if self.listed.entries.len() == PACKAGES_MAX => {
                    return Err(placed(format!("more than {PACKAGES_MAX} lines name a package")));
                }
                RequirementLine::Package { entry, hashes } => {
                    let name = split_name(entry.split_once(':').unwrap_or_default().1).0;
                    let sums = Vec::from_iter(
                        hashes.iter().filter_map(|hash| hash.strip_prefix("sha256:")).map(str::to_lowercase),
                    );
                    if !sums.is_empty() {
                        self.listed.files.hashes.entry(name.to_owned()).or_default().extend(sums);
                    } else if !hashes.is_empty() {
                        self.listed.notices.push(placed("only hashes that begin with sha256: are compared".to_owned()));
                    }
                    self.listed.entries.push(entry);
                }
                RequirementLine::RequireHashes => self.listed.files.needs_hashes = true,
                RequirementLine::Project { path, extras } => {
                    self.listed.add_editable(&self.base.join(path), &extras, self.access).map_err(placed)?;
                }
                RequirementLine::Include { name, are_constraints } => {
                    let included = path.parent().unwrap_or(path).join(name);
                    self.files += 1;
                    if self.open.contains(&included) || self.files > FILES_MAX {
                        return Err(placed(format!("the files include each other, or more than {FILES_MAX} others")));
                    }
                    self.file(&included, &self.access.text(&included).map_err(placed)?, are_constraints)?;
                }
            }
        }

        self.open.pop();
        Ok(())
    }

    /// Replaces each `${NAME}` whose variable is set.
    fn expanded(&self, line: &str) -> Result<String, String> {
        let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'));
        let mut parts = line.split("${");
        let mut whole = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let named = part.split_once('}').filter(|(name, _)| is_name(name) && whole.len() <= LINE_BYTES_MAX);
            match named.and_then(|(name, rest)| Some(((self.access.variable)(name)?, rest))) {
                Some((value, rest)) if !value.is_empty() => whole.extend([value.as_str(), rest]),
                _ => whole.extend(["${", part]),
            }
        }
        if whole.len() > LINE_BYTES_MAX { Err("the line is longer than 1 MiB".to_owned()) } else { Ok(whole) }
    }
}

/// The lines with their continuations, each with the number of its first one.
fn joined_lines(text: &str) -> impl Iterator<Item = (usize, String)> {
    // The ends of lines that Python's `splitlines` knows.
    let mut lines =
        (1..).zip(text.split(['\n', '\x0b', '\x0c', '\x1c', '\x1d', '\x1e', '\u{85}', '\u{2028}', '\u{2029}']));
    std::iter::from_fn(move || {
        let (number, mut line) = lines.next()?;
        let mut whole = String::new();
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

fn meaning(line: &str, is_constraint: bool) -> Result<RequirementLine, String> {
    let start = if line.starts_with('-') { 0 } else { line.find(" -").unwrap_or(line.len()) };
    let (package, options) = line.split_at(start);
    let mut words = words(options)?.into_iter();
    let mut hashes = Vec::new();
    let mut include = None;
    while let Some(word) = words.next() {
        let (option, attached) = match word.split_once('=') {
            Some((option, value)) if word.starts_with("--") => (option, Some(value)),
            _ if word.starts_with("--") => (word.as_str(), None),
            _ => word.split_at_checked(2).map_or((&*word, None), |(option, rest)| (option, Some(rest))),
        };

        let attached = attached.filter(|value| !value.is_empty()).map(str::to_owned);
        let value = || attached.or_else(|| words.next()).ok_or_else(|| format!("{option} needs a value"));
        match option {
            "--hash" => match value()? {
                hash if ["sha256:", "sha384:", "sha512:"].iter().any(|kind| hash.starts_with(kind)) => {
                    hashes.push(hash)
                }
                _ => return Err("a hash must begin with sha256:, sha384: or sha512:".to_owned()),
            },
            "-r" | "--requirement" | "-c" | "--constraint" if package.is_empty() && include.is_none() => {
                include = Some((value()?, matches!(option, "-c" | "--constraint")));
            }
            "-r" | "--requirement" | "-c" | "--constraint" => return Err(format!("{option} needs a line of its own")),
            // Wheels come first in any case.
            "--only-binary" => drop(value()?),
            "--require-hashes" if package.is_empty() => return Ok(RequirementLine::RequireHashes),
            "--prefer-binary" | "--require-hashes" => {}
            "-e" | "--editable" => return project(&value()?),
            _ if SOURCES.contains(&option) => {
                // Pipenv names the usual index.
                if !value().is_ok_and(|url| pip::is_pypi(&url)) {
                    let advice = "remove the line, and set the index on the device that downloads";
                    return Err(format!("a task cannot choose an index; {advice}"));
                }
            }
            _ => return Err(format!("the option {option} is not supported; remove it")),
        }
    }

    match include {
        Some((name, _)) if name.contains("://") => Err("download the file, and include it by its path".to_owned()),
        Some((name, are_constraints)) => Ok(RequirementLine::Include { name, are_constraints }),
        None if package.is_empty() && !hashes.is_empty() => {
            Err("the line before it must end with a backslash".to_owned())
        }
        None if package.is_empty() => Ok(RequirementLine::Nothing),
        None if package.starts_with('.') => project(package.trim()),
        None if package.contains("@ file:") => {
            Err(format!("{NAMES_ONLY}; `pip list --format=freeze` prints versions in place of such paths"))
        }
        None if is_constraint => {
            Ok(RequirementLine::Package { entry: [CONSTRAINT, &pip::constraint(package)?].concat(), hashes })
        }
        None => Ok(RequirementLine::Package { entry: [PIP, &pip::normalised(package)?].concat(), hashes }),
    }
}

/// Reads `PATH` or `PATH[EXTRA,EXTRA]`.
fn project(word: &str) -> Result<RequirementLine, String> {
    let (path, extras) = word.strip_suffix(']').and_then(|word| word.rsplit_once('[')).unwrap_or((word, ""));
    let path = path.strip_prefix("file:").unwrap_or(path);
    if path.contains(':') || is_file_name(path) {
        return Err(NAMES_ONLY.to_owned());
    }
    let extras = extras.split_terminator(',').map(|extra| extra.trim().to_owned()).collect();
    Ok(RequirementLine::Project { path: path.to_owned(), extras })
}

/// Splits options as Python's `shlex` does.
fn words(text: &str) -> Result<Vec<String>, String> {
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
    if quote.is_some() { Err("a quote is not closed".to_owned()) } else { Ok(words) }
}
