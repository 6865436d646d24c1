//! The package managers of the systems for which conda has no packages.

use crate::android::{is_android, termux_prefix};
use std::path::PathBuf;

/// The permission by which an owner lets the installed packages stand in for those of `--with`.
pub const SYSTEM_PACKAGES_PERMISSION: &str = "system_packages";

/// A system's own package manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PackageManager {
    /// `pkg`, a front end of apt.
    Termux,
    /// Debian and Raspberry Pi OS.
    Apt,
    /// Alpine.
    Apk,
}

impl PackageManager {
    /// The package manager of this device.
    #[must_use]
    pub fn detect() -> Option<Self> {
        if is_android() {
            Some(Self::Termux)
        } else {
            [Self::Apk, Self::Apt].into_iter().find(|it| it.database().exists())
        }
    }

    /// The file that lists the installed packages.
    #[must_use]
    pub fn database(self) -> PathBuf {
        match self {
            Self::Termux => termux_prefix().join("var/lib/dpkg/status"),
            Self::Apt => "/var/lib/dpkg/status".into(),
            Self::Apk => "/lib/apk/db/installed".into(),
        }
    }

    /// The shell line that installs packages with these names of `--with`.
    #[must_use]
    pub fn install_line(self, names: &[&str]) -> String {
        let (install, python, project_prefix) = match self {
            Self::Termux => ("pkg install", "python", "python-"),
            Self::Apt => ("sudo apt install", "python3", "python3-"),
            Self::Apk => ("sudo apk add", "python3", "py3-"),
        };
        let package = |name: &&str| match (*name, self) {
            ("python", _) => python.to_owned(),
            (_, Self::Termux) => name.replace("pip:", project_prefix).replace('.', "-"),
            _ => name.replace("pip:", project_prefix),
        };
        format!("{install} {}", Vec::from_iter(names.iter().map(package)).join(" "))
    }
}
