//! Turns the long explanations of the tools into one sentence that names the package or the cause.

use std::path::Path;

use super::conda::name_of;
use crate::{SoftwareError, SoftwarePlatform};

const DETAIL_CHARS_MAX: usize = 200;

/// The only trace in micromamba's output of a server that fails for one platform.
const RETRY: &str = "Retrying in";
const FULL_DISK: [&str; 5] =
    ["No space left", "quota exceeded", "Failure writing output", "Failed writing received data", "Write failed"];
/// The most telling of these comes first.
const UNREACHABLE: [&str; 17] = [
    "certificate",
    "Could not resolve",
    "dns error",
    "Name or service not known",
    "Could not connect",
    "Connection refused",
    "unreachable",
    "Timeout was reached",
    "timed out",
    "401 Unauthorized",
    "403 Forbidden",
    "Download error",
    "Transfer finalized",
    "HTTP status",
    "HTTP error",
    "Failed to fetch",
    "Connection",
];

fn shortened(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match text.char_indices().nth(DETAIL_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Whether micromamba may lack a list of packages. It then goes on, and reports that a package does not exist.
pub(super) fn misses_list(said: &str, has_solution: bool) -> bool {
    ["not loaded!", "Unable to retrieve repodata"].iter().chain(&FULL_DISK).any(|words| said.contains(words))
        || (!has_solution && said.contains(RETRY))
}

pub(super) fn is_wrong_sum(said: &str) -> bool {
    said.contains("DO NOT MATCH THE HASHES")
}

/// A line of a tool for other devices to see. Of a URL only the file or the host stays: the rest may hold a password.
pub(super) fn detail(line: &str) -> String {
    let words = line.split_whitespace().map(|word| {
        let path = word.split(['?', '#']).next().unwrap_or(word);
        let last = path.trim_end_matches(['/', ']', ')', '`']).rsplit(['/', '@']).next();
        last.filter(|_| word.contains("://")).unwrap_or(word)
    });
    let words: Vec<_> = words.filter(|word| !["cause:", "error:", "ERROR:", "WARNING:"].contains(word)).collect();
    shortened(&words.join(" "))
}

/// A failure that is not the request's fault. `source` names the source and its host.
pub(super) fn of_tool(tool: &str, said: &str, source: &str, cache_dir: &Path) -> SoftwareError {
    let line_with = |words: &[&str]| words.iter().find_map(|word| said.lines().find(|line| line.contains(word)));
    if line_with(&FULL_DISK).is_some() {
        SoftwareError::disk_full(cache_dir)
    } else if is_wrong_sum(said) {
        let mut lines = said.lines().skip_while(|line| !is_wrong_sum(line)).skip(1);
        let wheel = lines.next().and_then(|line| line.split_whitespace().next()).unwrap_or("a wheel");
        SoftwareError::Failed(format!("the download of {wheel} does not have the SHA-256 sum of the lock"))
    } else if let Some(line) =
        line_with(&UNREACHABLE).or_else(|| line_with(&["No matching distribution", "not loaded!"]))
    {
        SoftwareError::Unreachable(format!("cannot get packages from {source}: {}", detail(line)))
    } else if said.contains(RETRY) {
        SoftwareError::Unreachable(format!("cannot get packages from {source}: the server fails"))
    } else if said.contains("Error when extracting") {
        SoftwareError::Failed("cannot unpack a package: its download is damaged, or the disk is full".to_owned())
    } else {
        let last = said.lines().rfind(|line| !line.trim().is_empty());
        let line = line_with(&["error", "Error", "ERROR"]).or(last).unwrap_or("it printed no reason");
        SoftwareError::Failed(format!("{tool} failed: {}", detail(line)))
    }
}

/// Explains the tree that micromamba prints when there is no solution. `None` if it failed for another reason.
pub(super) fn of_conda_solver(said: &str, platform: &SoftwarePlatform) -> Option<String> {
    if let Some(line) = said.lines().find(|line| line.contains("Error parsing") || line.contains("Invalid spec")) {
        return Some(format!("micromamba cannot read the request: {}", shortened(line)));
    }
    let (_, tree) = said.split_once("Could not solve for environment specs")?;
    // Each node is its depth, its requirement, and the remark on it.
    let nodes = tree.lines().filter_map(|line| {
        let (indent, node) = line.split_once("─ ")?;
        let ends = [" is ", " does not ", " would ", " cannot ", ", which", " with the "];
        let (spec, remark) = node.split_at(ends.iter().filter_map(|end| node.find(end)).min().unwrap_or(node.len()));
        let spec = spec.trim_end_matches(" *").trim_end_matches(" =*").replacen(' ', "", 1);
        Some((indent.chars().count(), shortened(&spec), remark))
    });
    let nodes: Vec<_> = nodes.collect();
    let top = nodes.iter().map(|node| node.0).min().unwrap_or_default();
    let requested = || nodes.iter().filter(|node| node.0 == top);
    let inner = |words: &str| nodes.iter().rfind(|node| node.0 > top && node.2.contains(words)).map(|node| &node.1);
    let list = |specs: Vec<&str>| shortened(&specs.join(" and "));

    let absent: Vec<_> = requested().filter(|node| node.2.contains("does not exist")).map(|node| &*node.1).collect();
    if !absent.is_empty() {
        let kind = if absent.iter().all(|spec| name_of(spec) == *spec) { "package" } else { "version" };
        return Some(format!("conda-forge has no {kind} {} for {}", list(absent), platform.name()));
    }
    let specs = list(requested().map(|node| &*node.1).collect());
    Some(match (inner("conflicts with"), inner("missing on the system"), inner("does not exist")) {
        (Some(over), ..) if requested().count() > 1 => format!("{specs} conflict over {over}"),
        (_, Some(needed), _) => format!("{specs} needs {}, which {platform} lacks", needed.trim_start_matches('_')),
        _ if requested().count() > 1 => format!("{specs} conflict"),
        (.., Some(needed)) => format!("{specs} needs {needed}, which conda-forge lacks for {}", platform.name()),
        _ => format!("conda-forge has no solution for {}: {specs}", platform.name()),
    })
}

/// The names that conda-forge lacks in any version, if this reason of a source of any release says so.
pub fn absent_from_conda(why: &str) -> Vec<String> {
    let names = why.strip_prefix("conda-forge has no package ").and_then(|rest| rest.rsplit_once(" for "));
    names.into_iter().flat_map(|(names, _)| names.split(" and ")).map(str::to_owned).collect()
}

/// The reason why uv found no wheels.
#[derive(Clone, Debug)]
pub(super) enum WheelProblem {
    /// The project does not exist for any Python.
    Unknown(String),
    /// [`of_uv`] gives the name of the project, which its caller makes into a sentence.
    NoWheel(String),
    Conflict(String),
    /// A file is not the one that the request means.
    Hash(String),
}

impl From<WheelProblem> for SoftwareError {
    fn from(problem: WheelProblem) -> Self {
        let (WheelProblem::Unknown(why)
        | WheelProblem::NoWheel(why)
        | WheelProblem::Conflict(why)
        | WheelProblem::Hash(why)) = problem;
        Self::Unsolvable(why)
    }
}

/// The name and the version of the source package whose metadata uv could not get without building it.
pub(super) fn unbuilt_release(said: &str) -> Option<(String, String)> {
    let (_, rest) =
        said.split_once("Failed to build `").or_else(|| said.split_once("Failed to download and build `"))?;
    let (name, version) = rest.split('`').next()?.split_once("==")?;
    Some((name.to_owned(), version.to_owned()))
}

/// Explains why uv found no solution. `None` if it failed for another reason.
pub(super) fn of_uv(said: &str) -> Option<WheelProblem> {
    let text = said.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((_, rest)) = text.split_once("Couldn't parse requirement") {
        let why = rest.split_once("cause: ").map_or(rest, |(_, why)| why);
        return Some(WheelProblem::Unknown(format!("uv cannot read the request: {}", shortened(why))));
    }
    // An index that refuses the request seems to have no projects.
    if text.contains("could not be queried") || text.contains("403 Forbidden") {
        return None;
    }

    let (_, proof) = text.split_once("No solution found")?;
    let proof = proof.split_once("Because ").map_or(proof, |(_, rest)| rest);
    let word_before = |words: &str| Some(shortened(proof.split_once(words)?.0.rsplit(' ').next()?));
    let word_after = |words: &str| Some(shortened(proof.split_once(words)?.1.split([' ', '`']).next()?));
    if let Some(project) = word_before(" was not found in the package registry") {
        return Some(WheelProblem::Unknown(format!("the wheel index has no project {project}")));
    }

    let hints = ["Wheels are required for `", "found wheels for `", "Wheels are available for `"];
    let lacking = hints.into_iter().find_map(word_after).or_else(|| word_before(" has no wheels"));
    if let Some(project) = lacking {
        return Some(WheelProblem::NoWheel(name_of(&project).to_owned()));
    }

    let first = proof.split(", we can conclude").next().unwrap_or(proof);
    let mut required: Vec<_> = Vec::new();
    for rest in proof.split("you require ").skip(1) {
        let spec = rest.split(' ').next().unwrap_or_default().trim_end_matches([',', '.']);
        // uv also says this of its own conclusions.
        if !required.contains(&spec) && !proof.contains(&format!("conclude that you require {spec}")) {
            required.push(spec);
        }
    }

    let specs = shortened(&required.iter().map(|spec| format!("pip:{spec}")).collect::<Vec<_>>().join(" and "));
    let verdict = if required.len() > 1 { "conflict" } else { "cannot be satisfied" };
    Some(WheelProblem::Conflict(format!("{specs} {verdict}: {}", shortened(first))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_of_a_url_is_passed_on() {
        let line = "error: http://ann:pw@proxy:3128 refuses https://host/t/pw/a.conda?token=pw/pw";
        assert_eq!(detail(line), "proxy:3128 refuses a.conda");
    }
}
