//! Keeps a `map` that another device has asked for within the paths that the owner of this one has granted. At sandbox
//! levels 1 and 2 the kernel enforces the same limits.

use std::path::{Path, PathBuf};

/// The files that a `map` may use.
#[derive(Clone, Debug)]
pub struct FileGrant {
    /// The granted paths, without links.
    pub paths: Vec<PathBuf>,
    /// The directory of all agents, which are the tasks that run such a `map`. It is forbidden even inside a granted path.
    pub state_dir: PathBuf,
    /// The directory with the files that the submitter has sent along, such as a script. They may be read, too.
    pub inputs: PathBuf,
    /// Whether the granted files may be changed.
    pub may_write: bool,
}

/// The real path that the existing part of a path leads to; `None` for a link without a target.
fn reached(path: &Path) -> Option<PathBuf> {
    path.ancestors().find(|above| above.symlink_metadata().is_ok())?.canonicalize().ok()
}

impl FileGrant {
    /// Fails unless a path leads into the granted paths or into `extra`.
    fn check_inside(&self, path: &Path, extra: Option<&Path>) -> Result<(), String> {
        if let Some(real) = reached(path)
            && (self.is_granted(&real) || extra.is_some_and(|extra| real.starts_with(extra)))
        {
            return Ok(());
        }
        Err("it leads out of the paths that the device's owner allows".to_owned())
    }

    fn is_granted(&self, real: &Path) -> bool {
        !real.starts_with(&self.state_dir) && self.paths.iter().any(|granted| real.starts_with(granted))
    }

    /// Says why a path may not be read.
    pub fn check_read(&self, path: &Path) -> Result<(), String> {
        self.check_inside(path, Some(&self.inputs))
    }

    /// Says why a path may not be written or removed.
    pub fn check_write(&self, path: &Path) -> Result<(), String> {
        if !self.may_write {
            return Err(
                "the device's owner does not let tasks change files; on that device, run: rc-node allow write_files"
                    .to_owned(),
            );
        }
        self.check_inside(path, None)
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn no_link_leads_out_of_a_grant() {
        let top = tempfile::tempdir().unwrap();
        let at = |path: &str| top.path().canonicalize().unwrap().join(path);
        ["share/in", "share/own", "private", "inputs"].iter().for_each(|dir| std::fs::create_dir_all(at(dir)).unwrap());
        for (link, target) in [("share/out", "../private"), ("share/new", "../private/new"), ("share/near", "in")] {
            symlink(target, at(link)).unwrap();
        }

        let grant =
            FileGrant { paths: vec![at("share")], state_dir: at("share/own"), inputs: at("inputs"), may_write: true };
        let allows = |path| (grant.check_read(&at(path)).is_ok(), grant.check_write(&at(path)).is_ok());
        for path in ["share/in", "share/a/b/c", "share/near/a"] {
            assert_eq!(allows(path), (true, true), "{path}");
        }
        for path in
            ["private", "share/own/a", "share/out", "share/out/a/b", "share/new", "share/../private/a", "share-2"]
        {
            assert_eq!(allows(path), (false, false), "{path}");
        }
        assert_eq!(allows("inputs/a"), (true, false));
        assert!(FileGrant { may_write: false, ..grant }.check_write(&at("share/in")).is_err());
    }
}
