//! Replaces the files of a volume, and copies a snapshot for a command that only reads.

use crate::cluster::VolumeHost;
use crate::registry::VolumeRegistry;
use crate::requests::{Names, refused};
use crate::volume::LocalStatus;
use rc_node_model::problem::ApiProblem;
use rc_scheduler::BlobRef;
use rc_scheduler::volume::VolumeWish;
use std::time::Duration;

/// A copy of a volume's files.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct VolumeCopy {
    /// The number of its files and directories.
    pub entries: u64,
    /// The length of its files.
    pub bytes: u64,
    /// The age of its snapshot, if the volume may have changed since.
    pub age: Option<Duration>,
}

impl VolumeRegistry {
    /// The directory and the revision of the snapshot with this number.
    ///
    /// # Errors
    /// The volume has no such snapshot.
    pub async fn root_of(
        &self,
        host: &dyn VolumeHost,
        name: &str,
        number: u64,
    ) -> Result<(BlobRef, Option<BlobRef>), ApiProblem> {
        let (volume, _) = self.find(host, name).await?;
        let ledger = &volume.data().state.ledger;
        let found = ledger.set_aside().chain(ledger.history()).find(|it| it.number == number);
        found.map(|it| (it.root, it.revision)).ok_or_else(|| {
            ApiProblem::volume_not_found(format!("the volume {name} has no snapshot {number}"))
                .hint(format!("`rc-node volume ls {name}` lists them"))
        })
    }

    /// Has the home stop the volume's command, store its files, and replace them. Waits until a command can have them.
    ///
    /// # Errors
    /// The problem says why the volume has other files.
    pub async fn restore(
        &self,
        host: &dyn VolumeHost,
        names: Names<'_>,
        name: &str,
        root: BlobRef,
    ) -> Result<(), ApiProblem> {
        let (volume, home) = self.find(host, name).await?;
        let device = names.name(home);
        let unchanged =
            |cause: &str, hint| refused(format!("the volume {name} on {device} is unchanged: {cause}"), hint);
        let look = "`rc-node volume ls` shows its state";
        let _pin = self.node.blobs.pin([root.hash]);

        let is_settled = |status: &LocalStatus| status.has_directory || !status.is_busy;
        let before =
            self.follow(host, &volume, home, None, is_settled).await.map_err(|cause| unchanged(&cause, look))?;
        if !before.has_directory {
            return Err(unchanged("its directory is gone", look));
        }

        let lost = |cause| refused(format!("the restore of {name} may not have ended on {device}: {cause}"), look);
        let newest = volume.data().state.ledger.history().next().map(|it| it.number);
        let wish = Some(VolumeWish::Restore(root));
        let ended = self.follow(host, &volume, home, wish, |status| !status.has_wish).await.map_err(lost)?;
        if !volume.data().state.ledger.history().any(|it| it.root == root && Some(it.number) > newest) {
            let cause = ended.restore_failure.or(ended.problem);
            return Err(unchanged(cause.as_deref().unwrap_or("its node has stopped meanwhile"), look));
        }

        let filled = self.follow(host, &volume, home, None, is_settled).await.map_err(lost)?;
        filled.problem.filter(|_| !filled.has_directory).map_or(Ok(()), |cause| Err(lost(cause)))
    }

    /// Fills an empty directory with the files that a volume has now. If its home cannot make a snapshot, the newest one
    /// is used.
    ///
    /// # Errors
    /// There is no snapshot, or it cannot be fetched or written.
    #[cfg(unix)]
    pub async fn copy_files(&self, name: &str, dir: &std::path::Path) -> Result<VolumeCopy, String> {
        use rc_node_checkpoint::StateDirectory;
        let host = self.host.get().and_then(std::sync::Weak::upgrade).ok_or("the node is starting or stopping")?;
        let (volume, home) = self.find(&*host, name).await.map_err(|problem| problem.detail)?;
        let made = self.follow(&*host, &volume, home, Some(VolumeWish::Snapshot), |status| !status.has_wish).await;
        let is_current = made.is_ok_and(|status| !status.lacks_snapshot);

        let here = volume.situation();
        let snapshot = volume.data().state.best_copy(&here).cloned().ok_or("no online device has a snapshot of it")?;
        let blobs = &self.node.blobs;
        let root = snapshot.root;
        let _pin = blobs.pin([root.hash]);
        blobs.ensure_with_members(root.hash, Some(root.bytes)).await.map_err(|failed| failed.error.to_string())?;
        let (entries, bytes) = StateDirectory::measure(blobs, root.hash).await.map_err(|error| error.to_string())?;
        // The copy fails if that was not enough.
        blobs.make_disk_room(bytes.saturating_add(rc_node_base::disks::disk_space::COMMAND_SPARE_BYTES)).await;
        let copied = StateDirectory::of_volume(dir).restore(blobs, root.hash).await;
        copied.map_err(|error| rc_node_base::text::strip_os_error_code(&error))?;

        let age = (!is_current).then(|| Duration::from_millis(here.wall_ms.saturating_sub(snapshot.made_ms)));
        Ok(VolumeCopy { entries, bytes, age })
    }
}
