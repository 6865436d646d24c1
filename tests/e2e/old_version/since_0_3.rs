//! The state that release 0.3.0 added to the data directories is still there after an upgrade, and works in a mixed
//! cluster.

use super::{COMMANDS, UPGRADED, old_cluster, release, upgrade};
use crate::map::jobs::counts;
use crate::map::trees::{EQUALS_LOOP, TREE, UPPER};
use crate::software::shared_software;
use crate::trio::{PATIENCE, Trio};
use crate::volumes;
use rc_rig::channel::TestChannel;
use rc_rig::device::Device;
use rc_rig::served::{SERVING, must};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use tempfile::TempDir;

/// Runs a script with the present program of a device, in a directory that outlasts the upgrade.
#[track_caller]
pub(super) fn run_in(dir: &TempDir, node: &Device, script: &str) -> String {
    Workplace::new(node).ok(&format!("cd {}; {script}", dir.path().display()))
}

/// The same for a script that ends with work for a paused device: exit code 7 says that it is accepted, and waits.
#[track_caller]
pub(super) fn queue_in(dir: &TempDir, node: &Device, script: &str) -> String {
    run_in(dir, node, &format!("{script} || test $? = 7"))
}

#[test]
#[ignore = "compares with a release"]
fn a_volume_keeps_its_files_its_snapshots_and_its_schedule() {
    let append = |node: &Device, line: &str| {
        Workplace::new(node).ok(&format!("rc-node exec --volume notes:data -- sh -c '{line}'"))
    };
    for names in UPGRADED {
        let mut trio = old_cluster(&SERVING);
        let barn = &trio.nodes[1];
        volumes::add_notes(barn, "one", &["--only-device", "barn"]);
        volumes::log_is(barn, "", "one");
        volumes::add_notes(barn, "two", &["--only-device", "barn"]);
        volumes::log_is(barn, "", "one end two");
        must(barn, &["serve", "rm", "notes"]);
        // Large enough to be stored in pieces.
        let sum = append(barn, "seq 2000000 >data/large; cksum data/large");
        Workplace::new(barn).ok("rc-node schedule add s @yearly --volume notes:data -- sh -c 'echo due >>data/log'");
        volumes::all_have_the_newest_snapshot(barn);
        let view = barn.get("/v1/volumes/notes").unwrap();
        let kept = view["snapshots"].as_array().unwrap().iter().find(|it| it["before_update"] == true).expect("one");
        upgrade(&mut trio, names);

        let [attic, barn] = [&trio.nodes[0], &trio.nodes[1]];
        volumes::log_is(barn, &format!("--snapshot {}", kept["number"]), "one end");
        assert!(!barn.json(&["schedule", "ls"]).to_string().contains("needs 0.3.0"), "it knows the mark");
        must(barn, &["schedule", "run", "s"]);
        volumes::log_is(attic, "", "one end two end due");

        for to in ["attic", "barn"] {
            until("the move", PATIENCE, || match barn.say(&["volume", "move", "notes", to]) {
                said if said.code == 0 => Ok(()),
                said => Err(said.err),
            });
            assert_eq!(append(barn, "echo $RC_DEVICE >>data/log; cksum data/large"), sum);
        }
        volumes::log_is(barn, "", "one end two end due attic barn");
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_cache_keeps_its_files() {
    let count = "rc-node exec --cache n:c --only-device barn -- sh -c 'echo >>c/f; wc -l <c/f'";
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        assert_eq!(Workplace::new(&trio.nodes[0]).ok(count), "1\n");
        upgrade(&mut trio, names);

        assert_eq!(Workplace::new(&trio.nodes[0]).ok(count), "2\n");
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_project_keeps_its_packages_and_needs_no_source() {
    let project = r#"
        mkdir src; /usr/bin/python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])' >.python-version
        echo 'project = { name = "own", version = "3", dependencies = ["pure"] }
              build-system = { requires = ["backend"], build-backend = "backend" }' >pyproject.toml
        echo 'import importlib.metadata as m, os, pure' >src/own.py
        echo 'def main(): print(m.version("own"), m.version("pure"), os.stat(pure.__file__).st_ino)' >>src/own.py"#;
    let exec = |flags: &str| format!("rc-node exec --project {flags} -- own");
    for names in UPGRADED {
        let mut channel = TestChannel::start();
        let mut trio = Trio::start_with(&[], |node| {
            shared_software::assign_part(node, &channel);
            node.program = release().0;
        });
        let dir = tempfile::tempdir().expect("a temporary directory");
        run_in(&dir, &trio.nodes[1], project);
        let installed = run_in(&dir, &trio.nodes[1], &exec("--only-device barn"));
        must(&trio.nodes[1], &["policy", "pause"]);
        let waiting = queue_in(&dir, &trio.nodes[1], &exec("--only-device barn --detach"));
        channel.stop();
        upgrade(&mut trio, names);

        let barn = &trio.nodes[1];
        must(barn, &["policy", "resume"]);
        assert_eq!(shared_software::output(barn, waiting.trim()), installed.trim());
        assert_eq!(run_in(&dir, barn, &exec("--only-device barn")), installed, "it is not installed again");
        assert!(run_in(&dir, barn, &exec("--only-device cellar")).starts_with("3 2.0 "));
    }
}

#[test]
#[ignore = "compares with a release"]
fn detached_maps_deliver_their_results_and_a_journal_is_resumed() {
    let map = |flags: &str| format!("rc-node map {flags} -r in --include '*.txt' --to out {UPPER}");
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        let [fetched, ended, waiting] = [(); 3].map(|()| tempfile::tempdir().expect("a temporary directory"));
        let start = |dir, flags| queue_in(dir, &trio.nodes[1], &format!("{TREE}; {}", map(flags)));
        start(&fetched, "--resume");
        start(&ended, "--detach --name ended");
        counts(&trio.nodes[1], "ended", &[("/completed", 6)]);
        must(&trio.nodes[2], &["policy", "pause"]);
        start(&waiting, "--detach --name waiting --only-device cellar");
        upgrade(&mut trio, names);

        must(&trio.nodes[2], &["policy", "resume"]);
        let barn = &trio.nodes[1];
        for (dir, name) in [(&ended, "ended"), (&waiting, "waiting")] {
            assert_eq!(run_in(dir, barn, &format!("rc-node attach {name}; {EQUALS_LOOP}")).lines().count(), 6);
        }
        let resume = format!("echo new >in/n.txt; {}; {EQUALS_LOOP}", map("--resume"));
        assert_eq!(run_in(&fetched, barn, &resume), "in/n.txt\n");
    }
}

#[test]
#[ignore = "compares with a release"]
fn an_agent_ends_its_job_and_its_schedule_does_only_what_is_new() {
    for names in UPGRADED {
        let share = tempfile::tempdir().expect("a temporary directory");
        let path = share.path().to_str().expect("UTF-8");
        let mut trio = Trio::start_with(&COMMANDS, |node| {
            node.program = release().0;
            if node.name == "barn" {
                node.flags.extend(["--allow", "read_files,write_files", "--allowed-path", path].map(String::from));
            }
        });
        let flags = format!("--only-device cellar -r barn:{path}/in --include '*.txt' --to barn:{path}/out {UPPER}");
        // The commands of root run as another user.
        run_in(&share, &trio.nodes[0], &format!("chmod 777 .; umask 0; {TREE}; rc-node map {flags}"));
        run_in(&share, &trio.nodes[0], &format!("rc-node schedule add nightly @yearly -- rc-node map {flags}"));
        must(&trio.nodes[2], &["policy", "pause"]);
        queue_in(&share, &trio.nodes[0], &format!("echo m >in/m.txt; rc-node map -d --resume --name open {flags}"));
        counts(&trio.nodes[0], "open", &[("/total", 7), ("/completed", 6)]);
        upgrade(&mut trio, names);

        let attic = &trio.nodes[0];
        must(&trio.nodes[2], &["policy", "resume"]);
        assert_eq!(run_in(&share, attic, &format!("rc-node attach open; {EQUALS_LOOP}")), "m.txt\n");

        run_in(&share, attic, "echo n >in/n.txt; rc-node schedule run nightly");
        counts(attic, "nightly", &[("/total", 8), ("/completed", 8)]);
        assert_eq!(run_in(&share, attic, &format!("rc-node attach nightly; {EQUALS_LOOP}")), "n.txt\n");
    }
}
