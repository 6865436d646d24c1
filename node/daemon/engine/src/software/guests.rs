//! Keeps the programs that travel as files from guests. Such a file is private like a folder of `--here`: a `worker-only`
//! device gets it only for a task that names the device. The store decides by the ties of the file's blob.

use super::locks::RequestedLock;
use super::wire::{FailureKind, LockRef, SoftwareFailure};
use crate::handle::NodeHandle;
use crate::operations::guests::trust;
use rc_node_driver::attempts::attempt_settings::guest_of;
use rc_node_model::command::software_notes::software_of;
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_software::SoftwarePlatform;
use rc_scheduler::{DeviceId, SchedulerView};
use std::collections::BTreeSet;

/// Fails if a guest asks for a lock with a program that is not its own.
pub(super) async fn check_requester(
    node: &NodeHandle,
    guest: DeviceId,
    with: &SoftwareRequest,
) -> Result<(), SoftwareFailure> {
    for hash in with.program_blobs() {
        if !node.blobs().may_read_for(guest, hash).await.map_err(SoftwareFailure::of_device)? {
            return Err(SoftwareFailure::new(FailureKind::Mistake, "a program is a private file of another device"));
        }
    }
    Ok(())
}

/// Fails if a guest asks for a pack with programs that were not [lent](lend_programs) to it. A file that only stands in for
/// a package of the same pack tells the guest nothing new.
pub(super) async fn check_installer(
    node: &NodeHandle,
    guest: DeviceId,
    (from, platform): (&LockRef, &SoftwarePlatform),
) -> Result<(), SoftwareFailure> {
    let RequestedLock { with, lock, .. } = RequestedLock::load(node.blobs(), from).await?;
    let Some(section) = lock.section(platform) else { return Ok(()) };
    let has_package = |name| section.debian.iter().any(|package| package.name == name);

    for program in &with.further().programs {
        let is_packed = section.programs.iter().any(|packed| packed.name == program.name);
        if is_packed
            && !lock.further.replaced_by(&program.name).is_some_and(has_package)
            && let Ok(hash) = program.hash.parse()
            && !node.blobs().may_have(guest, hash).await.map_err(SoftwareFailure::of_device)?
        {
            let why = "a program's file is private, so a worker-only device gets it only with --only-device";
            return Err(SoftwareFailure::new(FailureKind::Mistake, why));
        }
    }
    Ok(())
}

/// Lends the programs of a lock to a guest that is about to install it, if an open task allows that.
pub(super) async fn lend_programs(node: &NodeHandle, runner: DeviceId, lock: LockRef) {
    if trust(node)(runner) {
        return;
    }

    let id = lock.id.clone();
    let authors = node.query(move |driver| lending_authors(driver.core.view(), &id, runner)).await.unwrap_or_default();
    // The guest reports a lock that cannot be read.
    let Ok(loaded) = RequestedLock::load(node.blobs(), &lock).await else { return };
    for hash in loaded.with.program_blobs() {
        authors.iter().for_each(|author| node.blobs().lend_to(runner, *author, hash));
    }
}

/// The authors of the open tasks that may take a lock to a guest: other guests, or `None` for a member who names it.
fn lending_authors(view: SchedulerView<'_>, lock: &str, runner: DeviceId) -> BTreeSet<Option<DeviceId>> {
    let mut authors = BTreeSet::new();
    for task in view.tasks_with_software() {
        let Some(spec) = view.spec(task).filter(|spec| software_of(spec) == Some(lock)) else { continue };
        let author = guest_of(task, view);
        if author.is_some() || spec.requirements.only_devices.contains(&runner) {
            authors.insert(author);
        }
    }
    authors
}
