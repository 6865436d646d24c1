//! Turns the files that a command with `--with local` has read into values of `--with` that bring the same software.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rc_node_model::command::software_request::PIP;
use rc_node_packages::further_packages::{APT, LOCAL};

use super::{conda, debian, file_name, find_program};

/// Python reads files of these projects at every start.
const PYTHON_TOOLS: [&str; 2] = ["pip", "setuptools"];

/// The installed packages of one package manager.
#[derive(Default)]
pub(super) struct PackageUse {
    /// The packages that own a file which was read.
    pub(super) used: BTreeSet<String>,
    /// The packages that every system has.
    pub(super) given: BTreeSet<String>,
    pub(super) dependencies: BTreeMap<String, Vec<String>>,
}

impl PackageUse {
    /// The used packages, without those that come with the others or with the system.
    pub(super) fn needed(&self) -> BTreeSet<String> {
        let mut needed = self.used.clone();
        // One at a time, so that one of two packages which need each other stays.
        for name in &self.used {
            needed.remove(name);
            if !self.brings(needed.iter().chain(&self.given), name) {
                needed.insert(name.clone());
            }
        }
        needed
    }

    fn brings<'a>(&'a self, packages: impl Iterator<Item = &'a String>, wanted: &String) -> bool {
        let mut open = Vec::from_iter(packages);
        let mut seen = BTreeSet::new();
        while let Some(name) = open.pop() {
            if seen.insert(name) {
                open.extend(self.dependencies.get(name).into_iter().flatten());
            }
        }
        seen.contains(wanted)
    }
}

/// The fewest values of `--with` for the packages and the programs among these files, whose paths are free of links. Blocks.
pub fn software_of_files(files: &[PathBuf]) -> Vec<String> {
    let mut unowned = BTreeSet::from_iter(files.iter().cloned());
    let mut values = Vec::from_iter(debian::take_owned(&mut unowned).needed().iter().map(|name| [APT, name].concat()));
    values.extend(conda::take_owned(&mut unowned).needed());
    values.extend(take_owned_by_pip(&mut unowned).needed().iter().map(|name| [PIP, name].concat()));

    let is_of_shell =
        |file: &&PathBuf| find_program(file_name(file)).and_then(|it| it.canonicalize().ok()).as_ref() == Some(file);
    values.extend(unowned.iter().filter(is_of_shell).map(|file| [LOCAL, file_name(file)].concat()));
    values
}

/// The name of a Python project at the start of a requirement or of a directory's name, in its normal form.
fn project_name(text: &str, separators: &str) -> String {
    let name = text.split(|c: char| !c.is_ascii_alphanumeric() && !separators.contains(c)).next().unwrap_or_default();
    name.to_ascii_lowercase().replace(['_', '.'], "-")
}

/// Removes the files that a project from an index has installed.
fn take_owned_by_pip(files: &mut BTreeSet<PathBuf>) -> PackageUse {
    let is_site = |dir: &&Path| dir.ends_with("site-packages") || dir.ends_with("dist-packages");
    let sites = BTreeSet::from_iter(files.iter().filter_map(|file| Some(file.ancestors().find(is_site)?.to_owned())));

    let mut packages = PackageUse { given: PYTHON_TOOLS.map(String::from).into(), ..PackageUse::default() };
    for site in sites {
        for info in site.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()) {
            let Ok(record) = std::fs::read_to_string(info.join("RECORD")) else { continue };
            if info.join("direct_url.json").exists() {
                continue;
            }

            let name = project_name(file_name(&info), "_.");
            let metadata = std::fs::read_to_string(info.join("METADATA")).unwrap_or_default();
            let required = metadata.lines().filter_map(|line| line.strip_prefix("Requires-Dist: "));
            let required = required.filter(|line| !line.contains("extra")).map(|line| project_name(line, "-_."));
            packages.dependencies.insert(name.clone(), required.collect());

            for listed in record.lines().filter_map(|line| line.split(',').next()) {
                if take_with_bytecode(files, &site, listed) {
                    packages.used.insert(name.clone());
                }
            }
        }
    }
    packages
}

/// Removes a file of a project. Python reads the bytecode in place of a module, and uv does not list that.
fn take_with_bytecode(files: &mut BTreeSet<PathBuf>, site: &Path, listed: &str) -> bool {
    let mut file = site.to_owned();
    for part in listed.split('/') {
        match part {
            ".." => _ = file.pop(),
            part => file.push(part),
        }
    }

    let is_read = files.remove(&file);
    let Some(module) = file_name(&file).strip_suffix(".py") else { return is_read };
    let start = file.with_file_name("__pycache__").join(format!("{module}."));
    let next = files.range(start.clone()..).next();
    is_read
        || next
            .is_some_and(|next| next.as_os_str().as_encoded_bytes().starts_with(start.as_os_str().as_encoded_bytes()))
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn only_packages_that_nothing_else_brings_are_named() {
        let top = tempfile::tempdir().unwrap();
        let conda = |name: &str, depends: &[&str], file: &str| {
            serde_json::json!({"name": name, "depends": depends, "files": [file]}).to_string()
        };
        for (path, text) in [
            ("env/conda-meta/a.json", conda("aligner", &["zlib >=1"], "bin/align")),
            ("env/conda-meta/b.json", conda("zlib", &["aligner"], "lib/libz.so")),
            ("env/conda-meta/c.json", conda("unused", &[], "bin/unused")),
            ("v/site-packages/Py_Plot-1.2.dist-info/RECORD", "plot/__init__.py,,\n".to_owned()),
            (
                "v/site-packages/Py_Plot-1.2.dist-info/METADATA",
                "Requires-Dist: NumPy>=1\nRequires-Dist: six; extra == 'a'".to_owned(),
            ),
            ("v/site-packages/numpy-2.0.dist-info/RECORD", "numpy/core.so,,\n".to_owned()),
            ("v/site-packages/six-1.0.dist-info/RECORD", "../bin/six,,\n".to_owned()),
            ("v/site-packages/idle-1.0.dist-info/RECORD", "plot/__init.py,,\n".to_owned()),
            ("v/site-packages/setuptools-1.0.dist-info/RECORD", "a.pth,,\n".to_owned()),
        ] {
            let path = top.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).and_then(|()| std::fs::write(path, text)).unwrap();
        }

        let read = "env/bin/align env/lib/libz.so v/bin/six v/site-packages/a.pth v/site-packages/numpy/core.so \
            v/site-packages/plot/__pycache__/__init__.cpython-311.pyc notes.txt";
        let files = Vec::from_iter(read.split(' ').map(|file| top.path().join(file)));
        assert_eq!(software_of_files(&files), ["zlib", "pip:py-plot", "pip:six"]);
    }
}
