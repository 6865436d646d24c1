//! Follows the software that the device has by itself: a lock that relies on it is judged again when it changes.

use std::sync::Arc;

use rc_node_base::locks::locked;

use super::plan::{DeviceNeed, OwnSoftware};
use super::system_packages::SystemPackages;
use super::{EnvironmentStore, InstallError, blocking};
use crate::{SoftwareLock, SoftwarePlatform};

impl EnvironmentStore {
    /// Says whether the packages of the system may stand in for those of a request that this device cannot install.
    pub fn offer_system_packages(&self, is_allowed: bool, device: &SoftwarePlatform) {
        let is_offered = is_allowed && !(device.has_packages() && locked(&self.own).mounts_systems);
        locked(&self.own).has_conda = device.has_packages();
        if std::mem::replace(&mut locked(&self.own).is_system_offered, is_offered) != is_offered {
            self.forget_system_packages();
        }
    }

    /// Whether they may.
    pub fn offers_system_packages(&self) -> bool {
        locked(&self.own).is_system_offered
    }

    /// The platform together with the projects of the device's Python, if it offers any.
    pub async fn with_own_projects(&self, device: &SoftwarePlatform) -> Option<SoftwarePlatform> {
        let system = self.own_software().await.system?;
        if device.has_packages() {
            return None;
        }
        let projects =
            system.versions.iter().filter_map(|(name, version)| Some((name.strip_prefix("pip:")?, &**version)));
        Some(device.clone().with_projects(projects)).filter(|with| with != device)
    }

    /// The names and versions of the system's packages that stand in for these entries of a request.
    pub fn stand_ins(&self, entries: &[String]) -> Vec<String> {
        let own = locked(&self.own);
        entries.iter().filter_map(|entry| own.stand_in(entry)).collect()
    }

    /// See [`OwnSoftware::need`].
    pub(super) async fn need(
        &self,
        lock: &SoftwareLock,
        device: &SoftwarePlatform,
    ) -> Result<DeviceNeed, InstallError> {
        let (own, lock, device) = (self.own_software().await, lock.clone(), device.clone());
        let need = blocking(move || Ok(own.need(&lock, &device))).await;
        need.map_err(|error| InstallError::Failed(error.to_string()))?.map_err(InstallError::Lacks)
    }

    /// The software as it is now.
    async fn own_software(&self) -> OwnSoftware {
        self.check_system_packages();
        let known = locked(&self.own).clone();
        if !known.is_system_offered || known.system.is_some() {
            return known;
        }

        let path = self.programs.get().map(|programs| programs.path.clone());
        let read = blocking(move || Ok(Arc::new(SystemPackages::read(path.as_deref())))).await;
        let mut own = locked(&self.own);
        own.system = read.ok().filter(|_| own.is_system_offered);
        own.clone()
    }

    /// After an update, a package may no longer have the version that a request names.
    pub(super) fn check_system_packages(&self) {
        let system = locked(&self.own).system.clone();
        if system.is_some_and(|system| !system.is_current()) {
            self.forget_system_packages();
        }
    }

    fn forget_system_packages(&self) {
        locked(&self.own).system = None;
        let mut table = self.table();
        table.provided.clear();
        let of_own_python = table.ready.iter().filter(|(_, ready)| ready.stored.record.provides.is_some());
        for digest in Vec::from_iter(of_own_python.map(|(digest, _)| digest.clone())) {
            self.withdraw(&mut table, &digest);
        }
        self.changes.send_replace(());
    }
}
