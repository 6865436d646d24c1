//! A LAN of devices, one per host, and the directory for their data.

use crate::testbed::host::Host;
use crate::testbed::net::{self, Family, Net};
use rc_rig::api::Api;
use rc_rig::device::Device;
use rc_rig::pace::Pace;
use rc_rig::settings::NO_FUSE;
pub use rc_rig::wait::PATIENCE;
use rc_rig::wait::until;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;

/// The devices' names, in order.
pub const NAMES: [&str; 10] = ["attic", "barn", "cellar", "den", "eaves", "foyer", "garage", "hall", "inn", "jetty"];

/// Devices, their hosts and their network. The order of the fields matters: nodes are dropped before their namespaces.
pub struct Lan {
    pub devices: Vec<Device>,
    pub hosts: Vec<Host>,
    pub net: Net,
    pub dir: TempDir,
}

/// Prints a line that the test harness does not hide.
pub fn note(text: &str) {
    // A closed stderr is no reason to fail.
    let _ = writeln!(std::io::stderr(), "lan: {text}");
}

impl Lan {
    /// A LAN of `count` devices, none of them started.
    pub fn new(count: usize, family: Family) -> Self {
        net::require_tools();
        let net = Net::new(count, family);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut lan = Self { devices: Vec::new(), hosts: Vec::new(), net, dir };
        fs::create_dir(lan.shared()).expect("it is new");
        fs::set_permissions(lan.shared(), fs::Permissions::from_mode(0o777)).expect("it is ours");
        for (number, name) in NAMES[..count].iter().enumerate() {
            let files = lan.dir.path().join(name).with_extension("files");
            let host = Host::new(name, &lan.net.host(number), &files, &lan.shared());
            let login = host.login();
            let mut device = Device::new(lan.dir.path(), name, &login.iter().map(String::as_str).collect::<Vec<_>>());
            device.program = "rc-node".into();
            // The node uses the default data directory of its user. The test reaches it through this link.
            symlink(host.path(".local/share/rc-node"), &device.dir).expect("it is new");
            lan.devices.push(device);
            lan.hosts.push(host);
        }
        lan
    }

    /// Runs the node and the user's lines of a host in the stand-in of Android.
    pub fn make_phone(&mut self, host: usize) {
        self.hosts[host].wrapper = rc_rig::phone::on_phone(crate::testbed::host::HOME.as_ref());
        self.devices[host].prefix = self.hosts[host].login();
    }

    /// The only directory that the test and all hosts have in common.
    pub fn shared(&self) -> PathBuf {
        self.dir.path().join("shared")
    }

    /// Hosts whose nodes can use `--with local`.
    pub fn with_fuse(count: usize) -> Self {
        let mut lan = Self::new(count, Family::Both);
        lan.devices.iter_mut().for_each(|device| device.unset(&NO_FUSE));
        lan
    }

    /// A cluster of `count` devices that are started and see each other.
    pub fn cluster(count: usize, flags: &[&str]) -> Self {
        let mut lan = Self::new(count, Family::Both);
        lan.start_cluster(|_| flags.iter().map(ToString::to_string).collect());
        lan
    }

    /// Joins all devices, starts each with the flags for its name, and waits until they see each other.
    pub fn start_cluster(&mut self, flags: impl Fn(&str) -> Vec<String>) {
        let all: Vec<_> = (0..self.devices.len()).collect();
        self.join(&all);
        for device in &mut self.devices {
            device.flags = flags(&device.name);
        }
        self.start(&all);
        self.all_see_all();
    }

    /// A cluster with commands allowed. They may read and write two directories below the returned one: `all`, which the
    /// hosts share, and one with the name of the host.
    pub fn with_commands(count: usize) -> (Self, TempDir) {
        let mut lan = Self::new(count, Family::Both);
        let place = tempfile::tempdir_in(lan.shared()).expect("room");
        for name in NAMES.iter().chain(&["all"]) {
            let path = place.path().join(name);
            fs::create_dir(&path).expect("it is new");
            // Commands run as an unprivileged user.
            fs::set_permissions(&path, fs::Permissions::from_mode(0o777)).expect("it is ours");
        }
        fs::set_permissions(place.path(), fs::Permissions::from_mode(0o777)).expect("it is ours");
        let path = |name: &str| place.path().join(name).to_str().expect("a path of ours").to_owned();
        lan.start_cluster(|name| {
            let (all, own) = (path("all"), path(name));
            let flags = ["--allow", "command,read_files,write_files", "--allowed-path", &all, "--allowed-path", &own];
            flags.map(str::to_owned).to_vec()
        });
        (lan, place)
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
