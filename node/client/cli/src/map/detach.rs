//! Leaves the commands of a `map` to the cluster as one batch, whose files are on another device, too.

use super::report::MapReport;
use crate::args::MapArgs;
use crate::client::{ApiClient, post_pieces};
use crate::describe::request;
use crate::error::{CliError, ExitKind};
use crate::notices::NoticeKind;
use crate::progress::ProgressReporter;
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_base::units::show_size;
use rc_node_map::inputs::InputCache;
use rc_node_map::work::{MapContext, task_name};
use rc_node_model::api::{BatchAccepted, ExplainRowView, JSON_LINES, PeerView, StoreView};
use rc_node_model::conventions::LANE_LABEL;
use rc_node_model::map_job::DetachedCommands;
use rc_node_model::reasons::ReasonKind;
use rc_node_model::request::TaskRequest;
use rc_node_model::routes::{EXPLAIN, PEERS, STORES, SUBMIT_BATCH, StoresQuery};
use rc_scheduler::shell_word;
use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::Path;
use std::time::Duration;
use tempfile::SpooledTempFile;

/// Requests of up to this many bytes need no file.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// Pause between two looks at the devices that install the software.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(super) fn too_old() -> CliError {
    let hint = "if the running node is older than this program, start it again";
    CliError::new(ExitKind::Failed, "the node cannot take the job over", "", hint)
}

pub(super) fn still_running(job: &str) -> String {
    format!("rc-node: the job continues; to see it again: rc-node attach {}", shell_word(job))
}

fn room_of(store: &StoreView) -> u64 {
    let on_disk =
        store.disk_free_bytes.map(|free| free.saturating_add(store.prunable).saturating_sub(BLOB_SPARE_BYTES));
    store.max_bytes.saturating_sub(store.kept()).min(on_disk.unwrap_or(u64::MAX))
}

/// Fails unless this device and one more have room for files of this length, and for the common inputs.
pub(super) async fn check_room(
    client: &mut ApiClient,
    args: &MapArgs,
    bytes: u64,
    common: &InputCache,
    report: &mut MapReport,
) -> Result<(), CliError> {
    if args.each.files.stdin.as_ref().is_some_and(|file| !Path::new(file).is_file()) {
        return Err(CliError::usage("a detached job cannot read its --stdin again", "save the input in a file first"));
    }
    let stores = client.call(STORES.call().query(&StoresQuery { limit: Some(0) })).await?.devices;
    let peers = client.call(PEERS.call()).await?;
    let Some((here, others)) = stores.split_first() else { return Ok(()) };
    let is_guest = |peer: &PeerView| peer.membership.as_deref().is_some_and(|role| role.ends_with("-only"));
    let others = others.iter().filter(|store| !peers.iter().any(|peer| peer.id == store.device_id && is_guest(peer)));

    let all = bytes.saturating_add(common.bytes().await);
    let largest = others.clone().max_by_key(|store| room_of(store));
    let mut needs = [(here, bytes)].into_iter().chain(largest.map(|store| (store, all)));
    if let Some((store, needed)) = needs.find(|(store, needed)| room_of(store) < *needed) {
        let needed = show_size(needed);
        let room = show_size(room_of(store));
        let which = if store.device_id == here.device_id { "this device" } else { "the device with the most room" };
        let why = format!(
            "the files take {needed} here and on one more device; {which}, {}, has {room} for them",
            store.device
        );
        let hint = "take fewer files, or free room (`rc-node blob ls --all`); a map that stays attached, and one of \
                    DEVICE:/path, need room for only a few files at a time";

        return Err(CliError::new(
            ExitKind::Failed,
            "the cluster lacks the room for this job; nothing was sent",
            why,
            hint,
        ));
    }

    let left = others.map(room_of).fold(0, u64::saturating_add).saturating_sub(all);
    if largest.is_some() && left < bytes {
        let text = format!(
            "the other devices have only {} for the results; commands fail when that is used up",
            show_size(left)
        );
        report.notice((NoticeKind::Differs, text));
    }
    Ok(())
}

/// The requests of the commands, as lines of JSON.
pub(super) struct DetachedBatch {
    lines: SpooledTempFile,
    commands: u32,
    files: u32,
    /// With `--jobs N`, N and the names of the last N commands.
    lanes: Option<(usize, VecDeque<String>)>,
}

/// A batch that the node has accepted.
pub(super) struct SubmittedBatch {
    pub(super) commands: DetachedCommands,
    accepted: BatchAccepted,
}

fn unspooled(error: &io::Error) -> CliError {
    CliError::file("store", "the list of commands", error)
}

impl DetachedBatch {
    /// `dir` is on a disk, which the temporary directory may not be.
    pub(super) fn new(dir: &Path, jobs: Option<usize>) -> Self {
        let lanes = jobs.map(|jobs| (jobs, VecDeque::new()));
        Self { lines: SpooledTempFile::new_in(MEMORY_BYTES_MAX, dir), commands: 0, files: 0, lanes }
    }

    /// Adds the request for these files, and returns its place.
    pub(super) fn add(&mut self, mut task: TaskRequest, names: &[OsString]) -> Result<u32, CliError> {
        task.name = task_name(&rc_node_map::shown(names));
        if let Some((jobs, last)) = &mut self.lanes {
            let unique = format!("{} #{}", task.name.unwrap_or_default(), self.commands + 1).trim().to_owned();
            if last.len() == *jobs {
                task.after.extend(last.pop_front());
            }
            task.labels.insert(LANE_LABEL.to_owned(), (self.commands as usize % *jobs + 1).to_string());
            last.push_back(unique.clone());
            task.name = Some(unique);
        }

        self.lines.write_all(&[request::encode(task), b"\n".to_vec()].concat()).map_err(|error| unspooled(&error))?;
        self.files += names.len() as u32;
        self.commands += 1;
        Ok(self.commands - 1)
    }

    /// Submits the batch, if it has any command. The node answers when another device has the files.
    pub(super) async fn submit(
        &mut self,
        work: &MapContext,
        report: &MapReport,
    ) -> Result<Option<SubmittedBatch>, CliError> {
        if self.commands == 0 {
            return Ok(None);
        }
        report.progress.share().tell("copying the files to another device", "");
        self.lines.rewind().map_err(|error| unspooled(&error))?;
        let head = serde_json::json!({ "name": work.batch_name() }).to_string().into_bytes();
        let lines = [Ok(head)].into_iter().chain(BufReader::new(&mut self.lines).split(b'\n'));
        let lines =
            lines.map(|line| line.map(|line| [line, b"\n".to_vec()].concat()).map_err(|error| unspooled(&error)));

        let answer = post_pieces(&work.place.socket, &SUBMIT_BATCH.call().uri, JSON_LINES, None, lines).await?;
        let accepted: BatchAccepted = answer?.json()?;
        let commands = DetachedCommands { batch_id: accepted.batch_id.clone(), files: self.files };
        Ok(Some(SubmittedBatch { commands, accepted }))
    }
}

/// Whether a device will take a task without anybody's help.
fn is_ready(row: &ExplainRowView) -> bool {
    row.causes.iter().all(|cause| matches!(cause.kind(), ReasonKind::QueueFull { .. } | ReasonKind::Overloaded { .. }))
}

/// Waits until another device can run this task. The inner error says why none will.
pub(super) async fn other_worker(
    client: &mut ApiClient,
    task: &str,
    me: &str,
    progress: &mut ProgressReporter,
) -> Result<Result<(), String>, CliError> {
    let is_software =
        |kind: &ReasonKind| matches!(kind, ReasonKind::SoftwareNotInstalled | ReasonKind::InstallingSoftware { .. });
    loop {
        let view = client.call_through_restart(EXPLAIN.of(task)).await?;
        let others = || view.rows.iter().filter(|row| row.device_id != me);
        if crate::follow::task::is_end(view.task.status()) || others().any(is_ready) {
            return Ok(Ok(()));
        }

        let Some(row) = others().find(|row| row.causes.iter().any(|cause| is_software(cause.kind()))) else {
            let why = |row: &ExplainRowView| Some(format!("{}: {}", row.device, row.causes.first()?.kind().words()));
            return Ok(Err(Vec::from_iter(others().filter_map(why).take(3)).join("; ")));
        };
        progress.tell(
            &format!("rc-node: waiting until {} has the software, which it may need this device for", row.device),
            "",
        );
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Says whether the job, whose last report is on so many `disks`, goes on without this device. Returns the exit code.
pub(super) async fn confirm(
    client: &mut ApiClient,
    batch: Option<SubmittedBatch>,
    disks: usize,
    name: &str,
    report: &mut MapReport,
) -> Result<u8, CliError> {
    let (me, others): (Vec<_>, Vec<_>) = client.call(PEERS.call()).await?.into_iter().partition(|peer| peer.me);
    let accepted = batch.map(|batch| batch.accepted);
    let holder = accepted.as_ref().and_then(|accepted| accepted.ack_devices.get(1));
    let independent = match accepted.as_ref().and_then(|accepted| accepted.task_ids.last()).zip(me.first()) {
        _ if others.is_empty() => Err("the cluster has no other device".to_owned()),
        _ if disks < 2 || (accepted.is_some() && holder.is_none()) => Err("no other device has stored it".to_owned()),
        Some((task, me)) => other_worker(client, task, &me.id, &mut report.progress).await?,
        None => Ok(()),
    };

    let code = report.end_detached();
    let attach = format!("to get the results, here: rc-node attach {}", shell_word(name));
    let stored = holder.map(|holder| format!("{holder} has the files, and ")).unwrap_or_default();
    report.progress.notice(&match &independent {
        Ok(()) => format!("rc-node: {stored}the job goes on without this device; {attach}"),
        Err(why) => format!("rc-node: the job needs this device to stay on ({why}); {attach}"),
    });
    Ok(if independent.is_err() && !others.is_empty() && code == 0 { ExitKind::NoFit.code() } else { code })
}
