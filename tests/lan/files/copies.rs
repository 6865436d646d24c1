//! A large file is on two disks that have its tasks, and on no more: after a submit, a loss and a departure.

use crate::testbed::lan::{Lan, PATIENCE};
use rc_rig::wait::until;
use serde_json::{Value, json};

const BYTES: u64 = 4_000_000;
/// Keeps a task open, because no device has this tag.
const STAYS_OPEN: &str = "--required-tags none";

fn json(lan: &Lan, host: usize, line: &str) -> Value {
    // The exit code of `submit` is not 0 if no device fits.
    let said = lan.hosts[host].say(&format!("rc-node {line} -o json"));
    serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{line}: {said:?}"))
}

/// Makes a file with new content on a host, stores it there, and returns its hash.
fn new_file(lan: &Lan, host: usize, name: &str) -> String {
    lan.hosts[host].run(&format!("head -c {BYTES} /dev/urandom > {name}; rc-node blob put {name}"))[..64].to_owned()
}

/// The hosts among these that have a blob.
fn having(lan: &Lan, hosts: impl IntoIterator<Item = usize>, hash: &str) -> Vec<usize> {
    hosts.into_iter().filter(|host| json(lan, *host, "blob ls").to_string().contains(hash)).collect()
}

/// The bytes that all hosts have sent, as a multiple of the file.
fn sent(lan: &Lan) -> f64 {
    lan.hosts.iter().map(|host| host.traffic().sent).sum::<u64>() as f64 / BYTES as f64
}

/// The second disk in the reply to a submit on the first host.
fn second_disk(lan: &Lan, reply: &Value) -> usize {
    assert_eq!((&reply["acks"], &reply["ack_devices"][0]), (&json!(2), &json!("attic")), "{reply:#}");
    lan.host_of(reply["ack_devices"][1].as_str().expect("a name"))
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_device_that_leaves_hands_over_what_it_keeps_and_not_its_cache() {
    let lan = Lan::cluster(5, &["--allow", "command"]);
    let (needed, used) = (new_file(&lan, 0, "needed"), new_file(&lan, 0, "used"));
    lan.hosts[0].run("rc-node exec --only-device attic --in used -- true");
    let second = second_disk(&lan, &json(&lan, 0, &format!("submit command -p command=true --in needed {STAYS_OPEN}")));
    let before = having(&lan, 1..5, &used);
    assert_eq!(having(&lan, 1..5, &needed), [second]);
    lan.hosts[0].run("rc-node leave");
    assert_eq!((having(&lan, 1..5, &needed).len(), having(&lan, 1..5, &used)), (2, before));
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn tasks_with_one_model_leave_it_on_few_disks_and_one_transfer_replaces_a_lost_copy() {
        let mut lan = Lan::cluster(8, &["--allow", "command"]);
        let (model, before) = (new_file(&lan, 0, "model"), sent(&lan));
        let submit =
            |flags: &str| json(&lan, 0, &format!("submit command -p 'command=wc -c model' --in model {flags}"));
        for _ in 0..5 {
            let reply = submit("--only-device cellar");
            assert_eq!(second_disk(&lan, &reply), 2, "the device that runs the task is its second disk");
            let result = lan.devices[0].result(reply["task_id"].as_str().expect("an id"), PATIENCE);
            assert_eq!(result["result"]["stdout"], format!("{BYTES} model\n"), "{result:#}");
        }
        // Each of these has another replica set.
        for _ in 0..5 {
            assert_eq!(second_disk(&lan, &submit(STAYS_OPEN)), 2, "the second disk is one that has the model");
        }
        lan.devices[0].kill();
        assert!(sent(&lan) - before < 1.5, "{}", sent(&lan) - before);

        // The new copy serves all open tasks.
        until("two devices keep it for each task", PATIENCE, || {
            let hosts = having(&lan, 1..8, &model);
            let tasks = |host: &usize| {
                let list = json(&lan, *host, "blob ls");
                let row = list["blobs"].as_array().expect("a list").iter().find(|row| row["blob"] == model).cloned();
                row.and_then(|row| row["tasks"].as_u64()).unwrap_or(0)
            };
            let tasks: Vec<_> = hosts.iter().map(tasks).collect();
            if tasks.len() >= 2 && tasks.iter().all(|tasks| *tasks >= 5) { Ok(()) } else { Err(format!("{tasks:?}")) }
        });
        assert_eq!(having(&lan, 1..8, &model).len(), 2);
        assert!(sent(&lan) - before < 2.9, "{}", sent(&lan) - before);
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn the_second_disk_of_a_batch_alone_runs_all_of_it() {
        let mut lan = Lan::cluster(6, &["--allow", "command"]);
        let task = |name: &str| {
            let payload = json!({ "command": "wc -c", "stdin_blob": new_file(&lan, 0, name) });
            json!({ "task_type": "command", "payload": payload })
        };
        let tasks: Vec<_> = [task("a"), task("b")].into_iter().cycle().take(6).collect();
        let before = sent(&lan);
        lan.hosts.iter().for_each(|host| drop(host.run("rc-node policy pause")));
        let reply =
            lan.api(0).call("POST", "/v1/tasks", &json!(tasks).to_string(), PATIENCE).expect("an answer").json();
        let second = second_disk(&lan, &reply[0]);
        (0..6).filter(|host| *host != second).for_each(|host| lan.devices[host].kill());
        assert!(sent(&lan) - before < 2.3, "each file was copied once: {}", sent(&lan) - before);
        lan.devices[second].kill();
        lan.start(&[second]);
        lan.hosts[second].run("rc-node policy resume");
        for accepted in reply.as_array().expect("a list") {
            let result = lan.devices[second].result(accepted["task_id"].as_str().expect("an id"), PATIENCE);
            assert_eq!(result["result"]["stdout"], format!("{BYTES}\n"), "{result:#}");
        }
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_directory_is_whole_on_the_second_disk_and_an_edit_moves_little_of_it() {
        let mut lan = Lan::cluster(5, &["--allow", "command"]);
        lan.hosts[0].run(&format!("mkdir project; cd project; head -c {} /dev/urandom | split -b 400000", 3 * BYTES));
        lan.hosts.iter().for_each(|host| drop(host.run("rc-node policy pause")));
        let line = "submit command -p 'command=cat project/* | cksum' --in project";
        let (first, before) = (second_disk(&lan, &json(&lan, 0, line)), sent(&lan));
        let sum = lan.hosts[0].run("echo edited >> project/xab; cat project/* | cksum");
        let reply = json(&lan, 0, line);
        (0..5).filter(|host| *host != first).for_each(|host| lan.devices[host].kill());
        assert_eq!(second_disk(&lan, &reply), first);
        assert!(sent(&lan) - before < 1.5, "{} of 3", sent(&lan) - before);
        lan.hosts[first].run("rc-node policy resume");
        let result = lan.devices[first].result(reply["task_id"].as_str().expect("an id"), PATIENCE);
        assert_eq!(result["result"]["stdout"], format!("{sum}\n"), "{result:#}");
    }
}
