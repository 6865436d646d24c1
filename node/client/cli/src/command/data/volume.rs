//! `volume`: lists, fetches, fills, restores, moves and removes the volumes that commands name with `--volume`.

mod restore;

use crate::args::OutputArgs;
use crate::catalog::breakage;
use crate::error::{CliError, ExitKind};
use crate::interrupt::fetched;
use crate::output::{ColourRole, FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::prepare::kept_folder;
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use crate::stored::fetch_directory;
use clap::{Args, Subcommand};
use rc_node_base::units::{show_duration, show_size};
use rc_node_model::api::{SnapshotView, VolumeMoveRequest, VolumeStatus, VolumeView};
use rc_node_model::health::of_volume;
use rc_node_model::routes::{MOVE_VOLUME, REMOVE_VOLUME, SNAPSHOT_VOLUME, VOLUME, VOLUMES, VolumeRemovalQuery};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node serve add notes --port 8000 --volume notes:data --in app.py -- python3 app.py
  rc-node volume ls
  rc-node volume get notes saved/
  rc-node volume restore notes --at yesterday
A volume is created by the first command that names it. `rc-node help volumes` says more.")]
pub(crate) struct VolumeArgs {
    #[command(subcommand)]
    verb: VolumeVerb,
}

#[derive(Subcommand, Debug)]
enum VolumeVerb {
    /// List the volumes with their devices and copies, or the snapshots of one
    #[command(visible_alias = "list", after_help = "Examples:\n  rc-node volume ls\n  rc-node volume ls notes")]
    Ls {
        /// List the snapshots of this volume
        volume: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Copy the files of a volume into a new directory, or back to the directory of --here, also while its command runs
    #[command(
        after_help = "Examples:\n  rc-node volume get bot\n  rc-node volume get notes saved/\n  rc-node volume get notes before/ --snapshot 12"
    )]
    Get {
        /// The volume's name
        volume: String,
        /// The directory, which must be new, empty, or the one that --here has sent
        #[arg(default_value = ".")]
        dir: PathBuf,
        /// Fetch this snapshot of `volume ls NAME` [default: the files as they are now]
        #[arg(long, value_name = "N")]
        snapshot: Option<u64>,
    },
    /// Replace the files of a volume with those of a directory; creates the volume if it is new
    #[command(
        after_help = "Example:\n  rc-node volume put notes data/\nAll files go along, also hidden and ignored ones."
    )]
    Put {
        /// The volume's name
        volume: String,
        /// The directory, which no program should be writing to
        dir: PathBuf,
    },
    /// Put the files of an earlier snapshot back; the present ones are kept as a snapshot
    #[command(after_help = "\
Examples:
  rc-node volume restore notes --at yesterday
  rc-node volume restore notes --at '2h ago'
  rc-node volume restore notes --snapshot 12
Its service stops meanwhile, and starts again with those files.")]
    Restore {
        /// The volume's name
        volume: String,
        /// The last snapshot up to this time: yesterday, 'yesterday 18:00', 9:30, 2026-05-01 or '2h ago'
        #[arg(long, value_name = "TIME", required_unless_present = "snapshot", conflicts_with = "snapshot")]
        at: Option<String>,
        /// This snapshot of `volume ls NAME`
        #[arg(long, value_name = "N")]
        snapshot: Option<u64>,
        /// Return the service to the command and software that it had then, too [default with --here, parts or an absolute path]
        #[arg(long)]
        revision: bool,
        /// Keep the current command of the service or schedule
        #[arg(long, conflicts_with = "revision")]
        files_only: bool,
    },
    /// Move a volume and its command to another device, without losing a write
    #[command(after_help = "Example:\n  rc-node volume move notes nas")]
    Move {
        /// The volume's name
        volume: String,
        /// The device's name or id
        device: String,
        /// If the volume's device is gone, continue from the newest snapshot; later writes are set aside if they turn up
        #[arg(long)]
        force: bool,
    },
    /// Delete a volume with all its snapshots, or a snapshot that was set aside
    #[command(after_help = "Examples:\n  rc-node volume rm notes\n  rc-node volume rm notes --snapshot 31")]
    Rm {
        /// The volume's name
        volume: String,
        /// Delete only this snapshot
        #[arg(long, value_name = "N")]
        snapshot: Option<u64>,
    },
}

pub(crate) async fn volume(paths: &NodePaths, VolumeArgs { verb }: VolumeArgs) -> Result<u8, CliError> {
    // A device on which `exec` runs without a node has volumes, too.
    let mut session = NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await?;
    let done = match verb {
        VolumeVerb::Ls { volume, output } => list(&mut session, volume, output.output).await,
        VolumeVerb::Get { volume, dir, snapshot } => get(paths, &mut session, &volume, &dir, snapshot).await,
        VolumeVerb::Put { volume, dir } => restore::put(paths, &mut session, &volume, &dir).await,
        VolumeVerb::Restore { volume, at, snapshot, revision, files_only } => {
            restore::restore(&mut session, &volume, at, snapshot, (revision || files_only).then_some(revision)).await
        }
        VolumeVerb::Move { volume, device, force } => move_to(&mut session, &volume, device, force).await,
        VolumeVerb::Rm { volume, snapshot } => remove(&mut session, &volume, snapshot).await,
    };
    session.close();
    done.map(|()| ExitKind::Ok.code())
}

/// The time since a snapshot was made.
fn age(snapshot: &SnapshotView) -> String {
    OutputStyle::of_stdout().age(snapshot.made_at.as_ref()).text
}

/// A service is stopped for a move or a restore, but a task is not.
fn tell_of_task(view: &VolumeView) {
    if let Some(task) = view.used_by.as_ref().filter(|user| user.starts_with("task")) {
        notice(&format!("waiting for {task} to end"));
    }
}

async fn list(session: &mut NodeSession, name: Option<String>, format: OutputFormat) -> Result<(), CliError> {
    let volumes = match &name {
        Some(name) => vec![session.client.call(VOLUME.of(name)).await?],
        None => session.client.call(VOLUMES.call()).await?,
    };
    match name {
        Some(_) => FormatPrinter::stdout(format).list(&volumes[0].snapshots)?,
        None => FormatPrinter::stdout(format).list(&volumes)?,
    }
    volumes.iter().flat_map(of_volume).for_each(|trouble| notice(&format!("{}; {}", trouble.text(), trouble.advice)));
    Ok(())
}

async fn get(
    paths: &NodePaths,
    session: &mut NodeSession,
    name: &str,
    dir: &Path,
    number: Option<u64>,
) -> Result<(), CliError> {
    let made = if number.is_none() { session.client.call(SNAPSHOT_VOLUME.of(name)).await.err() } else { None };
    let view = session.client.call(VOLUME.of(name)).await?;
    // Without its device, only a snapshot that others have can be fetched.
    let is_reachable = |it: &SnapshotView| {
        view.status != VolumeStatus::Offline || it.devices.iter().any(|device| *device != view.device)
    };
    let is_meant = |it: &&SnapshotView| number.map_or(!it.set_aside && is_reachable(it), |number| it.number == number);
    let Some(snapshot) = view.snapshots.iter().find(is_meant) else {
        let what = format!(
            "the volume {name} has no {}",
            number.map_or("snapshot".to_owned(), |number| format!("snapshot {number}"))
        );
        let why = made.map(|error| error.to_string());
        let why = why
            .or_else(|| view.snapshots.is_empty().then(|| "no command has used it yet".to_owned()))
            .unwrap_or_default();
        return Err(CliError::new(ExitKind::NotFound, what, why, format!("`rc-node volume ls {name}` lists them")));
    };

    let is_current = number.is_none() && made.is_none();
    if !fetched(kept_folder::fetch(paths, &view.name, &snapshot.blob, dir, is_current)).await? {
        fetched(fetch_directory(paths, &snapshot.blob, dir)).await?;
    }
    if let Some(error) = made {
        let why = CliError::from(error).why;
        notice(&format!(
            "rc-node: these are the files of snapshot {}, made {} ago: {why}",
            snapshot.number,
            age(snapshot)
        ));
    }
    Ok(())
}

async fn move_to(session: &mut NodeSession, name: &str, device: String, force: bool) -> Result<(), CliError> {
    let before = session.client.call(VOLUME.of(name)).await?;
    tell_of_task(&before);

    let mut request = VolumeMoveRequest::default();
    request.device = device;
    request.force = force;
    let view = session.client.call(MOVE_VOLUME.of(name).body(serde_json::to_vec(&request).unwrap_or_default())).await?;

    let is_taken_over = matches!(before.status, VolumeStatus::Offline | VolumeStatus::Unavailable) && force;
    let is_start = |it: &&SnapshotView| !it.set_aside && before.snapshots.iter().any(|known| known.blob == it.blob);
    let from = view.snapshots.iter().find(is_start).filter(|_| is_taken_over);
    let from = from.map(|it| format!(", from snapshot {} of {} ago", it.number, age(it))).unwrap_or_default();
    notice(&format!("{} is on {}{from}", view.name, view.device));
    Ok(())
}

async fn remove(session: &mut NodeSession, name: &str, snapshot: Option<u64>) -> Result<(), CliError> {
    let view = session.client.call(VOLUME.of(name)).await?;
    if snapshot.is_none() && view.used_by.is_none() && ProgressReporter::stderr().is_terminal() {
        notice(&format!("this deletes {} with all its snapshots", view.name));
        breakage::ask()?;
    }
    session.client.call(REMOVE_VOLUME.of(name).query(&VolumeRemovalQuery { snapshot })).await?;
    Ok(())
}

impl TableRow for VolumeView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["VOLUME", "STATUS", "SIZE", "DEVICE", "COPIED", "TO", "USED BY"], &["FAILOVER"]);
    const FIT: TableFit = TableFit { spare: &["TO", "SIZE", "USED BY"], clipped: &["TO", "USED BY"] };
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        let mut status = StyledCell::new(serde_json::json!(self.status).as_str().unwrap_or_default().replace('_', " "));
        if matches!(self.status, VolumeStatus::Offline | VolumeStatus::Unavailable) {
            status.paint = ColourRole::Bad;
        }
        let failover = self.failover.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        vec![
            StyledCell::new(&self.name),
            status,
            StyledCell::some(self.bytes.map(show_size)),
            StyledCell::new(&self.device),
            StyledCell::some(self.copied_at.as_ref().map(|at| format!("{} ago", style.age(Some(at)).text))),
            StyledCell::some(Some(self.copies.join(", ")).filter(|names| !names.is_empty())),
            StyledCell::some(self.used_by.as_ref()),
            StyledCell::some(failover.map(show_duration)),
        ]
    }
}

impl TableRow for SnapshotView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["SNAPSHOT", "AGE", "SIZE", "MADE ON", "DEVICES", "NOTE"], &["BLOB"]);
    const FIT: TableFit = TableFit { spare: &["MADE ON", "DEVICES"], clipped: &["DEVICES"] };
    fn id(&self) -> String {
        self.number.to_string()
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        let notes = [
            (self.set_aside, "set aside"),
            (self.before_restore, "before a restore"),
            (self.before_update, "before an update"),
        ];
        let notes = Vec::from_iter(notes.into_iter().filter_map(|(holds, note)| holds.then_some(note)));
        vec![
            StyledCell::new(self.id()),
            style.age(self.made_at.as_ref()),
            StyledCell::new(show_size(self.bytes)),
            StyledCell::new(&self.made_on),
            StyledCell::new(self.devices.join(", ")),
            StyledCell::some((!notes.is_empty()).then(|| notes.join(", "))),
            StyledCell::new(&self.blob),
        ]
    }
}

fn notice(text: &str) {
    ProgressReporter::stderr().notice(text);
}
