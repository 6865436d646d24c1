//! Templates: they are checked when they are stored, may take files, and never count as tasks of the user.

use crate::trio::{NAMES, PATIENCE, device, transcript};
use insta::assert_snapshot;
use std::fs;

#[test]
fn a_stored_template_is_not_a_task_of_its_user() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &[]);
    node.start();
    let file = dir.path().join("flow.json");
    fs::write(&file, r#"{"tasks": {"one": {"task_type": "echo"}}}"#).expect("room");
    let file = file.to_str().expect("UTF-8");
    let add = || assert_eq!(node.say(&["template", "add", "pair", file]).code, 0);
    // Events are recorded from the first listener on.
    assert_eq!(node.say(&["events"]).code, 0);
    add();
    let status = node.json(&["status"]);
    assert_eq!((&status["tasks_open"], &status["tasks_kept"]), (&0.into(), &0.into()), "{status:#}");
    assert_eq!(status["queue"]["normal"]["tasks"], 0, "{status:#}");
    let metrics = node.say(&["metrics"]).out;
    let queue = "rcnode_queue_tasks{priority=\"normal\"} 0";
    for zero in ["rcnode_tasks_open 0", "rcnode_tasks_kept 0", "rcnode_tasks_accepted_total 0", queue] {
        assert!(metrics.lines().any(|line| line == zero), "{zero}: {metrics}");
    }
    let said = node.say(&["cancel", "last"]);
    assert_snapshot!(said, @"
    exit code 3
    --- stderr
    error: there is no such task
      why: no task was submitted on this device
      try: `rc-node ps` lists the cluster's tasks
    ");
    let templates = || node.json(&["template", "ls"]).as_array().map(Vec::len);
    assert_eq!(templates(), Some(1));

    let id = node.submit(&["echo", "-p", "n=1"]);
    node.result(&id, PATIENCE);
    // Replacing a template ends one of these tasks and creates another.
    add();
    let last = |node: &rc_rig::device::Device| node.json(&["show", "last"])["task_id"].clone();
    assert_eq!(last(&node), id.as_str());
    assert_eq!(node.json(&["stats"])["total"]["total"], 1);
    assert_snapshot!(node.say(&["events"]).naming(&id, "[ECHO]").lines_with("on_submit|flow_template").masking(r"[\d:.]{12}Z", "[TIME]"), @"
    exit code 0
    --- stdout
    [TIME]  on_submit  [ECHO]  echo  on attic
    ");
    assert_eq!(node.json(&["ps"]).as_array().map(Vec::len), Some(1));
    node.kill();
    node.start();
    assert_eq!(last(&node), id.as_str());
    assert_eq!(node.json(&["template", "ls"]).as_array().map(Vec::len), Some(1));
    assert_eq!(node.json(&["status"])["tasks_open"], 0);
}

#[test]
fn a_template_that_could_never_run_is_not_stored() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &[]);
    node.start();
    let file = dir.path().join("flow.yaml");
    let open = "a: {task_type: echo, payload: \"{{size}}\"}";
    let refusals = ["b: {task_type: ehco}", "b: {task_type: sleep, payload: {duration: soon}}"].map(|task| {
        fs::write(&file, format!("tasks:\n  {open}\n  {task}\n")).expect("room");
        node.say(&["template", "add", "pair", file.to_str().expect("UTF-8")]).titled(task)
    });
    assert_snapshot!(refusals.concat(), @r#"
    === b: {task_type: ehco}
    exit code 2
    --- stderr
    error: the flow is not valid
      why: [TMP]/flow.yaml:3:7: task `b`: `task_type`: no device knows "ehco"; did you mean "echo"?
      try: correct the flow

    === b: {task_type: sleep, payload: {duration: soon}}
    exit code 2
    --- stderr
    error: the flow is not valid
      why: [TMP]/flow.yaml:3:25: task `b`: `payload`: `duration` must be a number of seconds: "soon" is not a duration; write e.g. 500ms, 90s, 5m, 1h30m, 1d or 2w
      try: correct the flow
    "#);
    assert_eq!(node.json(&["template", "ls"]).as_array().map(Vec::len), Some(0));

    fs::write(&file, "variables: {time: null}\ntasks:\n  b: {task_type: sleep, payload: {duration: \"{{time}}\"}}\n")
        .expect("room");
    assert_eq!(node.say(&["template", "add", "pair", file.to_str().expect("UTF-8")]).code, 0);
    let run = ["template", "run", "pair", "--set", "time=1", "--set"];
    assert_snapshot!(transcript(&node, &run, &[&["time=soon"], &["tiem=1"]]), @r#"
    === rc-node template run pair --set time=1 --set time=soon
    exit code 2
    --- stderr
    error: the flow is not valid
      why: template pair: task `b`: `payload`: `duration` must be a number of seconds: "soon" is not a duration; write e.g. 500ms, 90s, 5m, 1h30m, 1d or 2w
      try: correct the values of --set

    === rc-node template run pair --set time=1 --set tiem=1
    exit code 2
    --- stderr
    error: --set has an unknown variable
      why: the flow has no variable `tiem`; did you mean `time`?
      try: correct its name
    "#);
}

#[test]
fn a_template_runs_for_each_file_of_the_command_line() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &["--allow", "command"]);
    node.start();
    let files = ["spring", "summer"].map(|folder| {
        let file = dir.path().join(folder).join(format!("in {folder}.txt"));
        fs::create_dir(dir.path().join(folder)).and_then(|()| fs::write(&file, folder)).expect("room");
        file.to_str().expect("UTF-8").to_owned()
    });

    let line = "echo $(cat {}) {{word}} > out/{/}";
    assert_eq!(node.say(&["template", "add", "sign", "--command", line]).code, 0);
    let said = node.say(&["template", "run", "sign", &files[0], &files[1], "--set", "word=$HOME", "--wait"]);
    assert_eq!(said.code, 0, "{said:?}");

    let fetched = node.command(&["batch", "files", "sign"]).current_dir(dir.path()).output().expect("an end");
    assert!(fetched.status.success(), "{fetched:?}");
    let read = |name: &str| fs::read_to_string(dir.path().join("out").join(name)).expect(name);
    assert_eq!([read("in spring.txt"), read("in summer.txt")], ["spring $HOME\n", "summer $HOME\n"]);

    for (words, why) in [
        (&["template", "run", "sign"][..], "template run sign FILE"),
        (&["template", "run", "sign", &files[0]], "the variable `word` has no value"),
        (&["template", "run", "sign", &files[0], &files[0]], "has the same name"),
        (&["template", "add", "nested", "--command", "sh -c 'wc {}'"], "could run as commands"),
    ] {
        let said = node.say(words);
        assert!(said.code == 2 && said.err.contains(why), "{said:?}");
    }
}
