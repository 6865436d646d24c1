//! Releases before 0.6.0 do not know that a command can be suspended.

#[cfg(target_os = "linux")]
#[test]
#[ignore = "compares with a release"]
fn an_older_coordinator_waits_for_a_suspended_command_beyond_its_timeout() {
    use crate::runner::suspension::{Household, LongCommands};

    let (old, _) = super::release();
    let home = Household::start(|laptop| laptop.program.clone_from(&old));
    let laptop = &home.trio.nodes[0];
    let film = LongCommands::new();
    let id = film.submit(laptop, &["--only-devices", "barn", "--timeout", "15"]);
    let process = film.until(1, 0);

    home.sensors[1].set_plugged(false);
    film.until(0, 1);
    // A coordinator gives a lease up 30 s after the timeout.
    std::thread::sleep(std::time::Duration::from_secs(48));
    assert_eq!(laptop.json(&["show", &id])["detail"], "suspended (policy)");
    home.sensors[1].set_plugged(true);
    assert_eq!(film.until(1, 0), process);

    film.finish();
    assert_eq!(laptop.result(&id, crate::trio::PATIENCE)["status"], "completed");
    assert_eq!(laptop.json(&["show", &id])["attempts"].as_array().map(Vec::len), Some(1));
}
