//! Runs pip on a source package, with the isolation of an install script.

use rc_node_base::file_system::set_mode;
use std::fs;
use std::io;
use std::path::Path;

use rc_node_sandbox::directory::{FileKind, FileStatus, OpenDirectory};
use tokio::sync::watch;

use super::error::InstallStop;
use super::installer::stage;
use super::steps::InstallSteps;
use super::{EnvironmentStore, blocking, files};
use crate::SoftwareError;

impl EnvironmentStore {
    /// Runs the pip of the environment `tools` in a copy of `input`, and copies the files of its directory `out`. The inner
    /// error is its output.
    pub(crate) async fn run_pip(
        &self,
        tools: &Path,
        input: &Path,
        words: &[&str],
        out: &Path,
    ) -> Result<Result<(), String>, SoftwareError> {
        self.loaded().await;
        let built = async {
            let dirs = self.install_directories().await?;
            let has_other_user = self.sandbox.other_user().is_some();
            for (from, name) in [(tools.to_owned(), "tools"), (input.to_owned(), "input")] {
                let to = dirs.pack.path().join(name);
                blocking(move || stage_tree(&from, &to, has_other_user)).await?;
            }

            let (_never, aborted) = watch::channel(false);
            let steps = InstallSteps::new(self, &dirs, true, aborted);
            let outcome = tokio::select! {
                outcome = steps.run_pip(words) => outcome?,
                Err(stop) = self.watch_room(dirs.work.path(), 0, || ()) => return Err(stop),
            };

            if outcome.is_ok() {
                let work = dirs.work.path().to_owned();
                let out = out.to_owned();
                blocking(move || copy_results(&work, &out)).await?;
            }
            Ok(outcome)
        };

        built.await.map_err(|stop| match stop {
            InstallStop::Failed(why) => SoftwareError::Failed(format!("cannot build a package: {why}")),
            _ => SoftwareError::disk_full(self.root.path()),
        })
    }
}

/// Puts a directory where the user of commands can read it.
fn stage_tree(from: &Path, to: &Path, has_other_user: bool) -> io::Result<()> {
    files::walk(from, |path, about| {
        let name = path.strip_prefix(from).unwrap_or(path);
        if about.is_symlink() {
            std::os::unix::fs::symlink(path.read_link()?, to.join(name))
        } else if about.is_dir() {
            fs::create_dir(to.join(name))?;
            set_mode(&to.join(name), 0o755)
        } else {
            stage(from, to, name, has_other_user)
        }
    })
}

/// Follows no link of the build.
fn copy_results(work: &Path, to: &Path) -> io::Result<()> {
    let out = OpenDirectory::open(work)?.directory("out".as_ref())?;
    for name in out.names()? {
        let name = name?;
        let mut file = out.file(&name)?;
        if FileStatus::of(&file).is_ok_and(|about| about.kind == FileKind::Regular && about.names == 1) {
            io::copy(&mut file, &mut fs::File::create(to.join(name))?)?;
        }
    }
    Ok(())
}
