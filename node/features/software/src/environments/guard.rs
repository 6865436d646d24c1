//! Lends an environment to a command.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use rc_node_sandbox::SystemRoot;

use super::directory::{PREFIX, PROJECTS_DIR, SYSTEM, SYSTEM_PATH, StoredEnvironment};
use super::{EnvironmentStore, InstalledImage, blocking};

/// The time of use is saved at most this often, to spare the flash memory.
const SAVE_INTERVAL: Duration = Duration::from_secs(3600);
/// Failed commands have the files of their environment compared with its record at most this often.
const COMPARE_INTERVAL: Duration = Duration::from_secs(60);

/// The software of a running command. Its files stay until this is dropped.
#[derive(Debug, Default)]
pub struct EnvironmentGuard(Option<Arc<StoredEnvironment>>);

impl EnvironmentGuard {
    /// The directory that the sandbox must let the command read; none if the owner provides everything.
    pub fn granted(&self) -> Option<PathBuf> {
        self.0.as_ref().map(|stored| stored.dir.path().to_owned())
    }

    /// The system that the command sees in place of the device's, if any.
    pub fn system(&self) -> Option<SystemRoot> {
        let stored = self.0.as_ref().filter(|stored| stored.record.has_system)?;
        Some(SystemRoot::new(stored.dir.path().join(SYSTEM)))
    }

    /// Returns the environment's container image, if it has one.
    pub fn image(&self) -> Option<InstalledImage> {
        Some(InstalledImage { settings: self.0.as_ref()?.record.image.clone()?, root: self.system()?.path })
    }

    /// Whether the software has a program of this name.
    pub fn has(&self, program: &str) -> bool {
        let Some(prefix) = self.granted().map(|dir| dir.join(PREFIX)) else { return false };
        ["bin", "sbin"].iter().any(|dir| prefix.join(dir).join(program).symlink_metadata().is_ok())
    }

    /// Whether its system has a program of this name or absolute path.
    pub fn system_has(&self, program: &str) -> bool {
        let Some(root) = self.system() else { return false };
        SYSTEM_PATH.split(':').any(|dir| {
            let file = Path::new(dir).join(program);
            root.path.join(file.strip_prefix("/").unwrap_or(&file)).symlink_metadata().is_ok()
        })
    }

    /// The hashes of its programs that have travelled as files.
    pub fn program_hashes(&self) -> &[String] {
        self.0.as_ref().map_or(&[], |stored| &stored.record.programs)
    }

    /// The words that stand before a command which sees its work directory at `work`; mostly none.
    pub fn launcher(&self, work: &Path) -> Vec<OsString> {
        let Some(record) = self.0.as_ref().map(|stored| &stored.record).filter(|record| record.has_projects) else {
            return Vec::new();
        };
        let script = record.prefix.join(PROJECTS_DIR).join("project.py");
        vec![record.prefix.join("bin/python").into(), "-I".into(), script.into(), work.into()]
    }

    /// The variables for a command that has this `PATH` and `HOME` without software.
    pub fn variables(&self, path: &OsStr, home: &Path) -> Vec<(OsString, OsString)> {
        let Some(stored) = &self.0 else { return Vec::new() };
        if let Some(image) = &stored.record.image {
            return image.variables().map(|(name, value)| (name.into(), value.into())).collect();
        }
        // No activation adds `sbin`, although servers such as mosquitto are there.
        let sbin = stored.dir.path().join(PREFIX).join("sbin").is_dir().then(|| stored.record.prefix.join("sbin"));
        let of_system = stored.record.has_system.then_some(OsStr::new(SYSTEM_PATH));
        let dirs: Vec<_> = sbin.iter().map(|dir| dir.as_os_str()).chain(of_system).chain([path]).collect();
        stored.record.variables.for_command(&dirs.join(OsStr::new(":")), home)
    }
}

impl EnvironmentStore {
    /// Returns a lock's software for a command, or `None` if it is not ready or has vanished.
    pub fn acquire(&self, lock: &str) -> Option<EnvironmentGuard> {
        self.check_system_packages();
        let mut table = self.table();
        if table.provided.contains(lock) {
            return Some(EnvironmentGuard(None));
        }

        let environment = table.of_lock(lock)?;
        let stored = Arc::clone(&environment.stored);
        let now = SystemTime::now();
        environment.last_used = now;
        // A clock that was set back counts as a long time, too.
        if !now.duration_since(environment.saved_use).is_ok_and(|age| age < SAVE_INTERVAL) {
            environment.saved_use = now;
            let dir = stored.dir.path().to_owned();
            tokio::task::spawn_blocking(move || StoredEnvironment::save_use(&dir, now));
        }

        drop(table);
        if !stored.exists() {
            self.discard(&stored);
            return None;
        }

        Some(EnvironmentGuard(Some(stored)))
    }

    /// Tells whether a command may have failed because somebody changed or removed its software, which is then no
    /// longer ready.
    pub async fn is_damaged(&self, guard: &EnvironmentGuard) -> bool {
        let Some(stored) = &guard.0 else { return false };
        // Commands that fail together all wait for the one comparison.
        let _turn = self.comparing.lock().await;
        let is_due = {
            let mut table = self.table();
            let ready = table.ready.get_mut(&stored.record.digest).filter(|ready| Arc::ptr_eq(&ready.stored, stored));
            ready.is_none_or(|ready| {
                let is_due = ready.compared.is_none_or(|at| at.elapsed() >= COMPARE_INTERVAL);
                if is_due {
                    ready.compared = Some(Instant::now());
                }
                is_due
            })
        };

        let looked_at = Arc::clone(stored);
        let look = move || Ok(if is_due { looked_at.is_intact() } else { looked_at.exists() });
        let is_damaged = blocking(look).await.is_ok_and(|is_intact| !is_intact);
        if is_damaged {
            self.discard(stored);
        }
        is_damaged
    }

    fn discard(&self, stored: &Arc<StoredEnvironment>) {
        let mut table = self.table();
        let digest = &stored.record.digest;
        if table.ready.get(digest).is_some_and(|ready| Arc::ptr_eq(&ready.stored, stored)) {
            tracing::warn!(path = %stored.dir.path().display(), "the files of an environment were changed or removed");
            self.withdraw(&mut table, digest);
        }
    }
}
