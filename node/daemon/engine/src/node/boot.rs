//! Reads the node's state from disk at the start, and records the start before anything is sent.

use super::migration;
use crate::aliases::AliasIndex;
use crate::notifications::driver::ALERT_CELL;
use crate::start_error::NodeError;
use rc_node_base::clock;
use rc_node_device::identity::{self, LOG_DIR, MEMBER_CELL, SEEDS_CELL};
use rc_node_driver::disk::device_records::DEVICE_CELL;
use rc_node_driver::disk::keys::{CLOCK_CELL, PURGED_CELL, decode_clock, decode_member, decode_purged, decode_record};
use rc_node_driver::network::own_membership::belongs;
use rc_node_driver::network::peers::{PEER_CELL, VERSION_CELL, decode_addresses, decode_peer, decode_version};
use rc_node_driver::network::ports::PORTS_CELL;
use rc_node_driver::tasks::task_blobs;
use rc_node_store::blobs::TaskBlobs;
use rc_node_store::storage::{
    DamageKind, DurableCounter, LogStore, RecoveryReport, StorageOpenError, StorageOptions, WriteBatch,
};
use rc_node_streams::network::device_id;
use rc_p2p::statements::{StatementSet, VerificationKey};
use rc_p2p::{Multiaddr, PeerId};
use rc_scheduler::{
    DeviceId, DurableState, Incarnation, Scheduler, SchedulerConfig, SchedulerRestore, TaskId, TimeSpan, wire,
};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Cell: the number of starts, four bytes.
const BOOTS_CELL: &str = "boots";
/// Most damaged places listed by `status`.
const DAMAGE_SHOWN_MAX: usize = 8;
/// Added to the number of starts if the stored one may be outdated.
const BOOTS_LEAP: u32 = 1 << 12;

/// The complete state after reading the disk.
pub(crate) struct RestoredNode {
    pub(crate) core: Scheduler,
    pub(crate) storage: LogStore,
    pub(crate) known: Vec<(PeerId, Vec<Multiaddr>)>,
    pub(crate) versions: BTreeMap<DeviceId, String>,
    pub(crate) seeds: Vec<Multiaddr>,
    pub(crate) ports: Option<Vec<u8>>,
    /// The blobs of the tasks that have any.
    pub(crate) blobs: Vec<(TaskId, TaskBlobs)>,
    pub(crate) aliases: AliasIndex,
    /// The ends of tasks that the notifier has not dealt with, by name.
    pub(crate) alerts: Vec<(String, Vec<u8>)>,
    /// Cut and damaged places of the log, as text.
    pub(crate) disk_found: Vec<String>,
    /// The running time, over all starts, at which the last task ended. The scheduler saves its own count rarely.
    pub(crate) ran_least: TimeSpan,
}

/// The state on disk, except for the task records.
pub(crate) struct BootState {
    pub(crate) storage: LogStore,
    pub(crate) durable: DurableState,
    /// The statements of a certified cluster.
    pub(crate) statements: Option<StatementSet>,
    /// The root key to which this device has agreed.
    pub(crate) promised: Option<VerificationKey>,
    pub(crate) known: Vec<(PeerId, Vec<Multiaddr>)>,
    pub(crate) versions: BTreeMap<DeviceId, String>,
    pub(crate) seeds: Vec<Multiaddr>,
    pub(crate) ports: Option<Vec<u8>>,
    /// The ends of tasks that the notifier has not dealt with, by name.
    pub(crate) alerts: Vec<(String, Vec<u8>)>,
    /// Cut and damaged places of the log, as text.
    pub(crate) disk_found: Vec<String>,
}

impl BootState {
    /// Creates the scheduler and loads the stored records into it, one after the other.
    pub(crate) async fn restore(
        self,
        me: DeviceId,
        config: SchedulerConfig,
        seed: [u8; 32],
    ) -> Result<RestoredNode, NodeError> {
        tokio::task::spawn_blocking(move || {
            let Self { mut storage, durable, known, versions, seeds, ports, alerts, disk_found, .. } = self;
            let mut restore = SchedulerRestore::new(me, config, seed, durable, clock::now())?;
            let mut blobs = Vec::new();
            let mut aliases = AliasIndex::default();
            let mut last_end_s = 0;
            storage.for_each_task(|record| {
                let task = TaskId(record.task);
                let kept = decode_record(record);
                last_end_s = last_end_s.max(kept.ended.unwrap_or(0));
                match kept.tombstone {
                    Some(tombstone) if kept.facts.is_empty() => restore.tombstone(task, &tombstone),
                    _ => {
                        blobs.extend(task_blobs::of_stored(me, &kept.facts).map(|blobs| (task, blobs)));
                        kept.facts.iter().for_each(|fact| aliases.note(task, fact));
                        restore.task(task, kept.facts, kept.ended);
                    }
                }
            })?;

            let (core, ran_least) = (restore.finish(clock::now()), TimeSpan::from_secs(last_end_s.into()));
            Ok(RestoredNode {
                core,
                storage,
                known,
                versions,
                seeds,
                ports,
                blobs,
                aliases,
                alerts,
                disk_found,
                ran_least,
            })
        })
        .await?
    }
}

/// Opens the data directory exclusively for this node.
pub(crate) async fn open(data_dir: &Path) -> Result<BootState, NodeError> {
    let data_dir: PathBuf = data_dir.to_owned();
    tokio::task::spawn_blocking(move || read(&data_dir)).await?
}

fn read(data_dir: &Path) -> Result<BootState, NodeError> {
    migration::check_format(data_dir)?;
    if let Err(error) = identity::pending::apply(data_dir) {
        tracing::error!(%error, "cannot join the other cluster");
    }

    identity::make_dir(data_dir).map_err(|source| NodeError::DataDir { path: data_dir.to_owned(), source })?;
    clock::continue_from(data_dir);
    let log_dir = data_dir.join(LOG_DIR);
    let (mut storage, report) = LogStore::open(&log_dir, StorageOptions::default()).map_err(|error| match error {
        StorageOpenError::InUse { holder, .. } => NodeError::InUse { data_dir: data_dir.to_owned(), holder },
        error => NodeError::Open(error),
    })?;
    let disk_found = tell(&report);
    let incarnation = count_up(&log_dir, &mut storage, &report)?;

    // A node must start on a full disk, too. No step is needed for that: blobs are checked when they are read.
    if let Err(error) = migration::migrate(data_dir) {
        tracing::warn!(%error, "cannot bring the data directory into today's format; the next start tries again");
    }

    let mut durable = DurableState { incarnation, ..DurableState::default() };
    let mut known = Vec::new();
    let mut versions = BTreeMap::new();
    let mut alerts = Vec::new();
    for (name, value) in storage.cells() {
        if name.starts_with(MEMBER_CELL) {
            match decode_member(value) {
                Ok(member) => durable.members.push(member),
                Err(error) => tracing::error!(name, %error, "cannot read a stored cluster member; ignoring it"),
            }
        } else if name.starts_with(PURGED_CELL) {
            match decode_purged(name, value) {
                Some(row) => durable.purged_numbers.push(row),
                None => tracing::error!(name, "cannot read the numbers of purged tasks; ignoring them"),
            }
        } else if name.starts_with(PEER_CELL) {
            known.extend(decode_peer(name, value));
        } else if name.starts_with(VERSION_CELL) {
            versions.extend(decode_version(name, value));
        } else if name.starts_with(DEVICE_CELL) {
            durable.devices.extend(wire::decode_record(value));
        } else if let Some(name) = name.strip_prefix(ALERT_CELL) {
            alerts.push((name.to_owned(), value.to_vec()));
        }
    }
    if let Some((ran_s, series)) = storage.cell(CLOCK_CELL).and_then(decode_clock) {
        durable.ran_s = ran_s;
        durable.series = Some(series);
    }
    // A device that has left is neither listed by its name nor looked for.
    let left = |device| durable.members.iter().any(|m| m.device == device && (m.retired || m.revoked));
    durable.devices.retain(|record| !left(record.device));
    known.retain(|(peer, _)| !left(device_id(peer)));
    let (statements, promised) = identity::statements::read(&storage);
    durable.belongs = statements.as_ref().map(belongs);
    let seeds = storage.cell(SEEDS_CELL).map(decode_addresses).unwrap_or_default();
    let ports = storage.cell(PORTS_CELL).map(<[u8]>::to_vec);
    Ok(BootState { storage, durable, statements, promised, known, versions, seeds, ports, alerts, disk_found })
}

/// Records a new incarnation on disk before the node starts, so that nobody can mistake it for an earlier one. It is
/// written to the counter, which works even on a full disk, and to the log, which stands in for a counter that is
/// missing or damaged.
fn count_up(log_dir: &Path, storage: &mut LogStore, report: &RecoveryReport) -> Result<Incarnation, NodeError> {
    let in_log = storage.cell(BOOTS_CELL).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_be_bytes);
    let mut counter = match DurableCounter::open(log_dir) {
        Ok(counter) => Some(counter),
        Err(error @ StorageOpenError::Version { .. }) => return Err(NodeError::Open(error)),
        // The disk was already full when the counter should have been created.
        Err(error) => {
            tracing::warn!(%error, "cannot use the file that counts this node's starts; only the log counts them now");
            None
        }
    };

    let counted = counter.as_ref().and_then(DurableCounter::value).unwrap_or(0);
    // A new counter holds no information yet.
    let certain = counted > 0 && counter.as_ref().is_some_and(DurableCounter::is_certain);
    let hurt = |what: &DamageKind| matches!(what, DamageKind::Cell { name } if name == BOOTS_CELL);
    let log_hurt = report.damage_count > 0 || report.cut.as_ref().is_some_and(|cut| cut.entries.iter().any(hurt));
    let counter_hurt = counter.as_ref().is_some_and(|counter| !counter.is_certain());
    let may_be_old = counter_hurt || (log_hurt && !certain);
    let boots = counted.max(in_log).saturating_add(if may_be_old { BOOTS_LEAP } else { 1 });
    let counted = counter.as_mut().map(|counter| counter.raise(boots));
    let mut batch = WriteBatch::new();
    let fits = batch.put_cell(BOOTS_CELL, &boots.to_be_bytes());
    debug_assert!(fits.is_ok(), "a short name and four bytes are within the limits");

    let logged = storage.commit(&batch);
    if let Some(Ok(())) = counted {
        if let Err(error) = logged {
            tracing::warn!(%error, "cannot write to the log");
        }
    } else {
        logged?;
    }

    Ok(Incarnation { boots, wakes: 0 })
}

/// Reports damage in the program's log and returns it for `status`. Undamaged data is still served.
fn tell(report: &RecoveryReport) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(cut) = &report.cut {
        tracing::warn!(
            segment = cut.segment,
            offset = cut.offset,
            bytes = cut.bytes,
            entries = cut.entries.len(),
            "the task log ended with an incomplete write, which was removed"
        );
        found.push(format!(
            "cut: segment {} at byte {}, {} bytes of an incomplete write",
            cut.segment, cut.offset, cut.bytes
        ));
    }

    for damage in &report.damage {
        tracing::error!(%damage, "the task log is damaged; the rest of it is used");
    }

    if report.damage_count > report.damage.len() as u64 {
        tracing::error!(places = report.damage_count, "the task log is damaged in more places than listed");
    }

    found.extend(report.damage.iter().take(DAMAGE_SHOWN_MAX).map(|damage| format!("damaged: {damage}")));
    let more = report.damage_count.saturating_sub(DAMAGE_SHOWN_MAX as u64);
    if more > 0 {
        found.push(format!("and {more} more damaged places"));
    }
    found
}
