//! Long commands and idle services hold nobody up (rule 27f).

use super::{Household, LonePhone, LongCommands, until_cause};
use crate::trio::{PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::phone_sensors::PhoneSensors;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;

/// Checks that an urgent task gets no slot in twice the time that a loan takes.
#[track_caller]
fn assert_no_slot(node: &Device) {
    let id = node.submit(&["echo", "--priority", "urgent"]);
    let said = node.say(&["wait", &id, "--timeout", "5"]);
    assert!(said.err.contains("had not started"), "{said:?}");
    assert_eq!(node.say(&["cancel", &id]).code, 0);
}

#[test]
#[ignore = "takes long"]
fn small_jobs_borrow_slots_from_a_job_that_has_all_of_them() {
    let home = Household::start(|_| ());
    let films = LongCommands::new();
    Workplace::new(&home.trio.nodes[0]).ok(&format!("rc-node map -d '{} {{}}' ::: $(seq 9)", films.script()));
    let processes = films.until(4, 0);

    for node in &home.trio.nodes[..2] {
        let place = Workplace::new(node);
        assert_eq!(place.ok("rc-node exec -- echo hi"), "hi\n");
        assert_eq!(place.ok("rc-node map -k 'echo {}' ::: 1 2 3"), "1\n2\n3\n");
        assert_eq!(place.ok("rc-node exec --all -- echo hello | grep -c hello"), "2\n");
    }
    assert_eq!(films.until(4, 0), processes);

    let songs = LongCommands::new();
    Workplace::new(&home.trio.nodes[1]).ok(&format!("rc-node map -d '{} {{}}' ::: 1 2", songs.script()));
    songs.until(1, 0);
    assert_eq!(films.until(3, 1), processes);
}

#[test]
#[ignore = "takes long"]
fn a_higher_priority_suspends_only_a_command_without_a_grant() {
    let phone = LonePhone::start();
    let node = &phone.node;
    let [film, upload, urgent] = std::array::from_fn(|_| LongCommands::new());
    upload.submit(node, &["--priority", "background", "--allow-network"]);
    let id = film.submit(node, &["--priority", "low"]);
    let process = film.until(1, 0);
    upload.until(1, 0);

    urgent.submit(node, &["--priority", "urgent"]);
    urgent.until(1, 0);
    film.until(0, 1);
    assert_eq!(until_cause(node, &id, "suspended")["cause"]["by"], "priority");
    assert_no_slot(node);

    urgent.finish();
    assert_eq!(film.until(1, 0), process);
}

#[test]
fn without_an_owners_number_a_newcomer_starts_beside_the_long_commands() {
    let phone = LonePhone::start_with(|node| {
        node.flags.retain(|flag| !flag.starts_with("--max-concurrent-tasks"));
        node.prefix.extend(["env".to_owned(), "-uRC_NODE_MAX_CONCURRENT_TASKS".to_owned()]);
    });
    let node = &phone.node;
    let slots = node.json(&["peers"])[0]["max_concurrent_tasks"].as_u64().expect("a number") as usize;
    let films = LongCommands::new();
    Workplace::new(node).ok(&format!("rc-node map -d --allow-network '{} {{}}' ::: $(seq 0 {slots})", films.script()));
    let processes = films.until(slots, 0);

    for priority in ["normal", "urgent"] {
        let newcomer = LongCommands::new();
        let id = newcomer.submit(node, &["--priority", priority]);
        newcomer.until(1, 0);
        assert_eq!(films.processes(), Vec::from_iter(processes.iter().map(|pid| (pid.clone(), false))));

        newcomer.finish();
        assert_eq!(node.result(&id, PATIENCE)["status"], "completed");
    }
}

#[test]
#[ignore = "takes long"]
fn no_slot_is_lent_with_a_limit_of_one_or_with_little_memory() {
    let phone = LonePhone::start();
    let node = &phone.node;
    let films = LongCommands::new();
    node.json(&["policy", "set", "max_tasks=1"]);
    for _ in 0..2 {
        films.submit(node, &["--priority", "background"]);
    }
    films.until(1, 0);
    assert_no_slot(node);

    set_free_mb(node, &phone.sensors, 900);
    node.json(&["policy", "set", "max_tasks=2"]);
    films.until(2, 0);
    assert_no_slot(node);

    phone.sensors.set_free_mb(6_000);
    assert_eq!(node.result(&node.submit(&["echo"]), PATIENCE)["status"], "completed");
}

/// Changes the free memory, and waits until the node has read that.
fn set_free_mb(node: &Device, sensors: &PhoneSensors, mb: u32) {
    let reading = || node.json(&["peers"])[0]["memory_available_gb"].clone();
    let before = reading();
    sensors.set_free_mb(mb);
    until("a new reading", PATIENCE, || if reading() == before { Err(before.to_string()) } else { Ok(()) });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn idle_services_take_no_slots_unless_memory_is_short_or_the_owner_has_set_a_number() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let sensors = PhoneSensors::new(dir.path().join("sensors"));
        let mut node = device(&dir, "attic", &["--allow=command,serve", "--role=mobile"]);
        node.prefix = [sensors.prefix(), vec!["env".to_owned(), "-uRC_NODE_MAX_CONCURRENT_TASKS".to_owned()]].concat();
        node.start();
        let slots = node.json(&["peers"])[0]["max_concurrent_tasks"].as_u64().expect("a number") as usize;

        let servers = LongCommands::new();
        for number in 0..=slots {
            Workplace::new(&node).ok(&format!("rc-node serve add -d s{number} -- sleep {}", servers.seconds));
        }
        servers.until(slots + 1, 0);
        assert_eq!(node.say(&["exec", "--", "echo", "hi"]).out, "hi\n");

        set_free_mb(&node, &sensors, 200);
        assert_no_slot(&node);
        set_free_mb(&node, &sensors, 6_000);
        node.json(&["policy", "set", &format!("max_tasks={slots}")]);
        assert_no_slot(&node);
        node.json(&["policy", "set", "max_tasks=default"]);

        node.kill();
        servers.until(0, 0);
        node.flags.push(format!("--max-concurrent-tasks={slots}"));
        node.start();
        servers.until(slots, 0);
        assert_no_slot(&node);
    }
}
