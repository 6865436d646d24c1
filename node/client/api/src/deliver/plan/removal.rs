//! Decides what becomes of a path that a command has removed from its copy of the folder.

use crate::ClientPolicy;
use std::path::Path;

/// A client's record of what was sent at a removed path.
#[derive(Clone, Copy, Debug)]
pub struct RemovalRecord<'a> {
    /// The hash of the file or the link.
    pub sent: Option<&'a str>,
    /// The command may have had a directory at this path.
    pub is_directory: bool,
    /// The client knows that the file has changed since it was sent, whatever its hash is.
    pub has_changed: bool,
}

/// The kind of the local file at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::deliver) enum PathKind {
    Nothing,
    Directory,
    Link,
    File,
    /// A pipe, a socket or a device.
    Special,
}

/// The facts about a removed path and its command.
#[derive(Clone, Copy, Debug)]
pub(in crate::deliver) struct RemovalFacts {
    pub(in crate::deliver) here: PathKind,
    pub(in crate::deliver) is_in_cache: bool,
    /// The user wants backups, or some results of the command are not on the disk.
    pub(in crate::deliver) needs_backup: bool,
}

/// The reason for which a removed path stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RemovalRefusal {
    /// The client does not know which version was sent.
    Unknown,
    /// It is no longer the version that was sent.
    Changed,
    /// It is a directory that is not empty.
    UnseenFiles,
    /// The user has made a directory in the place of the file.
    NowDirectory,
}

impl RemovalRefusal {
    /// Whether this refusal makes the command fail. Files or directories that the user has added never do.
    pub const fn fails(self, policy: ClientPolicy) -> bool {
        policy.fails_for_refused_removal && !matches!(self, Self::UnseenFiles | Self::NowDirectory)
    }

    /// The notice for the user.
    pub fn notice(self, path: &Path) -> String {
        let why = match self {
            Self::Unknown => "the version that was sent is not known",
            Self::Changed => "it was changed after it was sent",
            Self::UnseenFiles => "it has files that the command has not seen",
            Self::NowDirectory => "it is a directory now",
        };
        format!("the command has removed {}, which stays here: {why}", path.display())
    }
}

/// The decision about a removed path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::deliver) enum RemovalPlan {
    Nothing,
    /// Remove it if it is empty.
    RemoveDirectory,
    Delete,
    /// Move it among the backups.
    KeepAside,
    Refuse(RemovalRefusal),
}

/// Decides about one removed path. `has_hash` compares the local file with a hash.
pub(in crate::deliver) fn plan_removal<E>(
    record: RemovalRecord<'_>,
    facts: RemovalFacts,
    has_hash: impl FnOnce(&str) -> Result<bool, E>,
) -> Result<RemovalPlan, E> {
    let is_as_sent = match (facts.here, record.sent) {
        (PathKind::Nothing, _) => return Ok(RemovalPlan::Nothing),
        (PathKind::Directory, _) | (PathKind::Link, None) if record.is_directory => {
            return Ok(RemovalPlan::RemoveDirectory);
        }
        (_, None) => return Ok(RemovalPlan::Refuse(RemovalRefusal::Unknown)),
        // A link was sent as the content of its target. That may be gone by now, so a link counts as unchanged.
        (PathKind::Link, Some(_)) => true,
        (PathKind::File, Some(hash)) => !record.has_changed && has_hash(hash)?,
        (PathKind::Directory, Some(_)) => return Ok(RemovalPlan::Refuse(RemovalRefusal::NowDirectory)),
        (PathKind::Special, Some(_)) => false,
    };

    // A file in a cache needs no backup, and no notice if it stays.
    Ok(match (is_as_sent, facts.is_in_cache) {
        (true, false) if facts.needs_backup => RemovalPlan::KeepAside,
        (true, _) => RemovalPlan::Delete,
        (false, true) => RemovalPlan::Nothing,
        (false, false) => RemovalPlan::Refuse(RemovalRefusal::Changed),
    })
}
