//! A LAN on one machine: each host is a network namespace, and a bridge in another namespace joins them. The machine's
//! own network is not touched.
//!
//! Knows addresses, links and packet filters, but not what runs on the hosts.

use rc_rig::wait::{PATIENCE, until};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::HashMap;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use tempfile::TempDir;

/// Tells the LANs of one process apart.
static COUNT: AtomicU32 = AtomicU32::new(0);

/// The address families of the hosts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// IPv4, and the IPv6 link-local addresses that the kernel configures.
    Both,
    /// IPv6 only.
    V6,
}

/// The quality of a host's link, the same in each direction. The default is a perfect link.
#[derive(Clone, Copy, Default)]
pub struct Link {
    pub delay_ms: u32,
    /// The delay varies by this much, up and down. Packets stay in order.
    pub jitter_ms: u32,
    pub loss_percent: u32,
    /// The bandwidth in Mbit/s, with a queue for 100 ms.
    pub mbit: Option<u32>,
}

/// The processes that delay and drop the packets of one link, because many kernels lack `netem`.
struct Wire {
    processes: Vec<Child>,
    sockets: TempDir,
}

impl Drop for Wire {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // It may have ended already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// The namespaces. They are deleted when this is dropped.
pub struct Net {
    tag: String,
    hosts: usize,
    family: Family,
    wires: HashMap<usize, Wire>,
}

/// A new name for a namespace. It tells `sweep` which process made it, and ends with a number.
pub fn unique_name() -> String {
    format!("rc{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed))
}

/// Fails unless this machine can make a LAN. Whoever uses a further program asks for it.
pub fn require_tools() {
    rc_rig::needs!(Root, Python, Program("ip"), Program("tc"), Program("nsenter"));

    let probe = format!("ip netns add {0} && ip netns del {0}", unique_name());
    rc_rig::needs!(Found("network namespaces", rc_rig::succeeds(&probe)));
}

/// Sends a signal to every process in a namespace.
pub fn signal_all(namespace: &str, signal: Signal) {
    let output = Command::new("ip").args(["netns", "pids", namespace]).output().expect("it ran before");
    for process in String::from_utf8_lossy(&output.stdout).split_whitespace() {
        let process = process.parse().ok().and_then(Pid::from_raw).expect("the number of a process");
        match kill_process(process, signal) {
            // The process may have ended in the meantime.
            Ok(()) | Err(Errno::SRCH) => {}
            Err(error) => panic!("{process:?} takes no signal: {error}"),
        }
    }
}

/// Removes what a killed test run has left: namespaces whose name has the number of a dead process, and the nodes in
/// them.
fn sweep() {
    let said = |args: &[&str]| Command::new("ip").args(args).output().map(|output| output.stdout).unwrap_or_default();
    let listed = String::from_utf8_lossy(&said(&["netns", "list"])).into_owned();
    for name in listed.lines().filter_map(|line| line.split_whitespace().next()) {
        let owner = name.strip_prefix("rc").and_then(|rest| rest.split_once('-')?.0.parse::<u32>().ok());
        let Some(owner) = owner.filter(|owner| !Path::new(&format!("/proc/{owner}")).exists()) else { continue };
        signal_all(name, Signal::KILL);
        eprintln!("removing {name}, which process {owner} left behind");
        said(&["netns", "delete", name]);
    }
}

/// Runs a program with `input` on its standard input. It must succeed.
fn feed(program: &str, args: &[&str], input: &str) {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{program}: {error}"));
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("it reads");
    let output = child.wait_with_output().expect("a child");
    assert!(output.status.success(), "{program} {args:?}: {}\n{input}", String::from_utf8_lossy(&output.stderr));
}

/// Runs one `ip` command, given as words separated by blanks.
pub fn ip(line: &str) {
    feed("ip", &line.split_whitespace().collect::<Vec<_>>(), "");
}

/// The hardware address of a host's interface.
pub fn mac(host: usize) -> String {
    format!("02:00:00:00:00:{:02x}", host + 1)
}

impl Net {
    /// `hosts` hosts on one bridge.
    pub fn new(hosts: usize, family: Family) -> Self {
        sweep();
        // Created first, so that dropping it removes whatever was made if a later step fails.
        let net = Self { tag: unique_name(), hosts, family, wires: HashMap::new() };
        let switch = net.switch();
        ip(&format!("netns add {switch}"));
        ip(&format!("-n {switch} link add br0 type bridge mcast_snooping 0"));
        ip(&format!("-n {switch} link set br0 up"));
        for host in 0..hosts {
            ip(&format!("netns add {}", net.host(host)));
            ip(&format!("-n {} link set lo up", net.host(host)));
            net.add_interface(host, host);
        }
        net
    }

    /// The namespace of the switch.
    pub fn switch(&self) -> String {
        format!("{}-sw", self.tag)
    }

    /// The namespace of a host.
    pub fn host(&self, host: usize) -> String {
        format!("{}-h{host}", self.tag)
    }

    /// The address of interface `number`.
    pub fn address(&self, number: usize) -> String {
        match self.family {
            Family::Both => format!("10.77.0.{}", number + 1),
            Family::V6 => format!("fd77::{:x}", number + 1),
        }
    }

    /// Gives a host an interface on the bridge. `number` selects its address: the host's own number, or another one for
    /// a changed address.
    pub fn add_interface(&self, host: usize, number: usize) {
        let (switch, name, mac) = (self.switch(), self.host(host), mac(host));
        ip(&format!("-n {switch} link add p{host} type veth peer name eth0 address {mac} netns {name}"));
        ip(&format!("-n {switch} link set p{host} master br0 up"));
        if self.family == Family::Both {
            ip(&format!("-n {name} address add {}/24 dev eth0", self.address(number)));
        }
        ip(&format!("-n {name} link set eth0 up"));
        if self.family == Family::V6 {
            ip(&format!("-n {name} -6 address add {}/64 dev eth0 nodad", self.address(number)));
        }
    }

    /// Deletes the interface with its addresses, as when a USB adapter is pulled out.
    pub fn remove_interface(&self, host: usize) {
        ip(&format!("-n {} link delete eth0", self.host(host)));
    }

    /// Pulls the cable at the bridge: the host keeps its interface and addresses, but no packet gets through.
    pub fn link_down(&self, host: usize) {
        ip(&format!("-n {} link set p{host} down", self.switch()));
    }

    /// Plugs the cable in again.
    pub fn link_up(&self, host: usize) {
        ip(&format!("-n {} link set p{host} up", self.switch()));
    }

    /// Sets the quality of a host's link. Packets that are under way may be lost.
    pub fn shape(&mut self, host: usize, link: Link) {
        let switch = self.switch();
        for (namespace, interface) in [(self.host(host), "eth0".to_owned()), (switch.clone(), format!("p{host}"))] {
            let queue =
                link.mbit.map_or("pfifo".to_owned(), |mbit| format!("tbf rate {mbit}mbit burst 16kb latency 100ms"));
            ip(&format!("netns exec {namespace} tc qdisc replace dev {interface} root {queue}"));
        }
        if self.wires.remove(&host).is_some() {
            ip(&format!("-n {switch} link set p{host} master br0"));
            for part in ["near", "far", "own"] {
                ip(&format!("-n {switch} link delete {part}{host}"));
            }
        }
        if link.delay_ms + link.jitter_ms + link.loss_percent > 0 {
            self.wires.insert(host, self.insert_wire(host, link));
        }
    }

    /// Leads a host's packets over a bridge of its own, a tap, `wirefilter` and another tap to the common bridge.
    fn insert_wire(&self, host: usize, link: Link) -> Wire {
        rc_rig::needs!(Program("vde_switch"), Program("wirefilter"));

        let (switch, near, far) = (self.switch(), format!("near{host}"), format!("far{host}"));
        ip(&format!("-n {switch} link add own{host} up type bridge mcast_snooping 0"));
        for (tap, bridge) in [(&near, format!("own{host}")), (&far, "br0".to_owned())] {
            ip(&format!("-n {switch} tuntap add {tap} mode tap"));
            ip(&format!("-n {switch} link set {tap} master {bridge} up"));
        }
        let mut wire = Wire { processes: Vec::new(), sockets: tempfile::tempdir().expect("room") };
        let hub = wire.sockets.path().join("hub");
        let mut start = |line: String| {
            let mut command = Command::new("ip");
            // Both programs end when their input does.
            command.args(["netns", "exec", &switch]).args(line.split(' ')).stdin(Stdio::piped()).stdout(Stdio::null());
            wire.processes.push(command.spawn().expect("it starts"));
        };
        // Only the second end of `wirefilter` can be a tap.
        start(format!("vde_switch --hub --tap {near} --sock {}", hub.display()));
        until("vde_switch listens", PATIENCE, || fs::metadata(hub.join("ctl")).map_err(|error| error.to_string()));
        let Link { delay_ms, jitter_ms, loss_percent, .. } = link;
        start(format!("wirefilter -v {}:tap://{far} -d {delay_ms}+{jitter_ms} -l {loss_percent}", hub.display()));
        for tap in [&near, &far] {
            until("the bridge forwards to the tap", PATIENCE, || {
                let shown = Command::new("ip").args(["-n", &switch, "-d", "link", "show", tap]).output();
                let shown = String::from_utf8_lossy(&shown.expect("it ran before").stdout).into_owned();
                if shown.contains("LOWER_UP") && shown.contains("state forwarding") { Ok(()) } else { Err(shown) }
            });
        }
        ip(&format!("-n {switch} link set p{host} master own{host}"));
        wire
    }

    /// Drops what a host receives from some others, IPv4 and IPv6. They still receive what it sends.
    pub fn deafen(&self, host: usize, to: &[usize]) {
        let macs: Vec<_> = to.iter().map(|other| mac(*other)).collect();
        self.filter(host, &format!("ether saddr {{ {} }} drop", macs.join(", ")));
    }

    /// Splits the LAN into two parts that do not hear each other.
    pub fn split(&self, left: &[usize], right: &[usize]) {
        for host in left {
            self.deafen(*host, right);
        }
        for host in right {
            self.deafen(*host, left);
        }
    }

    /// Drops `percent` of the packets that reach a host.
    pub fn lose(&self, host: usize, percent: u32) {
        self.filter(host, &format!("iifname != lo numgen random mod 100 < {percent} drop"));
    }

    /// Removes all packet filters.
    pub fn heal(&self) {
        for host in 0..self.hosts {
            self.nft(host, "flush ruleset");
        }
    }

    /// Replaces the packet filters of a host: it receives nothing from some others and loses `percent` of all other
    /// packets.
    pub fn impair(&self, host: usize, deaf_to: &[usize], percent: u32) {
        self.nft(host, "flush ruleset");
        if !deaf_to.is_empty() {
            self.deafen(host, deaf_to);
        }
        if percent > 0 {
            self.lose(host, percent);
        }
    }

    /// Sends a signal to every process of a host.
    pub fn signal(&self, host: usize, signal: Signal) {
        // Twice, because a process may start another one before the first signal stops it.
        for _ in 0..2 {
            signal_all(&self.host(host), signal);
        }
    }

    fn filter(&self, host: usize, rule: &str) {
        self.nft(
            host,
            &format!(
                "table inet cut {{ chain in {{ type filter hook input priority 0; policy accept; {rule}\n }}\n}}\n"
            ),
        );
    }

    fn nft(&self, host: usize, rules: &str) {
        rc_rig::needs!(Program("nft"));
        feed("ip", &["netns", "exec", &self.host(host), "nft", "-f", "-"], rules);
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        for name in (0..self.hosts).map(|host| self.host(host)).chain([self.switch()]) {
            // A process in the background would outlive its test.
            signal_all(&name, Signal::KILL);
            // A setup that failed half-way made only some of them.
            let _ = Command::new("ip").args(["netns", "delete", &name]).output();
        }
    }
}
