//! Saves the settings that the owner changes while the node runs, for the next start.

use super::order::OwnerOrder;
use super::rules::{LimitKey, LimitStrings};
use crate::identity::{read_private, write_private};
use rc_node_base::parse_error::json_fault;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

const FILE: &str = "policy.json";
const FILE_BYTES_MAX: u64 = 64 * 1024;
const VERSION: u32 = 1;

/// The settings cannot be read or written. The node does not start then, because it must not guess what its owner
/// allows.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The system reported an error.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file has invalid content.
    #[error("{path}: {why}; correct the file, or delete it for the defaults")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The problem.
        why: String,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PolicyFile {
    version: u32,
    limits: BTreeMap<String, String>,
    order: OwnerOrder,
}

/// The saved settings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct SavedPolicy {
    pub(super) limits: LimitStrings,
    pub(super) order: OwnerOrder,
}

/// Reads the settings; empty at the first start.
pub(super) fn read(data_dir: &Path) -> Result<SavedPolicy, StoreError> {
    let path = data_dir.join(FILE);
    let bytes = match read_private(&path, FILE_BYTES_MAX) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Ok(SavedPolicy::default()),
        Err(source) => return Err(StoreError::Io { path, source }),
    };

    let malformed = |why: String| StoreError::Malformed { path: path.clone(), why };
    let file: PolicyFile = serde_json::from_slice(&bytes)
        .map_err(|error| malformed(json_fault(&error, &String::from_utf8_lossy(&bytes))))?;
    if file.version != VERSION {
        return Err(malformed(format!(
            "the file has version {}, but this program reads version {VERSION}",
            file.version
        )));
    }

    let limit = |(key, value): (String, String)| Ok((LimitKey::from_word(&key)?, value));
    let limits: Result<LimitStrings, super::RulesError> = file.limits.into_iter().map(limit).collect();
    Ok(SavedPolicy { limits: limits.map_err(|error| malformed(error.to_string()))?, order: file.order })
}

/// Writes the settings. After a crash the file has either the old or the new content.
pub(super) fn write(data_dir: &Path, kept: &SavedPolicy) -> Result<(), StoreError> {
    let limits = kept.limits.iter().map(|(key, value)| (key.word().to_owned(), value.clone())).collect();
    let file = PolicyFile { version: VERSION, limits, order: kept.order };
    // Cannot fail, because there are only strings and numbers.
    let bytes = serde_json::to_vec_pretty(&file).unwrap_or_default();
    let path = data_dir.join(FILE);
    write_private(&path, &bytes).map_err(|source| StoreError::Io { path, source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::PauseOrder;

    #[test]
    fn saved_settings_are_read_again_and_invalid_files_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), SavedPolicy::default());
        let pause = Some(PauseOrder { until_wall_ms: Some(5), left_ms: Some(3) });
        let kept = SavedPolicy {
            limits: [(LimitKey::Windows, "22:00-07:00".to_owned())].into(),
            order: OwnerOrder { pause, drain: true },
        };
        write(dir.path(), &kept).unwrap();
        assert_eq!(read(dir.path()).unwrap(), kept);
        let path = dir.path().join(FILE);
        for nonsense in [
            "",
            "{}",
            r#"{"version":2,"limits":{},"order":{}}"#,
            r#"{"version":1,"limits":{"battery.maximum":"1"},"order":{}}"#,
            r#"{"version":1,"limits":{},"order":{"paused":true}}"#,
        ] {
            std::fs::write(&path, nonsense).unwrap();
            let error = read(dir.path()).unwrap_err().to_string();
            assert!(error.contains("policy.json") && error.contains("delete it"), "{nonsense}: {error}");
        }
    }
}
