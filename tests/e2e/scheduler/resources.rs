//! Tasks reserve cores and memory, and a job that runs out of memory still ends.

use crate::trio::{PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::Value;
use tempfile::TempDir;

fn node() -> (TempDir, Device) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = device(&dir, "attic", &["--allow=command,serve", "--max-concurrent-tasks=5"]);
    node.start();
    (dir, node)
}

/// A share of the free memory, as the value of `--memory`.
fn memory(node: &Device, share: f64) -> String {
    format!("{:.3}", node.json(&["peers"])[0]["memory_available_gb"].as_f64().expect("a reading") * share)
}

/// Starts a command that runs until it is cancelled.
fn sleeper(node: &Device, flags: &[&str]) -> String {
    node.say(&[&["exec", "-d"], flags, &["--", "sleep", "600"]].concat()).out.trim().to_owned()
}

fn wait_until(node: &Device, id: &str, holds: impl Fn(&Value) -> bool) -> Value {
    until("the task is in that state", PATIENCE, || {
        node.show(id).and_then(|task| if holds(&task) { Ok(task) } else { Err(task.to_string()) })
    })
    .0
}

fn runs(task: &Value) -> bool {
    task["status"] == "running"
}

#[test]
fn reservations_fill_the_device_and_never_exceed_it() {
    let (_dir, node) = node();
    let half = (node.json(&["peers"])[0]["cpu_cores"].as_f64().unwrap() / 2.0).to_string();
    for (resource, amount, fit) in
        [("memory", memory(&node, 0.7), 1), ("memory", memory(&node, 0.4), 2), ("cores", half, 2)]
    {
        let start = || sleeper(&node, &[&format!("--{resource}"), &amount]);
        let first: Vec<_> = (0..fit).map(|_| start()).collect();
        first.iter().for_each(|id| drop(wait_until(&node, id, runs)));

        let last = start();
        assert_eq!(node.say(&["exec", "--min-cpu-cores", "1", "--", "echo", "passes"]).out, "passes\n");
        assert_eq!(node.show(&last).unwrap()["status"], "queued");
        let explained = node.say(&["explain", &last]).out;
        assert!(explained.contains(&format!("attic: waits for {resource}; ")), "{explained}");

        node.say(&["cancel", &first[0]]);
        wait_until(&node, &last, runs);
        first.iter().chain([&last]).for_each(|id| drop(node.say(&["cancel", id])));
    }
}

#[test]
fn a_command_is_told_its_cores() {
    let (_dir, node) = node();
    let told = |flags: &[&str]| {
        node.say(&[&["exec"], flags, &["--", "sh", "-c", "echo $RC_CORES $OMP_NUM_THREADS"]].concat()).out
    };
    assert_eq!(told(&["--cores", "1"]), "1 1\n");
    assert_eq!(told(&["--cores", "1", "--env", "OMP_NUM_THREADS=7"]), "1 7\n");
    assert_eq!(node.show("last").unwrap()["requirements"]["cores"], 1.0);
    assert!(node.say(&["plan", "echo", "--cores", "4000"]).out.contains("with --cores "));
}

#[test]
fn a_task_without_room_beside_a_service_holds_up_nothing() {
    let (_dir, node) = node();
    let most = memory(&node, 0.7);
    let serve = |seconds| node.say(&["serve", "add", "chatbot", "--memory", &most, "--", "sleep", seconds]).code;
    assert_eq!(["600", "601"].map(serve), [0, 0]);

    let waiting = [sleeper(&node, &["--exclusive"]), sleeper(&node, &["--memory", &most])];
    for id in &waiting {
        wait_until(&node, id, |task| task["cause"].to_string().contains("beside its services (chatbot)"));
    }
    assert_eq!(node.say(&["exec", "--", "echo", "passes"]).out, "passes\n");

    node.say(&["cancel", &waiting[1]]);
    node.say(&["serve", "rm", "chatbot"]);
    wait_until(&node, &waiting[0], runs);
}

#[test]
fn a_command_without_memory_is_repeated_until_it_was_alone() {
    let (_dir, node) = node();
    let neighbour = sleeper(&node, &[]);
    wait_until(&node, &neighbour, runs);
    let hungry = node.say(&["exec", "-d", "--", "sh", "-c", "echo MemoryError >&2; exit 1"]).out;
    let attempts = |task: &Value| task["attempts"].as_array().map_or(0, Vec::len);
    wait_until(&node, hungry.trim(), |task| attempts(task) == 3 && task["status"] == "assigned");

    node.say(&["cancel", &neighbour]);
    let failed = wait_until(&node, hungry.trim(), |task| task["status"] == "failed");
    assert_eq!(attempts(&failed), 3, "{failed}");
    assert_eq!(failed["error"]["message"], "the command ran out of memory: it exited with code 1");
}

#[test]
fn show_and_the_summary_of_a_batch_have_the_usage() {
    let (_dir, node) = node();
    // This much output moves the result out of the record.
    let summary = node.say(&["batch", "submit", "--array", "1-2", "--wait", "--", "seq", "100000"]).out;
    for text in [summary, node.say(&["show", "last"]).out] {
        assert!(text.contains(" s CPU time, ") && text.contains(" MB peak memory"), "{text}");
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn work_waits_for_the_room_of_a_service_that_is_slow_to_stop() {
        let (_dir, node) = node();
        let most = memory(&node, 0.7);
        let little = memory(&node, 0.05);
        // It takes longer to stop than any client waits for a task that no device can run.
        let serve = |name, memory, version| {
            let script = "trap 'sleep 7; exit' TERM; sleep 600 & wait";
            let added = node.say(&["serve", "add", name, "--memory", memory, "--", "sh", "-c", script, version]);
            assert_eq!(added.code, 0, "{added:?}");
        };
        let plan = || node.say(&["plan", "echo", "--memory", &most]);

        serve("chatbot", &most, "1");
        serve("chatbot", &most, "2");
        node.say(&["serve", "rm", "chatbot"]);
        serve("speech", &most, "1");

        // This stop frees too little.
        serve("notes", &little, "1");
        serve("wiki", &little, "1");
        node.say(&["serve", "rm", "notes"]);
        let refused = plan();
        assert!(refused.code == 7 && refused.out.contains("beside its services (notes, speech, wiki)"), "{refused:?}");

        node.say(&["serve", "rm", "speech"]);
        let planned = plan();
        assert!(
            planned.code == 0 && planned.out.contains("until the service speech has stopped on attic"),
            "{planned:?}"
        );
        let ran = node.say(&["exec", "--memory", &most, "--", "echo", "ran"]);
        assert_eq!(ran.out, "ran\n", "{ran:?}");
    }
}
