//! The words that all actions of `undo` share.

use crate::error::CliError;
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::NodePaths;
use crate::width::shown_lines;
use rc_node_base::units::show_duration;
use rc_node_undo::StoredRun;
use rc_scheduler::shell_word;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Most characters of a run's command line that are shown.
const LINE_CHARS_MAX: usize = 80;
/// Most files that a notice names.
const NAMED_MAX: usize = 5;

/// One call of `undo`.
pub(super) struct UndoCall<'a> {
    pub(super) paths: &'a NodePaths,
    /// The current directory, without links.
    pub(super) here: PathBuf,
    pub(super) is_dry_run: bool,
}

impl UndoCall<'_> {
    pub(super) fn notice(&self, text: &str) {
        self.paths.user.notice(&shown_lines(&format!("rc-node: {text}")));
    }

    pub(super) fn shown(&self, path: &Path) -> String {
        path.strip_prefix(&self.here).unwrap_or(path).display().to_string()
    }

    /// The words for an action: "restored", or "would restore".
    pub(super) fn verb(&self, infinitive: &str, past: &str) -> String {
        if self.is_dry_run { format!("would {infinitive}") } else { past.to_owned() }
    }
}

pub(super) const WAITING_NOTICE: &str = "rc-node: waiting for another rc-node that writes results";

pub(super) fn print(text: &str) -> Result<(), CliError> {
    FormatPrinter::stdout(OutputFormat::Table).prose(&shown_lines(text), 2)
}

/// A run's command line and age.
pub(super) fn described(run: &StoredRun) -> String {
    format!("{} ({} ago)", command_line(run), age(run))
}

pub(super) fn age(run: &StoredRun) -> String {
    show_duration(Duration::from_secs(run.changed_at.elapsed().unwrap_or(run.age).as_secs().max(1)))
}

pub(super) fn command_line(run: &StoredRun) -> String {
    let mut line = Vec::from_iter(run.header.words.iter().map(|word| shell_word(word))).join(" ").replace('\n', " ");
    if let Some((end, _)) = line.char_indices().nth(LINE_CHARS_MAX) {
        line.replace_range(end.., "…");
    }
    if run.header.is_undo { format!("the undo of {line}") } else { line }
}

/// The first of these items, and the number of the others.
pub(super) fn first_few(mut items: Vec<String>) -> Vec<String> {
    if items.len() > NAMED_MAX {
        let more = items.split_off(NAMED_MAX).len();
        items.push(format!("and {more} more"));
    }
    items
}

/// Says where the originals were that have moved with their folder.
pub(super) fn unreachable_originals(run: &StoredRun) -> impl Iterator<Item = String> {
    run.unreachable_dirs().into_iter().map(|dir| {
        let advice = "if that has moved, repeat this command in the directory at its new place";
        format!("originals were kept in {}; {advice}", dir.display())
    })
}
