//! A closed terminal starts nothing new, and loses no work of the commands that run.

use crate::runner::suspension::LongCommands;
use crate::runner::terminal::screen;
use crate::trio::{NAMES, PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use rc_rig::signals;
use rc_rig::wait::until;
use std::process::Stdio;
use tempfile::TempDir;

fn node_with_two_slots(dir: &TempDir) -> Device {
    signals::stop_ignoring();
    let mut node = device(dir, NAMES[0], &["--allow=command,network_access", "--max-concurrent-tasks=2"]);
    node.start();
    node
}

fn until_running(place: &Workplace<'_>, commands: &LongCommands, count: usize) {
    commands.until(count, 0);
    until("the node knows that they run", PATIENCE, || {
        let ids = place.ok("rc-node ps --status running -o id");
        if ids.lines().count() == count { Ok(()) } else { Err(ids) }
    });
}

/// Runs a line until so many of its commands have started, and sends it SIGHUP.
fn hang_up(place: &Workplace<'_>, line: &str, commands: &LongCommands, running: usize) {
    let mut shell = place.command(&format!("exec {line}"));
    let mut client = shell.stdin(Stdio::null()).stdout(Stdio::null()).spawn().expect("it starts");
    until_running(place, commands, running);
    signals::send("HUP", client.id().to_string());
    assert_eq!(client.wait().expect("it ends").code(), Some(129), "{line}");
}

fn until_results_wait(place: &Workplace<'_>) {
    until("the results wait", PATIENCE, || {
        let said = place.run("rc-node jobs");
        if said.err.contains("results wait") { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

fn completed_count(place: &Workplace<'_>) -> usize {
    place.ok("rc-node ps --status completed -o id").lines().count()
}

#[test]
fn the_running_commands_of_a_map_finish_and_resume_does_only_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let films = LongCommands::new();
    // The third command is short.
    let line = format!("'test {{}} = c || {{ {}; }}; echo {{}} >{{}}.out' ::: a b c", films.script());

    hang_up(&place, &format!("rc-node map -j2 {line}"), &films, 2);
    films.finish();
    until_results_wait(&place);
    assert_eq!((completed_count(&place), place.ok("ls")), (2, String::new()));

    assert_eq!(place.ok(&format!("rc-node map -j2 --resume {line} | sort | xargs")), "begun begun done done\n");
    assert_eq!((completed_count(&place), &*place.ok("cat *.out")), (3, "a\nb\nc\n"));
}

#[test]
fn a_command_that_waits_for_a_slot_is_cancelled_and_attach_delivers_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let films = LongCommands::new();

    hang_up(&place, &format!("rc-node map --name films '{}; touch {{}}.out' ::: a b c d", films.script()), &films, 2);
    films.finish();
    until_results_wait(&place);

    place.fails("rc-node attach films", "with --resume does the rest");
    assert_eq!((completed_count(&place), place.ok("ls").lines().count()), (2, 2));
    films.until(0, 0);
}

#[test]
fn a_run_without_resume_replaces_the_results_that_wait() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let films = LongCommands::new();
    let line = format!("'test -s {{}} || {{ {}; }}; echo {{}} >>log' a b", films.script());

    place.ok("touch a b");
    hang_up(&place, &format!("rc-node map {line}"), &films, 2);
    films.finish();
    until_results_wait(&place);

    place.ok(&format!("echo 1 | tee a >b; rc-node map {line}; rc-node map --resume {line}"));
    assert_eq!(place.ok("sort log"), "a\nb\n");
    assert!(!place.run("rc-node jobs").err.contains("results wait"));
}

#[test]
fn exec_leaves_its_command_running_until_its_time_is_over() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = node_with_two_slots(&dir);
    let film = LongCommands::new();
    let line = format!("rc-node exec --out made -- sh -c '{}; echo 1 >made'", film.script());
    {
        let place = Workplace::new(&node);
        hang_up(&place, &line, &film, 1);
        film.finish();
        until_results_wait(&place);
        assert_eq!(place.ok("rc-node attach last; cat made"), "begun\ndone\n1\n");

        hang_up(&place, &line, &film, 1);
        place.ok("rc-node policy pause");
    }

    // The time is kept through a restart.
    let id = node.json(&["ps"])[0]["task_id"].as_str().expect("an id").to_owned();
    let stored = node.dir.join("cancel-later").join(&id);
    assert!(stored.is_file());
    node.kill();
    std::fs::write(&stored, "1").unwrap();
    node.start();
    assert_eq!(node.result(&id, PATIENCE)["status"], "cancelled");
}

#[test]
fn attach_writes_the_files_of_a_command_on_all_devices() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let film = LongCommands::new();
    let line = format!("rc-node exec --all --name film --out made -- sh -c '{}; echo 1 >made'", film.script());
    let made = format!("{}/made", NAMES[0]);

    hang_up(&place, &line, &film, 1);
    film.finish();
    until_results_wait(&place);
    assert_eq!(place.ok(&format!("rc-node attach film; cat {made}")), "begun\ndone\n1\n");
    assert!(!place.run("rc-node jobs").err.contains("results wait"));

    let detached = "rc-node exec --all --detach --out made -- sh -c 'echo 2 >made'";
    assert_eq!(place.ok(&format!("rm {made}; rc-node attach $({detached}); cat {made}")), "2\n");
}

#[test]
fn the_next_watch_gets_the_result_of_a_command_that_was_running() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let film = LongCommands::new();
    let line = format!("rc-node watch in --existing -- '{}; echo 1 >{{/}}.out'", film.script());
    place.ok("mkdir in; echo 1 >in/a");

    hang_up(&place, &line, &film, 1);
    film.finish();

    // A second run of the command would wait for ever.
    let mut watch = place.command(&format!("exec {line}")).stdout(Stdio::null()).spawn().expect("it starts");
    until("the result is written", PATIENCE, || std::fs::read(place.here.join("a.out")).map_err(|it| it.to_string()));
    signals::send("TERM", watch.id().to_string());
    watch.wait().expect("it ends");
    assert_eq!(completed_count(&place), 1);
}

#[test]
fn a_command_with_a_grant_or_piped_input_is_cancelled() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let film = LongCommands::new();
    let script = film.script();
    place.ok("seq 3 >lines");

    for line in [
        format!("rc-node exec --allow-network -- sh -c '{script}'"),
        format!("rc-node exec --all --allow-network -- sh -c '{script}'"),
        format!("rc-node exec -i -- sh -c '{script}'"),
        format!("rc-node map --allow-network '{script} {{}}' ::: a"),
        format!("rc-node map --pipe '{script}' <lines"),
    ] {
        hang_up(&place, &line, &film, 1);
        film.until(0, 0);
    }
}

#[test]
#[ignore = "needs tmux"]
fn a_command_that_prints_all_the_time_outlasts_a_real_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let node = node_with_two_slots(&dir);
    let place = Workplace::new(&node);
    let film = LongCommands::new();
    let chatty =
        format!("(while sleep 0.01; do echo .; done) & chat=$!; {}", film.script().replace("wait;", "wait $!;"));

    for verb in ["exec --out exec -- sh -c", "map"] {
        let name = verb.split(' ').next().unwrap();
        let values = if name == "map" { "::: map" } else { "" };
        let target = if name == "map" { "{}" } else { name };
        let terminal = screen(&node, &place.here);
        terminal.enter(&format!("rc-node {verb} '{chatty}; kill $chat; echo 1 >{target}' {values}"));
        until_running(&place, &film, 1);
        drop(terminal);

        until("the node has the time", PATIENCE, || {
            let mut times = node.dir.join("cancel-later").read_dir().into_iter().flatten();
            times.next().map(drop).ok_or_else(String::new)
        });
        film.finish();
        until_results_wait(&place);
        assert_eq!(place.ok(&format!("rc-node attach last >/dev/null; cat {name}")), "1\n");
    }
}
