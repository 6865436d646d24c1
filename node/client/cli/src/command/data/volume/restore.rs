//! `volume restore` and `volume put`: replace the files of a volume, and say how to undo that.

use super::{age, notice, tell_of_task};
use crate::catalog::breakage;
use crate::error::{CliError, ExitKind};
use crate::prepare::kept_folder;
use crate::progress::{ProgressReporter, transfers};
use crate::session::{NodePaths, NodeSession};
use crate::stored::LocalSource;
use rc_node_base::calendar::past_time::parse_past_time;
use rc_node_base::calendar::time_zone;
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_node_client::FilesError;
use rc_node_model::api::{SnapshotView, VolumeRestoreRequest, VolumeView};
use rc_node_model::routes::{RESTORE_VOLUME, SNAPSHOT_VOLUME, VOLUME};
use rc_node_tree::{LocalTree, WalkOptions};
use rc_scheduler::shell_word;
use std::path::Path;

pub(super) async fn restore(
    session: &mut NodeSession,
    name: &str,
    at: Option<String>,
    number: Option<u64>,
    revision: Option<bool>,
) -> Result<(), CliError> {
    let until = at
        .as_ref()
        .map(|text| parse_past_time(text, &jiff::Timestamp::now().to_zoned_datetime(time_zone::own())))
        .transpose();
    let until_ms = until.map_err(|why| CliError::usage(why, ""))?.map(|at| at.as_millisecond());
    let before = session.client.call(VOLUME.of(name)).await?;

    let is_meant = |it: &&SnapshotView| match it.made_at.as_deref().and_then(parse_rfc3339).zip(until_ms) {
        Some((made_ms, until_ms)) => !it.set_aside && made_ms as i64 <= until_ms,
        None => Some(it.number) == number,
    };
    let Some(snapshot) = before.snapshots.iter().find(is_meant) else {
        let wanted = at.map_or_else(|| number.unwrap_or_default().to_string(), |at| format!("from {at} or earlier"));
        let hint = format!("`rc-node volume ls {}` lists them", shell_word(name));
        return Err(CliError::new(ExitKind::NotFound, format!("the volume {name} has no snapshot {wanted}"), "", hint));
    };

    let mut request = VolumeRestoreRequest::default();
    request.snapshot = Some(snapshot.number);
    request.revision = revision;
    tell_of_task(&before);
    replace(session, name, &request, &format!("snapshot {}, made {} ago", snapshot.number, age(snapshot))).await
}

pub(super) async fn put(paths: &NodePaths, session: &mut NodeSession, name: &str, dir: &Path) -> Result<(), CliError> {
    if !dir.metadata().map_err(|error| CliError::file("read", dir.display(), &error))?.is_dir() {
        return Err(CliError::usage(format!("{} is not a directory", dir.display()), "name the directory that has it"));
    }
    let source = listed(dir, Some(paths))?;
    let replaced = match session.client.call(VOLUME.of(name)).await.map_err(CliError::from) {
        Ok(before) => confirm_put(session, before).await?,
        Err(error) if error.exit == ExitKind::NotFound => {
            notice(&format!("{name} is a new volume"));
            None
        }
        Err(error) => return Err(error),
    };

    let stored = async { Ok::<_, CliError>(source.store(paths, String::new()).await?) };
    let mut blob = transfers::storing(&ProgressReporter::stderr().with_bars(true), source.bytes(), stored).await?.blob;
    if let Some(snapshot) = replaced
        && kept_folder::is_kept(paths, &snapshot).await
        && !kept_folder::is_kept(paths, &blob).await
    {
        let volume = kept_folder::with_files(paths, &snapshot, &blob).await?;
        blob = listed(volume.path(), None)?.store(paths, String::new()).await?.blob;
    }

    let mut request = VolumeRestoreRequest::default();
    request.blob = Some(blob);
    replace(session, name, &request, &dir.display().to_string()).await
}

/// Lists a directory as a snapshot does, so that the volume's next one has few new pieces.
fn listed(dir: &Path, left_out: Option<&NodePaths>) -> Result<LocalSource, FilesError> {
    let mut options = WalkOptions::default();
    options.is_confirmed = true;
    options.is_exact = true;
    options.keeps_all_links = true;
    options.cuts_files = true;
    options.data_dir = left_out.map(|paths| paths.data_dir.clone());
    Ok(LocalSource::Directory(LocalTree::walk(dir, &options)?))
}

/// Asks at a terminal before files are replaced; a script goes on. Returns their snapshot.
async fn confirm_put(session: &mut NodeSession, volume: VolumeView) -> Result<Option<String>, CliError> {
    // The restore reports a device that does not answer.
    let volume = session.client.call(SNAPSHOT_VOLUME.of(&volume.name)).await.unwrap_or(volume);
    let Some(newest) = volume.snapshots.iter().find(|it| !it.set_aside && it.bytes > 0) else { return Ok(None) };
    notice(&format!("this replaces all files of {}", volume.name));
    breakage::ask()?;
    tell_of_task(&volume);
    Ok(Some(newest.blob.clone()))
}

async fn replace(
    session: &mut NodeSession,
    name: &str,
    request: &VolumeRestoreRequest,
    source: &str,
) -> Result<(), CliError> {
    let view = session.client.call(RESTORE_VOLUME.of(name).body(crate::describe::request::to_json(request))).await?;
    let parts = if view.revision_restored == Some(true) { "files and the revision" } else { "files" };
    notice(&format!("{} has the {parts} of {source}", view.name));
    if view.revision_restored == Some(false) {
        notice(
            "its service was updated since, and keeps that update; to take it back, too, repeat this with --revision",
        );
    }

    if let Some(earlier) = view.snapshots.iter().find(|it| it.before_restore) {
        notice(&format!(
            "to undo that, run: rc-node volume restore {} --snapshot {}{}",
            shell_word(&view.name),
            earlier.number,
            if request.revision == Some(true) { " --revision" } else { "" }
        ));
    }
    Ok(())
}
