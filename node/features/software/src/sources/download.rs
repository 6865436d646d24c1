//! Gets packages from the cache or through the tools, checks their sums, and reports the progress.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rc_node_base::disks::disk_space::{COMMAND_SPARE_BYTES, file_system_space};
use rc_node_base::units::show_size;

use super::cache::{self, blocking};
use super::skopeo::ImageFetcher;
use super::tool::ToolSession;
use super::{conda, debian, npm, wheels};
use crate::lock::PackageKind;
use crate::{LockSection, LockedPackage, SoftwareError, SoftwareProgress, SoftwareStep};

/// The size of the packages for one run of a tool. It bounds the room that micromamba takes for unpacking, and the
/// loss after an interruption.
const BATCH_BYTES: u64 = 64 << 20;
/// The room that a batch takes while it is unpacked, as a multiple of its size.
const UNPACKED_FACTOR: u64 = 4;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// npm's cache has thousands of files.
const NPM_PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// skopeo gives a layer such a name until it is complete.
const PARTIAL_LAYER_PREFIX: &str = "oci-put-blob";

/// Puts each package at its path. All but conda packages need their `section`. The session must be in the lane for
/// downloading.
pub(super) async fn fetch(
    session: &ToolSession<'_>,
    files: &[(PathBuf, &LockedPackage)],
    section: Option<&LockSection>,
    step: SoftwareStep,
) -> Result<(), SoftwareError> {
    let mut progress = SoftwareProgress::new(step);
    let mut missing: Vec<&LockedPackage> = Vec::new();
    for &(_, package) in files {
        progress.packages_total += 1;
        progress.bytes_total = progress.bytes_total.saturating_add(package.bytes);
        let cached = session.lane.package(package.sum());
        if is_intact(package, &cached).await || missing.contains(&package) {
            drop(cache::mark_used(&session.lane.cache_dir, package.sum()));
            count(&mut progress, package);
        } else {
            missing.push(package);
        }
    }

    (session.progress)(progress);
    for batch in batches(missing) {
        check_room(&session.lane.cache_dir, progress.bytes_total - progress.bytes_done)?;
        let mut left = batch;
        while !left.is_empty() {
            let before = left.len();
            let dir = session.lane.scratch()?;
            let result = download(session, &left, section, &dir, progress).await;
            left = keep_intact(session, left, &dir, &mut progress).await?;

            let damaged = left.first().filter(|_| result.is_ok()).map(|package| {
                SoftwareError::Failed(format!(
                    "the download of {} does not have the SHA-256 sum of the lock",
                    package.file
                ))
            });

            cache::remove(dir).await;
            // The tools retry a few times. On a bad link, they get more tries as long as packages arrive.
            match damaged.map_or(result, Err) {
                Err(SoftwareError::Unreachable(_)) if left.len() < before => {}
                Err(error) if !left.is_empty() => return Err(error),
                _ => {}
            }
        }

        (session.progress)(progress);
    }

    for (path, package) in files {
        cache::link_or_copy(session.lane.package(package.sum()), path.clone()).await?;
    }
    Ok(())
}

fn count(progress: &mut SoftwareProgress, package: &LockedPackage) {
    progress.packages_done += 1;
    progress.bytes_done = progress.bytes_done.saturating_add(package.bytes);
}

async fn is_intact(package: &LockedPackage, path: &Path) -> bool {
    let package = package.clone();
    let path = path.to_owned();
    blocking(move || package.verify(&path)).await.unwrap_or(false)
}

fn check_room(dir: &Path, bytes: u64) -> Result<(), SoftwareError> {
    let needed = bytes.saturating_add(bytes.min(BATCH_BYTES) * UNPACKED_FACTOR + COMMAND_SPARE_BYTES);
    match file_system_space(dir) {
        Some((_, free)) if bytes > 0 && free < needed => Err(SoftwareError::DiskFull(format!(
            "no room for the packages: downloading them takes {}, and the disk of {} has {} free",
            show_size(needed),
            dir.display(),
            show_size(free)
        ))),
        _ => Ok(()),
    }
}

/// Each batch has packages of one kind, and one version of a Python project.
fn batches(mut packages: Vec<&LockedPackage>) -> Vec<Vec<&LockedPackage>> {
    let mut batches = Vec::<Vec<&LockedPackage>>::new();
    let mut bytes = 0_u64;
    packages.sort_by_key(|package| package.kind());
    for package in packages {
        let goes_with = |other: &&LockedPackage| {
            other.kind() == package.kind() && (other.name != package.name || other.kind() == PackageKind::Npm)
        };
        match batches.last_mut() {
            Some(batch) if bytes < BATCH_BYTES && batch.iter().all(goes_with) => batch.push(package),
            _ => {
                batches.push(vec![package]);
                bytes = 0;
            }
        }
        bytes = bytes.saturating_add(package.bytes);
    }
    batches
}

/// Runs the tool for a batch. The progress comes from the sizes of its files, which needs no parser of progress bars.
async fn download(
    session: &ToolSession<'_>,
    batch: &[&LockedPackage],
    section: Option<&LockSection>,
    dir: &Path,
    before: SoftwareProgress,
) -> Result<(), SoftwareError> {
    let mut tool = Box::pin(async {
        match (batch[0].kind(), section) {
            (PackageKind::Wheel, Some(section)) => wheels::download(session, batch, section.python(), dir).await,
            (PackageKind::Debian, Some(section)) => debian::download(session, &section.platform, batch, dir).await,
            (_, Some(LockSection { image: Some(image), .. })) if let Some(name) = &session.sources.further.image => {
                ImageFetcher::open(session, name).await?.download(image, batch, dir).await
            }
            (PackageKind::Npm, _) => npm::download(session, batch, dir).await,
            _ => conda::download(session, batch, dir).await,
        }
    });

    let npm_cache = npm::cache_dir(session);
    let npm_bytes_before = (batch[0].kind() == PackageKind::Npm).then(|| bytes_below(&npm_cache));
    let interval = if npm_bytes_before.is_some() { NPM_PROGRESS_INTERVAL } else { PROGRESS_INTERVAL };

    let mut shown = before;
    loop {
        if let Ok(result) = tokio::time::timeout(interval, &mut tool).await {
            return result;
        }

        let now = match npm_bytes_before {
            // npm's lock has no sizes.
            Some(earlier) => {
                let bytes_done = before.bytes_done + bytes_below(&npm_cache).saturating_sub(earlier);
                SoftwareProgress { bytes_done, bytes_total: 0, ..before }
            }
            None => progress_in(dir, batch, before),
        };

        if now.bytes_done > shown.bytes_done {
            shown = now;
            (session.progress)(now);
        }
    }
}

fn bytes_below(dir: &Path) -> u64 {
    let mut bytes = 0;
    cache::visit_files(dir, &|_| true, &mut |_, size| bytes += size);
    bytes
}

/// Adds the part of a batch that has arrived below `dir` to the progress.
fn progress_in(dir: &Path, batch: &[&LockedPackage], mut progress: SoftwareProgress) -> SoftwareProgress {
    let found = arrived(batch, dir);
    for package in batch {
        let size = found.get(&package.file).map_or(0, |(size, _)| *size);
        progress.packages_done += u64::from(size > 0 && size == package.bytes);
        progress.bytes_done = progress.bytes_done.saturating_add(size.min(package.bytes));
    }

    for (name, (size, _)) in &found {
        if name.starts_with(PARTIAL_LAYER_PREFIX) {
            progress.bytes_done = progress.bytes_done.saturating_add(*size).min(progress.bytes_total);
        }
    }
    progress
}

/// The size and path of the packages' files below `dir`, by name. pip may have two copies, of which the larger counts.
fn arrived(batch: &[&LockedPackage], dir: &Path) -> BTreeMap<String, (u64, PathBuf)> {
    let is_unpacked =
        |name: &str| batch.iter().any(|package| matches!(package.file.strip_prefix(name), Some(".conda" | ".tar.bz2")));
    let mut found = BTreeMap::<String, (u64, PathBuf)>::new();
    cache::visit_files(dir, &|name| !is_unpacked(name), &mut |path, size| {
        let largest = found.entry(path.file_name().unwrap_or_default().to_string_lossy().into_owned()).or_default();
        if size >= largest.0 {
            *largest = (size, path);
        }
    });
    found
}

/// Moves the complete downloads into the cache, and returns the other packages.
async fn keep_intact<'a>(
    session: &ToolSession<'_>,
    batch: Vec<&'a LockedPackage>,
    dir: &Path,
    progress: &mut SoftwareProgress,
) -> Result<Vec<&'a LockedPackage>, SoftwareError> {
    let found = arrived(&batch, dir);
    let mut left = Vec::new();
    for package in batch {
        match found.get(&package.file) {
            Some((_, path)) if is_intact(package, path).await => {
                cache::link_or_copy(path.clone(), session.lane.package(package.sum())).await?;
                drop(cache::mark_used(&session.lane.cache_dir, package.sum()));
                count(progress, package);
            }
            _ => left.push(package),
        }
    }
    Ok(left)
}

/// Downloads conda packages for a session that resolves, and returns their paths.
pub(super) async fn fetch_for_resolving(
    session: &ToolSession<'_>,
    packages: &[LockedPackage],
    step: SoftwareStep,
) -> Result<Vec<PathBuf>, SoftwareError> {
    let dir = session.lane.scratch()?;
    let files: Vec<_> = packages.iter().map(|it| (dir.join(&it.subdir).join(&it.file), it)).collect();
    let downloading = session.downloading().await?;
    let fetched = fetch(&downloading, &files, None, step).await;
    downloading.lane.finish(fetched).await?;
    Ok(files.into_iter().map(|(path, _)| path).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layer_counts_before_it_has_its_name() {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in [("first", 100), ("oci-put-blob123", 30), ("index.json", 7)] {
            std::fs::write(dir.path().join(name), vec![0; bytes]).unwrap();
        }
        let layers = ["first", "second"].map(|file| LockedPackage {
            file: file.to_owned(),
            bytes: 100,
            ..LockedPackage::default()
        });
        let before = SoftwareProgress { bytes_total: 200, ..SoftwareProgress::new(SoftwareStep::Downloading) };

        let now = progress_in(dir.path(), &layers.each_ref(), before);
        assert_eq!((now.packages_done, now.bytes_done), (1, 130));
    }
}
