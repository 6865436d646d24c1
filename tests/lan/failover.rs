//! How long a task stands still when its device is gone: from the moment of the fault until the task runs on another
//! device, by the clock that all hosts share. The figures are printed; `RC_FAILOVER_ROUNDS` makes them mean more.
//! `tests/sim/tests/failover.rs` proves the promise for a killed device in virtual time, whatever the machine does.

use crate::faults::clock::{parse, wall_ms};
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Default number of rounds for each fault.
const ROUNDS: usize = 2;
const HOSTS: usize = 4;
/// Tasks that each device accepts in a round.
const TASKS: usize = 3;
/// Each device has room for all tasks.
const AMPLE_SLOTS: usize = HOSTS * TASKS;
/// The remaining devices have room for all tasks and three more.
const FEW_SLOTS: usize = 5;
/// Two coordinators may give away a device's last slot at once. One task then moves on after 2 s (rule 28a), for which its
/// coordinator asks twice a second.
const MOVE_TIME_MAX: Duration = Duration::from_millis(2_500);
/// The promised time if a device falls silent: suspended, or its cable pulled.
pub const SILENT_TIME_MAX: Duration = Duration::from_secs(6);
/// The promised time if a node is killed on a host that lives on.
pub const KILLED_TIME_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Loss {
    Freeze,
    Unplug,
    Kill,
}

/// Submits tasks on all devices and takes away a device that runs some of them. Returns for each of those after how
/// many milliseconds it ran on another device, and whether the lost device had accepted it, too. On a busy machine the
/// tasks may have ended before the device is taken away: then there is none.
fn round(lan: &mut Lan, number: usize, loss: Loss) -> Vec<(u64, bool)> {
    let body = json!({ "task_type": "sleep", "payload": { "duration": 4 } }).to_string();
    let mut acceptors = BTreeMap::new();
    for host in (0..HOSTS).flat_map(|host| [host; TASKS]) {
        let answer = lan.api(host).call("POST", "/v1/tasks", &body, PATIENCE).expect("it answers");
        let id = answer.json()["task_id"].as_str().expect("an id").to_owned();
        acceptors.insert(id, host);
    }
    let runners: BTreeMap<_, _> = acceptors.keys().map(|id| (id, lan.runner(0, id))).collect();
    // Takes the devices in turn, each time at another moment between two heartbeats.
    let victim = (0..HOSTS)
        .map(|host| (host + number) % HOSTS)
        .find(|host| runners.values().any(|runner| runner == host))
        .expect("somebody runs something");
    std::thread::sleep(Duration::from_millis(number as u64 * 377 % 1000));
    let began = wall_ms();
    match loss {
        Loss::Freeze => lan.freeze(victim),
        Loss::Unplug => lan.net.link_down(victim),
        Loss::Kill => lan.devices[victim].kill(),
    }
    let asked = (victim + 1) % HOSTS;
    let mut took = Vec::new();
    for (id, _) in runners.iter().filter(|(_, runner)| **runner == victim) {
        let (ended, _) = until("it has run elsewhere", PATIENCE, || {
            let shown = lan.devices[asked].show(id)?;
            let mut attempts = shown["attempts"].as_array().into_iter().flatten();
            let completed = attempts.find(|attempt| attempt["outcome"] == "completed");
            completed.cloned().ok_or_else(|| format!("{shown:#}"))
        });
        if ended["device"] != NAMES[victim] {
            let started = started(&ended).expect("a completed attempt has started");
            took.push((started.saturating_sub(began), acceptors[*id] == victim));
        }
    }
    match loss {
        Loss::Freeze => lan.thaw(victim),
        Loss::Unplug => lan.net.link_up(victim),
        Loss::Kill => lan.start(&[victim]),
    }
    lan.all_see_all();
    took
}

fn started(attempt: &Value) -> Option<u64> {
    parse(attempt["started_at"].as_str()?)
}

/// The value in milliseconds that `percent` of the samples do not exceed.
fn percentile(sorted: &[u64], percent: usize) -> u64 {
    sorted[(sorted.len() * percent).div_ceil(100).max(1) - 1]
}

/// Loses devices that have so many slots, and checks that their tasks run again within the promised time.
fn runs_again(loss: Loss, slots: usize, promised: Duration) {
    let mut lan = Lan::cluster(HOSTS, &["--max-concurrent-tasks", &slots.to_string()]);
    let rounds = std::env::var("RC_FAILOVER_ROUNDS").map_or(ROUNDS, |text| text.parse().expect("a number of rounds"));

    let mut samples = Vec::new();
    let pace = lan.pace();
    let mut measured = 0;
    for number in 0..10 * rounds {
        let took = round(&mut lan, number, loss);
        measured += usize::from(!took.is_empty());
        samples.extend(took);
        if measured == rounds {
            break;
        }
    }

    for (what, lost_acceptor) in [("holder", false), ("holder and acceptor", true)] {
        let of = samples.iter().filter(|(_, lost)| *lost == lost_acceptor).map(|(took, _)| *took);
        let mut took: Vec<_> = of.collect();
        took.sort_unstable();
        let Some(max) = took.last() else { continue };
        note(&format!(
            "{loss:?} of {what}, {slots} slots: runs again after p50 {} ms, p99 {} ms, at most {max} ms ({} tasks)",
            percentile(&took, 50),
            percentile(&took, 99),
            took.len()
        ));
    }

    let most = samples.iter().map(|(took, _)| *took).max().expect("one per round");
    let allowed = pace.allows(promised);
    assert!(u128::from(most) <= allowed.as_millis(), "{loss:?}: {most} ms, more than {allowed:?}");
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_task_runs_again_soon_after_a_kill() {
        runs_again(Loss::Kill, AMPLE_SLOTS, KILLED_TIME_MAX);
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_task_runs_again_soon_after_a_pulled_cable() {
        runs_again(Loss::Unplug, AMPLE_SLOTS, SILENT_TIME_MAX);
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_task_runs_again_soon_after_a_suspend() {
        runs_again(Loss::Freeze, AMPLE_SLOTS, SILENT_TIME_MAX);
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_task_runs_again_soon_among_nearly_full_devices() {
        runs_again(Loss::Kill, FEW_SLOTS, KILLED_TIME_MAX + MOVE_TIME_MAX);
    }
}
