//! Sweeps: a table becomes tasks, and their results become a table, on any device.

use crate::software::with::SoftwareDesk;
use crate::trio::Trio;
use rc_rig::channel::TestChannel;
use rc_rig::device::{CliOutput, Device, finish};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

const COMMANDS: [&str; 2] = ["--allow", "command"];

/// Runs `batch` in a directory. Spaces separate the words of `line`.
fn batch(device: &Device, dir: &Path, line: &str, argv: &[&str]) -> CliOutput {
    let mut command = device.command(&[&["batch"], &line.split(' ').collect::<Vec<_>>()[..], argv].concat());
    command.current_dir(dir);
    finish(command, b"")
}

/// The first device submits a sweep and dies. The last one prints its results after a restart.
#[test]
fn a_sweep_has_its_parameters_on_any_device_and_after_a_restart() {
    let mut trio = Trio::start(&COMMANDS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let table = "\u{feff}Runs;;\r\n;;\r\nrate;note;code\r\n-0,5;\"a; $(id)\r\n\"\"b\"\"\";0\r\n;;\r\n2;=1+1;3\r\n1;{{tasks.a.result}};0\r\n";
    fs::write(dir.path().join("t.csv"), table).expect("room");
    let script = r#"printf '%s\n' {note}; echo '{"loss": {rate}, "n": {#}}'; echo why >&2; exit {code}"#;
    let said = batch(
        &trio.nodes[0],
        dir.path(),
        "submit --csv t.csv --decimal-comma --ack 3 --wait -o id -- sh -c",
        &[script],
    );
    assert_eq!(said.code, 9, "{said:?}");
    let results =
        |device: &Device, flags: &str| batch(device, dir.path(), &format!("results {} {flags}", said.out.trim()), &[]);
    let before = results(&trio.nodes[0], "-o csv");
    let csv = before.masking("attic|barn|cellar", "DEVICE").masking(",[0-9a-z]{26}\n", ",ID\n");
    let expected = "rate,note,code,status,device,loss,n,output,error,task_id\n\
                    -0.5,\"a; $(id)\r\n\"\"b\"\"\",0,completed,DEVICE,-0.5,1,\"a; $(id)\r\n\"\"b\"\"\",,ID\n\
                    2,'=1+1,3,failed,DEVICE,2,2,'=1+1,task_error: the command exited with code 3: why,ID\n\
                    1,{{tasks.a.result}},0,completed,DEVICE,1,3,{{tasks.a.result}},,ID\n";
    assert_eq!((csv.code, csv.out.as_str()), (0, expected), "{csv:?}");
    trio.nodes[2].kill();
    trio.nodes[2].start();
    trio.complete();
    trio.nodes[0].kill();
    let after = results(&trio.nodes[2], "--wait -o csv");
    assert_eq!((after.code, &after.out), (9, &before.out), "{after:?}");
    let lines = results(&trio.nodes[2], "-o jsonl").out;
    let second: Value = serde_json::from_str(lines.lines().nth(1).expect("a line")).expect("JSON");
    assert_eq!([&second["rate"], &second["note"], &second["n"]], [&json!(2), &json!("=1+1"), &json!(2)]);
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn rows_have_their_own_files_and_share_software() {
    rc_rig::needs!(PackageManagers);
    let (channel, dir) = (TestChannel::start(), tempfile::tempdir().expect("a temporary directory"));
    let desk = SoftwareDesk::started(Some(&channel));
    let run = |line: &str, argv: &[&str]| batch(&desk.node, dir.path(), line, argv);
    for (name, text) in [("t.tsv", "file\tx\na [1].txt\t7\nb.txt\t8\n"), ("a [1].txt", "A"), ("b.txt", "B")] {
        fs::write(dir.path().join(name), text).expect("room");
    }
    let line = "submit --csv t.tsv --with hello --in {file} --env X={x} --out {file.}.out --out log --wait -- sh -c";
    let said = run(line, &["{ cat {file}; hello; } > {file.}.out; echo $X > log"]);
    assert!(said.err.contains("a directory for each task: rc-node batch files"), "both have a log: {said:?}");
    let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap_or_default();
    assert_eq!([read("a [1].out"), read("b.out")], ["Ahello 2.0\n", "Bhello 2.0\n"], "{said:?}");
    assert_eq!(run("files last run-{#}", &[]).code, 0);
    assert_eq!([read("run-1/log"), read("run-2/log")], ["7\n", "8\n"]);

    for (line, why) in
        [("--in {x} -- true", "t.tsv:2: cannot read 7"), ("-- echo {fiel}", "t.tsv:1: {fiel} names no column")]
    {
        let said = run(&format!("submit --csv t.tsv {line}"), &[]);
        assert!(said.code == 2 && said.err.contains(why), "{said:?}");
    }
    let batches = desk.node.json(&["batch", "ls"]);
    assert_eq!(batches.as_array().map(Vec::len), Some(1));
    assert_eq!(batches[0]["description"], "sh -c '{ cat {file}; hello; } > {file.}.out; echo $X > log'");
}

#[test]
#[ignore = "takes long"]
fn every_task_of_any_batch_has_a_row() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = crate::trio::device(&dir, "attic", &COMMANDS);
    node.start();
    let run = |line: &str| batch(&node, dir.path(), line, &[]);
    let rows = || run("results last -o json").json().as_array().cloned().expect("a list");
    assert_eq!(run("submit --array 1-20001:20000 --wait -- seq").code, 0);
    let long = &rows()[1];
    assert!(
        long["input"] == 20_001 && long["output"].as_str().is_some_and(|all| all.ends_with("\n20001")),
        "it was cut"
    );

    let task =
        |n| json!({"task_type": "echo", "payload": {"twice": 2 * n}, "metadata": {"parameters": {"n": n}}}).to_string();
    fs::write(dir.path().join("tasks"), (0..300).map(task).collect::<String>()).expect("room");
    assert_eq!(run("submit tasks --wait").code, 0);
    let pairs: Vec<_> = rows().iter().map(|row| json!([row["n"], row["twice"]])).collect();
    assert_eq!(pairs, (0..300).map(|n| json!([n, 2 * n])).collect::<Vec<_>>());

    assert_eq!(run("submit --array 1-2 --required-tags none -- true").code, 7);
    let said = run("results last");
    assert!(said.code == 0 && said.out.lines().count() == 3 && said.err.contains("have not ended"), "{said:?}");
}

#[test]
#[ignore = "needs tmux"]
fn a_terminal_shows_outputs_and_where_a_command_ran() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = crate::trio::device(&dir, "attic", &COMMANDS);
    node.start();
    let screen = crate::runner::terminal::screen(&node, dir.path());
    screen.enter("printf 'n\\n6\\n35\\n' | rc-node batch submit --csv - --wait -- factor {n}");
    screen.shows("35  completed  attic   35: 5 7");
    screen.prompt("here>");
    screen.enter("rc-node exec -- printf no-newline");
    screen.until("the device", |lines| lines.ends_with(&["no-newline", "rc-node: ran on attic", "here>"]));
    assert_eq!(node.say(&["exec", "--", "true"]).err, "", "elsewhere, standard error is the command's");
}
