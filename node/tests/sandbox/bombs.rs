//! Programs that use too many processes, too much memory, disk space or output.

use super::cell::{alive_with, attack, cells, eventually, quick, timed_out, token};
use rc_node::ErrorClass;
use rc_node::handlers::TaskHandler;
use rc_node_model::task::limits::TaskLimits;
use rc_node_sandbox::SandboxTier;
use serde_json::json;

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_fork_bomb_is_bounded_and_nobody_survives_it() {
    for cell in cells().await {
        let token = token();
        let limits = TaskLimits { processes_max: 24, ..quick() };
        let script = format!(
            r#"
made = 0
try:
    while made < 10000:
        if os.fork() == 0:
            os.execv("/bin/sleep", ["sleep", "{token}"])
        made += 1
except OSError as e:
    print(f"made: {{made}} {{errno.errorcode[e.errno]}}", flush=True)
time.sleep(1000)
"#
        );
        let ctx = cell.ctx(limits.clone());
        let stop = async {
            eventually("it cannot make more", async || ctx.captured().0.text().contains("made")).await;
            ctx.cancel_token().cancel();
        };
        let (done, ()) = tokio::join!(cell.handler.execute(ctx.clone(), attack(&script)), stop);
        assert_eq!(done.unwrap_err().class, ErrorClass::Preempted);
        let text = ctx.captured().0.text();
        let made: u32 =
            text.strip_prefix("made: ").and_then(|rest| rest.split(' ').next()?.parse().ok()).unwrap_or(99_999);
        assert!((1..=200).contains(&made) && text.contains("EAGAIN"), "{}: {text}", cell.tier.text());
        eventually("all of them are gone", async || alive_with(&token).is_empty()).await;

        // The classic fork bomb, which does not stop at an error.
        let bomb = format!("f() {{ sh -c 'exec sleep {token}' & f | f & }}; f; sleep {token}");
        let payload = json!({"command": bomb, "shell": true, "timeout": 1.0});
        let (_, done) = cell.run_with(limits, payload).await;
        assert!(done.is_err() || cell.tier == SandboxTier::Filters);
        eventually("all of them are gone", async || alive_with(&token).is_empty()).await;
        assert_eq!(cell.shell("echo fine").await, "fine\n", "the device is as it was");
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn memory_ends_at_the_limit_for_one_process_and_for_all_together() {
    for cell in cells().await {
        let limits = TaskLimits { memory_bytes_max: Some(128 << 20), ..quick() };
        let (_, done) = cell.run_with(limits.clone(), attack(r#"attempt("one", lambda: bytearray(1 << 30))"#)).await;
        assert_eq!(done.unwrap()["stdout"], "one: MemoryError\n", "{}", cell.tier.text());

        let many = r#"
for _ in range(8):
    if os.fork() == 0:
        held = bytearray(b"x") * (50 << 20)
        time.sleep(1000)
time.sleep(1000)
"#;
        let shared = r#"
held = mmap.mmap(-1, 1 << 30)
for at in range(0, 1 << 30, 4096): held[at] = 1
time.sleep(1000)
"#;
        for script in [many, shared] {
            let (ctx, done) = cell.run_with(limits.clone(), attack(script)).await;
            let error = done.unwrap_err();
            assert_eq!(error.class, ErrorClass::ResourceExhausted, "{}: {error}", cell.tier.text());
            assert!(error.message.contains("memory"), "{error}");
            assert!(ctx.usage().memory_bytes_max.is_some_and(|bytes| bytes > 128 << 20), "{:?}", ctx.usage());
        }
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_disk_is_not_filled() {
    for cell in cells().await {
        let limits = TaskLimits { file_bytes_max: 1 << 20, disk_bytes_max: 8 << 20, ..quick() };
        let payload = json!({"command": "head -c 5000000 /dev/zero >big; stat -c %s big", "shell": true});
        let (_, done) = cell.run_with(limits.clone(), payload).await;
        assert_eq!(done.unwrap()["stdout"], "1048576\n", "one file");

        let many = json!({"argv": ["sh", "-c", "i=0; while :; do i=$((i+1)); head -c 500000 /dev/zero >$TMPDIR/f$i || exit 1; done"], "timeout": 60});
        let small = attack(
            r#"
for directory in range(100000):
    os.mkdir(f"d{directory}"); os.chdir(f"d{directory}")
    for n in range(300):
        with open(str(n), "wb") as f: f.write(b"x" * 5000)
"#,
        );
        for payload in [many, small] {
            let (_, done) = cell.run_with(limits.clone(), payload).await;
            let error = done.unwrap_err();
            assert_eq!(error.class, ErrorClass::ResourceExhausted, "{}: {error}", cell.tier.text());
            assert!(error.message.contains("files"), "{error}");
        }
        if cell.tier == SandboxTier::Namespaces {
            let seen = cell
                .attack(
                    r#"
def fill(path):
    with open(path, "wb") as f:
        for _ in range(64): f.write(b"x" * (1 << 20))
for path in ["/x", "/etc/x", "/dev/x", "/usr/x", "/proc/x"]: attempt(path, lambda: fill(path))
"#,
                )
                .await;
            super::cell::all_refused(cell.tier, &seen, 5);
        }
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_flood_of_output_is_kept_in_bounds_and_ends_on_time() {
    for cell in cells().await {
        let yes = |timeout| json!({"argv": ["yes"], "timeout": timeout});
        let ctx = timed_out(&cell, yes, |ctx| ctx.captured().0.truncated).await;
        assert_eq!(ctx.captured().0.bytes.len(), 64 * 1024);
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_tree_too_deep_to_have_a_path_hides_nothing_and_is_removed() {
    for cell in cells().await {
        // A path has at most 4,096 bytes, and each directory takes two.
        let nest = "for n in range(2500):\n    os.mkdir('d')\n    os.chdir('d')\nopen('hidden', 'w').write('x')\ntime.sleep(100)";
        let (_, done) = cell.run_with(quick(), attack(nest)).await;
        let error = done.unwrap_err();
        assert_eq!(error.class, ErrorClass::ResourceExhausted, "{}: {}", cell.tier.text(), error.message);
        assert!(error.message.contains("nested too deep"), "{}", error.message);
        // At level 1, the sandbox keeps a module for Python there.
        let left = std::fs::read_dir(cell.shelter.work_root())
            .unwrap()
            .flatten()
            .filter(|it| it.file_name() != "python")
            .count();
        assert_eq!(left, 0, "{}", cell.tier.text());
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn shared_memory_is_a_tmpfs_within_the_memory_limit() {
    for cell in cells().await.into_iter().filter(|cell| cell.tier == SandboxTier::Namespaces) {
        let line = "stat -fc %T /dev/shm; head -c 20000000 /dev/zero >/dev/shm/a; stat -c %s /dev/shm/a";
        cell.shell("true").await;
        let limits = TaskLimits { memory_bytes_max: Some(16 << 20), ..quick() };
        let (_, done) = cell.run_with(limits, json!({"command": line, "shell": true})).await;
        assert_eq!(done.unwrap()["stdout"], "tmpfs\n16777216\n");
        assert_eq!(cell.shell(line).await, "tmpfs\n20000000\n");
    }
}
