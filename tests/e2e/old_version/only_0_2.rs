//! A device with release 0.2.0 does no harm to the features of 0.3.0, which it lacks.

use super::{old_cluster, release, upgrade};
use crate::trio::PATIENCE;
use crate::volumes;
use rc_rig::served::{SERVING, must};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;

#[test]
#[ignore = "compares with a release"]
fn a_copy_that_an_old_device_passes_on_unchecked_has_a_notice() {
    crate::files::downloads::through_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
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

#[test]
#[ignore = "compares with a release"]
fn an_old_device_gets_no_command_that_it_would_run_differently() {
    let mut trio = old_cluster(&SERVING);
    upgrade(&mut trio, &["barn"]);
    let place = Workplace::new(&trio.nodes[1]);
    place.ok("mkdir d; echo 1 > d/a; echo 'tar c d | tar t' > job.sh");

    for line in ["--cores 1 -- true", "--memory 1MB -- true", "--data d -- tar c d"] {
        let said = place.run(&format!("rc-node exec --detach --only-device attic {line}"));
        assert!(said.err.contains("needs a newer rc-node"), "{line}: {said:?}");
    }
    assert_eq!(place.ok("rc-node exec --only-device attic --data d -- cat d/a"), "1\n");
    let keyed = "rc-node exec --detach --idempotency-key k --min-memory 1MB -- true";
    assert_eq!(place.ok(keyed), Workplace::new(&trio.nodes[0]).ok(keyed));
    // An old device may coordinate it, so only the view of the updated one is certain.
    let why = place.ok("rc-node explain $(rc-node exec --detach --idempotency-key l --min-memory 1MB -- sleep 99)");
    assert!(why.contains("would run the task in another way"), "{why}");

    place.ok("rc-node policy pause");
    let id = place.run("rc-node exec --detach --data d --in job.sh -- sh job.sh").out;
    assert!(place.run(&format!("rc-node explain {id}")).out.contains("needs a newer rc-node"));
    assert_eq!(place.ok(&format!("rc-node policy resume >&2; rc-node wait {id}")), "d/\nd/a\n");
}

#[test]
#[ignore = "compares with a release"]
fn a_schedule_with_cores_of_0_3_gets_its_mark_and_runs_on_no_old_device() {
    let mut trio = old_cluster(&SERVING);
    trio.nodes[1].program = release().0.with_file_name("rc-node-1293ec7d");
    upgrade(&mut trio, &[]);
    must(&trio.nodes[1], &["schedule", "add", "s", "@yearly", "--cores", "1", "--", "printenv", "OMP_NUM_THREADS"]);
    upgrade(&mut trio, &["barn"]);

    until("the old device sees the mark", PATIENCE, || match trio.nodes[0].json(&["schedule", "ls"]).to_string() {
        listed if listed.contains("(needs 0.3.0)") => Ok(()),
        listed => Err(listed),
    });
    let place = Workplace::new(&trio.nodes[1]);
    place.ok("rc-node policy pause; rc-node schedule run s");
    assert!(place.run("rc-node explain last").out.contains("needs a newer rc-node"));
    assert_eq!(place.ok("rc-node policy resume >&2; rc-node wait last"), "1\n");
}

#[test]
#[ignore = "compares with a release"]
fn a_stored_service_only_requires_its_memory() {
    let mut trio = old_cluster(&SERVING);
    let free = trio.nodes[0].json(&["peers"])[0]["memory_available_gb"].as_f64().expect("a number");
    let most = format!("--only-device attic --min-memory {:.1}GiB", free * 0.6);
    Workplace::new(&trio.nodes[0]).ok(&format!("rc-node serve add idle {most} -- sleep 999"));
    upgrade(&mut trio, &["attic"]);

    let place = Workplace::new(&trio.nodes[0]);
    assert_eq!(
        place.ok(&format!("rc-node serve restart idle >&2; timeout 30 rc-node exec {most} -- echo beside")),
        "beside\n"
    );
}
