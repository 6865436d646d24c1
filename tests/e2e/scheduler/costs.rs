//! The cost of a job, in counts. After a change that is meant to alter one, record the new count here. These tests run
//! alone: a node gives up its spare directories after a pause of a second, and its announcements grow with time.

use crate::trio::{Trio, device};
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use std::path::PathBuf;
use tempfile::TempDir;

/// The calls that change a directory or its mode. The number of listings depends on how long a command takes.
const CALLS: [&str; 4] = ["mkdir", "rename", "unlink", "chmod"];

/// Starts a node with one slot. Returns it with the file that gets its starts of programs, and the calls of a pattern.
fn traced_node(dir: &TempDir, calls: &str) -> (Device, PathBuf) {
    let mut node = device(dir, "attic", &["--allow", "command", "--max-concurrent-tasks", "1"]);
    let trace = dir.path().join("trace");
    let strace = format!("/usr/bin/strace -Dfqyo{} -etrace=/execve|{calls}", trace.display());
    node.prefix = strace.split(' ').map(String::from).collect();
    node.start();
    (node, trace)
}

/// Starts a node whose number of slots is the default for one core, unless the flags set it.
fn node_on_one_core(dir: &TempDir, flags: &[&str]) -> Device {
    rc_rig::needs!(Program("taskset"));
    let mut node = device(dir, "attic", &[&["--allow", "command"], flags].concat());
    node.prefix = ["env", "-uRC_NODE_MAX_CONCURRENT_TASKS", "taskset", "-c", "0"].map(String::from).into();
    node.start();
    node
}

/// The fewest of these calls from the start of one command to that of the tenth after it, for each command.
fn calls_of(trace: &str, program: &str) -> [usize; 4] {
    let commands: Vec<_> = trace.split(&format!("execve(\"{program}\"")).skip(1).collect();
    CALLS.map(|call| {
        let count = |part: &&str| {
            part.lines()
                .filter(|line| line.split_once('(').is_some_and(|(name, _)| name.contains(call) && !name.contains('<')))
                .count()
        };
        commands.windows(10).map(|ten| ten.iter().map(count).sum::<usize>()).min().expect("ten commands") / 10
    })
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs Python, strace, sandbox level 2 and an idle machine"]
    fn small_commands_take_few_file_operations_and_see_no_trace_of_each_other() {
        rc_rig::needs!(Python, Program("strace"));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (node, trace) = traced_node(&dir, &CALLS.join("|"));
        rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));

        let place = Workplace::new(&node);
        place.ok("seq 50 | xargs touch");
        for (program, line, recorded) in [
            ("/bin/true", "rc-node batch submit --array 1-50 --wait -- /bin/true", [0, 0, 0, 2]),
            ("/bin/cp", "rc-node map '/bin/cp {} {}.copy' $(seq 50)", [0, 0, 5, 3]),
        ] {
            place.ok(line);
            let calls = calls_of(&std::fs::read_to_string(&trace).expect("the trace"), program);
            let is_cheap = calls.iter().zip(recorded).all(|(now, recorded)| *now <= recorded);
            assert!(is_cheap, "{program} takes {calls:?} of {CALLS:?}, more than {recorded:?}");
        }

        place.ok(r#"cat > leave <<'END'
import os, sys
dirs = [".", os.environ["HOME"], os.environ["TMPDIR"]]
print([(sorted(os.listdir(d)), os.stat(d).st_mode, os.listxattr(d), os.stat(d).st_mtime > 9) for d in dirs])
traces = [lambda d: os.makedirs(d + "/.a/b"), lambda d: os.chmod(d, 0o777), lambda d: os.utime(d, (1, 1)), lambda d: os.setxattr(d, "user.a", b"")]
try: traces[int(sys.argv[1]) % 4](dirs[int(sys.argv[1]) % 3])
except OSError: pass
END"#);
        place.ok("rc-node batch submit --array 1-36 --in leave --wait -- python3 -SI leave");
        assert_eq!(
            place.ok("rc-node batch results last -o jsonl | grep -o '\\[(.*)]' | uniq -c | awk '{print $1}'"),
            "36\n"
        );
    }

    #[test]
    #[ignore = "needs an idle machine"]
    fn a_task_takes_few_bytes_between_devices() {
        let trio = Trio::start_with(&["--allow", "command"], |_| ());
        let sent = || -> u64 {
            trio.nodes.iter().filter_map(|node| node.get("/v1/cluster").ok()?["frame_bytes_out"].as_u64()).sum()
        };
        let before = sent();
        Workplace::new(&trio.nodes[0]).ok("rc-node batch submit --array 1-200 --wait -- true");
        let each = (sent() - before) / 200;
        // About 2,200, of which the announcements grow with the time that the batch takes.
        assert!((500..=3_300).contains(&each), "{each}");
    }

    #[test]
    #[ignore = "needs strace and an idle machine"]
    fn a_command_that_sleeps_is_watched_without_reading_its_folder_again() {
        rc_rig::needs!(Program("strace"));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (node, trace) = traced_node(&dir, "stat|open");

        let script = "sleep 3; /bin/echo from; sleep 4; /bin/echo to";
        Workplace::new(&node).ok(&format!("seq 1000 | xargs touch; rc-node exec --in . -- sh -c '{script}'"));

        let trace = std::fs::read_to_string(trace).expect("the trace");
        let calls = trace.split("execve(\"/bin/echo\"").nth(1).expect("the command's pause").lines().count();
        assert!(calls < 800, "{calls} calls in four seconds");
    }

    #[test]
    #[ignore = "needs strace and an idle machine"]
    fn a_node_neither_copies_nor_syncs_the_files_of_a_local_map() {
        rc_rig::needs!(Program("strace"));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (node, trace) = traced_node(&dir, "fsync|write|copy_file_range|sendfile");
        let began = std::fs::read_to_string(&trace).expect("the trace").len();

        Workplace::new(&node).ok("for n in $(seq 10); do head -c 1000000 /dev/urandom > $n.in; done
        rc-node map 'head -c 100000 {} > {}.out' *.in; test $(cat *.out | wc -c) = 1000000");

        let trace = std::fs::read_to_string(trace).expect("the trace");
        let is_waste = |line: &&str| line.contains(".in>") || line.contains("fsync(") && line.contains("/blobs/");
        assert_eq!(Vec::from_iter(trace[began..].lines().filter(is_waste)), [""; 0]);
    }

    #[test]
    #[ignore = "needs taskset and an idle machine"]
    fn one_core_takes_turns_for_commands_that_compute_unless_its_owner_has_set_a_number() {
        const COMPUTE: &str = "timeout 2 md5sum /dev/zero";
        for (flags, work, expected) in
            [(&[][..], COMPUTE, 1..=2), (&[], "sleep 4", 5..=5), (&["--max-concurrent-tasks", "5"], COMPUTE, 5..=5)]
        {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let node = node_on_one_core(&dir, flags);

            let most = Workplace::new(&node).ok(&format!(
                "touch a b c d e
            rc-node map 'echo $(date +%s%N) 1; {work}; echo $(date +%s%N) -1; : {{}}' a b c d e | sort -n |
                awk '{{ now += $2; if (now > most) most = now }} END {{ printf most }}'"
            ));
            assert!(expected.contains(&most.parse::<u32>().expect("a number")), "{flags:?} {work}: {most} at once");
        }
    }

    #[test]
    #[ignore = "needs taskset and an idle machine"]
    fn a_new_command_does_not_wait_for_the_end_of_a_long_one() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let node = node_on_one_core(&dir, &[]);
        let line = "long=$(rc-node exec -d -- timeout 60 md5sum /dev/zero); sleep 1
        rc-node exec -- true; rc-node ps | grep -c running; rc-node cancel $long >&2";
        assert_eq!(Workplace::new(&node).ok(line), "1\n");
    }
}
