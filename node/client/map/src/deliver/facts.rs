//! Looks at the disk and the journal for the facts that the plan for a file needs.

use super::{GivenFile, ResultCommit};
use crate::journal::ResultOwner;
use rc_node_client::ShortHash;
use rc_node_client::deliver::{FetchedFile, FilePlan, FileRecord, LocalContent, OverwriteBasis};
use rc_node_client::describe::NO_HASH;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::system::hash_of;
use std::path::Path;

/// A result, and the file whose place it is to take.
#[derive(Clone, Copy)]
pub(super) struct ResultPlace<'a> {
    pub(super) content: LocalContent,
    pub(super) basis: OverwriteBasis<'a>,
}

impl<'a> ResultCommit<'a> {
    /// Compares a file that the command has named with its state when the command started.
    pub(super) fn content_of(&self, given: &GivenFile, path: &Path) -> LocalContent {
        let now = self.work.snapshot(path);
        let writer = self.owner(path).filter(|owner| Some(owner.stamp) == now.0);
        match &given.sent {
            _ if now != given.before && writer.is_some() => LocalContent::Stale,
            _ if now != given.before => LocalContent::Edited,
            None => LocalContent::Unsent,
            // An editor of tags keeps length and date. A link has no hash.
            Some(sent) if sent.blob != NO_HASH && !hash_of(path).is_ok_and(|hash| hash == sent.blob) => {
                LocalContent::Edited
            }
            Some(_) => LocalContent::Sent,
        }
    }

    pub(super) fn place_of(&self, arrival: &FetchedFile) -> ResultPlace<'a> {
        let path = &arrival.path;
        let command = &self.work.command;
        let unsent = |basis| ResultPlace { content: LocalContent::Unsent, basis };
        let unseen = |content| ResultPlace { content, basis: OverwriteBasis::Unseen };
        let access = self.access_to(arrival);
        if access == Some(FileAccess::Appends) {
            return unsent(OverwriteBasis::Appended);
        }

        let given = self.given_at(path).filter(|given| given.is_in_place());
        let now = self.work.snapshot(path);
        let owner = now.0.and_then(|_| self.owner(path));
        let is_own = self.layout.own_index(path).is_some();
        // Such as the archive that each command adds to.
        let is_shared = given.is_some_and(|given| given.named.is_common && given.named.access == FileAccess::Any);
        // It was not fetched, because the file here had this content. Only another run can bring it back.
        let is_gone = arrival.content.bytes().is_none() && given.is_some_and(|given| now != given.before);
        match owner.filter(|owner| !is_own && !is_shared && self.is_foreign(*owner)) {
            Some(owner) if owner.content == ShortHash::of_blob(&arrival.content.blob) => {
                return unseen(LocalContent::Unsent);
            }
            Some(_)
                if !command.watches && is_gone && command.may_rerun_anywhere(rc_scheduler::RerunCause::Conflict) =>
            {
                return unseen(LocalContent::Stale);
            }
            Some(owner) if self.work.journal.borrow().is_orphan(owner) => return unseen(LocalContent::Unsent),
            Some(_) if !command.watches => return unseen(LocalContent::OtherResult),
            Some(owner) if owner.number > self.number => return unseen(LocalContent::NewerResult),
            _ => {}
        }

        let truncates = access == Some(FileAccess::Truncates);
        let Some(given) = given.filter(|_| now.0.is_some() || is_own) else {
            // With `--to`, `>` replaces an earlier result, as in a loop. With `--delete`, that result is all that is left of
            // another file with this name.
            let is_earlier = owner.is_some_and(|owner| Some(owner.stamp) == now.0) && !command.deletes;
            return unsent(if truncates && is_earlier { OverwriteBasis::Truncated } else { OverwriteBasis::Unseen });
        };
        match (self.content_of(given, path), &given.sent) {
            (content, Some(sent)) => ResultPlace { content, basis: OverwriteBasis::Seen(sent) },
            (LocalContent::Unsent | LocalContent::Stale, None) if truncates => unsent(OverwriteBasis::Truncated),
            (content, None) => unseen(content),
        }
    }

    /// Has the writer decide about a result, with the disk as it is now.
    pub(super) fn plan<'p>(&self, place: ResultPlace<'p>, arrival: &mut FetchedFile) -> FilePlan<'p> {
        let mut record = FileRecord::compared(place.content, place.basis, self.is_earlier_result(&arrival.path));
        if self.is_edited_after_delivery(place, arrival) {
            record = record.into_edited_after_delivery();
        } else if matches!(place.basis, OverwriteBasis::Seen(_)) && self.layout.appended.contains(&arrival.path) {
            record = record.into_log();
        }
        self.work.writer.plan(arrival, &record)
    }

    /// Whether an earlier process has written this result, and the file has changed since.
    fn is_edited_after_delivery(&self, place: ResultPlace<'_>, arrival: &FetchedFile) -> bool {
        let is_edited = |owner: ResultOwner| {
            owner.content == ShortHash::of_blob(&arrival.content.blob)
                && ShortHash::stamp_at(&arrival.path).is_some_and(|now| now != owner.stamp)
        };
        self.is_repeated
            && !matches!(place.basis, OverwriteBasis::Appended)
            && self.owner(&arrival.path).is_some_and(is_edited)
    }
}
