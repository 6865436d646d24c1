//! No process survives its task: not by hiding, not by ignoring signals, and not when the process that should end it is
//! killed.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::cell::{
    SandboxRig, alive_with, attack, cells, eventually, open, program as program_of_tests, quick, timed_out, token,
};
use rc_node::{ErrorClass, TaskContext};
use rc_node_model::task::limits::TaskLimits;
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::{AccessPolicy, ProcessLimits, ProgramSpec, Sandbox, SandboxConfig, SandboxTier};
use serde_json::json;

/// Starts a child, one in its own session, a daemon, and one that ignores all signals that it can.
fn hiding(token: &str) -> String {
    format!(
        "sleep {token} & setsid sleep {token} & (setsid sh -c 'sleep {token} >/dev/null 2>&1 </dev/null &' &) ; \
         (trap '' TERM HUP INT; (trap '' TERM; nohup sleep {token} >/dev/null 2>&1 </dev/null &) ) & echo ready; wait"
    )
}

fn is_ready(ctx: &TaskContext) -> bool {
    ctx.captured().0.text().contains("ready")
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn nobody_outlives_a_timeout() {
    for cell in cells().await {
        let token = token();
        let command = format!("{}; sleep {token}", hiding(&token));
        let hides = |timeout| json!({"command": command, "shell": true, "timeout": timeout});
        timed_out(&cell, hides, is_ready).await;
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn nobody_outlives_a_normal_end() {
    for cell in cells().await {
        let token = token();
        let script = format!("({}) & sleep 0.3; exit 0", hiding(&token));
        // The remaining processes hold the pipes open; the task must end anyway.
        let done = cell.run(json!({"command": script, "shell": true})).await.unwrap();
        assert_eq!(done["return_code"], 0);
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;
    }
}

/// As [`hiding`], but without environment variables that identify the task.
fn hiding_without_a_name(token: &str) -> String {
    format!(
        "env -i setsid sh -c 'sleep {token} >/dev/null 2>&1 </dev/null & sleep {token} >/dev/null 2>&1 </dev/null &' ; \
         (env -i nohup sleep {token} >/dev/null 2>&1 </dev/null &) ; echo ready"
    )
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_daemon_is_measured_and_killed_although_it_tries_to_lose_its_mark() {
    for cell in cells().await {
        let token = token();
        let daemon = format!(
            r#"
if os.fork() == 0:
    os.setsid()
    libc.setrlimit(10, bytes(16))
    libc.syscall(160 if os.uname().machine == "x86_64" else 164, 10, bytes(16))
    hog = "import mmap, time; m = mmap.mmap(-1, 99 << 20); [m.write(bytes(1 << 20)) for _ in range(99)]; time.sleep(600)"
    subprocess.Popen([sys.executable, "-c", hog, "{token}"], env={{}})
    os._exit(0)
time.sleep(120)
"#
        );
        let (_, done) =
            cell.run_with(TaskLimits { memory_bytes_max: Some(64 << 20), ..quick() }, attack(&daemon)).await;
        assert_eq!(done.unwrap_err().class, ErrorClass::ResourceExhausted);
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;

        assert_eq!(cell.shell(&hiding_without_a_name(&token)).await, "ready\n");
        eventually("0 survivors of an end", async || alive_with(&token).is_empty()).await;
    }
}

#[tokio::test]
async fn nobody_outlives_a_task_without_a_sandbox() {
    let cell = SandboxRig::new(SandboxTier::Limits, CommandGrants::default()).await;
    let rounds: [fn(&str) -> String; 2] = [|token| hiding(token), |token| hiding_without_a_name(token)];
    for hide in rounds {
        let token = token();
        let command = format!("{}; sleep {token}", hide(&token));
        let hides = |timeout| json!({"command": command, "shell": true, "timeout": timeout});
        timed_out(&cell, hides, is_ready).await;
        eventually("0 survivors of a timeout", async || alive_with(&token).is_empty()).await;

        let token = self::token();
        let ends = json!({"command": format!("({}) & sleep 0.3; exit 0", hide(&token)), "shell": true});
        assert_eq!(cell.run(ends).await.unwrap()["return_code"], 0);
        eventually("0 survivors of an end", async || alive_with(&token).is_empty()).await;

        let token = self::token();
        let dropped = json!({"command": format!("{}; sleep {token}", hide(&token)), "shell": true});
        tokio::select! {
            _ = rc_node::handlers::TaskHandler::execute(&cell.handler, cell.ctx(quick()), dropped) => {
                panic!("it ended by itself")
            }
            () = eventually("it runs", async || alive_with(&token).len() >= 3) => {}
        }
        eventually("0 survivors of a task that is dropped", async || alive_with(&token).is_empty()).await;
    }
    assert_eq!(cell.shell("echo still there").await, "still there\n");
}

#[tokio::test]
async fn processes_of_a_killed_node_die_at_its_next_start() {
    let cell = SandboxRig::new(SandboxTier::Limits, CommandGrants::default()).await;
    let work = cell.shelter.work_root().join("left");
    std::fs::create_dir(&work).unwrap();
    open(&work, 0o777);
    let token = token();
    let argv = ["-c".to_owned(), format!("{}; exec sleep {token}", hiding_without_a_name(&token))];
    let program = ProgramSpec {
        program: "/bin/sh".into(),
        args: argv.map(Into::into).into(),
        env: vec![("PATH".into(), "/usr/bin:/bin".into())],
        cwd: PathBuf::new(),
        stdin: false,
        limits: ProcessLimits::default(),
    };
    let groups = Vec::new();
    let hold = AccessPolicy { work, network: false, read: Vec::new(), write: Vec::new(), processes_max: 64, groups };
    let process = cell.shelter.launch(program, &hold).await.unwrap();
    eventually("they run", async || alive_with(&token).len() >= 3).await;
    // As after `kill -9`: nothing is cleaned up.
    std::mem::forget(process);
    let elsewhere = tempfile::tempdir().unwrap();
    let shelter = |root: &Path| {
        let work_root = root.to_owned();
        Sandbox::new(SandboxConfig { program: program_of_tests(), work_root, tier_max: SandboxTier::Limits })
    };
    shelter(elsewhere.path()).await.unwrap();
    assert!(alive_with(&token).len() >= 3, "another node's programs are its own affair");
    shelter(cell.shelter.work_root()).await.unwrap();
    eventually("0 survivors", async || alive_with(&token).is_empty()).await;
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_cancel_gives_time_to_tidy_up_and_no_more() {
    for cell in cells().await {
        let grace = Duration::from_secs(60);
        let ctx = cell.ctx(TaskLimits { stop_grace: grace, ..quick() });
        let polite = json!({"command": "trap 'echo tidy; exit 0' TERM; echo ready; while :; do sleep 0.05; done", "shell": true});
        let cancel = async {
            eventually("it is ready", async || is_ready(&ctx)).await;
            ctx.cancel_token().cancel();
            Instant::now()
        };
        let (done, cancelled) =
            tokio::join!(rc_node::handlers::TaskHandler::execute(&cell.handler, ctx.clone(), polite), cancel);
        assert_eq!(done.unwrap_err().class, ErrorClass::Preempted);
        assert_eq!(ctx.captured().0.text(), "ready\ntidy\n", "{}", cell.tier.text());
        assert!(cancelled.elapsed() < grace, "it did not wait for the whole grace");

        let token = token();
        let ctx = cell.ctx(quick());
        let stubborn = format!("trap '' TERM; echo ready; while :; do sleep {token}; done");
        let stubborn = json!({"command": stubborn, "shell": true});
        let cancel = async {
            eventually("it is ready", async || is_ready(&ctx)).await;
            ctx.cancel_token().cancel();
        };
        let (done, ()) =
            tokio::join!(rc_node::handlers::TaskHandler::execute(&cell.handler, ctx.clone(), stubborn), cancel);
        assert_eq!(done.unwrap_err().result.unwrap()["return_code"], 137);
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;
    }
}

/// A program that needs a moment to save after SIGTERM.
const SAVER: &str = "trap 'sleep 0.3; echo saved; exit' TERM; echo ready; while :; do sleep 0.05; done";

async fn all_levels() -> Vec<SandboxRig> {
    let mut all = cells().await;
    all.push(SandboxRig::new(SandboxTier::Limits, CommandGrants::default()).await);
    all
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_program_behind_a_shell_gets_the_time_to_save() {
    for cell in all_levels().await {
        for line in ["sh -c \"$0\"; true", "(setsid sh -c \"$0\" &); sleep 600"] {
            let ctx = cell.ctx(TaskLimits { stop_grace: Duration::from_secs(60), ..quick() });
            let cancel = async {
                eventually("it is ready", async || is_ready(&ctx)).await;
                ctx.cancel_token().cancel();
            };
            let payload = json!({"argv": ["sh", "-c", line, SAVER]});
            let (done, ()) =
                tokio::join!(rc_node::handlers::TaskHandler::execute(&cell.handler, ctx.clone(), payload), cancel);
            assert_eq!(done.unwrap_err().result.unwrap()["return_code"], 143, "{line}");
            assert_eq!(ctx.captured().0.text(), "ready\nsaved\n", "{}: {line}", cell.tier.text());
        }
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn the_program_of_a_replica_may_save_when_its_shell_ends_first() {
    for cell in all_levels().await {
        let (token, replica) = (token(), ("RC_REPLICA".to_owned(), "service/db/1/0".to_owned()));
        let ctx = cell.ctx_with(quick(), vec![replica]);
        let saver = SAVER.replace("echo ready", ": >up");
        let line = "rm -f up; sh -c \"$0\" $1 & until [ -e up ]; do sleep 0.05; done";
        let cancel = async {
            eventually("it has saved", async || ctx.captured().0.text().contains("saved")).await;
            ctx.cancel_token().cancel();
        };
        let payload = json!({"argv": ["sh", "-c", line, saver, token]});
        let (done, ()) =
            tokio::join!(rc_node::handlers::TaskHandler::execute(&cell.handler, ctx.clone(), payload), cancel);
        assert_eq!(done.unwrap_err().class, ErrorClass::Preempted);
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn dropping_a_task_half_way_kills_it() {
    for cell in cells().await {
        let token = token();
        let ctx = cell.ctx(quick());
        let payload = json!({"command": hiding(&token), "shell": true});
        tokio::select! {
            _ = rc_node::handlers::TaskHandler::execute(&cell.handler, ctx.clone(), payload) => panic!("it ended by itself"),
            () = eventually("it runs", async || alive_with(&token).len() >= 2) => {}
        }
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn when_the_spawner_is_killed_its_programs_die_and_the_next_one_starts() {
    for cell in cells().await {
        let token = token();
        let payload = json!({"command": hiding(&token), "shell": true});
        let ctx = cell.ctx(quick());
        let kill = async {
            eventually("it runs", async || alive_with(&token).len() >= 2).await;
            let spawner = alive_with(&token).into_iter().find_map(spawner_of).expect("it started them");
            assert!(rc_rig::signals::send("KILL", spawner));
        };
        let (done, ()) = tokio::join!(rc_node::handlers::TaskHandler::execute(&cell.handler, ctx, payload), kill);
        assert_eq!(done.unwrap_err().class, ErrorClass::ResourceExhausted);
        eventually("0 survivors", async || alive_with(&token).is_empty()).await;
        assert_eq!(cell.shell("echo again").await, "again\n");
    }
}

/// The spawner that a program descends from. Other tests of this process have spawners of their own, which must live.
fn spawner_of(program: i32) -> Option<i32> {
    let ancestors = std::iter::successors(Some(program), |pid| parent(*pid));
    ancestors.take_while(|pid| u32::try_from(*pid) != Ok(std::process::id())).last().filter(|pid| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0).any(|arg| arg == b"spawner")
    })
}

fn parent(pid: i32) -> Option<i32> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok().filter(|parent| *parent > 0)
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn the_usage_of_all_processes_is_counted() {
    for cell in cells().await {
        let script = "for n in 1 2 3; do sh -c 'i=0; while [ $i -lt 60000 ]; do i=$((i+1)); done' & done; wait";
        let (ctx, done) = cell.run_with(quick(), json!({"command": script, "shell": true})).await;
        assert!(done.is_ok());
        let usage = ctx.usage();
        assert!(usage.cpu_micros.is_some_and(|us| us > 5_000), "{usage:?}");
        assert!(usage.memory_bytes_max.is_some_and(|bytes| bytes > 500_000), "{usage:?}");
        // A killed process counts as far as it was measured.
        let burn = |timeout| json!({"argv": ["sh", "-c", "while :; do :; done"], "timeout": timeout});
        timed_out(&cell, burn, |ctx| ctx.usage().cpu_micros.is_some_and(|us| us > 5_000)).await;
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn commands_have_a_low_priority_at_every_level() {
    for cell in all_levels().await {
        assert!(cell.shell("nice").await.trim().parse::<i32>().unwrap() >= 10, "{}", cell.tier.text());
    }
}
