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

/// Holds 40 MB in a child of the shell until the directory `$0` has a file that is named after the task. Starts and
/// ends small processes all the time.
const WAITS: &str = r#"waits() { sleep 0.5; echo waits >&2; until [ -e "$0/$RC_TASK_ID" ]; do sleep 0.02; done; sleep $1; }
    holds() { (head -c 40000000 /dev/zero; waits $1) | tail -c 40000000 | wc -c; }"#;
/// The same without the end of any process. It frees its memory when it goes on.
const WAITS_STILL: &str = r#"exec 3< <(sleep 600); printf -v held %40000000s; echo ${#held}; read -u 3 -t 1; echo waits >&2
    until [ -e "$0/$RC_TASK_ID" ]; do read -u 3 -t 0.02; done; unset held; read -u 3 -t 2; echo Killed >&2"#;
const BOASTS: &str = "echo Killed 3 mutants >&2";
const NOTICE: &str = "cannot tell whose it was";
/// Bash exits with 0 and says nothing when `tail` is killed.
const HUNGRY: &str = "(head -c 99000000 /dev/zero; sleep 1; head -c 900000000 /dev/zero) | tail -c 900000000 | wc -c";
/// One of three large programs is killed, so that the memory of the command falls by less than half.
const ONE_OF_THREE: &str = "holds() { (head -c 70000000 /dev/zero; sleep 2) | tail -c 70000000 | wc -c; }
    holds & holds & (head -c 70000000 /dev/zero; sleep 1; head -c 900000000 /dev/zero) | tail -c 900000000 | wc -c; wait";

/// The victim lives between two measurements, and is smaller than the four programs that survive it together.
const UNSEEN: &str = "holds() { (head -c 50000000 /dev/zero; sleep 6) | tail -c 50000000 | wc -c; }
    holds & holds & holds & holds & sleep 4; head -c 900000000 /dev/zero | tail -c 900000000 | wc -c; wait";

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

    /// Whether the kernel has killed a process in the group, or in one inside it.
    fn has_kills(&self) -> bool {
        let mut search = Command::new("grep");
        search.args(["-rq", "--include=memory.events", "--include=memory.oom_control", "^oom_kill [1-9]"]);
        search.arg(&self.0).status().expect("it starts").success()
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

    /// Runs a script as the task of a warm process.
    fn run_warm(&self, script: &str) -> Value {
        let signals = self.signals.path().to_str().expect("UTF-8");
        let payload = json!({"argv": ["bash", "-c", script, signals], "stdin": "go\n", "env": {"RCNODE_WARM": "1m"}});
        let id = self.node.submit(&["command", "--allowed-path", signals, "--payload", &payload.to_string()]);
        self.node.result(&id, PATIENCE)
    }

    /// Runs a command whose first attempt gets killed. Returns when the next one is due.
    fn kill_in_first_attempt(&self) {
        let script = r#"until [ -s "$0/epoch" ]; do sleep 0.02; done
            [ $RC_TASK_EPOCH != $(cat "$0/epoch") ] || exec tail /dev/zero"#;
        let id = self.submit(&[], script);
        let first = self.attempt(&id, 0);
        fs::write(self.signals.path().join("epoch"), first["epoch"].to_string()).expect("a file");
        self.attempt(&id, 1);
    }

    /// Waits until a task has that attempt, counted from 0.
    fn attempt(&self, id: &str, index: usize) -> Value {
        let (attempt, _) = until("the attempt has begun", PATIENCE, || {
            let task = self.node.show(id)?;
            task["attempts"].get(index).cloned().ok_or_else(|| task.to_string())
        });
        attempt
    }

    /// Runs a script such as [`WAITS`], which goes on just after `meanwhile`.
    fn run_beside(&self, flags: &[&str], script: &str, meanwhile: impl FnOnce()) -> Value {
        let id = self.submit(flags, script);
        self.wait_for_error_output(&id, "waits");
        meanwhile();
        self.let_go_on(&id)
    }

    fn wait_for_error_output(&self, id: &str, text: &str) {
        until(text, PATIENCE, || {
            let logs = self.node.say(&["logs", id]);
            if logs.err.contains(text) { Ok(()) } else { Err(format!("{logs:?}")) }
        });
    }

    /// Creates the file for which a task waits, and returns its result.
    fn let_go_on(&self, id: &str) -> Value {
        fs::write(self.signals.path().join(id), "").expect("a file");
        self.node.result(id, PATIENCE)
    }

    fn run_beside_kill(&self, flags: &[&str], script: &str) -> Value {
        self.run_beside(flags, script, || self.group.kill_stranger())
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

fn has_notice(task: &Value) -> bool {
    task["result"]["stderr"].as_str().expect("it has ended").contains(NOTICE)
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
        assert_completed(&small.run_beside_kill(flags, &format!("{WAITS}; holds 0; {BOASTS}")), &[]);
    }
}

#[test]
#[ignore = "needs control groups"]
fn no_checkpoint_keeps_the_work_of_a_pipeline_that_has_lost_a_program() {
    for prefix in [SmallGroup::prefix, SmallGroup::prefix_without_rights] {
        let small = SmallDevice::start(prefix);
        let waits = r#"until [ -e "$0/$RC_TASK_ID" ]; do sleep 0.1; done"#;
        let script = format!("[ -e state/sum ] && exit; mkdir -p state; {HUNGRY} > sum; mv sum state; {waits}");
        let id = small.submit(&["--checkpoint=state", "--checkpoint-every=1s"], &script);
        small.wait_for_error_output(&id, "no checkpoint is made: the system may have killed");

        let task = small.let_go_on(&id);
        assert_eq!(task["cause"]["code"], "lacked_memory", "{task}");
    }
}

#[test]
#[ignore = "needs control groups"]
fn a_warm_process_that_loses_a_child_while_it_is_idle_is_replaced() {
    for prefix in [SmallGroup::prefix, SmallGroup::prefix_without_rights] {
        let small = SmallDevice::start(prefix);
        let script = r#"[ -e "$0/grow" ] || (until [ -e "$0/grow" ]; do sleep 0.2; done; exec tail /dev/zero) &
            while read line; do echo $RC_WARM; done"#;
        let first = small.run_warm(script);

        fs::write(small.signals.path().join("grow"), "").expect("a file");
        until("the child is killed", PATIENCE, || small.group.has_kills().then_some(()).ok_or("no kill".to_owned()));
        let second = small.run_warm(script);
        assert_eq!((second["status"].as_str(), &causes(&second)[..]), (Some("completed"), &[][..]), "{second}");
        assert_ne!(first["result"]["stdout"], second["result"]["stdout"]);
    }
}

#[test]
#[ignore = "needs control groups"]
fn without_groups_the_kill_of_another_program_fails_no_command() {
    let small = SmallDevice::start(SmallGroup::prefix_without_rights);
    let still = small.run_beside_kill(&[], WAITS_STILL);
    assert_completed(&still, &[]);
    assert!(!has_notice(&still), "{still}");

    let busy = format!("{WAITS}; holds 2; {BOASTS}");
    let with_grant = small.run_beside_kill(&["--allow-network"], &busy);
    assert_completed(&with_grant, &[]);
    assert!(has_notice(&with_grant), "{with_grant}");

    let small_all_along = small.run_beside_kill(&["--allow-network"], &format!("{WAITS}; waits 0; echo 40000000"));
    assert_completed(&small_all_along, &[]);

    let beside_victim = small.run_beside(&[], &busy, || small.kill_in_first_attempt());
    assert_completed(&beside_victim, &[]);
    assert!(!has_notice(&beside_victim), "{beside_victim}");
}

#[test]
#[ignore = "needs control groups"]
fn beside_another_command_the_first_silent_kill_reserves_more_memory() {
    let small = SmallDevice::start(SmallGroup::prefix_without_rights);
    let neighbour = small.submit(&[], "sleep 600");
    small.attempt(&neighbour, 0);
    let hungry = small.submit(&[], HUNGRY);
    small.attempt(&hungry, 1);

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

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs control groups"]
    fn without_groups_a_kill_that_leaves_no_sign_gives_no_success() {
        let small = SmallDevice::start(SmallGroup::prefix_without_rights);
        assert_lacked_memory(&small.run(&[], UNSEEN), &["suspected_kill"]);
        assert_lacked_memory(&small.run_warm(&format!("while read line; do {HUNGRY}; done")), &["suspected_kill"]);

        let in_rounds = format!("[ -e state/done ] && exit; mkdir -p state; {HUNGRY} > state/done; exit 85");
        assert_lacked_memory(&small.run(&["--checkpoint=state"], &in_rounds), &["suspected_kill"]);
    }

    #[test]
    #[ignore = "needs control groups"]
    fn without_the_right_to_create_groups_a_second_run_decides() {
        let small = SmallDevice::start(SmallGroup::prefix_without_rights);
        assert_completed(&small.run_beside_kill(&[], &format!("{WAITS}; holds 0; {BOASTS}")), &["suspected_kill"]);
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
    fn a_pipeline_that_silently_loses_a_program_fails() {
        let small = SmallDevice::start(SmallGroup::prefix);
        for flags in [&[][..], &["--allow-network"]] {
            for script in [HUNGRY, ONE_OF_THREE] {
                assert_lacked_memory(&small.run(flags, script), &[]);
            }
        }

        let in_rounds = format!("[ -e state/done ] && exit; mkdir -p state; {HUNGRY} > state/done; exit 85");
        assert_lacked_memory(&small.run(&["--checkpoint=state"], &in_rounds), &[]);

        assert_lacked_memory(&small.run_warm(&format!("while read line; do {HUNGRY}; done")), &[]);
    }
}
