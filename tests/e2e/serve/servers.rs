//! Services as servers: the time to save, updates that die, unchanged definitions, and sleep.

use super::alone;
use crate::trio::PATIENCE;
use rc_rig::served::must;
use rc_rig::wait::until;

#[test]
fn a_program_behind_a_shell_saves_when_it_is_replaced_and_when_its_node_stops() {
    let place = tempfile::tempdir().expect("a temporary directory");
    std::fs::set_permissions(place.path(), std::os::unix::fs::PermissionsExt::from_mode(0o777)).expect("it is ours");
    let dir = place.path().to_str().expect("UTF-8");
    let (mut node, _dir) = alone(&["--allow", "command,serve,read_files,write_files", "--allowed-path", dir]);
    let has_lines = |wanted: &str| {
        until("the program has written", PATIENCE, || match std::fs::read_to_string(place.path().join("log")) {
            Ok(lines) if lines == wanted => Ok(()),
            other => Err(format!("{other:?}")),
        })
    };

    // It needs longer than a task gets, and than a node otherwise takes to stop.
    let saver = "trap 'sleep 7; echo saved >>log; exit' TERM; echo up >>log; while :; do sleep 0.1; done";
    let flags = ["serve", "add", "db", "--allow-filesystem", "--required-permissions", "write_files"];
    must(&node, &[&flags[..], &["--", "sh", "-c", "cd $1 && sh -c \"$0\"; true", saver, dir]].concat());
    has_lines("up\n");
    must(&node, &["serve", "restart", "db"]);
    has_lines("up\nsaved\nup\n");

    node.api().call("POST", "/v1/shutdown", "", PATIENCE).expect("an answer");
    has_lines("up\nsaved\nup\nsaved\n");
    until("the node has stopped", PATIENCE, || if node.is_alive() { Err(node.log()) } else { Ok(()) });
}
