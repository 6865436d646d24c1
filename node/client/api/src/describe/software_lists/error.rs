//! The reasons for which a file that lists packages is refused. Users see them as the text of an [`InvalidSoftware`].

use super::export_advice;
use super::project::PROJECTS_MAX;
use super::requirements::LineError;
use rc_node_base::text::{NotText, strip_os_error_code};
use rc_node_model::command::software_request::InvalidSoftware;
use std::io;
use std::path::PathBuf;

/// A problem with a list of packages. A `place` is the path of the file, perhaps with a line number.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListError {
    #[error("cannot read {}: {}", path.display(), strip_os_error_code(source).to_lowercase())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("cannot read {}: {why}; {}", path.display(), why.hint())]
    NotText { path: PathBuf, why: NotText },
    #[error("{} is a script; run it with `rc-node exec --script`", path.display())]
    Script { path: PathBuf },
    #[error("{} is not a requirements file; {}", path.display(), export_advice(path))]
    OtherFormat { path: PathBuf },
    #[error("{place}: {entry}")]
    InvalidEntry { place: String, entry: InvalidSoftware },

    // Requirements files.
    #[error("{} is an export of conda; use the file of `conda env export --from-history`", path.display())]
    CondaExport { path: PathBuf },
    #[error("{}:{number}: {error}", path.display())]
    Line { path: PathBuf, number: usize, error: Box<LineError> },

    // `environment.yml`.
    #[error("{place}: {message}")]
    NotYaml { place: String, message: String },
    #[error("{place} has no list of `dependencies`")]
    NoCondaDependencies { place: String },
    #[error("{place}: {entry} is no package for all devices")]
    PlatformSpecific { place: String, entry: String },
    #[error("{place}: the only channel is conda-forge; remove {channel:.80} if that has the packages")]
    OtherChannel { place: String, channel: String },

    // Script headers, `pyproject.toml` and lock files.
    #[error("{}:{line}: this is not TOML: {message}", path.display())]
    NotToml { path: PathBuf, line: usize, message: String },
    #[error("{}:{line}: the script has a second header", path.display())]
    SecondHeader { path: PathBuf, line: usize },
    #[error("{place}: a task cannot choose where packages come from; remove `tool.uv.{key}`")]
    ChoosesSource { place: String, key: String },
    #[error("{place}: dependencies must be a list of strings")]
    DependenciesNotStrings { place: String },
    #[error("{place}: `requires-python` must be a string")]
    PythonNotString { place: String },

    // Projects.
    #[error("{place} has no `dependencies` in [project]")]
    NoProject { place: String },
    #[error("{place} has no dependency group {name}; it has {known:?}")]
    UnknownGroup { place: String, name: String, known: Vec<String> },
    #[error("{place}: the dependency group {name} includes itself")]
    GroupCycle { place: String, name: String },
    #[error("{place} has no extra {name}; it has {known:?}")]
    UnknownExtra { place: String, name: String, known: Vec<String> },
    #[error("{place} is not below the current directory; start in one that has all projects")]
    OutsideCurrentDir { place: String },
    #[error("{place}: more than {PROJECTS_MAX} projects depend on each other")]
    TooManyProjects { place: String },
    #[error("{place}: {name} belongs to a workspace; start in the top directory of that")]
    WorkspaceMember { place: String, name: String },
    /// The version in `.python-version` is not valid.
    #[error("{why}")]
    PythonVersion { why: String },
}

impl ListError {
    pub(super) fn invalid_entry(place: &str, text: &str, why: &str) -> Self {
        Self::InvalidEntry { place: place.to_owned(), entry: InvalidSoftware::of_entry(text, why) }
    }
}

impl From<ListError> for InvalidSoftware {
    fn from(error: ListError) -> Self {
        Self(error.to_string())
    }
}
