//! The node on other systems than this one, with stand-ins for what they do differently.

use crate::trio::device;
use std::fs;

#[test]
fn a_file_system_without_sockets_is_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = device(&dir, "stick", &[]);
    fs::create_dir(&node.dir).expect("room");
    // The FUSE driver of exFAT makes an empty file of a socket.
    fs::write(node.dir.join("node.sock"), "").expect("room");
    let said = node.say(&node.flags.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(said.code == 1 && said.err.contains("exFAT") && !said.err.contains("already running"), "{said:?}");
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn commands_keep_the_variables_of_android_and_only_there() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let needed =
        ["LD_PRELOAD=libm.so.6", "ANDROID_DATA=/data", "BOOTCLASSPATH=/a.jar", "PREFIX=/usr", "TERMUX_VERSION=1"];
    for (name, root) in [("phone", "ANDROID_ROOT=/system"), ("pc", "ANDROID_HOME=/sdk")] {
        let mut node = device(&dir, name, &["--allow", "command"]);
        node.prefix = ["env", root, "TOKEN=secret"].iter().chain(&needed).map(ToString::to_string).collect();
        node.start();
        let said = node.say(&["exec", "--", "env"]);
        assert!(said.code == 0 && !said.out.contains("TOKEN"), "{said:?}");
        for variable in needed.iter().chain([&root]) {
            assert_eq!(said.out.lines().any(|line| line == *variable), name == "phone", "{variable}: {said:?}");
        }
    }
}

/// A node on a system where these functions in C replace those of its library.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn with_functions(dir: &tempfile::TempDir, code: &str) -> rc_rig::device::Device {
    let (source, library) = (dir.path().join("system.c"), dir.path().join("system.so"));
    fs::write(&source, format!("#define _GNU_SOURCE\n#include <errno.h>\n#include <sys/resource.h>\n{code}"))
        .expect("room");
    let built = std::process::Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status();
    assert!(built.expect("a C compiler").success());
    let mut node = device(dir, "mac", &["--allow", "command"]);
    node.prefix = vec!["env".to_owned(), format!("LD_PRELOAD={}", library.display())];
    node.start();
    node
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn workers_run_and_are_limited_where_the_kernel_refuses_their_limit_as_macos_does() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = with_functions(
        &dir,
        "int setrlimit(__rlimit_resource_t kind, const struct rlimit *limit) {\
        if (kind == RLIMIT_DATA) { errno = EINVAL; return -1; } return prlimit(0, kind, limit, 0); }",
    );
    let said = node.say(&["submit", "python_eval", "-p", "expression=6*7", "--wait"]);
    assert!(said.code == 0 && said.out.contains("42"), "{said:?}");
    let bomb = "expression=len([str(n) * 100000 + 'x' for n in range(10, 1500)])";
    let said = node.say(&["submit", "python_eval", "-p", bomb, "--wait"]);
    assert!(said.code == 1 && said.err.contains("exceeded the limits of a python worker"), "{said:?}");
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn a_type_whose_processes_cannot_start_is_not_offered() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node =
        with_functions(&dir, "int execvp() { errno = EACCES; return -1; } int posix_spawnp() { return EACCES; }");
    for task_type in ["python_eval", "wasm", "command"] {
        assert!(node.log().contains(&format!("does not offer {task_type}")), "{}", node.log());
    }
    let said = node.say(&["submit", "python_eval", "-p", "expression=1"]);
    assert!(said.code == 7 && said.err.contains("is not possible"), "{said:?}");
    assert_eq!(node.say(&["submit", "echo", "--wait"]).code, 0);
}

#[test]
#[cfg(target_os = "linux")]
fn a_laptop_stays_awake_for_a_task_and_is_told_about_its_lid() {
    use rc_rig::wait::{PATIENCE, until};
    let dir = tempfile::tempdir().expect("a temporary directory");
    let system = dir.path().join("system");
    for dir in ["bin", "etc/systemd", "proc/acpi/button/lid/LID0"] {
        fs::create_dir_all(system.join(dir)).expect("room");
    }
    let inhibit = "#!/bin/sh\nlock=\"$0$1\"; shift 3; : >\"$lock\"; \"$@\"; rm \"$lock\"\n";
    rc_rig::executable::write(&system.join("bin/systemd-inhibit"), inhibit);
    let mut node = device(&dir, "laptop", &[]);
    node.prefix = vec!["env".to_owned(), format!("RC_NODE_SENSORS={}", system.display())];
    node.start();
    assert!(node.say(&["doctor"]).out.contains("HandleLidSwitchExternalPower=ignore"));
    let lock = system.join("bin/systemd-inhibit--what=sleep");
    assert!(!lock.exists());
    node.submit(&["sleep", "-p", "duration=600"]);
    until("sleep is blocked", PATIENCE, || lock.exists().then_some(()).ok_or_else(|| node.log()));
    node.kill();
    until("the lock ends with the node", PATIENCE, || (!lock.exists()).then_some(()).ok_or_else(String::new));
}
