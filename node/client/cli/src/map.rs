//! Runs a shell command for each of many files, for `map`, `watch`, `attach` and schedules. At any time only some files
//! are under way, so neither memory nor the room for blobs limits their number.

#[cfg(unix)]
pub(crate) mod agent;
mod attach;
mod cluster;
mod description;
mod detach;
mod flags;
pub(crate) mod fresh;
mod helpers;
mod name_list;
mod names;
mod preview;
pub(crate) mod remote;
mod report;
mod run;
mod similar_notices;
pub(crate) mod value_lists;
mod watch;

use crate::args::MapArgs;
use crate::error::{CliError, ExitKind};
use crate::notices::NoticeKind;
use crate::session::{CommandPermission, NodePaths, NodeSession};
pub(crate) use attach::attach;
pub(crate) use description::typed_line;
use names::NameSource;
use rc_node_map::job_lock::{JobAccess, JobLock};
use rc_node_map::journal::MapJournal;
use rc_node_map::record::JobRecord;
use rc_node_map::sent::JobFile;
use rc_node_map::work::{FileCommand, MapContext, delete_setting};
use rc_node_model::api::new_batch_id;
use rc_node_model::map_job::{MapJobRequest, MapProgress};
use rc_scheduler::BatchId;
use report::MapReport;
use run::MapRun;
pub(crate) use watch::watch;

/// The part that this process has in its job.
enum RunRole {
    /// `map`, which the user waits for.
    Attached(JobFile),
    /// `map --detach`.
    Detaching(JobFile),
    /// `attach`, which writes the results of commands that an earlier process has sent.
    Collecting,
    /// The agent with this task.
    #[cfg_attr(windows, expect(dead_code, reason = "Windows runs no agents"))]
    Agent(String),
}

/// Errors of rc-node must not look like a number of failed commands.
pub(crate) fn as_internal_error(error: CliError) -> CliError {
    match error.exit {
        ExitKind::Usage | ExitKind::Ok => error,
        _ => error.with_exit(ExitKind::ExecOurs),
    }
}

/// Stores what all commands get, and opens the journal.
async fn prepare(
    paths: &NodePaths,
    mut command: FileCommand,
    args: &MapArgs,
    job: BatchId,
) -> Result<(MapContext, MapReport), CliError> {
    command.create_destination()?;
    let inputs = flags::upload(&mut command, paths).await?;
    let mut settings = command.settings();
    settings.extend([delete_setting(command.deletes)]);
    let mut journal = MapJournal::of_map(&paths.data_dir, &command.identity, &command.here, settings)?;

    let mut report = MapReport::new(args.keep_order);
    report.label = Some(command.label.clone());
    report.resumes = args.resume;
    report.jobs = args.jobs;
    if args.pipe {
        report.noun = "block";
    }
    command.differences.drain(..).for_each(|notice| report.notice(notice));
    if !args.resume {
        if let earlier @ 1.. = journal.earlier() {
            let text = format!(
                "this command has run here before (files done: {earlier}); --resume skips those that have not changed"
            );
            report.notice((NoticeKind::Resumed, text));
        }
        journal.begin_anew();
    } else if journal.is_empty() && command.sent_settings.is_none() {
        report.notice((NoticeKind::Resumed, "no earlier run of this command in this directory is known".to_owned()));
    }

    command.job = Some(job);
    Ok((MapContext::new(paths, command, inputs, journal)?, report))
}

/// Runs a `map` of this device's files. `typed` is its line for people.
pub(crate) async fn map_here(paths: &NodePaths, args: &MapArgs, typed: String) -> Result<u8, CliError> {
    let mut command = flags::of_map(paths, args)?;
    let mut names = NameSource::of(paths, args, &command)?;
    if args.each.files.here {
        names.keep_home(args, &mut command).await?;
    }
    if args.each.files.dry_run {
        return preview::print(paths, &command, names).await;
    }
    map_names(paths, args, (command, names), typed).await
}

async fn map_names(
    paths: &NodePaths,
    args: &MapArgs,
    (command, names): (FileCommand, NameSource),
    typed: String,
) -> Result<u8, CliError> {
    // The lock comes before the node, which may run inside the other run's process and end with it.
    let access = if args.resume { JobAccess::Exclusive } else { JobAccess::Shared };
    let _lock = JobLock::take(paths, &command.here, &args.command, access).await.map_err(as_internal_error)?;

    let session = match args.detach {
        // The job goes on without this process, so the node has to, too.
        true => NodeSession::daemon(paths).await,
        false => NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await,
    };

    let mut session = session.map_err(as_internal_error)?;
    let done = async {
        if args.resume {
            attach::collect_earlier(paths, &mut session, &command).await?;
        } else {
            attach::discard_hung_up(paths, &mut session, &command).await;
        }
        let job = new_batch_id(None, rc_node_base::clock::now().wall_ms);
        let (work, report) = prepare(paths, command, args, job).await?;
        let mends = work.command.previous_run.map(|run| run.to_string());
        let request = MapJobRequest { mends, ..description::request(args, typed) };
        let record = JobRecord::begin(paths, job, request, MapProgress::default());

        let file = JobFile::new(paths, job, flags::for_attach(args, &work.command), &work.command);
        let role = if args.detach { RunRole::Detaching(file) } else { RunRole::Attached(file) };
        work.syncing(MapRun::new(&work, args, names, report, role, Some(record)).all(&mut session)).await
    };

    let done = done.await.map_err(as_internal_error);
    session.close();
    done
}
