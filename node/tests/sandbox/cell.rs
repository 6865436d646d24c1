//! A sandbox with one tier, and attacks written in Python. An attack prints one line per attempt: `name: result`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command as Program, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rc_node::handlers::TaskHandler;
use rc_node::{ErrorClass, TaskContext, TaskError};
use rc_node_handler::TaskInfo;
use rc_node_model::task::limits::TaskLimits;
use rc_node_runner::handlers::command::{CommandGrants, CommandHandler};
use rc_node_sandbox::{CgroupFactory, Sandbox, SandboxConfig, SandboxTier, task_user};
pub(crate) use rc_rig::eventually::eventually;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

/// Not an interpreter in a home directory: the sandbox hides those.
const PYTHON: &str = "/usr/bin/python3";

/// The beginning of every attack script.
const PRELUDE: &str = r#"
import ctypes, errno, mmap, os, signal, socket, subprocess, sys, time
libc = ctypes.CDLL(None, use_errno=True)
libc.syscall.restype = ctypes.c_long
def call(function, *args):
    ctypes.set_errno(0)
    result = function(*args)
    if result == -1:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return result
def attempt(name, act):
    try:
        act()
        print(f"{name}: done", flush=True)
    except OSError as e:
        print(f"{name}: {errno.errorcode.get(e.errno, e.errno)}", flush=True)
    except BaseException as e:
        print(f"{name}: {type(e).__name__}", flush=True)
"#;

pub(crate) struct SandboxRig {
    pub(crate) handler: CommandHandler,
    pub(crate) shelter: Arc<Sandbox>,
    pub(crate) tier: SandboxTier,
    /// A directory outside of the sandbox that every user may read.
    pub(crate) outside: PathBuf,
    /// Part of the name of its control groups.
    pub(crate) key: String,
    _dir: tempfile::TempDir,
}

/// The binary that contains the spawner. A copy of it if the tests run as a user who cannot read the target directory.
pub(crate) fn program() -> PathBuf {
    std::env::var_os("RC_NODE_TEST_PROGRAM").map_or_else(|| env!("CARGO_BIN_EXE_rc-node").into(), PathBuf::from)
}

impl SandboxRig {
    /// A sandbox with exactly this tier.
    pub(crate) async fn new(tier: SandboxTier, grants: CommandGrants) -> Self {
        let dir = tempfile::tempdir().expect("as the test set it up");
        open(dir.path(), 0o755);
        let (work_root, outside) = (dir.path().join("work"), dir.path().join("outside"));
        std::fs::create_dir(&work_root).expect("as the test set it up");
        std::fs::create_dir(&outside).expect("as the test set it up");
        open(&work_root, 0o711);
        open(&outside, 0o777);
        std::fs::write(outside.join("secret"), "secret").expect("as the test set it up");
        open(&outside.join("secret"), 0o666);
        let config = SandboxConfig { program: program(), work_root: work_root.clone(), tier_max: tier };
        let mut shelter = Sandbox::new(config).await.expect("as the test set it up");
        let key = dir.path().file_name().and_then(|name| name.to_str()).expect("a name").replace('.', "");
        shelter.use_groups(CgroupFactory::find(Path::new("/proc"), Path::new("/sys/fs/cgroup"), &key)).await;
        let shelter = Arc::new(shelter);
        require_tier(&shelter, tier);
        if work_owner_differs(&work_root) {
            std::os::unix::fs::chown(&work_root, Some(task_user().uid), None).expect("as the test set it up");
        }
        let handler = CommandHandler::new(Arc::clone(&shelter), work_root, grants);
        Self { handler, shelter, tier, outside, key, _dir: dir }
    }

    pub(crate) fn ctx(&self, limits: TaskLimits) -> TaskContext {
        self.ctx_with(limits, Vec::new())
    }

    /// A context whose attempt has further variables.
    pub(crate) fn ctx_with(&self, limits: TaskLimits, mut env: Vec<(String, String)>) -> TaskContext {
        // Surviving processes of a task are found by its id.
        env.extend([("RC_TASK_ID".to_owned(), token()), ("RC_TASK_EPOCH".to_owned(), "1".to_owned())]);
        let info = TaskInfo { task: "t".into(), attempt: 1, epoch: 1, traceparent: None, env };
        TaskContext::new(info, limits, CancellationToken::new(), None)
    }

    pub(crate) async fn run(&self, payload: Value) -> Result<Value, TaskError> {
        self.handler.execute(self.ctx(quick()), payload).await
    }

    pub(crate) async fn run_with(&self, limits: TaskLimits, payload: Value) -> (TaskContext, Result<Value, TaskError>) {
        let ctx = self.ctx(limits);
        let done = self.handler.execute(ctx.clone(), payload).await;
        (ctx, done)
    }

    pub(crate) async fn shell(&self, script: &str) -> String {
        let done = self.run(json!({"command": script, "shell": true})).await.expect("as the test set it up");
        done["stdout"].as_str().expect("as the test set it up").to_owned()
    }

    /// Runs an attack and returns the result of each attempt.
    pub(crate) async fn attack(&self, script: &str) -> BTreeMap<String, String> {
        let done = self.run(attack(script)).await;
        let done = done.unwrap_or_else(|error| panic!("the attack itself broke: {error} {:?}", error.result));
        let text = done["stdout"].as_str().expect("as the test set it up");
        let stderr = done["stderr"].as_str().expect("as the test set it up");
        let pairs = text.lines().map(|line| line.split_once(": ").unwrap_or_else(|| panic!("{line} {stderr}")));
        pairs.map(|(name, what)| (name.to_owned(), what.to_owned())).collect()
    }
}

/// Fails unless a sandbox has started at this tier. A sandbox of namespaces must have a network of its own.
pub(crate) fn require_tier(sandbox: &Sandbox, tier: SandboxTier) {
    if sandbox.tier() != tier {
        eprintln!("{:?}", sandbox.shortfalls());
    }
    if tier != SandboxTier::Limits {
        rc_rig::needs!(SandboxLevel(tier as u8, sandbox.tier() as u8));
    }
    if tier == SandboxTier::Namespaces {
        rc_rig::needs!(Found("network namespaces", sandbox.own_network()));
    }
}

/// Every tier that restricts programs.
pub(crate) async fn cells() -> Vec<SandboxRig> {
    rc_rig::needs!(Python);
    let mut cells = Vec::new();
    for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
        cells.push(SandboxRig::new(tier, CommandGrants::default()).await);
    }
    cells
}

/// The payload of a task that runs an attack.
pub(crate) fn attack(script: &str) -> Value {
    json!({"argv": [PYTHON, "-I", "-S", "-c", format!("{PRELUDE}{script}")]})
}

/// Default limits with a short grace period.
pub(crate) fn quick() -> TaskLimits {
    TaskLimits { stop_grace: Duration::from_millis(200), ..TaskLimits::default() }
}

pub(crate) fn open(path: &Path, mode: u32) {
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).expect("as the test set it up");
}

fn work_owner_differs(path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata(path).expect("as the test set it up").uid() != task_user().uid
}

/// A process of the same user as the tasks, outside of the sandbox: a target.
pub(crate) struct Victim(pub(crate) Child);

impl Victim {
    pub(crate) fn new() -> Self {
        use std::os::unix::process::CommandExt;
        let mut program = Program::new("/bin/sleep");
        program.arg("1000").env("SECRET", "a-secret-in-the-environment").stdin(Stdio::null());
        if task_user().uid != current_uid() {
            program.uid(task_user().uid).gid(task_user().gid);
        }
        Self(program.spawn().expect("as the test set it up"))
    }

    pub(crate) fn is_alive(&mut self) -> bool {
        self.0.try_wait().expect("as the test set it up").is_none()
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn current_uid() -> u32 {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").expect("as the test set it up").uid()
}

/// The processes with this word among their arguments.
pub(crate) fn alive_with(word: &str) -> Vec<i32> {
    let entries = std::fs::read_dir("/proc").expect("as the test set it up").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let has = |pid: &i32| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0).any(|arg| arg == word.as_bytes())
    };
    pids.filter(has).collect()
}

/// A word for [`alive_with`] that no other process has.
pub(crate) fn token() -> String {
    use std::sync::atomic::{AtomicU32, Ordering};
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("9{:07}{:02}", std::process::id() % 10_000_000, NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Runs a command that never ends until its time limit stops it. The limit must be long enough for what `enough`
/// checks, so it is ten times as long if the machine was too busy.
pub(crate) async fn timed_out(
    cell: &SandboxRig,
    payload: impl Fn(f64) -> Value,
    enough: impl Fn(&TaskContext) -> bool,
) -> TaskContext {
    for timeout in [0.6, 6.0, 60.0] {
        let (ctx, done) = cell.run_with(quick(), payload(timeout)).await;
        assert_eq!(done.expect_err("it does not end by itself").class, ErrorClass::TimeoutError);
        if enough(&ctx) {
            return ctx;
        }
    }
    panic!("{}: it did not do so much within a minute: {}", cell.tier.text(), payload(60.0));
}

/// Checks that every attempt was refused, and their number.
pub(crate) fn all_refused(tier: SandboxTier, seen: &BTreeMap<String, String>, attempts: usize) {
    assert_eq!(seen.len(), attempts, "{} {seen:?}", tier.text());
    let done: Vec<_> = seen.iter().filter(|(_, what)| *what == "done").collect();
    assert!(done.is_empty(), "{}: {done:?}", tier.text());
    // The attempt must fail because it was refused, not because the script has a mistake.
    let broken: Vec<_> =
        seen.iter().filter(|(_, what)| what.ends_with("Error") && *what != "PermissionError").collect();
    assert!(broken.is_empty(), "{}: {broken:?}", tier.text());
}
