//! Tells the user what would travel with a command, and what it will probably miss. The directories are listed by then.

use super::stager::{InputStager, StagedInput};
use crate::describe::guess::{InputNaming, named_files};
use crate::describe::input::{NamedInput, resolved};
use crate::describe::{CommandSpec, DataSpec};
use crate::stored::LocalSource;
use rc_node_base::units::show_size;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::data_entry::{DataEntry, without_login};
use rc_node_model::privacy::PRIVATE_NAMES_VARIABLE;
use rc_node_tree::EntryKind;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The lines of `--dry-run` for a file of this length, or for a listed directory.
pub fn describe_input(flag: &str, name: &str, bytes: u64, listed: Option<&LocalSource>) -> String {
    let mut text = format!("  {flag}: {name} ({})\n", show_size(bytes));
    if let Some(LocalSource::Directory(tree)) = listed {
        let files = tree.entries().iter().filter(|entry| entry.kind != EntryKind::Directory);
        text.extend(files.map(|entry| format!("    {}\n", String::from_utf8_lossy(&entry.path))));
        text.extend(
            tree.ignored
                .iter()
                .map(|path| format!("  left out: {}\n", path.strip_prefix(".").unwrap_or(path).display())),
        );
    }
    text
}

impl InputStager {
    /// The lines of `--dry-run` for all inputs, by their paths here.
    pub fn describe(&self) -> String {
        let paths =
            self.inputs.iter().filter_map(|((source, _), staged)| Some((source.path()?.to_string_lossy(), staged)));
        paths.map(|(path, staged)| describe_input("in", &path, staged.bytes, staged.listed.as_deref())).collect()
    }
}

impl CommandSpec {
    /// The lines of `--dry-run` below the command. Directories are listed unless their names are in `known`.
    pub fn describe(&self, stager: &InputStager, known: &mut BTreeSet<String>) -> String {
        let mut local = |flag, input: &NamedInput, staged: &StagedInput| {
            let listed = staged.listed.as_deref().filter(|_| known.insert(input.name.clone()));
            describe_input(flag, &input.name, staged.bytes, listed)
        };
        let mut text: String =
            self.ins.iter().map(|input| local("in", input, stager.staged(&self.key_of(input)))).collect();
        text.extend(self.data.iter().map(|data| match data {
            DataSpec::Local(input) => local("data", input, stager.whole(&input.source)),
            DataSpec::Url(entry) => format!("  data: {} ({})\n", entry.path, entry.url.as_deref().unwrap_or_default()),
        }));

        let variables = Vec::from_iter(self.env.keys().filter(|name| *name != PRIVATE_NAMES_VARIABLE).cloned());
        let lists = [
            ("cwd", self.cwd.as_slice()),
            ("env", &variables),
            ("secret", &self.secrets),
            ("with", &self.with),
            ("out", &self.outs),
        ];
        text.extend(
            lists.iter().flat_map(|(flag, values)| values.iter().map(move |value| format!("  {flag}: {value}\n"))),
        );
        text
    }

    /// Whether an input brings a file to this path in the work directory.
    fn brings(&self, stager: &InputStager, input: &NamedInput, path: &Path) -> bool {
        let Ok(below) = path.strip_prefix(resolved(Path::new(""), &input.name)) else { return false };
        stager.staged(&self.key_of(input)).listed.as_ref().is_none_or(|directory| directory.contains(below))
    }

    /// The files here that a payload's command names and does not get.
    pub fn unsent(&self, stager: &InputStager, payload: &CommandPayload<'_>) -> BTreeSet<PathBuf> {
        if self.folder.is_some() {
            return BTreeSet::new();
        }
        let mut unsent = named_files(payload, &self.here);
        unsent.retain(|path| {
            let there = self.here.join(path);
            !self.data.iter().any(|data| there.starts_with(data.name()))
                && !self.kept_dirs().any(|dir| there.starts_with(dir))
                && !self.ins.iter().any(|input| self.brings(stager, input, &there))
        });
        unsent
    }

    /// Notices about inputs that are not where the command looks for them, travel twice, or make an archive incomplete.
    pub fn doubts(&self, stager: &InputStager, naming: &InputNaming) -> Vec<String> {
        let data = || self.data.iter().filter_map(DataSpec::local);
        let misplaced = self.ins.iter().chain(data()).filter_map(|input| {
            let path = input.source.path()?.to_str()?;
            let is_elsewhere = path.starts_with('/') || path.starts_with("../") && !naming.may_climb;
            (is_elsewhere && naming.mention(path).is_some() && self.redirected(path) == path)
                .then(|| format!("the device has no {path}; in the command, write {}", input.name))
        });

        let copied = self.ins.iter().flat_map(|dir| data().filter_map(|data| self.copy_notice(stager, dir, data)));
        let staged = self
            .ins
            .iter()
            .map(|input| stager.staged(&self.key_of(input)))
            .chain(data().map(|input| stager.whole(&input.source)));

        let ignored = staged.filter(|_| naming.archives()).filter_map(|staged| {
            let LocalSource::Directory(tree) = staged.listed.as_deref()? else { return None };
            let first = tree.ignored.first()?.display();
            Some(format!("the command does not get ignored files, such as {first}; `!*` in a .rcignore sends them"))
        });

        let split = self.data.iter().filter_map(|data| split_notice(data, naming));
        let all = || self.ins.iter().chain(data());
        let is_twice = |input: &NamedInput| all().filter(|other| other.typed == input.typed).count() > 1;
        let guessed = all().find_map(|input| naming.place_notice(input, is_twice(input)));
        misplaced.chain(guessed).chain(copied).chain(ignored).chain(split).collect()
    }

    /// The notice for a directory that has `data` under another name, and so copies it for each task.
    fn copy_notice(&self, stager: &InputStager, input: &NamedInput, data: &NamedInput) -> Option<String> {
        let [dir, data] = [input.source.path()?, data.source.path()?];
        let [top, real] = [dir.canonicalize().ok()?, data.canonicalize().ok()?];
        let there = resolved(Path::new(""), &input.name).join(real.strip_prefix(&top).ok()?);

        let [dir, data, name] = [dir, data, &there].map(Path::display);
        let text = format!("--in {dir} copies {data} for each task; to avoid that, write --data {data}:{name}");
        (real != top && self.brings(stager, input, &there)).then_some(text)
    }
}

/// The notice for a name that may be the end of its URL, as in `?q=lang:rust`.
fn split_notice(data: &DataSpec, naming: &InputNaming) -> Option<String> {
    let DataSpec::Url(DataEntry { url: Some(url), path, .. }) = data else { return None };
    let is_name = url.contains('#') || path.contains(['.', '/']) || naming.mention(path).is_some();
    (url.contains('?') && !is_name && DataEntry::of_url(url).path != *path).then(|| {
        format!("--data downloads {} as {path}; if :{path} belongs to the URL, add # at its end", without_login(url))
    })
}
