//! `exec` behaves like the command itself: same output, same exit code.

use crate::trio::{Trio, device, transcript};
use insta::assert_snapshot;
use rc_rig::device::finish;

#[test]
#[ignore = "takes long"]
fn exec_exits_as_the_command_did() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let cases: &[&[&str]] = &[
        &["--", "sh", "-c", "echo out; echo err >&2; exit 7"],
        &["--", "true"],
        &["--", "sh", "-c", "kill -TERM $$"],
        &["--", "sh", "-c", "kill -9 $$"],
        &["--timeout", "300ms", "--", "sleep", "60"],
        &["--env", "A=b c", "--", "sh", "-c", "echo $A"],
        &["--", "printf", "%s|", "a b", "*"],
    ];
    // These commands end so soon that `exec` may miss their second loss. `suspension` tests that notice.
    let said = transcript(&node, &["exec"], cases);
    let said = String::from_iter(said.split_inclusive('\n').filter(|line| !line.contains("has lost its work")));
    assert_snapshot!("exit_codes", said);
    let said = finish(node.command(&["exec", "-i", "--", "tr", "a-z", "A-Z"]), b"loud");
    assert_eq!((said.code, said.out.as_str()), (0, "LOUD"), "{said:?}");
    let said = node.say(&["exec", "--", "/no/such/program"]);
    assert_snapshot!(said.masking(r"\(if your device has it.*", "([ADVICE FOR THIS SANDBOX])"), @"
    exit code 127
    --- stderr
    rc-node: cannot start `/no/such/program`: No such file or directory ([ADVICE FOR THIS SANDBOX])
    ");
}

#[test]
fn exec_needs_neither_a_node_nor_a_setting() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let device = device(&dir, "alone", &[]);
    let said = device.say(&["exec", "--", "sh", "-c", "echo hi; exit 3"]);
    assert_eq!((said.code, said.out.as_str()), (3, "hi\n"), "{said:?}");
    // The embedded node does not keep running.
    assert_eq!(device.say(&["status"]).code, 5);
}

#[test]
fn a_detached_command_is_seen_from_its_beginning_and_on_any_device() {
    let trio = Trio::start(&["--allow", "command"]);
    let said = trio.nodes[0].say(&["exec", "--detach", "--", "sh", "-c", "echo out; echo err >&2; sleep 0.3; exit 7"]);
    assert_eq!(said.code, 0, "{said:?}");
    for node in &trio.nodes {
        let seen = node.say(&["attach", said.out.trim()]);
        assert_eq!((seen.code, seen.out.as_str(), seen.err.trim()), (7, "out\n", "err"), "{seen:?}");
    }
    let echo = trio.nodes[0].submit(&["echo"]);
    let said = trio.nodes[0].say(&["attach", &echo]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the task is not a command
      why: it has no exit code
      try: rc-node logs -f [ID]
    ");
}
