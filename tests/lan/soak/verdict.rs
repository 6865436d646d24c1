//! Checks after the last fault: every accepted task is there, all devices say the same, and reported results are still
//! true.

use crate::faults::clock::parse;
use crate::soak::clients::{Ledger, ReportedEnd, has_ended, told};
use crate::soak::faults::ConnectivityHistory;
use crate::soak::plan::HOSTS;
use crate::testbed::lan::NAMES;
use rc_rig::api::Api;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The longest wait for one answer.
const ANSWER: Duration = Duration::from_secs(60);
/// The longest time from the last fault until all tasks have ended and all devices agree.
const PATIENCE: Duration = Duration::from_secs(120);
/// How long a cut may still have an effect after it is over: the peer has to be found and asked again, and a task that
/// ended on one side is settled when its outcome arrives on the other.
const AFTERWARDS_MS: u64 = 15_000;
/// How many problems are printed in full.
const SHOWN: usize = 20;

/// One device's answers about a task.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    pub result: Value,
    pub history: Value,
    pub attempts: Value,
}

/// The answers that all devices agree on, by task id.
pub type AgreedAnswers = BTreeMap<String, View>;

fn ask(api: &Api, path: &str) -> Result<Value, String> {
    api.get(path, ANSWER).map_err(|error| error.to_string())?.ok()
}

fn view(api: &Api, id: &str) -> Result<View, String> {
    let result = ask(api, &format!("/v1/tasks/{id}/result?wait=10"))?;
    if !has_ended(&result) {
        return Err(format!("has not ended: {result}"));
    }
    let history = ask(api, &format!("/v1/tasks/{id}/history"))?;
    let mut attempts = ask(api, &format!("/v1/tasks/{id}"))?["attempts"].take();
    for attempt in attempts.as_array_mut().into_iter().flatten() {
        // Only the device that granted the lease knows when an attempt without an end began.
        if attempt["finished_at"].is_null() {
            attempt["started_at"] = Value::Null;
        }
    }
    Ok(View { result, history, attempts })
}

/// The newest tasks of every device. They include tasks whose client got no answer.
pub fn listed(apis: &[Api]) -> BTreeSet<String> {
    let mut ids = BTreeSet::new();
    for api in apis {
        let list = ask(api, "/v1/tasks?limit=1000").expect("everything is well");
        let list = list.as_array().expect("a list");
        ids.extend(list.iter().map(|task| task["task_id"].as_str().expect("an id").to_owned()));
    }
    ids
}

/// Waits until all devices give the same answers about these tasks. The second value describes the tasks on which they
/// do not agree in the end.
pub fn agree(apis: &[Api], ids: &BTreeSet<String>) -> (AgreedAnswers, Vec<String>) {
    let began = Instant::now();
    let mut agreed = AgreedAnswers::new();
    let mut open: Vec<&String> = ids.iter().collect();
    loop {
        let last = began.elapsed() >= PATIENCE;
        let answers: Vec<Vec<Result<View, String>>> = std::thread::scope(|scope| {
            let open = &open;
            let asked: Vec<_> =
                apis.iter().map(|api| scope.spawn(move || open.iter().map(|id| view(api, id)).collect())).collect();
            asked.into_iter().map(|asked| asked.join().expect("it only asks")).collect()
        });
        let mut wrong = Vec::new();
        let mut left = Vec::new();
        for (at, id) in open.into_iter().enumerate() {
            let first = answers[0][at].clone();
            match first {
                Ok(view) if answers.iter().all(|answers| answers[at].as_ref() == Ok(&view)) => {
                    agreed.insert(id.clone(), view);
                }
                _ => {
                    let said = answers.iter().enumerate().map(|(host, answers)| {
                        // Prints equal answers only once.
                        let same = host > 0 && answers[at] == first;
                        let said = if same { "as the first".to_owned() } else { tell(&answers[at]) };
                        format!("    {}: {said}\n", NAMES[host])
                    });
                    wrong.push(format!("no agreement on {id}:\n{}", said.collect::<String>()));
                    left.push(id);
                }
            }
        }
        open = left;
        if open.is_empty() || last {
            return (agreed, wrong);
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// One device's answers, shortened.
fn tell(view: &Result<View, String>) -> String {
    match view {
        Ok(view) => {
            let rows = view.history.as_array().into_iter().flatten();
            let rows =
                rows.map(|row| format!("\n      {} {} {} {}", row["fact"], row["device"], row["epoch"], row["text"]));
            format!("{:?}{}\n      {}", told(&view.result), rows.collect::<String>(), view.attempts)
        }
        Err(error) => error.clone(),
    }
}

/// Compares what the clients recorded with what all devices agree on. Returns the problems and the number of ends that
/// changed because of a split.
pub fn check(ledger: &Ledger, agreed: &AgreedAnswers, past: &ConnectivityHistory) -> (Vec<String>, usize) {
    let mut wrong = ledger.wrong.clone();
    for (id, accepted) in &ledger.accepted {
        let Some(view) = agreed.get(id) else {
            wrong.push(format!("{id} was accepted and is lost, or nobody agrees"));
            continue;
        };
        if view.result["status"] != "completed" || view.result["result"] != accepted.expected {
            wrong.push(format!("{id} has not come to its end: {}\n{:#}", view.result, view.history));
        }
    }
    let mut explained = 0;
    for told_end in &ledger.told {
        let Some(view) = agreed.get(&told_end.id) else { continue };
        if told(&told_end.result) == told(&view.result) {
            continue;
        }
        if told_end.result["epoch"] == view.result["epoch"] {
            wrong.push(format!("one attempt with two ends: {}\n{}", told_end.result, view.result));
            continue;
        }
        match excuse(told_end, view, past) {
            Ok(()) => explained += 1,
            Err(why) => {
                let name = NAMES[told_end.host];
                wrong
                    .push(format!("{name} told an end that is no longer true ({why}): {}\n{view:#?}", told_end.result));
            }
        }
    }
    let more = wrong.len().saturating_sub(SHOWN);
    wrong.truncate(SHOWN);
    if more > 0 {
        wrong.push(format!("and {more} more"));
    }
    (wrong, explained)
}

/// Checks that a changed end has an excuse.
///
/// An end may change only if, when one of its two coordinators settled it, every device with the other settlement was
/// out of reach: down, frozen or cut off. So at some moment around one of the two outcomes, that coordinator must have
/// been unable to reach at least as many devices as had the reported settlement on disk. The history must show both
/// settlements.
fn excuse(told_end: &ReportedEnd, view: &View, past: &ConnectivityHistory) -> Result<(), String> {
    let rows = || view.history.as_array().into_iter().flatten();
    let settled = |epoch: &Value| {
        let row = rows().find(|row| row["fact"] == "settled" && row["epoch"] == *epoch);
        // A new round drops all earlier settlements (rule 9), and names only one of them. The outcomes stay.
        let is_displaced =
            rows().any(|row| row["fact"] == "settled" && row.to_string().contains("a later attempt counts"));
        let row = row.or_else(|| rows().find(|row| is_displaced && row["fact"] == "closed" && row["epoch"] == *epoch));
        let name = row.and_then(|row| row["device"].as_str()).ok_or("history does not say who settled so")?;
        (0..HOSTS).find(|host| NAMES[*host] == name).ok_or("by a stranger")
    };
    let finished = |epoch: &Value| {
        let attempts = || view.attempts.as_array().into_iter().flatten();
        let attempt = attempts().find(|attempt| attempt["epoch"] == *epoch);
        attempt.and_then(|attempt| parse(attempt["finished_at"].as_str()?)).ok_or("history has no such outcome")
    };
    let disks = usize::try_from(told_end.result["disks"].as_u64().unwrap_or(1)).expect("few");
    let mut most = 0;
    for epoch in [&told_end.result["epoch"], &view.result["epoch"]] {
        let (by, at) = (settled(epoch)?, finished(epoch)?);
        // A result that replaces another one is settled again after the split, by any device. Its holder was in it.
        let ran = view.attempts.as_array().into_iter().flatten().find(|attempt| attempt["epoch"] == *epoch);
        let holder = (0..HOSTS).find(|host| ran.is_some_and(|attempt| attempt["device"] == NAMES[*host]));
        for by in holder.into_iter().chain([by]) {
            most = most.max(past.out_of_reach_max(by, at, at + AFTERWARDS_MS, AFTERWARDS_MS));
        }
    }
    if most >= disks { Ok(()) } else { Err(format!("on {disks} disks, and never more than {most} out of reach")) }
}

/// Statistics about repeated runs.
#[derive(Debug, Default)]
pub struct Runs {
    /// Tasks that were leased more than once.
    pub leased_again: usize,
    /// Tasks with two completed attempts.
    pub done_twice: usize,
    /// Commands.
    pub commands: usize,
    /// Commands that were started more than once.
    pub begun_again: usize,
    /// Commands that ran on two devices at the same time.
    pub at_once: usize,
}

/// Counts repeated runs, from the devices' answers and from what the commands wrote.
pub fn runs(agreed: &AgreedAnswers, starts: &str) -> Runs {
    let mut runs = Runs::default();
    for view in agreed.values() {
        let attempts = || view.attempts.as_array().into_iter().flatten();
        runs.leased_again += usize::from(attempts().count() > 1);
        runs.done_twice += usize::from(attempts().filter(|attempt| attempt["outcome"] == "completed").count() > 1);
    }
    // The epochs that the attempts of each task wrote, in order.
    let mut said: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (id, attempt) in starts.lines().filter_map(|line| line.split_once(' ')) {
        said.entry(id).or_default().push(attempt);
    }
    runs.commands = said.len();
    for said in said.values() {
        let attempts: BTreeSet<_> = said.iter().collect();
        runs.begun_again += usize::from(attempts.len() > 1);
        // If the attempts ran one after the other, the lines of each would be in one piece.
        let pieces = said.chunk_by(|one, next| one == next).count();
        runs.at_once += usize::from(pieces > attempts.len());
    }
    runs
}
