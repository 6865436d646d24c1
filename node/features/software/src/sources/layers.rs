//! Finds the section of one platform from all kinds of packages: Debian's system, the conda packages and wheels inside
//! it, npm's packages, and single programs; or from an image alone.

use rc_node_packages::further_packages::{PackageFallback, ProgramFile};

use super::conda::name_of;
use super::debian::AptRequest;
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
    let debian = if lock.has_system_for(platform) { system(session, lock, platform, &[]).await? } else { Vec::new() };
    let inner = platform.inside(&debian);

    // A device without a system of its own may have the package installed.
    let is_spare = |file: &ProgramFile| {
        let has = |name| !lock.has_system_for(platform) || debian.iter().any(|package| package.name == name);
        !inner.runs(file) && lock.further.replaced_by(&file.name).is_some_and(has)
    };
    let files = lock.further.programs.iter().filter(|file| !is_spare(file));
    let programs = files.map(|file| program(session.sources, file, &inner)).collect::<Result<_, _>>()?;
    let (section, mut notices) = solver::section(session, lock, &inner).await?;
    let mut section = LockSection { platform: platform.clone(), debian, programs, ..section };

    if !lock.further.npm.is_empty() {
        section.npm_lock = match lock.sections.iter().find(|other| !other.npm_lock.is_empty()) {
            Some(other) => other.npm_lock.clone(),
            None => npm::solve(session, lock).await?,
        };
        section.npm = NpmLock::read(&section.npm_lock).packages(&inner).map_err(SoftwareError::Unsolvable)?;
    }
    notices.extend(lock.notices_about(&section));
    Ok((section, notices))
}

/// The section with the packages of Debian that the sources have now. Those that the request names must keep their
/// releases, and so must the C library, which differs in the sources of another distribution.
pub(super) async fn renewed(
    session: &ToolSession<'_>,
    lock: &SoftwareLock,
    section: &LockSection,
    refusing_hosts: &[String],
) -> Result<LockSection, SoftwareError> {
    let LockSection { platform, debian: before, .. } = section;
    let debian = system(session, lock, platform, refusing_hosts).await?;

    let required = lock.further.apt.iter().filter(|it| lock.further.fallback(it) != Some(PackageFallback::Nothing));
    let named = required.chain(&lock.conda).map(|spec| crate::lock::name_of(spec));
    for name in named.chain(["libc6", "python3"]) {
        let [old, new] = [before, &debian].map(|all| all.iter().find(|it| it.name == name).map(LockedPackage::release));
        if old.is_some() && old != new {
            return Err(SoftwareError::Unsolvable(format!("apt's sources have another release of {name} now")));
        }
    }
    Ok(LockSection { debian, ..section.clone() })
}

/// The system hides the device's own programs. So where conda has no packages, it also has Python and the plain names.
async fn system(
    session: &ToolSession<'_>,
    lock: &SoftwareLock,
    platform: &SoftwarePlatform,
    refusing_hosts: &[String],
) -> Result<Vec<LockedPackage>, SoftwareError> {
    let (optional, required) =
        lock.further.apt.iter().cloned().partition(|package| match lock.further.fallback(package) {
            Some(PackageFallback::File(name)) => {
                lock.further.programs.iter().any(|it| it.name == name && platform.runs(it))
            }
            other => other.is_some(),
        });
    let mut request = AptRequest { required, optional, preferred: &lock.further.preferred, refusing_hosts };
    if platform.has_packages() {
        return debian::solve(session, platform, &request).await;
    }

    let in_debian = |spec: &String| if name_of(spec) == "python" { "python3" } else { name_of(spec) }.to_owned();
    request.required.extend(lock.conda.iter().map(in_debian));
    request.required.extend(lock.pip.first().map(|_| "python3".to_owned()));
    request.required.extend(lock.further.npm.first().map(|_| "npm".to_owned()));
    let packages = debian::solve(session, platform, &request).await?;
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
    if !device.runs(file) {
        let built = platform.replace("static", "linux");
        let why = format!("the file {name} is built for {built}, not {}; name its package with --with", device.name());
        return Err(SoftwareError::Unsolvable(why));
    }

    let path = sources.attached(&file.file())?;
    let bytes = path.metadata().map_err(SoftwareError::at(&path))?.len();
    let version = file.hash[..8].to_owned();
    Ok(LockedPackage { name: name.clone(), version, file: file.file(), bytes, ..LockedPackage::default() })
}
