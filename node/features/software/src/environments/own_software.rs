//! Follows the software that the device has by itself: a lock that relies on it is judged again when it changes.

use std::sync::Arc;

use rc_node_base::locks::locked;

use super::plan::OwnSoftware;
use super::system_packages::SystemPackages;
use super::{EnvironmentStore, blocking};
use crate::SoftwarePlatform;

impl EnvironmentStore {
    /// Says whether the packages of the system may stand in for those of a request.
    pub fn offer_system_packages(&self, is_offered: bool) {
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
        let projects =
            system.versions.iter().filter_map(|(name, version)| Some((name.strip_prefix("pip:")?, &**version)));
        Some(device.clone().with_projects(projects)).filter(|with| with != device)
    }

    /// The software as it is now.
    pub(super) async fn own_software(&self) -> OwnSoftware {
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
