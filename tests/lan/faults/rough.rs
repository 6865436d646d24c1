//! A job does not wait for a device that has become slow, or it says why it must. Each trouble outlasts its test, so no
//! test compares times; `rc-bench rough` does.

use crate::testbed::host::Host;
use crate::testbed::lan::Lan;
use crate::testbed::net::{Link, ip};
use rc_rig::wait::{PATIENCE, until};

const BATCH: &str = "ls *.in | rc-node batch submit - --each-line --in {} --out '*.out' --wait";
const HOLD: &str = "while test -e /usr/local/hold; do sleep 0.1; done";
const CALLS: &str = r#"
import glob, subprocess, sys, rc_node

def work(name):
    print(name)
    subprocess.run(["work", name], check=True)

with rc_node.Executor(sandbox={"allow_network": "network" in sys.argv}) as pool:
    list(pool.map(work, sorted(glob.glob("*.in"))))
"#;

/// Two devices with twelve files on the first. Their program `work` copies a file after doing what is given for each.
fn pair(work: [&str; 2]) -> Lan {
    let lan = Lan::cluster(2, &["--allow", "command,network_access", "--max-concurrent-tasks", "2"]);
    for (host, work) in lan.hosts.iter().zip(work) {
        host.write("work", format!("#!/bin/sh\n{work}\ncp $1 $1.out\n"));
        host.run_as_root("install /home/user/work /usr/local/bin/work");
    }

    let (laptop, package) = (&lan.hosts[0], concat!(env!("CARGO_MANIFEST_DIR"), "/../node/python/rc_node"));
    let site = laptop.run("mkdir -p $(python3 -m site --user-site) && python3 -m site --user-site");
    let copied = std::process::Command::new("cp").args(["-r", package]).arg(laptop.path(&site)).status();
    assert!(copied.is_ok_and(|status| status.success()));
    laptop.run("mkdir w; for n in $(seq 10 21); do head -c 200K /dev/urandom > w/$n.in; done");
    laptop.write("w/calls.py", CALLS);
    lan
}

/// Runs a job, checks its results, and returns all that it has printed.
fn run_job(laptop: &Host, line: &str) -> String {
    laptop.run(&format!("cd w; rm -f *.out; ({line}) 2>&1 && for f in *.in; do cmp $f $f.out || exit; done"))
}

/// Runs a job whose commands on the first device wait until one has started on the second. Otherwise, the first device
/// might take over the commands that still wait for their inputs, which repeats nothing.
fn run_job_on_both(laptop: &Host, line: &str) -> String {
    laptop.run_as_root("touch /usr/local/hold");
    std::thread::scope(|scope| {
        let job = scope.spawn(|| run_job(laptop, line));
        until("a command runs on barn", PATIENCE, || {
            match laptop.run("rc-node ps --status running --device barn -o id") {
                ids if ids.is_empty() => Err(String::new()),
                _ => Ok(()),
            }
        });
        laptop.run_as_root("rm /usr/local/hold");
        job.join().expect("the job succeeds")
    })
}

fn all_clients_take_over(lan: &Lan, before_job: impl Fn()) {
    for line in ["rc-node map 'work {}' *.in", &format!("{BATCH} -- work {{}}"), "python3 calls.py"] {
        until("the second device is free", PATIENCE, || match lan.devices[1].get("/v1/peers")? {
            peers if peers.as_array().into_iter().flatten().all(|peer| peer["active_tasks"] == 0) => Ok(()),
            peers => Err(peers.to_string()),
        });
        before_job();

        let said = run_job_on_both(&lan.hosts[0], line);
        assert!(said.contains("barn") && said.contains("late, so another device took over"), "{line}: {said}");
        if line.starts_with("python") {
            assert_eq!(said.matches(".in").count(), 12, "each call prints once: {said}");
        }
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn an_idle_slot_takes_over_from_a_throttled_device() {
        all_clients_take_over(&pair([&format!("{HOLD}; sleep 1"), "sleep 3600"]), || {});
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn an_idle_slot_takes_over_results_that_do_not_get_home() {
        let lan = pair([&format!("{HOLD}; sleep 1"), "head -c 30M /dev/urandom > $1.out; exit"]);
        let limit_uploads = |rate: &str| {
            ip(&format!(
                "netns exec {} tc qdisc replace dev eth0 root tbf rate {rate} burst 16kb latency 50ms",
                lan.net.host(1)
            ));
        };

        // Behind the results of the last job, the device would get no inputs, and its commands would never start.
        all_clients_take_over(&lan, || {
            limit_uploads("1gbit");
            until("the link is free", PATIENCE, || {
                match lan.hosts[1].run("ss -Htn state established | awk '$2 > 4096'") {
                    queues if queues.is_empty() => Ok(()),
                    queues => Err(queues),
                }
            });
            limit_uploads("2mbit");
        });
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_command_with_a_grant_says_what_it_waits_for_and_the_advice_works() {
        let mut lan = pair(["sleep 0.5", "sleep 3600"]);
        let batch = format!("{BATCH} --allow-network -- work {{}}");
        for line in ["rc-node map --allow-network 'work {}' *.in", &batch, "python3 calls.py network"] {
            let (laptop, barn) = (&lan.hosts[0], &mut lan.devices[1]);
            laptop.write("said", "");
            std::thread::scope(|scope| {
                scope.spawn(|| run_job(laptop, &format!("{line} 2> ../said")));
                let (said, _) = until("a notice", PATIENCE, || match laptop.run("cat said") {
                    said if said.contains("stop the node on barn") => Ok(said),
                    said => Err(said),
                });
                assert!(
                    said.contains("waits for barn, which has run it for") && said.contains("network_access"),
                    "{said}"
                );
                barn.signal("TERM");
            });
            barn.kill();
            barn.start();
            lan.all_see_all();
        }
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn the_wait_for_a_batch_outlasts_restarts_before_and_after_its_id() {
        let mut lan = pair([HOLD, ""]);
        lan.hosts[0].run("head -c 20M /dev/urandom > w/10.in");
        for (signal, mbit) in [("KILL", Some(2)), ("TERM", Some(2)), ("KILL", None)] {
            lan.net.shape(1, Link { mbit, ..Link::default() });
            let (laptop, attic) = (&lan.hosts[0], &mut lan.devices[0]);
            laptop.run_as_root("touch /usr/local/hold");
            laptop.write("said", "");
            std::thread::scope(|scope| {
                scope.spawn(|| run_job(laptop, &format!("{BATCH} --only-device attic -- work {{}} 2> ../said")));
                until("the batch runs", PATIENCE, || match laptop.run("cat said; rc-node ps --status running") {
                    said if said.contains("running  ") && said.contains("stored on") == mbit.is_none() => Ok(()),
                    said => Err(said),
                });
                attic.signal(signal);
                until("the node ends", PATIENCE, || if attic.is_alive() { Err(String::new()) } else { Ok(()) });
                until("the client misses it", PATIENCE, || match laptop.run("cat said") {
                    said if said.contains("waiting for it to start again") => Ok(()),
                    said => Err(said),
                });
                laptop.run_as_root("rm /usr/local/hold");
                lan.net.shape(1, Link::default());
                attic.start();
            });
            laptop.run("head -c 20M /dev/urandom > w/10.in");
            lan.all_see_all();
        }
        assert_eq!(lan.hosts[0].run("rc-node batch ls -o id").lines().count(), 3, "none was submitted twice");
    }
}
