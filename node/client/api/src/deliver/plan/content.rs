//! The ways in which the user's file can relate to a result for its path. The Python package has its own copy of the rules
//! that only compare hashes, and `tests/cases/results.json` tests both.

use super::{FilePlan, LeaveReason};
use crate::deliver::OverwriteBasis;

/// The state of the local file at the path of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LocalContent {
    /// The command had these very bytes. Also stands for a missing file or one that equals the result, because
    /// replacing those loses nothing either.
    Sent,
    /// The command had these bytes, but may have moved them into a commit or a stash. Its copy of the repository does not
    /// come back, so the local file may be the only copy.
    Stashed,
    /// The command did not have these bytes: the file was not sent, or another version was and no later edit is known.
    /// `map` also uses this for a missing file, which a comparison of hashes reports as `Sent`.
    Unsent,
    /// It is the result of another command, and differs.
    OtherResult,
    /// It is the result for a later file of `watch`.
    NewerResult,
    /// Another command has changed it meanwhile.
    Stale,
    /// The user or another program has changed it meanwhile.
    Edited,
    /// The local file stays, and the result is dropped without a backup. The name comes from the main case: a conflict
    /// over a file in a cache, where any version will do.
    Cached,
    /// `.rcignore` has kept it from the command, which has made a file of its own instead, such as a default `.env`.
    LeftOut,
    /// `.rcignore` has kept its whole directory from the command, or the result is machine code: it is an earlier build.
    LeftOutBuild,
    /// The command had it under a name that only this disk takes for the same.
    OtherSpelling,
    /// It is machine code for this device, and the result is not.
    OwnPlatform,
    /// The result is empty, probably because the command has looked for a file in `/tmp` and not found it.
    LostInTmp,
}

impl LocalContent {
    /// Compares the hashes of the sent file, the local file (`here`) and the result; `None` means that there is no such
    /// file. `is_edited`: the local file was written after the command was submitted.
    pub(super) fn of_versions(sent: Option<&str>, here: Option<&str>, result: &str, is_edited: bool) -> Self {
        match sent {
            _ if here.is_none() || here == sent || here == Some(result) => Self::Sent,
            // The command has not changed the file, so its result can be dropped, which is what `Cached` asks for.
            Some(sent) if sent == result => Self::Cached,
            Some(_) if is_edited => Self::Edited,
            // The local bytes were not sent, whether or not another version of the file was.
            _ => Self::Unsent,
        }
    }

    /// The plan for a file with this content.
    pub(super) const fn plan(self, basis: OverwriteBasis<'_>) -> FilePlan<'_> {
        match (self, basis) {
            (Self::Sent, _) | (Self::Unsent, OverwriteBasis::Truncated) => FilePlan::Write(basis),
            (Self::Unsent | Self::Stashed | Self::LeftOutBuild, _) => FilePlan::BackUp(basis),
            (Self::Cached, _) => FilePlan::Leave(LeaveReason::Cached),
            _ => FilePlan::SetAside(self),
        }
    }

    /// Whether the command fails if its result is set aside because of this content.
    pub const fn is_conflict(self) -> bool {
        !matches!(self, Self::NewerResult | Self::OwnPlatform)
    }

    /// The reason for which a result is set aside, after the file's name; `None` if each client has its own wording.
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
            serde_json::from_str(include_str!("../../../../../../tests/cases/results.json")).unwrap();
        for case in &cases {
            let [sent, here, result, action] = ["sent", "here", "result", "action"].map(|field| case[field].as_str());
            let content = LocalContent::of_versions(sent, here, result.unwrap(), case["is_edited"] == true);
            let plan = format!("{:?}", content.plan(OverwriteBasis::Unseen)).to_lowercase();
            assert_eq!(plan.split('(').next().unwrap(), action.unwrap().replace('_', ""), "{case}");
        }
    }
}
