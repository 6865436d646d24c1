//! Decides what becomes of a result and of the file that has its path. Reads nothing. The Python package has the same
//! function, and `tests/cases/results.json` tests both.

use serde::Deserialize;

/// The versions of one file, as hashes.
#[derive(Debug, Deserialize)]
pub(super) struct FileVersions<'a> {
    /// It went with the command.
    pub(super) sent: Option<&'a str>,
    /// It is here now.
    pub(super) here: Option<&'a str>,
    pub(super) result: &'a str,
    /// The file here was written after the command was submitted.
    pub(super) is_edited: bool,
    /// Some result exists here that the command has not seen. Here it might have stopped at that, and left its other
    /// files alone.
    pub(super) has_unseen: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum SaveAction {
    Write,
    /// Writes the result, and keeps the file here aside.
    BackUp,
    /// Keeps the result aside, which is a failure.
    SetAside,
    /// The result has nothing new.
    Leave,
}

pub(super) fn decide(versions: &FileVersions<'_>) -> SaveAction {
    let FileVersions { sent, here, result, is_edited, has_unseen } = *versions;
    match sent {
        _ if here.is_none_or(|here| here == result) => SaveAction::Write,
        Some(_) if sent == here && has_unseen => SaveAction::BackUp,
        Some(_) if sent == here => SaveAction::Write,
        Some(sent) if sent == result => SaveAction::Leave,
        Some(_) if is_edited => SaveAction::SetAside,
        _ => SaveAction::BackUp,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_saved_as_the_shared_table_says() {
        let cases: Vec<serde_json::Value> =
            serde_json::from_str(include_str!("../../../../../tests/cases/results.json")).unwrap();
        for case in &cases {
            assert_eq!(
                decide(&FileVersions::deserialize(case).unwrap()),
                SaveAction::deserialize(&case["action"]).unwrap(),
                "{case}"
            );
        }
    }
}
