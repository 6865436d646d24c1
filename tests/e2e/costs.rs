//! The cost of a job, in counts. After a change that is meant to alter one, record the new count here. These tests run
//! alone: a node gives up its spare directories after a pause of a second, and its announcements grow with time.

use crate::trio::{Trio, device};
use rc_rig::shell::Workplace;

/// The calls that change a directory or its mode. The number of listings depends on how long a command takes.
const CALLS: [&str; 4] = ["mkdir", "rename", "unlink", "chmod"];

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

#[test]
#[ignore = "needs Python, strace, sandbox level 2 and an idle machine"]
fn small_commands_take_few_file_operations_and_see_no_trace_of_each_other() {
    rc_rig::needs!(Python, Program("strace"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command", "--max-concurrent-tasks", "1"]);
    let trace = dir.path().join("trace");
    let strace = format!("/usr/bin/strace -Dfqo{} -etrace=/execve|{}", trace.display(), CALLS.join("|"));
    node.prefix = strace.split(' ').map(String::from).collect();
    node.start();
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
