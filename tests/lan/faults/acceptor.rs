//! The device that accepted a batch dies in the middle of it and does not come back.

use crate::testbed::lan::{Lan, PATIENCE, note};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Instant;

const TASKS: usize = 1_000;
/// At least this many tasks must have ended when the device dies, and at least this many must be open.
const MARGIN: usize = 100;

/// The results of these tasks, from one request for all of them.
fn results(lan: &Lan, host: usize, ids: &[String]) -> Vec<Value> {
    let body = json!({ "ids": ids }).to_string();
    let answer = lan.api(host).call("POST", "/v1/wait", &body, PATIENCE).expect("it answers");
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.body.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

/// Submits a batch of tasks that take so many seconds each, and waits until a part of them has ended. Returns the ids and
/// the number of ended tasks.
fn begin(lan: &Lan, seconds: f64) -> (Vec<String>, usize) {
    let task = json!({ "task_type": "sleep", "payload": { "duration": seconds } });
    let body = Value::from(vec![task; TASKS]).to_string();
    let answer = lan.api(0).call("POST", "/v1/tasks?disks=2", &body, PATIENCE).expect("it answers");
    assert_eq!(answer.status, 202, "{}", answer.body);
    let accepted = answer.json();
    let accepted = accepted.as_array().expect("a list");
    let ids: Vec<_> = accepted.iter().map(|task| task["task_id"].as_str().expect("an id").to_owned()).collect();
    let own: BTreeSet<_> = ids.iter().map(String::as_str).collect();
    assert_eq!(own.len(), TASKS);
    let (ended, _) = until("a part of them has ended", PATIENCE, || {
        let list = lan.devices[1].get(&format!("/v1/tasks?status=completed&limit={TASKS}"))?;
        let ended = list.as_array().expect("a list").iter().filter(|task| own.contains(id_of(task))).count();
        if ended >= MARGIN { Ok(ended) } else { Err(format!("{ended} have ended")) }
    });
    (ids, ended)
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_batch_of_1000_completes_though_its_acceptor_is_killed_in_the_middle() {
    let mut lan = Lan::cluster(4, &[]);
    // On a machine that is so busy that most tasks have ended before the first look, longer ones are tried.
    let (ids, ended) = [0.1, 0.5, 2.5]
        .into_iter()
        .map(|seconds| begin(&lan, seconds))
        .find(|(_, ended)| *ended <= TASKS - MARGIN)
        .expect("some tasks are open when a part of them has ended");
    lan.devices[0].kill();
    let killed = Instant::now();

    for host in 1..4 {
        let results = results(&lan, host, &ids);
        let done: BTreeSet<_> = results.iter().filter(|result| result["status"] == "completed").map(id_of).collect();
        let open: Vec<_> = results.iter().filter(|result| result["status"] != "completed").take(3).collect();
        assert_eq!(done, ids.iter().map(String::as_str).collect(), "{}: {open:#?}", lan.devices[host].name);
        if host == 1 {
            note(&format!("acceptor killed with {ended} of {TASKS} done: all done {:?} later", killed.elapsed()));
        }
    }
}

fn id_of(result: &Value) -> &str {
    result["task_id"].as_str().expect("an id")
}
