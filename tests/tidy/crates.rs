//! The rules for the crates below `node/`. The compiler checks the imports; these tests check the manifests.

use super::{complain, root, sources};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

/// The dependencies in the manifest of each crate, by its directory below `node/`.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(root().join("node")).expect("a readable directory").flatten() {
        let Ok(manifest) = fs::read_to_string(entry.path().join("Cargo.toml")) else { continue };
        let lines = manifest.lines().filter(|line| line.contains("workspace = true"));
        let names = lines.filter_map(|line| line.split(['.', ' ']).next());
        let names = names.map(|name| name.trim_start_matches("rc-node-").to_owned());
        all.insert(entry.file_name().to_string_lossy().into_owned(), names.collect());
    }
    all
}

#[test]
fn crates_depend_only_on_those_they_may() {
    let all = dependencies();
    let only_used_by: [(&str, &[&str]); _] = [
        ("cli", &[]),
        ("server", &[]),
        ("doctor", &["cli"]),
        ("map", &["cli", "sweep"]),
        ("sweep", &["cli"]),
        ("mcp", &["cli"]),
        ("engine", &["server"]),
        ("runner", &["engine", "server"]),
        ("monty", &["runner"]),
        ("wasmi", &["runner"]),
        ("axum", &["model", "server"]),
    ];
    assert!(all["runner"].contains("wasmi") && all["server"].contains("engine"), "the manifests were not read");
    let mut wrong = Vec::new();
    for (used, allowed) in only_used_by {
        let users = all.iter().filter(|(name, uses)| uses.contains(used) && !allowed.contains(&name.as_str()));
        wrong.extend(users.map(|(name, _)| format!("{name} depends on {used}")));
    }
    complain("forbidden dependencies", wrong);
}

#[test]
fn only_the_sandbox_may_have_unsafe_code() {
    let may_have = |(name, text): &(String, String)| {
        let is_library = name.ends_with("/src/lib.rs") && name != "node/sandbox/src/lib.rs";
        (is_library && !text.contains("#![forbid(unsafe_code)]")).then(|| name.clone())
    };
    complain("without `#![forbid(unsafe_code)]`", sources().iter().filter_map(may_have).collect());
    let has = |(name, text): &(String, String)| {
        let there = name.starts_with("node/sandbox/") || name == "tests/tidy/crates.rs";
        (!there && ["unsafe {", "unsafe fn", "unsafe impl"].iter().any(|code| text.contains(code)))
            .then(|| name.clone())
    };
    complain("unsafe code", sources().iter().filter_map(has).collect());
}
