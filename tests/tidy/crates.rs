//! The rules for the crates. The compiler checks the imports; these tests check the manifests.

use super::{complain, root, sources};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

/// Each crate with all crates of the workspace, and all [`CONFINED`] libraries, that it may use outside its tests.
/// `node/docs/contributing/code-map.md` gives the reasons.
///
/// `guess` is only for the crates that describe, place or run a command: cli, client, table, model, engine and runner.
const ALLOWED: &str = "
    bench:      client config model node p2p rig runner sandbox scheduler sim
    node:       base cli client config driver engine handler model p2p pages runner sandbox scheduler server store
                telemetry
    autostart:  base sandbox scheduler
    base:       p2p scheduler
    checkpoint: base sandbox scheduler store streams tree
    cli:        autostart base client config device doctor guess manual map mcp model outcome p2p packages sandbox
                scheduler software store streams supply table terminal tree undo workdirs
    client:     base guess model packages scheduler streams tree undo
    config:     base device handler model p2p scheduler store
    device:     base model p2p sandbox scheduler store streams
    doctor:     base device model p2p scheduler
    driver:     base device guess handler model p2p runner sandbox scheduler store streams telemetry
    engine:     base checkpoint config device driver guess handler model notify p2p packages runner sandbox
                scheduler secrets serve software store streams telemetry terminal tree view volumes workdirs
    guess:      base
    handler:    base model scheduler store
    manual:
    map:        base client model outcome sandbox scheduler tree
    mcp:        base
    model:      axum base guess p2p packages scheduler
    notify:     base model scheduler streams
    outcome:    base client model scheduler table tree
    packages:   base
    pages:      manual
    runner:     base checkpoint device guess handler model monty packages sandbox scheduler secrets serve software
                store streams terminal tree view volumes wasmi workdirs
    sandbox:    base
    secrets:    base device p2p scheduler
    serve:      base handler model p2p sandbox scheduler streams
    server:     axum base checkpoint config device driver engine manual model scheduler store streams telemetry tree
                workdirs
    software:   base packages sandbox
    store:      base scheduler streams
    streams:    base p2p scheduler
    supply:
    table:      base client guess
    telemetry:  base config model runner scheduler store streams
    terminal:   base sandbox scheduler streams
    tree:       base scheduler store
    undo:       base
    view:       base model sandbox scheduler streams
    volumes:    base checkpoint model sandbox scheduler store streams
    workdirs:   base model sandbox scheduler streams undo
    worker:
    p2p:        membership
    membership:
    scheduler:
    rig:
    sim:        membership scheduler
    test-features: axum monty wasmi
";

/// The interpreters and the web framework.
const CONFINED: [&str; 3] = ["axum", "monty", "wasmi"];

fn short_name(package: &str) -> &str {
    package.trim_start_matches("rc-node-").trim_start_matches("rc-")
}

fn allowed_edges() -> BTreeSet<String> {
    let mut edges = BTreeSet::new();
    let mut user = "";
    for word in ALLOWED.split_whitespace() {
        match word.strip_suffix(':') {
            Some(name) => user = name,
            None => drop(edges.insert(format!("{user} uses {word}"))),
        }
    }
    edges
}

fn declared_edges() -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]).current_dir(root());
    let metadata: Value = serde_json::from_slice(&cargo.output().expect("cargo starts").stdout).expect("JSON");

    let mut edges = BTreeSet::new();
    for package in metadata["packages"].as_array().expect("a list") {
        for dependency in package["dependencies"].as_array().expect("a list") {
            let [user, used] = [package, dependency].map(|it| it["name"].as_str().expect("a name"));
            if dependency["kind"] != "dev" && (dependency["path"].is_string() || CONFINED.contains(&used)) {
                edges.insert(format!("{} uses {}", short_name(user), short_name(used)));
            }
        }
    }
    edges
}

#[test]
fn crates_depend_only_on_those_they_may() {
    let allowed = allowed_edges();
    let declared = declared_edges();
    complain("forbidden dependencies", declared.difference(&allowed).cloned().collect());
    complain("no longer needed in ALLOWED", allowed.difference(&declared).cloned().collect());
}

#[test]
fn a_crate_uses_only_its_own_folder_and_those_below() {
    let folder = |name: &str| {
        let name = if name == "client" { "api" } else { name };
        ["client", "daemon", "features", "shared"]
            .into_iter()
            .find(|dir| root().join("node").join(dir).join(name).exists())
    };
    let is_forbidden = |edge: &String| {
        let (user, used) = edge.split_once(" uses ").expect("an edge");
        match (folder(user), folder(used)) {
            (None, _) | (_, None | Some("shared")) | (Some("client" | "daemon"), Some("features")) => false,
            (user, used) => user != used,
        }
    };
    complain("against the order of the folders", declared_edges().into_iter().filter(is_forbidden).collect());
}

#[test]
fn every_guess_is_listed() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).expect(path);
    let overview = read("node/shared/guess/src/lib.rs");
    let rows = Vec::from_iter(overview.lines().filter(|line| line.starts_with("//! | [")));

    let mut unlisted = Vec::new();
    for parent in ["errors", "words"] {
        let text = read(&format!("node/shared/guess/src/{parent}.rs"));
        let modules = text.lines().filter_map(|line| line.strip_prefix("pub mod ")?.strip_suffix(';'));
        let links = modules.map(|module| format!("[`{parent}::{module}`]"));
        unlisted.extend(links.filter(|link| !rows.iter().any(|row| row.contains(link))));
    }
    complain("has no row in node/shared/guess/src/lib.rs", unlisted);
}

#[test]
fn only_the_sandbox_may_have_unsafe_code() {
    let may_have = |(name, text): &(String, String)| {
        let is_library = name.ends_with("/lib.rs") && name != "node/shared/sandbox/src/lib.rs";
        (is_library && !text.contains("#![forbid(unsafe_code)]")).then(|| name.clone())
    };
    complain("without `#![forbid(unsafe_code)]`", sources().iter().filter_map(may_have).collect());
    let has = |(name, text): &(String, String)| {
        let there = name.starts_with("node/shared/sandbox/") || name == "tests/tidy/crates.rs";
        (!there && ["unsafe {", "unsafe fn", "unsafe impl"].iter().any(|code| text.contains(code)))
            .then(|| name.clone())
    };
    complain("unsafe code", sources().iter().filter_map(has).collect());
}
