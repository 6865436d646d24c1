//! SQLite, Redis and PostgreSQL in volumes. Clients record each insert that is acknowledged while devices fail, and
//! every one must turn up.

use crate::files::movement::cases::{ServedDatabase, at_rest};
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use crate::testbed::net::{Family, Link};
use rc_rig::served::SERVING;
use rc_rig::wait::until;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::process::{Child, Stdio};

const KINDS: [&str; 3] = ["sqlite", "redis", "postgres"];
const DISK_MIB: u64 = 1500;

/// Three hosts, and the clients on them.
struct DatabaseLan {
    lan: Lan,
    flags: &'static str,
    clients: Vec<Child>,
}

impl DatabaseLan {
    /// Serves each database from the host 1, with a volume of its name.
    fn start(flags: &'static str) -> Self {
        let has_postgres = rc_rig::succeeds("ls /usr/lib/postgresql/*/bin/postgres");
        rc_rig::needs!(Python, Program("redis-server"), Found("postgresql", has_postgres));
        let mut lan = Lan::new(3, Family::Both);
        for host in &lan.hosts {
            host.limit_home(DISK_MIB);
            host.write("databases.py", include_str!("databases.py"));
        }
        lan.start_cluster(|_| {
            [&SERVING[..], &["--max-concurrent-tasks", "4"]].concat().into_iter().map(String::from).collect()
        });
        lan.net.shape(2, Link { mbit: Some(100), ..Link::default() });

        let all = Self { lan, flags, clients: Vec::new() };
        all.serve("first");
        all.move_to(1);
        all
    }

    fn serve(&self, revision: &str) {
        let network = if self.lan.devices[0].sandbox_level() == 2 { "" } else { "--allow-network" };
        for kind in KINDS {
            self.lan.hosts[0].run(&format!(
                "rc-node serve add {kind} --port 8000 --volume {kind}:data --checkpoint-every 3s {} {network} \
                 --env REVISION={revision} --in databases.py -- python3 databases.py serve {kind} '{{port}}'",
                self.flags
            ));
        }
    }

    fn move_to(&self, host: usize) {
        for kind in KINDS {
            let line = format!("rc-node volume move {kind} {}", NAMES[host]);
            until(&line, PATIENCE, || match self.lan.hosts[0].say(&line) {
                said if said.code == 0 => Ok(()),
                said => Err(format!("{said:?}")),
            });
        }
    }

    /// Starts a client of each database on a host. Their records lie outside of its disk.
    fn insert_from(&mut self, host: usize) {
        for (port, kind) in (9000..).zip(KINDS) {
            let (address, record) = (format!("127.0.0.1:{port}"), self.lan.shared().join(format!("{kind}-{host}")));
            let lines = [
                format!("exec rc-node forward {kind} --listen {address} >/dev/null 2>&1"),
                format!("exec python3 databases.py insert {kind} {address} {} > {}", NAMES[host], record.display()),
            ];
            let start =
                |line: String| self.lan.hosts[host].shell(&line).stdout(Stdio::null()).spawn().expect("it starts");
            self.clients.extend(lines.map(start));
        }
    }

    fn acknowledged(&self, kind: &str, host: usize) -> BTreeSet<String> {
        let record = fs::read_to_string(self.lan.shared().join(format!("{kind}-{host}"))).unwrap_or_default();
        record.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')).map(str::to_owned).collect()
    }

    /// Waits until each database has acknowledged further inserts of a host.
    fn all_answer(&self, host: usize, when: &str) {
        for (kind, before) in KINDS.map(|kind| (kind, self.acknowledged(kind, host).len())) {
            until(&format!("{kind} answers {when}"), PATIENCE, || {
                if self.acknowledged(kind, host).len() > before + 5 {
                    return Ok(());
                }
                Err(format!(
                    "{:?}",
                    self.lan.hosts[host].say(&format!("rc-node serve ls; rc-node volume ls; rc-node logs {kind}"))
                ))
            });
        }
    }

    /// Waits until a host sees each volume in a state.
    fn volumes_until(&self, host: usize, what: &str, holds: impl Fn(&Value) -> bool) {
        until(what, PATIENCE, || {
            let all = self.lan.devices[host].get("/v1/volumes")?;
            if all.as_array().expect("a list").iter().all(&holds) { Ok(()) } else { Err(format!("{all:#}")) }
        });
    }

    fn stop_clients(&mut self) {
        for mut client in self.clients.drain(..) {
            drop((client.kill(), client.wait()));
        }
    }

    /// The rows of a copy of a volume, as the database itself reads them. `flags` are those of `volume get`.
    fn rows(&self, kind: &str, flags: &str) -> BTreeSet<String> {
        let line =
            format!("rm -rf copy; rc-node volume get {kind} copy {flags} && python3 databases.py rows {kind} copy");
        self.lan.hosts[0].run(&line).lines().map(str::to_owned).collect()
    }

    /// The rows that only snapshots have which were set aside, and which `doctor` reports.
    fn rows_set_aside(&self, kind: &str, kept: &BTreeSet<String>) -> BTreeSet<String> {
        let (snapshots, told) =
            (self.lan.devices[0].json(&["volume", "ls", kind]), self.lan.hosts[0].say("rc-node doctor").out);
        let set_aside = snapshots.as_array().expect("a list").iter().filter(|it| it["set_aside"] == true);
        let rows = set_aside.flat_map(|snapshot| {
            let flags = format!("--snapshot {}", snapshot["number"]);
            assert!(told.contains(&format!("volume get {kind} DIR {flags}")), "{told}");
            self.rows(kind, &flags)
        });
        rows.filter(|row| !kept.contains(row)).collect()
    }
}

impl Drop for DatabaseLan {
    fn drop(&mut self) {
        self.stop_clients();
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_command_can_clear_the_disk_that_its_volume_has_filled() {
    let mut lan = Lan::new(1, Family::Both);
    lan.hosts[0].limit_home(400);
    lan.start_cluster(|_| SERVING.map(String::from).into());
    let run =
        |script: &str| lan.hosts[0].say(&format!("timeout 100 rc-node exec --volume notes:data -- sh -c '{script}'"));
    run("echo kept > data/log; cat /dev/zero > data/ballast");
    assert_eq!(run("rm data/ballast; cat data/log").out, "kept\n");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_power_cut_loses_no_completed_command() {
    let mut lan = Lan::new(1, Family::Both);
    let home = crate::testbed::host::HOME;
    let mount = |disk: &str| format!("mount -o loop,noinit_itable {disk} .local; chown --reference=. .local");
    lan.hosts[0]
        .run_as_root(&format!("cd {home}; mke2fs -qt ext4 -J size=4 disk 2G; mkdir -p .local; {}", mount("disk")));
    lan.start_cluster(|_| SERVING.map(String::from).into());
    assert!(lan.hosts[0].path(".local/share/rc-node").exists());
    let exec = |script: &str| format!("rc-node exec --volume log:data -- sh -c 'cd data; {script}'");
    lan.hosts[0].run(&exec("echo monday >rows; sync rows ."));
    lan.hosts[0].run(&exec("echo tuesday >>rows; echo state >new"));

    // The copy of the disk lacks all that is only in memory.
    lan.devices[0].signal("STOP");
    lan.hosts[0].run_as_root(&format!("cd {home}; cp disk after"));
    lan.devices[0].kill();
    lan.hosts[0].run_as_root(&format!("cd {home}; umount -l .local; {}", mount("after")));
    lan.devices[0].start();
    assert_eq!(lan.hosts[0].run(&exec("cat rows new")), "monday\ntuesday\nstate");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_volume_follows_the_program_of_its_command() {
    let mut lan = Lan::new(2, Family::Both);
    lan.start_cluster(|_| SERVING.map(String::from).into());
    lan.hosts[0].hide("tac");
    lan.hosts[1].hide("rev");
    let host = &lan.hosts[0];
    let exec = |line: &str| host.run(&format!("rc-node exec --volume v:data -- {line}"));
    let home = || host.run("rc-node volume ls | grep '^v '");
    exec("sh -c 'seq 12 13 >data/rows'");
    let first = NAMES[usize::from(home().contains(NAMES[1]))];
    for program in ["tac", "rev"] {
        exec(&format!("sh -c 'if false; then {program}; fi'"));
        assert!(home().contains(first), "{}", home());
    }
    assert_eq!(["tac", "rev", "tac"].map(|it| exec(&format!("{it} data/rows"))), ["13\n12", "21\n31", "13\n12"]);
    exec("sh -c 'if false; then rev; fi'");
    assert!(home().contains(NAMES[1]), "{}", home());
    host.run("rc-node serve add bot --volume v:data -- sh -ec 'rev data/rows; sleep 999'");
    assert!(home().contains(NAMES[0]), "{}", home());

    // One of the two is created on the wrong device.
    for (program, expected) in [("tac", "12"), ("rev", "21")] {
        let printed = host.run(&format!(
            "mkdir {program}; cd {program}; echo 12 >a; echo 'while :; do {program} a; break; done' >job.sh
            rc-node schedule add {program} @yearly --here -- sh job.sh >&2
            rc-node attach $(rc-node schedule run {program})"
        ));
        assert_eq!(printed, expected);
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN, redis-server and postgresql"]
    fn without_failover_every_acknowledged_insert_is_in_the_volume() {
        let mut all = DatabaseLan::start("");
        all.insert_from(0);
        all.all_answer(0, "at first");

        all.lan.devices[1].kill();
        all.volumes_until(0, "they wait", |volume| volume["status"] == "offline");
        all.lan.start(&[1]);
        all.all_answer(0, "after a kill");

        // The home goes on for those who reach it, and nobody else does.
        all.insert_from(1);
        all.lan.net.split(&[0, 2], &[1]);
        all.lan.see_each_other(&[0, 2], PATIENCE);
        all.all_answer(1, "in a split");
        all.volumes_until(0, "they stay", |volume| volume["device"] == NAMES[1]);
        all.lan.net.heal();
        all.lan.all_see_all();

        all.serve("second");
        all.all_answer(0, "after an update");

        all.lan.hosts[1].say("cat /dev/zero > ballast");
        all.volumes_until(0, "the full disk shows", |volume| volume["problem"].is_string());
        all.lan.hosts[1].run("rm ballast");
        all.all_answer(0, "after a full disk");

        all.lan.hosts[2].say("cat /dev/zero > ballast");
        assert_ne!(all.lan.hosts[0].say(&format!("rc-node volume move sqlite {}", NAMES[2])).code, 0);
        all.lan.hosts[0].run(&format!("rc-node peers drain {}", NAMES[1]));
        all.volumes_until(0, "they move", |volume| volume["device"] != NAMES[1]);
        all.all_answer(0, "after a drain");

        all.stop_clients();
        for kind in KINDS {
            let (acknowledged, kept) = (&all.acknowledged(kind, 0) | &all.acknowledged(kind, 1), all.rows(kind, ""));
            assert_eq!(&acknowledged - &kept, BTreeSet::new(), "{kind}");
            note(&format!("{kind}: all {} acknowledged inserts are in the volume", acknowledged.len()));
        }
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN, redis-server and postgresql"]
    fn with_failover_every_acknowledged_insert_is_in_the_volume_or_reported_and_none_returns() {
        let mut all = DatabaseLan::start("--failover 5s");
        // An earlier snapshot may show a database that has no table yet.
        let ready_at = jiff::Timestamp::now();
        all.insert_from(0);
        all.all_answer(0, "at first");
        all.volumes_until(0, "they are copied", |volume| {
            let copied_at = volume["copied_at"].as_str().and_then(|time| time.parse().ok());
            copied_at > Some(ready_at) && volume["copies"].as_array().is_some_and(|it| it.len() == 2)
        });

        all.lan.devices[1].kill();
        all.all_answer(0, "after a kill");
        all.lan.start(&[1]);
        all.lan.all_see_all();

        // The host 1 is a laptop that goes to work with the volumes, and both sides write.
        all.move_to(1);
        all.insert_from(1);
        all.all_answer(1, "after a move");
        all.lan.net.link_down(1);
        all.volumes_until(0, "the others take over", |volume| volume["device"] != NAMES[1]);
        all.all_answer(0, "at home");
        all.all_answer(1, "at work");
        all.lan.net.link_up(1);
        all.lan.all_see_all();
        all.volumes_until(1, "the laptop yields", |volume| {
            volume["device"] != NAMES[1] && volume["status"] == "in_use"
        });
        all.all_answer(1, "after the return");

        all.stop_clients();
        let lost = KINDS.map(|kind| {
            let (acknowledged, kept) = (&all.acknowledged(kind, 0) | &all.acknowledged(kind, 1), all.rows(kind, ""));
            let (aside, _) = until("all inserts turn up", PATIENCE, || {
                let aside = all.rows_set_aside(kind, &kept);
                let missing = &(&acknowledged - &kept) - &aside;
                if missing.is_empty() { Ok(aside) } else { Err(format!("{kind} lacks {missing:?}")) }
            });
            assert!(!aside.is_empty(), "{kind}");
            note(&format!("{kind}: {} inserts are in the volume, and {} were set aside", kept.len(), aside.len()));
            (kept, aside)
        });

        // The laptop gets the volumes again, and continues from those of the others.
        all.move_to(2);
        all.volumes_until(0, "they are copied", |volume| volume["copies"].as_array().is_some_and(|it| it.len() == 2));
        all.lan.hosts[0].run("rc-node policy pause");
        all.lan.devices[2].kill();
        all.volumes_until(0, "the laptop takes over", |volume| {
            volume["device"] == NAMES[1] && volume["status"] == "in_use"
        });
        for (kind, (kept, aside)) in KINDS.into_iter().zip(lost) {
            let now = all.rows(kind, "");
            assert!(now.is_superset(&kept) && now.is_disjoint(&aside), "{kind}");
        }
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn one_changed_row_sends_a_few_pieces_and_no_change_sends_nothing() {
        rc_rig::needs!(Python);
        let lan = Lan::cluster(3, &SERVING);
        let database = ServedDatabase::start(&lan, 20);
        // Two copies of the piece with the row, and of that with the header.
        let (sent, _) = database.change_row(10_000);
        assert!(sent < 1_500_000.0, "{sent}");
        // The devices still tell each other that they are there.
        let [sent, _] = at_rest(&lan, 3);
        assert!(sent < 100_000.0, "{sent}");
    }
}
