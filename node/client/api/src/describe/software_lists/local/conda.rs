//! Finds the conda package of a program in the records of its environment.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rc_node_packages::further_packages::PREFER;
use serde::Deserialize;

use super::used::PackageUse;
use super::{ProgramFallback, ProgramOrigin};

/// The packages whose programs load other packages of the environment.
const INTERPRETERS: [&str; 3] = ["python", "r-base", "perl"];

/// A file of `conda-meta`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct InstalledCondaPackage {
    name: String,
    version: String,
    /// A name or a URL.
    channel: String,
    depends: Vec<String>,
    files: Vec<String>,
}

impl InstalledCondaPackage {
    /// Whether conda-forge may lack the package. Anaconda's own channel does not count as another one, because
    /// conda-forge has nearly all of its packages.
    fn is_of_other_channel(&self) -> bool {
        !["conda-forge", "pkgs/main", "defaults"].iter().any(|usual| self.channel.contains(usual))
    }

    fn needs(&self, other: &Self) -> bool {
        self.depends.iter().any(|spec| spec.split(' ').next() == Some(&other.name))
    }
}

fn environment_of(file: &Path) -> Option<&Path> {
    file.ancestors().find(|dir| dir.join("conda-meta").is_dir())
}

fn installed_in(top: &Path) -> Vec<InstalledCondaPackage> {
    let records = top.join("conda-meta").read_dir().into_iter().flatten().flatten();
    records.flat_map(|record| std::fs::read(record.path())).flat_map(|json| serde_json::from_slice(&json)).collect()
}

/// Removes the files that belong to a package of conda.
pub(super) fn take_owned(files: &mut BTreeSet<PathBuf>) -> PackageUse {
    let tops = BTreeSet::from_iter(files.iter().filter_map(|file| Some(environment_of(file)?.to_owned())));

    let mut packages = PackageUse::default();
    for top in tops {
        for package in installed_in(&top) {
            if package.files.iter().filter(|file| files.remove(&top.join(file))).count() > 0 {
                packages.used.insert(package.name.clone());
            }
            let names = package.depends.iter().filter_map(|spec| spec.split(' ').next());
            packages.dependencies.insert(package.name, names.map(str::to_owned).collect());
        }
    }
    packages
}

/// The package of the program with the canonical path `real`. If conda-forge may lack the package, `file` is called for
/// the program's own file as a fallback.
pub(super) fn origin(real: &Path, file: impl FnOnce() -> Option<ProgramFallback>) -> Option<ProgramOrigin> {
    let top = environment_of(real)?;
    let all = installed_in(top);
    let below = real.strip_prefix(top).ok()?;
    let owner = all.iter().find(|package| package.files.iter().any(|file| Path::new(file) == below))?;

    let mut origin = ProgramOrigin::of_package(&owner.name, &owner.version, &format!("conda's {}", top.display()));
    let is_interpreter = INTERPRETERS.contains(&&*owner.name);
    let modules = Vec::from_iter(all.iter().filter(|package| is_interpreter && package.needs(owner)));
    for module in &modules {
        origin.listed.entries.push(format!("{PREFER}{}={}", module.name, module.version));
        // Dependencies may differ on other platforms, so only the modules that no other module needs are required.
        if modules.iter().all(|other| !other.needs(module)) {
            origin.listed.entries.push(module.name.clone());
        }
    }
    if !modules.is_empty() {
        origin.words += &format!(", with {} packages for it", modules.len());
    }

    if owner.is_of_other_channel()
        && !owner.channel.is_empty()
        && let Some(file) = file()
    {
        origin.add_fallback(&owner.name, file);
    }
    Some(origin)
}

#[test]
#[cfg(unix)]
fn the_file_is_the_fallback_of_a_package_from_another_channel() {
    let top = tempfile::tempdir().unwrap();
    let program = top.path().join("align");
    std::fs::create_dir(top.path().join("conda-meta")).and_then(|()| std::fs::write(&program, "#!/bin/sh\n")).unwrap();

    for (channel, has_fallback) in [("https://conda.anaconda.org/conda-forge/linux-64", false), ("bioconda", true)] {
        let record = serde_json::json!({"name": "aligner", "version": "1", "channel": channel, "files": ["align"]});
        std::fs::write(top.path().join("conda-meta/aligner.json"), record.to_string()).unwrap();
        let entries = origin(&program, || super::of_lone_file(&program)).unwrap().listed.entries;
        assert_eq!(entries.contains(&"prefer:apt:without.aligner=file:align".to_owned()), has_fallback, "{entries:?}");
    }
}
