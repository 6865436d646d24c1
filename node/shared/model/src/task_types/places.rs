//! Reads the absolute paths at which a command wants its data, its secrets or a granted directory, as in
//! `./app.conf:/etc/app.conf`. Only the device knows whether such a path is free.

use super::command::relative_path;
use crate::command::payload::CommandPayload;
use std::path::{Path, PathBuf};

/// Reads an absolute path without `..`; `None` for any other text, and for the root.
pub fn absolute_path(text: &str) -> Option<PathBuf> {
    let below = text.strip_prefix('/')?.trim_end_matches('/');
    relative_path(below).map(|_| format!("/{below}").into())
}

/// Splits an entry `SOURCE:/path` of `allowed_paths`. Any other entry is all source, also `C:/Users`.
pub fn split_granted(entry: &Path) -> (&Path, Option<&Path>) {
    match entry.to_str().filter(|text| text.starts_with('/')).and_then(|text| Some(text.split_at(text.rfind(":/")?))) {
        Some((source, place)) => (source.as_ref(), Some(place[1..].as_ref())),
        None => (entry, None),
    }
}

/// Whether the data or the secrets of a command have such a path.
pub(crate) fn are_named(payload: &CommandPayload<'_>) -> bool {
    let data = payload.data.clone().read().unwrap_or_default();
    let secrets = payload.secrets.clone().read().unwrap_or_default();
    let files = secrets.iter().filter_map(|entry| Some(entry.split_once(':')?.1));
    data.iter().map(|entry| &*entry.path).chain(files).any(|path| path.starts_with('/'))
}

#[test]
fn a_drive_of_windows_is_no_source() {
    assert_eq!(split_granted("/srv/films:/media".as_ref()), ("/srv/films".as_ref(), Some("/media".as_ref())));
    assert_eq!(split_granted("C:/Users/me".as_ref()), ("C:/Users/me".as_ref(), None));
}
