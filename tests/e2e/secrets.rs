//! Secrets as users set and use them.

mod guests;
mod leaks;

use crate::membership::certified::sees;
use crate::trio::{PATIENCE, Trio, address, device};
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;

const COMMANDS: &[&str] = &["--allow", "command"];
/// Prints the value of `KEY` backwards, which no mask hides.
const REVEAL: &str = "printf %s \"$KEY\" | rev";

/// Runs `secret set` with this input. Machines without a sandbox need `--force`.
fn try_set(node: &Device, words: &str, value: &[u8]) -> CliOutput {
    finish(node.command(&[&["secret", "set", "--force"], &Vec::from_iter(words.split(' '))[..]].concat()), value)
}

fn set(node: &Device, words: &str, value: &str) -> String {
    let said = try_set(node, words, value.as_bytes());
    assert_eq!(said.code, 0, "{said:?}");
    said.err
}

/// Runs a shell line in `dir` with a verb and its flags.
fn shell_in(dir: &Path, node: &Device, words: &str, line: &str) -> CliOutput {
    let mut command = node.command(&[&Vec::from_iter(words.split(' '))[..], &["--", "sh", "-c", line]].concat());
    command.current_dir(dir);
    finish(command, b"")
}

fn shell(node: &Device, words: &str, line: &str) -> CliOutput {
    shell_in(&node.dir, node, words, line)
}

/// The value of `KEY` that a command gets on this device.
fn value_on(from: &Device, on: &str) -> String {
    let said = shell(from, &format!("exec --secret KEY --only-device {on}"), REVEAL);
    assert_eq!(said.code, 0, "{said:?}");
    said.out.trim_end().chars().rev().collect()
}

/// The end of a run that a device submits for a schedule.
fn run_schedule(node: &Device, name: &str) -> Value {
    let said = node.say(&["schedule", "run", name]);
    assert_eq!(said.code, 0, "{said:?}");
    node.result(said.out.trim(), PATIENCE)
}

fn call(node: &Device, method: &str, path: &str, body: &Value) -> Value {
    node.api().call(method, path, &body.to_string(), PATIENCE).expect("an answer").json()
}

#[track_caller]
fn assert_fails(said: &CliOutput, words: &str) {
    assert!(said.code != 0 && said.err.contains(words), "{words}: {said:?}");
}

/// Sets a secret for `barn` and submits a task while that device is off. Then `barn` returns, and finds only `cellar`.
fn submit_while_away(trio: &mut Trio) {
    let cellar = address(&trio.nodes[2]);
    trio.nodes[1].kill();
    sees(&trio.nodes[0], 2);
    assert!(set(&trio.nodes[0], "KEY --for barn", "one").contains("get it when they are online: barn"));
    let id = shell(&trio.nodes[0], "exec -d --secret KEY", REVEAL).out;
    for word in ["sealed_secret", r#""secrets":["KEY"]"#] {
        until("cellar has it", PATIENCE, || leaks::files_with(&trio.nodes[2].dir, word).pop().ok_or(word.to_owned()));
    }
    trio.nodes[0].kill();
    trio.nodes[1].flags.extend(["--peer".to_owned(), cellar]);
    trio.nodes[1].start();
    assert_eq!(trio.nodes[2].result(id.trim(), PATIENCE)["result"]["stdout"], "eno");
}

#[test]
#[ignore = "takes long"]
fn a_secret_is_set_changed_shared_and_removed() {
    let trio = Trio::start(COMMANDS);
    let [attic, barn, cellar] = &trio.nodes[..] else { unreachable!() };
    let said = set(attic, "KEY --for barn", "one\n");
    assert!(said.starts_with("KEY is for barn\nit can also be used and changed from: attic\n"), "{said}");
    assert_eq!([value_on(attic, "barn"), value_on(barn, "barn")], ["one"; 2]);
    let listed = cellar.json(&["secret", "ls"]);
    assert_eq!([&listed[0]["devices"], &listed[0]["submitters"]], [&json!(["barn"]), &json!(["attic"])]);
    let explained = attic.say(&["plan", "command", "-p", "command=true", "--secret", "KEY", "--only-device", "cellar"]);
    for words in ["does not have the secret KEY", "rc-node secret share KEY --for cellar"] {
        assert!(explained.out.contains(words), "{explained:?}");
    }
    let keyed = [attic, barn].map(|node| shell(node, "exec -d --idempotency-key once --secret KEY", "true").out);
    assert!(!keyed[0].is_empty() && keyed[0] == keyed[1], "{keyed:?}");

    assert_eq!(shell(attic, "schedule add job @yearly --secret KEY", REVEAL).code, 0);
    let failed = shell(attic, "exec -d --secret KEY --max-retries 0", &format!("{REVEAL}; test $KEY = two")).out;
    assert_eq!(attic.result(failed.trim(), PATIENCE)["status"], "failed");
    set(barn, "KEY", "two\r\n");
    assert_eq!(run_schedule(cellar, "job")["result"]["stdout"], "owt", "a device without the secret submits the run");
    assert_eq!(cellar.say(&["retry", failed.trim()]).code, 0);
    assert_eq!(cellar.result(failed.trim(), PATIENCE)["status"], "completed");

    // The device that asks does not have the value.
    assert_eq!(
        attic.json(&["secret", "share", "KEY", "--for", "cellar", "--force"])["devices"],
        json!(["barn", "cellar"])
    );
    assert_eq!(value_on(cellar, "cellar"), "two");

    let said = set(attic, "KEY --for cellar", "three");
    assert!(said.contains("these schedules go on using it; check that they are yours: job"), "{said}");
    assert_eq!(run_schedule(barn, "job")["result"]["stdout"], "eerht");
    assert_eq!(barn.json(&["secret", "ls"])[0]["devices"], json!(["cellar"]));
    assert_fails(&shell(barn, "exec --secret KEY", REVEAL), "this device may not use the secret KEY");

    let said = cellar.say(&["secret", "rm", "KEY"]);
    assert_eq!(
        said.err,
        "the schedule job would stop working: it needs the secret KEY\n\
         KEY is removed from cellar\nthese schedules do not get it until you add them again: job\n"
    );
    assert_eq!([attic, barn].map(|node| node.json(&["secret", "ls"])), [json!([]), json!([])]);
    assert_fails(&shell(attic, "exec --secret KEY", REVEAL), "no secret is named KEY");
    assert_fails(&attic.say(&["secret", "rm", "KEY"]), "no secret is named");
    set(barn, "KEY --for cellar", "four");
    assert_eq!(value_on(barn, "cellar"), "four");
    assert_eq!(run_schedule(barn, "job")["error"]["class"], "permission_denied");
    assert_eq!(attic.json(&["ps"]).as_array().map(|all| all.iter().any(|it| it["name"] == "KEY")), Some(false));
}

#[test]
fn a_device_that_was_offline_runs_the_task_when_the_one_that_set_the_secret_is_gone() {
    let mut trio = Trio::start(COMMANDS);
    submit_while_away(&mut trio);
    trio.nodes[2].kill();
    trio.nodes[1].kill();
    trio.nodes[1].start();
    assert_eq!(value_on(&trio.nodes[1], "barn"), "one", "alone after a restart");
}

#[test]
fn phones_and_devices_whose_owners_refuse_get_no_secret() {
    let trio = Trio::start_with(COMMANDS, |node| match node.name.as_str() {
        "barn" => node.flags.push("--no-secrets".to_owned()),
        "cellar" => node.flags.extend(["--role", "mobile"].map(String::from)),
        _ => {}
    });
    assert!(set(&trio.nodes[0], "KEY", "one").starts_with("KEY is for attic\n"));
    assert_fails(&try_set(&trio.nodes[0], "KEY --for barn", b"two"), "barn takes no secrets");
    assert_fails(&try_set(&trio.nodes[0], "KEY --for bran", b"two"), "did you mean \"barn\"");
    assert_eq!(value_on(&trio.nodes[0], "attic"), "one");
}

#[test]
#[ignore = "takes long"]
fn a_secret_file_is_private_and_never_comes_back() {
    let (dir, here) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    // No node runs: each command starts its own.
    let node = device(&dir, "attic", &[]);
    assert_eq!(try_set(&node, "KEY", b"\0binary\xff\n").code, 0);
    set(&node, "PEM", "first line of it\nsecond\n");
    fs::write(here.path().join("id"), "mine").expect("room");
    let run = |flags: &str, line: &str| shell_in(here.path(), &node, &format!("exec {flags}"), line);
    let line = "stat -c %a .ssh/key; wc -c < .ssh/key; cat id; echo \"[$KEY]\"; sed -i s/d$/x/ id; touch made";
    let said = run("--secret KEY:.ssh/key --secret PEM:id --in . --out ** --out .ssh/*", line);
    assert_eq!((said.code, said.out.as_str()), (0, "600\n9\n***\n[]\n"), "{said:?}");
    assert_eq!(run("--secret PEM:id --in . --out **", "rm id").code, 0);
    assert_eq!(fs::read_to_string(here.path().join("id")).expect("it stays"), "mine");
    assert!(here.path().join("made").exists() && !here.path().join(".ssh/key").exists());
    for (flags, why) in [
        ("--secret KEY", "is not text; ask for a file"),
        ("--secret KEY:../x", "below the work directory"),
        ("--secret KEY:id --in id", "is used twice"),
        ("--secret KEY:a --secret PEM:a/b", "is used twice"),
        ("--secret PEM --env PEM=x", "also set by"),
        ("--secret PEM:state/id --checkpoint state/", "is in the checkpoint"),
        ("--secret PEM=x", "a value is never an argument"),
    ] {
        assert_fails(&run(flags, "true"), why);
    }
    for (words, value, why) in
        [("A hunter2", "", "never an argument"), ("A=hunter2", "", "never an argument"), ("A", "\n", "is empty")]
    {
        let said = try_set(&node, words, value.as_bytes());
        assert!(said.code == 2 && said.err.contains(why) && !said.err.contains("hunter2"), "{said:?}");
    }
    assert_fails(&try_set(&node, "A", &[b'x'; 32 * 1024 + 1]), "longer than 32768 bytes");
    set(&node, "LONG", &"xy".repeat(16 * 1024));
    assert_eq!(run("--secret LONG", "echo ${#LONG} $LONG").out, "32768 ***\n");
    let said = run("--env GH_TOKEN=x --env MAX_TOKENS=5", "true");
    assert!(said.err.contains("--secret GH_TOKEN") && !said.err.contains("MAX_TOKENS"), "{said:?}");
}

#[test]
fn batches_map_flows_and_assistants_take_secrets() {
    let trio = Trio::start(COMMANDS);
    let (attic, here) = (&trio.nodes[0], tempfile::tempdir().expect("a directory"));
    set(attic, "KEY --for barn", "abc");
    let run = |words: &[&str]| {
        let mut command = attic.command(words);
        command.current_dir(&here);
        let said = finish(command, b"");
        assert_eq!(said.code, 0, "{words:?}: {said:?}");
        said.out
    };
    fs::write(here.path().join("a.txt"), "").expect("room");
    assert!(run(&["map", "--secret", "KEY", &format!("cat {{}}; {REVEAL}"), "a.txt"]).contains("cba"));
    assert!(run(&["exec", "--all", "--secret", "KEY", "--", "sh", "-c", REVEAL]).contains("cba"));
    run(&["batch", "submit", "--array", "1-2", "--secret", "KEY", "--wait", "--", "sh", "-c", "test $KEY = abc"]);

    let flow = json!({"tasks": {
        "a": {"task_type": "command", "payload": {"command": "echo $RC_DEVICE"}},
        "b": {"task_type": "echo", "payload": {"message": "{{tasks.a.result.stdout}}"}},
        "c": {"task_type": "command", "payload": {
            "command": "test $KEY$(cat) = abcbarn", "stdin": "{{tasks.b.result.message}}", "secrets": ["KEY"]
        }},
    }});
    fs::write(here.path().join("flow.json"), flow.to_string()).expect("room");
    run(&["flow", "run", "flow.json", "--wait"]);
    run(&["template", "add", "own", "flow.json"]);
    run(&["schedule", "add", "flow", "@yearly", "--template", "own"]);
    let id = trio.nodes[2].say(&["schedule", "run", "flow"]).out;
    assert_eq!(attic.json(&["batch", "show", id.trim(), "--wait=120s"])["completed"], 3);

    let asked = json!({"command": REVEAL, "secrets": ["KEY"]});
    let (text, failed) = crate::cli::mcp::Server::start(attic, &[]).call("run_command", &asked);
    assert!(failed && text.contains("rc-node mcp --secret KEY"), "{text}");
    let (text, failed) = crate::cli::mcp::Server::start(attic, &["--secret", "KEY"]).call("run_command", &asked);
    assert!(!failed && text.contains("cba"), "{text}");
    let task = json!({"task_type": "command", "payload": asked});
    let on_terminal = json!({"command": "sh", "secrets": ["KEY"], "terminal": "xterm"});
    let refused = call(attic, "POST", "/v1/tasks", &json!({"task_type": "command", "payload": on_terminal}));
    assert!(refused["detail"].to_string().contains("a terminal cannot have secrets"), "{refused:#}");
    assert!(call(attic, "POST", "/tasks", &task)["detail"].to_string().contains("send the task to /v1/tasks"));
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn a_schedule_keeps_the_software_that_was_approved() {
    rc_rig::needs!(PackageManagers);
    let channel = rc_rig::channel::TestChannel::start();
    channel.control(&["hide -2.0-"]);
    let desk = crate::software::with::SoftwareDesk::started(Some(&channel));
    set(&desk.node, "KEY", "abc");
    assert_eq!(shell(&desk.node, "schedule add job @yearly --secret KEY --with hello", "hello").code, 0);
    channel.control(&[]);
    assert_eq!(desk.node.say(&["software", "update", "hello"]).code, 0);
    assert_eq!(run_schedule(&desk.node, "job")["result"]["stdout"], "hello 1.0\n");
    assert_eq!(shell(&desk.node, "exec --secret KEY --with hello", "hello").out, "hello 2.0\n");
}

/// Types into a terminal once the prompt is there. Prints what the terminal shows, the exit code, and whether it echoes.
const TYPIST: &str = r"
import os, pty, subprocess, sys, termios
master, terminal = pty.openpty()
child = subprocess.Popen(sys.argv[2:], stdin=terminal, stdout=terminal, stderr=terminal)
shown = b''
while b'(not shown): ' not in shown:
    shown += os.read(master, 1000)
os.write(master, sys.argv[1].encode())
code = child.wait()
os.write(terminal, b'END')
while not shown.endswith(b'END'):
    shown += os.read(master, 1000)
print(shown.decode(), code, bool(termios.tcgetattr(terminal)[3] & termios.ECHO))
";

#[test]
#[ignore = "needs Python"]
fn the_prompt_shows_no_value_and_restores_the_terminal() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = device(&dir, "attic", COMMANDS);
    node.start();
    let asks = node.command(&["secret", "set", "KEY", "--force"]);
    for (typed, end) in
        [("hunter2\n", "END 0 True\n"), ("hunter3\u{3}", "END 130 True\n"), ("hunter4\nmore\n", "END 2 True\n")]
    {
        let mut typist = Command::new("python3");
        typist.args(["-c", TYPIST, typed]).arg(asks.get_program()).args(asks.get_args());
        typist.envs(asks.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let said = finish(typist, b"");
        assert!(said.out.ends_with(end) && !said.out.contains("hunter"), "{said:?}");
    }
    assert_eq!(value_on(&node, "attic"), "hunter2");
}
