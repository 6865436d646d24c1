//! The package managers of the systems for which conda has no packages.

use rc_node_base::system::android::{is_android, termux_prefix};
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

    /// The shell line that installs these of its packages, or `python`. With old lists or libraries, that would fail.
    #[must_use]
    pub fn install_line(self, packages: &[&str]) -> String {
        let (install, python) = match self {
            Self::Termux => ("pkg upgrade && pkg install", "python"),
            Self::Apt => ("sudo apt update && sudo apt install", "python3"),
            Self::Apk => ("sudo apk add", "python3"),
        };
        let packages = packages.iter().map(|name| if *name == "python" { python } else { name });
        format!("{install} {}", Vec::from_iter(packages).join(" "))
    }

    /// The shell line that searches its packages for a name of `--with`.
    #[must_use]
    pub fn search_line(self, name: &str) -> String {
        let program = match self {
            Self::Termux => "pkg",
            Self::Apt => "apt",
            Self::Apk => "apk",
        };
        format!("{program} search {}", name.rsplit(':').next().unwrap_or(name))
    }

    /// The package in its lists that would meet a name of `--with`. Blocks.
    #[must_use]
    pub fn package_for(self, name: &str) -> Option<String> {
        let (list, project_prefix): (&[&str], _) = match self {
            Self::Termux => (&["apt-cache", "pkgnames"], "python-"),
            Self::Apt => (&["apt-cache", "pkgnames"], "python3-"),
            Self::Apk => (&["apk", "search", "--quiet"], "py3-"),
        };
        let listed = std::process::Command::new(list[0]).args(&list[1..]).output().ok()?.stdout;
        let plain = name.trim_start_matches(crate::further_packages::APT);
        let project = [project_prefix, name.trim_start_matches("pip:")].concat();
        let is_listed = |name: &String| listed.split(|byte| *byte == b'\n').any(|line| line == name.as_bytes());
        [plain.to_owned(), plain.replace('.', "-"), project].into_iter().find(is_listed)
    }
}
