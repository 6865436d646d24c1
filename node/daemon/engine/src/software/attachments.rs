//! The files of a lock that no package source has: the `PipFiles`, programs and archive of its request, and the
//! wheels and layers that were made for it. Its entry in the catalog keeps them as blobs.

use super::LocalSoftware;
use super::packs::ScratchDir;
use super::wire::SoftwareFailure;
use crate::handle::NodeHandle;
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_packages::image_name::{ARCHIVE_BYTES_MAX, ARCHIVE_SUFFIX};
use rc_node_packages::pip_files::PIP_FILES_BYTES_MAX;
use rc_node_software::{PackageSources, SoftwareLock};
use rc_node_store::blobs::{BlobError, BlobRepository};
use rc_scheduler::BlobHash;
use std::collections::BTreeMap;
use tokio::fs;

/// The blobs by the names of their files.
pub(crate) type LockAttachments = BTreeMap<String, BlobHash>;

pub(super) fn of_request(request: &SoftwareRequest) -> LockAttachments {
    let programs = request.further().programs.iter().filter_map(|it| Some((it.file(), it.hash.parse().ok()?)));
    let archive = request.further().image.as_ref().and_then(|image| image.archive());
    let archive = archive.and_then(|hash| Some(([hash, ARCHIVE_SUFFIX].concat(), hash.parse().ok()?)));
    request.files().map(|hash| (format!("{hash}.json"), hash)).chain(programs).chain(archive).collect()
}

/// Makes blobs of the files that the command line has left for a request. The source reports one that nobody has.
pub(crate) async fn publish(node: &NodeHandle, request: &SoftwareRequest) -> Result<(), BlobError> {
    for hash in of_request(request).into_values() {
        if let Ok(file) = fs::File::open(node.software().pip_files_dir.join(hash.to_string())).await {
            node.blobs().put(file, None, ARCHIVE_BYTES_MAX).await?;
        }
    }
    Ok(())
}

/// The attachments of a lock as files, and the sources that use them.
pub(super) struct AttachedSources {
    pub(super) sources: PackageSources,
    dir: ScratchDir,
    attachments: LockAttachments,
}

impl AttachedSources {
    pub(super) async fn fetch(
        local: &LocalSoftware,
        blobs: &BlobRepository,
        attachments: LockAttachments,
    ) -> Result<Self, SoftwareFailure> {
        let dir = local.shelf.scratch().await?;
        for (name, hash) in attachments.iter().filter(|(name, _)| !name.contains(['/', '\\'])) {
            let missing = |error| {
                SoftwareFailure::of_device(format!(
                    "cannot get a program, an archive, the project's files or a wheel that was built for it: {error}"
                ))
            };

            let blob = blobs.ensure_for_task(*hash, None).await.map_err(|failed| missing(failed.error))?;
            if name.ends_with(".json") && blob.bytes > PIP_FILES_BYTES_MAX {
                return Err(missing(BlobError::TooLong { limit: PIP_FILES_BYTES_MAX }));
            }

            fs::copy(blobs.file(*hash).await.map_err(missing)?, dir.pack().join(name))
                .await
                .map_err(SoftwareFailure::of_device)?;
        }

        Ok(Self { sources: local.sources().with_attachments(&dir.pack()), dir, attachments })
    }

    /// The attachments with the wheels of a lock that were built meanwhile.
    pub(super) async fn store(
        mut self,
        blobs: &BlobRepository,
        lock: &SoftwareLock,
    ) -> Result<LockAttachments, SoftwareFailure> {
        let names =
            Vec::from_iter(lock.sections.iter().flat_map(|section| section.files()).map(|(_, it)| it.file.clone()));
        for name in names {
            if !self.attachments.contains_key(&name)
                && let Ok(file) = fs::File::open(self.dir.pack().join(&name)).await
            {
                self.attachments
                    .insert(name, blobs.put(file, None, u64::MAX).await.map_err(SoftwareFailure::of_device)?.hash);
            }
        }
        Ok(self.attachments)
    }
}
