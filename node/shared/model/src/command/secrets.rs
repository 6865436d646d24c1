//! The secrets that a command names, and the approvals without which it does not get them. Knows no keys and no values.

mod approval;

pub use approval::{ScheduleApprovals, TaskApproval, approve, task_digest, used_tasks};

use crate::task_types::places::absolute_path;
use rc_scheduler::TaskSpec;
use std::path::{Component, Path, PathBuf};

/// The beginning of the permissions by which a device says that it has a secret.
pub const SECRET_PREFIX: &str = "secret:";
/// The variable that brings a task's [`TaskApproval`] to its handler, after its digest was checked.
pub const APPROVAL_VARIABLE: &str = "RC_APPROVAL";
/// Longest value, bytes.
pub const VALUE_BYTES_MAX: usize = 32 * 1024;
const NAME_BYTES_MAX: usize = 64;
/// Most secrets of one command.
const USES_MAX: usize = 32;

/// An entry of a command's `secrets`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretUse {
    /// The secret's name.
    pub name: String,
    /// The file below the work directory that gets the value.
    pub file: Option<PathBuf>,
    /// The absolute path of such a file instead. Without either, the variable of that name gets the value.
    pub place: Option<PathBuf>,
}

/// Checks the name of a secret. The error does not repeat it: a user may have typed the value in its place.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_variable = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && name.starts_with(|first: char| !first.is_ascii_digit());
    if name.contains('=') {
        Err("a value is never an argument; `rc-node secret set NAME` asks for it, or reads standard input".to_owned())
    } else if !is_variable || name.len() > NAME_BYTES_MAX {
        Err(format!(
            "a secret's name has 1 to {NAME_BYTES_MAX} English letters, digits and _, and begins with no digit"
        ))
    } else if name.starts_with("RC_") || name.starts_with("RCNODE_") {
        Err("names that begin with RC_ or RCNODE_ are reserved".to_owned())
    } else {
        Ok(())
    }
}

impl SecretUse {
    /// Reads `NAME` or `NAME:FILE`.
    pub fn parse(entry: &str) -> Result<Self, String> {
        let (name, file) = entry.split_once(':').map_or((entry, None), |(name, file)| (name, Some(file)));
        check_name(name)?;
        if let Some(place) = file.filter(|file| !file.ends_with('/')).and_then(absolute_path) {
            return Ok(Self { name: name.to_owned(), file: None, place: Some(place) });
        }

        let path = |file: &str| {
            let path = Path::new(file.trim_start_matches("./"));
            let is_below = path.components().all(|part| matches!(part, Component::Normal(_)));
            let is_file = path.file_name().is_some() && !file.ends_with('/') && !file.contains('\0');
            let path = (is_below && is_file).then(|| path.components().collect::<PathBuf>());
            path.ok_or_else(|| format!("the file of {name} must be absolute or below the work directory, without `..`"))
        };
        Ok(Self { name: name.to_owned(), file: file.map(path).transpose()?, place: None })
    }

    /// Reads all entries of a payload, and leaves out repeated ones.
    pub fn parse_all(entries: &[impl AsRef<str>]) -> Result<Vec<Self>, String> {
        if entries.len() > USES_MAX {
            return Err(format!("a command may have at most {USES_MAX} secrets"));
        }
        let mut all = Vec::new();
        for entry in entries {
            let entry = Self::parse(entry.as_ref())?;
            if !all.contains(&entry) {
                all.push(entry);
            }
        }
        Ok(all)
    }
}

/// The names of the secrets that a task's device must have.
pub fn required_secrets(spec: &TaskSpec) -> impl Iterator<Item = &str> {
    spec.required_permissions.iter().filter_map(|name| name.strip_prefix(SECRET_PREFIX))
}

/// Whether the name of a variable suggests that its value is a secret.
#[must_use]
pub fn looks_secret(variable: &str) -> bool {
    let name = variable.to_ascii_uppercase();
    let last = name.rsplit('_').next().unwrap_or_default();
    let is_word = matches!(last, "PASS" | "CREDENTIAL");
    let ends = ["TOKEN", "SECRET", "PASSWORD", "PASSWD", "PASSPHRASE", "APIKEY", "_PWD"];
    let keys = ["API_KEY", "ACCESS_KEY", "SECRET_KEY", "PRIVATE_KEY", "LICENSE_KEY", "AUTH_KEY"];
    is_word || ends.iter().chain(&keys).any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_names_or_names_with_files() {
        let all = SecretUse::parse_all(&["A_1", "b:./.ssh/id", "A_1"]).unwrap();
        let all: Vec<_> =
            all.iter().map(|it| (it.name.as_str(), it.file.as_ref().and_then(|it| it.to_str()))).collect();
        assert_eq!(all, [("A_1", None), ("b", Some(".ssh/id"))]);
        assert_eq!(SecretUse::parse("A:/etc/x").unwrap().place.unwrap(), Path::new("/etc/x"));
        for bad in [
            "",
            "1A",
            "A-B",
            "A=hunter2",
            "RC_X",
            "RCNODE_FILES",
            "A:",
            "A:/",
            "A:/etc/../x",
            "A:../x",
            &"A".repeat(65),
        ] {
            assert!(!SecretUse::parse(bad).unwrap_err().contains("hunter2"), "{bad}");
        }
    }

    #[test]
    fn usual_names_of_secrets_are_recognised() {
        for name in ["TOKEN", "github_token", "PGPASSWORD", "AWS_SECRET_ACCESS_KEY", "API_KEY", "DB_PASS", "MYSQL_PWD"]
        {
            assert!(looks_secret(name), "{name}");
        }
        for name in ["PWD", "MAX_TOKENS", "TOKENIZERS_PARALLELISM", "PASSWORD_FILE", "SORT_KEY", "BYPASS"] {
            assert!(!looks_secret(name), "{name}");
        }
    }
}
