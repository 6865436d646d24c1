//! Long output, files and arguments are whole, or an error says what is missing and why.

use crate::trio::{PATIENCE, device};
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::Duration;

fn start(dir: &tempfile::TempDir) -> Device {
    let mut node = device(dir, "attic", &["--allow", "command"]);
    node.start();
    node
}

/// The output of `seq`.
fn numbers(last: u32) -> String {
    (1..=last).map(|n| format!("{n}\n")).collect()
}

#[test]
fn output_that_is_longer_than_a_result_arrives_as_a_whole() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = start(&dir);
    let (out, err) = (numbers(100_000), numbers(20_000));
    let payload = r#"{"command": "seq 100000; seq 20000 >&2; exit 0", "shell": true}"#;
    let said = node.say(&["submit", "command", "--payload", payload, "--wait"]);
    assert!(said.code == 0 && said.out == out && said.err.contains(&err), "{}: {} bytes", said.code, said.out.len());
    let result = node.json(&["result", "last"]);
    assert_eq!((&result["truncated"], result["stdout"].as_str().map(str::len)), (&true.into(), Some(64 << 10)));
    let hash = result["result"]["stdout_blob"].as_str().expect("a blob").to_owned();
    assert!(node.say(&["blob", "get", &hash]).out == out);
    // A restart loses everything that is in memory only.
    node.kill();
    node.start();
    for verb in ["result", "logs"] {
        let said = node.say(&[verb, "last"]);
        assert!(
            said.code == 0 && said.out == out && said.err == err,
            "{verb}: {}, {} bytes",
            said.code,
            said.out.len()
        );
    }
}

#[test]
fn what_python_prints_beyond_the_limit_is_missed_aloud() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let said = node.say(&["submit", "python_eval", "-p", "expression=print('x' * 300000)", "--wait"]);
    assert_eq!(said.code, 0, "{said:?}");
    let said = node.say(&["logs", "last"]);
    assert!(said.out.len() > 64 << 10, "{}", said.err);
    assert_snapshot!(said.err, @"rc-node: the task printed more than 65536 bytes; the rest is lost");
}

#[test]
fn a_reader_that_pauses_loses_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let mut exec = node.command(&["exec", "--", "seq", "500000"]);
    let exec = exec.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    // A pager reads one page and waits. Much more is written than any pipe or device holds.
    until("it has run", PATIENCE, || {
        let shown = node.show("last")?;
        if shown["status"] == "completed" { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    let said = exec.wait_with_output().expect("it ends");
    assert!(said.status.success() && said.stdout == numbers(500_000).as_bytes(), "{} bytes", said.stdout.len());
}

#[test]
fn a_command_waits_for_an_exec_that_stands_still() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let mut exec = node.command(&["exec", "--", "sh", "-c", "echo; sleep 1; seq 500000"]);
    let mut exec = exec.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    exec.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("the command has begun");
    // The pause is the fault: longer than the wait for any other follower.
    kill_process(Pid::from_child(&exec), Signal::STOP).expect("it stops");
    std::thread::sleep(Duration::from_secs(5));
    kill_process(Pid::from_child(&exec), Signal::CONT).expect("it goes on");
    let said = exec.wait_with_output().expect("it ends");
    assert!(said.status.success() && said.stdout == numbers(500_000).as_bytes(), "{} bytes", said.stdout.len());
}

#[test]
fn a_command_on_all_devices_fails_if_output_is_missing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    // With a key, the command waits only briefly for its reader. It writes more than a result stores.
    let mut exec = node.command(&["exec", "--all", "--idempotency-key", "k", "--", "seq", "1400000"]);
    let exec = exec.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    until("it has run", PATIENCE, || match node.json(&["ps", "--status", "completed"]) {
        rows if rows[0].is_object() => Ok(()),
        rows => Err(format!("{rows:#}")),
    });
    let said = exec.wait_with_output().expect("it ends");
    let err = String::from_utf8_lossy(&said.stderr);
    assert_snapshot!(CliOutput { code: said.status.code().unwrap_or(-1), out: String::new(), err: err.into() }.lines_with("^rc-node: (done|part)"), @"
    exit code 9
    --- stderr
    rc-node: done on 1 device
    rc-node: part of the output is missing: attic
    ");
}

#[test]
fn files_that_did_not_come_back_are_explained() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let said = node.say(&["exec", "--timeout", "0.3s", "--out", "f", "--", "sh", "-c", "echo hi >f; exec sleep 600"]);
    assert_snapshot!(said, @"
    exit code 124
    --- stderr
    error: task [ID] timed out on attic
      why: timeout_error: did not finish within 0.3 s, its time limit (--timeout)
      try: rc-node show [ID]
           rc-node workdir ls [ID] (the files that it has left)
    rc-node: f: no files came back: they do so only if --out named them and the command ended by itself
    ");
    let said = node.say(&["exec", "--out", "g", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 0
    --- stderr
    rc-node: no file of the command matches --out 'g'
    ");

    // A directory as a whole, a name as long as names can be, and a file of the user beside the one that is replaced.
    let long = "n".repeat(255);
    fs::write(dir.path().join("f.part"), "mine").expect("a file");
    let script = format!("mkdir -p d/e; echo 1 >d/e/a; echo 2 >f; echo 3 >{long}");
    let mut exec = node.command(&["exec", "--out", "./f", "--out", "d/", "--out", "n*", "--", "sh", "-c", &script]);
    exec.current_dir(dir.path());
    let said = finish(exec, b"");
    assert_eq!(said.code, 0, "{said:?}");
    for (name, text) in [("f", "2\n"), ("f.part", "mine"), ("d/e/a", "1\n"), (&long, "3\n")] {
        assert_eq!(fs::read_to_string(dir.path().join(name)).expect("it is there"), text, "{name}");
    }
}

#[test]
fn an_argument_that_is_not_text_is_named_and_a_file_may_have_such_a_name() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let odd = OsStr::from_bytes(b"caf\xe9");
    fs::write(dir.path().join(odd), "inside").expect("a file");
    let run = |args: &[&OsStr]| {
        let mut command = node.command(&["exec"]);
        command.args(args).current_dir(dir.path());
        finish(command, b"")
    };
    let said = run(&["--", "cat"].map(OsStr::new).into_iter().chain([odd]).collect::<Vec<_>>());
    assert_snapshot!(said, @r#"
    exit code 2
    --- stderr
    error: not UTF-8 text: argument 4, "caf\xE9"
      why: tasks hold their arguments as text
      try: to send a file with such a name: --in FILE:NAME; to send such data: --stdin FILE
    "#);
    let named = OsStr::from_bytes(b"caf\xe9:cafe");
    let said = run(&[OsStr::new("--in"), named, OsStr::new("--"), OsStr::new("cat"), OsStr::new("cafe")]);
    assert_eq!((said.code, said.out.as_str()), (0, "inside"), "{said:?}");
    let said = run(&[OsStr::new("--stdin"), odd, OsStr::new("--"), OsStr::new("cat")]);
    assert_eq!((said.code, said.out.as_str()), (0, "inside"), "{said:?}");
    let said = run(&[OsStr::new("--in"), odd, OsStr::new("--"), OsStr::new("ls")]);
    assert_snapshot!(said, @r#"
    exit code 2
    --- stderr
    error: --in "caf\xE9": the name "caf\xE9" is not UTF-8 text
      try: give it another name for the command: --in FILE:NAME
    "#);
}
