//! Reads `pylock.toml` (PEP 751), in which uv prints its solutions and exports `uv.lock`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::LockedPackage;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct PylockFile {
    #[serde(default)]
    pub packages: Vec<PylockPackage>,
    #[serde(default)]
    pub default_groups: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PylockPackage {
    pub name: String,
    pub version: String,
    pub marker: Option<String>,
    pub wheels: Vec<PylockArtifact>,
    pub sdist: Option<PylockArtifact>,
    /// A project with one of these is not from an index.
    pub archive: Option<IgnoredAny>,
    pub directory: Option<IgnoredAny>,
    pub vcs: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PylockArtifact {
    name: Option<String>,
    url: Option<String>,
    path: String,
    size: u64,
    hashes: BTreeMap<String, String>,
}

impl PylockFile {
    pub fn read(text: &str) -> Result<Self, String> {
        toml::from_str(text).map_err(|error: toml::de::Error| error.message().to_owned())
    }
}

impl PylockArtifact {
    pub fn sha256(&self) -> Option<&String> {
        self.hashes.get("sha256")
    }
}

impl PylockPackage {
    /// Its wheels, the best last. As pip does, this prefers compiled code, and code for this very Python.
    pub fn locked_wheels(&self, pure_only: bool) -> Vec<LockedPackage> {
        let locked = |wheel: &PylockArtifact| {
            let path = wheel.url.as_ref().unwrap_or(&wheel.path).split(['?', '#']).next().unwrap_or_default();
            let last = percent_encoding::percent_decode_str(path.rsplit('/').next().unwrap_or_default());
            LockedPackage {
                sha512: String::new(),
                name: self.name.clone(),
                version: self.version.clone(),
                file: wheel.name.clone().unwrap_or_else(|| last.decode_utf8_lossy().into()),
                subdir: String::new(),
                sha256: wheel.sha256().cloned().unwrap_or_default(),
                bytes: wheel.size,
            }
        };

        let is_pure = |wheel: &LockedPackage| wheel.file.ends_with("-none-any.whl");
        let mut wheels: Vec<_> = self.wheels.iter().map(locked).filter(|wheel| !pure_only || is_pure(wheel)).collect();
        wheels.sort_by_key(|wheel| (!is_pure(wheel), !wheel.file.contains("-abi3-"), wheel.file.clone()));
        wheels
    }

    /// The requirement for this version, with the conditions on extras and groups decided.
    pub fn pin(&self, extras: &[String], groups: &[String]) -> String {
        let Some(marker) = &self.marker else { return format!("{}=={}", self.name, self.version) };
        let mut marker = marker.replace('\'', "\"");
        for (set, chosen) in [("extras", extras), ("dependency_groups", groups)] {
            for (operator, is_in) in [("in", true), ("not in", false)] {
                while let Some((before, after)) = marker.split_once(&format!("\" {operator} {set}")) {
                    let (before, name) = before.rsplit_once('"').unwrap_or_default();
                    let holds = chosen.iter().any(|it| it == name) == is_in;
                    marker = format!("{before}(os_name {} \"none\"){after}", if holds { "!=" } else { "==" });
                }
            }
        }
        format!("{}=={}; {marker}", self.name, self.version)
    }
}
