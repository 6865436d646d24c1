//! Devices die, disks fill up and software is upgraded while a job runs.

use super::{ELSEWHERE, LAPTOP, ON_WORKER, SECOND_WORKER, WORKER, household, prints_soon, typed};
use crate::testbed::host::Host;
use crate::testbed::lan::{Lan, NAMES, PATIENCE};
use rc_rig::wait::until;
use serde_json::Value;

/// Goes on when the test ends its `sleep`.
const PAUSED: &str = "greet begun; sleep 7777 || true";

fn start(lan: &Lan, flags: &str, script: &str) -> String {
    let id = lan.hosts[LAPTOP].run(&typed(&format!("rc-node exec -d {flags} -- sh -c '{script}'")));
    prints_soon(&lan.hosts[LAPTOP], &format!("rc-node logs {id}"), "hello begun");
    id
}

/// The processes of a host whose command line has a pattern.
fn processes(lan: &Lan, host: usize, pattern: &str) -> Vec<String> {
    let script = format!("ip netns pids {}", lan.net.host(host));
    let node =
        String::from_utf8(std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell").stdout);

    // A sandbox has a network of its own, but descends from the node.
    let mut family = Vec::from_iter(node.expect("text").lines().map(str::to_owned));
    let mut next = 0;
    while let Some(parent) = family.get(next).cloned() {
        let children = lan.hosts[host].say(&format!("pgrep -P {parent}")).out;
        family.extend(Vec::from_iter(children.lines().map(str::to_owned).filter(|child| !family.contains(child))));
        next += 1;
    }
    let matching = lan.hosts[host].say(&format!("pgrep -f '^{pattern}'")).out;
    family.retain(|pid| matching.lines().any(|other| other == pid));
    family
}

fn until_paused(lan: &Lan, host: usize) -> String {
    until("the command sleeps", PATIENCE, || processes(lan, host, "sleep 7777").pop().ok_or_else(String::new)).0
}

fn let_go_on(lan: &Lan, host: usize) {
    lan.hosts[host].run(&format!("kill {}", until_paused(lan, host)));
}

fn result(lan: &Lan, host: usize, id: &str) -> Value {
    lan.devices[host].result(id, PATIENCE)
}

fn until_waiting(worker: &Host, id: &str) {
    prints_soon(worker, &format!("rc-node show {id}"), "waits for attic, which is offline, to send /usr/bin/jq");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_command_goes_on_without_its_origin_and_then_without_its_worker() {
    let mut lan = household(3);
    let id = start(&lan, ELSEWHERE, &format!("{PAUSED}; greet ended"));
    let first = lan.runner(LAPTOP, &id);
    let second = if first == WORKER { SECOND_WORKER } else { WORKER };
    until_paused(&lan, first);

    let content = |host: usize| lan.hosts[host].say("cd .local/share/rc-node/views/content && ls").out;
    let has_sleep = "cd .local/share/rc-node/views/content; grep -lq 'hello' * && grep -lq 'Pause for NUMBER' *";
    until("the second worker has a copy", PATIENCE, || {
        (lan.hosts[second].say(has_sleep).code == 0).then_some(()).ok_or_else(|| content(second))
    });
    lan.devices[LAPTOP].kill();
    lan.devices[first].kill();

    let_go_on(&lan, second);
    let ended = result(&lan, second, &id);
    assert_eq!(
        (&ended["result"]["stdout"], &ended["device"]),
        (&"hello begun\nhello ended\n".into(), &NAMES[second].into()),
        "{ended}"
    );
}

#[test]
#[ignore = "needs root, the tools of a LAN, and jq"]
fn no_waiting_process_outlasts_a_cancel_or_its_node() {
    for is_cancelled in [true, false] {
        let mut lan = household(2);
        let id = start(&lan, ON_WORKER, &format!("{PAUSED}; jq -n 1+1"));
        lan.devices[LAPTOP].kill();
        let_go_on(&lan, WORKER);
        until_waiting(&lan.hosts[WORKER], &id);

        let waiting = processes(&lan, WORKER, "sh -c greet");
        assert!(!waiting.is_empty());
        if is_cancelled {
            lan.hosts[WORKER].say(&format!("rc-node cancel {id}"));
        } else {
            lan.devices[WORKER].kill();
        }

        // A mount ends with the last process of its namespace.
        let has_mount = |pid: &&String| std::fs::read_to_string(format!("/proc/{pid}/mounts")).is_ok();
        until("the processes have ended", PATIENCE, || waiting.iter().find(has_mount).cloned().map_or(Ok(()), Err));
        assert_eq!(lan.hosts[WORKER].say("grep 'rc-node .* fuse' /proc/mounts").out, "");
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn an_upgrade_on_the_origin_fails_the_command_whatever_its_exit_code() {
    let lan = household(2);
    let laptop = &lan.hosts[LAPTOP];
    laptop.run("echo old >bin/module");
    let id = start(&lan, ON_WORKER, &format!("{PAUSED}; cat ~/bin/module; true"));

    laptop.run("echo new >draft; mv draft bin/module");
    let_go_on(&lan, WORKER);
    let ended = result(&lan, LAPTOP, &id);
    let message = "cannot use the software of attic: /home/user/bin/module has changed there since the job began";
    assert!(ended["status"] == "failed" && ended["error"].to_string().contains(message), "{ended}");
    assert_eq!(laptop.run(&typed(&format!("rc-node exec {ON_WORKER} -- sh -c 'cat ~/bin/module'"))), "new");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_full_disk_on_the_origin_is_named_and_a_small_one_on_the_worker_is_enough() {
    let mut lan = Lan::with_fuse(2);
    lan.hosts[WORKER].limit_home(160);
    lan.start_cluster(|_| ["--allow", "command"].map(String::from).into());
    let laptop = &lan.hosts[LAPTOP];

    let sum = laptop.run("mkdir bin; head -c 60000000 /dev/urandom >bin/model; cksum <bin/model");
    assert_eq!(laptop.run(&typed(&format!("rc-node exec {ON_WORKER} -- sh -c 'cksum <~/bin/model'"))), sum);

    let views = "/home/user/.local/share/rc-node/views";
    laptop.run_as_root(&format!("mount -t tmpfs -o size=64k,mode=777 disk {views}"));
    let exec = format!("rc-node exec {ON_WORKER} -- ls /usr/share/doc");
    for words in
        ["cannot use the software of attic: that device cannot store a listing", "cannot offer this shell's software"]
    {
        let said = laptop.say(&exec);
        assert!(said.code != 0 && said.out.is_empty() && said.err.contains(words), "{said:?}");
        laptop.say(&format!("cat /dev/zero >{views}/filler"));
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN, and jq"]
    fn a_timer_of_the_command_does_not_count_the_wait_either() {
        let mut lan = household(2);
        let script = format!("timeout 9 true; {PAUSED}; timeout 5 sh -c \"jq -n 1+1; sleep 3\" || echo unsolved");
        let id = start(&lan, ON_WORKER, &script);
        lan.devices[LAPTOP].kill();
        let_go_on(&lan, WORKER);
        until_waiting(&lan.hosts[WORKER], &id);

        std::thread::sleep(std::time::Duration::from_secs(6));
        lan.start(&[LAPTOP]);

        // The command runs again from its start.
        until("the task has ended", PATIENCE, || {
            for sleeper in processes(&lan, WORKER, "sleep 7777") {
                lan.hosts[WORKER].say(&format!("kill {sleeper}"));
            }
            let shown = lan.devices[WORKER].show(&id)?;
            if shown["status"] == "completed" { Ok(()) } else { Err(shown.to_string()) }
        });
        assert_eq!(result(&lan, WORKER, &id)["result"]["stdout"], "hello begun\n2\n");
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN, and jq"]
    fn a_command_waits_visibly_for_its_origin_and_no_timeout_counts_that() {
        let mut lan = household(2);
        let limited = start(&lan, &format!("{ON_WORKER} --timeout 12s"), &format!("{PAUSED}; jq -n 1+1"));
        lan.devices[LAPTOP].kill();
        let_go_on(&lan, WORKER);
        until_waiting(&lan.hosts[WORKER], &limited);

        // The time has to pass.
        std::thread::sleep(std::time::Duration::from_secs(13));
        lan.start(&[LAPTOP]);
        let ended = result(&lan, WORKER, &limited);
        assert_eq!((&ended["result"]["stdout"], &ended["attempt"]), (&"hello begun\n2\n".into(), &1.into()), "{ended}");
    }
}
