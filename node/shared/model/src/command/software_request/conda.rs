//! Reads a package of conda-forge: a name, and optionally versions and a build, as `conda install` takes them.

use super::{NAMES_ONLY, is_file_name, split_name};

/// The characters of comparisons.
const OPERATORS: [char; 5] = ['=', '<', '>', '!', '~'];

/// The entry in lower case and without spaces.
pub fn normalised(entry: &str) -> Result<String, String> {
    let entry = entry.strip_prefix("conda-forge::").unwrap_or(entry);
    let (name, rest) = split_name(entry);
    let rest = rest.trim_start();
    if entry.starts_with('@') {
        return Err("only the flag --with reads a file; here, list its packages as pip:NAME".to_owned());
    }
    if entry.contains("::") {
        return Err("the only channel is conda-forge".to_owned());
    }
    if is_file_name(entry.rsplit(['/', '\\']).next().unwrap_or(entry)) && !entry.contains("://") {
        return Err(format!("this is the name of a file; for a requirements file, write --with @{entry}"));
    }
    if ["/", "./", "../", "~/"].iter().any(|start| entry.starts_with(start)) {
        return Err(format!("{NAMES_ONLY}; for a program of this device, write --with local:{entry}"));
    }
    if entry.contains(['/', '\\']) {
        return Err(NAMES_ONLY.to_owned());
    }
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_') || is_file_name(name) {
        return Err("it must begin with the name of a package, as in ffmpeg, python=3.13 or pip:pillow".to_owned());
    }

    match rest.chars().next() {
        None => Ok(name.to_ascii_lowercase()),
        Some(first) if OPERATORS.contains(&first) => match versions(rest) {
            Some(versions) => Ok(name.to_ascii_lowercase() + &versions),
            None => Err(format!("the version is not valid; write e.g. {name}=1.2 or {name}>=1.2,<2")),
        },
        Some('[' | ';') => Err(format!("extras and markers are for wheels; write pip:{entry}")),
        Some(':') => Err("the prefixes are local:, apt:, pip:, npm: and image:; conda-forge has none".to_owned()),
        Some('+') => Err(format!("conda-forge has no names with a plus; for Debian's package, write apt:{entry}")),
        Some('@' | '0'..='9') => Err(format!("a version follows `=`, as in {name}=1.2")),
        Some(_) => Err("each package needs an entry of its own: --with A --with B".to_owned()),
    }
}

/// Checks comparisons that `,` and `|` join, and a build after a further `=`.
fn versions(text: &str) -> Option<String> {
    let is_word =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "._*+!".contains(c));
    let mut written = String::new();
    let mut has_build = false;
    for part in text.split_inclusive([',', '|']) {
        let (comparison, joint) = part.split_at(part.strip_suffix([',', '|']).unwrap_or(part).len());
        let comparison = comparison.trim();
        let rest = comparison.trim_start_matches(OPERATORS);
        let operator = &comparison[..comparison.len() - rest.len()];
        let rest = rest.trim_start();
        let (version, build) = rest.split_once('=').map_or((rest, None), |(version, build)| (version, Some(build)));
        let is_operator = ["", "=", "==", "!=", "<", "<=", ">", ">=", "~="].contains(&operator);

        // Without an operator, a word is more likely the next package.
        let is_version =
            is_word(version) && (!operator.is_empty() || version.starts_with(|c: char| c.is_ascii_digit()));
        if has_build || !is_operator || !is_version || !build.is_none_or(is_word) {
            return None;
        }

        has_build = build.is_some();
        written.extend([operator, rest, joint]);
    }

    (!written.ends_with([',', '|'])).then_some(written)
}
