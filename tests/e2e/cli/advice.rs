//! The command line says what fits the situation: its advice can be followed, and its commands agree.

use crate::trio::{PATIENCE, device, transcript};
use insta::assert_snapshot;
use rc_rig::device::finish;
use rc_rig::wait::until;

#[test]
fn without_a_node_no_command_is_advised_that_needs_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let device = device(&dir, "alone", &[]);
    let say = |args: &[&str]| {
        let mut command = device.command(args);
        command.env("RC_NODE_NAME", "alone");
        finish(command, b"")
    };
    let waits = say(&["submit", "echo", "--min-cpu-cores", "4000", "--wait=1ms"]);
    assert_snapshot!(waits, @"
    exit code 7
    --- stderr
    stored on 1 device; no other device that stores tasks is online
    task [ID]
    error: task [ID] is accepted, but no device is suitable now
      why: closest match is alone: has [N] CPU cores, the task needs 4000
      try: start a node with `rc-node start`, then: rc-node explain [ID]
    ");
    let failed = say(&["submit", "python_eval", "-p", "expression=1/0", "--wait"]);
    assert_snapshot!(failed, @r#"
    exit code 1
    --- stderr
    stored on 1 device; no other device that stores tasks is online
    task [ID]
    error: task [ID] failed on alone
      why: task_error: Traceback (most recent call last):
             File "<expression>", line 1, in <module>
               1/0
               ~~~
           ZeroDivisionError: division by zero
      try: start a node with `rc-node start`, then: rc-node show [ID]
    "#);
}

#[test]
fn an_ended_task_needs_no_advice_and_a_cancelled_one_is_not_cancelling() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[]);
    node.start();
    let id = node.submit(&["echo", "--min-cpu-cores", "4000"]);
    assert_snapshot!(node.say(&["explain", &id]).masking(r"--min-cpu-cores [\d.]+", "--min-cpu-cores [N]"), @"
    exit code 0
    --- stdout
    [ID] (echo) is pending: closest match is attic: has [N] CPU cores, the task needs 4000
    No device is suitable now:

    DEVICE  SCORE  TASKS  VERDICT
    attic   -      0/5    has [N] CPU cores, the task needs 4000

    What would make it run:
      on attic  now, with --min-cpu-cores [N]
    ");
    assert_snapshot!(node.say(&["show", &id]), @"
    exit code 0
    --- stdout
    task          [ID]
    type          echo
    status        pending
    note          closest match is attic: has [N] CPU cores, the task needs 4000
    submitted     [TIMESTAMP]
    age           [AGE]
    accepted by   attic
    priority      normal
    submitter     attic
    requirements  --min-cpu-cores 4000
    payload       {}
    ");
    let typo = node.say(&["submit", "nosuch"]);
    assert_snapshot!(typo, @"
    exit code 7
    --- stdout
    [ID]
    --- stderr
    no device has the task type nosuch; `rc-node cancel last` cancels the task; a type of your own needs its worker (rc-node help task-types)
    for a program, with your options before the --, run: rc-node exec -- nosuch
    ");
    // The answer may come before the end, but the end is no more than a write to disk away.
    let said = node.say(&["cancel", &id]);
    assert_snapshot!(said.masking("cancell(ing|ed)", "[CANCELLING OR CANCELLED]"), @"
    exit code 0
    --- stdout
    task    [ID]
    status  [CANCELLING OR CANCELLED]
    ");
    until("it is cancelled", PATIENCE, || {
        let said = node.say(&["cancel", &id]).out;
        if said.ends_with("  cancelled\n") { Ok(()) } else { Err(said) }
    });
    assert_snapshot!(node.say(&["explain", &id]), @"
    exit code 0
    --- stdout
    [ID] (echo) was cancelled
    If submitted now, it would wait, because no device is suitable:

    DEVICE  SCORE  TASKS  VERDICT
    attic   -      0/5    has [N] CPU cores, the task needs 4000
    ");
}

#[test]
fn the_owner_is_not_said_to_have_done_what_others_may_have_done() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[]);
    node.start();
    assert_eq!(node.say(&["policy", "pause"]).code, 0);
    let (status, _) = until("it is paused", PATIENCE, || {
        let said = node.say(&["status"]);
        if said.out.contains("accepts no work") { Ok(said) } else { Err(said.out) }
    });
    assert_snapshot!(status.lines_with("accepts no work|owner"), @"
    exit code 0
    --- stdout
    accepts no work  paused
    ");
}

#[test]
fn a_first_attempt_is_answered_with_a_line_that_works() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let job = dir.path().join("job");
    std::fs::create_dir_all(job.join("notes")).expect("room");
    std::fs::write(job.join("my train"), "#!/bin/sh\necho meant").expect("room");
    std::fs::write(job.join("train.sh"), "echo meant").expect("room");
    std::fs::write(job.join("notes/meant"), "").expect("room");
    let shell = |line: &str| {
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &line.replacen("rc-node", "\"$0\"", 1)]).arg(&node.program);
        node.set_environment(&mut shell).current_dir(&job);
        rc_rig::device::finish(shell, b"")
    };

    for (typed, code) in [("submit train.sh", 7), ("submit command ls -1 notes train.sh", 2), ("map 'ls {}' notes", 1)]
    {
        let said = shell(&format!("rc-node {typed}"));
        let (_, line) =
            said.err.lines().find_map(|line| line.split_once("run: ")).unwrap_or_else(|| panic!("{said:?}"));
        assert_eq!(said.code, code, "{said:?}");
        assert!(shell(line).out.contains("meant"), "{line}");
    }
    for typed in ["'my train'", "ls -1 notes train.sh", "sh 'my train'"] {
        assert!(shell(&format!("rc-node submit --wait {typed}")).out.contains("meant"), "{typed}");
    }

    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    assert_snapshot!(node.say(&["join", &address]).naming(&address, "ADDRESS"), @"
    exit code 2
    --- stderr
    error: an address lets no device in
      why: it takes the three words that `rc-node invite` shows on ADDRESS
      try: rc-node join WORDS --peer ADDRESS
    ");
}

#[test]
fn a_flow_is_not_blamed_for_a_mistake_after_set() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("flow.toml");
    std::fs::write(&file, "[tasks.a]\ntask_type = \"echo\"\npayload = \"{{x}}\"\n").expect("room");
    let file = file.to_str().expect("UTF-8");
    let device = device(&dir, "alone", &[]);
    let cases: &[&[&str]] = &[&["--set", "x=1", "--set", "y=2"], &["--set", "=2"]];
    assert_snapshot!(transcript(&device, &["flow", "validate", file], cases), @r#"
    === rc-node flow validate [TMP]/flow.toml --set x=1 --set y=2
    exit code 2
    --- stderr
    error: --set has an unknown variable
      why: the flow has no variable `y`; it has x
      try: correct its name

    === rc-node flow validate [TMP]/flow.toml --set =2
    exit code 2
    --- stderr
    error: --set "=2" has no name before the `=`
      try: write --set key=value
    "#);
}

#[test]
fn peers_shows_a_device_and_answers_guesses() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let task = node.submit(&["sleep", "600"]);
    until("it runs", PATIENCE, || {
        let shown = node.say(&["peers", "attic"]).out;
        if shown.contains(&task) && shown.contains(" running  attic") { Ok(()) } else { Err(shown) }
    });

    assert_eq!(node.say(&["peers", "drain", "attic"]).code, 0);
    let shown = node.say(&["peers", "Attic"]).out;
    for part in ["\naccepts no work  draining", "system_commands", "127.0.0.1:", &task] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert_eq!(node.json(&["peers", "attic"])["id"], node.json(&["peers", "ls"])[0]["id"]);

    for (word, advice) in [("add", "rc-node invite"), ("atic", "rc-node peers attic"), ("wake", "pause, resume, drain")]
    {
        let said = node.say(&["peers", word]);
        assert!(said.code == 2 && said.err.contains(advice), "{said:?}");
    }
}
