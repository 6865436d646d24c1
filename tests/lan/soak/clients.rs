//! Clients that submit tasks to random devices, ask random devices for results, and record all answers.

use crate::soak::plan::{HOSTS, Random};
use rc_rig::api::Api;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// How long a client waits for an answer before it tries another device or gives up. An acknowledgement takes at most 2
/// s.
const PATIENCE: Duration = Duration::from_secs(6);
/// How many devices a client with an idempotency key tries.
const TRIES: usize = 8;

/// A task that a device has acknowledged.
#[derive(Clone, Debug)]
pub struct AcceptedTask {
    /// The expected result.
    pub expected: Value,
    /// Its attempts write to a file that they run.
    pub side_effects: bool,
}

/// A reported end of a task.
#[derive(Clone, Debug)]
pub struct ReportedEnd {
    pub id: String,
    /// The host that reported it.
    pub host: usize,
    pub result: Value,
}

/// The clients' records.
#[derive(Debug, Default)]
pub struct Ledger {
    pub accepted: BTreeMap<String, AcceptedTask>,
    /// One entry for each different end of each task; normally one per task.
    pub told: Vec<ReportedEnd>,
    told_before: BTreeSet<(String, String)>,
    /// Answers that reported an end.
    pub answers: u64,
    /// Submissions without an answer. They may have been accepted.
    pub unanswered: u64,
    /// Refused submissions by error code.
    pub refused: BTreeMap<String, u64>,
    /// Submissions with an idempotency key that were repeated because there was no answer.
    pub repeated: u64,
    /// Violations found while clients ran.
    pub wrong: Vec<String>,
}

/// The fields of a result that must be the same on every device at any time. Not the device's name: a device that has
/// just started may not know it yet and shows the id.
pub fn told(result: &Value) -> [&Value; 5] {
    ["status", "result", "error", "device_id", "epoch"].map(|field| &result[field])
}

/// Whether this result is an end.
pub fn has_ended(result: &Value) -> bool {
    let open = ["pending", "queued", "assigned", "running", "retrying", "cancelling"];
    !open.contains(&result["status"].as_str().expect("a status"))
}

/// The state that all clients share.
pub struct Clients {
    apis: Vec<Api>,
    ledger: Mutex<Ledger>,
    over: AtomicBool,
    /// The file to which commands write that they run.
    starts: String,
    /// Its directory.
    place: String,
}

impl Clients {
    pub fn new(apis: Vec<Api>, starts: &Path) -> Self {
        let place = starts.parent().and_then(Path::to_str).expect("a path of ours").to_owned();
        let starts = starts.to_str().expect("a path of ours").to_owned();
        Self { apis, ledger: Mutex::default(), over: AtomicBool::new(false), starts, place }
    }

    /// Tells all clients to stop.
    pub fn finish(&self) {
        self.over.store(true, Ordering::Relaxed);
    }

    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().expect("no client panics with it")
    }

    fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Submits one task after the other to random devices.
    pub fn submit_steadily(&self, mut random: Random) {
        while !self.is_over() {
            self.submit(&mut random);
            std::thread::sleep(random.millis(50, 350));
        }
    }

    fn submit(&self, random: &mut Random) {
        let number = random.next();
        let (task_type, payload, accepted) = match random.below(10) {
            0..4 => {
                let payload = json!({ "n": number });
                ("echo", payload.clone(), AcceptedTask { expected: payload, side_effects: false })
            }
            4..7 => {
                let duration = json!(f64::from(u32::try_from(random.below(30)).expect("small")) / 10.0);
                let expected = json!({ "slept_for": duration });
                ("sleep", json!({ "duration": duration }), AcceptedTask { expected, side_effects: false })
            }
            // Writes its id and epoch to a file ten times.
            _ => {
                let say = format!("echo $RC_TASK_ID $RC_TASK_EPOCH >> {}", self.starts);
                let script = format!("for i in 1 2 3 4 5 6 7 8 9 10; do {say}; sleep 0.1; done; echo {number}");
                let expected = json!({ "return_code": 0, "stdout": format!("{number}\n"), "stderr": "" });
                ("command", json!({ "command": script, "shell": true }), AcceptedTask { expected, side_effects: true })
            }
        };
        let keyed = random.below(3) == 0;
        // The test kills the devices, so a task must not fail for having been on several that died.
        let retry = json!({ "crash_limit": 0 });
        let mut task = json!({ "task_type": task_type, "payload": payload, "retry": retry });
        if task_type == "command" {
            task["required_permissions"] = json!(["write_files"]);
            task["sandbox"] = json!({ "allowed_paths": [self.place] });
        }
        if keyed {
            task["idempotency_key"] = json!(format!("key {number}"));
        }
        let body = task.to_string();
        for attempt in 0..if keyed { TRIES } else { 1 } {
            let host = random.below(HOSTS);
            match self.apis[host].call("POST", "/v1/tasks", &body, PATIENCE) {
                Ok(answer) if answer.status == 202 => {
                    let id = answer.json()["task_id"].as_str().expect("an id").to_owned();
                    let mut ledger = self.ledger();
                    ledger.repeated += u64::from(attempt > 0);
                    ledger.accepted.insert(id, accepted);
                    return;
                }
                Ok(answer) => {
                    let code = answer.json()["code"].as_str().unwrap_or("no code").to_owned();
                    *self.ledger().refused.entry(code).or_default() += 1;
                }
                Err(_) if keyed && attempt + 1 < TRIES => {}
                Err(_) => self.ledger().unanswered += 1,
            }
            if self.is_over() {
                return;
            }
        }
    }

    /// Asks random devices for the results of random tasks.
    pub fn ask_steadily(&self, mut random: Random) {
        while !self.is_over() {
            let id = {
                let ledger = self.ledger();
                let count = ledger.accepted.len();
                // Nine in ten ask for one of the last 200 tasks, which are the ones that may still change.
                let from = if random.below(10) == 0 { 0 } else { count.saturating_sub(200) };
                // Ids of tasks without a key increase with time, so the last ones are the newest.
                (count > 0)
                    .then(|| from + random.below(count - from))
                    .and_then(|at| ledger.accepted.keys().nth(at).cloned())
            };
            if let Some(id) = id {
                self.ask(random.below(HOSTS), &id);
            }
            std::thread::sleep(random.millis(5, 60));
        }
    }

    fn ask(&self, host: usize, id: &str) {
        let path = format!("/v1/tasks/{id}/result?wait=0.2");
        // A device says "not found" only if all devices have answered, so for an accepted task it is wrong.
        match self.apis[host].get(&path, PATIENCE) {
            Ok(answer) if answer.status == 200 => self.note(host, id, answer.json()),
            Ok(answer) if answer.status == 404 => {
                self.ledger().wrong.push(format!("host {host} says that {id} is not there: {}", answer.body));
            }
            _ => {}
        }
    }

    fn note(&self, host: usize, id: &str, result: Value) {
        if !has_ended(&result) {
            return;
        }
        let mut ledger = self.ledger();
        ledger.answers += 1;
        if ledger.told_before.insert((id.to_owned(), json!(told(&result)).to_string())) {
            ledger.told.push(ReportedEnd { id: id.to_owned(), host, result });
        }
    }
}
