//! `map` on devices that differ, as an ordinary user: missing programs, files of other owners, a full disk.

use crate::testbed::lan::{Lan, NAMES, PATIENCE};
use crate::testbed::net::{Family, Link};
use rc_rig::wait::until;

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn map_finishes_on_the_one_device_that_has_the_program() {
    let lan = Lan::cluster(3, &["--allow", "command"]);
    let laptop = &lan.hosts[0];
    lan.hosts[..2].iter().for_each(|host| host.hide("tac"));
    lan.hosts[1..].iter().for_each(|host| host.hide("nl"));
    laptop.run("mkdir in out; for n in $(seq 12); do seq $n > in/$n; done");
    laptop.write("run.sh", "tac $1\ntrue\n");
    // Alone, at the start of a pipeline, with its complaint hidden, and in a script that goes on without it.
    for line in ["tac {}", "tac {} | cat", "tac {} 2>/dev/null", "sh run.sh {}"] {
        laptop.run(&format!("rm -f out/*; rc-node map '{line} > out/{{/}}' in/*"));
        assert_eq!(laptop.run("cat out/* | wc -l; head -n 1 out/12"), "78\n12", "{line}");
    }
    assert_eq!(laptop.run("rc-node map 'nl {} | wc -l' in/3"), "3", "the others are not shunned for all commands");
    let said = laptop.say("rc-node map 'tac {} | nl > out/{/}' in/3");
    assert!(said.code == 1 && said.err.contains("the shell cannot find"), "{said:?}");
    assert_eq!(laptop.run("head -n 1 out/3"), "3");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn files_that_a_user_may_not_replace_are_written_or_left_as_the_shell_would() {
    let lan = Lan::cluster(2, &["--allow", "command"]);
    let host = &lan.hosts[0];
    host.run("echo new > a; echo old > mine; chmod 444 mine");
    host.run_as_root("cd /home/user; mkdir fixed; echo old | tee roots fixed/file; chmod 666 roots fixed/file");
    host.run("rc-node map 'cat {} > roots; cat {} > fixed/file' a");
    assert_eq!(host.run("echo $(cat roots fixed/file; stat -c %U roots fixed/file)"), "new new root root");
    assert_eq!(host.say("rc-node map 'cat {} > mine' a").code, 1);
    assert_eq!(host.run("cat mine"), "old");
    assert_eq!(host.run("umask 002; rc-node map 'cat {} > shared' a; stat -c %a shared"), "664");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_full_disk_leaves_the_old_files_and_resume_does_the_rest() {
    let lan = Lan::new(1, Family::Both);
    let host = &lan.hosts[0];
    host.limit_home(2);
    host.run("echo old | tee a all; ln all other");
    let map =
        "RC_NODE_DATA_DIR=/var/tmp/node rc-node map --resume 'head -c 1500K /dev/zero >> all; sed -i s/^/x/ {}' a";
    let said = host.say(map);
    assert!(said.code == 1 && said.err.contains("free some space"), "{said:?}");
    assert_eq!(host.run("echo $(cat a other; ls -A | grep -c part)"), "old old 0");
    host.limit_home(8);
    host.run(map);
    assert_eq!(host.run("echo $(cat a; wc -c < other)"), "xold 1536004");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_job_stops_at_a_full_or_missing_disk() {
    let flags = ["--allow", "command,read_files,write_files", "--allowed-path", "/home/user"];
    let lan = Lan::cluster(1, &flags);
    let host = &lan.hosts[0];
    host.run("mkdir in usb; for n in $(seq 30); do seq 9000 > in/$n; done");
    host.run_as_root("mount -t tmpfs -o size=100k,mode=777 tmpfs /home/user/usb");
    let map = |flags: &str| {
        ["", "attic:/home/user/"]
            .map(|top| host.say(&format!("rc-node map -j2 --resume {} 'cp {{}} {{}}.copy'", flags.replace('@', top))))
    };
    for said in map("-r @in --to @usb/out") {
        assert!((1..3).contains(&said.code) && said.err.contains("stopped, because a disk is full"), "{said:?}");
    }

    host.run_as_root("umount /home/user/usb");
    for said in ["-r @in --to @usb/out", "-r @usb", "-r @. --include none"].into_iter().flat_map(map) {
        assert!(said.code != 0 && said.err.contains("/home/user/usb is not mounted"), "{said:?}");
    }
    assert_eq!(host.run("rc-node map 'cp {} usb/' in/1; ls -A usb"), "");
    assert_eq!(host.run("rc-node exec --out usb/a -- touch usb/a; echo $? $(ls -A usb)"), "125");
    host.run("rm .local/share/rc-node/disks/*; rc-node map 'cp {} usb/' in/1");

    host.run_as_root("mount -t tmpfs -o mode=777 tmpfs /home/user/usb");
    host.run("rc-node exec --detach --out 'usb/*' -- sh -c 'mkdir -p usb; touch usb/a'; true");
    host.run_as_root("umount /home/user/usb");
    assert!(host.say("rc-node wait last; rc-node result last --out .").err.contains("usb is not mounted"));
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_directory_goes_between_users_and_an_edit_sends_only_a_small_part() {
        let lan = Lan::cluster(2, &["--allow", "command"]);
        let (host, other) = (&lan.hosts[0], &lan.hosts[1]);
        host.run(
        "mkdir -p p/fixed; cd p; head -c 6000000 /dev/urandom | split -b 2000 -a 4 -d; touch fixed/a; chmod 555 fixed",
    );
        let received = |edit: &str| {
            let (sum, before) = (host.run(&format!("cd p; {edit}; cat x* | cksum")), other.traffic().received);
            assert_eq!(host.run("cd p; rc-node exec --only-device barn --in . -- sh -c 'cat x* | cksum'"), sum);
            other.traffic().received - before
        };
        let [first, same, edited, added] = ["true", "true", "echo more >> x1500", "echo new > x0100a"].map(received);
        assert!(first > 6_000_000 && same < 100_000, "{first} {same}");
        assert!(edited < 600_000 && added < 600_000, "{edited} {added}");
        for name in ["x0007", "fixed"] {
            let said = host.say(&format!("chmod 0 p/{name}; rc-node exec --in p -- true"));
            assert!(said.code == 2 && said.err.contains(&format!("cannot read p/{name}\n")), "{said:?}");
        }
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_missing_program_spoils_no_file_although_its_errors_are_redirected() {
        rc_rig::needs!(Python);
        let lan = Lan::cluster(3, &["--allow", "command", "--max-concurrent-tasks", "1"]);
        lan.hosts[2].hide("tac");
        lan.hosts[2].run_as_root("find /usr/lib /usr/local/lib -maxdepth 2 -name quopri.py -delete");
        let laptop = &lan.hosts[0];
        laptop.run(
        r#"echo 'tac $1 | cat' >loud; printf '#!/bin/sh\nf() { tac $1; }\nf $1 2>&- | cat\n' >quiet; chmod +x quiet"#,
    );
        laptop.run(r#"echo 'BEGIN { system("tac " f) }' >calls"#);
        let reverses_all = |flags: &str, line: &str| {
            laptop.run("for n in $(seq 8); do seq 2 >$n.txt; done");
            laptop.run(&format!("rc-node map {flags} 'sleep 0.2; {line}; mv {{}}.new {{}}' *.txt"));
            assert_eq!(laptop.run("cat *.txt"), ["2\n1"; 8].join("\n"), "{line}");
        };

        for line in [
            "tac {} >{}.new 2>/dev/null",
            "tac {} 2>&1 | cat >{}.new",
            "(tac {} 2>/dev/null || echo bad) >{}.new",
            "nowhere 2>/dev/null; sort -r {} >{}.new",
            "sh loud {} >{}.new 2>/dev/null",
            "./quiet {} >{}.new",
            "echo {} | xargs tac | cat >{}.new",
            "python3 -c \"import quopri; print(2); print(1)\" >{}.new || exit",
            "awk -v f={} -f calls >{}.new",
        ] {
            reverses_all("", line);
        }

        // The submitter takes no part.
        reverses_all(&format!("--exclude-device {}", NAMES[0]), "./quiet {} >{}.new");
        let single = format!("rc-node exec --exclude-device {} --in quiet --in 1.txt -- ./quiet 1.txt", NAMES[0]);
        assert_eq!(laptop.run(&format!("for n in 1 2 3 4; do {single} | xargs & done; wait")), ["1 2"; 4].join("\n"));

        // A program that no device has, or that is only named, keeps no device out.
        let line = "sleep 1; nowhere 2>/dev/null; true || tac </dev/null; echo $RC_DEVICE; : {}";
        assert!(laptop.run(&format!("rc-node map '{line}' ::: $(seq 9)")).contains(NAMES[2]));
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_job_survives_killed_programs_a_pulled_link_and_a_full_disk() {
        let mut lan = Lan::new(3, Family::Both);
        lan.hosts[0].limit_home(400);
        lan.start_cluster(|_| ["--allow", "command", "--max-concurrent-tasks", "1"].map(String::from).into());
        lan.hosts[0].hide("gzip");
        lan.net.shape(0, Link { delay_ms: 10, loss_percent: 2, mbit: Some(8), ..Link::default() });
        lan.hosts[0].run(
            "mkdir in out; for n in $(seq 16); do head -c 150000 /dev/urandom > in/$n; done; cksum in/* > expected",
        );
        let map = "rc-node map --resume -j3 --delete 'gzip {}; gzip -d < {}.gz > out/{/}; echo {} >> log' $(cut -d' ' -f3 expected)";
        let start =
            |lan: &Lan| lan.hosts[0].shell(&format!("echo $$ > pid; exec {map} 2>> said")).spawn().expect("it starts");
        let until_done = |lan: &Lan, files: usize| {
            let read = |name| std::fs::read_to_string(lan.hosts[0].path(name)).unwrap_or_default();
            until("files are done", PATIENCE, || {
                (read("log").lines().count() >= files).then_some(()).ok_or_else(|| read("said"))
            });
        };

        let mut first = start(&lan);
        until_done(&lan, 2);
        lan.devices[1].kill();
        until_done(&lan, 5);
        lan.net.link_down(0);
        std::thread::sleep(std::time::Duration::from_secs(3));
        lan.net.link_up(0);
        until_done(&lan, 8);
        // It may have ended.
        lan.hosts[0].say("kill -9 $(cat pid)");
        first.wait().expect("a child");

        let laptop = &lan.hosts[0];
        laptop.say("cat /dev/zero > filler");
        laptop.say(map);
        laptop.run(&format!("rm filler; {map}"));
        assert_eq!(laptop.run("cksum out/* | sed s/out/in/"), laptop.run("cat expected"));
        assert_eq!(laptop.run("echo $(sort -u log | wc -l) $(wc -l < log) $(ls -A in | grep -cv gz)"), "16 16 0");
    }
}
