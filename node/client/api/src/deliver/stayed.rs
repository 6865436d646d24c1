//! Gives hints for a failed command whose output names a local file that was not sent with it.

use crate::describe::input::resolved;
use crate::describe::software_lists::find_program;
use crate::prepare::InputStager;
use crate::stored::LocalSource;
use crate::system::path_bytes;
use rc_node_base::file_details::is_system_path;
use rc_node_guess::errors::missing_program::unfound_by_other_programs;
use rc_node_guess::errors::paths::{fields_of, missing_absolute_path, words_of};
use rc_node_model::command::software_request::{CALL_BY_NAME_ADVICE, VIRTUAL_ENVIRONMENT_ADVICE};
use rc_scheduler::shell_word;
use std::path::{Path, PathBuf};

/// The length of the output's end that is looked at.
pub const COMPARED_BYTES: usize = 4096;
/// The home directory of a command at sandbox level 2.
const TASK_HOME: &str = "/rc-node/home";

/// The flags of a command that a hint must not advise again.
#[derive(Clone, Copy, Debug)]
pub struct GivenFlags {
    /// `--here`.
    pub has_folder: bool,
    /// `--with` or `--project`.
    pub has_software: bool,
}

/// The existing local path, relative to the current directory, that a name in the output stands for.
fn local_path(name: &str, current: &Path) -> Option<PathBuf> {
    let path = resolved(Path::new(""), name.trim().trim_end_matches('.'));
    let path = path.strip_prefix(current).unwrap_or(&path);
    let is_named = |path: &&Path| path.file_name().is_some() && path.exists();

    if path.is_relative() {
        // Also try a capital first letter: `make` reports a missing `makefile` for `Makefile`.
        let (first, rest) = path.to_str()?.split_at_checked(1)?;
        return [path, Path::new(&(first.to_uppercase() + rest))].into_iter().find(is_named).map(Path::to_owned);
    }

    if path.exists() || is_system_path(path) {
        return None;
    }
    // The name may begin with the work directory on the device. Take the longest end of the name that exists locally.
    let suffixes = path.ancestors().filter_map(|above| path.strip_prefix(above).ok());
    suffixes.filter(is_named).last().map(Path::to_owned)
}

/// The local paths that a line names. A plain word without a slash is never taken for a directory.
fn named_in(line: &str, current: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fields_of(line).filter_map(|field| local_path(field, current)).collect();
    for word in words_of(line) {
        paths.extend(local_path(word, current).filter(|path| word.contains('/') || path.is_file()));
    }
    paths
}

/// The name of a program that the user's shell has, and that `make` or Python has not found on the device. The device
/// itself recognises the messages of shells and `env`, so those are skipped.
pub fn unfound_program(output: &str) -> Option<&str> {
    unfound_by_other_programs(output).find(|name| find_program(name).is_some())
}

impl GivenFlags {
    /// The advice for a program in a local virtual environment.
    pub const fn environment_advice(self) -> &'static str {
        match self.has_software {
            true => CALL_BY_NAME_ADVICE,
            false => VIRTUAL_ENVIRONMENT_ADVICE,
        }
    }

    /// The hint for a line of the output that reports a missing file at an absolute path. `--here` and `--in` cannot
    /// put a file there, so the hint advises `--data` or `--env`.
    fn place_hint(self, line: &str, current: &Path, is_known: impl Fn(&Path) -> bool) -> Option<String> {
        let missed = missing_absolute_path(line)?;
        let word = |path: &Path| shell_word(&path.to_string_lossy()).to_string();

        // `file` is the local file that the command probably means, and `flags` would let the command find that file.
        let (file, flags) = if let Ok(below) = missed.strip_prefix(TASK_HOME) {
            let home = std::env::home_dir()?;
            let file = home.join(below);
            let flags = if !self.has_folder {
                format!("--data {}:{}", word(&file), word(below))
            } else if is_known(&file) {
                format!("--env HOME={}", word(&home))
            } else {
                format!("--data {} --env HOME={}", word(&file), word(&home))
            };
            (file, flags)
        } else if missed.starts_with("/etc") && !missed.exists() {
            let file = Path::new(".").join(missed.file_name()?);
            let flags = format!("--data {}:{}", word(&file), word(missed));
            (file, flags)
        } else if is_system_path(missed) || is_known(missed) {
            return None;
        } else {
            (missed.to_owned(), format!("--data {}", word(missed)))
        };

        // Two cases need no hint here: `hint` covers the files below the current directory, and the device itself
        // reports a missing program, which is in a directory `bin`.
        let is_elsewhere = !file.starts_with(current) && !file.parent().is_some_and(|dir| dir.ends_with("bin"));
        (is_elsewhere && file.is_file())
            .then(|| format!("the command has not found {}; to put your file there, add {flags}", word(missed)))
    }

    /// The hint for the last local file that this output names and that was not sent. `is_known` recognises the inputs
    /// and the results by their paths from the current directory.
    pub(super) fn hint(self, output: &[u8], is_known: impl Fn(&Path) -> bool) -> Option<String> {
        let current = std::env::current_dir().ok()?;
        let text = String::from_utf8_lossy(&output[output.len().saturating_sub(COMPARED_BYTES)..]);
        if let Some(hint) = text.lines().rev().find_map(|line| self.place_hint(line, &current, &is_known)) {
            return Some(hint);
        }

        let path = text.lines().rev().flat_map(|line| named_in(line, &current)).find(|path| !is_known(path))?;
        let name = shell_word(&path.to_string_lossy()).to_string();
        // `--here` leaves out the directories that are marked as caches, so only `--in` can send their files.
        let is_in_cache = path.ancestors().any(rc_node_tree::marks_itself);
        let advice = if path.ancestors().any(|above| above.join("pyvenv.cfg").is_file()) {
            self.environment_advice().to_owned()
        } else if self.has_folder || is_in_cache || path.starts_with("..") {
            format!("to send it, add --in {name}")
        } else {
            format!("add --here to send this directory, or only --in {name}")
        };
        Some(format!("the output names {name}, which has stayed on this device; {advice}"))
    }
}

/// The hint about these paths that `--in` has left out, for a command that has failed.
pub(super) fn ignored_hint<'a>(ignored: impl Iterator<Item = &'a PathBuf>) -> Option<String> {
    let current = std::env::current_dir().ok()?;
    let ignored = ignored.filter(|path| !path.ends_with(".git") && !path.ends_with("__pycache__"));
    let name = |path: &PathBuf| path_bytes(path.strip_prefix(".").or(path.strip_prefix(&current)).unwrap_or(path));
    let list = crate::prepare::first_of("--in has left out ignored files", &Vec::from_iter(ignored.map(name)));
    // `first_of` returns a clause that begins with `; `, or an empty string if nothing was left out.
    Some(format!("{}; to send one, name it with another --in", list.strip_prefix("; ")?))
}

impl InputStager {
    /// The files that the directories of `--in` have left out. The files that `--here` leaves out are reported
    /// at the start instead.
    pub fn ignored(&self) -> Vec<&PathBuf> {
        // Only the folder of `--here` has an origin.
        let dirs = self.inputs.values().filter(|staged| staged.origin.path.as_os_str().is_empty());
        let ignored = dirs.flat_map(|staged| match staged.listed.as_deref() {
            Some(LocalSource::Directory(tree)) => &tree.ignored[..],
            _ => &[],
        });
        ignored.filter(|path| !self.sends(path)).collect()
    }

    /// Whether a local path is sent, under any name. A directory counts as sent if any file in it is.
    pub fn sends(&self, path: &Path) -> bool {
        let current = std::env::current_dir().unwrap_or_default();
        let absolute = |path: &Path| resolved(&current, &path.to_string_lossy());
        let path = absolute(path);

        self.inputs.iter().any(|(key, staged)| {
            let Some(source) = key.source.path().map(absolute) else { return false };
            // A single file has no listing.
            let is_listed = |below| staged.listed.as_ref().is_none_or(|directory| directory.contains(below));
            source.starts_with(&path) || path.strip_prefix(&source).is_ok_and(is_listed)
        })
    }
}
