//! Devices with the program of an earlier release in one cluster with today's. `.ci/run upgrades` builds each release,
//! and runs these tests with `RC_OLD_NODE=DIRECTORY/rc-node-COMMIT`.

mod before_0_2;
mod before_0_4;
mod before_0_6;
mod only_0_2;
mod since_0_2;
mod since_0_3;
mod since_0_4;
mod since_0_5;
mod since_0_6;
mod topics;

use crate::cli::doctor::shows_version;
use crate::jobs::keys::submit_all;
use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::device::{Device, tested_program};
use rc_rig::wait::until;
use std::path::PathBuf;

/// The release that knows neither certificates nor schedules, and stores no long output.
const FIRST: &str = "0.1.0+fd43b88";
const TODAY: &str = env!("CARGO_PKG_VERSION");

/// The program of the release, and its version.
pub fn release() -> (PathBuf, String) {
    let program = std::env::var("RC_OLD_NODE").expect("RC_OLD_NODE names the program");
    let (_, commit) = program.rsplit_once("rc-node-").expect("its name ends with the commit");
    let version = match commit {
        "fd43b88" | "b447ad51" => format!("0.1.0+{commit}"),
        "89935ab1" => "0.2.0".to_owned(),
        "1293ec7d" => "0.3.0".to_owned(),
        "715e4114" => "0.4.0".to_owned(),
        "fa048e7d" => "0.5.0".to_owned(),
        "3e9177f3" => "0.6.0".to_owned(),
        _ => panic!("{commit} is not a release"),
    };
    (PathBuf::from(&program), version)
}

const COMMANDS: [&str; 2] = ["--allow", "command"];
/// The devices that are upgraded: one, for a mixed cluster; all at once, so that no old one can send again what a new
/// one has failed to read.
const UPGRADED: [&[&str]; 2] = [&["barn"], &NAMES];

fn old_cluster(flags: &[&str]) -> Trio {
    Trio::start_with(flags, |node| node.program = release().0)
}

/// Kills all nodes and starts them again, the named ones with today's program.
fn upgrade(trio: &mut Trio, names: &[&str]) {
    trio.nodes.iter_mut().for_each(Device::kill);
    for node in &mut trio.nodes {
        if names.contains(&node.name.as_str()) {
            node.program = tested_program();
        }
        node.start();
    }
    trio.complete();
}

/// Each device submits a task for each other one, which must complete.
fn all_work_for_all(trio: &Trio) {
    trio.complete();
    for from in &trio.nodes {
        for to in NAMES {
            let id = from.submit(&["echo", "-p", "message=hi", "--only-device", to]);
            assert_eq!(from.result(&id, PATIENCE)["result"]["message"], "hi", "{} for {to}", from.name);
        }
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_cluster_is_upgraded_device_by_device_and_then_certified() {
    let (old, version) = release();
    let today = Device::new("".as_ref(), "", &[]).program.clone();
    let mut trio = Trio::start_with(&[], |node| node.program.clone_from(&old));
    let ended = trio.nodes[0].submit(&["echo", "-p", "message=before", "--wait"]);
    let open = trio.nodes[1].submit(&["echo", "-p", "message=open", "--required-tags", "none"]);

    for at in 0..NAMES.len() - 1 {
        trio.nodes[at].kill();
        trio.nodes[at].program.clone_from(&today);
        trio.nodes[at].start();
        all_work_for_all(&trio);
        assert_eq!(trio.nodes[at].result(&ended, PATIENCE)["result"]["message"], "before");
        assert_eq!(trio.nodes[at].json(&["show", &open])["status"], "pending");
        for (other, name) in NAMES.iter().enumerate() {
            shows_version(&trio.nodes[0], name, if other <= at { TODAY } else { &version });
        }
        let said = trio.nodes[at].say(&["doctor"]);
        assert!(said.out.contains(&format!("{version} on ")), "{said:?}");
        if version == FIRST {
            let said = trio.nodes[at].say(&["peers", "certify"]);
            let is_named = NAMES[at + 1..].iter().any(|old| said.err.contains(old));
            assert!(said.code != 0 && is_named, "it names a device that is too old: {said:?}");
        }
    }

    let said = trio.nodes[0].say(&["peers", "certify", "--worker", "barn", "--without", "cellar"]);
    assert_eq!(said.code, 0, "{said:?}");
    for node in &trio.nodes {
        let left = if node.name == "cellar" { 1 } else { 2 };
        until("the old program is out", PATIENCE, || match node.sees() {
            seen if seen.len() == left => Ok(()),
            seen => Err(format!("{} sees {seen:?}", node.name)),
        });
    }

    assert_eq!(crate::membership::certified::membership(&trio.nodes[0], "barn"), "worker");

    // The device that was left out comes back with today's program and an invitation.
    let words = trio.nodes[0].say(&["invite", "--words"]).out;
    let peer = crate::trio::address(&trio.nodes[0]);
    let late = &mut trio.nodes[2];
    late.kill();
    late.program = today;
    assert_eq!(late.say(&["leave", "--force"]).code, 0);
    let said = late.say(&[&["join"], &words.split_whitespace().collect::<Vec<_>>()[..], &["--peer", &peer]].concat());
    assert_eq!(said.code, 0, "{said:?}");
    late.start();
    all_work_for_all(&trio);
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_reads_that_a_task_failed_because_its_device_left() {
    let (old, _) = release();
    let trio = Trio::start_with(&[], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let id = trio.nodes[0].submit(&["echo", "--only-device", "cellar", "--required-tags", "none"]);
    assert_eq!(trio.nodes[2].say(&["leave"]).code, 0);
    crate::membership::departures::fails_for_cellar(&trio.nodes[1], &id);
}

#[test]
#[ignore = "compares with a release"]
fn an_older_device_is_a_second_disk_for_a_large_file_and_has_one() {
    let (old, _) = release();
    let mut trio = Trio::start_with(&[], |node| {
        if node.name != "attic" {
            node.program.clone_from(&old);
        }
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    let submit = |at: usize| {
        let (file, text) = (here.path().join("payload"), at.to_string().repeat(2 << 20));
        std::fs::write(&file, format!("\"{text}\"")).expect("room");
        let payload = format!("@{}", file.display());
        let reply = trio.nodes[at].json(&["submit", "echo", "--payload", &payload, "--only-device", "attic"]);
        assert!(reply["acks"].as_u64() >= Some(2), "{reply:#}");
        let id = reply["task_id"].as_str().expect("an id").to_owned();
        assert_eq!(trio.nodes[at].result(&id, PATIENCE)["disks"], 2);
        (id, text)
    };
    let tasks = [submit(0), submit(1)];
    trio.nodes[0].kill();
    for (id, text) in tasks {
        assert!(trio.nodes[2].say(&["result", &id]).out.contains(&text));
    }
}

#[test]
#[ignore = "compares with a release"]
fn files_travel_to_an_older_device_and_back() {
    let (old, version) = release();
    let trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    let script = "mkdir in out; echo 1 > in/a; echo 2 > in/$(printf '\\351'); echo 0 > all
        rc-node map --only-device barn -j1 'cat {} >> all; sed -i s/^/x/ {}' in/a
        rc-node map --only-device barn --out out/ 'cp {} out/{#}' in/[!a]
        rc-node exec --only-device barn --in all --out sum -- sh -c 'wc -l < all > sum'
        cat all in/a out/* sum";
    let said = rc_rig::device::finish(crate::map::shell(&trio.nodes[0], here.path(), script), b"");
    assert_eq!((said.code, &*said.out), (0, "0\n1\nx1\n2\n2\n"), "{said:?}");
    assert_eq!(said.err.contains("barn runs an older version"), version.starts_with("0.1."), "{said:?}");
    // Today's command line with the older node, which knows no files inside tasks.
    let mut barn = Device::new("".as_ref(), "", &[]);
    barn.dir.clone_from(&trio.nodes[1].dir);
    let line = "rc-node exec --only-device attic --in all --out first -- sh -c 'head -n 1 all > first'; cat first";
    let said = crate::files::directories::shell(&barn, here.path(), line);
    assert_eq!((said.code, &*said.out), (0, "0\n"), "{said:?}");
}

#[test]
#[ignore = "compares with a release"]
fn films_pass_through_a_small_store_to_and_from_an_older_device() {
    let (old, _) = release();
    let trio = Trio::start_with(&["--allow", "command"], |node| match node.name.as_str() {
        "barn" => node.program.clone_from(&old),
        _ => node.flags.extend(["--blobs-max-bytes", "5MiB"].map(str::to_owned)),
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    let films = |to: &str| {
        format!(
            "for n in 1 2 3 4 5 6; do head -c 1M /dev/urandom > film
                rc-node exec --only-device {to} --in film --out sum --no-backup -- sh -c 'cksum film > sum'
                cksum film | cmp - sum
            done"
        )
    };
    for (from, to) in [(0, "barn"), (1, "cellar")] {
        let said = rc_rig::device::finish(crate::map::shell(&trio.nodes[from], here.path(), &films(to)), b"");
        assert_eq!(said.code, 0, "{said:?}");
    }
}

#[test]
#[ignore = "compares with a release"]
fn groups_of_files_work_with_an_older_node() {
    let (old, version) = release();
    let trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    let script = "rm -rf in; mkdir in; for n in $(seq 10 69); do echo $n > in/$n; done
        rc-node map 'cp {} {}.copy' in/1?; rc-node map -N 12 --only-device barn 'gzip -k {}' in/[23]?; ls in | wc -l";
    // Today's command line runs on both, except that the first release has no `keep_files`, which `map` needs.
    for node in &trio.nodes[..if version == FIRST { 1 } else { 2 }] {
        let said = rc_rig::device::finish(crate::map::shell(node, here.path(), script), b"");
        assert_eq!((said.code, said.out.trim()), (0, "90"), "{said:?}");
    }
    let script = "rc-node map -N 60 'cat {} | wc -l' in/??";
    let said = rc_rig::device::finish(crate::map::shell(&trio.nodes[0], here.path(), script), b"");
    assert_eq!((said.code, said.out.trim()), (0, "60"), "{said:?}");
}

#[test]
#[ignore = "compares with a release"]
fn long_output_of_an_older_device_is_whole_or_its_loss_is_explained() {
    let (old, version) = release();
    let trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let id = trio.nodes[0].submit(&["command", "-p", "command=seq 30000", "-p", "shell=true", "--only-device", "barn"]);
    trio.nodes[0].result(&id, PATIENCE);
    let said = trio.nodes[0].say(&["result", &id]);
    if version == FIRST {
        assert!(said.code == 1 && said.err.contains("older version") && !said.err.contains("MiB"), "{}", said.err);
    } else {
        assert!(said.code == 0 && said.out.ends_with("\n30000\n"), "{}", said.err);
    }
}

#[test]
#[ignore = "compares with a release"]
fn frequent_schedules_run_beside_older_devices() {
    let (old, _) = release();
    let trio = Trio::start_with(&[], |node| {
        if node.name != "attic" {
            node.program.clone_from(&old);
        }
    });
    // The new device is the last in line for a third of them.
    let names: Vec<_> = (0..12).map(|n| format!("s{n}")).collect();
    for name in &names {
        let said = trio.nodes[0].say(&["schedule", "add", name, "every 10s", "--type", "echo"]);
        assert_eq!(said.code, 0, "{said:?}");
    }
    for name in &names {
        until("it has run", PATIENCE, || match trio.nodes[0].json(&["schedule", "history", name]) {
            runs if runs[0].is_object() => Ok(()),
            runs => Err(format!("{name}: {runs}")),
        });
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_request_with_a_key_is_the_same_task_on_old_and_new_devices_and_after_the_upgrade() {
    let (old, version) = release();
    let mut trio = Trio::start_with(&[], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    shows_version(&trio.nodes[0], "barn", &version);
    let [by_new, by_old] = [(0, "new"), (1, "old")].map(|(at, prefix)| submit_all(&trio.nodes[at], prefix));
    assert_eq!(submit_all(&trio.nodes[1], "new"), by_new);
    assert_eq!(submit_all(&trio.nodes[0], "old"), by_old);

    trio.nodes[1].kill();
    trio.nodes[1].program = trio.nodes[0].program.clone();
    trio.nodes[1].start();
    shows_version(&trio.nodes[2], "barn", TODAY);
    assert_eq!([submit_all(&trio.nodes[2], "new"), submit_all(&trio.nodes[1], "old")], [by_new, by_old]);
    let fresh = trio.nodes[2].submit(&["echo", "--idempotency-key", "fresh"]);
    assert_eq!(trio.nodes[2].json(&["show", &fresh])["requirements"]["timeout_seconds"], 31_536_000.0);
}

#[test]
#[ignore = "compares with a release"]
fn an_older_device_reads_records_with_blobs_and_gets_tasks_with_large_data() {
    let (old, _) = release();
    let trio = Trio::start_with(&["--allow", "command", "--max-concurrent-tasks", "1"], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let (attic, here) = (&trio.nodes[0], tempfile::tempdir().expect("a temporary directory"));
    // The older device does not say how far it is, so the terminal has only its words.
    let line = "head -c 6000000 /dev/urandom > film; rc-node policy set upload.max=2MB
        rc-node exec --only-device barn --in film -- test -s film; rc-node policy set upload.max=20MB";
    let lines = crate::scheduler::placement::drawn(attic, here.path(), 100, line);
    assert!(lines.iter().any(|line| line.contains(" on barn")), "{lines:#?}");
    // The record of attic has a list of blobs and a limit when it gets to this change.
    assert_eq!(attic.say(&["policy", "set", "max_tasks=2"]).code, 0);
    until("the older device has read the record", PATIENCE, || {
        let peers = trio.nodes[1].json(&["peers"]);
        let is_new = |peer: &serde_json::Value| peer["name"] == "attic" && peer["max_concurrent_tasks"] == 2;
        peers.as_array().expect("a list").iter().any(is_new).then_some(()).ok_or_else(|| peers.to_string())
    });
    // The other devices stay busy, so the older one is worth its transfer however slow this machine is.
    let place = rc_rig::shell::Workplace::new(attic);
    place.ok("for n in 1 2 3 4 5 6; do head -c 6000000 /dev/urandom > part$n; done");
    // Releases before 0.2.0 do not set the variable.
    let line = "rc-node map 'case $RC_DEVICE in attic|cellar) sleep 600; esac; test -s {}' part?";
    let mut map = crate::map::jobs::start(&place, line);
    until("the older device has done a file", PATIENCE, || {
        let tasks = attic.json(&["ps", "--status", "completed"]);
        let is_its =
            |task: &serde_json::Value| task["device"] == "barn" && task["command"].to_string().contains("(part");
        tasks.as_array().expect("a list").iter().any(is_its).then_some(()).ok_or_else(|| attic.say(&["ps"]).out)
    });
    map.kill().and_then(|()| map.wait()).expect("a child");
}

#[test]
#[ignore = "compares with a release"]
fn older_devices_leave_a_schedule_with_a_directory_to_the_others() {
    no_first_run_is_refused("--in d -- cat d/x");
}

#[test]
#[ignore = "compares with a release"]
fn older_devices_leave_a_schedule_that_reserves_cores_to_the_others() {
    no_first_run_is_refused("--cores 0.1 -- echo 1");
}

/// `work` ends the line of `schedule add`, and prints 1.
fn no_first_run_is_refused(work: &str) {
    let (old, _) = release();
    let trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    // The old device is the first in line for a third of them.
    let script =
        &format!("mkdir d; echo 1 > d/x; for n in $(seq 9); do rc-node schedule add s$n 'every 10s' {work}; done");
    let said = rc_rig::device::finish(crate::map::shell(&trio.nodes[0], here.path(), script), b"");
    assert_eq!(said.code, 0, "{said:?}");
    for name in (1..=9).map(|n| format!("s{n}")) {
        let (first, _) = until("it has run", PATIENCE, || {
            let runs = trio.nodes[0].json(&["schedule", "history", &name]);
            runs.as_array().and_then(|runs| runs.last().cloned()).ok_or_else(|| format!("{name}: {runs}"))
        });
        let id = first["task_id"].as_str().unwrap_or_else(|| panic!("{name}: {first}"));
        assert_eq!(trio.nodes[0].result(id, PATIENCE)["stdout"], "1\n");
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_blob_reaches_old_and_new_devices_from_either() {
    let (old, _) = release();
    let trio = Trio::start_with(&[], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    for (source, bytes) in [(0, 3_000_000), (1, 3_000_001), (1, 1_000)] {
        let (text, path) = ("0123456789".chars().cycle().take(bytes).collect::<String>(), here.path().join("film"));
        std::fs::write(&path, &text).expect("room");
        let hash = trio.nodes[source].say(&["blob", "put", path.to_str().expect("UTF-8")]).out;
        std::thread::scope(|scope| {
            for node in &trio.nodes {
                scope.spawn(|| assert!(node.say(&["blob", "get", &hash[..64]]).out == text, "{}", node.name));
            }
        });
    }
}
