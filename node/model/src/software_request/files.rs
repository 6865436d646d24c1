//! Reads the packages that a file lists: a requirements file, `pyproject.toml`, or a script with its header.

use super::{InvalidSoftware, metadata, requirements};
use rc_node_base::text::{self, NotText, strip_os_error_code};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Longest file, in bytes. Requirements with all hashes have some hundred kilobytes.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The packages that a file lists.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedSoftware {
    /// Valid entries for `with`. A file that lists nothing stands for Python alone.
    pub entries: Vec<String>,
    /// Parts of the file that have no effect here, for the user.
    pub notices: Vec<String>,
}

/// The files and variables of this device.
pub(super) struct FileAccess<'a> {
    pub(super) read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    pub(super) variable: &'a dyn Fn(&str) -> Option<String>,
}

const LOCAL: FileAccess<'static> = FileAccess { read: &read_bounded, variable: &|name| std::env::var(name).ok() };

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is longer than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(bytes)
}

impl FileAccess<'_> {
    /// The text of a file, with `\n` at the ends of its lines.
    pub(super) fn text(&self, path: &Path) -> Result<String, String> {
        let unread = |why: String| format!("cannot read {}: {why}", path.display());
        let bytes = (self.read)(path).map_err(|error| unread(strip_os_error_code(&error).to_lowercase()))?;
        let text = match text::decode(bytes.clone()) {
            Ok(text) => text,
            // Packages have names in ASCII, so the encoding matters only to comments.
            Err(NotText::Byte { .. }) => String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned(),
            Err(error) => return Err(unread(format!("{error}; {}", error.hint()))),
        };
        Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
    }
}

impl ListedSoftware {
    /// Reads a requirements file as pip does, or the dependencies of a `pyproject.toml`.
    ///
    /// # Errors
    /// The file cannot be read, is of another kind, or has a line that is not valid or names a source of packages.
    pub fn of_file(path: &Path) -> Result<Self, InvalidSoftware> {
        Self::read(path, &LOCAL)
    }

    /// The same for a user who may read neither variables nor all files. `find` gives the path of an allowed file.
    #[doc(hidden)]
    pub fn of_allowed_file(path: &Path, find: impl Fn(&Path) -> io::Result<PathBuf>) -> Result<Self, InvalidSoftware> {
        Self::read(path, &FileAccess { read: &|path| read_bounded(&find(path)?), variable: &|_| None })
    }

    /// Reads the header of a Python script (PEP 723).
    ///
    /// # Errors
    /// The file cannot be read, or its header is not valid.
    pub fn of_script(path: &Path) -> Result<Self, InvalidSoftware> {
        Self::checked(LOCAL.text(path).and_then(|text| metadata::of_script(path, &text)))
    }

    pub(super) fn read(path: &Path, access: &FileAccess<'_>) -> Result<Self, InvalidSoftware> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let refused = |kind: &str, advice: &str| Err(format!("{} is {kind}; {advice}", path.display()));
        Self::checked(match name.rsplit('.').next().unwrap_or_default() {
            _ if name == "pyproject.toml" => access.text(path).and_then(|text| metadata::of_project(path, &text)),
            "yml" | "yaml" => refused("an environment file of conda", requirements::CONDA_ADVICE),
            "py" if name != "setup.py" => refused("a script", "run it with `rc-node exec --script`"),
            "toml" | "lock" | "pipfile" | "py" | "cfg" | "json" => refused(
                "not a requirements file",
                "export one, e.g. with `pip freeze` or `uv export --no-emit-project`",
            ),
            _ => requirements::read(path, access),
        })
    }

    fn checked(listed: Result<Self, String>) -> Result<Self, InvalidSoftware> {
        let mut listed = listed.map_err(InvalidSoftware)?;
        if listed.entries.iter().all(|entry| entry.starts_with(super::CONSTRAINT)) {
            listed.entries.push("python".to_owned());
        }
        Ok(listed)
    }
}

/// Fuzz target: reads bytes as a requirements file, whose includes have the same content, and as entries.
pub fn fuzz_requirements(bytes: &[u8]) {
    let access = FileAccess { read: &|_| Ok(bytes.to_vec()), variable: &|_| Some("1".to_owned()) };
    let listed = ListedSoftware::read(Path::new("requirements.txt"), &access).map(|listed| listed.entries);
    let lines = String::from_utf8_lossy(bytes).lines().map(str::to_owned).collect();
    for request in [listed.unwrap_or_default(), lines].into_iter().flat_map(super::SoftwareRequest::parse) {
        let entries = request.entries();
        let is_plain =
            |entry: &String| !entry.starts_with('-') && !entry.contains(['\n', '\r', '/', '\\', '#', '@', '$']);
        assert!(entries.iter().all(is_plain), "{entries:?}");
        assert_eq!(super::SoftwareRequest::parse(entries), Ok(request));
    }
}

/// Fuzz target: reads bytes as a script and as `pyproject.toml`.
pub fn fuzz_script(bytes: &[u8]) {
    let (path, text) = (Path::new("a"), String::from_utf8_lossy(bytes));
    drop((metadata::of_script(path, &text), metadata::of_project(path, &text)));
}
