//! A device is renamed while it runs, and keeps the name.

use crate::trio::{PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::wait::until;

#[test]
fn a_device_is_renamed_while_it_runs() {
    let mut trio = Trio::start(&[]);
    let renamed = trio.nodes[0].say(&["name", "Living", "Room"]);
    // A flag wins at the next start.
    assert_snapshot!(renamed, @r#"
    exit code 0
    --- stdout
    Living Room
    --- stderr
    from the next start on, the name is "attic" again, because the option --name says so; remove it there to keep the new name
    "#);
    assert_eq!(trio.nodes[0].say(&["name"]).out, "Living Room\n");
    for node in &trio.nodes {
        until("it is seen under its new name", PATIENCE, || match node.sees() {
            seen if seen.iter().any(|name| name == "Living Room") && seen.len() == 3 => Ok(()),
            seen => Err(format!("{} sees {seen:?}", node.name)),
        });
    }
    until("tasks show it, and accept it in small letters", PATIENCE, || {
        let args = ["submit", "echo", "-p", "message=hi", "--only-device", "living room", "--wait", "-o", "json"];
        let said = trio.nodes[1].say(&args);
        if said.code == 0 && said.json()["device"] == "Living Room" { Ok(()) } else { Err(format!("{said:?}")) }
    });
    let refused = trio.nodes[0].say(&["name", &"é".repeat(40)]);
    assert_snapshot!(refused, @"
    exit code 2
    --- stderr
    error: this cannot be a device's name
      why: a name has at most 64 bytes, and this one has 80 (é has two, an emoji four)
      try: choose another name
    ");

    // Without a flag, the name stays.
    trio.nodes[0].kill();
    let node = &mut trio.nodes[0];
    let named = node.say(&["name", "Küche"]);
    assert!(named.code == 0 && named.out == "Küche\n" && named.err.is_empty(), "{named:?}");
}
