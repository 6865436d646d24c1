//! `attach` for the job of a `map`: its output, its exit code and Ctrl-C. [`rc_node_map::attach`] explains how a later
//! process continues a job.
//!
//! Any device can attach, but only the device that has the job's file can write results, and only after the first process
//! has ended. For example, after `rc-node map --detach --name films gzip *.txt` on a laptop, `rc-node attach films` on the
//! laptop writes the results ([`collect`]). The same line on a phone shows the progress, and then names the laptop
//! ([`follow`]). Both exit with the number of failures, as `map` does.

use super::names::{ListedWork, NameSource};
use super::run::MapRun;
use super::{RunRole, as_internal_error, detach};
use crate::args::MapArgs;
use crate::error::{CliError, ExitKind};
use crate::exec::choice::{InterruptChoice, ask, is_asked};
use crate::follow::logs::{self, PrintedLog, TaskLogFormat};
use crate::follow::task::end_of;
use crate::interrupt::InterruptListener;
use crate::output::progress_line;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::system::file_name;
use rc_node_client::follow::{DelayWatch, JobFollower, job_view};
use rc_node_map::attach::{
    DetachedTasks, ResultHold, has_unsent_or_failed_files, release_results, remove_detached_files,
};
use rc_node_map::job_lock::{JobAccess, JobLock};
use rc_node_map::sent::{SentCommand, StoredJob};
use rc_node_map::work::FileCommand;
use rc_node_model::api::PeerView;
use rc_node_model::map_job::{MapJobView, summary};
use rc_node_model::routes::{CANCEL, CANCEL_BATCH, LogsQuery, MAP_JOB, PEERS};
use rc_scheduler::{BatchId, shell_word};
use std::io;
use tokio::sync::mpsc;

/// The largest number of failed commands that the exit code gives, and one more for all larger numbers.
pub(super) const COUNTED_MAX: u8 = 101;

fn where_to_attach(name: &str, device: &str) -> String {
    format!("rc-node: `rc-node attach {}` on {device} writes the results", shell_word(name))
}

/// Shows the job until it has ended, and returns the exit code of its `map`.
pub(crate) async fn attach(
    paths: &NodePaths,
    session: &mut NodeSession,
    id: BatchId,
    job: MapJobView,
) -> Result<u8, CliError> {
    let done = async {
        let view = job_view(&mut session.client, &job.batch_id).await?;
        let name = view.name.clone().unwrap_or_else(|| job.batch_id.clone());
        let Some(stored) = StoredJob::open(paths, id)?.filter(|_| job.progress.is_last || view.is_over()) else {
            return follow(session, &job, &name).await;
        };

        ProgressReporter::stderr().notice(&format!("rc-node: {name}: {}", summary(&view, &job.devices)));
        let line = stored.header.args["command"].as_str().unwrap_or_default();
        let here = stored.header.here.to_path();
        // The stored job has a lock of its own, which keeps a second `attach` away.
        let _lock = JobLock::take(paths, &here, line, JobAccess::Shared).await?;
        let code = collect(paths, session, stored, &job).await?;
        for other in StoredJob::detached(paths).iter().filter(|other| other.id != id) {
            if let Ok(view) = job_view(&mut session.client, &other.id.to_string()).await
                && view.name.as_ref() == Some(&name)
            {
                let text = format!("rc-node: another job of this name has results, too: rc-node attach {}", other.id);
                ProgressReporter::stderr().notice(&text);
            }
        }
        // The commands of a stopped `map` that were never sent are nowhere else in the exit code.
        Ok(if code == 0 && has_unsent_or_failed_files(&job) {
            let code = report_end(session, &job.batch_id, &name).await?.max(1);
            ProgressReporter::stderr().notice("rc-node: the same `map` with --resume does the rest");
            code
        } else {
            code
        })
    };
    done.await.map_err(as_internal_error)
}

/// Writes the results of earlier detached runs of this command, so that `--resume` does not repeat their work.
pub(super) async fn collect_earlier(
    paths: &NodePaths,
    session: &mut NodeSession,
    command: &FileCommand,
) -> Result<(), CliError> {
    for stored in StoredJob::detached(paths) {
        if stored.is_run_of(command)
            && let Ok(job) = session.client.call(MAP_JOB.of(&stored.id.to_string())).await
        {
            let notice = format!("rc-node: first the results of the detached job {}", stored.id);
            ProgressReporter::stderr().notice(&notice);
            let id = stored.id;
            let code = Box::pin(collect(paths, session, stored, &job)).await?;
            if code > COUNTED_MAX || StoredJob::detached(paths).iter().any(|stored| stored.id == id) {
                return Err(CliError::new(ExitKind::Interrupted, "stopped before the job had ended", "", ""));
            }
        }
    }
    Ok(())
}

/// Ends the runs of this command whose terminal has closed. A later `--resume` would otherwise write their results over
/// those of the run that begins now.
pub(super) async fn discard_hung_up(paths: &NodePaths, session: &mut NodeSession, command: &FileCommand) {
    for stored in StoredJob::detached(paths).into_iter().filter(|it| it.is_hung_up() && it.is_run_of(command)) {
        let id = stored.id.to_string();
        // The cluster may have forgotten the job.
        drop(session.client.call(CANCEL_BATCH.of(&id)).await);
        let has_failures = false;
        stored.close(has_failures);

        let text =
            format!("rc-node: this run replaces the job {id}, whose terminal has closed; --resume would have kept it");
        ProgressReporter::stderr().notice(&text);
    }
}

/// Enters the directory of a job, and reads its command.
pub(super) fn enter(paths: &NodePaths, stored: &mut StoredJob) -> Result<(MapArgs, FileCommand), CliError> {
    let args: MapArgs = serde_json::from_value(stored.header.args.take())
        .map_err(|error| CliError::file("read", stored.path().display(), &error.into()))?;
    let here = file_name(stored.header.here.0.clone());
    let hint =
        format!("give the directory this path again; `rc-node batch files {}` saves the results elsewhere", stored.id);
    std::env::set_current_dir(&here)
        .map_err(|error| CliError { hint, ..CliError::file("enter", here.display(), &error) })?;

    let mut command = super::flags::of_map(paths, &args)?;
    command.identity = stored.header.identity.iter().map(|part| part.0.clone()).collect();
    command.mends.clone_from(&stored.header.mends);
    Ok((args, command))
}

/// Writes the results of the commands that an earlier process has sent, as that process would have. The caller holds
/// the [`JobLock`].
async fn collect(
    paths: &NodePaths,
    session: &mut NodeSession,
    mut stored: StoredJob,
    job: &MapJobView,
) -> Result<u8, CliError> {
    let path = stored.path().to_owned();
    let unread = |error: io::Error| CliError::file("read", path.display(), &error);
    let (args, mut command) = enter(paths, &mut stored)?;
    command.sent_settings = Some(stored.header.settings.clone());
    command.file_flags.inputs_in_folder = stored.header.inputs_in_folder.iter().map(|path| path.to_path()).collect();
    // They were shown when the job began.
    command.differences.clear();
    let (work, mut report) = super::prepare(paths, command, &args, stored.id).await?;
    report.is_collecting = true;

    for listed in job.progress.commands.iter().filter(|listed| listed.error.is_none()) {
        if let Some(task) = &listed.task_id {
            crate::follow::hangup::withdraw_limit(&mut session.client, task).await;
        }
    }

    let (commands, files) = stored.commands().map_err(unread)?;
    let (names, sender) = NameSource::of_sent(files);
    let tasks = DetachedTasks::new(work.client(), stored.id);
    rc_node_base::boxed::spawn(list_commands(tasks, commands, sender));
    let run = MapRun::new(&work, &args, names, report, RunRole::Collecting, None);
    let code = work.syncing(run.all(session)).await?;

    if work.has_ended.get() {
        if code == 0 {
            remove_detached_files(&mut session.client, stored.id).await;
        }
        let failed_files = (code == 0 || code < COUNTED_MAX && args.max_replace_args.is_none()).then_some(code.into());
        if release_results(&mut session.client, job, failed_files.unwrap_or(usize::MAX)).await? == ResultHold::Kept {
            let id = &job.batch_id;
            let text =
                format!("rc-node: the cluster keeps the results for another `attach`; to delete them: rc-node rm {id}");
            ProgressReporter::stderr().notice(&text);
        }
        stored.close(code != 0);
    }
    Ok(code)
}

/// Gives the run the stored commands, each with its task.
async fn list_commands(
    mut tasks: DetachedTasks,
    commands: impl Iterator<Item = io::Result<SentCommand>> + Send,
    sender: mpsc::Sender<Result<ListedWork, CliError>>,
) {
    for command in commands {
        let listed = match command {
            Ok(command) => tasks.with_task(command).await.map(|command| ListedWork::Sent(Box::new(command))),
            Err(error) => Err(CliError::file("read", "the commands of the job", &error)),
        };
        if sender.send(listed).await.is_err() {
            return;
        }
    }
}

/// Shows the progress of a job, and the output of its agent.
pub(super) async fn follow(session: &mut NodeSession, job: &MapJobView, name: &str) -> Result<u8, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    let mut progress = ProgressReporter::stderr();
    let mut log_client = session.client.another();
    let mut log = PrintedLog::of_agent();
    let mut client = session.client.another();
    let mut shared = progress.share();
    let output = async {
        if job.has_agent {
            // The result says what is missing.
            drop(
                logs::print(
                    &mut log_client,
                    &job.task_id,
                    LogsQuery { follow: true },
                    TaskLogFormat::Streams,
                    &mut log,
                    progress.share(),
                )
                .await,
            );
            log.written().await;
        }
    };
    let states = async {
        let mut follower = JobFollower::begin(&mut client, &job.batch_id).await?;
        let mut delays = DelayWatch::default();
        while !follower.view.is_over() {
            if shared.is_terminal() {
                shared.tell(&progress_line(&follower.view, delays.for_progress_line().as_deref()), "");
            }
            // An agent prints such notices itself.
            if !job.has_agent {
                delays.examine_job(&mut client, &follower.view).await.iter().for_each(|text| shared.notice(text));
            }
            tokio::time::sleep(follower.pause).await;
            follower.look(&mut client).await?;
        }
        Ok::<_, CliError>(())
    };

    let mut ended = Box::pin(async {
        tokio::pin!(output);
        tokio::select! {
            () = &mut output, if job.has_agent => Ok(()),
            // A dry run is no job.
            over = states, if !job.batch_id.is_empty() => async { over?; output.await; Ok::<_, CliError>(()) }.await,
        }
    });
    loop {
        tokio::select! {
            ended = &mut ended => break ended?,
            () = interrupt.hit() => {}
        }

        let choice = if is_asked(&interrupt) { Some(ask(&mut interrupt, &mut progress.share()).await) } else { None };
        match choice {
            Some(InterruptChoice::GoOn) => continue,
            Some(InterruptChoice::Cancel) if job.has_agent => drop(session.client.call(CANCEL.of(&job.task_id)).await?),
            Some(InterruptChoice::Cancel) => drop(session.client.call(CANCEL_BATCH.of(&job.batch_id)).await?),
            _ => progress.share().notice(&detach::still_running(name)),
        }

        return Ok(if choice == Some(InterruptChoice::Detach) { ExitKind::Ok.code() } else { interrupt.code() });
    }
    drop(ended);
    progress.clear();

    match log.broken.clone() {
        // The reader of the output is gone; end as a program does on a closed pipe.
        Some(error) if error.exit == ExitKind::Ok => Ok(ExitKind::BrokenPipe.code()),
        Some(error) => Err(error),
        None if job.has_agent => {
            let view = end_of(&mut session.client, &job.task_id).await?;
            crate::exec::follow::finish(&session.client, &view, &log).await
        }
        None => report_end(session, &job.batch_id, name).await,
    }
}

/// Sums up a job whose results this process does not write.
async fn report_end(session: &mut NodeSession, id: &str, name: &str) -> Result<u8, CliError> {
    let view = job_view(&mut session.client, id).await?;
    let job = session.client.call(MAP_JOB.of(id)).await?;
    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("rc-node: {name}: {}", summary(&view, &job.devices)));

    let is_here = |peer: &PeerView| peer.me && Some(&peer.name) == job.device.as_ref();
    let peers = session.client.call(PEERS.call()).await?;
    match job.device.as_ref().filter(|_| job.progress.detached.is_some() || job.attach_line.is_some()) {
        Some(_) if peers.iter().any(is_here) => {
            progress
                .notice("rc-node: another `attach` has taken the results; `map --resume` repeats those that are gone");
        }
        Some(device) => progress.notice(&where_to_attach(name, device)),
        None => {}
    }
    if view.failed > 0 {
        progress.notice(&format!("rc-node: to see what has failed: rc-node show {}", shell_word(name)));
    }
    Ok(u8::try_from(view.failed + view.cancelled).unwrap_or(u8::MAX).min(COUNTED_MAX))
}
