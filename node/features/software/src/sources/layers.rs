//! Finds the section of one platform from all kinds of packages: Debian's system, the conda packages and wheels inside
//! it, npm's packages, and single programs; or from an image alone.

use rc_node_base::further_packages::{APT, ProgramFile};

use super::conda::name_of;
use super::skopeo::ImageFetcher;
use super::tool::ToolSession;
use super::{debian, npm, solver};
use crate::npm_lock::NpmLock;
use crate::python_version::admits_release;
use crate::{LockSection, LockedPackage, PackageSources, SoftwareError, SoftwareLock, SoftwarePlatform};

/// The section, with the notices about it.
pub(super) async fn section(
    session: &ToolSession<'_>,
    lock: &SoftwareLock,
    platform: &SoftwarePlatform,
) -> Result<(LockSection, Vec<String>), SoftwareError> {
    solve(session, lock, platform).await.or_else(|error| Ok((unsolved(platform, error)?, Vec::new())))
}

/// The section of a lock that has nothing but programs.
pub(super) fn section_of_files(
    sources: &PackageSources,
    lock: &SoftwareLock,
    platform: &SoftwarePlatform,
) -> Result<LockSection, SoftwareError> {
    match lock.further.programs.iter().map(|file| program(sources, file, platform)).collect() {
        Ok(programs) => Ok(LockSection { programs, ..LockSection::new(platform.clone()) }),
        Err(error) => unsolved(platform, error),
    }
}

/// A lack of solutions is no error, but a section that says why.
fn unsolved(platform: &SoftwarePlatform, error: SoftwareError) -> Result<LockSection, SoftwareError> {
    match error {
        SoftwareError::Unsolvable(why) => Ok(LockSection { unsolved: Some(why), ..LockSection::new(platform.clone()) }),
        other => Err(other),
    }
}

async fn solve(
    session: &ToolSession<'_>,
    lock: &SoftwareLock,
    platform: &SoftwarePlatform,
) -> Result<(LockSection, Vec<String>), SoftwareError> {
    if let Some(name) = &lock.further.image {
        let image = Some(Box::pin(ImageFetcher::open(session, name).await?.solve(lock, platform)).await?);
        return Ok((LockSection { image, ..LockSection::new(platform.clone()) }, Vec::new()));
    }
    let debian = if lock.has_system_for(platform) { system(session, lock, platform).await? } else { Vec::new() };
    let inner = platform.inside(&debian);
    let programs =
        lock.further.programs.iter().map(|file| program(session.sources, file, &inner)).collect::<Result<_, _>>()?;
    let (section, mut notices) = solver::section(session, lock, &inner).await?;
    let mut section = LockSection { platform: platform.clone(), debian, programs, ..section };

    if !lock.further.npm.is_empty() {
        section.npm_lock = match lock.sections.iter().find(|other| !other.npm_lock.is_empty()) {
            Some(other) => other.npm_lock.clone(),
            None => npm::solve(session, lock).await?,
        };
        section.npm = NpmLock::read(&section.npm_lock).packages(&inner).map_err(SoftwareError::Unsolvable)?;
    }
    notices.extend(differences(lock, &section));
    Ok((section, notices))
}

/// The system hides the device's own programs. So where conda has no packages, it also has Python and the plain names.
async fn system(
    session: &ToolSession<'_>,
    lock: &SoftwareLock,
    platform: &SoftwarePlatform,
) -> Result<Vec<LockedPackage>, SoftwareError> {
    let mut specs = Vec::from_iter(lock.further.apt.iter().cloned());
    if platform.has_packages() {
        return debian::solve(session, lock, platform, &specs).await;
    }
    let in_debian = |spec: &String| if name_of(spec) == "python" { "python3" } else { name_of(spec) }.to_owned();
    specs.extend(lock.conda.iter().map(in_debian));
    specs.extend(lock.pip.first().map(|_| "python3".to_owned()));
    specs.extend(lock.further.npm.first().map(|_| "npm".to_owned()));
    let packages = debian::solve(session, lock, platform, &specs).await?;
    for spec in &lock.conda {
        let own = packages.iter().find(|package| package.name == in_debian(spec)).map(LockedPackage::release);
        if let Some(own) = own.filter(|own| !admits_release(&spec[name_of(spec).len()..], own)) {
            return Err(SoftwareError::Unsolvable(format!("no {spec} for {}: Debian has {own}", platform.name())));
        }
    }
    Ok(packages)
}

fn program(
    sources: &PackageSources,
    file: &ProgramFile,
    device: &SoftwarePlatform,
) -> Result<LockedPackage, SoftwareError> {
    let ProgramFile { name, platform, .. } = file;
    let own = if device.system == "macos" { "linux" } else { &device.system };
    if platform != "script" && !device.name().starts_with(&platform.replace("static", own)) {
        let built = platform.replace("static", "linux");
        return Err(SoftwareError::Unsolvable(format!("the file {name} is built for {built}, not {}", device.name())));
    }
    let path = sources.attached(&file.file())?;
    let bytes = path.metadata().map_err(SoftwareError::at(&path))?.len();
    let version = file.hash[..8].to_owned();
    Ok(LockedPackage { name: name.clone(), version, file: file.file(), bytes, ..LockedPackage::default() })
}

/// Names the packages that lack their preferred versions. Debian's own revisions do not count.
fn differences(lock: &SoftwareLock, section: &LockSection) -> Option<String> {
    let differing = lock.further.preferred.iter().filter_map(|(entry, version)| {
        let (packages, name) = entry.strip_prefix(APT).map_or((&section.conda, &**entry), |it| (&section.debian, it));
        let own = packages.iter().find(|package| package.name == name)?.release();
        let wanted = crate::lock::release_of(version);
        (own != wanted).then(|| format!("{entry} {own} instead of {wanted}"))
    });
    let list = Vec::from_iter(differing).join(", ");
    (!list.is_empty()).then(|| format!("{} gets {list}", section.platform.name()))
}
