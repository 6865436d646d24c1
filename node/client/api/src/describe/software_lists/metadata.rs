//! Reads the header of a script (PEP 723), and the fields that it shares with `pyproject.toml`.

use super::ListedSoftware;
use rc_node_model::software_request::{CONSTRAINT, InvalidSoftware, PIP, conda, pip};
use std::path::Path;
use toml::{Table, Value};

/// The last line of a block, and the beginning of its first one.
const FENCE: &str = "# ///";

/// The settings of uv that choose a source. Without them, a package of the same name would come from PyPI.
const UV_SOURCES: [&str; 4] = ["index", "index-url", "extra-index-url", "find-links"];
/// Its settings that choose versions, and count only through a lock file.
const UV_VERSIONS: [&str; 4] = ["resolution", "prerelease", "exclude-newer-package", "dependency-metadata"];

/// The packages of a script, whose lines end with `\n`.
pub(super) fn of_script(path: &Path, text: &str) -> Result<ListedSoftware, String> {
    let name = path.display();
    match &script_blocks(text)[..] {
        [] => {
            let is_meant = |line: &str| line.chars().filter(|c| !c.is_whitespace()).eq("#///script".chars());
            let rule =
                "its first line must be `# /// script`, its last `# ///`, and those between must begin with `# `";
            let notice = |at: usize| format!("{name}:{}: the header is ignored: {rule}", at + 1);
            let notices = text.lines().position(is_meant).map(notice).into_iter().collect();
            Ok(ListedSoftware { notices, ..ListedSoftware::default() })
        }
        [(number, content)] => {
            let header = table(path, content, *number)?;
            let place = format!("{name}:{number}");
            if find(&header, "tool.uv.sources").is_some() {
                return Err(chooses_source(&place, "sources"));
            }
            let mut listed = settings(&header, header.get("requires-python"), &place)?;
            listed
                .entries
                .extend(requirements_at(header.get("dependencies"), &place)?.iter().map(|it| [PIP, it].concat()));
            Ok(listed)
        }
        [_, (number, _), ..] => Err(format!("{name}:{number}: the script has a second header")),
    }
}

/// The blocks of the type `script`, each with the number of its first line, as the expression in PEP 723 finds them.
fn script_blocks(text: &str) -> Vec<(usize, String)> {
    let is_type = |word: &&str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let mut blocks = Vec::new();
    let mut lines = (1..).zip(text.split('\n'));
    while let Some((number, line)) = lines.next() {
        let Some(kind) = line.strip_prefix(FENCE).and_then(|rest| rest.strip_prefix(' ')).filter(is_type) else {
            continue;
        };
        // A block ends at the last fence of these comments, so no other one can begin in them.
        let comments = lines.by_ref().map_while(|(_, line)| line.strip_prefix("# ").or((line == "#").then_some("")));
        let comments: Vec<_> = comments.collect();
        if let Some(end @ 1..) = comments.iter().rposition(|line| *line == "///")
            && kind == "script"
        {
            blocks.push((number, comments[..end].join("\n")));
        }
    }
    blocks
}

/// Reads TOML that follows this many lines of its file.
pub(super) fn table(path: &Path, text: &str, lines_before: usize) -> Result<Table, String> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = lines_before + 1 + before.filter(|byte| *byte == b'\n').count();
        format!("{}:{line}: this is not TOML: {}", path.display(), error.message())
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

fn wrong(place: &str, text: &str, why: &str) -> String {
    format!("{place}: {}", InvalidSoftware::of_entry(text, why))
}

fn chooses_source(place: &str, key: &str) -> String {
    format!("{place}: a task cannot choose where packages come from; remove `tool.uv.{key}`")
}

/// The normalised requirements of a list.
pub(super) fn requirements_at(list: Option<&Value>, place: &str) -> Result<Vec<String>, String> {
    let texts = texts_at(list);
    if list.is_some_and(|list| list.as_array().map(Vec::len) != Some(texts.len())) {
        return Err(format!("{place}: dependencies must be a list of strings"));
    }
    texts.iter().map(|text| pip::normalised(text).map_err(|why| wrong(place, text, &why))).collect()
}

/// The entry for a value of `requires-python`.
pub(super) fn python_entry(versions: Option<&Value>, place: &str) -> Result<Option<String>, String> {
    let Some(versions) = versions else { return Ok(None) };
    let text = versions.as_str().ok_or_else(|| format!("{place}: `requires-python` must be a string"))?;
    // Conda has the operators of PEP 440, except for `===`.
    let entry = pip::versions(text).and_then(|all| conda::normalised(&format!("python{}", all.replace("===", "=="))));
    entry.map(Some).map_err(|why| wrong(place, text, &why))
}

/// Reads the version of Python, and the settings of uv.
pub(super) fn settings(whole: &Table, python: Option<&Value>, place: &str) -> Result<ListedSoftware, String> {
    let uv = |key: &str| find(whole, "tool.uv")?.get(key);
    // An explicit index serves only the packages that name it.
    let is_harmless = |index: &Value| {
        index.get("explicit") == Some(&true.into())
            || index.get("url").unwrap_or(index).as_str().is_some_and(pip::is_pypi)
    };
    let is_set =
        |value: &Value| !value.as_array().map_or_else(|| is_harmless(value), |all| all.iter().all(is_harmless));
    if let Some(key) = UV_SOURCES.into_iter().find(|key| uv(key).is_some_and(is_set)) {
        return Err(chooses_source(place, key));
    }

    let mut listed = ListedSoftware::default();
    let ignored = UV_VERSIONS.into_iter().filter(|key| uv(key).is_some());
    listed
        .notices
        .extend(ignored.map(|key| format!("{place}: `tool.uv.{key}` counts only as far as a lock file has used it")));
    listed.entries.extend(python_entry(python, place)?);
    listed
        .entries
        .extend(requirements_at(uv("constraint-dependencies"), place)?.iter().map(|it| [CONSTRAINT, it].concat()));

    let excluded = requirements_at(uv("exclude-dependencies"), place)?;
    listed.files.overrides = requirements_at(uv("override-dependencies"), place)?;
    listed.files.overrides.extend(excluded.iter().map(|name| format!("{name}; os_name == \"none\"")));
    listed.files.exclude_newer = uv("exclude-newer").and_then(Value::as_str).map(str::to_owned);
    Ok(listed)
}
