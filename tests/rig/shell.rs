//! Runs lines as a user types them: in a shell, in a directory of their own, with `rc-node` on the `PATH`.

use crate::device::{CliOutput, Device, finish};
use std::path::PathBuf;
use std::process::Command;

/// An empty directory on a device. Its parent is private, too.
pub struct Workplace<'a> {
    /// The device whose node `rc-node` talks to.
    pub node: &'a Device,
    /// The directory in which lines start.
    pub here: PathBuf,
    dir: tempfile::TempDir,
}

impl<'a> Workplace<'a> {
    /// Makes the directory.
    pub fn new(node: &'a Device) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let here = dir.path().join("top/here");
        std::fs::create_dir_all(&here).expect("room");
        std::os::unix::fs::symlink(&node.program, dir.path().join("rc-node")).expect("room");
        Self { node, here, dir }
    }

    /// Prepares a script that ends at its first failure.
    pub fn command(&self, script: &str) -> Command {
        let mut shell = Command::new("sh");
        self.node.set_environment(&mut shell);
        shell.env("PATH", format!("{}:{}", self.dir.path().display(), std::env::var("PATH").unwrap_or_default()));
        shell.args(["-ec", &format!("umask 022\n{script}")]).current_dir(&self.here);
        shell
    }

    /// Runs a script.
    pub fn run(&self, script: &str) -> CliOutput {
        finish(self.command(script), b"")
    }

    /// Runs a script that must succeed, and returns its output.
    #[track_caller]
    pub fn ok(&self, script: &str) -> String {
        let said = self.run(script);
        assert_eq!(said.code, 0, "{script}\n{}{}", said.out, said.err);
        said.out
    }

    /// Runs a script that must fail with a message that has these words.
    #[track_caller]
    pub fn fails(&self, script: &str, words: &str) {
        let said = self.run(script);
        assert!(said.code != 0 && said.err.contains(words), "{script}\n{said:?}");
    }
}
