//! `--here` between hosts with their own files: the traffic, and a job with faults.

use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::{Family, Link};
use rc_rig::wait::until;

/// A program that finds its table by its configuration, keeps a log, and moves its input away.
const SOLVE: &str = "set -e; . ./.env; name=${1##*/}
cat $TABLE $1 | gzip | gzip -d | cksum > out/$name; echo $name >> log; mv $1 done/";

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_program_travels_if_the_chosen_devices_lack_it() {
    let mut lan = Lan::new(2, Family::Both);
    lan.start_cluster(|_| ["--allow", "command,software"].map(String::from).into());
    lan.hosts[0].run_as_root("cp /usr/bin/echo /usr/local/bin/report");
    let [own, other, ..] = crate::testbed::lan::NAMES;
    for flag in [format!("--only-device {other}"), format!("--exclude-device {own}"), String::new()] {
        let said = lan.hosts[0].run(&format!("mkdir -p p; cd p; rc-node exec --here {flag} -- report 2>&1"));
        assert_eq!(said.contains("local:report is added"), !flag.is_empty(), "{said}");
    }
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_folder_travels_once_and_not_to_a_device_that_is_not_worth_it() {
        let mut lan = Lan::with_fuse(3);
        lan.start_cluster(|_| vec!["--allow=command".to_owned()]);
        lan.net.shape(2, Link { mbit: Some(8), ..Link::default() });
        let laptop = &lan.hosts[0];
        laptop.run("mkdir p; cd p; head -c 3000000 /dev/urandom | split -b 10000 -a 3 -d");
        let received = |host: usize, line: &str| {
            let before = lan.hosts[host].traffic().received;
            let said = laptop.run(&format!("cd p; {line} 2>&1"));
            (lan.hosts[host].traffic().received - before, said)
        };

        let map = "rc-node map --here --only-device cellar 'cat x* | cksum > {}.sum' ::: 1 2 3 4";
        let [first, edited] = ["true", "echo more >> x150"].map(|edit| received(2, &format!("{edit}; {map}")).0);
        assert!((3_000_000..4_500_000).contains(&first) && edited < 700_000, "{first} {edited}");
        assert_eq!(laptop.run("cat p/4.sum"), laptop.run("cat p/x* | cksum"));

        let map = "rc-node map --name big --here 'sleep 0.1; :' ::: $(seq 24) && rc-node show big";
        let (bytes, said) = received(2, &format!("head -c 40M /dev/urandom > big; {map}"));
        // Devices with the same reason share a line.
        let mut too_far = said.lines().filter_map(|line| line.split_once(" could not help: it would fetch"));
        assert!(bytes < 2_000_000 && too_far.any(|(names, _)| names.contains("cellar")), "{bytes} {said}");

        lan.hosts[1..].iter().for_each(|host| host.hide("tac"));
        let (_, said) = received(1, "rc-node map 'sleep 0.2; tac {} > /dev/null' x00* x01*");
        assert!(said.contains("cannot find `tac`") && said.contains("this shell, use --with local)"), "{said}");
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_job_in_a_folder_survives_killed_programs_a_pulled_link_and_a_full_disk() {
        let mut lan = Lan::new(3, Family::Both);
        lan.hosts[0].limit_home(400);
        lan.start_cluster(|_| ["--allow", "command", "--max-concurrent-tasks", "1"].map(String::from).into());
        lan.hosts[0].hide("gzip");
        lan.net.shape(0, Link { delay_ms: 10, loss_percent: 2, mbit: Some(8), ..Link::default() });
        lan.hosts[0].run(
            "mkdir -p p/in p/out p/done; cd p; echo TABLE=table > .env; head -c 500K /dev/urandom > table; echo 0 > log
        for n in $(seq 11 26); do head -c 80K /dev/urandom > in/$n; cat table in/$n | cksum; done > ../expected",
        );
        lan.hosts[0].write("p/solve", SOLVE);
        let map = "cd p; exec rc-node map --here --resume -j3 'sh solve' $(seq -f in/%g 11 26)";
        let until_done = |lan: &Lan, files: usize| {
            let read = |name| std::fs::read_to_string(lan.hosts[0].path(name)).unwrap_or_default();
            until("files are done", PATIENCE, || {
                (read("p/log").lines().count() > files).then_some(()).ok_or_else(|| read("said"))
            });
        };

        let mut first = lan.hosts[0].shell(&format!("{map} 2> ../said")).spawn().expect("it starts");
        until_done(&lan, 2);
        lan.devices[1].kill();
        until_done(&lan, 5);
        lan.net.link_down(0);
        std::thread::sleep(std::time::Duration::from_secs(3));
        lan.net.link_up(0);
        until_done(&lan, 8);
        first.kill().and_then(|()| first.wait()).expect("a child");

        let laptop = &lan.hosts[0];
        laptop.say("cat /dev/zero > filler");
        assert_ne!(laptop.say(map).code, 0);
        laptop.run(&format!("rm filler; {map}"));
        assert_eq!(laptop.run("cat p/out/*"), laptop.run("cat expected"));
        assert_eq!(laptop.run("cd p; for f in done/*; do cat table $f | cksum; done"), laptop.run("cat expected"));
        assert_eq!(laptop.run("ls p/in; sort p/log"), laptop.run("echo 0; seq 11 26"));
    }
}
