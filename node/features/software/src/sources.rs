//! Resolves and packs on a device that reaches the package sources. micromamba, uv, pip, apt, npm and skopeo are
//! called, with the owner's mirrors, proxies and certificates. Code of a requested package runs only in the sandbox.

mod builds;
mod cache;
mod conda;
mod debian;
mod docker_login;
mod download;
mod dynamic_versions;
mod failure;
mod layers;
mod npm;
#[cfg(unix)]
mod pinned_micromamba;
mod projects;
mod pylock;
mod python_tools;
mod settings;
mod skopeo;
mod solver;
mod tool;
mod wheels;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rc_node_packages::further_packages::FurtherPackages;

use self::cache::CacheLane;
pub use self::failure::absent_from_conda;
#[cfg(unix)]
pub use self::pinned_micromamba::PinnedMicromamba;
use self::settings::OwnerVariables;
use self::tool::ToolSession;
#[cfg(unix)]
use crate::EnvironmentStore;
use crate::python_version::admits;
use crate::{
    LockSection, LockedPackage, PACK_MICROMAMBA, ProgressSink, SoftwareError, SoftwareLock, SoftwarePlatform,
    SoftwareProgress, SoftwareStep,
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
    builder: Option<Arc<EnvironmentStore>>,
    attachments: Option<PathBuf>,
    is_for_gpu: bool,
    further: FurtherPackages,
}

/// The packaged micromamba needs one of these, which a system with the static rc-node may lack.
const GLIBC_LOADERS: [&str; 2] = ["/lib64/ld-linux-x86-64.so.2", "/lib/ld-linux-aarch64.so.1"];

/// Windows builds nothing.
#[cfg(not(unix))]
#[derive(Debug)]
enum EnvironmentStore {}

#[cfg(not(unix))]
impl EnvironmentStore {
    async fn run_pip(&self, _: &Path, _: &Path, _: &[&str], _: &Path) -> builds::BuildOutcome<()> {
        match *self {}
    }
}

impl PackageSources {
    /// `cache_dir` is created when it is needed. Without `micromamba`, that program is looked up on the `PATH`.
    pub fn new(cache_dir: PathBuf, micromamba: Option<PathBuf>) -> Self {
        let cache_dir = std::path::absolute(&cache_dir).unwrap_or(cache_dir);
        Self {
            cache_dir,
            micromamba,
            variables: OwnerVariables::new(std::env::vars_os()),
            builder: None,
            attachments: None,
            is_for_gpu: false,
            further: FurtherPackages::default(),
        }
    }

    /// Builds source packages in the sandbox of these environments.
    #[cfg(unix)]
    #[must_use]
    pub fn with_builder(self, builder: Option<Arc<EnvironmentStore>>) -> Self {
        Self { builder, ..self }
    }

    /// Whether it builds source packages.
    pub const fn can_build(&self) -> bool {
        self.builder.is_some()
    }

    /// For the calls about one lock. `dir` has the files of the lock that no source has: the `PipFiles` of its request as
    /// `*.json`, and the wheels that were built for it. Resolving adds to those.
    #[must_use]
    pub fn with_attachments(&self, dir: &Path) -> Self {
        Self { attachments: std::path::absolute(dir).ok(), ..self.clone() }
    }

    /// Makes new locks with the builds for the devices' CUDA.
    #[must_use]
    pub fn for_gpu(self, is_for_gpu: bool) -> Self {
        Self { is_for_gpu, ..self }
    }

    /// Makes new locks with these entries, too.
    #[must_use]
    pub fn with_further(self, further: FurtherPackages) -> Self {
        Self { further, ..self }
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
            (self.program("micromamba"), "micromamba is not on the PATH".to_owned())
        };
        found.and_then(|path| std::path::absolute(path).ok()).ok_or_else(|| {
            static ADVICE: OnceLock<&str> = OnceLock::new();
            SoftwareError::NoMicromamba(format!("{problem}; {}", ADVICE.get_or_init(micromamba_advice)))
        })
    }

    /// The path of `apt-get`. That of Termux has no packages for Linux.
    ///
    /// # Errors
    /// The device has none.
    pub fn apt(&self) -> Result<PathBuf, SoftwareError> {
        let lack = || SoftwareError::Failed("apt: needs a device with Debian, Ubuntu or Raspberry Pi OS".to_owned());
        self.program("apt-get").filter(|_| !rc_node_base::system::android::is_android()).ok_or_else(lack)
    }

    /// The path of a file among the [attachments](Self::with_attachments).
    fn attached(&self, file: &str) -> Result<PathBuf, SoftwareError> {
        let dir = self.attachments.as_ref().ok_or_else(|| SoftwareError::Failed(format!("the lock lacks {file}")))?;
        Ok(dir.join(file))
    }

    fn program(&self, name: &str) -> Option<PathBuf> {
        let dirs = std::env::split_paths(self.variables.get("PATH").unwrap_or_default());
        // Installers put programs there, and a service's PATH lacks these directories.
        let dirs = dirs.chain(self.variables.home().map(|home| home.join(".local/bin")));
        let own = rc_node_base::system::own_program::path().unwrap_or_default();
        // Our packages keep their micromamba apart, so that it conflicts with no other package.
        let packaged = own.ancestors().nth(2).map(|prefix| prefix.join("libexec/rc-node"));
        let runs_here = |_: &PathBuf| GLIBC_LOADERS.iter().any(|loader| Path::new(loader).exists());
        let dirs = dirs.chain(own.parent().map(Path::to_owned)).chain(packaged.filter(runs_here));
        dirs.filter(|dir| dir.is_absolute()).map(|dir| dir.join(name)).find(|path| path.is_file())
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
        let mut request = SoftwareLock::new(conda, pip, constraints, Vec::new()).with_further(self.further.clone());
        let conda = &request.conda.clone();
        request.is_for_gpu = self.is_for_gpu;
        let files = self.attachments.as_deref().map_or(Ok(Vec::new()), projects::pip_files_in)?;
        if let Err(lack) = self.micromamba()
            && !(conda.is_empty() && pip.is_empty() && files.is_empty())
        {
            request.uses_own_python = true;
            let has_python = |device: &SoftwarePlatform| {
                let own = device.for_lock(&request).python();
                own.is_some_and(|own| {
                    conda.iter().all(|spec| conda::name_of(spec) == "python" && admits(&spec[6..], own))
                })
            };
            if !platforms.iter().any(has_python) {
                return Err(lack);
            }
        }

        if !files.is_empty() {
            progress(SoftwareProgress::new(SoftwareStep::Resolving));
            let session = ToolSession::open(self, CacheLane::RESOLVING, progress).await?;
            let added = projects::add_files(&session, &mut request, files).await;
            session.lane.finish(added).await?;
        }

        let lock = self.extend(&request, platforms, progress).await?;
        let needs_packages = !conda.is_empty() && lock.sections.iter().any(|section| section.platform.has_packages());
        let counted = lock.sections.iter().filter(|section| !needs_packages || section.platform.has_packages());
        let has_system = |section: &&LockSection| lock.has_system_for(&section.platform);
        let needs_system = counted.clone().any(|section| has_system(&section));
        let counted = counted.filter(|section| !needs_system || has_system(section));
        let reasons: Option<Vec<_>> = counted.map(|section| section.unsolved.clone()).collect();
        match reasons.and_then(|reasons| reasons.into_iter().next()) {
            Some(why) => Err(SoftwareError::Unsolvable(why)),
            None => Ok(lock.with_new_id()),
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
        let mut platforms: Vec<_> = platforms
            .iter()
            .filter(|device| lock.section(device).is_none())
            .map(|device| device.for_lock(&lock))
            .collect();
        if platforms.is_empty() {
            return Ok(lock);
        }
        // The first solution guides the others, so it should be a complete one. x86_64 has the most packages.
        platforms.sort_by_key(|platform| (!platform.has_packages(), platform.arch != "x86_64", platform.clone()));
        if lock.has_only_files() {
            // No tool is needed, so it waits for no lane.
            for platform in &platforms {
                if lock.section(platform).is_none() {
                    lock.sections.push(layers::section_of_files(self, &lock, platform)?);
                }
            }
            return Ok(lock);
        }

        progress(SoftwareProgress::new(SoftwareStep::Resolving));
        let session = ToolSession::open(self, CacheLane::RESOLVING, progress).await?;
        let added = async {
            let mut unserved = None;
            let mut has_system = false;
            for platform in &platforms {
                if lock.section(platform).is_some() {
                    continue;
                }
                match layers::section(&session, &lock, platform).await {
                    // apt's sources may serve only some architectures. The other devices then ask for themselves.
                    Err(error @ (SoftwareError::NoSystem(_) | SoftwareError::Unreachable(_)))
                        if lock.has_system_for(platform) =>
                    {
                        unserved = Some(error)
                    }
                    solved => {
                        let (section, notices) = solved?;
                        has_system |= lock.has_system_for(platform);
                        lock.notices.extend(notices);
                        lock.sections.push(section);
                    }
                }
            }

            unserved.filter(|_| !has_system).map_or(Ok(()), Err)
        };
        let added = added.await;
        session.lane.finish(added).await.map(|()| lock)
    }

    /// The lock with the current revisions of Debian's packages in the section of a device, after
    /// [`SoftwareError::Withdrawn`].
    ///
    /// # Errors
    /// [`SoftwareError::Unsolvable`] if that would change the release of a package that the request names.
    pub async fn renew(
        &self,
        lock: &SoftwareLock,
        platform: &SoftwarePlatform,
        refusing_hosts: &[String],
        progress: &ProgressSink<'_>,
    ) -> Result<SoftwareLock, SoftwareError> {
        let mut changed = lock.clone();
        let Some(section) = changed.sections.iter_mut().find(|it| Some(&**it) == lock.section(platform)) else {
            return Err(SoftwareError::Unsolvable(format!("the software is not resolved for {platform}")));
        };

        progress(SoftwareProgress::new(SoftwareStep::Resolving));
        let session = ToolSession::open(self, CacheLane::RESOLVING, progress).await?;
        let renewed = layers::renewed(&session, lock, section, refusing_hosts).await;
        *section = session.lane.finish(renewed).await?;
        Ok(changed)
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
        if !section.conda.is_empty() {
            self.micromamba()?;
        }
        section.check().map_err(SoftwareError::Failed)?;
        if lock.has_only_files() {
            for (path, program) in section.files() {
                cache::link_or_copy(self.attached(&program.file)?, dir.join(path)).await?;
            }
            return Ok(());
        }

        if section.pip.is_some() && !python_tools::are_installed(&self.cache_dir) {
            let session = ToolSession::open(self, CacheLane::RESOLVING, progress).await?;
            let installed = python_tools::install(&session).await;
            session.lane.finish(installed).await?;
        }
        if !section.npm.is_empty() && !npm::is_installed(&self.cache_dir) {
            let session = ToolSession::open(self, CacheLane::RESOLVING, progress).await?;
            let installed = npm::install(&session).await;
            session.lane.finish(installed).await?;
        }
        if lock.further.image.as_ref().is_some_and(|name| name.archive().is_none()) && skopeo::find(self).is_none() {
            let session = ToolSession::open(self, CacheLane::RESOLVING, progress).await?;
            let installed = skopeo::install(&session).await;
            session.lane.finish(installed).await?;
        }
        let sources = self.clone().with_further(lock.further.clone());
        let session = ToolSession::open(&sources, CacheLane::DOWNLOADING, progress).await?;
        let packed = fill_pack(&session, section, dir).await;
        session.lane.finish(packed).await
    }
}

fn micromamba_advice() -> &'static str {
    match SoftwarePlatform::detect().conda_subdir() {
        Some(_) => "unless --micromamba is to name another one, run: rc-node setup --finish",
        None => {
            "it does not exist for this system, so a PC or a 64-bit board has to download; --with apt:NAME needs none"
        }
    }
}

async fn fill_pack(session: &ToolSession<'_>, section: &LockSection, dir: &Path) -> Result<(), SoftwareError> {
    std::fs::create_dir_all(dir).map_err(SoftwareError::at(dir))?;
    let scratch = session.lane.scratch()?;
    let mut files: Vec<_> = section.files().map(|(path, package)| (dir.join(path), package)).collect();
    files.extend(section.micromamba.iter().map(|package| (scratch.join(&package.file), package)));

    let built = |package: &LockedPackage| session.attachments.join(&package.file);
    for (path, wheel) in Vec::from_iter(files.extract_if(.., |(_, package)| built(package).exists())) {
        cache::link_or_copy(built(wheel), path).await?;
    }

    download::fetch(session, &files, Some(section), SoftwareStep::Downloading).await?;
    debian::add_tools(session, section, dir).await?;
    if let Some(package) = &section.micromamba {
        let unpacked = scratch.join("unpacked");
        conda::extract(session, &scratch.join(&package.file), &unpacked).await?;
        cache::link_or_copy(unpacked.join("bin/micromamba"), dir.join(PACK_MICROMAMBA)).await?;
    }
    Ok(())
}

/// Feeds any bytes to the parsers of locks, of the owner's settings and of the tools' output.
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
    drop((conda::read_solution(&text), conda::messages(&text), failure::unbuilt_release(&text)));
    wheels::fuzz(&text);
    drop(crate::ImageSettings::default().home(&text));
    drop((debian::read_solution(&text), crate::npm_lock::NpmLock::read(&text).packages(&platform)));
    drop((failure::of_conda_solver(&text, &platform), failure::of_uv(&text), skopeo::layers_in(&text)));
    drop((debian::read_offers(&text), debian::refusing_hosts(&text)));
    drop(docker_login::read_login(&text));
    drop(failure::of_tool("uv", &text, "here", Path::new("")));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_plain_file_waits_for_no_other_call() {
        let dir = tempfile::tempdir().unwrap();
        let hash = "0f".repeat(32);
        std::fs::write(dir.path().join(format!("{hash}.program")), "text").unwrap();
        let further = vec![format!("program:tool:script:{hash}")].try_into().unwrap();
        let sources = PackageSources::new(dir.path().into(), None).with_attachments(dir.path()).with_further(further);
        let _resolving = CacheLane::enter(dir.path(), CacheLane::RESOLVING).await.unwrap();
        let _downloading = CacheLane::enter(dir.path(), CacheLane::DOWNLOADING).await.unwrap();

        let platforms = ["linux-x86_64 2.36".parse().unwrap()];
        let packed = async {
            let lock = sources.resolve(&[], &[], &[], &platforms, &|_| {}).await?;
            sources.pack(&lock, &platforms[0], &dir.path().join("pack"), &|_| {}).await
        };
        assert_eq!(tokio::time::timeout(std::time::Duration::from_secs(60), packed).await, Ok(Ok(())));
        assert!(dir.path().join(format!("pack/programs/tool/{hash}.program")).is_file());
    }
}
