//! A laptop leaves the house, works on, and returns: it overrules nothing that the other devices did meanwhile.

use crate::testbed::lan::{Lan, PATIENCE};
use rc_rig::wait::until;
use serde_json::Value;

/// The hosts `attic`, `barn` and `cellar`.
const LAPTOP: usize = 0;
const NAS: usize = 1;
const PI: usize = 2;
const FLAGS: [&str; 2] = ["--allow", "command,serve"];

/// Takes the notifications that its host sends, and appends them to the file `told`.
const RECEIVER: &str = r#"
import http.server, os
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("told", "ab") as told: told.write(self.rfile.read(int(self.headers["content-length"])) + b"\n")
        self.send_response(204)
        self.end_headers()
server = http.server.socketserver.TCPServer(("127.0.0.1", 8099), Hook)
os.closerange(0, 3)
if os.fork() == 0:
    Hook.log_message = lambda *_: None
    server.serve_forever()
"#;

fn leave(lan: &Lan) {
    lan.net.link_down(LAPTOP);
    lan.see_each_other(&[LAPTOP], PATIENCE);
    lan.see_each_other(&[NAS, PI], PATIENCE);
}

fn come_back(lan: &Lan) {
    lan.net.link_up(LAPTOP);
    lan.all_see_all();
}

fn rows(lan: &Lan, host: usize, args: &[&str]) -> Vec<Value> {
    lan.devices[host].json(args).as_array().cloned().expect("a list")
}

/// Waits until a shell line succeeds on a host.
fn wait_for(lan: &Lan, host: usize, line: &str) {
    until(line, PATIENCE, || {
        let said = lan.hosts[host].say(line);
        if said.code == 0 { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

/// Waits until a host has a text on its disk. A list would ask the other devices.
fn wait_until_stored(lan: &Lan, host: usize, text: &str) {
    wait_for(lan, host, &format!("grep -raq {text} .local/share/rc-node"));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn the_last_of_six_devices_knows_every_schedule() {
    let mut lan = Lan::cluster(6, &FLAGS);
    for number in 0..12 {
        lan.hosts[number % 5].run(&format!("rc-node schedule add s{number} @daily -- echo number-{number}-"));
    }
    for number in 0..12 {
        wait_until_stored(&lan, 5, &format!("number-{number}-"));
    }

    lan.devices[..5].iter_mut().for_each(|device| device.kill());
    assert_eq!(rows(&lan, 5, &["schedule", "ls"]).len(), 12);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn the_attempt_that_is_ahead_goes_on_after_a_gap_in_the_wifi() {
    let mut lan = Lan::new(3, crate::testbed::net::Family::Both);
    // With such speeds, the first attempt is ahead however long the gap takes.
    let speed = |name: &str| if name == "cellar" { "--speed=1000" } else { "--speed=10" };
    lan.start_cluster(|name| vec!["--allow=command".to_owned(), speed(name).to_owned()]);
    let sleep = format!("sleep 900.{}", std::process::id());
    let until_processes = |count: usize| {
        until(&format!("{count} attempts run"), PATIENCE, || {
            let pids = lan.hosts[LAPTOP].run_as_root(&format!("pgrep -fx '{sleep}' || true"));
            if pids.lines().count() == count { Ok(pids) } else { Err(pids) }
        })
        .0
    };

    lan.hosts[LAPTOP].run("rc-node policy pause; rc-node peers pause barn");
    let id = lan.hosts[LAPTOP].run(&format!("rc-node exec --detach -- sh -c '{sleep} & wait; echo $RC_DEVICE'"));
    let first = until_processes(1);
    lan.hosts[LAPTOP].run("rc-node peers resume barn");

    lan.net.link_down(PI);
    until_processes(2);
    lan.net.link_up(PI);
    assert_eq!(until_processes(1), first);

    lan.hosts[LAPTOP].run_as_root(&format!("kill {first}"));
    let said = lan.hosts[LAPTOP].say(&format!("rc-node attach {id}"));
    assert_eq!(said.out, "cellar\n", "{said:?}");
    assert!(said.err.contains("attempt on barn") && !said.err.contains("attempt on cellar"), "{said:?}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn runs_of_a_schedule_complete_and_go_on_whatever_the_laptop_has_seen() {
        let lan = Lan::cluster(3, &FLAGS);
        for (name, line) in [("short", "true"), ("long", "sleep 300")] {
            lan.hosts[LAPTOP].run(&format!("rc-node schedule add {name} 'every 10s' --only-device barn -- {line}"));
        }
        let runs = |name: &str, status: &str| {
            let mut runs = rows(&lan, NAS, &["schedule", "history", name]);
            runs.retain(|run| run["status"] == status);
            Vec::from_iter(runs.iter().map(|run| run["task_id"].as_str().expect("an id").to_owned()))
        };

        leave(&lan);
        let (done, _) = until("four runs", PATIENCE, || {
            Some(runs("short", "completed")).filter(|it| it.len() > 3).ok_or_else(String::new)
        });
        let going = runs("long", "running");
        come_back(&lan);

        until("two more", PATIENCE, || {
            (runs("short", "completed").len() > done.len() + 1).then_some(()).ok_or_else(String::new)
        });
        for (host, id) in [LAPTOP, NAS].into_iter().flat_map(|host| done.iter().map(move |id| (host, id))) {
            assert_eq!(lan.devices[host].show(id).unwrap()["status"], "completed");
        }
        assert_eq!((going.len(), runs("long", "running")), (1, going));
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_failure_on_the_laptop_replaces_no_success_and_stops_no_attempt() {
        let lan = Lan::cluster(3, &FLAGS);
        lan.hosts[LAPTOP].hide("sleep");
        lan.hosts[LAPTOP].run("rc-node policy pause");
        let submit = |seconds| {
            let id = lan.hosts[NAS].run(&format!(
                "rc-node exec --detach --max-retries 0 -- sh -c 'test -x /usr/bin/sleep || exit 9; sleep {seconds}'"
            ));
            wait_for(&lan, LAPTOP, &format!("rc-node show {id} | grep running"));
            id
        };
        let tasks = [submit(20), submit(100)];

        leave(&lan);
        lan.hosts[LAPTOP].run("rc-node policy resume");
        for id in &tasks {
            assert_eq!(lan.devices[LAPTOP].result(id, PATIENCE)["status"], "failed");
        }
        come_back(&lan);

        for (host, id) in [LAPTOP, NAS].into_iter().flat_map(|host| tasks.iter().map(move |id| (host, id))) {
            wait_for(&lan, host, &format!("rc-node wait {id}"));
        }
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_laptop_that_hears_nobody_reports_only_its_own_failures() {
        rc_rig::needs!(Python);
        let lan = Lan::cluster(3, &FLAGS);
        let laptop = &lan.hosts[LAPTOP];
        laptop.write("receiver.py", RECEIVER);
        laptop.run(
            "python3 receiver.py && touch ~/told && rc-node notify add http://127.0.0.1:8099/ && rc-node policy pause",
        );
        laptop.hide("sleep");
        let line = "sh -c 'test -x /usr/bin/sleep || exit 9; sleep 600'";
        let task = lan.hosts[NAS].run(&format!("rc-node exec --detach --name theirs --max-retries 0 -- {line}"));
        lan.hosts[NAS].run(&format!("rc-node serve add theirs -- {line}"));
        lan.hosts[NAS].run("rc-node schedule add theirs 'every 10s' --late 5s --only-device barn -- true");
        wait_for(&lan, LAPTOP, &format!("rc-node show {task} | grep running"));

        leave(&lan);
        laptop.run("rc-node policy resume");
        assert_eq!(lan.devices[LAPTOP].result(&task, PATIENCE)["status"], "failed");
        wait_for(&lan, LAPTOP, "rc-node serve ls | grep failing");
        laptop.say("rc-node exec --name mine --max-retries 0 -- false");

        wait_for(&lan, LAPTOP, "grep 'mine failed' told");
        let told = laptop.run("cat told");
        assert!(!told.contains("theirs"), "{told}");
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn removed_entries_stay_removed_after_their_records_are_forgotten() {
        let mut lan = Lan::cluster(3, &[&FLAGS[..], &["--keep-tasks", "1"]].concat());
        lan.hosts[LAPTOP].write("flow.json", r#"{"tasks":{"a":{"task_type":"echo"}}}"#);
        lan.hosts[LAPTOP].run(
        "rc-node serve add gone -- sleep 1d && rc-node schedule add gone @daily -- true && rc-node template add gone flow.json",
    );
        wait_until_stored(&lan, PI, "flow_template");
        lan.devices[PI].kill();
        lan.hosts[LAPTOP].run("rc-node serve rm gone && rc-node schedule rm gone && rc-node template rm gone");

        // A device remembers what it has purged in its last 64 starts.
        for _ in 0..68 {
            lan.devices[LAPTOP].kill();
            lan.devices[LAPTOP].start();
            lan.devices[LAPTOP].submit(&["echo", "-p", "message=x", "--ack", "1"]);
        }
        wait_for(&lan, LAPTOP, "test $(rc-node ps -o id | wc -l) -le 2");
        lan.start(&[PI]);
        lan.all_see_all();

        for (host, kind) in
            [LAPTOP, PI].into_iter().flat_map(|host| ["serve", "schedule", "template"].map(|kind| (host, kind)))
        {
            assert_eq!(rows(&lan, host, &[kind, "ls"]), [] as [Value; 0], "{kind}");
        }
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_change_on_the_laptop_changes_only_what_it_names() {
        let lan = Lan::cluster(3, &FLAGS);
        let store = |word: &str| {
            lan.hosts[NAS].run(&format!(
            "echo value-{word} | rc-node secret set T --force --for attic,barn && rc-node serve add s -- sh -c 'sleep 1d # {word}' \
             && rc-node schedule add s @daily -- echo {word}"
        ))
        };
        lan.hosts[NAS].run("rc-node serve add gone -- sleep 1d && rc-node schedule add gone @daily -- true");
        store("first");

        leave(&lan);
        store("second");
        lan.hosts[NAS].run("rc-node serve rm gone && rc-node schedule rm gone");
        lan.hosts[LAPTOP].run(
            "rc-node secret share T --force --for cellar && rc-node serve restart -d s && rc-node serve scale -d s 2 \
         && rc-node schedule pause s && rc-node serve restart -d gone && rc-node schedule pause gone",
        );
        come_back(&lan);

        wait_for(&lan, NAS, "rc-node secret ls | grep cellar");
        assert_eq!(
            lan.hosts[NAS].run("rc-node exec --only-device cellar --secret T -- sh -c 'echo $T | cut -c7-'"),
            "second"
        );
        for host in [LAPTOP, NAS, PI] {
            let ([service], [schedule]) =
                (&rows(&lan, host, &["serve", "ls"])[..], &rows(&lan, host, &["schedule", "ls"])[..])
            else {
                panic!("a removed entry is back");
            };
            assert!(service["command"].to_string().contains("second") && service["replicas"] == 2, "{service}");
            assert!(schedule["runs"] == "echo second" && schedule["paused"] == true, "{schedule}");
        }
        // The devices arrive at one version with both changes.
        until("one version and one removal", PATIENCE, || {
            let open = lan.devices[NAS].get("/v1/tasks?open_of=task_schedule")?;
            (open.as_array().map(Vec::len) == Some(2)).then_some(()).ok_or(open.to_string())
        });
        until("two replicas of the second command, and no other", PATIENCE, || {
            let view = lan.devices[NAS].get("/v1/services/s")?;
            let is_new = |replica: &Value| replica["state"] == "ready" && replica["revision"] == view["revision"];
            let is_done = view["tasks"].as_array().is_some_and(|all| all.len() == 2 && all.iter().all(is_new));
            is_done.then_some(()).ok_or(view.to_string())
        });
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn healthy_replicas_stay_where_they_are() {
        let lan = Lan::cluster(3, &FLAGS);
        lan.hosts[LAPTOP].run("rc-node policy pause");
        for name in ["a", "b", "c"] {
            lan.hosts[NAS].run(&format!("rc-node serve add {name} -- sleep 1d"));
        }
        lan.hosts[LAPTOP].run("rc-node policy resume");
        let places = |host| {
            let replicas = rows(&lan, host, &["serve", "ls"]).into_iter().map(|service| service["tasks"].clone());
            Vec::from_iter(replicas.map(|all| (all[0]["device"].clone(), all[0]["state"].clone())))
        };
        let before = places(NAS);

        leave(&lan);
        wait_for(&lan, LAPTOP, "test $(rc-node serve ls | grep -c attic) = 3");
        come_back(&lan);

        for host in [LAPTOP, NAS] {
            until("the laptop yields", PATIENCE, || {
                (places(host) == before).then_some(()).ok_or(format!("{:?}", places(host)))
            });
        }
    }
}
