//! Keeps the environments within the owner's limit and the free space. Unused ones go first, the longest unused first.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rc_node_base::disks::disk_space::{BLOB_SPARE_BYTES, file_system_space};
use rc_node_base::units::{show_limit, show_size};

use super::directory::StoredEnvironment;
use super::error::{InstallError, InstallStop};
use super::plan::InstallPlan;
use super::unpacked_size::unpacked_bytes;
use super::{EnvironmentStore, EnvironmentTable, ReadyEnvironment, blocking, files};
use crate::{LockSection, LockedPackage};

/// The space that a package usually takes during its installation, in its own sizes: conda packages unpack to four times
/// their size, and micromamba copies them first.
const PEAK_FACTOR: u64 = 6;
/// The pause between two looks at the free space. Tools ignore some failed writes, so the disk must never get full.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Low estimates of the room that an environment needs, bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct RoomNeeded {
    /// The part of the owner's limit, once it is installed.
    pub(super) kept: u64,
    /// The part of the disk, during its installation.
    pub(super) peak: u64,
}

/// The space that an installation will take at its peak, apart from the work of its scripts. Blocks.
pub(super) fn likely_peak(section: &LockSection, pack: &Path) -> u64 {
    let peak = |(name, package): (PathBuf, &LockedPackage)| match unpacked_bytes(&pack.join(name)) {
        // Compiled Python and the files that get the prefix add up to a half.
        Some(bytes) => (bytes / 2).saturating_mul(3).saturating_add(package.bytes.saturating_mul(2)),
        None => package.bytes.saturating_mul(PEAK_FACTOR),
    };
    section.files().map(peak).fold(0, u64::saturating_add)
}

impl EnvironmentTable {
    /// The environments that neither a command uses nor a waiting task needs.
    fn unused(&self) -> impl Iterator<Item = &ReadyEnvironment> {
        self.ready.values().filter(|ready| self.is_unused(ready))
    }

    fn is_unused(&self, ready: &ReadyEnvironment) -> bool {
        Arc::strong_count(&ready.stored) == 1 && ready.locks.is_disjoint(&self.needed)
    }
}

/// The space of some environments and of further files. Shared files count once.
fn bytes_of<'a>(environments: impl Iterator<Item = &'a ReadyEnvironment>, more: &'a [(u64, u64)]) -> u64 {
    let mut all: Vec<_> = environments.flat_map(|ready| &ready.stored.inodes).chain(more).collect();
    all.sort_unstable();
    all.dedup();
    all.iter().map(|(_, bytes)| bytes).sum()
}

impl EnvironmentStore {
    fn bytes_with(&self, more: &[(u64, u64)]) -> u64 {
        bytes_of(self.table().ready.values(), more)
    }

    /// The same without the unused environments.
    fn used_bytes_with(&self, more: &[(u64, u64)]) -> u64 {
        let table = self.table();
        bytes_of(table.ready.values().filter(|ready| !table.is_unused(ready)), more)
    }

    /// The space that would be free without the unused environments.
    fn possible_room(&self) -> u64 {
        let unused = self.bytes_with(&[]).saturating_sub(self.used_bytes_with(&[]));
        self.free_bytes().saturating_add(unused).saturating_sub(BLOB_SPARE_BYTES)
    }

    pub(super) fn exceeds_limit(&self) -> bool {
        // This sum is much quicker.
        let unshared: u64 = self.table().ready.values().map(|ready| ready.stored.record.files.bytes).sum();
        unshared > self.bytes_max && self.bytes_with(&[]) > self.bytes_max
    }

    /// The free space beyond that which stays for the task log; `None` if even that is not free.
    pub(super) fn disk_room(&self) -> Option<u64> {
        self.free_bytes().checked_sub(BLOB_SPARE_BYTES)
    }

    fn free_bytes(&self) -> u64 {
        file_system_space(self.root.path()).map_or(u64::MAX, |(_, free)| free)
    }

    /// Takes the least recently used of the unused environments out of use.
    pub(super) fn evict(&self) -> Option<Arc<StoredEnvironment>> {
        let mut table = self.table();
        let digest = table.unused().min_by_key(|ready| ready.last_used)?.stored.record.digest.clone();
        tracing::info!(digest, "removing unused software to make room");
        self.withdraw(&mut table, &digest)
    }

    /// Removes unused environments while `is_short` holds, and returns whether it has ended.
    async fn evict_while(&self, is_short: impl Fn() -> bool) -> bool {
        while is_short() {
            let Some(stored) = self.evict() else { return false };
            stored.delete_if_unused().await;
        }
        true
    }

    fn room_needed(&self, plan: &InstallPlan) -> RoomNeeded {
        let packages = [&plan.section.conda, &plan.section.wheels, &plan.section.debian, &plan.section.programs]
            .into_iter()
            .flatten()
            .chain(plan.section.layers());
        let kept = packages.fold(0, |sum: u64, package| sum.saturating_add(package.bytes));
        let known = self.table().learned.get(&plan.digest).copied();
        known.unwrap_or(RoomNeeded { kept, peak: plan.section.bytes() })
    }

    /// Raises the bounds of an environment's size, after a try that found too little room.
    pub(super) fn learn(&self, plan: &InstallPlan, stop: &InstallStop) {
        let known = self.room_needed(plan);
        let raised = match *stop {
            InstallStop::TooLarge(bytes) => RoomNeeded { kept: known.kept.max(bytes), ..known },
            // The try did not get to its end, so the next one needs a little more at least.
            InstallStop::DiskLow(bytes) => RoomNeeded { peak: known.peak.max(bytes + bytes / 16), ..known },
            InstallStop::Failed(_) => known,
        };
        self.table().learned.insert(plan.digest.clone(), raised);
    }

    /// Refuses an environment that would not fit even without the unused ones.
    pub(super) fn check_room(&self, plan: &InstallPlan) -> Result<RoomNeeded, InstallError> {
        let needed = self.room_needed(plan);
        let used = self.used_bytes_with(&[]);
        let limit = show_limit(self.bytes_max);
        if needed.kept.saturating_add(used) > self.bytes_max {
            let others = if needed.kept > self.bytes_max {
                String::new()
            } else {
                format!(", of which the software of running and waiting tasks takes {}", show_size(used))
            };
            return Err(InstallError::NoRoom(format!(
                "the software needs at least {}, but --software-max-bytes allows {limit}{others}",
                show_size(needed.kept)
            )));
        }

        if needed.peak >= self.possible_room() {
            return Err(self.disk_too_full(needed.peak.max(plan.section.bytes().saturating_mul(PEAK_FACTOR))));
        }
        Ok(needed)
    }

    fn disk_too_full(&self, peak: u64) -> InstallError {
        let wanted = peak.saturating_add(BLOB_SPARE_BYTES);
        InstallError::NoRoom(format!(
            "the disk is too full to install the software: {} are free, and about {} must be, including a reserve \
             of {}",
            show_size(self.free_bytes()),
            show_size(wanted),
            show_size(BLOB_SPARE_BYTES)
        ))
    }

    /// Frees the disk space that an installation will `likely` take, if that is possible. After a try that ran short of
    /// space, another one makes sense only if an environment goes.
    pub(super) async fn make_disk_room(
        &self,
        plan: &InstallPlan,
        likely: u64,
        ran_short: bool,
    ) -> Result<(), InstallError> {
        let wanted = self.check_room(plan)?.peak.max(likely);
        if wanted > self.possible_room() {
            // The estimate may be too high, which one try shows.
            return if ran_short { Err(self.disk_too_full(wanted)) } else { Ok(()) };
        }

        if ran_short {
            self.evict().ok_or_else(|| self.disk_too_full(wanted))?.delete_if_unused().await;
        }
        self.evict_while(|| self.disk_room() < Some(wanted)).await;
        Ok(())
    }

    /// Makes room within the limit for an environment with these files. Removes nothing if that would not be enough.
    pub(super) async fn make_limit_room(&self, inodes: &[(u64, u64)]) -> Result<(), InstallStop> {
        let least = self.used_bytes_with(inodes);
        if least <= self.bytes_max && self.evict_while(|| self.bytes_with(inodes) > self.bytes_max).await {
            return Ok(());
        }
        Err(InstallStop::TooLarge(least.saturating_sub(self.used_bytes_with(&[]))))
    }

    /// Ends when the disk runs short, or the installation in `dir` grows far beyond the limit. Calls `tick` meanwhile.
    pub(super) async fn watch_room(
        &self,
        dir: &Path,
        pack_bytes: u64,
        mut tick: impl FnMut(),
    ) -> Result<Infallible, InstallStop> {
        // The cache holds the pack, and files that the environment has only as changed copies.
        let allowed = self.bytes_max.saturating_add(pack_bytes).saturating_mul(2);
        // Measuring takes long, so it waits until the disk has lost enough space.
        let mut measure_below = self.disk_room().unwrap_or(0).saturating_sub(allowed);
        loop {
            let room = self.disk_room().ok_or(InstallStop::DiskLow(0))?;
            if room < measure_below {
                let dir = dir.to_owned();
                let bytes = blocking(move || Ok(files::measure(&dir))).await?;
                let left = allowed.checked_sub(bytes).ok_or(InstallStop::TooLarge(self.bytes_max.saturating_add(1)))?;
                measure_below = room.saturating_sub(left);
            }
            tick();
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    }
}
