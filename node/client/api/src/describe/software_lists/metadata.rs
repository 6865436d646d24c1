//! Reads the header of a script (PEP 723), and the fields that it shares with `pyproject.toml`.

use super::{ListError, ListedSoftware};
use rc_node_model::command::software_request::{CONSTRAINT, PIP, conda, pip};
use std::path::Path;
use toml::{Table, Value};

/// The last line of a block, and the beginning of its first one.
const FENCE: &str = "# ///";

/// The settings of uv that choose a source. They are refused, because ignoring them would install a package of the same
/// name from PyPI.
const UV_SOURCES: [&str; 4] = ["index", "index-url", "extra-index-url", "find-links"];
/// The settings of uv that choose versions, and count only through a lock file.
const UV_VERSIONS: [&str; 4] = ["resolution", "prerelease", "exclude-newer-package", "dependency-metadata"];

/// The packages of a script, whose lines end with `\n`.
pub(super) fn of_script(path: &Path, text: &str) -> Result<ListedSoftware, ListError> {
    let blocks = script_blocks(text);
    let block = match &blocks[..] {
        [] => {
            let notices = Vec::from_iter(malformed_header_notice(path, text));
            return Ok(ListedSoftware { notices, ..ListedSoftware::default() });
        }
        [block] => block,
        [_, second, ..] => return Err(ListError::SecondHeader { path: path.to_owned(), line: second.line }),
    };

    let header = table(path, &block.content, block.line)?;
    let place = format!("{}:{}", path.display(), block.line);
    if find(&header, "tool.uv.sources").is_some() {
        return Err(ListError::ChoosesSource { place, key: "sources".to_owned() });
    }

    let mut listed = settings(&header, header.get("requires-python"), &place)?;
    let dependencies = requirements_at(header.get("dependencies"), &place)?;
    listed.entries.extend(dependencies.iter().map(|requirement| [PIP, requirement].concat()));
    Ok(listed)
}

/// The notice for a script without a valid header, if one of its lines looks like the beginning of one.
fn malformed_header_notice(path: &Path, text: &str) -> Option<String> {
    let is_beginning = |line: &str| line.chars().filter(|c| !c.is_whitespace()).eq("#///script".chars());
    let line = text.lines().position(is_beginning)? + 1;
    let rule = "its first line must be `# /// script`, its last `# ///`, and those between must begin with `# `";
    Some(format!("{}:{line}: the header is ignored: {rule}", path.display()))
}

/// A comment block of the type `script`.
struct ScriptBlock {
    /// The number of its first line, from 1.
    line: usize,
    /// The TOML between its fences.
    content: String,
}

/// The blocks of the type `script`, as the regular expression in PEP 723 finds them.
fn script_blocks(text: &str) -> Vec<ScriptBlock> {
    let is_type = |word: &&str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let mut blocks = Vec::new();
    let mut lines = (1..).zip(text.split('\n'));
    while let Some((number, line)) = lines.next() {
        let Some(kind) = line.strip_prefix(FENCE).and_then(|rest| rest.strip_prefix(' ')).filter(is_type) else {
            continue;
        };
        // The block ends at the last fence in this run of comment lines. So the whole run is consumed, and no other
        // block can begin in it.
        let comments = lines.by_ref().map_while(|(_, line)| line.strip_prefix("# ").or((line == "#").then_some("")));
        let comments: Vec<_> = comments.collect();
        // The comments have lost their `# `, so a fence is `///`. A block needs at least one line before that fence.
        if let Some(end @ 1..) = comments.iter().rposition(|line| *line == "///")
            && kind == "script"
        {
            blocks.push(ScriptBlock { line: number, content: comments[..end].join("\n") });
        }
    }
    blocks
}

/// Reads TOML that follows this many lines of its file.
pub(super) fn table(path: &Path, text: &str, lines_before: usize) -> Result<Table, ListError> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = lines_before + 1 + before.filter(|byte| *byte == b'\n').count();
        ListError::NotToml { path: path.to_owned(), line, message: error.message().to_owned() }
    })
}

/// The value at a key with dots.
pub(super) fn find<'a>(table: &'a Table, key: &str) -> Option<&'a Value> {
    let mut names = key.split('.');
    let first = table.get(names.next()?)?;
    names.try_fold(first, |value, name| value.get(name))
}

/// The strings of a list.
pub(super) fn texts_at(list: Option<&Value>) -> Vec<String> {
    list.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// The normalised requirements of a list.
pub(super) fn requirements_at(list: Option<&Value>, place: &str) -> Result<Vec<String>, ListError> {
    let texts = texts_at(list);
    if list.is_some_and(|list| list.as_array().map(Vec::len) != Some(texts.len())) {
        return Err(ListError::DependenciesNotStrings { place: place.to_owned() });
    }
    texts.iter().map(|text| pip::normalised(text).map_err(|why| ListError::invalid_entry(place, text, &why))).collect()
}

/// The entry for a value of `requires-python`.
pub(super) fn python_entry(versions: Option<&Value>, place: &str) -> Result<Option<String>, ListError> {
    let Some(versions) = versions else { return Ok(None) };
    let text = versions.as_str().ok_or_else(|| ListError::PythonNotString { place: place.to_owned() })?;
    // Conda has the operators of PEP 440, except for `===`.
    let entry = pip::versions(text).and_then(|all| conda::normalised(&format!("python{}", all.replace("===", "=="))));
    entry.map(Some).map_err(|why| ListError::invalid_entry(place, text, &why))
}

/// Whether an index leaves the source of packages alone: it is PyPI, or it is explicit and so serves only the packages
/// that name it.
fn is_harmless_index(index: &Value) -> bool {
    index.get("explicit") == Some(&true.into()) || index.get("url").unwrap_or(index).as_str().is_some_and(pip::is_pypi)
}

/// Whether the value of one of [`UV_SOURCES`], which is an index or a list of them, chooses another source than PyPI.
fn chooses_source(value: &Value) -> bool {
    match value.as_array() {
        Some(indexes) => !indexes.iter().all(is_harmless_index),
        None => !is_harmless_index(value),
    }
}

/// Reads the version of Python, and the settings of uv.
pub(super) fn settings(whole: &Table, python: Option<&Value>, place: &str) -> Result<ListedSoftware, ListError> {
    let uv = |key: &str| find(whole, "tool.uv")?.get(key);
    if let Some(key) = UV_SOURCES.into_iter().find(|key| uv(key).is_some_and(chooses_source)) {
        return Err(ListError::ChoosesSource { place: place.to_owned(), key: key.to_owned() });
    }

    let mut listed = ListedSoftware::default();
    for key in UV_VERSIONS.into_iter().filter(|key| uv(key).is_some()) {
        listed.notices.push(format!("{place}: `tool.uv.{key}` counts only as far as a lock file has used it"));
    }

    listed.entries.extend(python_entry(python, place)?);
    let constraints = requirements_at(uv("constraint-dependencies"), place)?;
    listed.entries.extend(constraints.iter().map(|constraint| [CONSTRAINT, constraint].concat()));

    let excluded = requirements_at(uv("exclude-dependencies"), place)?;
    listed.files.overrides = requirements_at(uv("override-dependencies"), place)?;
    // An override with a marker that is never true removes the package.
    listed.files.overrides.extend(excluded.iter().map(|name| format!("{name}; os_name == \"none\"")));
    listed.files.exclude_newer = uv("exclude-newer").and_then(Value::as_str).map(str::to_owned);
    Ok(listed)
}
