//! Tests the LAN itself: hosts differ in their files and programs, and links are as bad as a test asks for.

use crate::testbed::host::USER_ID;
use crate::testbed::lan::{Lan, NAMES, PATIENCE};
use crate::testbed::net::{Family, Link};
use rc_rig::wait::until;
use std::fs;
use std::time::{Duration, Instant};

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_host_has_its_own_name_user_files_and_programs() {
    let lan = Lan::new(2, Family::Both);
    let (attic, barn) = (&lan.hosts[0], &lan.hosts[1]);
    assert_eq!(barn.run("echo $(uname -n) $(id -un) $(id -u) $(id -G) $PWD"), {
        format!("{} user {USER_ID} {USER_ID} /home/user", NAMES[1])
    });
    assert_ne!(attic.say("touch /usr/bin/new").code, 0);

    for path in ["note", "/tmp/note", "/var/tmp/note", "/dev/shm/note"] {
        attic.write(path, "one");
        attic.run(&format!("echo two >> {path}"));
        assert_eq!(fs::read_to_string(attic.path(path)).expect("a file"), "onetwo\n");
        assert_ne!(barn.say(&format!("cat {path}")).code, 0, "{path}");
    }
    let shared = lan.shared().join("note").display().to_string();
    attic.run(&format!("echo both > {shared}"));
    assert_eq!(barn.run(&format!("cat {shared}")), "both");

    barn.hide("tac");
    assert_eq!(barn.say("echo a | tac").code, 127);
    assert_eq!(attic.run("echo a | tac"), "a");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_command_in_the_sandbox_finds_only_the_programs_of_its_host() {
    let lan = Lan::cluster(2, &["--allow", "command"]);
    lan.hosts[1].hide("tac");
    let on = |host: usize| lan.hosts[0].say(&format!("rc-node exec --only-device {} -- tac --version", NAMES[host]));
    assert_eq!(on(0).code, 0);
    let lacking = on(1);
    assert!(lacking.code != 0 && lacking.err.contains("tac"), "{lacking:?}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_home_of_limited_size_fills_up_and_can_grow() {
    let lan = Lan::new(1, Family::Both);
    let (host, fill) = (&lan.hosts[0], "head -c 3M /dev/zero > file");
    host.limit_home(2);
    assert!(host.say(fill).err.contains("No space left"));
    host.limit_home(4);
    host.run(fill);
}

/// Sends this many pings from the first host to the second. Returns the times of the answers in milliseconds.
fn ping(lan: &Lan, count: usize) -> Vec<f64> {
    rc_rig::needs!(Program("ping"));
    let answers = lan.hosts[0].run_as_root(&format!("ping -n -c {count} -i 0.005 -W 1 {} || true", lan.net.address(1)));
    answers.lines().filter_map(|line| line.split_once("time=")?.1.strip_suffix(" ms")?.parse().ok()).collect()
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_link_has_its_bandwidth_in_both_directions_and_its_bytes_are_counted() {
        let mut lan = Lan::cluster(3, &[]);
        lan.net.shape(0, Link { mbit: Some(8), ..Link::default() });
        for (from, to) in [(0, 1), (1, 0)] {
            let hash = lan.hosts[from].run("head -c 1000000 /dev/urandom | rc-node blob put -");
            let before: Vec<_> = lan.hosts.iter().map(|host| host.traffic()).collect();
            let began = Instant::now();
            lan.hosts[to].run(&format!("rc-node blob get {} -f copy", &hash[..64]));
            assert!(began.elapsed() > Duration::from_millis(950), "{:?}", began.elapsed());
            let sent = lan.hosts[from].traffic().sent - before[from].sent;
            let received = |host: usize| lan.hosts[host].traffic().received - before[host].received;
            let counts = [sent, received(to)];
            assert!(counts.iter().all(|bytes| (1_000_000..1_900_000).contains(bytes)), "{counts:?}");
            assert!(received(from) < 500_000 && received(2) < 500_000, "{} {}", received(from), received(2));
        }
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_link_delays_and_loses_packets_until_it_is_mended() {
        let mut lan = Lan::new(2, Family::Both);
        let quickest = |times: &[f64]| times.iter().copied().fold(f64::INFINITY, f64::min);
        lan.net.shape(1, Link { delay_ms: 30, loss_percent: 20, ..Link::default() });
        until("the hosts know each other's hardware addresses", PATIENCE, || {
            ping(&lan, 5).pop().ok_or_else(String::new)
        });
        // 64 % get there and back; the limits are five standard deviations away.
        let times = ping(&lan, 200);
        assert!((94..162).contains(&times.len()) && quickest(&times) >= 59.0, "{} answers: {times:?}", times.len());

        lan.net.shape(1, Link::default());
        let times = ping(&lan, 50);
        assert!(times.len() >= 45 && quickest(&times) < 30.0, "{times:?}");
    }
}
