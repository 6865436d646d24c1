//! Files on links that are slow or fail: replies count only disks that have them, transfers go on where they were, and
//! tasks wait for data that is away.

use crate::faults::failure::attempts;
use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::{Family, Link};
use rc_rig::wait::until;
use serde_json::{Value, json};

const ATTIC: usize = 0;
const BARN: usize = 1;

/// A cluster that allows commands, in which each device has this many slots.
fn start(lan: &mut Lan, slots: usize) {
    lan.start_cluster(|_| {
        ["--allow", "command", "--max-concurrent-tasks", &slots.to_string()].map(String::from).into()
    });
}

fn slow(lan: &mut Lan, mbit: u32) {
    lan.net.shape(ATTIC, Link { mbit: Some(mbit), ..Link::default() });
}

/// Runs a line of `rc-node` and returns its JSON output.
fn json(lan: &Lan, host: usize, line: &str) -> Value {
    serde_json::from_str(&lan.hosts[host].run(&format!("rc-node {line} -o json"))).expect("JSON")
}

/// Submits `wc -c` for a new file of `attic`, to run on `barn` without a retry. No copy is made first.
fn count_bytes(lan: &Lan, bytes: usize) -> String {
    let flags = "--only-device barn --ack 1 --max-retries 0 --timeout 5s";
    let line = format!("rc-node submit command -p 'command=wc -c film' --in film {flags} -o id");
    lan.hosts[ATTIC].run(&format!("head -c {bytes} /dev/urandom > film; {line}"))
}

/// Waits until `barn` gives this explanation for a task.
fn until_detail(lan: &Lan, id: &str, detail: &str) {
    until(detail, PATIENCE, || {
        let shown = lan.devices[BARN].show(id)?;
        if shown["detail"].as_str().is_some_and(|text| text.contains(detail)) {
            Ok(())
        } else {
            Err(format!("{shown:#}"))
        }
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn cached_files_give_way_when_the_disk_is_short() {
    let mut lan = Lan::new(1, Family::Both);
    // A store leaves 256 MiB free, so there is room for two films.
    lan.hosts[ATTIC].limit_home(256 + 30);
    start(&mut lan, 1);
    for _ in 0..4 {
        assert_eq!(lan.hosts[ATTIC].run("head -c 10M /dev/urandom | rc-node exec -i -- wc -c"), "10485760");
    }
    let said = lan.hosts[ATTIC].say("head -c 40M /dev/urandom > /tmp/film; rc-node blob put /tmp/film");
    assert!(said.err.contains("the disk is nearly full") && said.err.contains("40.0 MiB are needed"), "{said:?}");
    assert!(json(&lan, ATTIC, "blob ls")["used"].as_u64() >= Some(10 << 20), "nothing was evicted in vain");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_reply_counts_only_the_disks_that_have_the_files() {
    let mut lan = Lan::new(2, Family::Both);
    // A store leaves 256 MiB free, so there is room for tasks and not for files.
    lan.hosts[BARN].limit_home(200);
    start(&mut lan, 1);
    let attic = &lan.hosts[ATTIC];
    // A smaller file would be inside its task.
    attic.run("head -c 40000 /dev/urandom > film");
    let blob = json(&lan, ATTIC, "blob put film")["blob"].clone();
    let payload = json!({ "argv": ["true"], "stdin_blob": blob });
    attic.write(
        "flow.json",
        json!({ "tasks": [{ "name": "a", "task_type": "command", "payload": payload }] }).to_string(),
    );
    attic.write("batch.json", json!(vec![json!({ "task_type": "command", "payload": payload }); 20]).to_string());
    attic.write("long.json", json!("x".repeat(100_000)).to_string());
    let lines = [
        "submit command -p command=true --in film",
        "submit echo --payload @long.json",
        "batch submit batch.json",
        "flow run flow.json",
    ];
    for line in lines {
        let reply = json(&lan, ATTIC, line);
        assert_eq!((&reply["acks"], &reply["ack_devices"]), (&json!(1), &json!(["attic"])), "{line}");
    }
    let line = "submit command -p 'command=cp /etc/passwd out' --out out --only-device attic --wait";
    let result = json(&lan, ATTIC, line);
    let shown = lan.devices[ATTIC].show(result["task_id"].as_str().expect("an id")).expect("it is there");
    assert_eq!((&result["disks"], &shown["disks"]), (&json!(1), &json!(1)), "{result:#}");

    // Nothing copies the files of such a task, whatever room there is.
    lan.hosts[BARN].limit_home(400);
    let task = json!({ "task_type": "command", "payload": payload, "keep_files": false });
    let reply = lan.api(ATTIC).call("POST", "/v1/tasks", &task.to_string(), PATIENCE).expect("an answer");
    assert_eq!(reply.json()["acks"], 1, "{reply:?}");

    // The reply waits for a slow copy.
    slow(&mut lan, 1);
    lan.hosts[ATTIC].run("head -c 700000 /dev/urandom > film");
    let blob = json(&lan, ATTIC, "blob put film")["blob"].clone();
    json(&lan, ATTIC, lines[0]);
    lan.devices[ATTIC].kill();
    lan.hosts[BARN].run(&format!("rc-node blob get {blob} -f copy"));
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_task_waits_for_data_that_is_away_and_fails_when_it_is_gone_for_good() {
        let mut lan = Lan::new(3, Family::Both);
        start(&mut lan, 1);
        slow(&mut lan, 4);
        let id = count_bytes(&lan, 20_000_000);
        until_detail(&lan, &id, "fetching its data");
        lan.net.link_down(ATTIC);
        let waits = "waits for its data, which no online device has; offline: attic";
        until_detail(&lan, &id, waits);
        for line in [format!("show {id}"), format!("explain {id}"), "ps".to_owned(), format!("wait {id} --timeout 1s")]
        {
            until(&line, PATIENCE, || {
                let said = lan.hosts[2].say(&format!("rc-node {line} 2>&1"));
                if said.out.contains(waits) { Ok(()) } else { Err(said.out) }
            });
        }
        assert_eq!(lan.hosts[BARN].run("rc-node exec --only-device barn -- echo free"), "free", "its only slot");
        lan.net.shape(ATTIC, Link::default());
        lan.net.link_up(ATTIC);
        let result = lan.devices[BARN].result(&id, PATIENCE);
        assert_eq!(
            (&result["result"]["stdout"], &result["attempt"]),
            (&json!("20000000 film\n"), &json!(1)),
            "{result:#}"
        );

        slow(&mut lan, 4);
        let id = count_bytes(&lan, 20_000_000);
        until_detail(&lan, &id, "fetching its data");
        lan.devices[ATTIC].kill();
        until_detail(&lan, &id, waits);
        lan.hosts[BARN].run("rc-node peers forget attic");
        let result = lan.devices[BARN].result(&id, PATIENCE);
        let message = result["error"]["message"].as_str().unwrap_or_default();
        assert!(result["status"] == "failed" && message.contains("no member of the cluster has blob"), "{result:#}");
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_map_does_not_crowd_the_heartbeats_off_a_slow_link() {
        let mut lan = Lan::new(3, Family::Both);
        start(&mut lan, 2);
        slow(&mut lan, 1);

        // The small files would fit into their tasks, and the large ones into the buffer of a socket.
        for (count, bytes) in [(120, 20_000), (30, 400_000)] {
            let attic = &lan.hosts[ATTIC];
            attic.run(&format!("rm -f *.in; for n in $(seq {count}); do head -c {bytes} /dev/urandom > $n.in; done"));
            let said = attic.say("rc-node map 'sleep 0.1; wc -c < {}' *.in");
            assert!(said.code == 0 && !said.err.contains("does not answer"), "{said:?}");
            assert_eq!(said.out.lines().count(), count);
        }
    }
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn every_transfer_goes_on_where_it_was_after_a_dropout() {
        const BYTES: u64 = 3_000_000;
        let mut lan = Lan::new(2, Family::Both);
        start(&mut lan, 2);
        let new = |name: &str| format!("head -c {BYTES} /dev/urandom > {name}");
        let hash = lan.hosts[BARN].run(&format!("{}; rc-node blob put read", new("read")));
        slow(&mut lan, 4);
        let (attic, before) = (&lan.hosts[ATTIC], lan.hosts[ATTIC].traffic());
        // From `attic` come an input and the copy of another one, to it a blob and the file of a result.
        let id = count_bytes(&lan, BYTES as usize);
        let copied = attic.run(&format!("{}; rc-node blob put copied", new("copied")));
        let submit = || {
            attic.run("rc-node submit command -p command=true --in copied --only-device attic");
            lan.hosts[BARN].run("rc-node blob ls -o json")
        };
        let lines = [
            format!("rc-node blob get {} -f read", &hash[..64]),
            format!("rc-node exec --only-device barn --max-retries 0 --out made -- sh -c '{}; echo done'", new("made")),
        ];
        let (stored, said) = std::thread::scope(|scope| {
            let submit = scope.spawn(submit);
            let running = lines.each_ref().map(|line| scope.spawn(|| attic.run(line)));
            until("the transfers are under way", PATIENCE, || {
                let now = attic.traffic();
                let least = (now.sent - before.sent).min(now.received - before.received);
                if least > BYTES { Ok(()) } else { Err(format!("{now:?}")) }
            });
            lan.net.link_down(ATTIC);
            until("the connection is given up", PATIENCE, || {
                let logs = lan.devices.iter().map(|device| device.log());
                logs.into_iter().try_for_each(|log| if log.contains("does not answer") { Ok(()) } else { Err(log) })
            });
            lan.net.link_up(ATTIC);
            (submit.join().expect("it succeeds"), running.map(|thread| thread.join().expect("it succeeds")))
        });
        assert!(stored.contains(&copied[..64]), "the reply came before the copy: {stored}");
        assert_eq!(said[1], "done");
        assert_eq!(attic.run("cat read made | wc -c"), (2 * BYTES).to_string());
        let result = lan.devices[ATTIC].result(&id, PATIENCE);
        assert_eq!(result["result"]["stdout"], format!("{BYTES} film\n"), "{result:#}");
        let shown = lan.devices[ATTIC].show(&id).expect("it is there");
        assert!(attempts(&shown).iter().all(|attempt| attempt["attempt"] == 1), "{shown:#}");
        // Starting again would take half as much again; headers and the groups under way take less.
        let now = attic.traffic();
        let bytes = [now.sent - before.sent, now.received - before.received];
        assert!(bytes.iter().all(|bytes| *bytes < 2 * BYTES * 14 / 10), "{bytes:?}");
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn small_tasks_and_heartbeats_pass_a_transfer_on_a_slow_link() {
        const BYTES: u64 = 6_000_000;
        let mut lan = Lan::new(2, Family::Both);
        start(&mut lan, 1);
        lan.net.shape(ATTIC, Link { delay_ms: 20, mbit: Some(4), ..Link::default() });
        let hash = lan.hosts[ATTIC].run(&format!("head -c {BYTES} /dev/urandom > film; rc-node blob put film"));
        let before = lan.hosts[BARN].traffic().received;
        let arrived = || lan.hosts[BARN].traffic().received - before;
        std::thread::scope(|scope| {
            scope.spawn(|| lan.hosts[BARN].run(&format!("rc-node blob get {} -f film", &hash[..64])));
            until(
                "the transfer is under way",
                PATIENCE,
                || if arrived() > 500_000 { Ok(()) } else { Err(String::new()) },
            );
            assert_eq!(lan.hosts[ATTIC].run("rc-node exec --only-device barn -- echo passed"), "passed");
            assert!(arrived() < BYTES, "the task has waited for the transfer");
        });
        for log in lan.devices.iter().map(|device| device.log()) {
            assert!(!log.contains("does not answer"), "{log}");
        }
    }
}
