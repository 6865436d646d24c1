//! Decides what becomes of a user's file that a command has written or removed. Reads nothing. The Python package has the
//! same rules, and `tests/cases/results.json` tests both.
//!
//! Every change can be undone for a while. Content that the command has not seen also gets a backup, which stays.

use super::OverwriteBasis;

/// The content that the path of a result has here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LocalContent {
    /// The command had these very bytes.
    Sent,
    /// The same, but the command may have put them into git, and its repository does not come back.
    Stashed,
    /// It did not go along, or there is none.
    Unsent,
    /// It is the result of another command, and differs.
    OtherResult,
    /// It is the result for a later file of `watch`.
    NewerResult,
    /// Another command has changed it meanwhile.
    Stale,
    /// Somebody else has.
    Edited,
    /// One of those four, in a cache. Any version will do.
    Cached,
    /// `.rcignore` has kept it from the command, whose result is only a stand-in.
    LeftOut,
    /// `.rcignore` has kept its whole directory from the command, or the result is machine code: it is an earlier build.
    LeftOutBuild,
    /// The command had it under a name that only this disk takes for the same.
    OtherSpelling,
    /// It is machine code for this device, and the result is not.
    OwnPlatform,
    /// The result is empty, and the command has missed a file in `/tmp`.
    LostInTmp,
}

/// The fate of a file and of the result for its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileVerdict {
    /// The result takes the place.
    Write,
    /// The same, and the old content becomes a backup.
    BackUp,
    /// The file stays, and the result becomes a backup.
    SetAside,
    /// The file stays, and the result is dropped.
    Leave,
}

impl LocalContent {
    /// Compares hashes. `is_edited`: the file here was written after the command was submitted.
    pub(crate) fn of_versions(sent: Option<&str>, here: Option<&str>, result: &str, is_edited: bool) -> Self {
        match sent {
            _ if here.is_none() || here == sent || here == Some(result) => Self::Sent,
            Some(sent) if sent == result => Self::Cached,
            Some(_) if is_edited => Self::Edited,
            _ => Self::Unsent,
        }
    }

    /// The verdict on a file with this content.
    pub const fn verdict(self, basis: OverwriteBasis<'_>) -> FileVerdict {
        match (self, basis) {
            (_, OverwriteBasis::Appended) | (Self::Sent, _) | (Self::Unsent, OverwriteBasis::Truncated) => {
                FileVerdict::Write
            }
            (Self::Unsent | Self::Stashed | Self::LeftOutBuild, _) => FileVerdict::BackUp,
            (Self::Cached, _) => FileVerdict::Leave,
            _ => FileVerdict::SetAside,
        }
    }

    /// Whether a result that is set aside for it fails the command.
    pub const fn is_conflict(self) -> bool {
        !matches!(self, Self::NewerResult | Self::OwnPlatform)
    }

    /// The reason for which a result is set aside, after the file's name; `None` if each verb has its own words.
    pub const fn objection(self) -> Option<&'static str> {
        Some(match self {
            Self::LeftOut => {
                "stays, because .rcignore has kept it from the command (to replace it, name it with --out)"
            }
            Self::OtherSpelling => {
                "stays: this disk has it in another spelling, which the device takes for another file"
            }
            Self::OwnPlatform => {
                "stays, because it is built for this platform (to replace it, add --out, --arch or --only-device)"
            }
            Self::LostInTmp => {
                "would be empty, and the command has missed a file in /tmp, which its device lacks (use $TMPDIR)"
            }
            _ => return None,
        })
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
            let [sent, here, result, action] = ["sent", "here", "result", "action"].map(|field| case[field].as_str());
            let content = LocalContent::of_versions(sent, here, result.unwrap(), case["is_edited"] == true);
            let verdict = format!("{:?}", content.verdict(OverwriteBasis::Unseen));
            assert_eq!(verdict.to_lowercase(), action.unwrap().replace('_', ""), "{case}");
        }
    }
}
