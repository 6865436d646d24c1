//! Finds the files that the line of `map` seems to use.

use super::{CommandTemplate, FileAccess, PathMention};
use crate::command::replacement::{FileNamePart, ReplacementString};
use rc_node_guess::shell::{ShellWord, WordPiece, WordRole};
use rc_node_guess::words::map_line::{
    PlaceUse, has_pattern, lists_here, may_list, may_refuse_overwriting, place_use, tests_computed_name,
};

type TemplateWord = ShellWord<ReplacementString>;

/// A word with the names filled in. If the shell computes a part of it, only the directory before that part remains.
fn known_path(word: &TemplateWord, names: &[Vec<u8>], number: u64) -> Vec<u8> {
    let mut path = Vec::new();
    for piece in &word.pieces {
        match piece {
            WordPiece::Text(text) => path.extend_from_slice(text.as_bytes()),
            WordPiece::Placeholder(string) => path.extend(string.value(0, names, number).unwrap_or_default()),
            WordPiece::Computed => {
                path.truncate(path.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1));
                break;
            }
        }
    }
    path
}

impl CommandTemplate {
    /// Whether the user expects results at `place` on this device. `place` is `~/NAME`, `/tmp/NAME` or `/dev/shm`,
    /// where the command has left a file on its device. Returns `Some(false)` if that seems to be a temporary file, and
    /// `None` if the line does not name the place. `is_own` says that `NAME` is derived from the name of the command's
    /// input file.
    pub fn means_local(&self, place: &str, is_own: bool) -> Option<bool> {
        match place_use(&self.line, place) {
            PlaceUse::Unnamed => None,
            PlaceUse::Once { is_per_file } => {
                Some(is_own || is_per_file || place.starts_with('~') || std::path::Path::new(place).is_dir())
            }
            PlaceUse::Temporary => Some(false),
        }
    }

    /// The words that may be paths in the command [for a group](Self::for_group) with these names. The value in
    /// `--option=VALUE` counts as a further word. Of a word with a part that the shell computes, only the directory
    /// before that part counts.
    pub fn mentions(&self, names: &[Vec<u8>], number: u64) -> Vec<PathMention> {
        let mut all = Vec::new();
        for (at, word) in self.line.words.iter().enumerate() {
            let path = known_path(word, names, number);
            let access = match word.role {
                WordRole::Program if lists_here(&self.line, word) => {
                    all.push(PathMention {
                        path: b".".to_vec(),
                        access: FileAccess::Any,
                        file: None,
                        is_common: true,
                        may_list: true,
                    });
                    continue;
                }
                // A program without a slash is looked up on the `PATH`, so it names no file here.
                WordRole::Program | WordRole::Keyword if !path.contains(&b'/') => continue,
                // If `>` may fail because the file exists, the old file matters, and the access is `Any`.
                WordRole::Truncated if !may_refuse_overwriting(&self.line) => FileAccess::Truncates,
                WordRole::Appended => FileAccess::Appends,
                _ => FileAccess::Any,
            };

            let is_common = !word.has_placeholder();
            let file = word.pieces.iter().find_map(|piece| match piece {
                WordPiece::Placeholder(string) if string.part != FileNamePart::Number => string.index(0, names.len()),
                _ => None,
            });

            if let Some(equals) = path.iter().position(|byte| *byte == b'=')
                && access == FileAccess::Any
            {
                all.push(PathMention { path: path[equals + 1..].to_vec(), access, file, is_common, may_list: false });
            }

            all.push(PathMention { path, access, file, is_common, may_list: may_list(&self.line, at) });
        }

        all.retain(|mention| !mention.path.is_empty());
        all
    }

    /// Notices about parts of the command that may look for files which are not sent.
    pub fn doubts(&self) -> Vec<String> {
        let mut all = Vec::new();
        if has_pattern(&self.line) {
            all.push(
                "patterns with *, ? or [] match only files that go along, and those that the command writes".to_owned(),
            );
        }

        if tests_computed_name(&self.line) {
            all.push("the command tests a file whose name it computes; only files that it names go along".to_owned());
        }
        all
    }
}
