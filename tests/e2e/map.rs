//! A command for each of many files: the files travel, and the results are where the command would have written them.

pub(crate) mod concurrent;
pub(crate) mod directories;
pub(crate) mod granted;
pub(crate) mod groups;
pub(crate) mod jobs;
pub(crate) mod order;
pub(crate) mod originals;
mod second_home;
pub(crate) mod trees;
pub(crate) mod values;
pub(crate) mod watch;

use crate::trio::{NAMES, PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Names that mean something to a shell or to a program, or that are no text.
const NAMES_OF_FILES: [&[u8]; 9] = [
    b"plain.txt",
    b"two  spaces .txt",
    b"it's \"quoted\".txt",
    b"$(touch harm) `touch harm`;touch harm.txt",
    b"two\nlines\n.txt",
    b"-rf.txt",
    b"*[a]{b}~#%s\\n.txt",
    b".hidden.txt",
    b"caf\xe9.txt",
];

fn map(node: &Device, here: &Path, args: &[&str], files: &[&[u8]]) -> Command {
    let mut command = node.command(&["map"]);
    command.args(args).arg("--").args(files.iter().map(|name| OsStr::from_bytes(name))).current_dir(here);
    command
}

/// Sorts the notices before the summary, and the failed files in it, because files end in any order. Hides the device.
pub fn sorted(said: &CliOutput) -> CliOutput {
    let said = said.masking(r"(code \d+ on) \w+", "${1} [DEVICE]");
    let mut notices: Vec<_> = said.err.split("rc-node: ").skip(1).map(|text| format!("rc-node: {text}")).collect();
    let mut summary = notices.pop().expect("a summary");
    // The number and the places of a failed command's second tries depend on the load.
    notices.retain(|text| !(text.contains("repeated") && text.contains("exited with code")));
    notices.sort();
    if let Some((counts, files)) = summary.trim_end().split_once(" failed: ") {
        let files = Vec::from_iter(BTreeSet::from_iter(files.split(", ")));
        summary = format!("{counts} failed: {}\n", files.join(", "));
    }
    CliOutput { err: notices.concat() + &summary, ..said }
}

#[test]
fn results_are_where_the_command_would_have_written_them() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::start(&["--allow", "command"]);
    let path = |name: &[u8]| here.path().join(OsStr::from_bytes(name));
    for dir in ["in", "up", "work"] {
        fs::create_dir(here.path().join(dir)).expect("room");
    }
    for (number, name) in NAMES_OF_FILES.iter().enumerate() {
        fs::write(path(&[b"in/", *name].concat()), format!("text {number}\n")).expect("room");
    }
    // From another directory, so that the paths lead upwards.
    let files: Vec<_> = NAMES_OF_FILES.iter().map(|name| [b"../in/", *name].concat()).collect();
    let files: Vec<_> = files.iter().map(Vec::as_slice).collect();
    let script = "tr a-z A-Z <{} >../up/{/} && cp {} {}.copy && echo {#} >>{} && touch ~/left && printf '%s|' \"{/}\"";
    let said = finish(map(&trio.nodes[0], &here.path().join("work"), &["-k", script], &files), b"");
    assert_eq!(said.code, 0, "{said:?}");
    let printed: String = NAMES_OF_FILES.iter().map(|name| String::from_utf8_lossy(name) + "|").collect();
    assert_eq!(said.out, printed.replace("|-rf", "|./-rf"), "in the order of the files");
    for (number, name) in NAMES_OF_FILES.iter().enumerate() {
        let read = |name: &[u8]| fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name:?}: {error}"));
        assert_eq!(read(&[b"up/", *name].concat()), format!("TEXT {number}\n"));
        assert_eq!(read(&[b"in/", *name, b".copy"].concat()), format!("text {number}\n"));
        assert_eq!(read(&[b"in/", *name].concat()), format!("text {number}\n{}\n", number + 1), "changed in place");
    }
    let count = |dir: &str| fs::read_dir(here.path().join(dir)).expect("a directory").count();
    assert_eq!(["in", "up", "work"].map(count), [18, 9, 0]);

    // A file that only reads leaves no copy of itself anywhere, and the devices keep nothing that a task would name.
    let before = fs::metadata(path(b"in/plain.txt")).expect("a file").modified().expect("a time");
    let said =
        finish(map(&trio.nodes[0], here.path(), &["--only-devices", NAMES[1], "wc -c"], &[b"in/plain.txt"]), b"");
    assert_eq!((said.code, said.out.trim()), (0, "9 in/plain.txt"), "{said:?}");
    assert_eq!(fs::metadata(path(b"in/plain.txt")).expect("a file").modified().expect("a time"), before);
    for node in &trio.nodes {
        let blobs = node.json(&["blob", "ls"]);
        let used = blobs["blobs"].as_array().into_iter().flatten().filter(|blob| blob["tasks"] != 0);
        assert_eq!((used.count(), &blobs["missing"]), (0, &0.into()), "{blobs:#}");
    }
}

#[test]
fn failures_are_counted_and_named_and_only_the_rest_is_done_again() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::shared();
    let write = |name: &str, text: &str| fs::write(here.path().join(name), text).expect("room");
    let is_there = |name: &str| here.path().join(name).exists();
    // The content says what the command does with the file.
    for (name, text) in [("a", "true"), ("b", "echo no >&2; exit 3"), ("c", "sleep 600"), ("d", "true")] {
        write(name, text);
    }
    let files: [&[u8]; 5] = [b"a", b"b", b"missing", b"c", b"d"];
    let run = |more: &[&str]| {
        map(&trio.nodes[0], here.path(), &[more, &["-j1", ". ./{}; cp {} {}.done"][..]].concat(), &files)
    };
    let mut first =
        run(&[]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    until("it waits for the third file", PATIENCE, || {
        let tasks = trio.nodes[0].get("/v1/tasks?status=running")?;
        if tasks[0]["name"] == "c" && is_there("a.done") { Ok(()) } else { Err(format!("{tasks:#}")) }
    });
    first.kill().expect("it can be killed");
    first.wait().expect("a child");
    write("a.done", "edited");
    write("c", "true");
    let said = finish(run(&["--resume"]), b"");
    // The exit code is the number of files that failed.
    assert_snapshot!(sorted(&said), @"
    exit code 2
    --- stderr
    rc-node: a.done stays, although it was changed after the command wrote it
    rc-node: b failed: the command exited with code 3 on [DEVICE]
      no
    rc-node: missing failed: no such file
    rc-node: 2 files done in [DURATION], 1 done before, 2 failed: b, missing
    ");
    assert_eq!(["a", "b", "c", "d"].map(|name| is_there(&format!("{name}.done"))), [true, false, true, true]);
    let read = |name: &str| fs::read_to_string(here.path().join(name)).expect("it was written");
    assert_eq!(read("a.done"), "edited");
    let said = finish(run(&[]), b"");
    assert_snapshot!(sorted(&said), @"
    exit code 2
    --- stderr
    rc-node: b failed: the command exited with code 3 on [DEVICE]
      no
    rc-node: missing failed: no such file
    rc-node: this command has run here before (files done: 3); --resume skips those that have not changed
    rc-node: 3 files done in [DURATION], 2 failed: b, missing
    ");
    assert_eq!(read("a.done"), "true");
}

#[test]
#[ignore = "takes long"]
fn a_file_counts_as_done_only_when_everything_of_it_has_arrived() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::shared();
    for dir in ["p", "q"] {
        fs::create_dir(here.path().join(dir)).expect("room");
        fs::write(here.path().join(dir).join("i"), dir).expect("room");
    }
    let run = |args: &[&str]| map(&trio.nodes[0], here.path(), args, &[b"p/i", b"q/i"]);

    // Output that could not be written is printed by the next run.
    let mut unwritten = run(&["cat {}"]);
    unwritten.stdout(fs::File::options().write(true).open("/dev/full").expect("a device"));
    let code = unwritten.stdin(Stdio::null()).stderr(Stdio::null()).status().expect("it runs").code();
    assert_eq!(code, Some(125));
    let said = finish(run(&["-k", "--resume", "cat {}"]), b"");
    assert_eq!((said.code, said.out.as_str()), (0, "pq"), "{said:?}");

    // More than is stored of it.
    let long = "head -c 9000000 /dev/zero | tr '\\0' x; : {}";
    let said = finish(run(&["-j1", long]), b"");
    assert_snapshot!(sorted(&CliOutput { out: String::new(), ..said }), @"
    exit code 2
    --- stderr
    rc-node: p/i failed: the output is incomplete: only the first 64 KiB of each stream are here; the rest was not stored: standard output or error had 9000000 bytes, and the limit is 8 MiB; use `rc-node exec`, or let the command write a file and fetch it with --out
    rc-node: q/i failed: the output is incomplete: only the first 64 KiB of each stream are here; the rest was not stored: standard output or error had 9000000 bytes, and the limit is 8 MiB; use `rc-node exec`, or let the command write a file and fetch it with --out
    rc-node: 0 files done in [DURATION], 2 failed: p/i, q/i
    ");

    // Two results with one name.
    let said = finish(run(&["-j1", "cat {} > out-{/}; echo same > same"]), b"");
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    rc-node: q/i failed: out-i is already the result of another file; this result is in .rc-node-backup/out-i.f003db3c8fdd~
    rc-node: 1 file done in [DURATION], 1 failed: q/i
    ");
    assert_eq!(fs::read_to_string(here.path().join("out-i")).expect("the first one"), "p");

    let misspelt = || finish(run(&["--resume", "--out", "otu-i-2", "cat {} > out-{/}-2"]), b"");
    assert_snapshot!(sorted(&misspelt()), @"
    exit code 2
    --- stderr
    rc-node: no earlier run of this command in this directory is known
    rc-node: p/i failed: not all results were fetched: no --out matches any of them (for an optional result, end its --out with *); to get the files: rc-node workdir get [ID]
    rc-node: p/i: no result matches --out 'otu-i-2'
    rc-node: p/i: not fetched: out-i-2 (no --out matches it)
    rc-node: q/i failed: not all results were fetched: no --out matches any of them (for an optional result, end its --out with *); to get the files: rc-node workdir get [ID]
    rc-node: q/i: no result matches --out 'otu-i-2'
    rc-node: q/i: not fetched: out-i-2 (no --out matches it)
    rc-node: 0 files done in [DURATION], 2 failed: p/i, q/i
    ");
    // Neither file counts as done before.
    assert_snapshot!(sorted(&misspelt()), @"
    exit code 2
    --- stderr
    rc-node: p/i failed: not all results were fetched: no --out matches any of them (for an optional result, end its --out with *); to get the files: rc-node workdir get [ID]
    rc-node: p/i: no result matches --out 'otu-i-2'
    rc-node: p/i: not fetched: out-i-2 (no --out matches it)
    rc-node: q/i failed: not all results were fetched: no --out matches any of them (for an optional result, end its --out with *); to get the files: rc-node workdir get [ID]
    rc-node: q/i: no result matches --out 'otu-i-2'
    rc-node: q/i: not fetched: out-i-2 (no --out matches it)
    rc-node: 0 files done in [DURATION], 2 failed: p/i, q/i
    ");
}

#[test]
fn new_files_of_a_directory_are_done_once_also_after_a_crash() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::start(&["--allow", "command"]);
    let path = |name: &str| here.path().join(name);
    for dir in ["in", "out"] {
        fs::create_dir(path(dir)).expect("room");
    }
    fs::write(path("in/before"), "before").expect("room");
    let watch = || {
        let mut command = trio.nodes[0].command(&["watch", "in", "--quiet", "100ms", "--"]);
        command.args(["sh", "-c", "tr a-z A-Z <\"$1\" >\"$2\"; cp \"$1\" \"$1.copy\"", "sh", "{}", "out/{/}"]);
        command.current_dir(here.path()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        command.spawn().expect("it starts")
    };
    // The journal has a line for each file that is not new any more.
    let noted = |files: usize| {
        until("the files are noted", PATIENCE, || {
            let journal = fs::read_dir(trio.nodes[0].dir.join("watch")).ok().and_then(|mut all| all.next()?.ok());
            let text = journal.and_then(|file| fs::read_to_string(file.path()).ok()).unwrap_or_default();
            let lines = text.lines().filter(|line| line.contains("state")).count();
            if lines == files { Ok(()) } else { Err(format!("{lines} lines")) }
        });
    };
    let read = |name: &str| fs::read_to_string(path("out").join(name)).expect("it was written");
    let mut first = watch();
    noted(1);
    fs::write(path("in/it's one"), "one").expect("room");
    noted(2);
    assert_eq!(read("it's one"), "ONE");
    first.kill().expect("it can be killed");
    first.wait().expect("a child");
    fs::remove_file(path("out/it's one")).expect("it was written");
    fs::write(path("in/two"), "two").expect("room");
    let mut second = watch();
    noted(3);
    fs::write(path("in/three"), "three").expect("room");
    noted(4);
    assert_eq!((read("two"), read("three")), ("TWO".to_owned(), "THREE".to_owned()));
    second.kill().expect("it can be killed");
    second.wait().expect("a child");
    assert!(!path("out/before").exists() && !path("out/it's one").exists(), "neither is done again");
    let tasks = trio.nodes[0].json(&["ps"]);
    assert_eq!(tasks.as_array().map(Vec::len), Some(3), "the copies are no new files: {tasks:#}");
}

#[test]
fn a_restart_of_the_node_costs_no_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    fs::write(dir.path().join("f"), "x").expect("room");
    let mut command = map(&node, dir.path(), &["sleep 2; cp {} {}.copy"], &[b"f"]);
    let running = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    until("it has started", PATIENCE, || match node.json(&["ps"]) {
        tasks if tasks[0]["status"] == "running" || tasks[0]["status"] == "completed" => Ok(()),
        tasks => Err(format!("{tasks:#}")),
    });
    node.kill();
    node.start();
    let said = running.wait_with_output().expect("a child");
    assert!(said.status.success(), "{said:?}");
    assert_eq!(fs::read_to_string(dir.path().join("f.copy")).expect("it was written"), "x");
}

#[test]
#[ignore = "takes long"]
fn mistakes_are_named_before_anything_runs() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[]);
    node.start();
    fs::write(dir.path().join("f"), "x").expect("room");
    let run = |args: &[&str]| finish(map(&node, dir.path(), args, &[b"f"]), b"");
    let cases: &[&[&str]] = &[
        &["sh -c 'cat {}'"],
        &[" "],
        &["cat", "-k", ":::"],
        &["--out", "{%}.txt", "cat"],
        &["--in", "nothing", "cat"],
        &["--idempotency-key", "k", "cat"],
        &["cat"],
    ];
    let refusals: String =
        cases.iter().map(|args| run(args).titled_with_command(&[&["map"], *args, &["--", "f"]].concat())).collect();
    assert_snapshot!("mistakes", refusals);
    assert_eq!(node.json(&["ps", "--status", "pending"]), serde_json::json!([]));
}

/// Runs the last shell block of a section of the manual on a device.
pub fn session(node: &Device, here: &Path, page: &str, heading: &str) -> CliOutput {
    let text = rc_rig::manual::read(&crate::runner::types::repository(), page);
    let (_, rest) = text.split_once(&format!("# {heading}\n")).unwrap_or_else(|| panic!("no section {heading:?}"));
    let section = rest.split("\n#").next().unwrap_or_default();
    let block = section.split("```sh\n").last().and_then(|rest| rest.split("```").next()).expect("a block");
    finish(shell(node, here, block), b"")
}

/// A shell in which `rc-node` is that of a device.
pub fn shell(node: &Device, here: &Path, script: &str) -> Command {
    let program = rc_rig::device::tested_program();
    let binary = program.parent().expect("it lies in a directory");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths([binary.to_owned()].into_iter().chain(std::env::split_paths(&path)));
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(here).env("PATH", path.expect("a path"));
    node.set_environment(&mut shell).stdin(Stdio::null());
    shell
}

#[test]
fn the_session_in_the_manual_works() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::start(&["--allow", "command"]);
    let said = session(&trio.nodes[0], here.path(), "many-files", "Many files");
    assert_eq!((said.code, &*said.out), (0, "LETTER 1\nLETTER 2\nLETTER 3\n"), "{said:?}");
}
