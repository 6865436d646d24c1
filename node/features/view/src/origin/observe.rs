//! Answers questions from the disk as it is now. Knows neither the record nor the user.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::access::{AccessRules, PathAccess};
use super::disk::OriginDir;
use crate::facts::{DirEntry, DirListing, EntryKind};

/// The outcome of a look at a path.
#[derive(Debug, PartialEq)]
pub(super) enum Observed<T> {
    Found(T),
    Absent,
    /// It exists, and the user has to agree. `grant` is the path to ask for, if there is a fitting one.
    Private {
        grant: Option<PathBuf>,
    },
}

/// A listing, with the last time at which a name in its directory has changed. That is 0 for a private directory.
pub(super) type DatedListing = (DirListing, i64);

/// Lists the entries of a directory that need no question. `None` if commands cannot see the directory.
pub(super) fn listing(rules: &AccessRules, path: &Path) -> io::Result<Option<DatedListing>> {
    let dir = OriginDir::open(path)?;
    let access = rules.access(path, dir.is_public());
    let ways = rules.ways_from(path);
    if access == PathAccess::Hidden && ways.is_empty() {
        return Ok(None);
    }

    let names = match access {
        PathAccess::Offered => dir.names().or_else(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => Ok(Vec::new()),
            _ => Err(error),
        })?,
        PathAccess::Private | PathAccess::Hidden => ways.clone(),
    };

    let mut listing = DirListing { is_partial: access == PathAccess::Private, ..DirListing::default() };
    for name in names {
        let Some(entry) = dir.entry(&name) else { continue };
        let bytes = name.as_bytes().to_vec().into();
        match rules.access(&path.join(&name), dir.has_public(&entry)) {
            PathAccess::Offered => listing.entries.push((bytes, entry)),
            _ if ways.contains(&name) => listing.entries.extend(passage(entry).map(|entry| (bytes, entry))),
            PathAccess::Private => listing.private_names.push(bytes),
            PathAccess::Hidden => {}
        }
    }
    Ok(Some((listing, if access == PathAccess::Offered { dir.entry.changed_ns } else { 0 })))
}

/// Commands may pass through private directories and links. Otherwise the user would be asked for `~/.config` whenever a
/// program looks for settings that do not exist.
fn passage(entry: DirEntry) -> Option<DirEntry> {
    match entry.kind {
        EntryKind::File => None,
        EntryKind::Dir => Some(DirEntry::PASSAGE),
        EntryKind::Link(_) => Some(DirEntry { kind: entry.kind, bytes: entry.bytes, ..DirEntry::PASSAGE }),
    }
}

/// Looks for one entry.
pub(super) fn name(rules: &AccessRules, parent: &Path, name: &OsStr) -> Observed<DirEntry> {
    let Ok(dir) = OriginDir::open(parent) else { return Observed::Absent };
    let Some(entry) = dir.entry(name) else { return Observed::Absent };

    let path = parent.join(name);
    match rules.access(&path, dir.has_public(&entry)) {
        PathAccess::Offered => Observed::Found(entry),
        PathAccess::Hidden => Observed::Absent,
        PathAccess::Private => match passage(entry) {
            Some(entry) => Observed::Found(entry),
            None if !dir.may_read(name) => Observed::Absent,
            None => Observed::Private { grant: Some(rules.grant_for(parent).unwrap_or(path)) },
        },
    }
}

/// Lists a whole directory, which needs the user's consent if it has private entries.
pub(super) fn browse(rules: &AccessRules, path: &Path) -> io::Result<Observed<DatedListing>> {
    let Some((listing, changed_ns)) = listing(rules, path)? else { return Ok(Observed::Absent) };
    if listing.is_partial && !rules.is_above_users(path) {
        let is_private = |name: &OsStr| rules.access(&path.join(name), false) == PathAccess::Private;
        let names = OriginDir::open(path)?.names().unwrap_or_default();
        if names.iter().any(|name| listing.entry(name).is_none() && is_private(name)) {
            return Ok(Observed::Private { grant: rules.grant_for(path) });
        }
    }
    Ok(Observed::Found((listing, changed_ns)))
}
