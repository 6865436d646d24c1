//! Resolves and packs on a device that reaches the package sources. micromamba, uv and pip are called, with nothing of
//! the owner's settings but mirrors, proxies and certificates. No code of a requested package runs here.

mod cache;
mod conda;
mod download;
mod failure;
mod settings;
mod solver;
mod tool;
mod wheels;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use self::cache::CacheLane;
use self::settings::OwnerVariables;
use self::tool::ToolSession;
use crate::{
    LockSection, PACK_MICROMAMBA, ProgressSink, SoftwareError, SoftwareLock, SoftwarePlatform, SoftwareProgress,
    SoftwareStep,
};

/// The way to conda-forge and the wheel index.
///
/// Calls that share a cache directory queue, also across processes, but resolving does not wait for another call's
/// downloads unless it needs packages itself. Dropping a call's future ends its tools.
#[derive(Clone, Debug)]
pub struct PackageSources {
    cache_dir: PathBuf,
    micromamba: Option<PathBuf>,
    variables: OwnerVariables,
}

impl PackageSources {
    /// `cache_dir` is created when it is needed. Without `micromamba`, that program is looked up on the `PATH`.
    pub fn new(cache_dir: PathBuf, micromamba: Option<PathBuf>) -> Self {
        let cache_dir = std::path::absolute(&cache_dir).unwrap_or(cache_dir);
        Self { cache_dir, micromamba, variables: OwnerVariables::new(std::env::vars_os()) }
    }

    /// Uses these variables instead of the environment of the process.
    #[must_use]
    pub fn with_variables(self, variables: Vec<(impl Into<OsString>, impl Into<OsString>)>) -> Self {
        let variables = variables.into_iter().map(|(name, value)| (name.into(), value.into()));
        Self { variables: OwnerVariables::new(variables), ..self }
    }

    /// The path of micromamba.
    ///
    /// # Errors
    /// [`SoftwareError::NoMicromamba`], which says how to get it.
    pub fn micromamba(&self) -> Result<PathBuf, SoftwareError> {
        let (found, problem) = if let Some(path) = &self.micromamba {
            (Some(path.clone()).filter(|path| path.is_file()), format!("micromamba is not at {}", path.display()))
        } else {
            let dirs = std::env::split_paths(self.variables.get("PATH").unwrap_or_default());
            // Its installer puts it there, and a service's PATH lacks that directory.
            let dirs = dirs.chain(self.variables.home().map(|home| home.join(".local/bin")));
            let mut paths = dirs.filter(|dir| dir.is_absolute()).map(|dir| dir.join("micromamba"));
            (paths.find(|path| path.is_file()), "micromamba is not on the PATH".to_owned())
        };
        found.and_then(|path| std::path::absolute(path).ok()).ok_or_else(|| {
            SoftwareError::NoMicromamba(format!(
                "{problem}; install it as https://mamba.readthedocs.io describes, or name it with --micromamba"
            ))
        })
    }

    /// Chooses the packages for these devices. Devices of one kind share the section of the oldest, if it has a solution.
    ///
    /// # Errors
    /// [`SoftwareError::Unsolvable`] if no platform has a solution. Platforms without packages do not count for conda
    /// requirements, which they accept unseen.
    pub async fn resolve(
        &self,
        conda: &[String],
        pip: &[String],
        constraints: &[String],
        platforms: &[SoftwarePlatform],
        progress: &ProgressSink<'_>,
    ) -> Result<SoftwareLock, SoftwareError> {
        let empty = SoftwareLock::new(conda, pip, constraints, Vec::new());
        let sections = self.extend(&empty, platforms, progress).await?.sections;
        let needs_packages = !conda.is_empty() && platforms.iter().any(SoftwarePlatform::has_packages);
        let counted = sections.iter().filter(|section| !needs_packages || section.platform.has_packages());
        let reasons: Option<Vec<_>> = counted.map(|section| section.unsolved.as_ref()).collect();
        match reasons.unwrap_or_default().first() {
            Some(&why) => Err(SoftwareError::Unsolvable(why.clone())),
            None => Ok(SoftwareLock::new(conda, pip, constraints, sections)),
        }
    }

    /// The lock with sections for those devices that it lacks, with the versions that it has where possible.
    ///
    /// # Errors
    /// If this device cannot resolve. A lack of solutions is no error: the section says why.
    pub async fn extend(
        &self,
        lock: &SoftwareLock,
        platforms: &[SoftwarePlatform],
        progress: &ProgressSink<'_>,
    ) -> Result<SoftwareLock, SoftwareError> {
        solver::check_requirements(lock)?;
        let mut lock = lock.clone();
        let mut platforms: Vec<_> = platforms.iter().filter(|device| lock.section(device).is_none()).collect();
        if platforms.is_empty() {
            return Ok(lock);
        }
        // The first solution guides the others, so it should be a complete one. x86_64 has the most packages.
        platforms.sort_by_key(|&platform| (!platform.has_packages(), platform.arch != "x86_64", platform));
        progress(SoftwareProgress::new(SoftwareStep::Resolving));
        let session = self.session(CacheLane::RESOLVING, progress).await?;
        let added = async {
            for platform in platforms {
                if lock.section(platform).is_none() {
                    let section = solver::section(&session, &lock, platform).await?;
                    lock.sections.push(section);
                }
            }
            Ok(())
        };
        let added = added.await;
        session.lane.finish(added).await.map(|()| lock)
    }

    /// Fills `dir` with the pack for a device. After an error, `dir` is incomplete. Its files may be hard links to the
    /// cache, and must not be changed.
    ///
    /// # Errors
    /// [`SoftwareError::Unsolvable`] if the lock has no solution for the device.
    pub async fn pack(
        &self,
        lock: &SoftwareLock,
        platform: &SoftwarePlatform,
        dir: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<(), SoftwareError> {
        let section = match lock.section(platform) {
            None => return Err(SoftwareError::Unsolvable(format!("the software is not resolved for {platform}"))),
            Some(LockSection { unsolved: Some(why), .. }) => return Err(SoftwareError::Unsolvable(why.clone())),
            Some(section) => section,
        };
        section.check().map_err(SoftwareError::Failed)?;
        if !section.wheels.is_empty() && !wheels::has_tools(&self.cache_dir) {
            let session = self.session(CacheLane::RESOLVING, progress).await?;
            let installed = wheels::install_tools(&session).await;
            session.lane.finish(installed).await?;
        }
        let session = self.session(CacheLane::DOWNLOADING, progress).await?;
        let packed = fill_pack(&session, section, dir).await;
        session.lane.finish(packed).await
    }

    async fn session<'a>(
        &'a self,
        lane: &str,
        progress: &'a ProgressSink<'a>,
    ) -> Result<ToolSession<'a>, SoftwareError> {
        ToolSession::open(self.micromamba()?, &self.cache_dir, lane, &self.variables, progress).await
    }
}

async fn fill_pack(session: &ToolSession<'_>, section: &LockSection, dir: &Path) -> Result<(), SoftwareError> {
    std::fs::create_dir_all(dir).map_err(SoftwareError::at(dir))?;
    let scratch = session.lane.scratch()?;
    let mut files: Vec<_> = section.files().map(|(path, package)| (dir.join(path), package)).collect();
    files.extend(section.micromamba.iter().map(|package| (scratch.join(&package.file), package)));
    download::fetch(session, &files, section.python(), SoftwareStep::Downloading).await?;
    if let Some(package) = &section.micromamba {
        let unpacked = scratch.join("unpacked");
        conda::extract(session, &scratch.join(&package.file), &unpacked).await?;
        cache::link_or_copy(unpacked.join("bin/micromamba"), dir.join(PACK_MICROMAMBA)).await?;
    }
    Ok(())
}

/// Feeds any bytes to the parsers of locks, of the owner's settings and of the tools' output.
#[doc(hidden)]
pub fn fuzz_sources(bytes: &[u8]) {
    if let Ok(lock) = SoftwareLock::decode(bytes) {
        assert_eq!(SoftwareLock::decode(&lock.encode()).as_ref(), Ok(&lock));
        for (path, _) in lock.sections.iter().flat_map(LockSection::files) {
            assert!(path.components().all(|part| matches!(part, std::path::Component::Normal(_))));
        }
    }
    let text = String::from_utf8_lossy(bytes);
    let platform = text.parse().or_else(|_| "linux-x86_64 2.36".parse::<SoftwarePlatform>());
    let platform = platform.expect("the second text is a platform");
    assert_eq!(platform.to_string().parse().as_ref(), Ok(&platform));
    settings::fuzz(&text);
    drop((conda::read_solution(&text), conda::messages(&text), wheels::read_solution(&text, false)));
    drop((failure::of_conda_solver(&text, &platform), failure::of_uv(&text)));
    drop(failure::of_tool("uv", &text, "here", Path::new("")));
}
