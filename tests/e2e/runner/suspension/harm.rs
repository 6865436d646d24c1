//! A suspension falsifies no result, and keeps no lock (rule 27g). The answer of the undisturbed command is the oracle.

use super::{LonePhone, LongCommands, end_rest, rest};
use crate::trio::PATIENCE;
use rc_rig::sandbox_level::at_level;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

/// Suspends the one command that runs, and returns its process.
fn suspend_for(phone: &LonePhone, film: &LongCommands, length: Duration) -> Vec<String> {
    let process = film.until(1, 0);
    rest(&phone.node);
    film.until(0, 1);
    sleep(length);
    end_rest(&phone.node);
    process
}

fn until_next_run(film: &LongCommands, earlier: &[String]) {
    until("a further run", PATIENCE, || match film.processes().as_slice() {
        [(pid, false)] if !earlier.contains(pid) => Ok(()),
        others => Err(format!("{others:?}")),
    });
}

#[test]
fn a_failure_counts_only_in_a_run_without_a_suspension() {
    let phone = LonePhone::start();
    let place = Workplace::new(&phone.node);
    // A command with a grant may continue from a state outside, so the output of each run is shown.
    for (grant, shown_runs) in [("--allow-network", 5), ("", 1)] {
        let film = LongCommands::new();
        let id = place.ok(&format!("rc-node exec -d {grant} --max-retries 0 -- sh -c '{}; exit 3'", film.script()));

        // This is more than the crash limit.
        for _ in 0..4 {
            let process = suspend_for(&phone, &film, Duration::ZERO);
            film.until(1, 0);
            film.finish();
            until_next_run(&film, &process);
        }
        film.finish();

        let said = place.run(&format!("rc-node attach {id}"));
        assert_eq!((said.code, said.out.clone()), (3, "begun\ndone\n".repeat(shown_runs)));
        assert!(said.err.contains("on attic: after a suspension, the command exited with code 3"), "{said:?}");
        assert!(said.err.contains("the command was suspended"), "{said:?}");
    }
}

/// Checks that a line runs again after its limit of 8 s has expired during a suspension, or after one.
fn assert_limit_counts_no_suspension(phone: &LonePhone, limited: impl Fn(&str) -> String) {
    let place = Workplace::new(&phone.node);
    for seconds in [9, 1] {
        let film = LongCommands::new();
        fs::write(place.here.join("job.sh"), limited(&film.script()) + " || echo unsolved").expect("room");
        let id = place.ok("rc-node exec -d --in job.sh -- sh job.sh");

        let first = suspend_for(phone, &film, Duration::from_secs(seconds));
        until_next_run(&film, &first);
        film.finish();
        assert_eq!(place.ok(&format!("rc-node attach {id}")), "begun\ndone\n", "after {seconds} s");
    }
}

#[test]
#[ignore = "needs Python, and the right to trace processes"]
fn a_periodic_timer_and_a_distant_limit_cost_no_work() {
    rc_rig::needs!(Python);
    let phone = LonePhone::start();
    let film = LongCommands::new();
    let place = Workplace::new(&phone.node);
    // Python removes its handlers as it exits, so a tick would then kill it.
    let ticker = "import signal, subprocess, sys; signal.signal(14, lambda *_: 0); signal.setitimer(0, 0.5, 0.5); \
                  subprocess.run(sys.argv[1], shell=True); signal.setitimer(0, 0)";
    let line = format!("timeout 900 /usr/bin/python3 -c '{ticker}' '{}'; echo code $?", film.script());
    fs::write(place.here.join("job.sh"), line).expect("room");
    let id = place.ok("rc-node exec -d --in job.sh -- sh job.sh");

    for _ in 0..3 {
        let process = suspend_for(&phone, &film, Duration::from_secs(1));
        // A timer that does not repeat within two seconds would end the command.
        sleep(Duration::from_secs(3));
        assert_eq!(film.until(1, 0), process);
    }
    film.finish();
    assert_eq!(place.ok(&format!("rc-node attach {id}")), "begun\ndone\ncode 0\n");
}

#[test]
#[ignore = "needs Python"]
fn a_python_call_runs_again_if_it_raises_after_a_suspension() {
    rc_rig::needs!(Python);
    let phone = LonePhone::start();
    let film = LongCommands::new();
    let place = Workplace::new(&phone.node);
    let program = format!(
        "import os, rc_node, time
def talk(script):
    began = time.time()
    os.system(script)
    if time.time() - began > 5:
        raise ConnectionError('the server has hung up')
    return 'imported'
with rc_node.Executor() as pool:
    print(pool.submit(talk, '{{ {}; }} >/dev/null').result())",
        film.script()
    );
    fs::write(place.here.join("job.py"), program).expect("room");

    std::thread::scope(|scope| {
        let package = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/python");
        let client = scope.spawn(move || place.ok(&format!("PYTHONPATH={package} /usr/bin/python3 -B job.py")));
        let first = suspend_for(&phone, &film, Duration::from_secs(6));
        film.until(1, 0);
        film.finish();
        until_next_run(&film, &first);
        film.finish();
        assert_eq!(client.join().expect("it succeeds"), "imported\n");
    });
}

fn is_locked(file: &Path) -> bool {
    !rc_rig::succeeds(&format!("flock --nonblock '{}' true", file.display()))
}

#[test]
#[ignore = "needs Python and flock"]
fn no_command_rests_with_a_lock_in_a_granted_directory() {
    rc_rig::needs!(Python, Program("flock"));
    // Level 0 grants no single directory.
    for level in 1..=2 {
        let photos = tempfile::tempdir().expect("a temporary directory");
        let index = photos.path().join("index.db");
        fs::write(&index, "").expect("room");
        // The commands of root run as another user.
        fs::set_permissions(photos.path(), fs::Permissions::from_mode(0o755)).expect("it is ours");
        let grant = format!("--allowed-path={}", photos.path().display());
        let phone = LonePhone::start_with(|node| {
            node.prefix.extend(at_level(level));
            node.flags.extend(["--allow=read_files".to_owned(), grant.clone()]);
        });
        let place = Workplace::new(&phone.node);
        let [transaction, film] = std::array::from_fn(|_| LongCommands::new());
        let line = format!(
            "flock {} sh -c '{}'; flock ./own sh -c '{}'",
            index.display(),
            transaction.script(),
            film.script()
        );
        fs::write(place.here.join("job.sh"), line).expect("room");
        let id = place.ok(&format!("rc-node exec -d {grant} --in job.sh -- sh job.sh"));

        // A command that keeps its lock is stopped, and starts again after the rest.
        transaction.until(1, 0);
        assert!(is_locked(&index));
        rest(&phone.node);
        transaction.until(0, 0);
        until("the lock is free", PATIENCE, || if is_locked(&index) { Err(String::new()) } else { Ok(()) });
        end_rest(&phone.node);

        // One that releases it keeps its work, although it holds a lock in its own directory.
        transaction.until(1, 0);
        rest(&phone.node);
        transaction.finish();
        until("the lock is released", PATIENCE, || if is_locked(&index) { Err(String::new()) } else { Ok(()) });
        end_rest(&phone.node);
        let process = suspend_for(&phone, &film, Duration::ZERO);
        assert_eq!(film.until(1, 0), process);

        film.finish();
        assert_eq!(place.ok(&format!("rc-node attach {id}")), "begun\ndone\nbegun\ndone\n", "level {level}");
        assert_eq!(phone.node.json(&["show", id.trim()])["attempts"].as_array().map(Vec::len), Some(2));
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs Python, and the right to trace processes"]
    fn a_hidden_timeout_counts_no_suspension_at_any_level() {
        rc_rig::needs!(Python);
        std::thread::scope(|scope| {
            for level in 0..=2 {
                let phone = LonePhone::start_behind(at_level(level));
                scope
                    .spawn(move || assert_limit_counts_no_suspension(&phone, |job| format!("timeout 8 sh -c '{job}'")));
            }
        });
    }

    #[test]
    #[ignore = "needs Python, and the right to trace processes"]
    fn the_alarm_of_a_program_counts_no_suspension() {
        rc_rig::needs!(Python);
        let program = "import os, signal, subprocess, sys; signal.signal(14, lambda *_: os._exit(1)); signal.alarm(8); \
                   subprocess.run(sys.argv[1], shell=True)";
        assert_limit_counts_no_suspension(&LonePhone::start(), |job| {
            format!("/usr/bin/python3 -c '{program}' '{job}'")
        });
    }
}
