//! Long commands are suspended for their device's owner and for other jobs, and keep their work. The kernel's list of
//! processes is the oracle for whether a command runs.

mod harm;
mod lending;
mod resting;

use crate::trio::{NAMES, PATIENCE, Trio, device};
use rc_rig::device::Device;
use rc_rig::phone_sensors::PhoneSensors;
use rc_rig::wait::until;
use serde_json::Value;
use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};
use tempfile::TempDir;

/// A phone has two slots.
const PHONE: [&str; 3] = ["--allow=command,network_access", "--role=mobile", "--max-concurrent-tasks=2"];

/// One phone without a cluster. The order of the fields matters: the node is dropped before its directory.
struct LonePhone {
    node: Device,
    sensors: PhoneSensors,
    _dir: TempDir,
}

impl LonePhone {
    fn start() -> Self {
        Self::start_behind(Vec::new())
    }

    /// `prefix` are further words before the node's command line.
    fn start_behind(prefix: Vec<String>) -> Self {
        Self::start_with(|node| node.prefix.extend(prefix))
    }

    fn start_with(change: impl FnOnce(&mut Device)) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let sensors = PhoneSensors::new(dir.path().join("sensors"));
        let mut node = device(&dir, NAMES[0], &PHONE);
        node.prefix = sensors.prefix();
        change(&mut node);
        node.start();
        Self { node, sensors, _dir: dir }
    }
}

/// A laptop that runs no commands, and two phones.
pub struct Household {
    pub trio: Trio,
    /// By the index of the node.
    pub sensors: Vec<PhoneSensors>,
    _dir: TempDir,
}

impl Household {
    pub fn start(mut change_laptop: impl FnMut(&mut Device)) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut sensors = Vec::new();
        let trio = Trio::start_with(&[], |node| {
            let own = PhoneSensors::new(dir.path().join(&node.name));
            if node.name == NAMES[0] {
                change_laptop(node);
            } else {
                node.prefix = own.prefix();
                node.flags.extend(PHONE.map(String::from));
            }
            sensors.push(own);
        });
        Self { trio, sensors, _dir: dir }
    }
}

/// Commands that run until the test ends them. The argument of their `sleep` tells them from those of other tests.
pub struct LongCommands {
    seconds: String,
}

impl LongCommands {
    pub fn new() -> Self {
        static MADE: AtomicU32 = AtomicU32::new(0);
        Self { seconds: format!("{}.{}", 900 + MADE.fetch_add(1, Ordering::Relaxed), std::process::id()) }
    }

    pub fn script(&self) -> String {
        format!("echo begun; sleep {} & wait; echo done", self.seconds)
    }

    /// Submits one, and returns its id.
    pub fn submit(&self, node: &Device, flags: &[&str]) -> String {
        node.submit(&[&["command", "-p", &format!("command={}", self.script())], flags].concat())
    }

    /// The process of each, and whether it is stopped.
    fn processes(&self) -> Vec<(String, bool)> {
        let line = format!("sleep\0{}\0", self.seconds);
        let all = fs::read_dir("/proc").expect("Linux").flatten();
        let own = all.filter(|dir| fs::read(dir.path().join("cmdline")).is_ok_and(|read| read == line.as_bytes()));
        own.filter_map(|dir| {
            let stat = fs::read_to_string(dir.path().join("stat")).ok()?;
            Some((dir.file_name().into_string().ok()?, stat.contains(") T ")))
        })
        .collect()
    }

    /// Waits until so many run and so many are suspended. Returns their processes.
    #[track_caller]
    pub fn until(&self, running: usize, suspended: usize) -> Vec<String> {
        let (pids, _) = until(&format!("{running} run and {suspended} are suspended"), PATIENCE, || {
            let processes = self.processes();
            let stopped = processes.iter().filter(|(_, is_stopped)| *is_stopped).count();
            if (processes.len() - stopped, stopped) != (running, suspended) {
                return Err(format!("{processes:?}"));
            }
            Ok(processes.into_iter().map(|(pid, _)| pid).collect())
        });
        pids
    }

    /// Lets those that have started succeed.
    pub fn finish(&self) {
        for (pid, _) in self.processes() {
            rc_rig::signals::send("TERM", pid);
        }
    }
}

/// Lets a phone rest at once, without waiting for its next reading.
fn rest(node: &Device) {
    node.json(&["policy", "set", "battery.min=99"]);
}

fn end_rest(node: &Device) {
    node.json(&["policy", "set", "battery.min=default"]);
}

/// Waits until a node gives a reason with this code for a task. Returns the task.
#[track_caller]
fn until_cause(node: &Device, id: &str, code: &str) -> Value {
    let (task, _) = until(code, PATIENCE, || {
        let task = node.show(id)?;
        if task["cause"]["code"] == code { Ok(task) } else { Err(format!("{task:#}")) }
    });
    task
}
