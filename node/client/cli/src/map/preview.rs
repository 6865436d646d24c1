//! `--dry-run` of `map` and `watch`: shows each command with the files that would go along. Needs no node.

use super::names::{ListedWork, NameSource};
use crate::describe::command_files::print_preview;
use crate::error::{CliError, ExitKind};
use crate::session::NodePaths;
use crate::stored::LocalSource;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::prepare::describe_input;
use rc_node_map::groups::NameGroup;
use rc_node_map::layout::JobLayout;
use rc_node_map::subject::CommandSubject;
use rc_node_map::work::FileCommand;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;

/// Prints the commands for these files.
pub(super) async fn print(paths: &NodePaths, command: &FileCommand, mut names: NameSource) -> Result<u8, CliError> {
    command.differences.iter().for_each(|(_, text)| paths.user.notice(&format!("rc-node: {text}")));

    let mut group = NameGroup::default();
    let mut known = BTreeSet::new();
    let mut report = super::MapReport::new(false);
    let mut number = 0;
    let mut show = |files: Vec<OsString>| {
        number += 1;
        print_preview(&describe(paths, command, number, &files, &mut known)?)
    };
    while let Some(listed) = names.next().await? {
        match listed {
            ListedWork::Named(name) | ListedWork::Found(name) => {
                group.push(name, &command.template, &command.here).map(&mut show).transpose()?;
            }
            ListedWork::Block(name, block) => {
                show(Vec::new())?;
                print_preview(&describe_input(
                    "stdin",
                    &name.to_string_lossy(),
                    CommandSubject::Block(block).bytes(),
                    None,
                ))?;
            }
            ListedWork::Again(_, files) => _ = show(files)?,
            ListedWork::Omitted(omission, notice) => report.omit(omission, notice),
            ListedWork::Failed(..) | ListedWork::Sent(_) => {}
        }
    }
    report.end_notices();
    group.take().map_or(Ok(ExitKind::Ok.code()), show)
}

/// The text for one command. The directories in `known` were listed for an earlier one.
fn describe(
    paths: &NodePaths,
    command: &FileCommand,
    number: u64,
    files: &[OsString],
    known: &mut BTreeSet<PathBuf>,
) -> Result<String, CliError> {
    let typed = &files[..files.len().min(command.template.group_size())];
    let template = command.values.sort(typed, |_| false).template(&command.template);
    let layout = JobLayout::new(&command.here, typed, number, &template, &command.file_flags);
    let layout = layout.map_err(|error| CliError::file("read", rc_node_map::shown(files), &error))?;
    let mut text = format!("{}\n", command.template.for_group(layout.words.len()).shown(&layout.words, number));

    if let (Some(_), Some(file)) = (&command.mirror, layout.files().next()) {
        text += &format!(
            "  results beside it: in {}\n",
            layout.shown(command.target(&layout, file).parent().unwrap_or(file)).display()
        );
    }
    for named in layout.named.iter().filter(|named| named.access == FileAccess::Any && !layout.is_data(&named.path)) {
        let name = layout.shown(&named.path).display().to_string();
        match named.source.as_ref().unwrap_or(&named.path).metadata() {
            Ok(metadata) if metadata.is_file() => text += &describe_input("in", &name, metadata.len(), None),
            Err(_) if named.source.is_some() => text += &format!("  missing: {name}\n"),
            _ => {}
        }
    }
    for (flag, input) in
        layout.trees.iter().map(|tree| ("in", tree)).chain(layout.data.iter().map(|data| ("data", data)))
    {
        let name = layout.shown(&input.place).display().to_string();
        if known.insert(input.place.clone()) {
            let source =
                LocalSource::open(paths, &layout.shown(&input.source), command.options, input.selection.clone())?;
            text += &describe_input(flag, &name, source.bytes(), Some(&source));
        } else {
            text += &format!("  {flag}: {name}\n");
        }
    }

    let is_sent = |dir: &&PathBuf| layout.is_data(dir) || layout.trees.iter().any(|tree| dir.starts_with(&tree.place));
    let partial = layout.incomplete_directories().filter(|dir| !is_sent(dir));
    text.extend(partial.map(|dir| format!("  left out: the other files in {}\n", layout.shown(dir).display())));
    text.extend(layout.downloads().into_iter().filter_map(|entry| entry.url).map(|url| format!("  data: {url}\n")));
    Ok(text + &command.spec.describe(&command.stager, &mut BTreeSet::new()))
}
