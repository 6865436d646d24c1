//! Turns a pack into a complete environment, or leaves nothing behind.

use rc_node_base::file_system::set_mode;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use rc_node_sandbox::{CURRENT_SOFTWARE_SUFFIX, LaunchError};
use tokio::sync::watch;

use super::activation::ActivationVariables;
use super::directory::{EnvironmentRecord, OwnedDirectory, PREFIX, SYSTEM, StoredEnvironment};
use super::error::{InstallError, InstallStop};
use super::plan::{DeviceNeed, InstallPlan};
use super::steps::InstallSteps;
use super::{EnvironmentStore, blocking, files, installed_image};
use crate::lock::PACK_TOOLS;
use crate::{PACK_MICROMAMBA, ProgressSink, SoftwareLock, SoftwarePlatform, SoftwareProgress, SoftwareStep};

/// The directories of an installation. Scripts can replace none of them: each is granted by itself.
pub(super) struct InstallDirectories {
    /// Becomes the environment.
    pub(super) target: OwnedDirectory,
    /// The pack, where the user of commands can read it.
    pub(super) pack: OwnedDirectory,
    /// The work directory of the tools.
    pub(super) work: OwnedDirectory,
}

impl EnvironmentStore {
    /// Installs a lock's pack, unless its software is ready. Calls with packages wait for each other. Dropping the
    /// future stops the installation and removes its files.
    ///
    /// # Errors
    /// The software is not ready, and nothing of it is left.
    pub async fn install(
        &self,
        lock: &SoftwareLock,
        device: &SoftwarePlatform,
        pack: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<(), InstallError> {
        if self.prepare(lock, device).await? {
            return Ok(());
        }
        match self.need(lock, device).await? {
            DeviceNeed::Environment(plan) => self.install_plan(&lock.id, &plan, pack, progress).await,
            _ => Err(InstallError::Failed(format!("the software has not been resolved for {}", device.name()))),
        }
    }

    pub(super) async fn install_plan(
        &self,
        lock: &str,
        plan: &InstallPlan,
        pack: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<(), InstallError> {
        let queue = if plan.section.has_only_programs() { &self.file_queue } else { &self.queue };
        let _turn = queue.lock().await;
        if self.share(lock, &plan.digest) {
            return Ok(());
        }

        let base = self.base_system(plan, pack, progress).await?;
        let stored = match self.install_in_room(plan, base.as_deref(), pack, progress).await {
            Err(InstallError::NoRoom(_)) if base.is_some() => {
                // Now the base can be evicted.
                drop(base);
                self.install_in_room(plan, None, pack, progress).await?
            }
            installed => installed?,
        };
        stored.link(lock);
        self.add(stored, BTreeSet::from([lock.to_owned()]), SystemTime::now());
        Ok(())
    }

    /// Makes room for a plan, and installs it. Its system begins as a copy of the `base`, if there is one.
    pub(super) async fn install_in_room(
        &self,
        plan: &InstallPlan,
        base: Option<&StoredEnvironment>,
        pack: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<StoredEnvironment, InstallError> {
        let section = plan.section.clone();
        let dir = pack.to_owned();
        let likely = blocking(move || Ok(super::room::likely_peak(&section, &dir))).await.unwrap_or_default();
        let mut ran_short = false;
        // Each round learns more about the size, until the software fits or `make_disk_room` refuses it.
        loop {
            self.make_disk_room(plan, likely, ran_short).await?;
            match self.try_install(plan, base, pack, progress).await {
                Ok(stored) => {
                    self.table().learned.remove(&plan.digest);
                    return Ok(stored);
                }
                Err(InstallStop::Failed(why)) => {
                    return Err(InstallError::Failed(format!("cannot install the software: {why}")));
                }
                Err(stop) => {
                    ran_short = matches!(stop, InstallStop::DiskLow(_));
                    self.learn(plan, &stop);
                }
            }
        }
    }

    pub(super) async fn install_directories(&self) -> io::Result<InstallDirectories> {
        let root = self.root.path().to_owned();
        let user = self.sandbox.other_user();
        blocking(move || {
            // Somebody may have deleted it, to free space.
            super::location::make_own(&root, user.is_some())?;
            let create = |suffix, owner| OwnedDirectory::create(&root, suffix, owner);
            Ok(InstallDirectories {
                target: create(CURRENT_SOFTWARE_SUFFIX, user)?,
                pack: create("", None)?,
                work: create("", user)?,
            })
        })
        .await
    }

    /// Refuses images on a device on which none could start.
    pub(super) async fn check_overlay(&self) -> Result<(), InstallError> {
        let dirs = self.install_directories().await.map_err(|error| InstallError::Failed(error.to_string()))?;
        match self.sandbox.test_overlay(dirs.work.path()).await {
            Ok(()) => Ok(()),
            Err(LaunchError::Hold(why)) => Err(InstallError::Lacks(format!(
                "an image needs a data directory that is not on eCryptfs, an overlay or a share; on that device, see \
                 `--data-dir` ({why})"
            ))),
            Err(error) => Err(InstallError::NoRoom(format!("cannot try an overlay for the image: {error}"))),
        }
    }

    async fn try_install(
        &self,
        plan: &InstallPlan,
        base: Option<&StoredEnvironment>,
        pack: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<StoredEnvironment, InstallStop> {
        let dirs = self.install_directories().await?;
        let mut filled = self.fill(&dirs, plan, base, pack, progress).await;
        // A tool that has run out of space says so in its own words, or not at all.
        if matches!(filled, Err(InstallStop::DiskLow(_))) || self.disk_room().is_none() {
            let all = [&dirs.target, &dirs.pack, &dirs.work].map(|dir| dir.path().to_owned());
            filled =
                Err(InstallStop::DiskLow(blocking(move || Ok(all.iter().map(|dir| files::measure(dir)).sum())).await?));
        }

        let InstallDirectories { target, pack, work } = dirs;
        tokio::join!(pack.delete(), work.delete());
        match filled {
            Ok(variables) => self.complete(target, plan, variables).await,
            Err(stop) => {
                target.delete().await;
                Err(stop)
            }
        }
    }

    /// Runs the tools and scripts, as long as there is room.
    async fn fill(
        &self,
        dirs: &InstallDirectories,
        plan: &InstallPlan,
        base: Option<&StoredEnvironment>,
        pack: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<ActivationVariables, InstallStop> {
        let section = &plan.section;
        let mut names: Vec<_> = section.files().map(|(name, _)| name).collect();
        names.extend((!section.conda.is_empty()).then(|| PathBuf::from(PACK_MICROMAMBA)));
        let tools = fs::read_dir(pack.join(PACK_TOOLS)).into_iter().flatten().flatten();
        names.extend(tools.map(|tool| Path::new(PACK_TOOLS).join(tool.file_name())));

        let from = pack.to_owned();
        let to = dirs.pack.path().to_owned();
        let has_other_user = self.sandbox.other_user().is_some();
        let (abort, aborted) = watch::channel(false);
        let steps = async {
            if let Some(image) = section.image.clone() {
                let dir = dirs.target.path().to_owned();
                let user = self.sandbox.other_user();
                let is_stopped = move || aborted.has_changed().unwrap_or(true);
                blocking(move || installed_image::unpack(&image, &from, &dir, user, &is_stopped)).await?;
                return Ok(ActivationVariables::default());
            }
            blocking(move || names.iter().try_for_each(|name| stage(&from, &to, name, has_other_user))).await?;
            InstallSteps::new(self, dirs, plan.uses_own_python(), aborted).run(plan, base).await
        };

        let packages_total =
            (section.conda.len() + section.wheels.len() + section.debian.len() + section.npm.len()) as u64;
        let records = dirs.target.path().join(PREFIX).join("conda-meta");
        let mut reported = None;
        let tick = || {
            // The directory has a record for each linked package, and a history.
            let listed = fs::read_dir(&records).map_or(0, |entries| entries.take(section.conda.len() + 1).count());
            // Each package of Debian has its licence there.
            let unpacked =
                fs::read_dir(dirs.target.path().join(SYSTEM).join("usr/share/doc")).map_or(0, Iterator::count);
            let packages_done = (listed.saturating_sub(1) + unpacked.min(section.debian.len())) as u64;

            if reported.replace(packages_done) != Some(packages_done) {
                progress(SoftwareProgress {
                    packages_done,
                    packages_total,
                    ..SoftwareProgress::new(SoftwareStep::Installing)
                });
            }
        };

        tokio::pin!(steps);
        let stop = tokio::select! {
            biased;
            Err(stop) = self.watch_room(dirs.target.path(), section.bytes(), tick) => stop,
            done = &mut steps => return done,
        };

        // The space of a deleted file is free only when its writer has ended.
        abort.send_replace(true);
        drop(steps.await);
        Err(stop)
    }

    /// Seals and shares the files, makes room for them, and writes them to the disk before their record.
    async fn complete(
        &self,
        dir: OwnedDirectory,
        plan: &InstallPlan,
        variables: ActivationVariables,
    ) -> Result<StoredEnvironment, InstallStop> {
        let path = dir.path().to_owned();
        let sandbox = Arc::clone(&self.sandbox);
        let others: Vec<_> = self.table().ready.values().map(|ready| ready.stored.dir.path().to_owned()).collect();
        let image = plan.section.image.as_ref().map(|image| image.settings.clone());
        let is_image = image.is_some();
        let seal = move || {
            if !is_image {
                files::seal(&path, &sandbox)?;
                super::sharing::share_files(&path, &others)?;
            }
            Ok((files::summarize(&path)?, files::inodes(&path)?))
        };

        let (files, inodes) = blocking(seal).await?;
        if let Err(stop) = self.make_limit_room(&inodes).await {
            dir.delete().await;
            return Err(stop);
        }

        // The file of a program is named after its hash.
        let programs = plan.section.programs.iter();
        let record = EnvironmentRecord {
            digest: plan.digest.clone(),
            prefix: self.sandbox.read_seen(dir.path()).join(PREFIX),
            provides: plan.builds_on_device.then(|| rc_node_base::locks::locked(&self.own).recorded()),
            files,
            variables,
            has_system: is_image || !plan.section.debian.is_empty(),
            image,
            has_projects: !plan.section.projects.is_empty(),
            programs: programs.filter_map(|program| Some(program.file.split_once('.')?.0.to_owned())).collect(),
        };

        let stored = StoredEnvironment { dir, record, inodes };
        let commit = move || files::sync(stored.dir.path(), &files).and_then(|()| stored.commit()).map(|()| stored);
        Ok(blocking(commit).await?)
    }
}

/// Puts a file of a pack where the tools can use it: as a link if its mode allows that, because the mode must not change.
pub(super) fn stage(pack: &Path, staged: &Path, name: &Path, has_other_user: bool) -> io::Result<()> {
    let from = pack.join(name);
    let to = staged.join(name);
    let about = from.symlink_metadata().ok().filter(fs::Metadata::is_file);
    let about = about.ok_or_else(|| io::Error::other(format!("its pack lacks {}", name.display())))?;
    fs::create_dir_all(to.parent().unwrap_or(staged))?;
    for dir in to.ancestors().skip(1).take_while(|dir| *dir != staged) {
        set_mode(dir, 0o755)?;
    }
    let mode = if name == Path::new(PACK_MICROMAMBA) || name.starts_with(PACK_TOOLS) { 0o555 } else { 0o444 };
    let needed = mode & if has_other_user { 0o007 } else { 0o700 };
    if about.permissions().mode() & needed == needed && fs::hard_link(&from, &to).is_ok() {
        return Ok(());
    }
    fs::copy(&from, &to)?;
    set_mode(&to, mode)
}
