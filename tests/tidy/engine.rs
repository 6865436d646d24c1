//! The modules of the engine form layers, so that a reader can understand a feature from its own folder and those below it.

use crate::{complain, sources};
use std::collections::BTreeSet;

const ENGINE: &str = "node/daemon/engine/src/";

/// All modules of the engine, the lowest first. A module may use only those before it.
const ORDER: &str = "
    aliases handle operations
    start_error work_dirs stats examine forecast volumes software views secrets downloads permissions submit
    jobs stores schedules services membership checkpoints devices health notifications
    node
";

/// The modules that use later ones, each with the modules that it may use.
const UPWARD: [(&str, &str); 3] = [
    // The public `NodeHandle` holds the state of these features, and returns some of their types.
    (
        "handle",
        "devices downloads examine membership notifications operations permissions secrets software stats stores",
    ),
    // A volume goes where its service can run, and a restore returns its service or schedule to an earlier command.
    ("volumes", "schedules services"),
    // A service that is down because a device is offline reports that device instead of itself.
    ("services", "notifications"),
];

/// The files of the engine, each with the name of its top module.
fn engine_files() -> Vec<(String, String, String)> {
    let in_engine = |(name, text): (String, String)| {
        let module = first_word(name.strip_prefix(ENGINE)?).to_owned();
        (module != "lib").then_some((module, name, text))
    };
    sources().into_iter().filter_map(in_engine).collect()
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// The top modules that a file names outside its comments. A list such as `crate::{a, b}` yields an empty name.
fn used_modules<'a>(name: &str, text: &'a str) -> BTreeSet<&'a str> {
    let depth = name[ENGINE.len()..].split('/').count();
    let to_root = "super::".repeat(depth);
    // The tests inside a file are one level deeper.
    let (code, tests) = text.split_once("#[cfg(test)]\nmod tests {").unwrap_or((text, ""));

    let mut used = BTreeSet::new();
    for (part, prefix) in [(code, "crate::"), (code, to_root.as_str()), (tests, "crate::")] {
        for line in part.lines().filter(|line| !line.trim_start().starts_with("//")) {
            used.extend(line.split(prefix).skip(1).map(first_word));
        }
    }
    used
}

#[test]
fn a_module_of_the_engine_uses_only_those_below_it() {
    let rank = |module: &str| ORDER.split_whitespace().position(|other| other == module);
    let files = engine_files();
    let modules: BTreeSet<_> = files.iter().map(|(module, ..)| module.as_str()).collect();
    assert_eq!(modules, ORDER.split_whitespace().collect(), "ORDER must list the modules of the engine");

    let allowed: BTreeSet<_> =
        UPWARD.iter().flat_map(|(user, used)| used.split_whitespace().map(move |used| (*user, used))).collect();
    let mut unneeded = allowed.clone();
    let mut forbidden = Vec::new();
    for (module, name, text) in &files {
        for used in used_modules(name, text) {
            let edge = (module.as_str(), used);
            let is_below = rank(used).is_some() && rank(used) <= rank(module);
            if allowed.contains(&edge) {
                unneeded.remove(&edge);
            } else if !is_below {
                forbidden.push(format!("{name}: crate::{used}"));
            }
        }
    }

    complain("uses a later module of ORDER; move what it needs down, or let `node` pass it in", forbidden);
    complain("no longer needed in UPWARD", unneeded.iter().map(|(user, used)| format!("{user}: {used}")).collect());
}

/// A method of `ClusterOperations` can be called without an import, so it would hide a dependency from the test above.
#[test]
fn the_operations_of_a_feature_belong_to_its_own_type() {
    let extends = |line: &str| line.starts_with("impl") && line.contains(" ClusterOperations<");
    let files = engine_files().into_iter().filter(|(.., text)| text.lines().any(extends));
    let (allowed, misplaced): (Vec<_>, Vec<_>) = files.partition(|(module, ..)| module == "operations");

    assert!(!allowed.is_empty(), "the files were not understood");
    complain("add these methods to the feature's type", misplaced.into_iter().map(|(_, name, _)| name).collect());
}
