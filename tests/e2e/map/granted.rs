//! `DEVICE:/path`: `map`, `exec` and schedules with the files of another device. `barn` is the NAS.

use crate::map::jobs::{FORGETFUL, counts, push_out_ended_tasks, start};
use crate::map::trees::{EQUALS_LOOP, TREE, UPPER};
use crate::trio::{PATIENCE, Trio};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;

const WRITES: &str = "command,read_files,write_files";

/// A cluster in which `barn` grants the directory `share`, but not `private` beside it.
struct NasCluster {
    trio: Trio,
    share: String,
    _dir: TempDir,
}

impl NasCluster {
    fn start(allowed: &str, more: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for path in ["", "share", "private"].map(|name| dir.path().join(name)) {
            fs::create_dir_all(&path).expect("room");
            // The commands of root run as another user.
            fs::set_permissions(path, fs::Permissions::from_mode(0o777)).expect("it is ours");
        }
        let share = dir.path().join("share").display().to_string();
        let trio = Trio::start_with(more, |node| {
            let flags = match &node.name[..] {
                "barn" => vec!["--allow", allowed, "--allowed-path", &share],
                "cellar" => vec!["--allow", "command"],
                _ => Vec::new(),
            };
            node.flags.extend(flags.into_iter().map(String::from));
        });
        Self { trio, share, _dir: dir }
    }

    /// The same with a NAS whose sandbox has at most this level.
    #[cfg(target_os = "linux")]
    fn at_level(allowed: &str, level: u8) -> Self {
        rc_rig::needs!(Python);
        let mut nas = Self::start(allowed, &[]);
        let barn = &mut nas.trio.nodes[1];
        barn.kill();
        barn.prefix = rc_rig::sandbox_level::at_level(level);
        barn.start();
        barn.prefix.clear();
        assert!(barn.sandbox_level() <= level);
        nas.trio.complete();
        nas
    }

    fn laptop(&self) -> Workplace<'_> {
        Workplace::new(&self.trio.nodes[0])
    }

    /// Runs a script in the granted directory.
    #[track_caller]
    fn on_nas(&self, script: &str) -> String {
        self.laptop().ok(&format!("cd {}; umask 0; {script}", self.share))
    }

    /// The flags for [`TREE`].
    fn tree_flags(&self) -> String {
        format!("-r barn:{0}/in --include '*.txt' --to barn:{0}/out", self.share)
    }
}

#[test]
fn the_results_on_the_nas_equal_a_local_loop_and_a_schedule_does_what_is_new() {
    let nas = NasCluster::start(WRITES, &[]);
    let laptop = nas.laptop();
    nas.on_nas(TREE);
    let map = format!("rc-node map {} {UPPER}", nas.tree_flags());

    assert_eq!(laptop.ok(&map).lines().count(), 6);
    nas.on_nas(EQUALS_LOOP);
    assert_eq!(laptop.ok("ls"), "");

    nas.on_nas("echo other >in/a/x.txt; mkdir in/c; echo new >in/c/n.txt");
    laptop.ok(&format!("rc-node schedule add nightly @daily -- {map}; rc-node schedule run nightly"));
    counts(&nas.trio.nodes[2], "nightly", &[("/total", 7), ("/completed", 7)]);
    assert_eq!(laptop.ok("rc-node attach nightly | sort"), "a/x.txt\nc/n.txt\n");
    nas.on_nas(EQUALS_LOOP);
    laptop.fails("rc-node schedule add local @daily -- rc-node map -r . cat", "DEVICE:/path");
}

#[test]
fn inputs_of_the_laptop_and_of_the_nas_go_to_each_command() {
    let nas = NasCluster::start(WRITES, &[]);
    let (laptop, share) = (nas.laptop(), &nas.share);
    nas.on_nas("mkdir in tools; echo 6 >in/a; echo 4 >tools/t; echo 5 >model");
    laptop.ok("mkdir lib; echo 1 >input; echo 2 >lib/l; echo 3 >table");

    let flags = format!("--stdin input --in lib --data table --in barn:{share}/tools --data barn:{share}/model");
    let printed = laptop.ok(&format!("rc-node map -r barn:{share}/in {flags} 'cat - lib/l table tools/t model {{}}'"));
    assert_eq!(printed, "1\n2\n3\n4\n5\n6\n");
}

#[test]
#[ignore = "takes long"]
fn a_killed_nas_leaves_no_drafts_and_appends_each_line_once() {
    let mut nas = NasCluster::start(WRITES, &[]);
    nas.on_nas("echo sleep 8 >1; echo true | tee 2 3");
    // The results of the later files wait for that of the first.
    nas.laptop().ok(&format!("rc-node map -d -k --name night -r barn:{} '. ./{{}}; echo {{}} >>log'", nas.share));
    let has_draft = || Some(nas.on_nas("ls -A")).filter(|names| names.contains(".part")).ok_or_else(String::new);
    until("a draft", PATIENCE, has_draft);

    nas.trio.nodes[1].kill();
    nas.trio.nodes[1].start();
    counts(&nas.trio.nodes[2], "night", &[("/total", 3), ("/completed", 3)]);
    assert_eq!(nas.on_nas("ls -A; cat log"), "1\n2\n3\nlog\n1\n2\n3\n");
}

#[test]
#[ignore = "takes long"]
fn any_device_cancels_and_retries_a_map_of_the_nas() {
    let nas = NasCluster::start(WRITES, &[]);
    let laptop = nas.laptop();
    nas.on_nas("echo true >a; echo sleep 600 >b; echo false >c");
    let mut map =
        start(&laptop, &format!("rc-node map --name night -j 1 -r barn:{} --include ? '. ./{{}}'", nas.share));
    counts(&nas.trio.nodes[2], "night", &[("/completed", 1), ("/by_status/running", 1)]);

    nas.trio.nodes[2].json(&["batch", "cancel", "night"]);
    assert!(!map.wait().expect("a child").success());
    counts(&nas.trio.nodes[2], "night", &[("/completed", 1), ("/cancelled", 2)]);

    nas.on_nas("echo true >b");
    nas.trio.nodes[2].json(&["batch", "retry-failed", "--cancelled", "night"]);
    counts(&nas.trio.nodes[2], "night", &[("/completed", 2), ("/failed", 1)]);
    assert_eq!(laptop.run("rc-node attach night").code, 1);

    nas.on_nas("echo true >c");
    nas.trio.nodes[2].json(&["batch", "retry-failed", "night"]);
    counts(&nas.trio.nodes[2], "night", &[("/completed", 3), ("/failed", 0)]);
}

#[test]
fn exec_takes_files_of_the_nas_unless_a_directory_here_has_that_name() {
    let nas = NasCluster::start("command,read_files", &[]);
    let (laptop, share) = (nas.laptop(), &nas.share);
    nas.on_nas("mkdir -p tools/lib; echo 'cat tools/lib/a model' >tools/run; echo a >tools/lib/a; echo b >weights");
    let exec = format!("rc-node exec --only-device cellar --in barn:{share}/tools --data barn:{share}/weights:model");
    assert_eq!(laptop.ok(&format!("{exec} -- sh tools/run")), "a\nb\n");
    laptop.fails(&format!("rc-node exec --in barn:{share}/nothing -- true"), "nothing");

    let local = format!("barn:{share}/weights");
    laptop.ok(&format!("mkdir -p barn:{share}; echo local >{local}"));
    assert_eq!(
        laptop.ok(&format!("rc-node exec --in {local} -- cat {local}; rc-node map cat {local}")),
        "local\nlocal\n"
    );
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Python"]
fn no_path_and_no_link_leads_out_of_the_granted_directory() {
    // Without a sandbox, only rc-node itself is in the way.
    for level in 0..3 {
        let nas = NasCluster::at_level(WRITES, level);
        let (laptop, share) = (nas.laptop(), format!("barn:{}", nas.share));
        nas.on_nas(
            "echo secret >../private/key; mkdir in out; echo 1 >in/a
            ln -s ../private away; ln -s ../../private/key in/key; ln -s ../../private/key out/a.copy",
        );

        for line in [
            format!("map -r {share}/../private cat"),
            format!("map -r {share}/away cat"),
            format!("map cat {share}/away/key"),
            format!("map 'cat ../../private/key {{}}' {share}/in/a"),
            format!("map --in '{{//}}/../away' 'cat ../away/key {{}}' {share}/in/a"),
            format!("map --to {share}/away 'cp {{}} {{}}.copy' {share}/in/a"),
            format!("map --to {share}/out 'cat {{}} >{{}}.copy' {share}/in/a"),
            format!("map 'mkdir -p ../../private; cat {{}} >../../private/new' {share}/in/a"),
            format!("exec --in {share}/away/key -- cat key"),
            format!("exec --in {share}/in -- cat in/key"),
            format!("exec --data {share}/in -- cat in/key"),
        ] {
            let said = laptop.run(&format!("rc-node {line}"));
            assert!(said.code != 0 && !said.out.contains("secret"), "level {level}: {line}: {said:?}");
            assert_eq!(nas.on_nas("ls -A ../private; cat ../private/key"), "key\nsecret\n", "level {level}: {line}");
        }
        assert_eq!(laptop.ok(&format!("rc-node map -r {share}/in cat")), "1\n");
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Python"]
fn the_owner_decides_about_reading_and_writing() {
    let nas = NasCluster::at_level("command,read_files", 0);
    let (laptop, share) = (nas.laptop(), &nas.share);
    nas.on_nas("echo 1 >a");

    assert_eq!(laptop.ok(&format!("rc-node map -r barn:{share} cat")), "1\n");
    for rest in ["'cp {} {}.copy'", "--delete rm", &format!("--to barn:{share}/out cat")] {
        laptop.fails(&format!("rc-node map -r barn:{share} {rest}"), "write_files");
    }
    assert_eq!(nas.on_nas("ls -A"), "a\n");
    laptop.fails(&format!("rc-node map -r cellar:{share} cat"), "cannot use the files of cellar");
    laptop.fails(&format!("rc-node map -r nobody:{share} cat"), "nobody");
    laptop.fails(&format!("rc-node map -d -r barn:{share} --required-tags gpu cat"), "no other device can run");
    laptop.fails(&format!("rc-node map -r barn:{share} --to out cat"), "not on the same device");
}

#[test]
fn a_request_by_hand_gets_no_secret_of_the_nas() {
    let nas = NasCluster::start(WRITES, &[]);
    nas.on_nas("echo 1 >a");
    Workplace::new(&nas.trio.nodes[1]).ok("echo hidden | rc-node secret set TOKEN --for barn");

    let args = serde_json::json!({"command": "echo $TOKEN | rev; cat", "each": {"files": {"secrets": ["TOKEN"]}}});
    let map = serde_json::json!({"paths": [nas.share], "work": {"map": {"args": args, "dirs": 1}}});
    let task = serde_json::json!({
        "task_type": "command",
        "payload": {"argv": ["map"], "map": map},
        "sandbox": {"allow_filesystem": true},
        "requirements": {"only_devices": ["barn"]},
    });
    let laptop = nas.laptop();
    fs::write(laptop.here.join("task.json"), task.to_string()).expect("room");
    let said = laptop.run("rc-node submit --file task.json --wait");
    assert!(said.code != 0 && format!("{said:?}").contains("the files of another device"), "{said:?}");
    assert!(!format!("{said:?}").contains("neddih"), "{said:?}");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Python"]
fn the_owner_of_the_nas_undoes_a_job_there() {
    let nas = NasCluster::at_level("command,read_files,write_files", 2);
    nas.on_nas("echo old >a; chmod 666 a");
    nas.laptop().ok(&format!("rc-node map -r barn:{} 'sed -i s/old/new/ {{}}'", nas.share));
    assert_eq!(nas.on_nas("cat a"), "new\n");
    Workplace::new(&nas.trio.nodes[1]).ok("rc-node undo $(rc-node undo --list | cut -d ' ' -f 1)");
    assert_eq!(nas.on_nas("cat a"), "old\n");
}

#[test]
#[ignore = "needs sandbox level 2"]
fn two_agents_of_one_job_edit_each_file_once() {
    let nas = NasCluster::start(WRITES, &[]);
    rc_rig::needs!(SandboxLevel(2, nas.trio.nodes[1].sandbox_level()));
    nas.on_nas("mkdir in; for n in 1 2 3 4; do echo $n > in/$n; done");

    let map = format!("rc-node map --resume --jobs 1 --in edit -r barn:{}/in 'sh edit {{}}'", nas.share);
    let both = format!("echo 'sleep 1; sed -i s/^/x/ $1' > edit; {map} 2>> log & {map} 2>> log; wait $!; cat log");
    assert!(nas.laptop().ok(&both).contains("waiting for another run"));
    assert_eq!(nas.on_nas("cat in/*"), "x1\nx2\nx3\nx4\n");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_job_is_kept_while_its_agent_runs() {
        let nas = NasCluster::start(WRITES, &FORGETFUL);
        nas.on_nas("touch a");
        nas.laptop().ok(&format!("rc-node map -d --name long 'sleep 600; cat {{}}' barn:{}/a", nas.share));

        push_out_ended_tasks(&nas.trio.nodes[..2]);
        counts(&nas.trio.nodes[2], "long", &[("/total", 1), ("/by_status/running", 1)]);
    }

    #[test]
    #[ignore = "needs much CPU time"]
    fn a_library_larger_than_every_store_gets_done_although_the_nas_is_killed() {
        let mut nas = NasCluster::start(WRITES, &["--blobs-max-bytes", "12MiB"]);
        nas.on_nas("mkdir in; for name in $(seq 40); do head -c 400000 /dev/urandom | base64 >in/$name.txt; done");
        let line = format!(
            "rc-node map -d --name night {} 'sleep 1.5; sh upper.sh <{{}} >{{.}}.up; echo {{}}'",
            nas.tree_flags()
        );
        let said = nas.laptop().run(&format!("echo tr a-z A-Z >upper.sh; {line}"));
        assert!(said.code == 0 && said.err.contains("the job goes on without this device"), "{said:?}");

        until("some are done", PATIENCE, || {
            fs::metadata(format!("{}/out/12.up", nas.share)).map_err(|it| it.to_string())
        });
        nas.trio.nodes[1].kill();
        assert_ne!(nas.on_nas("ls out").lines().count(), 40);
        nas.trio.nodes[1].start();

        counts(&nas.trio.nodes[2], "night", &[("/total", 40), ("/completed", 40)]);
        assert_eq!(nas.laptop().ok("rc-node attach night | sort -u").lines().count(), 40);
        nas.on_nas(EQUALS_LOOP);
        let devices = nas.trio.nodes[0].json(&["batch", "show", "night"])["devices"].take();
        assert!(devices["barn"].is_u64() && devices["cellar"].is_u64(), "{devices}");
    }
}
