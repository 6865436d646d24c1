//! Checks that nothing is compiled twice, or after an edit that does not concern it. Asks `cargo tree`, and builds nothing.

use super::{complain, root, sources};
use std::collections::BTreeSet;
use std::process::Command;

/// The packages that `cargo tree` lists with these arguments, each as `NAME VERSION FEATURES`.
fn tree(arguments: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    // Without a target, it would take a library of a build script for that of the program.
    cargo
        .args(["tree", "--locked", "--target=host-tuple", "--prefix=none", "--format={p} {f}"])
        .args(arguments.split(' '));
    let said = cargo.current_dir(root()).output().expect("cargo starts");
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));

    let text = String::from_utf8_lossy(&said.stdout);
    text.lines().filter(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

fn names(arguments: &str) -> Vec<String> {
    tree(arguments).iter().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs much CPU time"]
fn the_tests_of_one_crate_use_the_build_of_the_workspace() {
    // They have few libraries, and should build without the others.
    let small = ["rc-membership", "rc-rig", "rc-scheduler", "rc-sim"];
    let built = tree("--workspace");

    let mut again = BTreeSet::new();
    for name in names("--workspace --depth=0").iter().filter(|name| !small.contains(&name.as_str())) {
        again.extend(tree(&format!("--package {name}")).difference(&built).map(|used| format!("{used} for {name}")));
    }
    let advice = "built with other features; add the library that turns them on to tests/features/Cargo.toml";
    complain(advice, again.into_iter().collect());
}

#[test]
fn an_edit_of_a_page_compiles_only_the_programs() {
    assert_eq!(names("--workspace --invert rc-node-pages"), ["rc-bench", "rc-node", "rc-node-pages"]);
}

#[test]
fn the_tests_of_the_program_use_none_of_its_code() {
    let mut own = names("--package rc-tests");
    own.retain(|name| name.starts_with("rc-"));
    assert_eq!(own, ["rc-rig", "rc-test-features", "rc-tests"]);
}

#[test]
fn no_comment_has_an_example_that_would_never_run() {
    let has_example = |text: &str| {
        let comments = text.lines().filter_map(|line| line.trim().strip_prefix("//"));
        let fences = comments.filter_map(|comment| comment.split_once("```"));
        fences.step_by(2).any(|(_, language)| !["text", "sh"].contains(&language))
    };
    let files = sources().into_iter().filter(|(_, text)| has_example(text)).map(|(name, _)| name);
    let with_doctests = ["node/src/", "node/client/worker/src/", "p2p/src/", "scheduler/src/"];
    let files = files.filter(|name| !with_doctests.iter().any(|folder| name.starts_with(folder)));
    complain("the crate has `doctest = false`; put the code into a test or into examples/", files.collect());
}
