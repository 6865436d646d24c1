//! Finds the conda package of a program in the records of its environment.

use std::path::Path;

use rc_node_base::further_packages::PREFER;
use serde::Deserialize;

use super::ProgramOrigin;

/// The packages whose programs load other packages of the environment.
const INTERPRETERS: [&str; 3] = ["python", "r-base", "perl"];

/// A file of `conda-meta`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct InstalledCondaPackage {
    name: String,
    version: String,
    depends: Vec<String>,
    files: Vec<String>,
}

impl InstalledCondaPackage {
    fn needs(&self, other: &Self) -> bool {
        self.depends.iter().any(|spec| spec.split(' ').next() == Some(&other.name))
    }
}

pub(super) fn origin(real: &Path) -> Option<ProgramOrigin> {
    let top = real.ancestors().find(|dir| dir.join("conda-meta").is_dir())?;
    let records = top.join("conda-meta").read_dir().ok()?.flatten().flat_map(|record| std::fs::read(record.path()));
    let all: Vec<InstalledCondaPackage> = records.flat_map(|json| serde_json::from_slice(&json)).collect();
    let below = real.strip_prefix(top).ok()?;
    let owner = all.iter().find(|package| package.files.iter().any(|file| Path::new(file) == below))?;

    let mut origin = ProgramOrigin::of_package(&owner.name, &owner.version, &format!("conda's {}", top.display()));
    let modules = Vec::from_iter(all.iter().filter(|it| INTERPRETERS.contains(&&*owner.name) && it.needs(owner)));
    for module in &modules {
        origin.listed.entries.push(format!("{PREFER}{}={}", module.name, module.version));
        // Dependencies may differ on other platforms.
        origin.listed.entries.extend(modules.iter().all(|other| !other.needs(module)).then(|| module.name.clone()));
    }
    origin.words.extend((!modules.is_empty()).then(|| format!(", with {} packages for it", modules.len())));
    Some(origin)
}
