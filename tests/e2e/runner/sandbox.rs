//! The sandbox as users see it: a command cannot harm the device, and a task whose limits a device cannot enforce is
//! not placed there, with the reason.

use crate::trio::device;
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device};
use serde_json::{Value, json};
use std::process::Command;

fn submit(node: &Device, dir: &tempfile::TempDir, task: &Value) -> (i32, String) {
    let file = dir.path().join("task.json");
    std::fs::write(&file, task.to_string()).expect("a file");
    let said = node.say(&["submit", "--file", file.to_str().expect("UTF-8"), "-o", "json"]);
    let id = said.json()["task_id"].as_str().expect("an id").to_owned();
    (said.code, id)
}

#[test]
#[ignore = "needs a sandbox"]
fn a_command_cannot_read_the_nodes_data() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let peers = node.json(&["peers"]);
    let (level, enforces) = (peers[0]["sandbox_level"].as_u64().expect("a level"), &peers[0]["enforces"]);
    let status = node.json(&["status"]);
    assert_eq!(status["sandbox_level"], level, "{status}");
    assert!(level == 2 || status["sandbox_lacks"].as_array().is_some_and(|why| !why.is_empty()), "{status}");
    rc_rig::needs!(SandboxLevel(1, node.sandbox_level()));
    assert_eq!(enforces.as_array().map(|list| list.contains(&json!("network"))), Some(true), "{peers}");
    let found = node.say(&[
        "exec",
        "--",
        "sh",
        "-c",
        "id -u; cat /proc/*/environ 2>/dev/null | tr '\\0' '\\n' | grep -c RC_NODE_DATA_DIR",
    ]);
    let lines: Vec<_> = found.out.lines().collect();
    assert!(lines[0] != "0" && lines.get(1).is_none_or(|count| *count == "0"), "{found:?}");
    let data = node.dir.display().to_string();
    let said = node.say(&["exec", "--", "ls", &data]);
    assert!(said.code != 0 && said.out.is_empty(), "{said:?}");
}

/// The number of processes with this word among their arguments.
fn alive_with(word: &str) -> usize {
    let entries = std::fs::read_dir("/proc").expect("the process table").flatten();
    let lines = entries.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
    lines.filter(|line| line.split(|byte| *byte == 0).any(|arg| arg == word.as_bytes())).count()
}

#[test]
#[ignore = "needs a sandbox"]
fn nothing_that_a_command_started_outlives_a_node_that_is_killed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    rc_rig::needs!(SandboxLevel(1, node.sandbox_level()));
    // An argument that no other process has.
    let word = format!("3600.{}", std::process::id());
    let line = format!("(setsid sleep {word} &) ; (sleep {word} & sleep {word} &) ; trap '' TERM; sleep {word}");
    node.submit(&["command", "--payload", &json!({"command": line, "shell": true}).to_string()]);
    let started = || if alive_with(&word) >= 3 { Ok(()) } else { Err(format!("{} run", alive_with(&word))) };
    rc_rig::wait::until("they run", crate::trio::PATIENCE, started);
    node.kill();
    let gone = || if alive_with(&word) == 0 { Ok(()) } else { Err(format!("{} are left", alive_with(&word))) };
    rc_rig::wait::until("nobody is left", crate::trio::PATIENCE, gone);
}

#[test]
fn a_limit_that_no_device_can_enforce_keeps_a_task_waiting_and_explain_says_which() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let payload = json!({"argv": ["echo", "held"]});
    let enforces = node.json(&["peers"])[0]["enforces"].clone();
    let can = |what: &str| enforces.as_array().expect("a list").contains(&json!(what));
    for (limit, words, sandbox) in [
        ("cpu", "--cpu-limit", json!({"cpu_limit": 50})),
        ("network", "a ban on the network", json!({"allow_network": false})),
        ("filesystem", "a ban on the device's own files", json!({"allow_filesystem": false})),
        ("memory", "--memory-limit", json!({"memory_limit": "200MB"})),
        ("file_size", "--max-file-size", json!({"max_file_size": "1MB"})),
    ] {
        let task = json!({"task_type": "command", "payload": payload, "sandbox": sandbox});
        let (code, id) = submit(&node, &dir, &task);
        if can(limit) {
            assert_eq!(code, 0, "{limit}");
            assert_eq!(node.result(&id, crate::trio::PATIENCE)["stdout"], "held\n", "{limit}");
        } else {
            assert_eq!(code, 7, "{limit}");
            let said = node.say(&["explain", &id]);
            assert!(said.out.contains(&format!("cannot enforce {words}")), "{said:?}");
        }
    }
    if !can("cpu") {
        let said = node.say(&["submit", "command", "--payload", r#"{"argv":["true"]}"#, "--cpu-limit", "50"]);
        assert_eq!(said.code, 7, "{said:?}");
    }
    let big = ["exec", "--max-file-size", "1000", "--", "sh", "-c", "head -c 5000 /dev/zero >f; stat -c %s f"];
    assert_eq!(node.say(&big).out, "1000\n");
    // No cut file comes back as if it were whole, though the shell succeeds.
    let line = "head -c 5000 /dev/zero >f; true";
    let said = node.say(&["exec", "--max-file-size", "1000", "--out", "f", "--", "sh", "-c", line]);
    assert_snapshot!(said.lines_with("^error|^  "), @"
    exit code 125
    --- stderr
    error: task [ID] failed on attic
      why: resource_exhausted: cannot read the files of `out`: f has reached the limit of 1000 bytes (--max-file-size) and may be cut
      try: rc-node show [ID]
           rc-node workdir ls [ID] (the files that it has left)
    ");
    assert_eq!(node.json(&["show", "last"])["attempts"].as_array().map(Vec::len), Some(1), "a retry would fail, too");
    let said = node.say(&["exec", "--max-file-size", "10", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the task is not valid
      why: `sandbox.max_file_size`: 10 bytes are too few for most files; did you mean 10MB?
      try: see `rc-node submit -h`
    ");
    // A task that asks for a permission that the owner does not grant is not placed either.
    let task = json!({"task_type": "command", "payload": payload, "sandbox": {"allow_network": true}});
    let (code, id) = submit(&node, &dir, &task);
    let said = node.say(&["explain", &id]);
    assert_eq!(code, 7);
    assert_snapshot!(said, @"
    exit code 0
    --- stdout
    [ID] (command) is pending: closest match is attic: its owner has not granted network_access; on attic, run: rc-node allow network_access
    No device is suitable now:

    DEVICE  SCORE  TASKS  VERDICT
    attic   -      0/5    its owner has not granted network_access

    What would make it run:
      on attic  after `rc-node allow network_access` there
    ");
}

/// The control groups that belong to the node with this process id.
fn groups_of(pid: &str) -> Vec<String> {
    let dirs = ["/sys/fs/cgroup/cpu", "/sys/fs/cgroup/memory", "/sys/fs/cgroup"];
    let entries = dirs.iter().flat_map(|dir| std::fs::read_dir(dir).into_iter().flatten().flatten());
    let own = format!("rc-node-{pid}-");
    entries.map(|entry| entry.path().display().to_string()).filter(|path| path.contains(&own)).collect()
}

#[test]
#[ignore = "needs control groups"]
fn control_groups_of_a_killed_node_are_removed_at_its_next_start() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let limits_cpu = node.json(&["peers"])[0]["enforces"].as_array().expect("a list").contains(&json!("cpu"));
    rc_rig::needs!(ControlGroups(limits_cpu));
    let pid = std::fs::read_dir("/proc").expect("there is one").flatten().find_map(|process| {
        let environ = std::fs::read(process.path().join("environ")).ok()?;
        let line = std::fs::read(process.path().join("cmdline")).ok()?;
        let data = format!("RC_NODE_DATA_DIR={}", node.dir.display());
        let ours = environ.split(|byte| *byte == 0).any(|variable| variable == data.as_bytes());
        let node = line.split(|byte| *byte == 0).nth(1) == Some(b"run");
        (ours && node).then(|| process.file_name().to_string_lossy().into_owned())
    });
    let pid = pid.expect("it runs");
    // A control group with a task in it.
    let payload = json!({"argv": ["sleep", "600"]}).to_string();
    let id = node.submit(&["command", "--payload", &payload, "--cpu-limit", "50", "--memory-limit", "100MB"]);
    rc_rig::wait::until("it runs", crate::trio::PATIENCE, || {
        let shown = node.show(&id)?;
        if shown["status"] == "running" { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    assert!(!groups_of(&pid).is_empty() || !std::path::Path::new("/sys/fs/cgroup/cpu").exists());
    node.kill();
    node.start();
    rc_rig::wait::until("they are gone", crate::trio::PATIENCE, || {
        let left = groups_of(&pid);
        if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
    });
}

/// Runs a shell line through `exec` on a device whose programs all start with `prefix`.
fn exec_below(prefix: &[&str], line: &str) -> CliOutput {
    let probe = Command::new(prefix[0]).args(&prefix[1..]).arg("true").status();
    rc_rig::needs!(Found(&prefix[..2].join(" "), probe.is_ok_and(|status| status.success())));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let device = Device::new(dir.path(), "alone", prefix);
    device.say(&["exec", "--", "sh", "-c", line])
}

#[test]
#[ignore = "needs user namespaces"]
fn a_command_has_no_rights_where_root_is_the_only_user() {
    let alone = ["unshare", "--user", "--map-root-user"];
    // With root's rights, `chroot` works.
    let line = "echo hi >file && cat file; PATH=$PATH:/usr/sbin:/sbin; chroot / true && echo root; true";
    let said = exec_below(&alone, line);
    assert_eq!((said.code, said.out.as_str()), (0, "hi\n"), "{said:?}");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_command_runs_where_namespaces_are_refused() {
    let refuse = "echo 0 >/proc/sys/user/max_user_namespaces && exec \"$@\"";
    let without = ["unshare", "--user", "--map-root-user", "sh", "-c", refuse, "sh"];
    let said = exec_below(&without, "echo hi >file && cat file");
    assert_eq!((said.code, said.out.as_str()), (0, "hi\n"), "{said:?}");
}

#[test]
#[ignore = "needs GNU env"]
fn a_command_has_its_exit_code_where_the_parent_of_the_node_ignores_children() {
    let said = exec_below(&["env", "--ignore-signal=CHLD"], "echo hi; exit 3");
    assert_eq!((said.code, said.out.as_str()), (3, "hi\n"), "{said:?}");
}

/// The files of NVIDIA's driver after a boot, and its program that makes the device nodes.
const NVIDIA: &str = r#"umask 022; chmod 755 .
mkdir -p bin dev proc/driver/nvidia/gpus/01 sys/bus/pci/devices/01 sys/class/drm/card0
echo 0x10de >sys/bus/pci/devices/01/vendor; ln -s "$PWD/sys/bus/pci/devices/01" sys/class/drm/card0/device
echo 'Device Minor: 0' >proc/driver/nvidia/gpus/01/information
cat >bin/nvidia-modprobe <<END
#!/bin/sh
umask 0; cd "$PWD/dev"
case \$* in '-c 0') : >nvidia0 ;; '-c 255') : >nvidiactl ;; '-u -c 0') : >nvidia-uvm ;; esac
END
chmod +x bin/nvidia-modprobe"#;

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_with_a_gpu_of_nvidia_has_what_cuda_needs_to_start() {
    let [dir, system] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    assert!(Command::new("sh").args(["-ec", NVIDIA]).current_dir(&system).status().expect("a shell").success());
    let mut node = device(&dir, "attic", &["--allow", "command,gpu"]);
    node.prefix = vec!["env".to_owned(), format!("RC_NODE_SENSORS={}", system.path().display())];
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    std::fs::write(system.path().join("dev/nvidia-uvm-tools"), "").expect("room");

    let line = "printf cuda >/proc/self/task/$$/comm && cat /proc/$$/comm && ls ${RC_GPU_NODE%/*}";
    let said = node.say(&["exec", "--gpu", "--", "sh", "-c", line]);
    assert_eq!(said.out, "cuda\nnvidia-uvm\nnvidia-uvm-tools\nnvidia0\nnvidiactl\n", "{said:?}");
    assert_eq!(node.say(&["exec", "--", "sh", "-c", line]).out, "", "for others /proc stays read-only");
}
