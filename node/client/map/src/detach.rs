//! Leaves the commands of a `map` to the cluster as one batch, whose files are on another device, too. A later
//! [`attach`](crate::attach) writes their results.

use crate::client::{ApiClient, post_pieces};
use crate::error::{CliError, ExitKind};
use crate::inputs::InputCache;
use crate::work::{MapContext, task_name};
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_base::units::show_size;
use rc_node_model::api::{BatchAccepted, ExplainRowView, JSON_LINES, PeerView, StoreView};
use rc_node_model::conventions::LANE_LABEL;
use rc_node_model::map_job::DetachedCommands;
use rc_node_model::reasons::ReasonKind;
use rc_node_model::routes::{EXPLAIN, PEERS, STORES, SUBMIT_BATCH, StoresQuery};
use rc_node_model::task::request::TaskRequest;
use rc_node_outcome::task_end::is_end;
use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::Path;
use std::time::Duration;
use tempfile::SpooledTempFile;

/// Requests of up to this many bytes need no file.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// Pause between two looks at the devices that install the software.
pub const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The error for a node that has not stored the job.
pub fn job_not_stored() -> CliError {
    let hint = "see `rc-node logs --node`";
    CliError::new(ExitKind::Failed, "the node cannot take the job over", "", hint)
}

fn room_of(store: &StoreView) -> u64 {
    let on_disk =
        store.disk_free_bytes.map(|free| free.saturating_add(store.prunable).saturating_sub(BLOB_SPARE_BYTES));
    store.max_bytes.saturating_sub(store.kept()).min(on_disk.unwrap_or(u64::MAX))
}

/// Fails unless this device and one more have room for files of this length, and for the common inputs. Returns a warning
/// if the results may not fit.
pub async fn check_room(client: &mut ApiClient, bytes: u64, common: &InputCache) -> Result<Option<String>, CliError> {
    let stores = client.call(STORES.call().query(&StoresQuery { limit: Some(0) })).await?.devices;
    let peers = client.call(PEERS.call()).await?;
    let Some((here, others)) = stores.split_first() else { return Ok(None) };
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
        return Ok(Some(text));
    }
    Ok(None)
}

/// The requests of the commands, as lines of JSON.
pub struct DetachedBatch {
    lines: SpooledTempFile,
    commands: u32,
    files: u32,
    /// With `--jobs N`, N and the names of the last N commands.
    lanes: Option<(usize, VecDeque<String>)>,
}

/// A batch that the node has accepted.
pub struct SubmittedBatch {
    /// The batch, for the last report of the job.
    pub commands: DetachedCommands,
    accepted: BatchAccepted,
}

fn unspooled(error: &io::Error) -> CliError {
    CliError::file("store", "the list of commands", error)
}

impl DetachedBatch {
    /// `dir` is on a disk, which the temporary directory may not be.
    pub fn new(dir: &Path, jobs: Option<usize>) -> Self {
        let lanes = jobs.map(|jobs| (jobs, VecDeque::new()));
        Self { lines: SpooledTempFile::new_in(MEMORY_BYTES_MAX, dir), commands: 0, files: 0, lanes }
    }

    /// Whether the batch has no command.
    pub const fn is_empty(&self) -> bool {
        self.commands == 0
    }

    /// Adds the request for these files as the JSON that `encode` makes of it, and returns its place.
    pub fn add(
        &mut self,
        mut task: TaskRequest,
        names: &[OsString],
        encode: impl FnOnce(TaskRequest) -> Vec<u8>,
    ) -> Result<u32, CliError> {
        task.name = task_name(&crate::shown(names));
        if let Some((jobs, last)) = &mut self.lanes {
            let unique = format!("{} #{}", task.name.unwrap_or_default(), self.commands + 1).trim().to_owned();
            if last.len() == *jobs {
                task.after.extend(last.pop_front());
            }
            task.labels.insert(LANE_LABEL.to_owned(), (self.commands as usize % *jobs + 1).to_string());
            last.push_back(unique.clone());
            task.name = Some(unique);
        }

        self.lines.write_all(&[encode(task), b"\n".to_vec()].concat()).map_err(|error| unspooled(&error))?;
        self.files += names.len() as u32;
        self.commands += 1;
        Ok(self.commands - 1)
    }

    /// Submits the batch, if it has any command. The node answers when another device has the files.
    pub async fn submit(&mut self, work: &MapContext) -> Result<Option<SubmittedBatch>, CliError> {
        if self.is_empty() {
            return Ok(None);
        }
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

/// Waits until another device can run this task. The inner error says why none will. `waits_for` gets the name of a
/// device that is still installing the software.
pub async fn other_worker(
    client: &mut ApiClient,
    task: &str,
    me: &str,
    mut waits_for: impl FnMut(&str),
) -> Result<Result<(), String>, CliError> {
    let is_software =
        |kind: &ReasonKind| matches!(kind, ReasonKind::SoftwareNotInstalled | ReasonKind::InstallingSoftware { .. });
    loop {
        let view = client.call_through_restart(EXPLAIN.of(task)).await?;
        let others = || view.rows.iter().filter(|row| row.device_id != me);
        if is_end(view.task.status()) || others().any(is_ready) {
            return Ok(Ok(()));
        }

        let Some(row) = others().find(|row| row.causes.iter().any(|cause| is_software(cause.kind()))) else {
            let why = |row: &ExplainRowView| Some(format!("{}: {}", row.device, row.causes.first()?.kind().words()));
            return Ok(Err(Vec::from_iter(others().filter_map(why).take(3)).join("; ")));
        };
        waits_for(&row.device);
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// How far a detached job depends on this device.
pub struct DetachOutcome {
    /// Another device that has stored the files.
    pub holder: Option<String>,
    /// The reason why this device must stay on, if it must.
    pub needs_this_device: Option<String>,
    /// Whether the cluster has no other device.
    pub is_alone: bool,
}

impl DetachOutcome {
    /// Examines a job whose last report is on so many `disks`. See [`other_worker`] for `waits_for`.
    pub async fn of(
        client: &mut ApiClient,
        batch: Option<SubmittedBatch>,
        disks: usize,
        waits_for: impl FnMut(&str),
    ) -> Result<Self, CliError> {
        let (me, others): (Vec<_>, Vec<_>) = client.call(PEERS.call()).await?.into_iter().partition(|peer| peer.me);
        let accepted = batch.map(|batch| batch.accepted);
        let holder = accepted.as_ref().and_then(|accepted| accepted.ack_devices.get(1));
        let independent = match accepted.as_ref().and_then(|accepted| accepted.task_ids.last()).zip(me.first()) {
            _ if others.is_empty() => Err("the cluster has no other device".to_owned()),
            _ if disks < 2 || (accepted.is_some() && holder.is_none()) => {
                Err("no other device has stored it".to_owned())
            }
            Some((task, me)) => other_worker(client, task, &me.id, waits_for).await?,
            None => Ok(()),
        };

        Ok(Self { holder: holder.cloned(), needs_this_device: independent.err(), is_alone: others.is_empty() })
    }
}
