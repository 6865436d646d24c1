//! An application and its PostgreSQL in a household: a laptop, a NAS, a Pi, and a phone that has Avahi and no node.

use crate::testbed::host::Host;
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use crate::testbed::net::{Family, Link};
use rc_rig::wait::until;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

const LAPTOP: usize = 0;
const PHONE: usize = 3;
const START_AVAHI: &str = "mkdir -p /run/avahi-daemon; mount -t tmpfs tmpfs /run/avahi-daemon
    printf '[server]\\nenable-dbus=no\\nuse-ipv6=no\\nhost-name=taken\\n' > /tmp/avahi.conf
    avahi-daemon --daemonize --no-drop-root --no-chroot --no-rlimits --file /tmp/avahi.conf";

struct Household {
    lan: Lan,
    acknowledged: BTreeSet<String>,
}

impl Drop for Household {
    fn drop(&mut self) {
        self.lan.net.signal(PHONE, Signal::KILL);
    }
}

impl Household {
    /// The laptop does not allow `publish`.
    fn start() -> Self {
        let has_postgres = rc_rig::succeeds("ls /usr/lib/postgresql/*/bin/postgres");
        rc_rig::needs!(Python, Program("avahi-daemon"), Found("postgresql", has_postgres));
        let mut lan = Lan::new(4, Family::Both);
        for host in &lan.hosts {
            host.run("mkdir app");
            host.write("app/databases.py", include_str!("databases.py"));
            host.write("app/household.py", include_str!("household.py"));
        }
        lan.net.shape(2, Link { delay_ms: 10, loss_percent: 1, mbit: Some(50), ..Link::default() });

        lan.join(&[0, 1, 2]);
        for (host, device) in lan.devices[..PHONE].iter_mut().enumerate() {
            let allowed = if host == LAPTOP { "command,serve" } else { "command,serve,publish" };
            device.flags = ["--allow", allowed, "--max-concurrent-tasks", "3"].map(String::from).into();
        }
        lan.start(&[0, 1, 2]);
        lan.see_each_other(&[0, 1, 2], PATIENCE);
        let household = Self { lan, acknowledged: BTreeSet::new() };
        household.lan.hosts[PHONE].run_as_root(START_AVAHI);
        household
    }

    fn laptop(&self) -> &Host {
        &self.lan.hosts[LAPTOP]
    }

    fn add_database(&self, before: &str) {
        self.laptop().run(&format!(
            "cd app; rc-node serve add db --port 5432 --volume db:data --failover 10s --checkpoint-every 2s --in databases.py \
             -- sh -c '{before} exec python3 databases.py serve postgres $PORT'"
        ));
    }

    /// Has the phone write a word until that is acknowledged. Returns how long that took.
    fn write(&mut self, word: &str) -> Duration {
        let (_, took) = until(word, PATIENCE, || {
            let said = self.lan.hosts[PHONE].say(&format!("python3 app/household.py write app.local {word}"));
            if said.code == 0 { Ok(()) } else { Err(said.err) }
        });
        self.acknowledged.insert(word.to_owned());
        took
    }

    /// The rows that the database has now, as a host fetches them.
    fn rows(&self, host: usize) -> BTreeSet<String> {
        let line = "rm -rf copy; rc-node volume get db copy && python3 app/databases.py rows postgres copy";
        self.lan.hosts[host].run(line).lines().map(str::to_owned).collect()
    }

    /// Waits until all volumes are in a state, as a host sees them.
    fn volumes_until(&self, host: usize, what: &str, holds: impl Fn(&Value) -> bool) {
        until(what, PATIENCE, || {
            let all = self.lan.devices[host].get("/v1/volumes")?;
            if all.as_array().expect("a list").iter().all(&holds) { Ok(()) } else { Err(format!("{all:#}")) }
        });
    }

    fn all_have_copies(&self) {
        assert_eq!(self.rows(LAPTOP), self.acknowledged);
        self.volumes_until(LAPTOP, "all have copies", |it| {
            it["snapshots"][0]["devices"].as_array().is_some_and(|all| all.len() == 3)
        });
    }

    fn publisher(&self) -> usize {
        self.lan.host_of(
            self.lan.devices[LAPTOP].json(&["serve", "show", "app"])["published_by"].as_str().expect("a device"),
        )
    }

    fn move_both_to(&self, host: usize) {
        self.laptop().run(&format!("rc-node volume move db {0}; rc-node volume move app {0}", NAMES[host]));
    }
}

#[test]
#[ignore = "takes minutes, and needs Avahi"]
fn no_acknowledged_write_is_lost_in_a_commute_a_power_cut_and_a_bad_update() {
    let mut home = Household::start();
    home.add_database("");
    let add = "cd app; rc-node serve add app --here --port 3000 --connect db --publish --failover 10s -- python3 household.py serve 2>&1";
    assert!(home.laptop().run(add).contains("connect to app.local:3000, or from an older phone to "));
    assert_ne!(
        home.lan.hosts[PHONE].say(&format!("bash -c '</dev/tcp/{}/3000'", home.lan.net.address(LAPTOP))).code,
        0
    );

    // The laptop has both volumes when it leaves.
    home.move_both_to(LAPTOP);
    home.write("morning");
    home.all_have_copies();
    home.lan.net.link_down(LAPTOP);
    home.write("noon");
    home.write("evening");
    home.lan.net.link_up(LAPTOP);
    home.volumes_until(LAPTOP, "the laptop yields", |it| it["device"] != NAMES[LAPTOP] && it["status"] == "in_use");
    home.write("night");
    home.all_have_copies();

    // The device that answers for the name loses its power, while the other one has the service.
    let lost = home.publisher();
    home.move_both_to(3 - lost);
    home.write("before");
    home.lan.net.link_down(lost);
    home.lan.devices[lost].kill();
    let took = home.write("after");
    note(&format!("the phone wrote again {took:?} after the power cut"));
    assert!(took < Duration::from_secs(15));
    home.lan.net.link_up(lost);
    home.lan.start(&[lost]);
    home.all_have_copies();

    // The device with the service loses its power.
    home.lan.net.link_down(3 - lost);
    home.lan.devices[3 - lost].kill();
    home.write("failover");

    home.add_database("echo delete from rows | /usr/lib/postgresql/*/bin/postgres --single -D data postgres;");
    assert_eq!(home.rows(LAPTOP), BTreeSet::new());
    let before = home.laptop().run("rc-node volume ls db | grep -m 1 'before an update' | cut -d ' ' -f 1");
    home.add_database("");
    home.laptop().run(&format!("rc-node volume restore db --snapshot {before}"));
    home.write("restored");
    assert_eq!(home.rows(LAPTOP), home.acknowledged);
}

#[test]
#[ignore = "starts Avahi"]
fn a_name_that_is_taken_stays_with_its_host() {
    let home = Household::start();
    let resolve = |name: &str| home.lan.hosts[PHONE].say(&format!("python3 app/household.py resolve {name}"));
    until("Avahi has its name", PATIENCE, || {
        Some(resolve("taken.local")).filter(|it| it.code == 0).ok_or_else(String::new)
    });
    let add = |name: &str, port: u16| {
        home.laptop()
            .run(&format!("rc-node serve add {name} --port {port} --publish -- python3 -m http.server {port} 2>&1"))
    };

    // Without a further socket, no device can send more than before.
    let sockets = || [0, 1, 2].map(|host| home.lan.hosts[host].run("ss -Hnua4 | wc -l"));
    home.laptop().run("rc-node serve add private --port 3002 -- python3 -m http.server 3002");
    let quiet = sockets();
    assert!(quiet.iter().all(|count| *count == quiet[LAPTOP]), "{quiet:?}");

    let said = add("taken", 3000);
    assert!(
        said.contains("another host in the network has the name taken.local") && said.ends_with("forward taken"),
        "{said}"
    );
    assert_eq!(resolve("taken.local").out.trim(), home.lan.net.address(PHONE));
    assert!(add("twin", 3000).contains("cannot open port 3000"));

    add("free", 3001);
    assert_eq!(resolve("free.local").code, 0);
    assert_ne!(sockets(), quiet);
    home.laptop().run("for name in free twin taken; do rc-node serve rm $name; done");
    until("no responder is left", PATIENCE, || (sockets() == quiet).then_some(()).ok_or_else(String::new));
    until("the name is gone", PATIENCE, || (resolve("free.local").code != 0).then_some(()).ok_or_else(String::new));
}
