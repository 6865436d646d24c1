//! The cases with an earlier release that are written beside the other tests of their topics.

use super::release;

#[test]
#[ignore = "compares with a release"]
fn a_url_is_downloaded_once_beside_a_device_that_knows_no_data() {
    crate::files::downloads::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn a_signal_to_mcp_cancels_a_command_on_an_old_device() {
    crate::cli::mcp_clients::a_signal_cancels_on(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn a_slow_device_is_overtaken_beside_one_that_knows_no_speed() {
    crate::scheduler::speed::overtakes(Some(&release().0));
}

#[test]
#[ignore = "compares with a release"]
fn an_old_coordinator_sends_a_task_only_to_a_device_with_its_software() {
    crate::software::shared_software::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn a_failure_is_told_once_beside_a_device_that_knows_no_targets() {
    crate::telemetry::notify::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_stores_a_service_and_runs_no_replica() {
    crate::serve::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_is_reached_by_its_name() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [mut old, mut new] = ["old", "new"].map(|name| crate::trio::device(&dir, name, &[]));
    old.program = release().0;
    old.flags[2] = "127.0.0.2:0".to_owned();
    old.start();
    new.join(&old.ticket());
    old.kill();
    old.flags[2] = "127.0.0.1:0".to_owned();
    old.start();
    let name = format!("localhost:{}", crate::trio::address(&old).rsplit('/').next().expect("a port"));
    new.flags.extend(["--peer".to_owned(), name]);
    new.start();
    let id = new.submit(&["echo", "--only-device", &old.name]);
    assert_eq!(new.result(&id, crate::trio::PATIENCE)["status"], "completed");
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_cannot_have_the_late_task_of_a_revoked_one_run() {
    let (old, version) = release();
    if version != super::FIRST {
        crate::membership::certified::revoke_beside_release(&old);
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_crowd_of_old_and_new_devices_starts_at_once() {
    crate::scheduler::crowd::starts_and_returns(Some(&release().0));
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_keeps_the_parameters_of_a_sweep() {
    let mut trio = crate::trio::Trio::start_with(&["--allow", "command"], |node| {
        if node.name == "barn" {
            node.program = release().0;
        }
    });
    crate::jobs::sweeps::outlives_its_device(&mut trio);
}
