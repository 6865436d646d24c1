//! The kernel kills processes beside a command and inside it. The node has a control group with little memory.

use crate::trio::{PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const GROUP_BYTES: &str = "300000000";

/// Holds 40 MB in a child of the shell until the directory `$0` has a file that is named after the task.
const WAITS: &str = r#"waits() { sleep 0.5; echo waits >&2; until [ -e "$0/$RC_TASK_ID" ]; do sleep 0.02; done; }
    (head -c 40000000 /dev/zero; waits) | tail -c 40000000 | wc -c"#;
const BOASTS: &str = "echo Killed 3 mutants >&2";
/// Bash exits with 0 and says nothing when `tail` is killed.
const HUNGRY: &str = "(head -c 99000000 /dev/zero; sleep 1; head -c 900000000 /dev/zero) | tail -c 900000000 | wc -c";
/// One of three large programs is killed, so that the memory of the command falls by less than half.
const ONE_OF_THREE: &str = "holds() { (head -c 70000000 /dev/zero; sleep 2) | tail -c 70000000 | wc -c; }
    holds & holds & (head -c 70000000 /dev/zero; sleep 1; head -c 900000000 /dev/zero) | tail -c 900000000 | wc -c; wait";

/// A control group that limits the memory of its processes.
struct SmallGroup(PathBuf);

impl SmallGroup {
    fn new(name: &OsStr) -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").expect("Linux has it");
        let (parent, limits) = match own.lines().find_map(|line| line.split_once(":memory:/")) {
            Some((_, own)) => (
                Path::new("/sys/fs/cgroup/memory").join(own),
                [("memory.limit_in_bytes", GROUP_BYTES), ("memory.swappiness", "0")],
            ),
            None => ("/sys/fs/cgroup".into(), [("memory.max", GROUP_BYTES), ("memory.swap.max", "0")]),
        };
        let group = Self(parent.join(name));
        let is_made = fs::create_dir(&group.0).is_ok()
            && limits.iter().all(|(file, value)| fs::write(group.0.join(file), value).is_ok());
        rc_rig::needs!(ControlGroups(is_made));
        group
    }

    /// The words before a command line that start it in the group.
    fn prefix(&self) -> Vec<String> {
        // With version 2, a node that makes groups has moved into one of them, and no process can join their parent.
        let mut inner = fs::read_dir(&self.0).expect("it exists").flatten().map(|entry| entry.path());
        let group = inner.find(|path| path.to_string_lossy().ends_with("-self")).unwrap_or_else(|| self.0.clone());
        let procs = group.join("cgroup.procs").display().to_string();
        ["sh", "-c", r#"echo $$ > "$0" && exec "$@""#, &procs].map(String::from).into()
    }

    /// The same, but the program cannot create groups, like that of an ordinary user in a terminal.
    fn prefix_without_rights(&self) -> Vec<String> {
        let group = self.0.display().to_string();
        let read_only = ["unshare", "--mount", "sh", "-c", r#"mount -o bind,ro "$0" "$0" && exec "$@""#, &group];
        [self.prefix(), read_only.map(String::from).into()].concat()
    }

    /// Lets the kernel kill a process of the group that belongs to no command.
    fn kill_stranger(&self) {
        let prefix = self.prefix();
        let grows = "echo 1000 > /proc/self/oom_score_adj; exec tail /dev/zero";
        let ended = Command::new(&prefix[0]).args(&prefix[1..]).args(["sh", "-c", grows]).status();
        assert_eq!(ended.expect("it starts").signal(), Some(9));
    }
}

impl Drop for SmallGroup {
    fn drop(&mut self) {
        // The groups of the node lie inside, and killed processes take a moment to leave.
        let remove = "for _ in $(seq 50); do find \"$0\" -type d -delete && exit; sleep 0.1; done";
        drop(Command::new("sh").args(["-c", remove]).arg(&self.0).output());
    }
}

/// A node in a [`SmallGroup`]. The fields are dropped in this order.
struct SmallDevice {
    node: Device,
    group: SmallGroup,
    /// Commands may read it.
    signals: TempDir,
    _dir: TempDir,
}

impl SmallDevice {
    fn start(prefix: fn(&SmallGroup) -> Vec<String>) -> Self {
        let [dir, signals] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let group = SmallGroup::new(dir.path().file_name().expect("it has one"));
        fs::set_permissions(&signals, fs::Permissions::from_mode(0o755)).expect("it is ours");
        let readable = signals.path().to_str().expect("UTF-8");
        let flags =
            ["--allow=command,network_access,read_files", "--max-concurrent-tasks=2", "--allowed-path", readable];
        let mut node = device(&dir, "attic", &flags);
        node.prefix = prefix(&group);
        node.spawn();
        // A node makes no groups if it shares its own with other processes.
        node.prefix.clear();
        node.ready();
        Self { node, group, signals, _dir: dir }
    }

    fn submit(&self, flags: &[&str], script: &str) -> String {
        let signals = self.signals.path().to_str().expect("UTF-8");
        let line = [&["exec", "-d", "--allowed-path", signals], flags, &["--", "bash", "-c", script, signals]].concat();
        let said = self.node.say(&line);
        assert_eq!(said.code, 0, "{said:?}");
        said.out.trim().to_owned()
    }

    fn run(&self, flags: &[&str], script: &str) -> Value {
        self.node.result(&self.submit(flags, script), PATIENCE)
    }

    /// Runs [`WAITS`] and then `tail`. The command goes on just after the kill of another process.
    fn run_beside_kill(&self, flags: &[&str], tail: &str) -> Value {
        let id = self.submit(flags, &format!("{WAITS}; {tail}"));
        until("it waits", PATIENCE, || {
            let logs = self.node.say(&["logs", &id]);
            if logs.err.contains("waits") { Ok(()) } else { Err(format!("{logs:?}")) }
        });

        self.group.kill_stranger();
        fs::write(self.signals.path().join(&id), "").expect("a file");
        self.node.result(&id, PATIENCE)
    }
}

/// The causes for which a task has run again.
fn causes(task: &Value) -> Vec<&str> {
    let attempts = task["cause"]["attempts"].as_array().into_iter().flatten();
    attempts.filter_map(|attempt| attempt["cause"].as_str()).collect()
}

fn assert_completed(task: &Value, expected_causes: &[&str]) {
    assert_eq!((task["status"].as_str(), &causes(task)[..]), (Some("completed"), expected_causes), "{task}");
    assert_eq!(task["result"]["stdout"], "40000000\n", "{task}");
}

fn assert_lacked_memory(task: &Value, expected_causes: &[&str]) {
    assert_eq!((task["cause"]["code"].as_str(), &causes(task)[..]), (Some("lacked_memory"), expected_causes), "{task}");
}

#[test]
#[ignore = "needs control groups"]
fn the_kill_of_another_program_neither_fails_nor_repeats_a_command() {
    let small = SmallDevice::start(SmallGroup::prefix);
    for flags in [
        &[][..],
        &["--cpu-limit=90"],
        &["--allow-network"],
        &["--crash-limit=1"],
        &["--allow-network", "--memory-limit=200MB"],
    ] {
        assert_completed(&small.run_beside_kill(flags, BOASTS), &[]);
    }
}

#[test]
#[ignore = "needs control groups"]
fn a_pipeline_that_silently_loses_a_program_fails() {
    let small = SmallDevice::start(SmallGroup::prefix);
    for flags in [&[][..], &["--allow-network"]] {
        for script in [HUNGRY, ONE_OF_THREE] {
            assert_lacked_memory(&small.run(flags, script), &[]);
        }
    }

    let in_rounds = format!("[ -e state/done ] && exit; mkdir -p state; {HUNGRY} > state/done; exit 85");
    assert_lacked_memory(&small.run(&["--checkpoint=state"], &in_rounds), &[]);

    let argv = ["bash", "-c", &format!("while read line; do {HUNGRY}; done")];
    let warm = json!({"argv": argv, "stdin": "go\n", "env": {"RCNODE_WARM": "1m"}});
    let id = small.node.submit(&["command", "--payload", &warm.to_string()]);
    assert_lacked_memory(&small.node.result(&id, PATIENCE), &[]);
}

#[test]
#[ignore = "needs control groups"]
fn without_the_right_to_create_groups_a_second_run_decides() {
    let small = SmallDevice::start(SmallGroup::prefix_without_rights);
    assert_completed(&small.run_beside_kill(&[], BOASTS), &["suspected_kill"]);
    assert_lacked_memory(&small.run(&[], HUNGRY), &["suspected_kill"]);
    for flag in ["--allow-network", "--crash-limit=1"] {
        assert_lacked_memory(&small.run(&[flag], HUNGRY), &[]);
    }

    let tells_exit_status = rc_rig::succeeds("(echo 6.15; uname -r) | sort --version-sort --check=quiet");
    if tells_exit_status {
        assert_lacked_memory(&small.run(&[], ONE_OF_THREE), &["suspected_kill"]);
    }
}

#[test]
#[ignore = "needs control groups"]
fn beside_another_command_the_first_silent_kill_reserves_more_memory() {
    let small = SmallDevice::start(SmallGroup::prefix_without_rights);
    let has_attempts = |id: &str, count: usize| {
        until("the attempt has begun", PATIENCE, || {
            let task = small.node.show(id)?;
            if task["attempts"].as_array().is_some_and(|all| all.len() >= count) {
                Ok(())
            } else {
                Err(task.to_string())
            }
        });
    };
    let neighbour = small.submit(&[], "sleep 600");
    has_attempts(&neighbour, 1);
    let hungry = small.submit(&[], HUNGRY);
    has_attempts(&hungry, 2);

    small.node.say(&["cancel", &neighbour]);
    let task = small.node.result(&hungry, PATIENCE);
    assert_eq!(causes(&task).first(), Some(&"out_of_memory"), "{task}");
}

#[test]
#[ignore = "needs control groups"]
fn no_group_outlasts_its_command() {
    let small = SmallDevice::start(SmallGroup::prefix);
    for _ in 0..5 {
        assert_eq!(small.node.say(&["exec", "--allow-network", "--", "no-such-program"]).code, 127);
    }
    let lasting = small.run(&[], "sleep 600 & until grep -q /task- /proc/self/cgroup; do sleep 0.05; done");
    assert_eq!(lasting["status"], "completed", "{lasting}");

    until("the groups are gone", PATIENCE, || {
        let found = Command::new("find").arg(&small.group.0).args(["-name", "task-*"]).output().expect("it starts");
        if found.stdout.is_empty() { Ok(()) } else { Err(format!("{found:?}")) }
    });
}
