//! The details of a command's files besides their content: modes, dates, directories and removals. Whoever submits the
//! command and the device that runs it share these types. Readers ignore fields that they do not know.

use serde::{Deserialize, Serialize};
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The variable in a payload's `env` that holds [`InputDetails`] as JSON. The command does not see it.
pub const DETAILS_VARIABLE: &str = "RCNODE_FILES";
/// The permissions that travel. Set-user-ID and its like do not.
pub const MODE_BITS: u32 = 0o777;
/// Most files in `in`, and most that a result lists one by one. A task can have few blobs.
pub const SINGLE_FILES_MAX: usize = 48;
/// The directory beside a file that has its versions which would otherwise be lost.
pub const BACKUP_DIR: &str = ".rc-node-backup";
/// The sandbox puts this entry into the temporary directory of a command that has looked for a file in `/tmp`, which it
/// lacks at level 1.
pub const NO_TMP_MARK: &str = ".rc-node-no-tmp";

/// A path as bytes. In JSON it is a string if it is UTF-8, otherwise a list of numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "PathJson", into = "PathJson")]
pub struct BytePath(pub Vec<u8>);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum PathJson {
    Text(String),
    Bytes(Vec<u8>),
}

impl From<PathJson> for BytePath {
    fn from(json: PathJson) -> Self {
        match json {
            PathJson::Text(text) => Self(text.into_bytes()),
            PathJson::Bytes(bytes) => Self(bytes),
        }
    }
}

impl From<BytePath> for PathJson {
    fn from(path: BytePath) -> Self {
        String::from_utf8(path.0).map_or_else(|error| Self::Bytes(error.into_bytes()), Self::Text)
    }
}

impl BytePath {
    /// A path of this device, as this device spells it.
    pub fn of(path: &Path) -> Self {
        Self(path.as_os_str().as_encoded_bytes().to_vec())
    }

    /// The inverse of [`Self::of`].
    pub fn to_path(&self) -> PathBuf {
        #[cfg(unix)]
        return <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(&self.0).into();
        #[cfg(windows)]
        return self.to_string().into();
    }
}

impl std::fmt::Display for BytePath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The details of one file or directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct FileDetails {
    /// Below the work directory. A file has it only if `in` cannot hold its path.
    #[serde(skip_serializing_if = "is_default")]
    pub path: Option<BytePath>,
    #[serde(skip_serializing_if = "is_default")]
    pub mode: Option<u32>,
    /// Nanoseconds since 1970.
    #[serde(skip_serializing_if = "is_default")]
    pub modified_ns: Option<i64>,
    /// The submitter's file is a link, so it matters whether the command writes to the file or replaces it.
    #[serde(skip_serializing_if = "is_default")]
    pub linked: bool,
}

/// A symbolic link, or a further name of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileLink {
    /// Below the work directory.
    pub path: BytePath,
    /// The content of a symbolic link; for a hard link, the file's first path below the work directory.
    pub target: BytePath,
    /// It is a hard link. Both paths are listed as files, too.
    #[serde(skip_serializing_if = "is_default")]
    pub hard: bool,
}

/// The details that go with a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InputDetails {
    /// The submitter's umask.
    #[serde(skip_serializing_if = "is_default")]
    pub umask: Option<u32>,
    /// In the order of `in`.
    #[serde(skip_serializing_if = "is_default")]
    pub files: Vec<FileDetails>,
    /// Directories to create.
    #[serde(skip_serializing_if = "is_default")]
    pub directories: Vec<FileDetails>,
    /// The blob of an archive with further files.
    #[serde(skip_serializing_if = "is_default")]
    pub archive: Option<String>,
    /// The number of entries of `in` that come from lists of results, and do not count toward its limit.
    #[serde(skip_serializing_if = "is_default")]
    pub passed: usize,
    /// The directory that stands for the submitter's current one, if the command has files above it. Results are saved
    /// without this beginning of their paths.
    #[serde(skip_serializing_if = "is_default")]
    pub results_in: Option<BytePath>,
    /// Symbolic links to create, which come from the result of another command.
    #[serde(skip_serializing_if = "is_default")]
    pub links: Vec<FileLink>,
    /// The inputs that are the same file of the submitter as an earlier input, each with that input as its target.
    #[serde(skip_serializing_if = "is_default")]
    pub twins: Vec<FileLink>,
    /// The entries of `data` that the user has named by absolute paths, each with that path as its target.
    #[serde(skip_serializing_if = "is_default")]
    pub data_origins: Vec<FileLink>,
    /// For a command with `here`.
    #[serde(skip_serializing_if = "is_default")]
    pub folder: FolderHints,
}

/// Details of the folder of `--here`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FolderHints {
    /// The links that go along as copies of their targets, by their paths below the folder.
    #[serde(skip_serializing_if = "is_default")]
    pub links: Vec<FileLink>,
    /// Further commands are likely to follow, so the device keeps the folder's path and caches under this name.
    #[serde(skip_serializing_if = "is_default")]
    pub returns_as: Option<String>,
    /// The key of the [devices](rc_scheduler::PreferredDevices) that the folder prefers.
    #[serde(skip_serializing_if = "is_default")]
    pub prefers: Option<u32>,
    /// The clock of the device that has had the folder last, if it is behind.
    #[serde(skip_serializing_if = "is_default")]
    pub lag: Option<ClockLag>,
    /// The folder's path below the submitter's home directory.
    #[serde(skip_serializing_if = "is_default")]
    pub below_home: Option<BytePath>,
}

/// The time by which the clock of a device is behind the submitter's. Build tools there would take their own results for
/// older than the sources, so the device moves the dates of the folder back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ClockLag {
    /// The device's id.
    pub device: String,
    /// The lag.
    pub behind_ns: i64,
    /// The start of the first command with this lag, by the submitter's clock.
    pub since_ns: i64,
}

const MINUTE_NS: i128 = 60_000_000_000;

impl ClockLag {
    /// A date of the submitter by the device's clock. Dates keep their order, and those that were in the device's past at
    /// the first command stay as they are. The dates between those and that command share one minute.
    pub fn device_date(&self, date_ns: i64) -> i64 {
        let [date, since, behind] = [date_ns, self.since_ns, self.behind_ns.max(0)].map(i128::from);
        let past = since - behind - MINUTE_NS;
        let squeezed = past + (date - past) * MINUTE_NS / (behind + MINUTE_NS);
        i64::try_from(if date >= since { date - behind } else { date.min(squeezed) }).unwrap_or(date_ns)
    }

    /// The inverse, for a date that a command has copied from an input. It rounds the dates within that minute.
    pub fn own_date(&self, date_ns: i64) -> i64 {
        let [date, since, behind] = [date_ns, self.since_ns, self.behind_ns.max(0)].map(i128::from);
        let within = (date - (since - behind - MINUTE_NS)).clamp(0, MINUTE_NS);
        i64::try_from(date + within * behind / MINUTE_NS).unwrap_or(date_ns)
    }
}

/// The field `files_details` of a command's result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OutputDetails {
    /// The command's umask.
    pub umask: u32,
    /// When the command began and ended by the device's clock, in nanoseconds since 1970.
    pub ran_ns: (i64, i64),
    /// In the order of `files`.
    #[serde(skip_serializing_if = "is_default")]
    pub files: Vec<FileDetails>,
    /// Directories that match `out` and are new and empty, or were given a mode or a date.
    #[serde(skip_serializing_if = "is_default")]
    pub directories: Vec<FileDetails>,
    /// Files of `in` that the command has not touched.
    #[serde(skip_serializing_if = "is_default")]
    pub unchanged: Vec<BytePath>,
    /// Files of `in` whose names belong to other files now, as after `sed -i` or `mv`.
    #[serde(skip_serializing_if = "is_default")]
    pub replaced: Vec<BytePath>,
    /// Files and directories that went with the command and are gone.
    #[serde(skip_serializing_if = "is_default")]
    pub removed: Vec<BytePath>,
    /// The first new or changed files that `out` does not match, except hidden ones.
    #[serde(skip_serializing_if = "is_default")]
    pub left: Vec<BytePath>,
    /// The number of all such files, hidden ones included.
    #[serde(skip_serializing_if = "is_default")]
    pub left_count: usize,
    /// The patterns of `out` that match nothing.
    #[serde(skip_serializing_if = "is_default")]
    pub unmatched: Vec<String>,
    /// The links that match `out`.
    #[serde(skip_serializing_if = "is_default")]
    pub links: Vec<FileLink>,
    /// The first entries that the command has left in its home and temporary directories, as `~/NAME` and `/tmp/NAME`,
    /// hidden ones last. `None` if these are the work directory.
    #[serde(skip_serializing_if = "is_default")]
    pub left_outside: Option<Vec<BytePath>>,
    /// The command has changed a branch, a tag, the stash or `HEAD` of a repository in the folder of `--here`.
    #[serde(skip_serializing_if = "is_default")]
    pub changes_references: bool,
}

impl OutputDetails {
    /// See [`NO_TMP_MARK`].
    pub fn has_missed_tmp(&self) -> bool {
        self.left_outside.iter().flatten().any(|name| name.0.ends_with(NO_TMP_MARK.as_bytes()))
    }

    /// The entries of [`Self::left_outside`] that are not hidden, as caches and settings are.
    pub fn visible_outside(&self) -> impl Iterator<Item = &BytePath> {
        self.left_outside.iter().flatten().filter(|name| !name.0.windows(2).any(|pair| pair == b"/."))
    }

    /// The date of a file, if the command chose it. A file that it merely wrote has the time of the device's clock,
    /// which may be years off.
    pub fn chosen_date(&self, modified_ns: i64) -> Option<i64> {
        Some(modified_ns).filter(|date| !(self.ran_ns.0..=self.ran_ns.1).contains(date))
    }
}

/// Nanoseconds since 1970; `None` outside of the years 1678 to 2261.
pub fn to_nanoseconds(time: SystemTime) -> Option<i64> {
    match time.duration_since(SystemTime::UNIX_EPOCH) {
        Ok(since) => i64::try_from(since.as_nanos()).ok(),
        Err(before) => i64::try_from(before.duration().as_nanos()).ok().map(|nanoseconds| -nanoseconds),
    }
}

/// The inverse of [`to_nanoseconds`].
pub fn from_nanoseconds(nanoseconds: i64) -> SystemTime {
    let span = Duration::from_nanos(nanoseconds.unsigned_abs());
    if nanoseconds < 0 { SystemTime::UNIX_EPOCH - span } else { SystemTime::UNIX_EPOCH + span }
}

/// A pattern of `out` as all versions match it: `./a` is `a`, and `d/` stands for all files below `d`.
pub fn out_pattern(typed: &str) -> String {
    let pattern = typed.trim_start_matches("./");
    match pattern.strip_suffix('/') {
        _ if matches!(pattern, "" | ".") && !typed.is_empty() => "**".to_owned(),
        Some(dir) => format!("{dir}/**"),
        None => pattern.to_owned(),
    }
}

/// Whether a pattern of `out` matches a path. A plain name matches itself and all that is below it, whatever its
/// characters, and `d/**` matches `d`, too.
pub fn out_matches(pattern: &[u8], path: &[u8]) -> bool {
    fast_glob::glob_match(pattern, path)
        || path.strip_prefix(pattern).is_some_and(|rest| rest.is_empty() || rest.starts_with(b"/"))
        || pattern.strip_suffix(b"/**").is_some_and(|dir| dir == path)
}

/// Whether a pattern of `out` may match nothing: it has a wildcard, so it names no particular file.
pub fn is_optional_out(pattern: &[u8]) -> bool {
    let mut bytes = pattern.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'*' | b'?' | b'[' | b'{' => return true,
            _ => {}
        }
    }
    false
}

/// Whether the target of a symbolic link stays inside a tree, if those of all other links do. `path` is that of the link
/// in the tree.
pub fn link_stays_inside(path: &[u8], target: &[u8]) -> bool {
    let parts = || target.split(|byte| *byte == b'/').filter(|part| !matches!(*part, b"" | b"."));
    let climbs = parts().take_while(|part| *part == b"..").count();
    let is_plain = !target.starts_with(b"/") && parts().skip(climbs).all(|part| part != b"..");
    is_plain && climbs < path.split(|byte| *byte == b'/').count()
}

/// Whether a path lies among the programs, libraries and devices that every system has for itself.
pub fn is_system_path(path: &Path) -> bool {
    let is_plain = path.components().all(|part| part != Component::ParentDir);
    is_plain
        && ["/usr", "/bin", "/sbin", "/lib", "/lib64", "/nix/store", "/dev/null"]
            .iter()
            .any(|top| path.starts_with(top))
}

/// A pattern that matches only this text.
pub fn glob_escaped(text: &[u8]) -> Vec<u8> {
    let escaped = |byte: &u8| b"\\*?[]{}!".contains(byte).then_some(b'\\').into_iter().chain([*byte]);
    text.iter().flat_map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pattern_with_a_wildcard_is_optional() {
        for pattern in ["*.png", "a/**", "a?", "[ab]", "{a,b}", "a\\\\*"] {
            assert!(is_optional_out(pattern.as_bytes()), "{pattern}");
            assert!(!is_optional_out(&glob_escaped(pattern.as_bytes())), "{pattern}");
        }
    }

    #[test]
    fn a_directory_is_matched_however_it_is_typed() {
        for typed in ["results", "results/", "./results/", "results/**", ".", "./"] {
            for path in ["results", "results/a", "results/d/.b"] {
                assert!(out_matches(out_pattern(typed).as_bytes(), path.as_bytes()), "{typed} {path}");
            }
        }
        for (typed, path) in [("results", "results2/a"), ("results/", "results2"), ("*", "results/a")] {
            assert!(!out_matches(out_pattern(typed).as_bytes(), path.as_bytes()), "{typed} {path}");
        }
        assert!(out_matches(&glob_escaped(b"!*[a]{b,c}\\"), b"!*[a]{b,c}\\"));
    }

    #[test]
    fn paths_and_dates_survive_json() {
        let details = |path: &[u8], date| FileDetails {
            path: Some(BytePath(path.to_vec())),
            modified_ns: to_nanoseconds(from_nanoseconds(date)),
            ..FileDetails::default()
        };
        let all = [details(b"a", 1_241_600_000_123_456_789), details(b"\xe9", -5)];
        let json = r#"[{"path":"a","modified_ns":1241600000123456789},{"path":[233],"modified_ns":-5}]"#;
        assert_eq!(serde_json::to_string(&all).unwrap(), json);
        assert_eq!(serde_json::from_str::<Vec<FileDetails>>(json).unwrap(), all);
    }
}
