//! Reads a `package-lock.json` of version 3.

use data_encoding::{BASE64, HEXLOWER};
use serde_json::Value;

use crate::lock::PackageKind;
use crate::{LockedPackage, SoftwarePlatform};

/// The lock that npm has written.
pub(crate) struct NpmLock(Value);

/// The file of an entry, under the name that `npm pack` gives it.
fn package_of(path: &str, entry: &Value) -> Option<LockedPackage> {
    let name = entry["name"].as_str().or_else(|| path.rsplit("node_modules/").next())?;
    let version = entry["version"].as_str()?;
    let sum = entry["integrity"].as_str()?.split(' ').find_map(|sum| sum.strip_prefix("sha512-"))?;
    let package = LockedPackage {
        name: name.to_owned(),
        version: version.to_owned(),
        file: format!("{}-{version}.tgz", name.trim_start_matches('@').replace('/', "-")),
        sha512: HEXLOWER.encode(&BASE64.decode(sum.as_bytes()).ok()?),
        ..LockedPackage::default()
    };
    (entry["resolved"].is_null() && package.check(PackageKind::Npm).is_ok()).then_some(package)
}

/// Whether a field such as `os` admits a value. `!` excludes one.
fn admits(field: &Value, own: &str) -> bool {
    let listed = field.as_array().map_or(std::slice::from_ref(field), Vec::as_slice).iter().filter_map(Value::as_str);
    let (excluded, named): (Vec<_>, Vec<_>) = listed.partition(|word| word.starts_with('!'));
    excluded.iter().all(|word| word[1..] != *own) && (named.is_empty() || named.contains(&own) || named == ["any"])
}

impl NpmLock {
    pub(crate) fn read(text: &str) -> Self {
        Self(serde_json::from_str(text).unwrap_or_default())
    }

    /// The files that npm installs on a platform.
    pub(crate) fn packages(&self, platform: &SoftwarePlatform) -> Result<Vec<LockedPackage>, String> {
        let (os, libc) = match &*platform.system {
            "macos" => ("darwin", ""),
            "musl" => ("linux", "musl"),
            other => (other, "glibc"),
        };

        let cpu = match &*platform.arch {
            "x86_64" => "x64",
            "aarch64" => "arm64",
            "armv6" | "armv7" => "arm",
            "i686" => "ia32",
            other => other,
        };

        let mut packages = Vec::new();
        let entries = self.0["packages"].as_object().ok_or("npm has written no lock")?;
        for (path, entry) in entries.iter().filter(|(path, entry)| !path.is_empty() && entry["inBundle"] != true) {
            let name = path.rsplit("node_modules/").next().unwrap_or(path);
            if admits(&entry["os"], os) && admits(&entry["cpu"], cpu) && admits(&entry["libc"], libc) {
                let foreign = || format!("npm:{name} is not a file of npm's registry with a SHA-512 sum");
                packages.push(package_of(path, entry).ok_or_else(foreign)?);
            } else if entry["optional"] != true {
                return Err(format!("npm:{name} does not exist for {}", platform.name()));
            }
        }

        packages.sort_by(|one, other| one.file.cmp(&other.file));
        packages.dedup();
        Ok(packages)
    }

    /// The programs of the requested packages, without those of their dependencies.
    #[cfg(unix)]
    pub(crate) fn programs(&self) -> Vec<String> {
        let keys = |map: &Value| Vec::from_iter(map.as_object().into_iter().flat_map(|map| map.keys().cloned()));
        let all = &self.0["packages"];
        keys(&all[""]["dependencies"])
            .iter()
            .flat_map(|name| keys(&all[format!("node_modules/{name}")]["bin"]))
            .collect()
    }

    /// `package.json` and `package-lock.json` for an installation from the files in `dir`.
    #[cfg(unix)]
    pub(crate) fn project(mut self, dir: &std::path::Path) -> [(&'static str, String); 2] {
        for (path, entry) in self.0.get_mut("packages").and_then(Value::as_object_mut).into_iter().flatten() {
            if let Some(package) = package_of(path, entry) {
                entry["resolved"] = format!("file:{}", dir.join(package.file).display()).into();
            }
        }
        [("package.json", self.0["packages"][""].to_string()), ("package-lock.json", self.0.to_string())]
    }
}
