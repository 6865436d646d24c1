//! Tells the user where a command's effect here differs from what it would have been in the local shell. Of many notices
//! of one kind it prints the first ones, and counts the others.

use crate::UserDialog;
use std::collections::{BTreeMap, BTreeSet};

/// Most notices of one kind that are printed.
const PRINTED_MAX: usize = 50;

/// The kinds of notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoticeKind {
    /// A result stays on the device.
    NotFetched,
    /// A file that the command has removed stays here.
    NotRemoved,
    /// Content is kept aside.
    BackedUp,
    /// A pattern matches no result.
    Unmatched,
    /// The command sees something else than it would here.
    Differs,
    /// The journal has decided about a file.
    Resumed,
    /// The user may want to take a change back.
    Undoable,
}

impl NoticeKind {
    /// Completes "12 more …".
    const fn plural(self) -> &'static str {
        match self {
            Self::NotFetched => "results were not fetched",
            Self::NotRemoved => "files that the command removed stay here",
            Self::BackedUp => "files are kept in .rc-node-backup",
            Self::Unmatched => "times, no result matched --out",
            Self::Differs => "files or directories looked different to the command",
            Self::Undoable => "files were emptied, or built for another platform",
            Self::Resumed => "files of an earlier run were out of date",
        }
    }
}

/// A notice that is not printed yet.
pub type PendingNotice = (NoticeKind, String);

/// The notices so far.
#[derive(Debug, Default)]
pub struct NoticeLog {
    /// For each kind, the printed texts and the number of the others.
    kinds: BTreeMap<NoticeKind, (BTreeSet<String>, usize)>,
}

impl NoticeLog {
    /// Prints a notice, unless it was printed before or its kind has had its share.
    pub fn tell(&mut self, user: &dyn UserDialog, (kind, text): PendingNotice) {
        let (printed, others) = self.kinds.entry(kind).or_default();
        if printed.contains(&text) {
            return;
        }
        if printed.len() == PRINTED_MAX {
            *others += 1;
            return;
        }
        user.notice(&format!("rc-node: {text}"));
        printed.insert(text);
    }

    /// Says how many notices were not printed, and begins anew.
    pub fn end(&mut self, user: &dyn UserDialog) {
        for (kind, (_, others)) in std::mem::take(&mut self.kinds).into_iter().filter(|(_, (_, others))| *others > 0) {
            user.notice(&format!("rc-node: {others} more {}", kind.plural()));
        }
    }
}
