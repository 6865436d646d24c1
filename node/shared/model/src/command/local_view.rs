//! The data of `--with local`. A command then sees the software of the device on which it was typed, its *origin*. All
//! that the origin offers to one job is a *view*.
//!
//! The client writes a [`ViewOffer`] into its node's data directory, and replaces `local` by a [`ViewRef`]. So the task
//! names the view, and has neither paths nor variables of the user.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use rc_scheduler::{DeviceId, TaskSpec};
use serde::{Deserialize, Serialize};

use crate::capabilities::LOCAL_VIEW_CAPABILITY;
use crate::task::metadata::TaskMetadata;

/// The value of `--with` that asks for a view.
pub const LOCAL_SOFTWARE: &str = "local";
/// The start of the entry of `with` that holds a [`ViewRef`].
pub const VIEW_ENTRY: &str = "local-view:";
/// The directory of the offers, in the data directory.
pub const VIEWS_DIR: &str = "views";
/// bash exports the function `f` as the variable `BASH_FUNC_f%%`.
pub const FUNCTION_PREFIX: &str = "BASH_FUNC_";

/// Identifies a view on its origin. It is random, and public like its task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ViewId(pub [u8; 16]);

impl ViewId {
    /// The file with the view's [`ViewOffer`], as JSON.
    pub fn offer_file(self, data_dir: &Path) -> PathBuf {
        data_dir.join(VIEWS_DIR).join(format!("{self}.offer"))
    }

    /// The name of the socket in [`VIEWS_DIR`] on which a waiting client gets each [`ViewEvent`].
    pub fn socket_name(self) -> String {
        format!("{self}.socket")
    }
}

impl fmt::Display for ViewId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// Names a view in a task: `local-view:ARCH:ORIGIN:ID`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ViewRef {
    /// The architecture of the origin's programs, as Rust names it.
    pub arch: String,
    /// The device that offers the view.
    pub origin: DeviceId,
    /// The view's id there.
    pub id: ViewId,
}

impl ViewRef {
    /// A view of this device.
    pub fn new(origin: DeviceId, id: ViewId) -> Self {
        Self { arch: std::env::consts::ARCH.to_owned(), origin, id }
    }

    /// The view of a task, if it has one.
    pub fn of_task(spec: &TaskSpec) -> Option<Self> {
        if !spec.required_permissions.contains(LOCAL_VIEW_CAPABILITY) {
            return None;
        }
        TaskMetadata::of(spec).view.read()?.parse().ok()
    }

    /// The view among the entries of `with`.
    pub fn among(entries: &[String]) -> Option<Self> {
        entries.iter().find_map(|entry| entry.parse().ok())
    }

    /// The first view that is a string in JSON of any form.
    pub fn in_json(json: &[u8]) -> Option<Self> {
        json.split(|byte| *byte == b'"').find_map(|text| str::from_utf8(text).ok()?.parse().ok())
    }
}

/// JSON for people, with `local` in place of its view.
pub fn as_typed(json: &str) -> String {
    ViewRef::in_json(json.as_bytes())
        .map_or_else(|| json.to_owned(), |view| json.replace(&view.to_string(), LOCAL_SOFTWARE))
}

/// The reason for which a schedule, a service or a template has no view.
pub const OUTLASTS_ORIGIN: &str = "it must go on working when this device is off or has been upgraded";

/// The permission of a device that can show views of an architecture. No owner grants it.
pub fn view_permission(arch: &str) -> String {
    format!("{LOCAL_VIEW_CAPABILITY}:{arch}")
}

/// The architecture in a [`view_permission`].
pub fn arch_of_permission(permission: &str) -> Option<&str> {
    permission.strip_prefix(LOCAL_VIEW_CAPABILITY)?.strip_prefix(':')
}

impl fmt::Display for ViewRef {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{VIEW_ENTRY}{}:{:032x}:{}", self.arch, u128::from_be_bytes(self.origin.0), self.id)
    }
}

/// A text is no [`ViewRef`].
#[derive(Debug, thiserror::Error)]
#[error("for the software of this shell, write --with local")]
#[non_exhaustive]
pub struct InvalidViewRef;

impl FromStr for ViewRef {
    type Err = InvalidViewRef;

    fn from_str(text: &str) -> Result<Self, InvalidViewRef> {
        let parts = Vec::from_iter(text.strip_prefix(VIEW_ENTRY).ok_or(InvalidViewRef)?.split(':'));
        let [arch, origin, id] = parts[..] else { return Err(InvalidViewRef) };
        if arch.len() > 16 || !rc_node_packages::further_packages::is_word(arch, "_") {
            return Err(InvalidViewRef);
        }

        let bytes = |digits| u128::from_str_radix(digits, 16).map(u128::to_be_bytes).map_err(|_| InvalidViewRef);
        Ok(Self { arch: arch.to_owned(), origin: DeviceId(bytes(origin)?), id: ViewId(bytes(id)?) })
    }
}

/// The part of an offer that each command gets when it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ShellState {
    /// The user's home directory.
    pub home: PathBuf,
    /// The same without links. The origin's node fills it in.
    #[serde(default)]
    pub real_home: PathBuf,
    /// The paths of the offer, each with whether it is a directory. The origin's node fills them in.
    #[serde(default)]
    pub offered: Vec<(PathBuf, bool)>,
    /// The exported variables that travel.
    pub variables: Vec<(String, String)>,
}

/// The software that a user's shell offers to one job, besides the public files of the system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ViewOffer {
    /// The shell.
    pub shell: ShellState,
    /// The files and directories that commands may read without a question. Absolute, and free of links.
    pub paths: Vec<PathBuf>,
    /// The time at which the line was typed, in nanoseconds since 1970.
    pub created_ns: i64,
}

/// A private file that a command has asked for, or a private directory that it has listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WantedPath {
    /// Its path for people, with `~` for the home directory.
    pub shown: String,
    /// The directory or file that the user would offer for it. `None` for a directory that is never offered as a whole.
    pub grant: Option<PathBuf>,
    /// The grant, quoted so that the user can paste it into a shell.
    pub grant_word: String,
}

impl WantedPath {
    /// Describes `path` for the user with this home directory.
    pub fn new(path: &Path, grant: Option<&Path>, home: &Path) -> Self {
        let word = |path: &Path| match path.strip_prefix(home) {
            Ok(below) if below.as_os_str().is_empty() => "~".to_owned(),
            Ok(below) => format!("~/{}", rc_scheduler::shell_word(&below.to_string_lossy())),
            Err(_) => rc_scheduler::shell_word(&path.to_string_lossy()),
        };
        let grant_word = grant.map(word).unwrap_or_default();
        // JSON has only text. Such a path can still be offered by the directory above it.
        let grant = grant.filter(|grant| grant.to_str().is_some());
        Self { shown: word(path), grant: grant.map(Path::to_owned), grant_word }
    }

    /// Tells the user that the command has not got the path.
    pub fn notice(&self) -> String {
        let Self { shown, grant_word, .. } = self;
        if grant_word.is_empty() {
            return format!(
                "the command has listed {shown} without your private files; name those that it needs with --data"
            );
        }
        format!("the command has looked for {shown}, which is private; to let it read that, add --data {grant_word}")
    }
}

/// A line of JSON from the origin's node to the client that waits for the job. The client answers `true` or `false`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ViewEvent {
    /// The answer says whether the user offers the path's grant.
    Wanted(WantedPath),
    /// A command did not get the path. The answer says whether the client will tell the user.
    Withheld(WantedPath),
    /// The job's first command has ended, and has read these files.
    Used(Vec<PathBuf>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_names_one_view() {
        let view = ViewRef { arch: "x86_64".to_owned(), origin: DeviceId([0x0a; 16]), id: ViewId([1; 16]) };
        let entry = format!("local-view:x86_64:{}:{}", "0a".repeat(16), "01".repeat(16));
        assert_eq!(view.to_string(), entry);
        assert_eq!(entry.parse().ok(), Some(view));

        assert_eq!(as_typed(&format!(r#"{{"with":["{entry}"]}}"#)), r#"{"with":["local"]}"#);

        for text in ["local", "local-view:", "local-view:x86_64:1", "local-view:../a:1:2", "local-view:arm:1:2:3"] {
            assert!(text.parse::<ViewRef>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_notice_has_a_flag_that_the_shell_reads() {
        let home = Path::new("/users/ada");
        let wanted = WantedPath::new(&home.join("my db/a.txt"), Some(&home.join("my db")), home);
        assert!(wanted.notice().ends_with("add --data ~/'my db'"), "{}", wanted.notice());
        assert!(WantedPath::new(home, None, home).notice().starts_with("the command has listed ~ "));
    }
}
