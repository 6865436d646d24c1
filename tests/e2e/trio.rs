//! Three nodes of one cluster on loopback.

use rc_rig::device::Device;
pub use rc_rig::wait::PATIENCE;
use rc_rig::wait::until;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tempfile::TempDir;

/// The names of the nodes.
pub const NAMES: [&str; 3] = ["attic", "barn", "cellar"];

/// The nodes and their data. The order of the fields matters: nodes are dropped before their directory.
pub struct Trio {
    pub nodes: Vec<Device>,
    _dir: TempDir,
}

/// A device that listens only on loopback and finds others only by address.
pub fn device(dir: &TempDir, name: &str, more: &[&str]) -> Device {
    let mut device = Device::new(dir.path(), name, &[]);
    let quiet = ["--no-mdns", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"];
    device.flags = quiet.iter().chain(more).map(ToString::to_string).collect();
    device
}

/// The address on which a node listens, for `--peer`.
pub fn address(device: &Device) -> String {
    device.json(&["status"])["listening"][0].as_str().expect("an address").to_owned()
}

/// Runs `prefix` with each list of further arguments, and returns all commands and their output for one snapshot.
pub fn transcript(device: &Device, prefix: &[&str], cases: &[&[&str]]) -> String {
    let commands = cases.iter().map(|case| [prefix, case].concat());
    commands.map(|args| device.say(&args).titled_with_command(&args)).collect()
}

impl Trio {
    /// Starts three nodes and waits until they see each other.
    pub fn start(more: &[&str]) -> Self {
        Self::start_with(more, |_| ())
    }

    /// A cluster that allows commands, shared by the tests that run at the same time. Such a test changes no node, needs
    /// no free slot, and looks only at its own tasks: not at `last`.
    pub fn shared() -> Arc<Self> {
        // Weak, so that the last test stops the nodes.
        static RUNNING: Mutex<Weak<Trio>> = Mutex::new(Weak::new());
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        let trio = running.upgrade().unwrap_or_else(|| Arc::new(Self::start(&["--allow", "command"])));
        *running = Arc::downgrade(&trio);
        trio
    }

    /// Changes each node before it starts.
    pub fn start_with(more: &[&str], change: impl FnMut(&mut Device)) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut nodes: Vec<_> = NAMES.iter().map(|name| device(&dir, name, more)).collect();
        nodes.iter_mut().for_each(change);
        nodes[0].start();
        let (ticket, peer) = (nodes[0].ticket(), address(&nodes[0]));
        for node in &mut nodes[1..] {
            node.join(&ticket);
            node.flags.extend(["--peer".to_owned(), peer.clone()]);
            node.spawn();
        }
        nodes[1..].iter_mut().for_each(Device::ready);
        let trio = Self { nodes, _dir: dir };
        trio.complete();
        trio
    }

    /// Starts only the first node.
    pub fn alone() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, NAMES[0], &[]);
        node.start();
        Self { nodes: vec![node], _dir: dir }
    }

    /// Waits until every node sees all three.
    pub fn complete(&self) {
        for node in &self.nodes {
            until("all see all", PATIENCE, || {
                let seen = node.sees();
                if seen.len() == NAMES.len() { Ok(()) } else { Err(format!("{} sees {seen:?}", node.name)) }
            });
        }
    }

    /// Waits until a task that the first node accepted runs, and returns the index of its node. Asks that node, too,
    /// which knows first.
    pub fn runner(&self, id: &str) -> usize {
        let (at, _) = until("it runs", PATIENCE, || {
            let shown = self.nodes[0].show(id)?;
            let name = shown["device"].as_str().ok_or_else(|| format!("{shown:#}"))?;
            let at = NAMES.iter().position(|known| *known == name).expect("one of three");
            let own = self.nodes[at].show(id)?;
            let runs = own["status"] == "running" && own["device"] == name;
            if runs { Ok(at) } else { Err(format!("{own:#}")) }
        });
        at
    }
}
