//! Tells the user what would travel with a command, and what it will probably miss. The directories must be listed first.

use super::stager::{InputStager, StagedInput};
use crate::describe::guess::{InputNaming, named_files};
use crate::describe::input::{NamedInput, resolved};
use crate::describe::{CommandSpec, DataSpec};
use crate::stored::LocalSource;
use rc_node_base::units::show_size;
use rc_node_model::command::data_entry::{DataEntry, without_login};
use rc_node_model::command::local_view::{LOCAL_SOFTWARE, ViewRef};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task::privacy::PRIVATE_NAMES_VARIABLE;
use rc_node_tree::EntryKind;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The lines of `--dry-run` for a file of this length, or for a listed directory.
pub fn describe_input(flag: &str, name: &str, bytes: u64, listed: Option<&LocalSource>) -> String {
    let mut text = format!("  {flag}: {name} ({})\n", show_size(bytes));
    if let Some(LocalSource::Directory(tree)) = listed {
        let files = tree.entries().iter().filter(|entry| entry.kind != EntryKind::Directory);
        text.extend(files.map(|entry| format!("    {}\n", String::from_utf8_lossy(&entry.path))));
        for path in &tree.ignored {
            text += &format!("  left out: {}\n", path.strip_prefix(".").unwrap_or(path).display());
        }
    }
    text
}

/// The lines of `--dry-run` for a local input. A directory's files are shown only if its name is not yet in `known`, to
/// which the name is then added.
fn describe_once(flag: &str, input: &NamedInput, staged: &StagedInput, known: &mut BTreeSet<String>) -> String {
    let shows_files = staged.listed.is_some() && known.insert(input.name.clone());
    let listed = if shows_files { staged.listed.as_deref() } else { None };
    describe_input(flag, &input.name, staged.bytes, listed)
}

impl InputStager {
    /// The lines of `--dry-run` for all inputs, by their local paths.
    pub fn describe(&self) -> String {
        let mut text = String::new();
        for (key, staged) in &self.inputs {
            if let Some(path) = key.source.path() {
                text += &describe_input("in", &path.to_string_lossy(), staged.bytes, staged.listed.as_deref());
            }
        }
        text
    }
}

impl CommandSpec {
    /// The lines of `--dry-run` below the command. Directories are listed unless their names are in `known`.
    pub fn describe(&self, stager: &InputStager, known: &mut BTreeSet<String>) -> String {
        let mut text = String::new();
        for input in &self.ins {
            text += &describe_once("in", input, stager.staged(&self.key_of(input)), known);
        }
        for data in &self.data {
            text += &match data {
                DataSpec::Local(input) => describe_once("data", input, stager.whole(&input.source), known),
                DataSpec::Url(entry) => {
                    format!("  data: {} ({})\n", entry.path, entry.url.as_deref().unwrap_or_default())
                }
            };
        }

        let variables = Vec::from_iter(self.env.keys().filter(|name| *name != PRIVATE_NAMES_VARIABLE).cloned());
        let with = ViewRef::among(&self.with).map_or_else(|| self.with.clone(), |_| vec![LOCAL_SOFTWARE.to_owned()]);
        let lists = [
            ("cwd", self.cwd.as_slice()),
            ("env", &variables),
            ("secret", &self.secrets),
            ("with", &with),
            ("out", &self.outs),
        ];
        for (flag, values) in lists {
            text.extend(values.iter().map(|value| format!("  {flag}: {value}\n")));
        }
        text
    }

    /// Whether an input brings a file to this path in the work directory.
    fn brings(&self, stager: &InputStager, input: &NamedInput, path: &Path) -> bool {
        let Ok(below) = path.strip_prefix(resolved(Path::new(""), &input.name)) else { return false };
        stager.staged(&self.key_of(input)).listed.as_ref().is_none_or(|directory| directory.contains(below))
    }

    /// The local files that a payload's command names and does not get.
    pub fn unsent(&self, stager: &InputStager, payload: &CommandPayload<'_>) -> BTreeSet<PathBuf> {
        if self.folder.is_some() {
            return BTreeSet::new();
        }

        let mut unsent = named_files(payload, &self.here);
        unsent.retain(|path| {
            let on_device = self.here.join(path);
            !self.data.iter().any(|data| on_device.starts_with(data.name()))
                && !self.kept_dirs().any(|dir| on_device.starts_with(dir))
                && !self.ins.iter().any(|input| self.brings(stager, input, &on_device))
        });
        unsent
    }

    /// Notices about inputs that are not where the command looks for them, travel twice, or make an archive incomplete.
    pub fn doubts(&self, stager: &InputStager, naming: &InputNaming) -> Vec<String> {
        let data = || self.data.iter().filter_map(DataSpec::local);
        let all = || self.ins.iter().chain(data());
        let is_twice = |input: &NamedInput| all().filter(|other| other.typed == input.typed).count() > 1;

        let mut notices: Vec<_> = all().filter_map(|input| self.misplaced_notice(input, naming)).collect();
        notices.extend(all().find_map(|input| naming.place_notice(input, is_twice(input))));
        for dir in &self.ins {
            notices.extend(data().filter_map(|data| self.copy_notice(stager, dir, data)));
        }
        if naming.archives() {
            notices.extend(self.ins.iter().filter_map(|input| ignored_notice(stager.staged(&self.key_of(input)))));
            notices.extend(data().filter_map(|input| ignored_notice(stager.whole(&input.source))));
        }
        notices.extend(self.data.iter().filter_map(|data| split_notice(data, naming)));
        notices
    }

    /// The notice for an input that the command names by a local path which the device does not have.
    fn misplaced_notice(&self, input: &NamedInput, naming: &InputNaming) -> Option<String> {
        let path = input.source.path()?.to_str()?;
        let is_elsewhere = path.starts_with('/') || (path.starts_with("../") && !naming.may_climb);
        let is_missed = is_elsewhere && naming.mention(path).is_some() && self.redirected(path) == path;
        is_missed.then(|| format!("the device has no {path}; in the command, write {}", input.name))
    }

    /// The notice for a directory of `--in` that contains the file of a `--data` with another name. The file is then
    /// also copied for each task, which `--data` is meant to avoid.
    fn copy_notice(&self, stager: &InputStager, input: &NamedInput, data: &NamedInput) -> Option<String> {
        let dir = input.source.path()?;
        let data = data.source.path()?;
        let real_dir = dir.canonicalize().ok()?;
        let real_data = data.canonicalize().ok()?;
        let on_device = resolved(Path::new(""), &input.name).join(real_data.strip_prefix(&real_dir).ok()?);
        if real_data == real_dir || !self.brings(stager, input, &on_device) {
            return None;
        }

        let [dir, data, name] = [dir, data, &on_device].map(Path::display);
        Some(format!("--in {dir} copies {data} for each task; to avoid that, write --data {data}:{name}"))
    }
}

/// The notice for a directory whose ignored files would be missing from an archive.
fn ignored_notice(staged: &StagedInput) -> Option<String> {
    let LocalSource::Directory(tree) = staged.listed.as_deref()? else { return None };
    let first = tree.ignored.first()?.display();
    Some(format!("the command does not get ignored files, such as {first}; `!*` in a .rcignore sends them"))
}

/// The notice for `--data URL:NAME` if the supposed name may really be the end of the URL, as `rust` is in
/// `?q=lang:rust`.
fn split_notice(data: &DataSpec, naming: &InputNaming) -> Option<String> {
    let DataSpec::Url(DataEntry { url: Some(url), path, .. }) = data else { return None };
    let is_name = url.contains('#') || path.contains(['.', '/']) || naming.mention(path).is_some();
    (url.contains('?') && !is_name && DataEntry::of_url(url).path != *path).then(|| {
        format!("--data downloads {} as {path}; if :{path} belongs to the URL, add # at its end", without_login(url))
    })
}
