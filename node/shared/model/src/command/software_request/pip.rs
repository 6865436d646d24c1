//! Reads a requirement of PEP 508 without a URL: a name, extras, versions of PEP 440, and a marker.

use super::{NAMES_ONLY, is_file_name, split_name};
use rc_node_packages::pip_files::normalised_name;
use std::collections::BTreeSet;

/// The comparisons, each before those that it begins with.
const OPERATORS: [&str; 8] = ["===", "==", "~=", "!=", "<=", ">=", "<", ">"];

/// The variables of markers.
const VARIABLES: [&str; 12] = [
    "extra",
    "implementation_name",
    "implementation_version",
    "os_name",
    "platform_machine",
    "platform_python_implementation",
    "platform_release",
    "platform_system",
    "platform_version",
    "python_full_version",
    "python_version",
    "sys_platform",
];

/// Most parentheses that may be open in a marker.
const DEPTH_MAX: usize = 16;

/// The requirement with the names of PEP 503, sorted extras and versions, and spaces only in its marker.
pub fn normalised(text: &str) -> Result<String, String> {
    let (text, marker) = text.split_once(';').map_or((text, None), |(text, marker)| (text, Some(marker)));
    let (name, rest) = split_name(text.trim());
    if text.contains(['/', '\\', '@']) || name.starts_with('.') || is_file_name(name) {
        return Err(NAMES_ONLY.to_owned());
    }

    let mut written = canonical(name).ok_or("it must begin with the name of a package, as in pillow>=10")?;
    let mut rest = rest.trim_start();
    if let Some(list) = rest.strip_prefix('[') {
        let (list, after) = list.split_once(']').ok_or("the `]` after the extras is missing")?;
        if !list.trim().is_empty() {
            let extras: Option<BTreeSet<_>> = list.split(',').map(|extra| canonical(extra.trim())).collect();
            let extras = Vec::from_iter(extras.ok_or("extras must be names, separated by commas")?);
            written.extend(["[", &extras.join(","), "]"]);
        }
        rest = after.trim_start();
    }

    written += &versions(rest.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).unwrap_or(rest))?;
    if let Some(marker) = marker.filter(|marker| !marker.trim().is_empty()) {
        let example = "the marker after `;` is not valid; write e.g. python_version < \"3.12\"";
        written.extend(["; ", &normalised_marker(marker).ok_or(example)?]);
    }
    Ok(written)
}

/// As [`normalised`], for a line of a constraints file.
pub fn constraint(text: &str) -> Result<String, String> {
    let written = normalised(text)?;
    if split_name(&written).1.starts_with('[') {
        return Err("a constraint cannot have extras".to_owned());
    }
    Ok(written)
}

/// The one spelling of a name; `None` if it is not valid.
pub fn canonical(name: &str) -> Option<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric();
    (name.starts_with(is_plain) && name.ends_with(is_plain) && split_name(name).1.is_empty())
        .then(|| normalised_name(name))
}

/// Whether an index is the usual one, for which the owner's mirror stands.
pub fn is_pypi(url: &str) -> bool {
    ["https://pypi.org/simple", "https://pypi.python.org/simple"].contains(&url.trim_end_matches('/'))
}

/// Checks and sorts comparisons such as `>=1.2, <2`.
pub fn versions(text: &str) -> Result<String, String> {
    let mut comparisons = BTreeSet::new();
    let text = text.trim();
    for part in text.split_terminator(',').map(str::trim) {
        let Some((operator, version)) = OPERATORS.iter().find_map(|start| Some((*start, part.strip_prefix(start)?)))
        else {
            return Err(match part.strip_prefix('=') {
                Some(version) if version.starts_with(|c: char| c.is_ascii_digit()) => {
                    format!("`=` is not an operator for wheels; write =={version}")
                }
                _ => "versions follow an operator, as in ==1.2 or >=1.2,<2".to_owned(),
            });
        };

        let version = version.trim_start().to_ascii_lowercase();
        if !is_version(operator, &version) {
            return Err(format!("{version:?} is not a version that can follow {operator}"));
        }

        comparisons.insert(format!("{operator}{version}"));
    }

    Ok(Vec::from_iter(comparisons).join(","))
}

/// The text after a number at its start.
fn after_number(text: &str) -> Option<&str> {
    Some(text.trim_start_matches(|c: char| c.is_ascii_digit())).filter(|rest| rest.len() < text.len())
}

/// The text after a part of a version such as `.post1`, or all of it if it begins with none.
fn after_part<'a>(text: &'a str, words: &[&str]) -> &'a str {
    let separated = |text: &'a str| text.strip_prefix(['.', '_', '-']).unwrap_or(text);
    let Some(rest) = words.iter().find_map(|word| separated(text).strip_prefix(word)) else { return text };
    after_number(separated(rest)).unwrap_or(rest)
}

/// Whether PEP 440 allows a version in lower case after this operator.
fn is_version(operator: &str, version: &str) -> bool {
    if operator == "===" {
        return !version.is_empty() && version.chars().all(|c| c.is_ascii_alphanumeric() || "._-+!*".contains(c));
    }

    let is_match = matches!(operator, "==" | "!=");
    let version = version.strip_prefix('v').unwrap_or(version);
    let release = after_number(version).and_then(|rest| rest.strip_prefix('!')).unwrap_or(version);
    let Some(mut rest) = after_number(release) else { return false };
    if operator == "~=" && rest.strip_prefix('.').and_then(after_number).is_none() {
        return false;
    }

    while let Some(after) = rest.strip_prefix('.').and_then(after_number) {
        rest = after;
    }

    if rest == ".*" {
        return is_match;
    }

    let rest = after_part(rest, &["alpha", "beta", "preview", "pre", "rc", "a", "b", "c"]);
    let rest = rest.strip_prefix('-').and_then(after_number).unwrap_or_else(|| after_part(rest, &["post", "rev", "r"]));
    let rest = after_part(rest, &["dev"]);
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric());
    rest.is_empty() || is_match && rest.strip_prefix('+').is_some_and(|local| local.split(['.', '_', '-']).all(is_word))
}

/// The marker with single spaces and double quotes.
fn normalised_marker(marker: &str) -> Option<String> {
    let mut rest = marker.trim();
    let mut written = String::new();
    let mut depth = 0;
    loop {
        while let Some(after) = rest.strip_prefix('(')
            && depth < DEPTH_MAX
        {
            rest = after.trim_start();
            depth += 1;
            written.push('(');
        }

        let left = operand(&mut rest)?;
        let operator = comparison(&mut rest)?;
        let right = operand(&mut rest)?;
        written.extend([&left, " ", operator, " ", &right]);
        while let Some(after) = rest.strip_prefix(')') {
            (rest, depth) = (after.trim_start(), depth.checked_sub(1)?);
            written.push(')');
        }

        if rest.is_empty() {
            return (depth == 0).then_some(written);
        }

        written.extend([" ", Some(word(&mut rest)).filter(|word| ["and", "or"].contains(word))?, " "]);
    }
}

fn word<'a>(rest: &mut &'a str) -> &'a str {
    let (word, after) = split_name(rest);
    *rest = after.trim_start();
    word
}

fn comparison(rest: &mut &str) -> Option<&'static str> {
    if let Some(operator) = OPERATORS.into_iter().find(|operator| rest.starts_with(operator)) {
        *rest = rest[operator.len()..].trim_start();
        return Some(operator);
    }
    match word(rest) {
        "in" => Some("in"),
        "not" => (word(rest) == "in").then_some("not in"),
        _ => None,
    }
}

fn operand(rest: &mut &str) -> Option<String> {
    let Some(quote) = rest.chars().next().filter(|c| matches!(c, '"' | '\'')) else {
        // PEP 345 has dots in the names.
        let name = word(rest).replace('.', "_");
        let name = if name == "python_implementation" { "platform_python_implementation".to_owned() } else { name };
        return VARIABLES.contains(&name.as_str()).then_some(name);
    };
    let (text, after) = rest[1..].split_once(quote)?;
    *rest = after.trim_start();
    // The others mean something in a requirements file.
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || " ._-+*!,".contains(c)) && !text.contains(" -");
    is_plain.then(|| format!("\"{text}\""))
}
