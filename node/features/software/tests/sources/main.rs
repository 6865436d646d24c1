//! Resolving and packing with the real micromamba, uv and pip, against a channel and an index on loopback.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod packing;
mod resolving;
mod settings;

use std::path::PathBuf;

use rc_node_software::{LockSection, PackageSources, SoftwareError, SoftwareLock, SoftwarePlatform};
use rc_rig::channel::TestChannel;

const X86: &str = "linux-x86_64 2.36";
const ARM: &str = "linux-aarch64 2.31";

fn platform(text: &str) -> SoftwarePlatform {
    text.parse().unwrap()
}

/// A device that packs.
struct PackingDevice {
    dir: tempfile::TempDir,
    sources: PackageSources,
}

impl PackingDevice {
    fn new(channel: &TestChannel) -> Self {
        let dir = tempfile::Builder::new().prefix("a b").tempdir().unwrap();
        let sources = PackageSources::new(dir.path().join("cache"), None).with_variables(channel.variables());
        Self { dir, sources }
    }

    /// `request` has the words of `--with`, and `limit:` before a constraint.
    async fn resolve(&self, request: &str, platforms: &[&str]) -> Result<SoftwareLock, SoftwareError> {
        let with = |prefix: &str| -> Vec<String> {
            let words = request.split(' ').map(|word| word.split_once(':').unwrap_or(("", word)));
            words.filter(|(kind, _)| *kind == prefix).map(|(_, spec)| spec.to_owned()).collect()
        };
        let platforms: Vec<_> = platforms.iter().copied().map(platform).collect();
        self.sources.resolve(&with(""), &with("pip"), &with("limit"), &platforms, &|_| {}).await
    }

    async fn chosen(&self, request: &str, device: &str) -> String {
        match self.resolve(request, &[device]).await {
            Ok(lock) => summary(&lock.sections[0]),
            Err(SoftwareError::Unsolvable(why)) => why,
            Err(other) => panic!("{request}: {other:?}"),
        }
    }

    /// Packs, and checks each file.
    async fn pack(&self, lock: &SoftwareLock, device: &str) -> Result<PathBuf, SoftwareError> {
        let dir = tempfile::tempdir_in(self.dir.path()).unwrap().keep();
        self.sources.pack(lock, &platform(device), &dir, &|_| {}).await?;
        for (path, package) in lock.section(&platform(device)).unwrap().files() {
            assert!(package.verify(&dir.join(path)).unwrap());
        }
        Ok(dir)
    }
}

fn summary(section: &LockSection) -> String {
    let conda = section.conda.iter().map(|it| format!("{}={}", it.name, it.version));
    let wheels = section.wheels.iter().map(|it| format!("pip:{}={}", it.name, it.version));
    let provided = section.provided.iter().map(|spec| format!("own:{spec}"));
    section.unsolved.clone().unwrap_or_else(|| conda.chain(wheels).chain(provided).collect::<Vec<_>>().join(" "))
}

/// The engine runs these calls as tasks of its runtime.
#[test]
fn the_calls_can_move_between_threads() {
    fn check(_: impl Future + Send) {}
    let (sources, lock) = (PackageSources::new(PathBuf::new(), None), SoftwareLock::new(&[], &[], &[], Vec::new()));
    check(sources.resolve(&[], &[], &[], &[], &|_| {}));
    check(sources.pack(&lock, &platform(X86), "".as_ref(), &|_| {}));
}

mod public_sources {
    use super::*;

    #[tokio::test]
    #[ignore = "downloads from conda-forge and PyPI"]
    async fn public_sources_have_programs_and_wheels_for_both_processors() {
        let dir = tempfile::tempdir().unwrap();
        let device = PackingDevice { sources: PackageSources::new(dir.path().join("cache"), None), dir };
        let cases = std::env::var("RC_SOFTWARE_CASES");
        let usual = format!("ffmpeg@{X86};python=3.13 pip:pillow@{X86};pip:pytest@{X86};python numpy@{ARM}");
        for case in cases.as_ref().unwrap_or(&usual).split(';') {
            let ((request, kind), start) = (case.split_once('@').unwrap(), std::time::Instant::now());
            let resolved = device.resolve(request, &[kind]).await;
            println!(
                "{case}: {:?} after {:.1?}",
                resolved.as_ref().map(|lock| summary(&lock.sections[0])),
                start.elapsed()
            );
            if cases.is_err() || resolved.is_ok() {
                let lock = resolved.unwrap();
                device.pack(&lock, kind).await.unwrap();
                println!("packed {} bytes after {:.1?}", lock.sections[0].bytes(), start.elapsed());
            }
        }
    }

    #[tokio::test]
    #[ignore = "downloads from conda-forge"]
    async fn public_sources_have_older_versions_of_micromamba_which_work_too() {
        rc_rig::needs!(PackageManagers);
        let channel = TestChannel::start();
        for version in ["1.5", "2.3"] {
            let dir = tempfile::tempdir().unwrap();
            let prefix = dir.path().join("old");
            let install = format!("micromamba create -qy --no-rc -p '{}' -c conda-forge", prefix.display());
            assert!(rc_rig::succeeds(&format!("{install} micromamba={version}")));
            let sources = PackageSources::new(dir.path().join("cache"), Some(prefix.join("bin/micromamba")));
            let device = PackingDevice { dir, sources: sources.with_variables(channel.variables()) };

            let lock = device.resolve("hello", &[X86]).await.unwrap();
            assert_eq!(summary(&lock.sections[0]), "libgreet=2.0 hello=2.0", "{version}");
            device.pack(&lock, X86).await.unwrap();
            assert_eq!(
                device.chosen("helo", X86).await,
                "conda-forge has no package helo for linux-x86_64",
                "{version}"
            );
        }
    }
}
