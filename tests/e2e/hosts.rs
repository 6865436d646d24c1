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
