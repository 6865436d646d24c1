//! Finds what this device still lacks for `--with` after the bare program was installed. `setup` offers these steps, and
//! `allow software` names them.

use crate::error::CliError;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_config::SettingsLayer;
use rc_node_model::routes::{CLUSTER, SOFTWARE};
use rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION;
use rc_node_sandbox::{Sandbox, SandboxConfig, SandboxTier, own_executable};
use rc_node_software::{PackageSources, PinnedMicromamba};
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// With 1, a program needs a profile to use user namespaces.
const APPARMOR_SWITCH: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";
pub(crate) const APPARMOR_DIR: &str = "/etc/apparmor.d";

pub(crate) const MICROMAMBA_STEP: &str = "--with needs micromamba for conda and npm: packages, and no member has it";
pub(crate) const APPARMOR_STEP: &str = "apt:, image: and sandbox level 2 need an AppArmor profile for rc-node";

/// The parts of this device that `--with` depends on.
pub(crate) struct InstallationState {
    pub(crate) has_micromamba: bool,
    /// Whether this device or another member has it.
    pub(crate) has_downloader: bool,
    /// Whether conda packages exist for this system.
    pub(crate) has_packages: bool,
    pub(crate) is_below_level_2: bool,
}

impl InstallationState {
    /// Asks the node, or looks for itself at what no running node knows.
    pub(crate) async fn find(paths: &NodePaths) -> Result<Self, CliError> {
        let mut status = None;
        let mut devices = Vec::new();
        if let Some(mut node) = NodeSession::if_running(paths).await? {
            status = Some(node.client.call(CLUSTER.call()).await?);
            devices = node.client.call(SOFTWARE.call()).await.unwrap_or_default().devices;
        }

        let own = devices.iter().find(|device| status.as_ref().is_some_and(|me| me.id == device.device_id));
        let has_micromamba = match own {
            Some(own) => own.cannot_download.is_none(),
            None => package_sources(paths)?.micromamba().is_ok(),
        };
        let level = match status.and_then(|status| status.sandbox_level) {
            None => measure_sandbox().await,
            level => level,
        };
        Ok(Self {
            has_micromamba,
            has_downloader: has_micromamba || devices.iter().any(|device| device.cannot_download.is_none()),
            has_packages: own.map_or_else(|| PinnedMicromamba::for_this_device().is_some(), |own| own.has_packages),
            is_below_level_2: level.is_some_and(|level| level < 2),
        })
    }

    pub(crate) fn lacks_apparmor_profile(&self) -> bool {
        let is_restricted = std::fs::read_to_string(APPARMOR_SWITCH).is_ok_and(|value| value.trim() == "1");
        // A container sees the switch of its host, but has no profiles.
        self.is_below_level_2 && is_restricted && Path::new(APPARMOR_DIR).is_dir()
    }

    /// Whether some kinds of packages can only come from the device's own system.
    pub(crate) const fn needs_system_packages(&self) -> bool {
        self.is_below_level_2 || !self.has_packages
    }

    /// Says how a cluster without micromamba gets it.
    pub(crate) fn micromamba_advice(&self, paths: &NodePaths) -> String {
        let place = if self.has_packages { "" } else { " on a PC or a 64-bit board" };
        format!("to download it, run{place}: {} setup --finish", paths.start())
    }

    /// Says what a device loses without the permission for its system's packages.
    pub(crate) fn system_packages_advice(&self, paths: &NodePaths) -> String {
        let jobs = if self.has_packages { "jobs with apt:, and most with local:," } else { "most jobs with --with" };
        format!("{jobs} leave this device out until you run: {} allow {SYSTEM_PACKAGES_PERMISSION}", paths.start())
    }
}

pub(crate) fn apparmor_advice(paths: &NodePaths) -> String {
    format!("to add it, run: {} setup --finish", paths.start())
}

pub(crate) fn package_sources(paths: &NodePaths) -> Result<PackageSources, CliError> {
    let micromamba = paths.settings(SettingsLayer::default())?.node.packages.micromamba;
    Ok(PackageSources::new(paths.data_dir.clone(), micromamba))
}

/// The sandbox level that a node would have if it started now.
async fn measure_sandbox() -> Option<u8> {
    // The commands of root run as another user.
    let dir = tempfile::Builder::new().permissions(PermissionsExt::from_mode(0o711)).tempdir().ok()?;
    let program = own_executable().ok()?;
    let config = SandboxConfig { program, work_root: dir.path().to_owned(), tier_max: SandboxTier::Namespaces };
    Some(Sandbox::new(config).await.ok()?.tier() as u8)
}

/// Names the missing steps of a device with these permissions.
pub(crate) async fn name_steps(paths: &NodePaths, allowed: &BTreeSet<String>) {
    let Ok(state) = InstallationState::find(paths).await else { return };
    let mut progress = ProgressReporter::stderr();

    if !state.has_downloader {
        progress.notice(&format!("{MICROMAMBA_STEP}\n{}", state.micromamba_advice(paths)));
    }
    if state.lacks_apparmor_profile() {
        progress.notice(&format!("{APPARMOR_STEP}\n{}", apparmor_advice(paths)));
    }
    if state.needs_system_packages() && !allowed.contains(SYSTEM_PACKAGES_PERMISSION) {
        progress.notice(&state.system_packages_advice(paths));
    }
}
