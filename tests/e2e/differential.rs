//! The local shell is the oracle of `map`, `watch` and `exec`: a generated command runs on two copies of a generated
//! tree, once here and once on the cluster. The trees are equal afterwards, or rc-node has named the difference; and
//! `undo` gives the tree as it was.
//!
//! `RC_DIFFERENTIAL_CASES` and `RC_DIFFERENTIAL_SEED` choose more and other cases.

pub mod case;
mod clients;
mod deliveries;
mod folder;
mod gnu_parallel;
mod libraries;
mod table;
mod tree;

use crate::trio::{PATIENCE, Trio};
use case::{Case, cases};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestRunner};
use rc_rig::depth::amount;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use std::cell::Cell;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};
use tree::Tree;

/// Notices after which all results of the file that they name may differ.
const CAUSES: [&str; 3] = [" failed: ", " is a link;", "has not seen"];

/// Runs a case in a directory on the cluster, and returns what rc-node has said.
type Remote = fn(&Device, &Case, &Path) -> String;

pub fn number(variable: &str, default: u32) -> u32 {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

fn compare(count: u32, cases: impl Strategy<Value = Case>, remote: Remote) {
    compare_on(&Trio::shared(), amount(count, 10), cases, remote);
}

fn compare_on(trio: &Trio, count: u32, cases: impl Strategy<Value = Case>, remote: Remote) {
    let count = number("RC_DIFFERENTIAL_CASES", count);
    let rng_seed = RngSeed::Fixed(number("RC_DIFFERENTIAL_SEED", 1).into());
    let config =
        Config { cases: count, rng_seed, max_shrink_iters: 100, failure_persistence: None, ..Config::default() };
    let equal = Cell::new(0);
    let ran = TestRunner::new(config).run(&cases, |case| {
        let [local, cluster] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        case.plant(local.path());
        case.plant(cluster.path());
        let before = Tree::of(local.path());
        case.run_here(local.path());
        let said = remote(&trio.nodes[0], &case, cluster.path());
        let (expected, found) = (Tree::of(local.path()), Tree::of(cluster.path()));
        let differing = expected.differences(&found);
        equal.set(equal.get() + u32::from(differing.is_empty()));
        let fail = |what: String| {
            TestCaseError::fail(format!("{what}\n{}\n{said}\nhere {expected:#?}\nthere {found:#?}", case.line()))
        };
        let undone = undo_all(&trio.nodes[0], cluster.path());
        if let Some(path) = before.differences(&Tree::of(cluster.path())).first() {
            return Err(fail(format!("{path:?} is not as before, after\n{undone}")));
        }
        match differing.iter().find(|path| !is_named(path, &said)) {
            Some(path) => Err(fail(format!("{path:?} differs without a word"))),
            None => Ok(()),
        }
    });
    ran.unwrap_or_else(|error| panic!("{error}"));
    // Naming every file would satisfy the rule, too.
    assert!(equal.get() * 3 >= count, "only {} of {count} trees are equal", equal.get());
}

/// Undoes all jobs of a folder, the latest first. Returns what rc-node has said.
fn undo_all(node: &Device, here: &Path) -> String {
    let list = finish(node.command(&["undo", "--list"]), b"").out;
    let own = list.lines().filter(|line| line.contains(here.to_str().expect("text")));
    let said = own.filter_map(|line| line.split(' ').next()).map(|job| finish(node.command(&["undo", job]), b""));
    said.map(|said| said.err + &said.out).collect()
}

/// Whether rc-node has named a path, or a cause that concerns the file that it is a result of.
fn is_named(path: &str, said: &str) -> bool {
    // The other name of a hard link that stays has one link more.
    let has_stayed = |line: &str| path.starts_with("store/") && line.contains("which stays here");
    let causes = said.lines().filter(|line| has_stayed(line) || CAUSES.iter().any(|cause| line.contains(cause)));
    let tag = ["n0", "n1", "n2"].into_iter().find(|tag| path.contains(tag));
    said.contains(path) || causes.into_iter().any(|line| tag.is_none_or(|tag| line.contains(tag)))
}

fn map_command(node: &Device, case: &Case, here: &Path, more: &[&str]) -> Command {
    let mut command = node.command(&[&["map"], more].concat());
    command.args(case.deletes.then_some("--delete")).arg(case.line()).args(case.files()).current_dir(here);
    command
}

#[test]
#[ignore = "takes long"]
fn map_does_what_a_loop_in_the_shell_does() {
    compare(40, cases(3, true), |node, case, here| finish(map_command(node, case, here, &[]), b"").err);
}

#[test]
#[ignore = "needs Python, user namespaces and mksh"]
fn so_does_map_on_a_phone() {
    let trio = crate::installation::devices::trio_with_phone(&["--allow", "command"], |_| ());
    compare_on(&trio, 12, cases(3, true), |node, case, here| {
        finish(map_command(node, case, here, &["--only-device", "cellar"]), b"").err
    });
}

#[test]
#[ignore = "takes long"]
fn so_does_map_with_the_current_directory() {
    compare(20, cases(3, true), |node, case, here| finish(map_command(node, case, here, &["--in", "."]), b"").err);
}

#[test]
#[ignore = "takes long"]
fn so_does_a_script_that_finds_its_files_in_the_directory() {
    compare(30, cases(3, true), |node, case, here| {
        let mut command = node.command(&["map", "--in", ".", "--env", &format!("SCRIPT={}", case.script())]);
        command.args(case.deletes.then_some("--delete")).arg("bash -c \"$SCRIPT\" bash {}");
        command.args(case.files()).current_dir(here);
        finish(command, b"").err
    });
}

#[test]
#[ignore = "takes long"]
fn so_does_map_that_is_interrupted_and_resumed() {
    compare(25, cases(3, true), |node, case, here| {
        let mut first = map_command(node, case, here, &["-j1"]);
        let mut first = first.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
        // Each command prints a line, and the next one starts when that is printed.
        let mut printed = BufReader::new(first.stdout.take().expect("a pipe"));
        printed.read_until(b'\n', &mut Vec::new()).expect("it prints");
        signal(&first, if case.kills { "-KILL" } else { "-INT" });
        let mut said = String::new();
        first.stderr.take().expect("a pipe").read_to_string(&mut said).expect("text");
        first.wait().expect("a child");
        said + &finish(map_command(node, case, here, &["--resume"]), b"").err
    });
}

fn signal(child: &std::process::Child, signal: &str) {
    let sent = Command::new("sh").args(["-c", "kill \"$@\"", "sh", signal, &child.id().to_string()]).status();
    assert!(sent.expect("a shell").success());
}

#[test]
#[ignore = "takes long"]
fn so_does_watch_that_is_stopped_and_started_again() {
    // A result that exists in the watched directory would be a file to work on.
    compare(15, cases(3, false), |node, case, here| {
        let log = tempfile::NamedTempFile::new().expect("a temporary file");
        let said = || String::from_utf8_lossy(&fs::read(log.path()).expect("it is there")).into_owned();
        let watch_until = |is_over: &dyn Fn(&str) -> bool, stop: &str| {
            let mut command = node.command(&["watch", "in", "--existing", "--quiet", "0s"]);
            command.args(case.deletes.then_some("--delete")).args(["--", &case.line()]).current_dir(here);
            let errors = File::options().append(true).open(log.path()).expect("it is there");
            let mut child = command.stdout(Stdio::null()).stderr(errors).spawn().expect("it starts");
            until("watch is done", PATIENCE, || Some(said()).filter(|said| is_over(said)).ok_or_else(said));
            signal(&child, stop);
            child.wait().expect("a child");
        };
        let has_ended = |said: &str, at: usize| {
            let is_end = |line: &str| line.ends_with(" done") || line.contains(" failed: ");
            said.lines().any(|line| line.starts_with(&format!("rc-node: in/n{at}")) && is_end(line))
        };
        watch_until(&|said| has_ended(said, 0), "-TERM");
        watch_until(
            &|said| {
                said.matches("waiting for new").count() == 2 && (0..case.files().len()).all(|at| has_ended(said, at))
            },
            "-TERM",
        );
        said()
    });
}

#[test]
fn exec_does_what_the_shell_does() {
    // `--in` takes only names that are text.
    let texts = cases(1, true).prop_filter("a name that is text", |case| case.files()[0].to_str().is_some());
    compare(40, texts, |node, case, here| {
        let file = case.files()[0].to_str().expect("text").to_owned();
        let args = ["exec", "--in", &format!("{file}:{file}"), "--out", "**", "--", "sh", "-c", &case.line_for(&file)];
        let mut command = node.command(&args);
        command.current_dir(here);
        let said = finish(command, b"");
        // `exec` passes on the code and the messages of the command, and does not look at links.
        let cause = if said.code != 0 || case.has_link() { "n0 failed: " } else { "" };
        format!("{}{cause}", said.err)
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn so_does_map_with_the_software_of_the_shell() {
        let trio = Trio::start_with(&["--allow", "command"], |node| node.prefix = rc_rig::fuse::with_open_device());
        compare_on(&trio, 12, cases(3, true), |node, case, here| {
            finish(map_command(node, case, here, &["--with", "local", "--only-device", "cellar"]), b"").err
        });
    }
}
