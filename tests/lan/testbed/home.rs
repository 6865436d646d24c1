//! Networks of any shape: segments, routers, NAT, and devices with several interfaces. Each part is a network namespace
//! with no way out, which is deleted when the part is dropped.
//!
//! Does not know what a test expects of the nodes.

use crate::testbed::host::Host;
use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::{self, Family};
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use rustix::process::Signal;
use serde_json::Value;
use std::os::unix::fs::symlink;
use std::process::Command;

/// A network namespace: a router, a switch, or the network of a device.
pub struct Namespace {
    pub name: String,
}

/// A switch or an access point. Its namespace has the bridge `br0`.
pub struct Segment(pub Namespace);

/// A device with its own files and network. The order of the fields matters: the node is dropped first.
pub struct HomeDevice {
    pub node: Device,
    pub host: Host,
    pub net: Namespace,
}

/// Makes the parts of a network and holds the devices' files.
pub struct Home(Lan);

impl Home {
    pub fn new() -> Self {
        rc_rig::needs!(Program("nft"), Program("ping"));
        Self(Lan::new(0, Family::Both))
    }

    /// A device without an interface. Its node is not started.
    pub fn device(&self, name: &str) -> HomeDevice {
        let (net, dir) = (Namespace::new(), self.0.dir.path());
        let host = Host::new(name, &net.name, &dir.join(name).with_extension("files"), &self.0.shared());
        let mut node = Device::new(dir, name, &host.login().iter().map(String::as_str).collect::<Vec<_>>());
        node.program = "rc-node".into();
        symlink(host.path(".local/share/rc-node"), &node.dir).expect("it is new");
        HomeDevice { node, host, net }
    }

    /// Devices with the addresses 10.78.1.1, 10.78.1.2, … on `eth0`.
    pub fn flat<const N: usize>(&self, segment: &Segment, names: [&str; N]) -> [HomeDevice; N] {
        std::array::from_fn(|index| {
            let device = self.device(names[index]);
            device.net.plug(segment, "eth0", &[&format!("10.78.1.{}/24", index + 1)]);
            device
        })
    }
}

impl Namespace {
    fn new() -> Self {
        let namespace = Self { name: net::unique_name() };
        net::ip(&format!("netns add {}", namespace.name));
        namespace.run("ip link set lo up; echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad");
        namespace
    }

    /// A namespace that forwards IPv4 and IPv6 between its interfaces.
    pub fn router() -> Self {
        let router = Self::new();
        router.run("cd /proc/sys/net; echo 1 > ipv4/ip_forward; echo 1 > ipv6/conf/all/forwarding");
        router
    }

    /// Runs a shell line that must succeed, as root and with the machine's files. Returns its output.
    pub fn run(&self, line: &str) -> String {
        let mut shell = Command::new("ip");
        shell.args(["netns", "exec", &self.name, "sh", "-ec", line]);
        let said = finish(shell, b"");
        assert_eq!(said.code, 0, "{line}\n{}", said.err);
        said.out.trim_end().to_owned()
    }

    /// Adds an interface on a segment. An address is what `ip address add` takes: `10.0.0.1/24 metric 600`.
    pub fn plug(&self, segment: &Segment, interface: &str, addresses: &[&str]) {
        let (port, name) = (self.port(interface), &self.name);
        segment.0.run(&format!("ip link add {port} up master br0 type veth peer name {interface} netns {name}"));
        for address in addresses {
            self.run(&format!("ip address add {address} dev {interface}"));
        }
        self.run(&format!("ip link set {interface} up"));
    }

    /// The name of an interface's other end, in the namespace of its segment.
    pub fn port(&self, interface: &str) -> String {
        format!("p{}{interface}", self.name.rsplit('-').next().expect("a number"))
    }

    /// Sets the default route.
    pub fn gateway(&self, router: &str) {
        self.run(&format!("ip route add default via {router}"));
    }

    /// Adds a rule of nftables at a hook (`input`, `forward`, `output`): `tcp dport 4001 drop`.
    pub fn filter(&self, hook: &str, rule: &str) {
        self.run(&format!(
            "nft 'table inet home {{ chain {hook}s {{ type filter hook {hook} priority 0; {rule}; }}; }}'"
        ));
    }

    /// Makes a router hide its networks behind the address of `outside`. Only the `forwarded` ports, each with an
    /// inner `address:port`, can be connected to from there.
    pub fn nat(&self, outside: &str, forwarded: &[(u16, &str)]) {
        let rule = |(port, to): &(u16, &str)| {
            format!("iifname {outside} meta l4proto {{ tcp, udp }} th dport {port} dnat to {to};")
        };
        let rules = forwarded.iter().map(rule).collect::<Vec<_>>().join(" ");
        self.run(&format!(
            "nft 'table ip nat {{ chain pre {{ type nat hook prerouting priority -100; {rules} }}; \
             chain post {{ type nat hook postrouting priority 100; oifname {outside} masquerade; }}; }}'"
        ));
        self.filter("forward", &format!("iifname {outside} ct state new ct status & dnat == 0 drop"));
    }

    /// The bytes that an interface has received.
    pub fn received(&self, interface: &str) -> u64 {
        self.run(&format!("cat /sys/class/net/{interface}/statistics/rx_bytes")).parse().expect("a number")
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        net::signal_all(&self.name, Signal::KILL);
        // It may not have been made.
        let _ = Command::new("ip").args(["netns", "delete", &self.name]).output();
    }
}

impl Segment {
    /// A segment that passes everything on.
    pub fn open() -> Self {
        let switch = Namespace::new();
        switch.run("echo 1 > /proc/sys/net/ipv6/conf/default/disable_ipv6");
        switch.run("ip link add br0 up type bridge mcast_snooping 0");
        Self(switch)
    }

    /// A segment that drops multicast DNS.
    pub fn without_multicast() -> Self {
        let segment = Self::open();
        segment.filter("udp dport 5353 drop");
        segment
    }

    /// Adds a rule of nftables for the packets between its ports: `ip saddr 10.78.1.1 drop`.
    pub fn filter(&self, rule: &str) {
        self.0
            .run(&format!("nft 'table bridge home {{ chain f {{ type filter hook forward priority 0; {rule}; }}; }}'"));
    }
}

impl HomeDevice {
    /// Starts the node with these flags, and waits until it answers.
    pub fn start(&mut self, flags: &[&str]) {
        self.node.flags = flags.iter().map(ToString::to_string).collect();
        self.node.start();
    }

    /// Sets the lines of `/etc/hosts`, which becomes the only source of names.
    pub fn set_names(&self, lines: &str) {
        self.host.run_as_root(&format!(
            "cd /var/tmp; echo '{lines}' > hosts; echo 'hosts: files' > nsswitch.conf; chmod 644 hosts nsswitch.conf; \
             for file in hosts nsswitch.conf; do mount --bind $file /etc/$file; done"
        ));
    }

    /// Starts Avahi on this device. `settings` continues the section `[server]` of its configuration.
    pub fn start_avahi(&self, settings: &str) {
        rc_rig::needs!(Program("avahi-daemon"));
        self.host.write("avahi.conf", format!("[server]\nenable-dbus=no\n{settings}\n"));
        self.host.run_as_root(
            "mount -t tmpfs run /run; \
             avahi-daemon --daemonize --no-drop-root --no-chroot --no-rlimits --file /home/user/avahi.conf",
        );
    }

    /// The row of another device in `peers`.
    pub fn row(&self, name: &str) -> Result<Value, String> {
        let peers = self.node.get("/v1/peers")?;
        peers.as_array().into_iter().flatten().find(|row| row["name"] == name).cloned().ok_or_else(|| peers.to_string())
    }

    /// Waits until the address of the link to another device contains `part`.
    pub fn linked_at(&self, name: &str, part: &str) {
        until(&format!("{} reaches {name} at {part}", self.node.name), PATIENCE, || {
            let address = self.row(name)?["address"].to_string();
            if address.contains(part) { Ok(()) } else { Err(address) }
        });
    }
}

/// Starts the first device, joins the others with its ticket, and waits until all see each other.
pub fn cluster(devices: &mut [HomeDevice], flags: &[&str]) {
    devices[0].start(flags);
    let ticket = devices[0].node.ticket();
    for device in &mut devices[1..] {
        device.node.join(&ticket);
        device.start(flags);
    }
    meet(&devices.iter().collect::<Vec<_>>());
}

/// Waits until each of these devices sees all of them.
pub fn meet(devices: &[&HomeDevice]) {
    until("the devices see each other", PATIENCE, || {
        devices.iter().try_for_each(|device| {
            let seen = device.node.sees();
            let is_whole = devices.iter().all(|other| seen.contains(&other.node.name));
            if is_whole { Ok(()) } else { Err(format!("{} sees {seen:?}", device.node.name)) }
        })
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_device_behind_nat_reaches_out_and_cannot_be_reached() {
    let home = Home::new();
    let (inside, outside, router) = (Segment::open(), Segment::without_multicast(), Namespace::router());
    let ([mut nas], mut laptop) = (home.flat(&outside, ["nas"]), home.device("laptop"));
    router.plug(&outside, "wan", &["10.78.1.254/24"]);
    router.plug(&inside, "lan", &["10.78.2.254/24"]);
    router.nat("wan", &[]);
    laptop.net.plug(&inside, "eth0", &["10.78.2.1/24"]);
    laptop.net.gateway("10.78.2.254");
    nas.net.gateway("10.78.1.254");
    nas.start(&[]);
    laptop.node.join(&nas.node.ticket());
    laptop.start(&[]);
    meet(&[&nas, &laptop]);
    assert!(laptop.net.received("eth0") > 0 && laptop.host.run("uname -n") == "laptop");
    nas.net.run("! ping -c 1 -W 0.2 10.78.2.1");
}
