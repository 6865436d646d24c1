//! Checkpoints at each sandbox level: which open files are copied, and how the processes of a command are stopped.

use crate::cell::{SandboxRig, eventually, token};
use crate::data::NoPeers;
use futures_util::future::join_all;
use rc_node::TaskContext;
use rc_node::handlers::TaskHandler;
use rc_node_checkpoint::{CheckpointRepository, NoteShelf};
use rc_node_handler::TaskInfo;
use rc_node_model::task::limits::TaskLimits;
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::SandboxTier;
use rc_node_store::blobs::{BlobRepository, StoreLimits};
use rc_scheduler::{DeviceId, TaskId};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

const TASK: TaskId = TaskId([1; 16]);

/// When the first attempt ends, and how.
#[derive(Clone, Copy)]
enum AttemptEnding {
    /// Without a last checkpoint, once it has made so many.
    CrashAfter(u64),
    /// In order, once it has printed this.
    StopAfter(&'static str),
}

/// Runs a line of the shell and ends it, then `check` with its checkpoint. Returns all that the first one printed, and
/// the output of the second.
async fn resumed(tier: SandboxTier, line: &str, ending: AttemptEnding, check: &str) -> (String, String) {
    let mut rig = SandboxRig::new(tier, CommandGrants::default()).await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let blobs =
        BlobRepository::open(&dir.path().join("blobs"), StoreLimits::default(), Arc::new(NoPeers)).expect("a store");
    let repository = CheckpointRepository::new(
        DeviceId::default(),
        NoteShelf::open(&dir.path().join("notes")),
        blobs,
        Arc::new(NoPeers),
    );
    rig.handler = rig.handler.with_checkpoints(Arc::new(repository.clone().into()));
    let attempt = |epoch| {
        let env = vec![("RC_TASK_ID".to_owned(), token())];
        let info = TaskInfo { task: TASK.to_string().into(), attempt: 1, epoch, traceparent: None, env };
        TaskContext::new(info, TaskLimits::default(), CancellationToken::new(), None)
    };
    let (ctx, every) = (attempt(1), if matches!(ending, AttemptEnding::StopAfter("ready")) { 1000.0 } else { 0.1 });
    let printed = || ctx.captured().0.text() + &ctx.captured().1.text();
    let end = async {
        eventually("it is time to end it", async || match ending {
            AttemptEnding::StopAfter(text) => printed().contains(text),
            AttemptEnding::CrashAfter(count) => {
                let (surveys, _) = repository.survey(&[TASK], Duration::ZERO).await;
                surveys.get(&TASK).and_then(|it| it.newest()).is_some_and(|note| note.number >= count)
            }
        })
        .await;
        ctx.set_saves_on_stop(matches!(ending, AttemptEnding::StopAfter(_)));
        ctx.cancel_token().cancel();
    };
    let payload = json!({ "command": line, "checkpoint": "state", "checkpoint_every": every });
    let (done, ()) = tokio::join!(rig.handler.execute(ctx.clone(), payload), end);
    assert!(done.is_err());
    repository.prepare(TASK, 2, false, &watch::Sender::new(None)).await.map_err(|it| it.error).expect("room");
    let checked = rig.handler.execute(attempt(2), json!({ "command": check, "checkpoint": "state" })).await;
    let checked = checked.unwrap_or_else(|error| panic!("{tier:?}: {error} {:?}", error.result));
    (printed(), checked["stdout"].as_str().expect("text").to_owned())
}

async fn at_each_level(line: &str, ending: AttemptEnding, check: &str, expected: &str) -> Vec<String> {
    let tiers = [SandboxTier::Namespaces, SandboxTier::Filters, SandboxTier::Limits];
    let all = join_all(tiers.map(|tier| async move { (tier, resumed(tier, line, ending, check).await) })).await;
    let mut outputs = Vec::new();
    for (tier, (printed, found)) in all {
        assert_eq!(found, expected, "{tier:?}: {printed}");
        outputs.push(printed);
    }
    outputs
}

fn python(program: &str) -> String {
    format!("/usr/bin/python3 -I -S -c '{program}'")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs sandbox level 2"]
async fn a_program_finishes_saving_although_the_script_that_started_it_has_ended() {
    let line = r#"sh -c 'trap "{ echo a; sleep 1; echo b; } > state/f; exit" TERM; echo ready; while :; do sleep 1; done'; true"#;
    at_each_level(line, AttemptEnding::StopAfter("ready"), "cat state/f", "a\nb\n").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs sandbox level 2"]
async fn a_file_that_is_being_written_is_not_copied() {
    let line = "while :; do { echo a; sleep 0.1; echo b; } > state/f; echo ready; sleep 0.05; done";
    for ending in [AttemptEnding::CrashAfter(3), AttemptEnding::StopAfter("ready")] {
        at_each_level(line, ending, "cat state/f", "a\nb\n").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs sandbox level 2"]
async fn a_file_that_is_never_finished_is_reported_and_the_last_good_copy_stays() {
    let line = "[ -e state/f ] || { echo good > state/f; exit 85; }; exec 3> state/f; echo half >&3; sleep 1000";
    let ending = AttemptEnding::StopAfter("no checkpoint is made: state/f is open for writing");
    for printed in at_each_level(line, ending, "cat state/f", "good\n").await {
        assert!(printed.contains("no last checkpoint was made: state/f is open"), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs sandbox level 2"]
async fn logs_and_locks_that_stay_open_are_copied() {
    let line =
        "exec 3>> state/results 4> state/train.log 5> state/lock; while :; do echo a >&3; echo b >&4; sleep 0.05; done";
    at_each_level(line, AttemptEnding::CrashAfter(2), "head -qn 1 state/results state/train.log", "a\nb\n").await;
}

/// Changes to mapped memory leave the file's date as it is, and the file is large enough for its hash to be remembered.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python and sandbox level 2"]
async fn a_mapped_file_is_copied_in_its_pauses() {
    rc_rig::needs!(Python);
    let write = "import mmap, os, time\nfile = os.open(\"state/m\", os.O_RDWR | os.O_CREAT); os.ftruncate(file, 300000)\n\
                 memory = mmap.mmap(file, 0)\nwhile True:\n memory[0] += 1; memory[1] += 1; time.sleep(3)";
    let check = "first, second = open(\"state/m\", \"rb\").read(2); print(first == second, first > 1)";
    at_each_level(&python(write), AttemptEnding::CrashAfter(2), &python(check), "True True\n").await;
}

mod timed {
    use super::*;

    /// On a busy machine, each copy takes seconds, and the pause before the next one is twenty times as long.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Python, sandbox level 2 and an idle machine"]
    async fn a_busy_database_is_copied_whole() {
        rc_rig::needs!(Python);
        let with_journal = async |journal: &str| {
            let open = "import sqlite3, time\ndb = sqlite3.connect(\"state/db\")\n";
            // Old rows go, because the pause between two copies grows with the database.
            let write = format!(
                "{open}db.execute(\"pragma journal_mode={journal}\"); db.execute(\"pragma cache_size=1\")\n\
             db.execute(\"create table t (n, pad)\")\nwhile True:\n for n in (1, -1):\n  \
             db.execute(\"insert into t values (?, zeroblob(20000))\", (n,)); time.sleep(0.05)\n \
             db.execute(\"delete from t where rowid <= last_insert_rowid() - 20\"); db.commit()"
            );
            let check = format!(
                "{open}db.execute(\"create table if not exists t (n, pad)\")\n\
             print(*db.execute(\"pragma integrity_check\"), *db.execute(\"select total(n) from t\"))"
            );
            at_each_level(&python(&write), AttemptEnding::CrashAfter(4), &python(&check), "('ok',) (0.0,)\n").await;
        };
        tokio::join!(with_journal("wal"), with_journal("delete"));
    }
}
