//! Reads `dependencies` and `requires-python` from the header of a script (PEP 723), and from `pyproject.toml` (PEP 621).

use super::files::ListedSoftware;
use super::{InvalidSoftware, PIP, conda, pip};
use std::path::Path;
use toml::{Table, Value};

/// The last line of a block, and the beginning of its first one.
const FENCE: &str = "# ///";

/// The settings of uv that choose a source. Without them, a package of the same name would come from PyPI.
const UV_SOURCES: [&str; 5] = ["sources", "index", "index-url", "extra-index-url", "find-links"];
/// Its settings that choose versions.
const UV_VERSIONS: [&str; 3] = ["exclude-newer", "override-dependencies", "constraint-dependencies"];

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
            Ok(ListedSoftware { entries: Vec::new(), notices })
        }
        [(number, content)] => {
            let header = table(path, content, *number)?;
            listed(&header, &header, &format!("{name}:{number}"))
        }
        [_, (number, _), ..] => Err(format!("{name}:{number}: the script has a second header")),
    }
}

/// The packages that a project depends on, without its optional ones.
pub(super) fn of_project(path: &Path, text: &str) -> Result<ListedSoftware, String> {
    let whole = table(path, text, 0)?;
    let is_dynamic = |project: &Table| {
        project.get("dynamic").and_then(Value::as_array).is_some_and(|names| names.contains(&"dependencies".into()))
    };
    let has_poetry = whole.get("tool").and_then(|tool| tool.get("poetry")?.get("dependencies")).is_some();
    match whole.get("project").and_then(Value::as_table) {
        Some(project) if project.contains_key("dependencies") || !(is_dynamic(project) || has_poetry) => {
            listed(project, &whole, &path.display().to_string())
        }
        _ => Err(format!("{} has no `dependencies` in [project]; export a requirements file", path.display())),
    }
}

/// The blocks of the type `script`, each with the number of its first line, as the expression in PEP 723 finds them.
fn script_blocks(text: &str) -> Vec<(usize, String)> {
    let is_type = |word: &&str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let (mut blocks, mut lines) = (Vec::new(), (1..).zip(text.split('\n')));
    while let Some((number, line)) = lines.next() {
        let Some(kind) = line.strip_prefix(FENCE).and_then(|rest| rest.strip_prefix(' ')).filter(is_type) else {
            continue;
        };
        // A block ends at the last fence of these comments, so no other one can begin in them.
        let comments = lines.by_ref().map_while(|(_, line)| line.strip_prefix("# ").or((line == "#").then_some("")));
        let comments: Vec<_> = comments.collect();
        if let Some(end @ 1..) = comments.iter().rposition(|line| *line == "///").filter(|_| kind == "script") {
            blocks.push((number, comments[..end].join("\n")));
        }
    }
    blocks
}

/// Reads TOML that follows this many lines of its file.
fn table(path: &Path, text: &str, lines_before: usize) -> Result<Table, String> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = lines_before + 1 + before.filter(|byte| *byte == b'\n').count();
        format!("{}:{line}: this is not TOML: {}", path.display(), error.message())
    })
}

/// Reads the two fields of `project`; `whole` has the settings of tools.
fn listed(project: &Table, whole: &Table, place: &str) -> Result<ListedSoftware, String> {
    let wrong = |text: &str, why: &str| format!("{place}: {}", InvalidSoftware::of_entry(text, why));
    let has_uv = |key: &&str| whole.get("tool").and_then(|tool| tool.get("uv")?.get(*key)).is_some();
    if let Some(key) = UV_SOURCES.into_iter().find(has_uv) {
        return Err(format!("{place}: a task cannot choose where packages come from; remove `tool.uv.{key}`"));
    }
    let ignored = UV_VERSIONS.into_iter().filter(has_uv).map(|key| format!("{place}: `tool.uv.{key}` is ignored"));
    let mut listed = ListedSoftware { entries: Vec::new(), notices: ignored.collect() };
    if let Some(versions) = project.get("requires-python") {
        let text = versions.as_str().ok_or_else(|| format!("{place}: `requires-python` must be a string"))?;
        // Conda has the operators of PEP 440, except for `===`.
        let entry =
            pip::versions(text).and_then(|all| conda::normalised(&format!("python{}", all.replace("===", "=="))));
        listed.entries.push(entry.map_err(|why| wrong(text, &why))?);
    }
    let no_list = || format!("{place}: `dependencies` must be a list of strings");
    let dependencies = project.get("dependencies").map(|list| list.as_array().ok_or_else(no_list)).transpose()?;
    for dependency in dependencies.into_iter().flatten() {
        let text = dependency.as_str().ok_or_else(no_list)?;
        listed.entries.push([PIP, &pip::normalised(text).map_err(|why| wrong(text, &why))?].concat());
    }
    Ok(listed)
}
