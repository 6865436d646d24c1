//! A temporary directory with test files in place of the kernel's.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use super::SystemDirs;

pub(super) struct FixtureDir(PathBuf);

impl FixtureDir {
    pub(super) fn new(files: &[(&str, &str)]) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let n = NEXT.fetch_add(1, Ordering::Relaxed);
        let fixture = Self(std::env::temp_dir().join(format!("rc-node-probe-{}-{n}", std::process::id())));
        files.iter().for_each(|(path, text)| fixture.write(path, text));
        fixture
    }

    pub(super) fn write(&self, path: &str, text: &str) {
        let path = self.0.join(path);
        fs::create_dir_all(path.parent().expect("a file is in a directory")).expect("fixture directory");
        fs::write(path, text).expect("fixture file");
    }

    /// A helper program that prints a recorded output.
    #[cfg(unix)]
    pub(super) fn program(&self, name: &str, recorded: &str) {
        self.script(name, &format!("cat <<'END'\n{recorded}\nEND\n"));
    }

    /// A helper program with this shell script.
    #[cfg(unix)]
    pub(super) fn script(&self, name: &str, text: &str) {
        let dir = self.0.join("bin");
        fs::create_dir_all(&dir).expect("fixture directory");
        rc_rig::executable::write(&dir.join(name), &format!("#!/bin/sh\n{text}"));
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn roots(&self) -> SystemDirs {
        SystemDirs::below(&self.0)
    }
}

impl Drop for FixtureDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
