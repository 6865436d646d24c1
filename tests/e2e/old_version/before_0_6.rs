//! Releases before 0.6.0 do not know that a command can be suspended.

#[cfg(target_os = "linux")]
#[test]
#[ignore = "compares with a release"]
fn a_rest_counts_toward_no_timeout_under_an_older_coordinator() {
    use crate::runner::suspension::{Household, LongCommands};

    let (old, version) = super::release();
    let home = Household::start(|laptop| laptop.program.clone_from(&old));
    let laptop = &home.trio.nodes[0];
    let film = LongCommands::new();
    let id = film.submit(laptop, &["--only-devices", "barn", "--timeout", "15"]);
    let process = film.until(1, 0);

    home.sensors[1].set_plugged(false);
    film.until(0, 1);
    // A coordinator gives a lease up 30 s after the timeout.
    std::thread::sleep(std::time::Duration::from_secs(48));
    // 0.1.0 cannot be told of a suspension, so the command has given way at its timeout, and starts again.
    let is_suspended = !version.starts_with("0.1.");
    film.until(0, is_suspended.into());
    assert_eq!(laptop.json(&["show", &id])["detail"] == "suspended (policy)", is_suspended);
    home.sensors[1].set_plugged(true);
    assert_eq!(film.until(1, 0) == process, is_suspended);

    film.finish();
    assert_eq!(laptop.result(&id, crate::trio::PATIENCE)["status"], "completed");
    let attempts = laptop.json(&["show", &id])["attempts"].as_array().map(Vec::len);
    assert_eq!(attempts, Some(if is_suspended { 1 } else { 2 }));
}
