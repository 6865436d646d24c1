//! Reads the packages that a file lists. Tells the kinds of files apart, and stores the parts that are too long for a
//! request in the node's data directory.
//!
//! An *entry* is one string of the payload's field `with`, such as `python` or `pip:numpy`.

mod environment;
mod error;
mod local;
mod metadata;
mod project;
mod requirements;
#[cfg(test)]
mod tests;
mod version;

pub use local::{find_program, is_in_every_system, is_whole_package, software_of_files};
pub use project::ProjectChoice;
pub use version::version_by_git;

use error::ListError;
use rc_node_base::durable::{self, Survives};
use rc_node_base::file_system::directory_builder;
use rc_node_base::text::{self, NotText, strip_os_error_code};
use rc_node_model::command::software_request::{
    BYTES_MAX, CONSTRAINT, InvalidSoftware, PIP, PIP_FILES, SoftwareRequest,
};
use rc_node_packages::image_name::{ARCHIVE_BYTES_MAX, IMAGE};
use rc_node_packages::pip_files::{PIP_FILES_BYTES_MAX, PIP_FILES_DIR, PipFiles};
use std::fs::File;
use std::io::{self, Cursor, Read, Seek};
use std::path::{Path, PathBuf};

/// Longest file, in bytes. Requirements with all hashes have some hundred kilobytes.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// How long the node can find the [`PipFiles`] of a request. It needs them only until the versions are chosen.
const KEPT_TIME: std::time::Duration = std::time::Duration::from_hours(30 * 24);

/// The packages that a file lists.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedSoftware {
    /// Valid entries for `with`. A file that lists nothing stands for Python alone.
    pub entries: Vec<String>,
    /// Parts of the file that have no effect here, for the user.
    pub notices: Vec<String>,
    /// The parts that no entry can hold, such as lock files, hashes and local projects.
    files: PipFiles,
    /// The contents of the programs that travel as files.
    programs: Vec<Vec<u8>>,
    /// The archive of an image.
    archive: Option<PathBuf>,
}

/// The functions through which a list reads the files and variables of this device. They are replaced for fuzzing, and
/// for a user who may not read everything.
struct FileAccess<'a> {
    read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    variable: &'a dyn Fn(&str) -> Option<String>,
    /// The sorted names in a directory.
    names: &'a dyn Fn(&Path) -> Vec<String>,
    git_version: fn() -> Option<String>,
}

const LOCAL: FileAccess<'static> = FileAccess {
    read: &read_bounded,
    variable: &|name| std::env::var(name).ok(),
    names: &names_in,
    git_version: version_by_git,
};

fn names_in(dir: &Path) -> Vec<String> {
    // The `.` makes an empty path stand for the current directory.
    let entries = std::fs::read_dir(dir.join(".")).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort_unstable();
    names
}

/// The advice for making a requirements file from the file of another tool.
fn export_advice(path: &Path) -> String {
    let command = match &*path.file_stem().unwrap_or_default().to_string_lossy() {
        "poetry" => "poetry export",
        "Pipfile" => "pipenv requirements --hash",
        "pdm" => "pdm export",
        _ => "pip freeze",
    };
    format!("run `{command} > requirements.txt`, and add --with @requirements.txt")
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is longer than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(bytes)
}

fn hash_of(mut content: impl Read) -> io::Result<String> {
    let mut hasher = blake3::Hasher::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match content.read(&mut buffer)? {
            0 => return Ok(hasher.finalize().to_string()),
            read => _ = hasher.update(&buffer[..read]),
        }
    }
}

/// Removes the files that were stored more than [`KEPT_TIME`] ago.
fn remove_expired(dir: &Path) {
    for path in names_in(dir).iter().map(|name| dir.join(name)) {
        let modified = path.metadata().and_then(|metadata| metadata.modified());
        if modified.is_ok_and(|date| date.elapsed().is_ok_and(|age| age > KEPT_TIME)) {
            drop(std::fs::remove_file(path));
        }
    }
}

/// The length of a regular file that can be opened; `None` for any other kind of file.
fn readable_length(path: &Path) -> io::Result<Option<u64>> {
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Ok(None);
    }
    File::open(path)?;
    Ok(Some(metadata.len()))
}

/// Stores a file in the data directory for the node, and returns its hash.
fn store(data_dir: &Path, mut content: impl Read + Seek) -> io::Result<String> {
    let dir = data_dir.join(PIP_FILES_DIR);
    let hash = hash_of(&mut content)?;
    let mut private = directory_builder(0o700);
    private.recursive(true).create(&dir)?;
    remove_expired(&dir);

    let is_stored = File::open(dir.join(&hash)).and_then(hash_of).is_ok_and(|stored| stored == hash);
    if !is_stored {
        // Another command may store the same files at this moment.
        let lock = File::create(dir.join("lock"))?;
        lock.lock()?;
        content.rewind()?;
        durable::replace_with(&dir.join(&hash), &[], Survives::PowerCut, |mut file| {
            io::copy(&mut content, &mut file).map(drop)
        })?;
    }
    Ok(hash)
}

impl FileAccess<'_> {
    fn has(&self, path: &Path) -> bool {
        (self.names)(path.parent().unwrap_or(path)).iter().any(|name| path.ends_with(name))
    }

    /// The text of a file, with `\n` at the ends of its lines.
    fn text(&self, path: &Path) -> Result<String, ListError> {
        let bytes = (self.read)(path).map_err(|source| ListError::Unreadable { path: path.to_owned(), source })?;
        let text = match text::decode(bytes.clone()) {
            Ok(text) => text,
            // Packages have names in ASCII, so the encoding matters only to comments.
            Err(NotText::Byte { .. }) => String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned(),
            Err(why) => return Err(ListError::NotText { path: path.to_owned(), why }),
        };
        Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
    }
}

impl ListedSoftware {
    /// Reads a requirements file as pip does, a lock file, an `environment.yml`, or the dependencies of a project.
    ///
    /// # Errors
    /// The file cannot be read, is of another kind, or has a line that is not valid or names a source of packages.
    pub fn of_file(path: &Path) -> Result<Self, InvalidSoftware> {
        Self::read(path, &LOCAL)
    }

    /// Like [`Self::of_file`], for a user who may read neither variables nor all files.
    /// `find` gives the path of an allowed file.
    pub fn of_allowed_file(path: &Path, find: impl Fn(&Path) -> io::Result<PathBuf>) -> Result<Self, InvalidSoftware> {
        let names = |dir: &Path| find(&dir.join(".")).map_or_else(|_| Vec::new(), |dir| names_in(&dir));
        let read = |path: &Path| read_bounded(&find(path)?);
        Self::read(path, &FileAccess { read: &read, variable: &|_| None, names: &names, git_version: || None })
    }

    /// The image in an archive, as `docker save` writes it.
    ///
    /// # Errors
    /// The file cannot be read, or is too large.
    pub fn of_image_archive(path: &Path) -> Result<Self, InvalidSoftware> {
        let why = match readable_length(path) {
            Ok(Some(..=ARCHIVE_BYTES_MAX)) => return Ok(Self { archive: Some(path.to_owned()), ..Self::default() }),
            Ok(Some(_)) => format!("it is larger than {} GiB", ARCHIVE_BYTES_MAX >> 30),
            Ok(None) => "it is not a file; make one with `docker save -o FILE.tar IMAGE`".to_owned(),
            Err(error) => strip_os_error_code(&error).to_lowercase(),
        };
        Err(InvalidSoftware(format!("cannot read {}: {why}", path.display())))
    }

    /// Reads the header of a Python script (PEP 723).
    ///
    /// # Errors
    /// The file cannot be read, or its header is not valid.
    pub fn of_script(path: &Path) -> Result<Self, InvalidSoftware> {
        let mut listed = metadata::of_script(path, &LOCAL.text(path)?)?.or_python();
        if path.with_added_extension("lock").exists() {
            let advice = "for its versions, give the output of `uv export --script` to --with @FILE";
            listed.notices.push(format!("{}.lock is ignored; {advice}", path.display()));
        }
        Ok(listed)
    }

    /// Reads the project in the current directory.
    ///
    /// # Errors
    /// There is none, or as for [`Self::of_file`].
    pub fn of_project(choice: &ProjectChoice) -> Result<Self, InvalidSoftware> {
        let here = Path::new("");
        if project::is_project(here, &LOCAL) || !choice.extras.is_empty() || !choice.groups.is_empty() {
            return Ok(project::of_project(here, choice, &LOCAL)?.or_python());
        }

        let lists = ["pylock.toml", "environment.yml", "environment.yaml", "requirements.txt", "Pipfile"];
        let Some(name) = lists.into_iter().find(|name| LOCAL.has(name.as_ref())) else {
            // The message leaves out `Pipfile`, which is recognised only to advise an export.
            let lists = lists[..4].join(", ");
            return Err(InvalidSoftware(format!("the current directory has no pyproject.toml, setup.py, {lists}")));
        };

        let mut listed = Self::of_file(name.as_ref())?;
        if name == "requirements.txt" {
            listed.add_python_version(here, &LOCAL)?;
        }
        Ok(listed)
    }

    /// The directories of the projects that are installed from the command's files.
    pub fn project_dirs(&self) -> impl Iterator<Item = &str> {
        self.files.projects.iter().filter_map(|project| Some(project.build.as_ref()?.path.as_str()))
    }

    /// All entries for `with`. Writes the parts that do not fit into entries to the data directory of the node.
    ///
    /// # Errors
    /// They are too long, or cannot be written.
    pub fn stored_in(mut self, data_dir: &Path) -> io::Result<Vec<String>> {
        if self.entries.iter().map(String::len).sum::<usize>() > BYTES_MAX {
            // The entries are too long for a request, so the packages of pip move into the stored file.
            let wheels = self.entries.extract_if(.., |entry| entry.starts_with(PIP));
            self.files.requirements.extend(wheels.map(|entry| entry[PIP.len()..].to_owned()));
        }

        for program in &self.programs {
            store(data_dir, Cursor::new(program))?;
        }
        if let Some(archive) = &self.archive {
            self.entries.push(format!("{IMAGE}@{}", store(data_dir, File::open(archive)?)?));
        }

        if self.files == PipFiles::default() {
            return Ok(self.entries);
        }
        let json = serde_json::to_vec(&self.files)?;
        if json.len() as u64 > PIP_FILES_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }

        self.entries.push([PIP_FILES, &store(data_dir, Cursor::new(json))?].concat());
        Ok(self.entries)
    }

    fn read(path: &Path, access: &FileAccess<'_>) -> Result<Self, InvalidSoftware> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let listed = match name.rsplit('.').next().unwrap_or_default() {
            _ if ["pyproject.toml", "setup.py", "setup.cfg"].contains(&&*name) => {
                project::of_project(path.parent().unwrap_or(path), &ProjectChoice::default(), access)
            }
            "toml" if name.contains("pylock") => project::of_lock(path, access),
            "lock" if name.ends_with("uv.lock") => project::of_lock(path, access),
            "lock" if name.starts_with("requirements") => requirements::read(path, access),
            "yml" | "yaml" => environment::read(path, access),
            "py" => Err(ListError::Script { path: path.to_owned() }),
            "toml" | "lock" | "pipfile" | "cfg" | "json" => Err(ListError::OtherFormat { path: path.to_owned() }),
            _ => requirements::read(path, access),
        };
        Ok(listed?.or_python())
    }

    /// Adds Python itself if the list has nothing but constraints.
    fn or_python(mut self) -> Self {
        if self.entries.iter().all(|entry| entry.starts_with(CONSTRAINT)) {
            self.entries.push("python".to_owned());
        }
        self
    }
}

/// Fuzz target: reads bytes as a requirements file, whose includes have the same content, and as entries.
pub fn fuzz_requirements(bytes: &[u8]) {
    let access = FileAccess {
        read: &|_| Ok(bytes.to_vec()),
        variable: &|_| Some("1".to_owned()),
        names: &|_| Vec::new(),
        git_version: || None,
    };

    let listed = ListedSoftware::read(Path::new("requirements.txt"), &access).map(|listed| listed.entries);
    local::fuzz_listings(&String::from_utf8_lossy(bytes));
    let lines = String::from_utf8_lossy(bytes).lines().map(str::to_owned).collect();
    for request in [listed.unwrap_or_default(), lines].into_iter().flat_map(SoftwareRequest::parse) {
        let entries = request.entries();
        let is_plain =
            |entry: &String| !entry.starts_with('-') && !entry.contains(['\n', '\r', '/', '\\', '#', '@', '$']);
        assert!(
            entries.iter().filter(|entry| !entry.starts_with("npm:") && !entry.starts_with(IMAGE)).all(is_plain),
            "{entries:?}"
        );
        assert_eq!(SoftwareRequest::parse(entries), Ok(request));
    }
}

/// Fuzz target: reads bytes as a script, as `pyproject.toml` and as `environment.yml`.
pub fn fuzz_script(bytes: &[u8]) {
    let access =
        FileAccess { read: &|_| Ok(bytes.to_vec()), variable: &|_| None, names: &|_| Vec::new(), git_version: || None };
    let path = Path::new("a");
    let choice = ProjectChoice { is_whole: true, ..ProjectChoice::default() };
    drop(metadata::of_script(path, &String::from_utf8_lossy(bytes)));
    drop((project::of_project(path, &choice, &access), environment::read(path, &access)));
}
