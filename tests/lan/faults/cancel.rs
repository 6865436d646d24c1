//! Cancels a task on one device while it runs on another, for every task type.

use crate::faults::failure::attempts;
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The promised time from the cancel on one device until another knows that the task has ended.
const CANCEL_TIME_MAX: Duration = Duration::from_secs(1);
/// How long a cancelled command may take to end by itself before it is killed.
const GRACE: Duration = Duration::from_secs(2);
/// A module whose function `spin` never returns.
const SPIN: &str = "AGFzbQEAAAABBAFgAAADAgEABwgBBHNwaW4AAAoJAQcAA0AMAAsL";

/// Cancels on one device and waits for the end on another; returns what was answered, how long it took, and how long it
/// may take on this machine if what is promised is kept.
fn cancel(lan: &Lan, id: &str, on: usize, seen: usize) -> (String, Duration, Duration) {
    let pace = lan.pace();
    let began = Instant::now();
    let said = lan.devices[on].say(&["cancel", id]);
    assert_eq!(said.code, 0, "{said:?}");
    until("it is cancelled", PATIENCE, || {
        let shown = lan.devices[seen].show(id)?;
        if shown["status"] == "cancelled" { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    (said.out, began.elapsed(), pace.allows(CANCEL_TIME_MAX))
}

/// The number of running tasks that a device reports.
fn running(lan: &Lan, host: usize) -> Value {
    lan.devices[host].json(&["status"])["running"].clone()
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_cancel_counts_although_the_device_is_out_of_reach_and_reaches_it_when_it_is_back() {
    let (lan, _place) = Lan::with_commands(3);
    let payload = json!({ "argv": ["sleep", "600"] }).to_string();
    let id = lan.devices[0].submit(&["command", "--payload", &payload, "--exclude-devices", NAMES[0]]);
    let holder = lan.runner(0, &id);
    let other = 3 - holder;
    lan.net.link_down(holder);
    let (said, took, _) = cancel(&lan, &id, other, 0);
    note(&format!("cancelled after {took:?} although its device is out of reach: {}", said.trim()));
    lan.net.link_up(holder);
    until("its device learns of it and lets go", PATIENCE, || {
        let shown = lan.devices[holder].show(&id)?;
        let done = shown["status"] == "cancelled" && running(&lan, holder) == 0;
        if done { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    // No other device ran the task. The cut-off device may have leased it to itself: it could not hear of the cancel.
    let shown = lan.devices[0].show(&id).expect("it is there");
    assert!(attempts(&shown).iter().all(|attempt| attempt["device"] == NAMES[holder]), "{shown:#}");
    assert_eq!(running(&lan, other), 0);
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_cancel_on_another_device_ends_every_type_within_1_s() {
        let (lan, _place) = Lan::with_commands(3);
        for (task_type, payload) in [
            ("sleep", json!({ "duration": 600 })),
            ("python_eval", json!({ "expression": "sum(range(10**12))" })),
            ("wasm", json!({ "module": SPIN, "function": "spin" })),
            ("command", json!({ "argv": ["sleep", "600"] })),
            ("command", json!({ "command": "(sleep 600 & sleep 600 & wait) | cat", "shell": true })),
        ] {
            let payload = payload.to_string();
            let id = lan.devices[0].submit(&[task_type, "--payload", &payload, "--only-devices", NAMES[1]]);
            assert_eq!(lan.runner(0, &id), 1);
            let (_, took, allowed) = cancel(&lan, &id, 2, 0);
            note(&format!("{task_type} on another device is cancelled after {took:?}, at most {allowed:?}"));
            assert!(took <= allowed, "{task_type}: {took:?}, more than {allowed:?}");
            assert_eq!(running(&lan, 1), 0);
            assert_eq!(attempts(&lan.devices[2].show(&id).expect("it is there")).len(), 1);
        }
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_command_may_clean_up_when_it_is_cancelled_and_is_killed_if_it_does_not_end() {
        let (lan, _place) = Lan::with_commands(3);
        let submit = |script: &str| {
            let payload = json!({ "command": script, "shell": true }).to_string();
            let id = lan.devices[0].submit(&["command", "--payload", &payload, "--only-devices", NAMES[1]]);
            // The command has set its trap once it writes.
            until("it writes", PATIENCE, || {
                let said = lan.devices[1].say(&["logs", &id]);
                if said.out.contains("ready") { Ok(()) } else { Err(format!("{said:?}")) }
            });
            id
        };
        let polite = submit("trap 'echo bye; exit 3' TERM; echo ready; while :; do sleep 0.05; done");
        let (said, took, allowed) = cancel(&lan, &polite, 2, 0);
        // Long before the end of its grace period, which the next command uses up.
        assert!(said.contains("cancel") && took <= allowed, "{said} {took:?}, more than {allowed:?}");
        let logs = lan.devices[2].say(&["logs", &polite]);
        assert_eq!(logs.out, "ready\nbye\n", "{logs:?}");

        let deaf = submit("trap '' TERM; echo ready; while :; do sleep 0.05; done");
        let (said, took, _) = cancel(&lan, &deaf, 2, 0);
        note(&format!("a command that does not listen to SIGTERM is cancelled after {took:?}"));
        assert!(said.contains("cancelling"), "{said}");
        assert!(took >= GRACE, "{took:?}");
        assert_eq!(running(&lan, 1), 0);
    }
}
