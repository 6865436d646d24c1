//! Files, input and variables that go with the commands of a batch. The flags may contain replacement strings, so that
//! each command gets its own.

use super::values::CommandValues;
use crate::args::CommandFlags;
use crate::error::CliError;
use crate::files::{LocalInputs, as_data, path_and_name, patterns, set_files, variable, without_data};
use crate::key_values::texts;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::data_entry::DataEntry;
use rc_node_tree::TreeSelection;
use std::ffi::OsStr;
use std::path::Path;

/// Adds what the flags mean for one command to its payload.
pub(super) fn apply(
    files: &mut LocalInputs,
    flags: &CommandFlags,
    values: &CommandValues<'_>,
    payload: &mut CommandPayload<'_>,
) -> Result<(), CliError> {
    let text = |flag: &OsStr| values.text(&flag.to_string_lossy());
    if let Some(flag) = &flags.stdin {
        let path = text(flag);
        if Path::new(&path).is_dir() {
            return Err(CliError::usage(format!("--stdin {path}: it is a directory"), "send it with --in"));
        }
        payload.stdin_blob.set(files.sent(Path::new(&path), String::new(), TreeSelection::Data)?.blob);
    }
    if !flags.env.is_empty() {
        let env: Vec<_> = flags.env.iter().map(|text| variable(text)).collect::<Result<_, _>>()?;
        let env: Vec<_> = env.iter().map(|text| values.text(text)).collect();
        payload.set_env(texts("--env", &env)?);
    }
    payload.with = Some(flags.with.clone()).filter(|with| !with.is_empty()).into();
    if let Some((dir, every)) = flags.checkpoint() {
        (payload.checkpoint, payload.checkpoint_every) = (Some(values.text(&dir)).into(), every.into());
    }
    payload.secrets = Some(flags.secrets.clone()).filter(|secrets| !secrets.is_empty()).into();
    if let Some(flag) = flags.ins.iter().chain(&flags.data).find(|flag| text(flag).is_empty()) {
        return Err(CliError::usage(format!("{} names no file, because it is empty", flag.display()), "name a file"));
    }
    let (mut ins, mut data) = (Vec::new(), Vec::new());
    for word in flags.data.iter().map(|flag| text(flag)) {
        data.push(if DataEntry::is_url(&word) {
            DataEntry::of_url(&word)
        } else {
            let (path, name) = path_and_name(Path::new(""), &word, "--data")?;
            as_data(files.entry(&path, name, TreeSelection::Data)?.0)
        });
    }
    // Leaving out the data of single commands would make a directory for each of them.
    let common = flags.data.iter().zip(&data).filter(|(flag, _)| !values.is_in(&flag.to_string_lossy()));
    let common: Vec<_> = common.map(|(_, entry)| entry.path.clone()).collect();
    for flag in &flags.ins {
        let (path, name) = path_and_name(Path::new(""), &text(flag), "--in")?;
        let selection = without_data(&name, common.iter());
        ins.push(files.sent(&path, name, selection)?);
    }
    payload.data = Some(data).filter(|data| !data.is_empty()).into();
    let outs: Vec<_> = flags.outs.iter().map(|out| values.pattern(out)).collect();
    set_files(payload, &ins, &patterns(&outs), files.options.is_keyed);
    files.add_inline(payload, &ins);
    Ok(())
}
