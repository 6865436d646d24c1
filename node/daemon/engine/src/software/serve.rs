//! Answers the calls of other devices, and of this one. A source resolves and packs here.

use super::attachments::{self, AttachedSources};
use super::jobs::JobProgress;
use super::locks::{self, LockCatalog, RequestedLock, StoredLock};
use super::wire::{
    self, CallOutcome, DeviceSoftware, FailureKind, LockRef, SoftwareAnswer, SoftwareCall, SoftwareFailure,
};
use super::{LocalSoftware, guests, peers};
use crate::handle::NodeHandle;
use crate::operations::guests::trust;
use futures_util::future::BoxFuture;
use rc_node_base::clock;
use rc_node_base::locks::locked;
use rc_node_model::catalog::LockRecord;
use rc_node_model::command::software_request::{GPU_BUILD, SoftwareRequest};
use rc_node_packages::further_packages::APT;
use rc_node_packages::image_name::ARCHIVE_SUFFIX;
use rc_node_software::{LockSection, PackageSources, SoftwareError, SoftwareLock, SoftwarePlatform};
use rc_node_streams::network::PeerStream;
use rc_scheduler::DeviceId;
use std::collections::BTreeSet;

/// Most platforms of a lock.
const PLATFORMS_MAX: usize = 32;

/// Answers one call of another member, whose kind was already read.
pub(crate) async fn serve(node: NodeHandle, peer: DeviceId, stream: Box<dyn PeerStream>) {
    if let Err(error) = wire::answer(stream, |call| answer(node, peer, call)).await {
        tracing::debug!(%peer, %error, "could not answer another device about software");
    }
}

/// The future is boxed, because an answer may lead to further calls.
pub(super) fn answer(node: NodeHandle, from: DeviceId, call: SoftwareCall) -> BoxFuture<'static, CallOutcome> {
    Box::pin(async move {
        let software = node.software();
        let is_trusted = trust(&node)(from);
        match call {
            SoftwareCall::Status => Ok(SoftwareAnswer::Status(Box::new(status(&node).await?))),
            SoftwareCall::Extend { id, platform } => {
                let job = |progress| extend(node.clone(), id.clone(), platform.clone(), progress);
                let end = software.jobs.start(format!("{id} {platform}"), job);
                end.wait().await
            }
            SoftwareCall::Pack { lock, platform } => {
                // A guest gets the packs of the catalog's locks, and not of its own.
                let lock = if is_trusted { lock } else { stored(&node, &lock.id).await?.reference() };
                if !is_trusted {
                    guests::check_installer(&node, from, (&lock, &platform)).await?;
                }
                let packed = pack(&node, lock, platform).await;
                if let Ok(SoftwareAnswer::Pack(root)) = &packed {
                    node.blobs().lend_to(from, None, *root);
                }
                packed
            }
            SoftwareCall::Resolve { with, .. } if with.has_image() && !is_trusted => Err(SoftwareFailure::of_device(
                "it does not use its owner's logins and network for the image of a guest",
            )),
            SoftwareCall::Resolve { with, replaces, from_debian } if peers::may_submit(&node, from) => {
                may_download(&node, from == software.me).await?;
                let name = locks::name_of(&with);
                let guest = (!is_trusted).then_some(from);
                if !is_trusted {
                    guests::check_requester(&node, from, &with).await?;
                }

                let job = |progress| resolve(node.clone(), (with, guest), replaces, from_debian, progress);
                software.jobs.start(name, job).wait().await
            }
            SoftwareCall::Resolve { .. } => Err(wrong_role()),
            _ if !is_trusted => Err(wrong_role()),
            #[cfg(unix)]
            SoftwareCall::Install { id, lock, again, stands_by } => {
                super::installer::begin(&node, id, lock, super::planner::InstallOrder::of(again, stands_by)).await
            }
            #[cfg(not(unix))]
            SoftwareCall::Install { .. } => Err(SoftwareFailure::of_device("its system installs no software")),
            SoftwareCall::Changed { removed } => {
                software.signals.cluster_changed();
                if let Some(local) = software.local()
                    && !removed.is_empty()
                {
                    local.shelf.remove(&removed).await;
                    #[cfg(unix)]
                    super::installer::remove(&node, &removed).await;
                }
                Ok(SoftwareAnswer::Done)
            }
        }
    })
}

fn wrong_role() -> SoftwareFailure {
    SoftwareFailure::of_device("the role of the device that asks does not allow this")
}

fn not_allowed() -> SoftwareFailure {
    SoftwareFailure::of_device("its owner does not allow software")
}

fn local(node: &NodeHandle) -> Result<&LocalSoftware, SoftwareFailure> {
    node.software().local().ok_or_else(not_allowed)
}

async fn status(node: &NodeHandle) -> Result<DeviceSoftware, SoftwareFailure> {
    let local = local(node)?;
    let jobs = &node.software().jobs;
    let status = DeviceSoftware {
        platform: Some(local.platform()),
        cannot_download: local.sources().micromamba().err().map(|error| error.to_string()),
        builds: local.sources().can_build(),
        has_apt: local.sources().apt().is_ok(),
        has_reached: *locked(&local.has_reached),
        provides: local.provides.clone(),
        offers_system_packages: false,
        installed: Vec::new(),
        packs: local.shelf.list(),
        jobs: jobs.keys(),
        activities: jobs.activities(),
    };

    #[cfg(unix)]
    if let Some(installer) = local.installer.get() {
        return Ok(installer.described(status).await);
    }
    Ok(status)
}

/// A device downloads while its owner lets it work, and at any time for its own user.
async fn may_download(node: &NodeHandle, is_for_own_user: bool) -> Result<(), SoftwareFailure> {
    let own = peers::own(node).await?;
    if !own.allows {
        return Err(not_allowed());
    }
    match own.blocked.filter(|_| !is_for_own_user) {
        Some(why) => {
            Err(local(node)?.sources().micromamba().map_or_else(Into::into, |_| SoftwareFailure::of_device(why)))
        }
        None => Ok(()),
    }
}

async fn may_download_for(node: &NodeHandle, id: &str) -> Result<(), SoftwareFailure> {
    may_download(node, node.software_in_use().await?.get(id) == Some(&true)).await
}

/// Notes whether the package sources have answered.
fn noted<T>(local: &LocalSoftware, outcome: Result<T, SoftwareError>) -> Result<T, SoftwareError> {
    match &outcome {
        Ok(_) | Err(SoftwareError::Unsolvable(_)) => *locked(&local.has_reached) = Some(true),
        Err(SoftwareError::Unreachable(_)) => *locked(&local.has_reached) = Some(false),
        Err(_) => {}
    }
    outcome
}

async fn stored(node: &NodeHandle, id: &str) -> Result<StoredLock, SoftwareFailure> {
    let unknown = || SoftwareFailure::of_device("no device that is online has the software's list of versions");
    LockCatalog::list(node).await?.by_id(id).cloned().ok_or_else(unknown)
}

/// The request with Debian's packages in place of these of conda. Where conda's stays, no file has to stand in for it.
fn with_debian_for(with: &SoftwareRequest, from_debian: &[String]) -> Result<SoftwareRequest, SoftwareFailure> {
    let from_conda = with.conda().iter().filter(|name| !from_debian.contains(name));
    let spare = Vec::from_iter(from_conda.flat_map(|name| with.further().file_fallback(name)));

    let entries = with.entries().into_iter().filter(|entry| !spare.contains(entry));
    let entries = entries.map(|entry| if from_debian.contains(&entry) { format!("{APT}{entry}") } else { entry });
    SoftwareRequest::parse(entries).map_err(SoftwareFailure::of_device)
}

async fn resolve(
    node: NodeHandle,
    (with, guest): (SoftwareRequest, Option<DeviceId>),
    replaces: Option<String>,
    from_debian: Vec<String>,
    progress: JobProgress,
) -> CallOutcome {
    let name = locks::name_of(&with);
    let other = |catalog: &LockCatalog| {
        catalog.current(&name).map(StoredLock::reference).filter(|current| Some(&current.id) != replaces.as_ref())
    };
    if let Some(current) = other(&LockCatalog::list(&node).await?) {
        return Ok(SoftwareAnswer::Lock(current));
    }
    progress.name(with.entries(), None);
    let attached = AttachedSources::fetch(local(&node)?, node.blobs(), attachments::of_request(&with)).await?;
    let meant = with_debian_for(&with, &from_debian)?;
    let sources = attached.sources.clone().for_gpu(with.is_for_gpu()).with_further(meant.further().clone());
    let mut lock = tokio::select! {
        lock = solve(&node, sources, &with, &meant, &progress) => lock?,
        // Other requests wait for the tools.
        () = progress.abandoned() => return Err(SoftwareFailure::new(FailureKind::Lost, "nobody has waited for it")),
    };
    let replaced = with.conda().iter().filter(|name| from_debian.contains(name));
    lock.notices.extend(replaced.map(|name| format!("conda-forge has no {name}, so Debian's {APT}{name} is used")));
    let attachments = attached.store(node.blobs(), &lock).await?;

    let catalog = LockCatalog::list(&node).await?;
    let same = catalog.current(&name).filter(|current| current.record.id == lock.id).map(StoredLock::reference);
    if let Some(current) = other(&catalog).or(same) {
        return Ok(SoftwareAnswer::Lock(current));
    }
    let earlier = catalog.of_request(&name);
    let id = lock.id.clone();
    // An id that comes back keeps the platforms that were added to it.
    let (platforms, blob) = match earlier.iter().find(|known| known.record.id == id) {
        Some(known) => (known.record.platforms, known.blob),
        None => (lock.sections.len(), RequestedLock { with, lock, attachments }.put(node.blobs()).await?),
    };
    let generation = earlier.first().map_or(0, |newest| newest.record.generation.saturating_add(1));
    let resolved_ms = clock::now().wall_ms;
    // An update does not change the owner of the programs.
    let guest = earlier.first().map_or_else(|| guest.map(|id| id.to_string()), |newest| newest.record.guest.clone());
    let record = LockRecord { id: id.clone(), generation, resolved_ms, platforms, is_removed: false, guest };
    locks::add(&node, &name, &[(record, blob)]).await?;
    peers::announce(&node, Vec::new()).await?;
    tracing::info!(software = id, "chose the versions of software");
    Ok(SoftwareAnswer::Lock(LockRef { id, blob }))
}

/// Chooses versions for the platforms of the members that could use them. `with` is the `typed` request, after Debian
/// has stood in for conda-forge. Software that an owner provides needs no versions.
async fn solve(
    node: &NodeHandle,
    sources: PackageSources,
    typed: &SoftwareRequest,
    with: &SoftwareRequest,
    progress: &JobProgress,
) -> Result<SoftwareLock, SoftwareFailure> {
    let local = local(node)?;
    let members = peers::members(node).await?;
    if members.iter().all(|peer| peer.platform.is_none()) {
        let why = format!("no device runs commands with software; {}", peers::how_to_allow(members.iter()));
        return Err(SoftwareFailure::of_device(why));
    }

    // The other members say by themselves what they lack.
    let able = members.iter().filter(|peer| peer.could_use(typed));
    let platforms: BTreeSet<_> = able.filter_map(|peer| peer.platform.clone()).collect();
    let platforms: Vec<_> = platforms.into_iter().take(PLATFORMS_MAX).collect();
    let report = |step| progress.report(step);
    let solved = sources.resolve(with.conda(), with.pip(), with.constraints(), &platforms, &report).await;
    let error = match noted(local, solved) {
        Ok(lock) => return Ok(lock),
        Err(error) => error,
    };
    // They have nothing to download, and each says by itself what it lacks.
    let has_only_phones = !platforms.iter().any(SoftwarePlatform::has_packages);
    let provides = |status: &DeviceSoftware| {
        status.offers_system_packages && has_only_phones
            || with
                .entries()
                .iter()
                .filter(|entry| *entry != GPU_BUILD)
                .all(|entry| status.provides.iter().any(|own| rc_node_software::provided_name(own) == *entry))
    };
    let is_provided =
        peers::survey(node, &members).await.iter().any(|(_, status)| status.as_ref().is_some_and(provides));
    // Another source may do better than one that reaches nothing.
    if is_provided && matches!(error, SoftwareError::Unsolvable(_) | SoftwareError::NoMicromamba(_)) {
        // Other devices add their platforms when they need them.
        return Ok(SoftwareLock::new(with.conda(), with.pip(), with.constraints(), Vec::new())
            .with_further(with.further().clone()));
    }
    Err(error.into())
}

async fn extend(node: NodeHandle, id: String, platform: SoftwarePlatform, progress: JobProgress) -> CallOutcome {
    let local = local(&node)?;
    let _turn = local.turn_for(&id).await;
    let known = stored(&node, &id).await?;
    let RequestedLock { with, lock, attachments } = RequestedLock::load(node.blobs(), &known.reference()).await?;
    if lock.section(&platform).is_some() {
        return Ok(SoftwareAnswer::Lock(known.reference()));
    } else if lock.sections.len() >= PLATFORMS_MAX {
        return Err(SoftwareFailure::of_device("the software has too many platforms; run `rc-node software update`"));
    }

    may_download_for(&node, &id).await?;
    progress.name(with.entries(), Some(&id));
    let report = |step| progress.report(step);
    let attached = AttachedSources::fetch(local, node.blobs(), attachments).await?;
    let lock = noted(local, attached.sources.extend(&lock, &[platform], &report).await)?;
    let attachments = attached.store(node.blobs(), &lock).await?;
    add_version(&node, known, &RequestedLock { with, lock, attachments }).await.map(SoftwareAnswer::Lock)
}

/// Stores a changed lock in place of the `known` version.
async fn add_version(
    node: &NodeHandle,
    known: StoredLock,
    changed: &RequestedLock,
) -> Result<LockRef, SoftwareFailure> {
    let platforms = changed.lock.sections.len().max(known.record.platforms + 1);
    let blob = changed.put(node.blobs()).await?;
    locks::add(node, &known.name, &[(LockRecord { platforms, ..known.record }, blob)]).await?;
    // Later submits must get its notices.
    peers::announce(node, Vec::new()).await?;
    Ok(LockRef { id: changed.lock.id.clone(), blob })
}

/// Replaces the packages of a section that nobody can download. The device that has asked finds the new version of the
/// lock in the catalog.
async fn renew(
    node: &NodeHandle,
    id: &str,
    section: &LockSection,
    refusing_hosts: &[String],
    progress: &JobProgress,
) -> Result<(), SoftwareFailure> {
    let local = local(node)?;
    let _turn = local.turn_for(id).await;
    let known = stored(node, id).await?;
    let mut loaded = RequestedLock::load(node.blobs(), &known.reference()).await?;
    if !loaded.lock.sections.contains(section) {
        return Ok(());
    }

    let report = |step| progress.report(step);
    loaded.lock = local.sources().renew(&loaded.lock, &section.platform, refusing_hosts, &report).await?;
    if !loaded.lock.sections.contains(section) {
        add_version(node, known, &loaded).await?;
        tracing::info!(software = id, platform = %section.platform, "replaced packages that the sources do not deliver");
    }
    Ok(())
}

async fn pack(node: &NodeHandle, from: LockRef, platform: SoftwarePlatform) -> CallOutcome {
    let shelf = &local(node)?.shelf;
    let pin = node.blobs().pin([from.blob]);
    let RequestedLock { with, lock, mut attachments } = RequestedLock::load(node.blobs(), &from).await?;
    let no_section = || SoftwareFailure::of_device(format!("no versions were chosen for {platform}"));
    let section = lock.section(&platform).ok_or_else(no_section)?.clone();
    let digest = section.digest();
    if let Some(root) = shelf.root_of(&digest) {
        return Ok(SoftwareAnswer::Pack(root));
    }

    may_download_for(node, &from.id).await?;
    let own = node.clone();
    let end = node.software().jobs.start(digest.clone(), |progress| async move {
        let local = local(&own)?;
        let _pin = pin;
        if let Some(root) = local.shelf.root_of(&digest) {
            return Ok(SoftwareAnswer::Pack(root));
        }
        attachments.retain(|name, _| !name.ends_with(".json") && !name.ends_with(ARCHIVE_SUFFIX));
        let attached = AttachedSources::fetch(local, own.blobs(), attachments).await?;
        progress.name(with.entries(), Some(&from.id));
        let dir = local.shelf.scratch().await?;
        let report = |step| progress.report(step);
        let packed = noted(local, attached.sources.pack(&lock, &platform, &dir.pack(), &report).await);
        if let Err(SoftwareError::Withdrawn { refusing_hosts, .. }) = &packed
            && let Err(failure) = renew(&own, &from.id, &section, refusing_hosts, &progress).await
        {
            tracing::info!(software = from.id, why = failure.message, "cannot replace withdrawn packages");
        }
        packed?;

        let root = local.shelf.store(&dir, from, digest).await?;
        tracing::info!(software = lock.id, %platform, "downloaded software for the cluster");
        Ok(SoftwareAnswer::Pack(root))
    });
    end.wait().await
}

#[test]
fn a_file_stands_in_only_for_a_package_that_conda_lacks() {
    let file = format!("program:tool:linux-x86_64:{}", "0f".repeat(32));
    let with = SoftwareRequest::parse(["tools", &file, "prefer:apt:without.tools=file:tool"]).unwrap();
    assert_eq!(with_debian_for(&with, &[]).unwrap().entries(), ["tools"]);
    assert_eq!(with_debian_for(&with, &["tools".to_owned()]).unwrap().further().replaced_by("tool"), Some("tools"));
}
