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
