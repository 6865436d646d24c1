//! A LAN of devices, one per host, and the directory for their data.

use crate::api::Api;
use crate::device::Device;
use crate::net::{self, Family, Net};
use crate::pace::Pace;
pub use crate::wait::PATIENCE;
use crate::wait::until;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;
use tempfile::TempDir;

/// The devices' names, in order.
pub const NAMES: [&str; 10] = ["attic", "barn", "cellar", "den", "eaves", "foyer", "garage", "hall", "inn", "jetty"];

/// Devices and their network. The order of the fields matters: nodes are dropped before their namespaces.
pub struct Lan {
    pub devices: Vec<Device>,
    pub net: Net,
    pub dir: TempDir,
}

/// Prints a line that the test harness does not hide.
pub fn note(text: &str) {
    // A closed stderr is no reason to fail.
    let _ = writeln!(std::io::stderr(), "lan: {text}");
}

impl Lan {
    /// A LAN of `count` devices, none of them started. `None` if this machine cannot make one, which is a failure in
    /// CI.
    pub fn new(count: usize, family: Family) -> Option<Self> {
        if let Some(why) = net::missing() {
            assert!(std::env::var_os("CI").is_none_or(|ci| ci != "true"), "CI must run the LAN tests: {why}");
            note(&format!("skipped: {why}"));
            return None;
        }
        let net = Net::new(count, family);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let device = |host: usize| Device::new(dir.path(), NAMES[host], &["ip", "netns", "exec", &net.host(host)]);
        let devices = (0..count).map(device).collect();
        Some(Self { devices, net, dir })
    }

    /// A cluster of `count` devices that are started and see each other.
    pub fn cluster(count: usize, flags: &[&str]) -> Option<Self> {
        Self::cluster_of(count, |_| flags.iter().map(ToString::to_string).collect())
    }

    fn cluster_of(count: usize, flags: impl Fn(&str) -> Vec<String>) -> Option<Self> {
        let mut lan = Self::new(count, Family::Both)?;
        let all: Vec<_> = (0..count).collect();
        lan.join(&all);
        for device in &mut lan.devices {
            device.flags = flags(&device.name);
        }
        lan.start(&all);
        lan.all_see_all();
        Some(lan)
    }

    /// The same with commands allowed. They may read and write two directories below the returned one: `all`, which the
    /// hosts share, and one with the name of the host.
    pub fn with_commands(count: usize) -> Option<(Self, TempDir)> {
        let place = tempfile::tempdir().expect("room");
        for name in NAMES.iter().chain(&["all"]) {
            let path = place.path().join(name);
            fs::create_dir(&path).expect("it is new");
            // Commands run as an unprivileged user.
            fs::set_permissions(&path, fs::Permissions::from_mode(0o777)).expect("it is ours");
        }
        fs::set_permissions(place.path(), fs::Permissions::from_mode(0o755)).expect("it is ours");
        let path = |name: &str| place.path().join(name).to_str().expect("a path of ours").to_owned();
        let lan = Self::cluster_of(count, |name| {
            let (all, own) = (path("all"), path(name));
            let flags = ["--allow", "command,read_files,write_files", "--allowed-path", &all, "--allowed-path", &own];
            flags.map(str::to_owned).to_vec()
        })?;
        Some((lan, place))
    }

    /// A ticket for this device's cluster, which is created if the device is in none. The ticket has no address that
    /// another device can reach, so that devices that join with it have to find the others. The device's node does not
    /// run before or after.
    pub fn bare_ticket(&mut self, host: usize) -> String {
        let device = &mut self.devices[host];
        let flags =
            std::mem::replace(&mut device.flags, ["--no-mdns", "--listen", "127.0.0.1:0"].map(String::from).into());
        device.start();
        let ticket = device.ticket();
        device.kill();
        device.flags = flags;
        ticket
    }

    /// Joins these devices to the cluster of the first one.
    pub fn join(&mut self, hosts: &[usize]) {
        let ticket = self.bare_ticket(hosts[0]);
        for host in &hosts[1..] {
            self.devices[*host].join(&ticket);
        }
    }

    /// Starts these nodes at the same time and waits until all of them answer.
    pub fn start(&mut self, hosts: &[usize]) {
        for host in hosts {
            self.devices[*host].spawn();
        }
        for host in hosts {
            self.devices[*host].ready();
        }
    }

    /// Waits until these devices see each other and no other device. Returns after how long.
    pub fn see_each_other(&self, hosts: &[usize], patience: Duration) -> Duration {
        let expected: BTreeSet<_> = hosts.iter().map(|host| NAMES[*host].to_owned()).collect();
        let ((), took) = until(&format!("{expected:?} see each other, and nobody else"), patience, || {
            for host in hosts {
                let seen = self.devices[*host].sees();
                if seen != expected {
                    return Err(format!("{} sees {seen:?}", NAMES[*host]));
                }
            }
            Ok(())
        });
        took
    }

    /// Waits until all devices see each other.
    pub fn all_see_all(&self) {
        self.see_each_other(&(0..self.devices.len()).collect::<Vec<_>>(), PATIENCE);
    }

    /// The API of a host's node.
    pub fn api(&self, host: usize) -> Api {
        self.devices[host].api()
    }

    /// Watches from now on how busy this machine is: the baseline for a time that the product promises.
    pub fn pace(&self) -> Pace {
        Pace::watch(self.devices[0].command(&["--version"]))
    }

    /// Stops every process of a host, as suspending the device does. The clock goes on.
    pub fn freeze(&self, host: usize) {
        self.net.signal(host, Signal::STOP);
    }

    /// Continues the processes of a frozen host.
    pub fn thaw(&self, host: usize) {
        self.net.signal(host, Signal::CONT);
    }

    /// The host with this name.
    pub fn host_of(&self, name: &str) -> usize {
        self.devices.iter().position(|device| device.name == name).expect("a device of the test")
    }

    /// Waits until a task runs, or has run, and returns its host. Asks that host, too, which knows first.
    pub fn runner(&self, asked: usize, id: &str) -> usize {
        let (host, _) = until("the task runs", PATIENCE, || {
            let shown = self.devices[asked].show(id)?;
            let name = shown["device"].as_str().ok_or_else(|| format!("{shown:#}"))?;
            let host = self.host_of(name);
            let own = self.devices[host].show(id)?;
            let runs = ["running", "completed"].iter().any(|status| own["status"] == *status) && own["device"] == name;
            if runs { Ok(host) } else { Err(format!("{own:#}")) }
        });
        host
    }
}

impl Drop for Lan {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Keeps the data for analysis.
            self.dir.disable_cleanup(true);
            note(&format!("data and logs are in {}", self.dir.path().display()));
        }
    }
}
