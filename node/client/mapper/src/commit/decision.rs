//! Decides what becomes of a user's file that a command has written or removed. Reads nothing.
//!
//! The rule: content is replaced or removed without a way back only if the command had that very content and all that it
//! made is on the disk here, or if the user's `>` or `--no-backup` asks for it.

/// The thing that the command has done to the path on its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileChange {
    Wrote,
    /// The command line names it only after `>`.
    Truncated,
    /// The command line names it only after `>>`.
    Appended,
    Removed,
}

/// The content that the path has here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LocalContent {
    /// The command had these very bytes.
    Sent,
    /// The same, and an earlier command of this run wrote them, so they were never the user's.
    Interim,
    /// It did not go along, or there is none.
    Unsent,
    /// It is a result of this command. On a disk that ignores case, `a.JPG` is `a.jpg`.
    OwnResult,
    /// It is the result for another file of `map`, and differs.
    OtherResult,
    /// It is the result for a later file of `watch`.
    NewerResult,
    /// The command for another file has changed it meanwhile.
    Stale,
    /// Somebody else has.
    Edited,
}

/// All that the decision depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct FileFacts {
    pub(super) change: FileChange,
    pub(super) content: LocalContent,
    /// All that the command has made is on the disk here.
    pub(super) is_complete: bool,
    /// The command has not seen all that it could have looked at here, and so may have acted otherwise.
    pub(super) is_doubtful: bool,
    /// `false` with `--no-backup`.
    pub(super) backs_up: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileVerdict {
    /// The change is made.
    Apply,
    /// The change is made, and the old content is kept aside.
    BackUp,
    /// The file stays as it is. A result for it is kept aside.
    Leave,
}

pub(super) const fn decide(
    FileFacts { change, content, is_complete, is_doubtful, backs_up }: FileFacts,
) -> FileVerdict {
    use LocalContent::{Edited, Interim, NewerResult, OtherResult, OwnResult, Sent, Stale, Unsent};
    let may_go = match (change, content) {
        (FileChange::Appended, _) => return FileVerdict::Apply,
        (_, OwnResult | OtherResult | NewerResult | Stale | Edited) | (FileChange::Removed, Unsent) => {
            return FileVerdict::Leave;
        }
        (FileChange::Truncated, _) | (FileChange::Wrote, Interim) => true,
        (_, Sent | Interim) => is_complete,
        (_, Unsent) => false,
    };
    if backs_up && (is_doubtful || !may_go) { FileVerdict::BackUp } else { FileVerdict::Apply }
}

#[cfg(test)]
mod tests {
    use super::FileChange::*;
    use super::FileVerdict::*;
    use super::LocalContent::*;
    use super::*;

    #[test]
    fn each_file_is_treated_as_the_table_says() {
        let taken = [OwnResult, OtherResult, NewerResult, Stale, Edited];
        // The verdicts: as usual, with a missing result, in doubt, and with both of these but `--no-backup`.
        let table: [(_, &[_], _); 10] = [
            (Wrote, &[Sent], [Apply, BackUp, BackUp, Apply]),
            (Wrote, &[Interim], [Apply, Apply, BackUp, Apply]),
            (Wrote, &[Unsent], [BackUp, BackUp, BackUp, Apply]),
            (Wrote, &taken, [Leave; 4]),
            (Truncated, &[Unsent], [Apply, Apply, BackUp, Apply]),
            (Truncated, &taken, [Leave; 4]),
            (Appended, &[Unsent, OtherResult, Stale, Edited], [Apply; 4]),
            (Removed, &[Sent, Interim], [Apply, BackUp, BackUp, Apply]),
            (Removed, &[Unsent], [Leave; 4]),
            (Removed, &taken, [Leave; 4]),
        ];
        for (change, contents, expected) in table {
            for &content in contents {
                let columns = [(true, false, true), (false, false, true), (true, true, true), (false, true, false)];
                let verdict = |(is_complete, is_doubtful, backs_up)| {
                    decide(FileFacts { change, content, is_complete, is_doubtful, backs_up })
                };
                assert_eq!(columns.map(verdict), expected, "{change:?} {content:?}");
            }
        }
    }
}
