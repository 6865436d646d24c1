//! `map`: runs a shell command for each of many files, on all devices, as if it ran here. At any time only some files are
//! under way, so neither memory nor the room for blobs limits their number.

#[cfg(unix)]
pub(super) mod agent;
mod attach;
mod cluster;
mod commit;
mod detach;
mod earlier_tasks;
mod inline_window;
mod inputs;
mod job;
mod names;
mod preview;
mod record;
mod redo;
pub(super) mod remote;
mod report;
mod resume;
mod run;
mod sent;
mod submitter;
mod sync;
mod trees;
mod uploads;
mod watch;
mod window;
mod work;

use crate::args::MapArgs;
use crate::error::{CliError, ExitKind};
use crate::notices::NoticeKind;
use crate::session::{CommandPermission, NodePaths, NodeSession};
pub(super) use attach::{attach, where_to_attach};
use journal::MapJournal;
use names::NameSource;
use rc_node_map::{journal, layout, presence, template, turns};
use rc_node_model::api::new_batch_id;
use rc_node_model::map_job::MapProgress;
use rc_scheduler::BatchId;
use record::JobRecord;
pub(super) use record::typed_line;
use report::MapReport;
use run::{MapRun, RunRole};
use sent::JobFile;
use std::ffi::OsString;
pub(super) use watch::watch;
use work::{FileCommand, MapContext, delete_setting};

/// Errors of rc-node must not look like a number of failed commands.
fn as_internal_error(error: CliError) -> CliError {
    match error.exit {
        ExitKind::Usage | ExitKind::Ok => error,
        _ => error.with_exit(ExitKind::ExecOurs),
    }
}

pub(super) async fn map(place: &NodePaths, args: MapArgs) -> Result<u8, CliError> {
    let typed = record::typed_line(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
    if let Some(remote) = remote::RemoteMap::of(&args, &typed)? {
        return remote.run(place).await.map_err(as_internal_error);
    }

    let command = FileCommand::of_map(&args)?;
    let names = NameSource::of(place, &args, &command)?;
    if args.each.files.dry_run {
        return preview::print(place, &command, names).await;
    }

    let session = match args.detach {
        // The job goes on without this process, so the node has to, too.
        true => NodeSession::daemon(place).await,
        false => NodeSession::daemon_or_embedded(place, CommandPermission::Needed).await,
    };
    let mut session = session.map_err(as_internal_error)?;
    let done = async {
        if args.resume {
            attach::collect_earlier(place, &mut session, &command).await?;
        }
        let job = new_batch_id(None, rc_node_base::clock::now().wall_ms);
        let (work, report) = prepare(place, command, &args, job).await?;
        let request = record::request(&args, typed);
        let record = JobRecord::begin(place, job, request, MapProgress::default());

        let file = JobFile::new(place, job, &args, &work.command);
        let role = if args.detach { RunRole::Detaching(file) } else { RunRole::Attached(file) };
        work.syncing(MapRun::new(&work, &args, names, report, role, Some(record)).all(&mut session)).await
    };
    let done = done.await.map_err(as_internal_error);
    session.close();
    done
}

/// Stores what all commands get, and opens the journal.
async fn prepare(
    place: &NodePaths,
    mut command: FileCommand,
    args: &MapArgs,
    job: BatchId,
) -> Result<(MapContext, MapReport), CliError> {
    command.create_destination()?;
    let inputs = command.upload(place).await?;
    let mut settings = command.settings();
    settings.extend([delete_setting(command.deletes)]);
    let mut journal = MapJournal::of_map(&place.data_dir, &command.identity, &command.here, settings)?;

    let mut report = MapReport::new(args.keep_order);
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
    Ok((MapContext::new(place, command, inputs, journal), report))
}

/// The files of a command, for people.
fn shown(names: &[OsString]) -> String {
    let first = names.first().map(|name| name.to_string_lossy()).unwrap_or_default();
    if names.len() > 1 { format!("{first} and {} more", names.len() - 1) } else { first.into_owned() }
}
