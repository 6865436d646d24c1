//! A device with release 0.2.0 does no harm to the features of 0.3.0, which it lacks.

use super::{old_cluster, release, upgrade};
use crate::trio::PATIENCE;
use crate::volumes;
use rc_rig::served::{SERVING, must};
use rc_rig::wait::until;

#[test]
#[ignore = "needs the program of a release"]
fn a_copy_that_an_old_device_passes_on_unchecked_has_a_notice() {
    crate::downloads::through_release(&release().0);
}

#[test]
#[ignore = "needs the program of a release"]
fn old_devices_neither_get_a_volume_nor_run_its_commands() {
    let mut trio = old_cluster(&SERVING);
    upgrade(&mut trio, &["barn"]);
    let [attic, barn] = [&trio.nodes[0], &trio.nodes[1]];
    volumes::add_notes(barn, "one", &[]);
    must(attic, &["serve", "restart", "notes"]);
    volumes::log_is(barn, "", "one end one");
    assert!(must(barn, &["volume", "ls"]).contains("no recent second copy"));
    assert!(barn.say(&["volume", "move", "notes", "attic"]).err.contains("older rc-node"));

    // An old device cannot read the task, and leaves its due times to the others.
    must(barn, &["serve", "rm", "notes"]);
    must(barn, &["schedule", "add", "s", "every 10s", "--volume", "notes:data", "--", "test", "-s", "data/log"]);
    // The first turn is a matter of chance, so the runs alone would not always show a missing mark.
    until("the old device has the schedule", PATIENCE, || match attic.json(&["schedule", "ls"]).to_string() {
        listed if listed.contains("(needs 0.3.0)") => Ok(()),
        listed => Err(listed),
    });
    until("four runs in a row", PATIENCE, || {
        let history = barn.json(&["schedule", "history", "s"]);
        let runs = history.as_array().expect("a list");
        let is_well = runs.len() > 4 && runs[1..].iter().all(|run| run["status"] == "completed");
        if is_well { Ok(()) } else { Err(format!("{history:#}")) }
    });
}
