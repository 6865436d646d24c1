//! Volumes as users see them: what keeps their files, what waits for them, and what is said before files are lost.
//! `tests/lan/volumes.rs` has the databases.

pub(crate) mod restore;

use crate::trio::{NAMES, PATIENCE, Trio, device};
use rc_rig::device::Device;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::served::{SERVING, must};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::Value;
use std::path::PathBuf;
use tempfile::TempDir;

/// Adds the service `notes`. It writes `word` when it starts, and `end` only some time after it was told to stop.
fn add_notes(node: &Device, word: &str, flags: &[&str]) {
    let script = format!(
        "trap 'sleep 0.3; echo end >> data/log; exit' TERM; echo {word} >> data/log; while :; do sleep 0.1; done"
    );
    must(node, &[&["serve", "add", "notes", "--volume", "notes:data"], flags, &["--", "sh", "-c", &script]].concat());
}

fn notes_until(node: &Device, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let look = || {
        let view = node.get("/v1/volumes/notes")?;
        if holds(&view) { Ok(view) } else { Err(format!("{view:#}")) }
    };
    until(what, PATIENCE, look).0
}

fn home(node: &Device) -> usize {
    let view = notes_until(node, "it has a home", |view| view["status"] == "in_use" || view["status"] == "idle");
    NAMES.iter().position(|name| view["device"] == *name).expect("one of three")
}

/// Waits until the log in the volume has these words. `flags` are those of `volume get`.
fn log_is(node: &Device, flags: &str, words: &str) {
    until(words, PATIENCE, || {
        let said = Workplace::new(node).run(&format!("rc-node volume get notes saved {flags}; echo $(cat saved/log)"));
        if said.out.trim() == words { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

/// The directory of the only volume on this device.
fn own_directory(node: &Device) -> PathBuf {
    node.dir.join("volumes/files").read_dir().into_iter().flatten().flatten().next().expect("a volume").path()
}

fn all_have_the_newest_snapshot(node: &Device) {
    notes_until(node, "it is copied", |view| {
        view["snapshots"][0]["devices"].as_array().is_some_and(|it| it.len() == 3)
    });
}

/// Waits until a command prints these words.
fn says(node: &Device, args: &[&str], words: &str) {
    until(words, PATIENCE, || match node.say(args) {
        said if said.out.contains(words) || said.err.contains(words) => Ok(()),
        said => Err(format!("{said:?}")),
    });
}

fn alone() -> (Device, TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &SERVING);
    node.start();
    (node, dir)
}

#[test]
#[ignore = "takes long"]
fn a_restart_an_update_a_drain_a_move_and_leaving_keep_the_last_write() {
    let trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    add_notes(attic, "one", &[]);
    log_is(attic, "", "one");

    must(attic, &["serve", "restart", "notes"]);
    add_notes(attic, "two", &[]);
    log_is(attic, "", "one end one end two");
    let view = attic.get("/v1/volumes/notes").unwrap();
    let before =
        view["snapshots"].as_array().unwrap().iter().find(|it| it["before_update"] == true).expect("it is kept");
    log_is(attic, &format!("--snapshot {}", before["number"]), "one end one end");

    let first = home(attic);
    must(attic, &["peers", "drain", NAMES[first]]);
    log_is(attic, "", "one end one end two end two");
    assert_ne!(home(attic), first);
    must(attic, &["peers", "undrain", NAMES[first]]);

    until("the move", PATIENCE, || {
        Some(attic.say(&["volume", "move", "notes", NAMES[first]])).filter(|it| it.code == 0).ok_or_else(String::new)
    });
    assert_eq!(home(attic), first);
    log_is(attic, "", "one end one end two end two end two");

    must(&trio.nodes[first], &["leave"]);
    log_is(&trio.nodes[(first + 1) % 3], "", "one end one end two end two end two end two");
}

#[test]
#[ignore = "takes long"]
fn commands_wait_for_a_lost_device_until_a_move_is_forced_and_its_last_writes_are_reported() {
    let mut trio = Trio::start(&SERVING);
    let receiver = WebhookReceiver::start();
    must(&trio.nodes[0], &["notify", "add", &receiver.url()]);
    add_notes(&trio.nodes[0], "one", &["--checkpoint-every", "1h"]);
    log_is(&trio.nodes[0], "", "one");
    all_have_the_newest_snapshot(&trio.nodes[0]);

    let lost = home(&trio.nodes[0]);
    let other = (lost + 1) % 3;
    trio.nodes[lost].kill();
    std::fs::write(own_directory(&trio.nodes[lost]).join("log"), "one\nuncopied\n").unwrap();

    let node = &trio.nodes[other];
    says(node, &["serve", "ls"], &format!("the volume notes is on {}, which is offline", NAMES[lost]));
    says(node, &["doctor"], "the volume notes is not available");
    let waiting = must(node, &["exec", "--detach", "--volume", "notes:data", "--", "true"]);
    let waiting = waiting.lines().next().expect("an id");
    assert_eq!(node.json(&["show", waiting])["status"], "queued");
    says(node, &["show", waiting], "waits for the volume notes");
    Workplace::new(node).fails(&format!("rc-node volume move notes {}", NAMES[other]), "with --force");
    log_is(node, "", "one");
    must(node, &["volume", "move", "notes", NAMES[other], "--force"]);
    log_is(node, "", "one one");

    trio.nodes[lost].start();
    let node = &trio.nodes[other];
    let number = receiver.message("writes to the volume notes were set aside")["snapshot"].to_string();
    says(node, &["doctor"], &format!("rc-node volume get notes DIR --snapshot {number}"));
    log_is(node, &format!("--snapshot {number}"), "one uncopied");
    log_is(&trio.nodes[lost], "", "one one");

    must(node, &["volume", "rm", "notes", "--snapshot", &number]);
    assert!(!must(&trio.nodes[lost], &["volume", "ls"]).contains("set aside"));
}

#[test]
fn the_runs_of_a_schedule_share_a_volume_also_after_a_failover() {
    let mut trio = Trio::start(&SERVING);
    Workplace::new(&trio.nodes[0]).ok("rc-node schedule add count @yearly --volume notes:state --failover 2s -- \
         sh -c 'touch state/log; echo $(wc -l < state/log) >> state/log'");
    for words in ["0", "0 1"] {
        must(&trio.nodes[0], &["schedule", "run", "count"]);
        log_is(&trio.nodes[0], "", words);
        notes_until(&trio.nodes[0], "the run ends", |view| view["status"] == "idle");
    }

    let lost = home(&trio.nodes[0]);
    trio.nodes[lost].kill();
    let node = &trio.nodes[(lost + 1) % 3];
    until("a run", PATIENCE, || {
        Some(node.say(&["schedule", "run", "count"])).filter(|it| it.code == 0).ok_or_else(String::new)
    });
    log_is(node, "", "0 1 2");
    Workplace::new(node).fails("rc-node volume rm notes", "the schedule count uses the volume");
}

#[test]
#[ignore = "takes long"]
fn commands_take_turns_and_a_removed_volume_starts_empty() {
    let trio = Trio::start(&SERVING);
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("for n in 1 2 3 4 5 6; do
            rc-node exec --volume notes:data -- sh -c 'n=$(cat data/log || echo 0); sleep 0.1; echo $((n + 1)) > data/log' &
        done; wait");
    log_is(&trio.nodes[1], "", "6");

    must(&trio.nodes[1], &["volume", "rm", "notes"]);
    assert_eq!(trio.nodes[2].json(&["volume", "ls"]), Value::Array(Vec::new()));
    assert_eq!(place.ok("rc-node exec --volume notes:data -- ls -A data/"), "");
}

#[test]
#[ignore = "takes long"]
fn a_move_runs_no_command_twice_and_refuses_none() {
    let trio = Trio::start(&SERVING);
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("rc-node exec --only-device attic --volume notes:data -- true");
    for (name, code) in [("barn", 0), ("cellar", 3)] {
        let command = format!(
            "rc-node exec --volume notes:data -- sh -c 'echo {name} >> data/log; echo ran; sleep 1; exit {code}'"
        );
        place.ok(&format!("{command} | {{ read line; rc-node volume move notes {name}; cat; }}"));
    }
    log_is(&trio.nodes[0], "", "barn cellar");
}

#[test]
#[ignore = "takes long"]
fn a_directory_that_was_away_is_the_volume_again_or_is_set_aside() {
    let mut trio = Trio::start(&SERVING);
    add_notes(&trio.nodes[0], "one", &["--checkpoint-every", "1h"]);
    log_is(&trio.nodes[0], "", "one");
    let at = home(&trio.nodes[0]);
    let directory = own_directory(&trio.nodes[at]);
    let away = directory.with_extension("away");

    for is_forced in [false, true] {
        all_have_the_newest_snapshot(&trio.nodes[at]);
        trio.nodes[at].kill();
        std::fs::write(directory.join("log"), format!("{is_forced}\n")).unwrap();
        std::fs::rename(&directory, &away).unwrap();
        trio.nodes[at].start();
        trio.complete();

        let (node, place) = (&trio.nodes[at], Workplace::new(&trio.nodes[at]));
        assert!(place.ok("rc-node volume get notes saved 2>&1").contains("these are the files of snapshot"));
        place.fails("rc-node leave", "--force");
        if is_forced {
            must(node, &["volume", "move", "notes", NAMES[(at + 1) % 3], "--force"]);
        }
        std::fs::rename(&away, &directory).unwrap();
        log_is(node, "", if is_forced { "false one one" } else { "false one" });
    }
    let view = notes_until(&trio.nodes[at], "it is set aside", |view| view["snapshots"][0]["set_aside"] == true);
    log_is(&trio.nodes[at], &format!("--snapshot {}", view["snapshots"][0]["number"]), "true");
}

#[test]
#[ignore = "takes long"]
fn an_unchanged_volume_writes_nothing() {
    let trio = Trio::start(&SERVING);
    add_notes(&trio.nodes[0], "one", &["--checkpoint-every", "1s"]);
    log_is(&trio.nodes[0], "", "one");
    all_have_the_newest_snapshot(&trio.nodes[0]);

    let files = || {
        let list =
            |node: &Device| format!("find -L '{0}/volumes' '{0}/blobs' -printf '%p %C@\n'\n", node.dir.display());
        Workplace::new(&trio.nodes[0]).ok(&trio.nodes.iter().map(list).collect::<String>())
    };
    until("three intervals without a write", PATIENCE, || {
        let before = files();
        std::thread::sleep(std::time::Duration::from_secs(3));
        Some(files()).filter(|after| *after != before).map_or(Ok(()), |after| Err(format!("{before}\n{after}")))
    });
}

#[test]
#[ignore = "takes long"]
fn users_hear_of_files_that_would_be_lost() {
    let (node, _dir) = alone();
    let place = Workplace::new(&node);
    place.ok("rc-node serve add tidy -- sh -c 'mkdir __pycache__; touch __pycache__/a a.log; sleep 1d'");
    for (verb, app) in [("rm", "one"), ("restart", "two")] {
        place.ok(&format!("rc-node serve add {app} -- sh -c 'echo row > {app}.db; sleep 1d'"));
        let written = format!("it has written {app}.db");
        says(&node, &["serve", "ls"], &written);
        says(&node, &["serve", "show", app], &written);
        assert!(must(&node, &["serve", verb, app]).contains("--volume NAME:DIR"), "{verb}");
    }
    assert!(!must(&node, &["serve", "restart", "tidy"]).contains("--volume"));
    assert!(place.ok("rc-node schedule add s @daily --checkpoint state -- true 2>&1").contains("--volume NAME:DIR"));

    place.ok("rc-node exec --volume notes:data -- touch data/file");
    says(&node, &["doctor"], "the volume notes has no recent second copy");
    assert!(place.ok("rc-node exec --volume note:data -- true 2>&1").contains("there is one named notes"));

    add_notes(&node, "one", &[]);
    let waiting = place.ok("rc-node exec --detach --volume notes:data -- true");
    says(&node, &["show", waiting.trim()], "the volume is in use by the service notes");
    assert!(place.ok("rc-node serve add notes -- sleep 1d 2>&1").contains("no longer get the volume notes"));
}

#[test]
fn what_cannot_work_is_refused_with_its_cause() {
    let (node, _dir) = alone();
    let place = Workplace::new(&node);
    place.ok("mkdir data; touch data/x; rc-node exec --volume notes:data -- touch data/y");
    for (line, cause) in [
        ("exec --volume notes -- true", "NAME:DIR"),
        ("exec --volume notes:data --in data -- true", "overlaps"),
        ("exec --volume notes:data --out data/x -- true", "volume get"),
        ("exec --volume notes:data --speculative --idempotent -- true", "one command at a time"),
        ("exec --failover 1m -- true", "--volume"),
        ("serve add a --volume notes:data --replicas 2 -- true", "volume"),
        ("map --volume notes:data 'cat {}' data/x", "one command at a time"),
        ("volume get note saved", r#"did you mean "notes"?"#),
        ("volume get notes data", "empty"),
        ("volume get notes saved --snapshot 99", "no snapshot 99"),
        ("volume move notes nowhere", "nowhere"),
        ("volume rm notes --snapshot 1", "that was set aside"),
    ] {
        place.fails(&format!("rc-node {line}"), cause);
    }
    assert_eq!(place.ok("rc-node exec --volume notes:data -- ls data/"), "y\n");
}

#[test]
fn a_guest_neither_reads_nor_stores_a_volume() {
    let (_dir, attic, guest) = with_guest();
    Workplace::new(&attic).ok("rc-node exec --volume notes:data -- sh -c 'echo private | rev > data/log'");

    let place = Workplace::new(&guest);
    for line in ["exec --volume notes:data -- cat data/log", "volume ls", "volume get notes saved", "volume rm notes"] {
        place.fails(&format!("rc-node {line}"), "guest");
    }
    place.fails("rc-node exec --snapshot notes:data -- cat data/log", "guest");
    place.fails("rc-node volume restore notes --snapshot 1", "guest");
    Workplace::new(&attic).ok("rc-node serve add reader --only-device attic --volume notes:data -- sleep 999");
    place.fails("rc-node serve exec reader -- cat data/log", "guest");
    Workplace::new(&attic).ok("rc-node serve rm reader");

    let blob = attic.get("/v1/volumes/notes").unwrap()["snapshots"][0]["blob"].as_str().unwrap().to_owned();
    assert_eq!(place.run(&format!("rc-node blob get {blob} -f saved")).code, 3);
    // A node does not find an escaped field when it lists the blobs of a payload.
    for field in ["blob", "bl\\u006fb"] {
        let payload = format!(r#"{{"command":"cat v/log","in":[{{"path":"v","directory":true,"{field}":"{blob}"}}]}}"#);
        let line = format!("rc-node submit command --wait --payload '{payload}'");
        assert_eq!(Workplace::new(&attic).ok(&line).trim(), "etavirp");
        Workplace::new(&attic).fails(&format!("{line} --idempotency-key '{}'", field.len()), "snapshot of a volume");
        place.fails(&line, if field == "blob" { "blob" } else { "snapshot of a volume" });
    }
    assert!(!must(&guest, &["blob", "ls", "--all", "-o", "json"]).contains(&blob));
    Workplace::new(&attic).fails("rc-node volume move notes guest", "stores no volumes");
    assert!(!guest.dir.join("volumes").exists());
    assert_ne!(place.run(&format!("grep -r etavirp '{}'", guest.dir.display())).code, 0);
}

/// A member and a guest.
fn with_guest() -> (tempfile::TempDir, Device, Device) {
    let (attic, dir) = alone();
    must(&attic, &["peers", "certify"]);
    let mut guest = device(&dir, "guest", &SERVING);
    guest.join(attic.say(&["invite", "--role", "submit-only"]).out.trim());
    guest.start();
    until("they meet", PATIENCE, || {
        (attic.sees().len() == 2 && guest.sees().len() == 2).then_some(()).ok_or_else(String::new)
    });
    (dir, attic, guest)
}

mod slow {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    #[ignore = "needs Python"]
    fn files_arrive_as_they_were_at_every_sandbox_level() {
        const FILL: &str = "cd data; mkdir -p empty .git/a; chmod 700 .git; seq 200000 > large; : > none; echo x > .gitignore; \
        echo x > x; ln large hard; ln -s /etc/passwd out; chmod 640 x; touch -d 2001-02-03 x";
        const DESCRIBE: &str = r#"cd data; find . -mindepth 1 ! -type d -printf "%p %M %n %l\n" -o -printf "%p %M\n" | sort; cksum large; date -r x"#;
        rc_rig::needs!(Python);
        let mut levels = 0..;
        let trio =
            Trio::start_with(&SERVING, |node| node.prefix = rc_rig::sandbox_level::at_level(levels.next().unwrap()));
        let place = Workplace::new(&trio.nodes[2]);
        let expected = place.ok(&format!("mkdir data; ({FILL}); ({DESCRIBE}); rm -r data"));

        place.ok(&format!("rc-node exec --volume notes:data -- sh -c 'umask 022; {FILL}'"));
        for name in NAMES {
            place.ok(&format!("rc-node volume move notes {name}"));
            assert_eq!(
                place.ok(&format!("rc-node exec --volume notes:data -- sh -c '{DESCRIBE}'")),
                expected,
                "{name}"
            );
            place.ok("rc-node exec --volume notes:a/b -- sh -c 'mkdir a/b/new; rmdir a/b/new'");
        }
        assert_eq!(place.ok(&format!("rc-node volume get notes data; {DESCRIBE}")), expected);

        place.ok("rc-node exec --volume notes:data -- touch data/later; rc-node volume put notes data");
        assert_eq!(place.ok(&format!("rc-node exec --volume notes:data -- sh -c '{DESCRIBE}'")), expected);

        for name in NAMES {
            let replace = format!("rm -rf state; mkdir state; echo {name} > state/new");
            place.ok(&format!(
                "rc-node volume move notes {name}; rc-node exec --volume notes:state -- sh -c '{replace}'"
            ));
            assert_eq!(
                place.ok("rc-node exec --volume notes:state -- grep -r . state/"),
                format!("state/new:{name}\n")
            );
        }
    }
}
