//! Heat, battery, charger and hours suspend a command (rules 27d, 27e).

use super::{Household, LonePhone, LongCommands, end_rest, rest, until_cause};
use crate::trio::{NAMES, PATIENCE};
use rc_rig::device::Device;
use rc_rig::sandbox_level::at_level;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::fs;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

const HOT: &str = "battery 42 °C (max 40 °C), resumes at 36 °C";

#[test]
#[ignore = "takes long"]
fn a_warm_phone_suspends_its_command_says_why_and_goes_on() {
    let phone = LonePhone::start();
    let node = &phone.node;
    let film = LongCommands::new();
    let place = Workplace::new(node);

    scope(|scope| {
        let job = scope.spawn(|| place.ok(&format!("rc-node map --name films '{} {{}}' ::: a 2>err", film.script())));
        let process = film.until(1, 0);
        phone.sensors.set_celsius(42);
        film.until(0, 1);

        let id = node.json(&["ps"])[0]["task_id"].as_str().expect("an id").to_owned();
        let task = until_cause(node, &id, "suspended");
        assert_eq!([&task["status"], &task["cause"]["by"], &task["cause"]["why"]], ["running", "policy", HOT]);
        for verb in [&["ps"][..], &["show", &id], &["explain", &id]] {
            let said = node.say(verb);
            assert!(said.out.contains("suspended: battery 42 °C"), "{said:?}");
        }
        assert!(place.ok("rc-node show films").contains(&format!("suspended on attic: {HOT}")));
        let jobs = place.ok("rc-node jobs");
        assert!(jobs.contains("1 suspended"), "{jobs}");
        until("the job says so", PATIENCE, || {
            let said = fs::read_to_string(place.here.join("err")).unwrap_or_default();
            if said.contains(&format!("suspended on attic: {HOT}")) { Ok(()) } else { Err(said) }
        });

        phone.sensors.set_celsius(30);
        assert_eq!(film.until(1, 0), process);
        film.finish();
        assert_eq!(job.join().expect("it succeeds"), "begun\ndone a\n");
    });

    let timeline = node.get("/v1/jobs/films/timeline").expect("a timeline");
    assert_eq!(timeline["lanes"][0]["attempts"][0]["suspensions"][0]["why"], HOT, "{timeline:#}");
}

#[test]
fn a_suspended_command_ends_for_a_cancel_a_pause_and_memory_and_its_second_loss_is_reported() {
    let phone = LonePhone::start();
    let node = &phone.node;
    let film = LongCommands::new();
    let id = film.submit(node, &[]);
    let place = Workplace::new(node);
    let mut follower = place.command(&format!("exec rc-node attach {id} >out 2>err")).spawn().expect("a shell");

    suspend_next_run(node, &film);
    node.json(&["policy", "pause"]);
    film.until(0, 0);
    node.json(&["policy", "resume"]);

    suspend_next_run(node, &film);
    assert_eq!(until_cause(node, &id, "suspended")["cause"].get("also"), None, "one loss is ordinary");
    phone.sensors.set_free_mb(200);
    film.until(0, 0);
    until("the user learns of it", PATIENCE, || {
        let said = fs::read_to_string(place.here.join("err")).unwrap_or_default();
        let words = "has lost its work 2 times, last on attic: the device is short of memory";
        if said.contains(words) { Ok(()) } else { Err(said) }
    });
    phone.sensors.set_free_mb(6_000);

    suspend_next_run(node, &film);
    assert_eq!(node.say(&["cancel", &id]).code, 0);
    film.until(0, 0);
    assert_eq!(node.result(&id, PATIENCE)["status"], "cancelled");
    assert!(!follower.wait().expect("it was started").success());
}

fn suspend_next_run(node: &Device, film: &LongCommands) {
    end_rest(node);
    film.until(1, 0);
    rest(node);
    film.until(0, 1);
}

#[test]
#[ignore = "needs Python"]
fn a_suspended_command_does_not_outlive_a_killed_node_at_any_level() {
    for level in 0..=2 {
        let mut phone = LonePhone::start_behind(at_level(level));
        let film = LongCommands::new();
        film.submit(&phone.node, &[]);
        suspend_next_run(&phone.node, &film);

        phone.node.kill();
        film.until(0, 0);
    }
}

#[test]
fn a_shell_with_job_control_does_not_notice_a_suspension() {
    let phone = LonePhone::start();
    let film = LongCommands::new();
    let script = format!("set -m; sleep {} & wait $!; echo $?", film.seconds);
    let place = Workplace::new(&phone.node);
    let id = place.ok(&format!("rc-node exec -d -- bash -c '{script}'"));

    for _ in 0..5 {
        film.until(1, 0);
        rest(&phone.node);
        film.until(0, 1);
        end_rest(&phone.node);
    }
    film.until(1, 0);
    film.finish();
    assert_eq!(place.ok(&format!("rc-node attach {id}")), "143\n");
}

#[test]
fn a_limit_that_is_lowered_during_a_rest_holds_and_a_restart_waits_for_no_rest() {
    let phone = LonePhone::start();
    let node = &phone.node;
    let films = LongCommands::new();
    for _ in 0..2 {
        films.submit(node, &[]);
    }
    let processes = films.until(2, 0);

    rest(node);
    films.until(0, 2);
    node.json(&["policy", "set", "max_tasks=1"]);
    end_rest(node);
    assert_eq!(films.until(1, 1), processes);

    rest(node);
    films.until(0, 2);
    let said = node.say(&["restart"]);
    assert!(said.code == 0 && said.err.contains("the suspended commands lose their work"), "{said:?}");
    films.until(0, 0);
}

#[test]
fn a_setting_waits_for_a_resting_command_and_a_limit_ends_its_rest() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("config.toml");
    fs::write(&file, "").expect("room");
    let variable = format!("RC_NODE_CONFIG={}", file.display());
    let phone = LonePhone::start_behind(vec!["env".to_owned(), variable]);
    let place = Workplace::new(&phone.node);
    let config = |words: &str| place.ok(&format!("rc-node --config {} config {words} 2>&1", file.display()));
    let film = LongCommands::new();
    film.submit(&phone.node, &[]);
    let process = film.until(1, 0);

    assert!(config("set policy.battery.min 99").contains("has applied it"));
    film.until(0, 1);
    assert!(config("set tags new").contains("goes on working"));
    assert!(config("unset policy.battery.min").contains("has applied it"));
    assert_eq!(film.until(1, 0), process);

    film.finish();
    place.ok("until rc-node peers --json | grep -w new; do sleep 0.2; done");
}

#[test]
fn each_client_names_a_suspension_afterwards() {
    let phone = LonePhone::start_with(|node| {
        node.flags.retain(|flag| !flag.starts_with("--max-concurrent-tasks"));
        node.flags.push("--max-concurrent-tasks=3".to_owned());
    });
    let films = LongCommands::new();
    let script = films.script();
    let lines = [
        format!("exec --name one -- sh -c '{script}'"),
        format!("map --name films '{script} {{}}' ::: a"),
        format!("batch submit --name songs --array 1-1 --wait -- sh -c '{script}'"),
    ];
    let place = Workplace::new(&phone.node);
    let assert_named = |line: &str| {
        let said = place.ok(&format!("rc-node {line} 2>&1"));
        assert!(said.contains("was suspended 2 times on attic for ") && said.contains("battery"), "{line}: {said}");
    };

    scope(|scope| {
        for line in &lines {
            scope.spawn(|| assert_named(line));
        }
        for _ in 0..2 {
            films.until(3, 0);
            rest(&phone.node);
            films.until(0, 3);
            end_rest(&phone.node);
        }
        films.until(3, 0);
        films.finish();
    });

    for name in ["one", "films", "songs"] {
        assert_named(&format!("show {name}"));
    }
    assert_eq!(place.ok("rc-node history one | grep -c '^suspended .*: battery'"), "2\n");
}

#[test]
#[ignore = "takes long"]
fn clients_of_detached_jobs_say_that_commands_are_suspended() {
    let phone = LonePhone::start();
    let films = LongCommands::new();
    let place = Workplace::new(&phone.node);
    place.ok(&format!("rc-node map -d --name films '{} {{}}' ::: a", films.script()));
    place.ok(&format!("rc-node batch submit --name songs --array 1-1 -- sh -c '{}'", films.script()));
    films.until(2, 0);

    rest(&phone.node);
    for verb in ["attach films", "wait films", "wait songs"] {
        place.ok(&format!(
            ": >err; rc-node {verb} 2>err & until grep 'suspended on attic: battery' err; do sleep 0.2; done; kill -9 $!"
        ));
    }
}

#[test]
fn a_pause_with_suspend_keeps_the_work_and_a_plain_one_ends_it() {
    let phone = LonePhone::start();
    let node = &phone.node;
    let film = LongCommands::new();
    let id = film.submit(node, &[]);
    let process = film.until(1, 0);

    node.json(&["policy", "pause", "--suspend"]);
    film.until(0, 1);
    assert_eq!(until_cause(node, &id, "suspended")["cause"]["why"], "its owner has paused it");
    node.json(&["policy", "resume"]);
    assert_eq!(film.until(1, 0), process);

    node.json(&["policy", "pause", "--suspend", "1h"]);
    film.until(0, 1);
    node.json(&["policy", "pause"]);
    film.until(0, 0);
    node.json(&["policy", "resume"]);
    assert_ne!(film.until(1, 0), process);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_command_with_a_grant_waits_and_never_runs_beside_its_successor() {
        let home = Household::start(|_| ());
        let laptop = &home.trio.nodes[0];
        let upload = LongCommands::new();
        let id = upload.submit(laptop, &["--allow-network"]);
        let original = upload.until(1, 0);
        let first = home.trio.runner(&id);

        let unplugged_at = Instant::now();
        home.sensors[first].set_plugged(false);
        upload.until(0, 1);
        until("it has moved", PATIENCE, || match upload.processes().as_slice() {
            [(pid, false)] if !original.contains(pid) => Ok(()),
            [_, _, ..] => panic!("it has two attempts at once"),
            others => Err(format!("{others:?}")),
        });
        assert!(unplugged_at.elapsed() >= Duration::from_secs(30));

        upload.finish();
        let result = laptop.result(&id, PATIENCE);
        assert_eq!([&result["status"], &result["device"]], ["completed", NAMES[3 - first]]);
    }

    #[test]
    #[ignore = "takes long"]
    fn a_copy_stands_in_and_the_attempt_that_is_behind_gives_way() {
        let home = Household::start(|_| ());
        let laptop = &home.trio.nodes[0];
        let film = LongCommands::new();
        Workplace::new(laptop).ok(&format!("rc-node map -d --idempotent '{} {{}}' ::: a", film.script()));
        let original = film.until(1, 0);
        let id = laptop.json(&["ps"])[0]["task_id"].as_str().expect("an id").to_owned();
        let first = home.trio.runner(&id);
        let phone = &home.trio.nodes[first];

        // This is the original's lead.
        sleep(Duration::from_secs(10));
        rest(phone);
        film.until(1, 1);
        end_rest(phone);
        assert_eq!(film.until(1, 0), original);

        rest(phone);
        film.until(1, 1);
        assert_ne!(film.until(1, 0), original, "the second copy has overtaken it");
        film.finish();
        let result = laptop.result(&id, PATIENCE);
        assert_eq!([&result["status"], &result["device"]], ["completed", NAMES[3 - first]]);
    }

    #[test]
    #[ignore = "takes long"]
    fn a_suspension_counts_toward_no_timeout_and_the_timeouts_still_apply() {
        let phone = LonePhone::start();
        let films = LongCommands::new();
        let ids = [["--timeout", "10"], ["-p", "timeout=10"]]
            .map(|limit| films.submit(&phone.node, &[&limit[..], &["--max-retries", "0"]].concat()));
        let processes = films.until(2, 0);

        rest(&phone.node);
        films.until(0, 2);
        sleep(Duration::from_secs(13));
        assert_eq!(films.until(0, 2), processes);
        end_rest(&phone.node);
        assert_eq!(films.until(2, 0), processes);

        for id in ids {
            let result = phone.node.result(&id, PATIENCE);
            assert_eq!(result["status"], "timeout", "{result:#}");
        }
    }
}
