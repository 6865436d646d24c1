//! Keeps the packages that every Debian system has as an environment of its own, which no lock uses. A system begins as a
//! copy of it, so dpkg installs only the further packages. Their equal files are then shared, as in all environments.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use super::directory::StoredEnvironment;
use super::plan::{InstallPlan, PlanPurpose};
use super::{EnvironmentStore, EnvironmentTable, InstallError, blocking};
use crate::lock::DEBIAN_STAGES;
use crate::{LockSection, ProgressSink};

/// `None` for a plan without Debian's packages.
fn base_plan(plan: &InstallPlan) -> Option<InstallPlan> {
    let mut section = LockSection::new(plan.section.platform.clone());
    section.debian.extend(plan.section.debian.iter().filter(|it| it.subdir != DEBIAN_STAGES[2]).cloned());
    // apt's order depends on the further packages.
    section.debian.sort_by(|one, other| one.name.cmp(&other.name));

    let digest = format!("base-{}", section.digest());
    let base = InstallPlan { digest, section, is_virtual: false, builds_on_device: false, purpose: PlanPurpose::Base };
    (!base.section.debian.is_empty()).then_some(base)
}

impl EnvironmentTable {
    /// The digests of the bases, if no lock has a Debian system any more.
    pub(super) fn spare_bases(&self) -> Vec<String> {
        let systems = self.ready.values().filter(|it| it.stored.record.has_system && it.stored.record.image.is_none());
        let (bases, used): (Vec<_>, Vec<_>) = systems.partition(|ready| ready.locks.is_empty());
        if used.is_empty() {
            bases.iter().map(|ready| ready.stored.record.digest.clone()).collect()
        } else {
            Vec::new()
        }
    }
}

impl EnvironmentStore {
    /// The base for a plan, which is installed first if necessary. `None` if the plan has none, or if there is no room.
    pub(super) async fn base_system(
        &self,
        plan: &InstallPlan,
        pack: &Path,
        progress: &ProgressSink<'_>,
    ) -> Result<Option<Arc<StoredEnvironment>>, InstallError> {
        let Some(base) = base_plan(plan) else { return Ok(None) };
        if let Some(stored) = self.use_base(&base.digest) {
            let checked = Arc::clone(&stored);
            if blocking(move || Ok(checked.is_intact())).await.unwrap_or(false) {
                return Ok(Some(stored));
            }
            self.withdraw(&mut self.table(), &base.digest);
        }

        match self.install_in_room(&base, None, pack, progress).await {
            Ok(stored) => self.add(stored, [].into(), SystemTime::now()),
            Err(InstallError::NoRoom(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(self.use_base(&base.digest))
    }

    fn use_base(&self, digest: &str) -> Option<Arc<StoredEnvironment>> {
        let mut table = self.table();
        let ready = table.ready.get_mut(digest)?;
        ready.last_used = SystemTime::now();
        Some(Arc::clone(&ready.stored))
    }
}
