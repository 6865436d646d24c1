//! Devices before 0.4.0 get no task that needs that release.

use super::{COMMANDS, old_cluster, upgrade};
use rc_rig::device::tested_program;

#[test]
#[ignore = "compares with a release"]
fn an_older_device_runs_no_command_with_here() {
    let mut trio = old_cluster(&COMMANDS);
    upgrade(&mut trio, &["barn"]);
    let place = rc_rig::shell::Workplace::new(&trio.nodes[1]);
    place.ok("touch $(seq 12); rc-node map --here rm $(seq 6); rc-node batch submit --here --array 7-12 --wait -- rm");
    assert_eq!(place.ok("ls; rc-node exec --all --here -- echo ran"), "barn | ran\n");
    place.fails("rc-node exec --here --only-device attic -- true", "no device can run");

    // Today's program with a node that has not been started again.
    trio.nodes[0].program = tested_program();
    let said = rc_rig::shell::Workplace::new(&trio.nodes[0]).run("rc-node exec --here --only-device attic -- echo ran");
    assert!(said.code != 0 && said.out.is_empty(), "{said:?}");
}
