//! The results of tasks.

use crate::command::result::{SKIPPED_LINK, SKIPPED_SPECIAL, SkipKind};

/// The kind of an entry of `files_skipped`. A result from before 0.6.0 says it only in words.
pub(crate) fn skip_kind(entry: &str) -> SkipKind {
    if entry.ends_with(SKIPPED_LINK) {
        SkipKind::Link
    } else if entry.ends_with(SKIPPED_SPECIAL) {
        SkipKind::Special
    } else {
        SkipKind::Lost
    }
}

/// Whether the field `name` of a result was shortened, given the result's `truncated` and `cut`. A result may have no
/// `cut`, and then either stream may be the shortened one.
pub fn is_cut(name: &str, truncated: bool, cut: &[String]) -> bool {
    match cut {
        [] => truncated && ["stdout", "stderr"].contains(&name),
        cut => cut.iter().any(|field| field == name),
    }
}
