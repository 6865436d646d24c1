//! The local files that an assistant may send to tasks, and where it may save files: below the directories that the
//! user named, and nowhere without any.

use crate::error::{CliError, ExitKind};
use crate::software::OwnValue;
use rc_node_client::describe::software_lists::ListedSoftware;
use rc_node_model::command::software_request::InvalidSoftware;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

/// Directories without symbolic links in their paths.
pub(super) struct AllowedFolders(Vec<PathBuf>);

impl AllowedFolders {
    pub(super) fn open(named: &[PathBuf]) -> Result<Self, CliError> {
        let open = |dir: &PathBuf| {
            let whole = dir.canonicalize().map_err(|error| CliError::file("read", dir.display(), &error))?;
            let wrong = || CliError::usage(format!("--files {}: not a directory", dir.display()), "name a directory");
            if whole.is_dir() { Ok(whole) } else { Err(wrong()) }
        };
        named.iter().map(open).collect::<Result<_, _>>().map(Self)
    }

    /// Finds a file or directory below one of the directories, and returns its path and its name for a command. A
    /// relative path starts in the first.
    pub(super) fn find(&self, path: &str) -> Result<(PathBuf, String), CliError> {
        // Links are followed first, so that none leads out.
        let whole = self.place(path)?.canonicalize().map_err(|error| CliError::file("read", path, &error))?;
        self.check(&whole, path)?;
        // Opening a pipe would wait for its writer.
        if !whole.is_file() && !whole.is_dir() {
            return Err(CliError::usage(format!("{path} is neither a regular file nor a directory"), ""));
        }
        let name = Path::new(path).file_name().or(whole.file_name()).and_then(|name| name.to_str()).unwrap_or("file");
        let name = if Path::new(path) == Path::new(".") { "." } else { name }.to_owned();
        Ok((whole, name))
    }

    /// Reads a list of packages. The files that it includes have to be below the directories, too.
    pub(super) fn software_in(&self, value: OwnValue<'_>) -> Result<ListedSoftware, InvalidSoftware> {
        let file = match value {
            OwnValue::File(file) => file,
            OwnValue::ImageArchive(file) => {
                let found = self.find(file).map_err(|error| InvalidSoftware(error.in_one_line()))?;
                return ListedSoftware::of_image_archive(&found.0);
            }
            OwnValue::Shell => {
                let why = "local reads files outside of the allowed directories; name a package";
                return Err(InvalidSoftware(why.to_owned()));
            }
            OwnValue::Program(_) => {
                let why = "local: reads files outside of the allowed directories; name a package";
                return Err(InvalidSoftware(why.to_owned()));
            }
        };
        ListedSoftware::of_allowed_file(Path::new(file), |path| {
            let found = self.find(&path.to_string_lossy()).map_err(|error| io::Error::other(error.in_one_line()))?;
            Ok(found.0)
        })
    }

    /// Creates a file below one of the directories, and returns its path.
    pub(super) fn create(&self, path: &str) -> Result<(File, PathBuf), CliError> {
        let unwritable = |error| CliError::file("create", path, &error);
        let wanted = self.place(path)?;
        let (Some(dir), Some(name)) = (wanted.parent(), wanted.file_name()) else {
            return Err(CliError::usage(format!("{path} names no file"), "name a file that does not exist yet"));
        };
        let whole = dir.canonicalize().map_err(unwritable)?.join(name);
        self.check(&whole, path)?;
        // Never replaces a file, nor writes through a link.
        let file = OpenOptions::new().write(true).create_new(true).open(&whole).map_err(unwritable)?;
        Ok((file, whole))
    }

    fn place(&self, path: &str) -> Result<PathBuf, CliError> {
        match self.0.first() {
            Some(first) => Ok(first.join(path)),
            None => Err(CliError::new(
                ExitKind::NotAllowed,
                "this server may use no local files",
                "it was started without --files",
                "ask the user to start it with --files DIR, or pass text in `files`",
            )),
        }
    }

    fn check(&self, whole: &Path, path: &str) -> Result<(), CliError> {
        if self.0.iter().any(|dir| whole.starts_with(dir)) {
            return Ok(());
        }
        let dirs: Vec<_> = self.0.iter().map(|dir| dir.display().to_string()).collect();
        let why = format!("only files below {} are", dirs.join(" and "));
        Err(CliError::new(ExitKind::NotAllowed, format!("{path} is not open to this server"), why, ""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn only_files_below_the_named_directories_are_used() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::create_dir_all(at("open/sub")).unwrap();
        fs::write(at("open/a.txt"), "a").unwrap();
        fs::write(at("secret"), "s").unwrap();
        symlink(at("secret"), at("open/link")).unwrap();
        symlink(dir.path(), at("open/up")).unwrap();
        let folders = AllowedFolders::open(&[at("open")]).unwrap();
        assert_eq!(["a.txt", "sub/", "./"].map(|path| folders.find(path).unwrap().1), ["a.txt", "sub", "."]);
        assert!(folders.find(at("open/a.txt").to_str().unwrap()).is_ok());
        for path in ["../secret", "link", "up/secret", at("secret").to_str().unwrap()] {
            assert_eq!(folders.find(path).err().map(|error| error.exit), Some(ExitKind::NotAllowed), "{path}");
        }
        assert!(folders.create("sub/new").is_ok() && at("open/sub/new").exists());
        for path in ["a.txt", "link", "../new", "up/new", "..", "missing/new"] {
            assert!(folders.create(path).is_err(), "{path}");
        }
        assert_eq!(fs::read_to_string(at("secret")).unwrap(), "s");

        fs::write(at("open/sub/all.txt"), "-r ../a.txt").unwrap();
        fs::write(at("open/sub/out.txt"), "-r ../link").unwrap();
        assert_eq!(folders.software_in(OwnValue::File("sub/all.txt")).unwrap().entries, ["pip:a"]);
        assert!(
            folders
                .software_in(OwnValue::File("sub/out.txt"))
                .unwrap_err()
                .to_string()
                .contains("not open to this server")
        );

        let none = AllowedFolders::open(&[]).unwrap();
        assert!(none.find("a.txt").is_err() && none.create("b").is_err());
    }
}
