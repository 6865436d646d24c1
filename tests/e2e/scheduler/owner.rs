//! The owner's policy: tasks leave a device when its owner or its battery demands it, and continue on another one.

use crate::gate::{FLAGS, Gate};
use crate::trio::{PATIENCE, address, device};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

/// Two nodes that read their battery state from files. The order of the fields matters: nodes are dropped before their
/// directory.
struct Pair {
    nodes: Vec<Device>,
    dir: TempDir,
}

const NAMES: [&str; 2] = ["attic", "barn"];

impl Pair {
    /// Starts both nodes with a battery at 80 % that is not charging.
    fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut pair = Self { nodes: Vec::new(), dir };
        for name in NAMES {
            pair.battery(name, 80);
            fs::write(pair.supply(name).join("type"), "Battery").expect("a file");
            fs::write(pair.supply(name).join("status"), "Discharging").expect("a file");
            // Only the node uses these sensors, not the command line. `exec` keeps the process id, so the file has the
            // node's.
            let (pid, sensors) = (pair.pid_file(name), pair.sensors(name));
            let script = format!(
                "case \"$2\" in run) echo $$ > '{}'; unset RC_NODE_POLICY; export RC_NODE_SENSORS='{}';; esac; exec \"$@\"",
                pid.display(),
                sensors.display()
            );
            let flags = device(&pair.dir, name, &FLAGS).flags.clone();
            let mut node = Device::new(pair.dir.path(), name, &["sh", "-c", &script, "sh"]);
            node.flags = flags;
            pair.nodes.push(node);
        }
        pair.nodes[0].start();
        let (ticket, peer) = (pair.nodes[0].ticket(), address(&pair.nodes[0]));
        pair.nodes[1].join(&ticket);
        pair.nodes[1].flags.extend(["--peer".to_owned(), peer]);
        pair.nodes[1].start();
        for node in &pair.nodes {
            until("both see both", PATIENCE, || {
                let seen = node.sees();
                if seen.len() == NAMES.len() { Ok(()) } else { Err(format!("{} sees {seen:?}", node.name)) }
            });
        }
        pair
    }

    fn sensors(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("sensors-{name}"))
    }

    fn supply(&self, name: &str) -> PathBuf {
        self.sensors(name).join("sys/class/power_supply/BAT0")
    }

    fn pid_file(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("{name}.pid"))
    }

    /// Sets the charge of a battery.
    fn battery(&self, name: &str, percent: u8) {
        fs::create_dir_all(self.supply(name)).expect("a directory");
        fs::write(self.supply(name).join("capacity"), percent.to_string()).expect("a file");
    }

    /// Waits until a task runs and was leased at least `leases` times. Returns the index of its node.
    fn runner(&self, id: &str, leases: usize) -> usize {
        let (at, _) = until("it runs", PATIENCE, || {
            let shown = self.nodes[0].show(id).or_else(|_| self.nodes[1].show(id))?;
            let attempts = shown["attempts"].as_array().map_or(0, Vec::len);
            let at = NAMES.iter().position(|name| shown["device"] == *name);
            match at {
                Some(at) if attempts >= leases && shown["status"] == "running" => Ok(at),
                _ => Err(format!("{shown:#}")),
            }
        });
        at
    }

    /// The report of the node `asked` about the node `of`.
    fn peer(&self, asked: usize, of: usize) -> Value {
        let peers = self.nodes[asked].json(&["peers"]);
        let found = peers.as_array().expect("a list").iter().find(|peer| peer["name"] == NAMES[of]);
        found.cloned().unwrap_or_default()
    }

    fn until_state(&self, asked: usize, of: usize, state: &str) -> Value {
        let (peer, _) = until(&format!("{} is {state}", NAMES[of]), PATIENCE, || {
            let peer = self.peer(asked, of);
            if peer["state"] == state { Ok(peer) } else { Err(format!("{peer:#}")) }
        });
        peer
    }
}

/// Checks that the task completed on the other node, and that the interrupted attempt does not count as a failure.
fn moved(result: &Value, shown: &Value, from: usize) {
    assert_eq!((&result["status"], &result["device"]), (&"completed".into(), &NAMES[1 - from].into()), "{shown:#}");
    assert_eq!(shown["attempts"][0]["outcome"], "preempted", "{shown:#}");
    assert_eq!(result["attempt"], 1, "it used no attempt: {result:#}");
}

#[test]
#[ignore = "takes long"]
fn a_battery_that_runs_low_sends_work_elsewhere() {
    let (pair, gate) = (Pair::start(), Gate::new());
    let id = gate.submit(&pair.nodes[0], &[]);
    let from = pair.runner(&id, 1);
    pair.battery(NAMES[from], 34);
    assert_eq!(pair.runner(&id, 2), 1 - from);
    let low = "battery 34 % (min 40 %), resumes at 60 %";
    let peer = pair.until_state(1 - from, from, "paused");
    assert_eq!(peer["blocked_why"]["policy"], low, "{peer:#}");
    let explained = pair.nodes[1 - from].json(&["explain", &id]);
    let row = explained["rows"].as_array().expect("rows").iter().find(|row| row["device"] == NAMES[from]);
    assert_eq!(row.expect("a row")["unmet"], serde_json::json!([format!("paused: {low}")]), "{explained:#}");
    gate.open();
    let result = pair.nodes[from].result(&id, PATIENCE);
    moved(&result, &pair.nodes[from].show(&id).expect("it is known"), from);

    let policy = || pair.nodes[from].json(&["policy", "show"]);
    pair.battery(NAMES[from], 60);
    until("it works again", PATIENCE, || {
        let shown = policy();
        if shown["state"] == "working" { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    pair.until_state(1 - from, from, "idle");
}

#[test]
fn a_pause_gives_work_up_survives_a_start_and_ends_by_word_or_by_itself() {
    let (mut pair, gate) = (Pair::start(), Gate::new());
    let id = gate.submit(&pair.nodes[0], &[]);
    let from = pair.runner(&id, 1);
    let paused = pair.nodes[from].json(&["policy", "pause", "30m"]);
    assert_eq!((&paused["state"], &paused["paused"]), (&"paused".into(), &true.into()), "{paused:#}");
    let when = paused["reasons"][0]["text"].as_str().expect("a text");
    let status = pair.nodes[from].json(&["status"]);
    assert_eq!(status["blocked"], serde_json::json!([format!("paused by its owner {when}")]), "{status:#}");
    assert_eq!(pair.runner(&id, 2), 1 - from);
    gate.open();
    let result = pair.nodes[1 - from].result(&id, PATIENCE);
    moved(&result, &pair.nodes[1 - from].show(&id).expect("it is known"), from);

    pair.nodes[from].kill();
    pair.nodes[from].start();
    let shown = pair.nodes[from].json(&["policy", "show"]);
    assert_eq!((&shown["state"], &shown["paused_until"]), (&"paused".into(), &paused["paused_until"]), "{shown:#}");
    let resumed = pair.nodes[from].json(&["policy", "resume"]);
    assert_eq!(resumed["state"], "working", "{resumed:#}");
    pair.until_state(1 - from, from, "idle");

    let paused = pair.nodes[from].json(&["policy", "pause", "1s"]);
    assert_eq!(paused["state"], "paused", "{paused:#}");
    until("the pause is over", PATIENCE, || {
        let shown = pair.nodes[from].json(&["policy", "show"]);
        if shown["state"] == "working" { Ok(()) } else { Err(format!("{shown:#}")) }
    });

    let set = pair.nodes[from].json(&["policy", "set", "battery.min=85", "max_tasks=1"]);
    assert_eq!(set["state"], "paused", "80 % are less than 85: {set:#}");
    let refused = pair.nodes[from].say(&["policy", "set", "battery.min=20", "temp.max=x"]);
    assert_snapshot!(refused, @r#"
    exit code 2
    --- stderr
    error: the policy was not changed
      why: "x" is not a valid value for temp.max: use 1 to 125 °C, or off
      try: `rc-node policy show` lists the limits
    "#);
    pair.nodes[from].kill();
    pair.nodes[from].start();
    let shown = pair.nodes[from].json(&["policy", "show"]);
    assert_eq!(shown["limits"][0]["value"], "85", "{shown:#}");
    assert_eq!(shown["reasons"][0]["text"], "battery 80 % (min 85 %), resumes at 85 %", "{shown:#}");
    assert_eq!(pair.peer(from, from)["max_concurrent_tasks"], 1);
}

#[test]
fn any_device_can_empty_or_pause_another() {
    let (pair, gate) = (Pair::start(), Gate::new());
    let id = gate.submit(&pair.nodes[0], &[]);
    let from = pair.runner(&id, 1);
    let other = &pair.nodes[1 - from];
    let drained = other.json(&["peers", "drain", NAMES[from]]);
    assert_eq!(drained["reasons"][0]["by"], "draining", "{drained:#}");
    pair.until_state(1 - from, from, "draining");
    gate.open();
    let result = other.result(&id, PATIENCE);
    assert_eq!((&result["status"], &result["device"]), (&"completed".into(), &NAMES[from].into()), "{result:#}");
    let next = other.submit(&["sleep", "-p", "duration=0.1"]);
    assert_eq!(other.result(&next, PATIENCE)["device"], NAMES[1 - from]);
    assert_eq!(other.json(&["peers", "undrain", NAMES[from]])["reasons"], serde_json::json!([]));

    pair.until_state(1 - from, from, "idle");
    let gate = Gate::new();
    let id = gate.submit(other, &[]);
    let from = pair.runner(&id, 1);
    let other = &pair.nodes[1 - from];
    let paused = other.json(&["peers", "pause", NAMES[from], "10m"]);
    assert_eq!(paused["reasons"][0]["by"], "paused", "{paused:#}");
    assert_eq!(pair.runner(&id, 2), 1 - from);
    gate.open();
    let result = other.result(&id, PATIENCE);
    moved(&result, &other.show(&id).expect("it is known"), from);
    assert_eq!(other.json(&["peers", "resume", NAMES[from]])["reasons"], serde_json::json!([]));
    let said = other.say(&["peers", "pause", "nobody"]);
    assert_eq!(said.code, 3, "{said:?}");
}

#[test]
fn a_stopped_node_releases_its_tasks_first() {
    let (pair, gate) = (Pair::start(), Gate::new());
    let id = gate.submit(&pair.nodes[0], &[]);
    let from = pair.runner(&id, 1);
    let pid = fs::read_to_string(pair.pid_file(NAMES[from])).expect("it wrote its number");
    assert!(rc_rig::signals::send("TERM", pid.trim()));
    assert_eq!(pair.runner(&id, 2), 1 - from);
    gate.open();
    let result = pair.nodes[1 - from].result(&id, PATIENCE);
    moved(&result, &pair.nodes[1 - from].show(&id).expect("it is known"), from);
}
