//! Text and bytes of users arrive unchanged, or are refused with the reason.

use crate::trio::device;
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

fn start(dir: &tempfile::TempDir) -> Device {
    let mut node = device(dir, "attic", &["--allow", "command"]);
    node.start();
    node
}

fn bytes_of(mut command: Command) -> (i32, Vec<u8>, String) {
    let said = command.output().expect("it runs");
    (said.status.code().unwrap_or(-1), said.stdout, String::from_utf8_lossy(&said.stderr).into_owned())
}

/// Runs a flow and returns its tasks' results, in the order of the flow.
fn flow(node: &Device, dir: &Path, text: &str, flags: &[&str]) -> Vec<serde_json::Value> {
    let file = dir.join(if text.starts_with('[') { "flow.toml" } else { "flow.yaml" });
    fs::write(&file, text).expect("a file");
    let path = file.to_str().expect("UTF-8");
    let said = node.say(&[&["flow", "run", path, "--wait", "-o", "json"], flags].concat());
    let tasks = said.json()["tasks"].as_array().cloned().unwrap_or_else(|| panic!("{said:?}"));
    let id = |task: &serde_json::Value| task["task_id"].as_str().expect("an id").to_owned();
    // The result of a failed task has another exit code.
    tasks.iter().map(|task| node.say(&["result", &id(task), "-o", "json"]).json()).collect()
}

#[test]
fn output_that_is_not_text_keeps_its_bytes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let payload = r#"{"argv":["printf","caf\\351"]}"#;
    let (code, out, err) = bytes_of(node.command(&["submit", "command", "--payload", payload, "--wait"]));
    assert_eq!((code, &out[..]), (0, &b"caf\xe9"[..]), "{err}");
    for verb in ["result", "logs"] {
        assert_eq!(bytes_of(node.command(&[verb, "last"])).1, b"caf\xe9", "{verb}");
    }
    assert_eq!(node.json(&["result", "last"])["stdout_base64"], "Y2Fm6Q==");

    let text = "tasks:\n  a: {task_type: command, payload: {argv: [printf, 'caf\\351']}}\n  \
                b: {task_type: command, payload: {argv: [cat], stdin: '{{tasks.a.result.stdout}}'}}\n";
    let results = flow(&node, dir.path(), text, &[]);
    let error = results[1]["error"]["message"].as_str().unwrap_or_default();
    assert!(error.contains("not UTF-8") && error.contains("stdin_blob"), "{results:#?}");
}

#[test]
fn a_result_is_shown_as_it_is_whatever_it_looks_like() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    for payload in ["[42]", r#"[7,"x"]"#, r#"{"other":5,"return_code":3,"stdout":"a"}"#] {
        let said = node.say(&["submit", "echo", "--payload", payload, "--wait"]);
        assert_eq!((said.code, said.out.trim_end()), (0, payload), "{said:?}");
    }
}

#[test]
fn a_file_that_is_changed_while_it_is_read_is_refused() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let path = dir.path().join("changing");
    fs::write(&path, vec![0; 64 << 20]).expect("room");
    let file = File::options().write(true).open(&path).expect("it is there");
    let mut put =
        node.command(&["blob", "put"]).arg(&path).stderr(std::process::Stdio::piped()).spawn().expect("it starts");
    // It goes on until the command has read it.
    while put.try_wait().expect("a child").is_none() {
        std::os::unix::fs::FileExt::write_all_at(&file, b"x", 0).expect("room");
    }
    let said = put.wait_with_output().expect("it has ended");
    let err = String::from_utf8_lossy(&said.stderr);
    assert_snapshot!(CliOutput { code: said.status.code().unwrap_or(-1), out: String::new(), err: err.into() }, @"
    exit code 2
    --- stderr
    error: cannot read [TMP]/changing
      why: it was changed while it was read; try again
    ");
}

#[test]
fn an_interrupted_transfer_leaves_no_half_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let (source, to) = (dir.path().join("large"), dir.path().join("to"));
    fs::create_dir(&to).expect("room");
    fs::write(&source, vec![7; 128 << 20]).expect("room");
    let hash =
        node.json(&["blob", "put", source.to_str().expect("UTF-8")])["blob"].as_str().expect("a hash").to_owned();
    let mut get = node.command(&["blob", "get", &hash, "-f", "whole"]).current_dir(&to).spawn().expect("it starts");
    while fs::read_dir(&to).expect("a directory").next().is_none() {
        assert!(get.try_wait().expect("a child").is_none(), "it writes a file");
    }
    assert!(rc_rig::signals::send("INT", get.id()));
    let code = get.wait().expect("a child").code();
    let left: Vec<_> = fs::read_dir(&to).expect("a directory").map(|file| file.expect("a file").file_name()).collect();
    // It may have been faster than the signal.
    assert!(left.is_empty() && code == Some(130) || left == ["whole"], "{code:?} {left:?}");
}

#[test]
fn commands_of_a_batch_get_what_is_piped_in() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let batch =
        |args: &[&str]| finish(node.command(&[&["batch", "submit", "--stdin", "-"], args].concat()), b"given\n");
    let said = batch(&["--array", "1-2", "--wait", "--", "sh", "-c", "wc -c"]);
    assert_eq!(said.code, 0, "{said:?}");
    assert_eq!(node.say(&["result", "last"]).out.trim(), "6");
    let said = batch(&["--each-line", "--", "cat"]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: standard input has the lines, so it cannot be the commands' input, too
      try: give the lines in a FILE, or the commands' input with --stdin FILE
    ");
}

#[test]
fn arguments_arrive_as_they_were_written() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let printed = |text: &str, flags: &[&str]| flow(&node, dir.path(), text, flags)[0]["stdout"].clone();
    let listed = "tasks: {a: {task_type: command, payload: {argv: [printf, '%s|', 3.10, 007, 1e3, 5, True]}}}";
    assert_eq!(printed(listed, &[]), "3.10|007|1e3|5|True|");
    let set = "variables: {commit: x, version: x, part: 010}\ntasks:\n  a:\n    task_type: command\n    \
               payload: {argv: [printf, '%s|', '{{commit}}', '{{version}}', '{{part}}', 'v{{version}}']}\n";
    assert_eq!(printed(set, &["--set", "commit=1234e56", "--set", "version=3.10"]), "1234e56|3.10|010|v3.10|");
    let message = "tasks: {a: {task_type: echo, payload: {message: '{{commit}}'}}}";
    let results = flow(&node, dir.path(), message, &["--set", "commit=1234e56"]);
    assert_eq!(results[0]["result"], serde_json::json!({"message": "1234e56"}));
    let said = node.say(&["submit", "command", "-p", r#"argv=["printf","%s|",1.50,1e3]"#, "--wait"]);
    assert_eq!(said.out, "1.50|1e3|", "{said:?}");

    let answer = |task_type: &str, param: &str| node.say(&["submit", task_type, "-p", param, "--wait"]).out;
    assert_eq!(answer("echo", "b=19.90"), "{\"b\":19.9}\n", "a number is one however it is spelled");
    assert_eq!(answer("echo", "b=\"19.90\""), "{\"b\":\"19.90\"}\n");
    assert_snapshot!(answer("python_eval", "expression=[1, 2]"), @r#"{"expression":"[1, 2]","result":[1,2]}"#);
    let toml = "[variables]\nv = 3.10\n[tasks.a]\ntask_type = 'echo'\nlabels = {v = '{{v}}'}\n\
                payload = {message = '{{v}}'}\n[tasks.b]\ntask_type = 'command'\n\
                payload = {argv = ['printf', '%s|', 1_000, 0x1F, '{{tasks.a.result.message}}']}\n";
    assert_eq!(flow(&node, dir.path(), toml, &[])[1]["stdout"], "1_000|0x1F|3.10|");
}

#[test]
fn every_file_of_a_command_comes_back() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let here = dir.path().join("here");
    fs::create_dir(&here).expect("room");
    let script = "mkdir d; for n in $(seq 100 220); do echo $n >d/$n.txt; done; name=$(printf 'caf\\351.txt'); \
                  echo odd >\"$name\"; echo '#!/bin/sh' >run; chmod +x run; ln -s run link";
    let globs = ["--out", "*.txt", "--out", "d/*", "--out", "run", "--out", "li*"];
    let mut exec = node.command(&[&["exec"], &globs[..], &["--", "sh", "-c", script]].concat());
    exec.current_dir(&here);
    let said = finish(exec, b"");
    assert_snapshot!(said, @"exit code 0");
    assert_eq!(fs::read_link(here.join("link")).expect("it came back").as_os_str(), "run");
    for number in 100..=220 {
        let text = fs::read_to_string(here.join(format!("d/{number}.txt"))).expect("it came back");
        assert_eq!(text, format!("{number}\n"));
    }
    assert_eq!(fs::read(here.join(OsStr::from_bytes(b"caf\xe9.txt"))).expect("it came back"), b"odd\n");
    let mode = fs::metadata(here.join("run")).expect("it came back").permissions().mode();
    assert_eq!(mode & 0o100, 0o100);
}

/// Runs a command whose output goes to a full disk.
#[cfg(target_os = "linux")]
fn to_full_disk(node: &Device, args: &[&str]) -> CliOutput {
    let full = File::options().write(true).open("/dev/full").expect("a full disk");
    let output = node.command(args).stdout(full).output().expect("it runs");
    let err = String::from_utf8_lossy(&output.stderr).into_owned();
    CliOutput { code: output.status.code().unwrap_or(-1), out: String::new(), err }
}

#[cfg(target_os = "linux")]
#[test]
fn output_that_cannot_be_written_is_an_error_that_says_so() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    let file = dir.path().join("file");
    fs::write(&file, "some text").expect("a file");
    let blob = node.say(&["blob", "put", file.to_str().expect("UTF-8")]).out;
    let cases: &[&[&str]] = &[
        &["exec", "--", "sh", "-c", "echo hi; sleep 600"],
        &["submit", "command", "--payload", r#"{"argv":["echo","hi"]}"#, "--wait"],
        &["logs", "last"],
        &["result", "last"],
        &["blob", "get", blob.trim()],
        &["ps"],
        &["exec", "--help"],
    ];
    let errors: String = cases.iter().map(|args| to_full_disk(&node, args).titled_with_command(args)).collect();
    assert_snapshot!("output_to_a_full_disk", errors);
}

#[test]
#[ignore = "needs control groups"]
fn a_command_that_lost_work_to_its_memory_limit_has_failed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = start(&dir);
    // The shell goes on after the program that was killed, and succeeds. Without control groups the excess may last too
    // short a time to be seen, so it lasts.
    let hungry = "head -c 400000000 /dev/zero | tail -c 300000000 >/dev/null; sleep 1; echo done";
    let limits = ["--memory-limit", "60MB", "--max-retries", "0"];
    let said = node.say(&[&["exec"], &limits[..], &["--", "sh", "-c", hungry]].concat());
    let limits_cpu =
        node.json(&["peers"])[0]["enforces"].as_array().is_some_and(|limits| limits.iter().any(|limit| limit == "cpu"));
    rc_rig::needs!(ControlGroups(limits_cpu));
    assert!(said.code == 125 && said.err.contains("--memory-limit"), "{said:?}");
    let said = node.say(&["exec", "--memory-limit", "500", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the task is not valid
      why: `sandbox.memory_limit`: 500 bytes are too few for any program; did you mean 500MB?
      try: see `rc-node submit -h`
    ");
}
