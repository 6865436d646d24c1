//! Limits by control groups: CPU time and memory of all processes of a task together.

use super::cell::{SandboxRig, attack, cells, quick};
use rc_node::ErrorClass;
use rc_node_model::task::limits::{SandboxOptions, TaskLimits};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// The control groups of this sandbox that still exist.
fn left(cell: &SandboxRig) -> Vec<String> {
    let own = format!("rc-node-{}-{}", std::process::id(), cell.key);
    let dirs = ["cpu", "memory", "pids"].map(|name| Path::new("/sys/fs/cgroup").join(name));
    let entries = dirs.iter().flat_map(|dir| fs::read_dir(dir).into_iter().flatten().flatten());
    let names = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&own));
    names
        .flat_map(|dir| fs::read_dir(dir.path()).into_iter().flatten().flatten())
        .filter(|entry| entry.path().is_dir())
        .map(|entry| entry.path().display().to_string())
        .collect()
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn memory_beyond_the_limit_ends_the_task_and_says_so() {
    for cell in cells().await {
        let sandbox = SandboxOptions { memory_bytes: Some(64 << 20), ..SandboxOptions::default() };
        let limits = TaskLimits { sandbox, memory_bytes_max: Some(64 << 20), ..quick() };
        // Shared memory, which limits on single processes do not count.
        let grab = "m = mmap.mmap(-1, 400 << 20)\nfor at in range(0, 400 << 20, 4096):\n    m[at] = 1";
        // Without control groups, the node measures at intervals, and on a busy machine the program may be faster.
        let pause = if cell.shelter.limits_cpu() { 0 } else { 10 };
        let grab = format!("{grab}\nimport time\ntime.sleep({pause})\nprint('got it', flush=True)");
        let (ctx, done) = cell.run_with(limits, attack(&grab)).await;
        let error = done.unwrap_err();
        assert_eq!(error.class, ErrorClass::ResourceExhausted, "{}: {}", cell.tier.text(), error.message);
        assert!(error.message.contains("memory"), "{}", error.message);
        assert!(!ctx.captured().0.text().contains("got it"));
        assert_eq!(left(&cell), Vec::<String>::new());
    }
}

mod timed {
    use super::*;

    #[tokio::test]
    #[ignore = "needs control groups, Python, sandbox level 2 and an idle machine"]
    async fn processor_time_is_that_of_all_processes_together() {
        for cell in cells().await {
            rc_rig::needs!(ControlGroups(cell.shelter.limits_cpu()));
            let sandbox = SandboxOptions { cpu_percent: Some(20.0), ..SandboxOptions::default() };
            let limits = TaskLimits { sandbox, timeout: Duration::from_secs(60), ..quick() };
            // Three busy loops.
            let script = "for n in 1 2 3; do (while :; do :; done) & done; sleep 1.5; kill $(jobs -p); exit 0";
            let begin = Instant::now();
            let (ctx, done) = cell.run_with(limits, json!({ "command": script, "shell": true })).await;
            done.expect("it ends by itself");
            let (took, used) = (begin.elapsed(), ctx.usage().cpu_micros.expect("it was measured"));
            // Allows twice the limit, because the kernel counts whole periods.
            let most = took.as_micros() as u64 * 2 / 5;
            assert!((10_000..most).contains(&used), "{}: {used} us in {took:?} at 20 %", cell.tier.text());
            assert_eq!(left(&cell), Vec::<String>::new());
        }
    }
}
