//! Looks at the disk and the journal for the facts that the plan for a file needs.

use super::{GivenFile, PlannedResult, ResultCommit};
use rc_node_client::ShortHash;
use rc_node_client::deliver::{FetchedFile, FilePlan, FileRecord, LocalContent, OverwriteBasis};
use rc_node_client::describe::NO_HASH;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::system::hash_of;
use std::path::Path;

/// The state of the local file that a result would replace.
#[derive(Clone, Copy)]
pub(super) struct TargetState<'a> {
    pub(super) content: LocalContent,
    pub(super) basis: OverwriteBasis<'a>,
}

impl<'a> TargetState<'a> {
    const fn unsent(basis: OverwriteBasis<'a>) -> Self {
        Self { content: LocalContent::Unsent, basis }
    }

    const fn unseen(content: LocalContent) -> Self {
        Self { content, basis: OverwriteBasis::Unseen }
    }
}

/// A fetched result, and the state of the local file that it would replace.
pub(super) struct ComparedResult<'a> {
    pub(super) target: TargetState<'a>,
    pub(super) arrival: FetchedFile,
}

impl ComparedResult<'_> {
    /// Whether the local file has changed while the command ran.
    pub(super) const fn is_in_conflict(&self) -> bool {
        matches!(self.target.content, LocalContent::Stale | LocalContent::Edited)
    }

    /// Whether a local file exists that the command did not get.
    pub(super) fn replaces_unseen_file(&self) -> bool {
        matches!((self.target.content, self.target.basis), (LocalContent::Unsent, OverwriteBasis::Unseen))
            && self.arrival.path.is_file()
    }

    /// Whether the result is a shared or empty log, which says no more than the command's output does.
    pub(super) fn is_log(&self) -> bool {
        matches!(self.target.basis, OverwriteBasis::Appended) || self.arrival.content.bytes() == Some(0)
    }
}

impl<'a> ResultCommit<'a> {
    /// Compares a file that the command has named with its state when the command started. A changed file is `Stale` if
    /// the journal has its present version as a result, and `Edited` otherwise.
    pub(super) fn content_of(&self, given: &GivenFile, path: &Path) -> LocalContent {
        let now = self.work.snapshot(path);
        match &given.sent {
            _ if now != given.before && self.work.journal.borrow().is_as_written(path) => LocalContent::Stale,
            _ if now != given.before => LocalContent::Edited,
            None => LocalContent::Unsent,
            // The stamp is the same, but a tag editor keeps the length and the date of a file. So the content is compared,
            // too, except for a link, which has `NO_HASH`.
            Some(sent) if sent.blob != NO_HASH && !hash_of(path).is_ok_and(|hash| hash == sent.blob) => {
                LocalContent::Edited
            }
            Some(_) => LocalContent::Sent,
        }
    }

    pub(super) fn compare(&self, arrival: FetchedFile) -> ComparedResult<'a> {
        ComparedResult { target: self.target_state(&arrival), arrival }
    }

    fn target_state(&self, arrival: &FetchedFile) -> TargetState<'a> {
        let path = &arrival.path;
        let command = &self.work.command;
        let access = self.access_to(arrival);
        if access == Some(FileAccess::Appends) {
            return TargetState::unsent(OverwriteBasis::Appended);
        }

        let given = self.given_at(path).filter(|given| given.is_in_place());
        let now = self.work.snapshot(path);
        let owner = now.stamp.and_then(|_| self.owner(path));
        let is_own = self.layout.own_index(path).is_some();
        // An example of a shared file is an archive that each command adds to.
        let is_shared = given.is_some_and(|given| given.named.is_common && given.named.access == FileAccess::Any);
        // The result was not fetched, because the local file had the same content, but that file has changed since. Only
        // another run of the command can produce the result again.
        let is_gone = arrival.content.bytes().is_none() && given.is_some_and(|given| now != given.before);

        // The local file may be the result of another command. `Unsent` lets this result replace it, with a backup.
        match owner.filter(|owner| !is_own && !is_shared && self.is_foreign(*owner)) {
            Some(owner) if owner.content == ShortHash::of_blob(&arrival.content.blob) => {
                return TargetState::unseen(LocalContent::Unsent);
            }
            Some(_)
                if !command.watches && is_gone && command.may_rerun_anywhere(rc_scheduler::RerunCause::Conflict) =>
            {
                return TargetState::unseen(LocalContent::Stale);
            }
            Some(owner) if self.work.journal.borrow().is_orphan(owner) => {
                return TargetState::unseen(LocalContent::Unsent);
            }
            Some(_) if !command.watches => return TargetState::unseen(LocalContent::OtherResult),
            Some(owner) if owner.number > self.number => return TargetState::unseen(LocalContent::NewerResult),
            // No other command has written the file, or `watch` has written it for an earlier file.
            _ => {}
        }

        let truncates = access == Some(FileAccess::Truncates);
        let Some(given) = given.filter(|_| now.stamp.is_some() || is_own) else {
            // The command did not get this file, as with `--to`. `>` then replaces an earlier result without a backup, as
            // in a local loop. With `--delete`, the backup is made, because the input of that earlier result may be deleted.
            let is_earlier = owner.is_some_and(|owner| Some(owner.stamp) == now.stamp) && !command.deletes;
            return TargetState::unsent(if truncates && is_earlier {
                OverwriteBasis::Truncated
            } else {
                OverwriteBasis::Unseen
            });
        };
        match (self.content_of(given, path), &given.sent) {
            (content, Some(sent)) => TargetState { content, basis: OverwriteBasis::Seen(sent) },
            (LocalContent::Unsent | LocalContent::Stale, None) if truncates => {
                TargetState::unsent(OverwriteBasis::Truncated)
            }
            (content, None) => TargetState::unseen(content),
        }
    }

    /// Has the writer decide about a result, with the disk as it is now.
    pub(super) fn plan<'p>(&self, ComparedResult { target, mut arrival }: ComparedResult<'p>) -> PlannedResult<'p> {
        let mut record = FileRecord::compared(target.content, target.basis, self.is_earlier_result(&arrival.path));
        if self.is_edited_after_delivery(target, &arrival) {
            record = record.into_edited_after_delivery();
        } else if matches!(target.basis, OverwriteBasis::Seen(_)) && self.layout.appended.contains(&arrival.path) {
            record = record.into_log();
        }

        let plan = self.work.writer.plan(&mut arrival, &record);
        PlannedResult { plan, arrival }
    }

    /// The command may have had two copies of one local file, and have added lines to each. Once the first is written, the
    /// second only adds its lines. A second copy with the same content adds none: a command such as `cp` has written both.
    pub(super) fn keep_lines_of_other_name<'p>(&self, mut result: PlannedResult<'p>) -> PlannedResult<'p> {
        let FilePlan::Write(basis @ OverwriteBasis::Seen(_)) = result.plan else { return result };
        let arrival = &mut result.arrival;
        let is_written =
            self.given_at(&arrival.path).is_some_and(|given| given.before.stamp != ShortHash::stamp_at(&arrival.path));
        if !is_written || hash_of(&arrival.path).is_ok_and(|hash| hash == arrival.content.blob) {
            return result;
        }

        let is_earlier_result = false;
        let as_log = FileRecord::compared(LocalContent::Edited, basis, is_earlier_result).into_log();
        if matches!(self.work.writer.plan(arrival, &as_log), FilePlan::AppendNewLines) {
            result.plan = FilePlan::AppendNewLines;
        }
        result
    }

    /// Whether an earlier process has written this result, and the file has changed since.
    fn is_edited_after_delivery(&self, target: TargetState<'_>, arrival: &FetchedFile) -> bool {
        if !self.is_repeated || matches!(target.basis, OverwriteBasis::Appended) {
            return false;
        }

        let Some(owner) = self.owner(&arrival.path) else { return false };
        owner.content == ShortHash::of_blob(&arrival.content.blob)
            && ShortHash::stamp_at(&arrival.path).is_some_and(|now| now != owner.stamp)
    }
}
