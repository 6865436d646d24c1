//! Files, input and variables that go with the commands of a batch. The flags may contain placeholders, so that each
//! command gets its own.

use super::values::CommandValues;
use crate::args::CommandFlags;
use crate::error::CliError;
use rc_node_client::describe::guess::InputNaming;
use rc_node_client::describe::input::{InputSource, NamedInput};
use rc_node_client::describe::{CommandSpec, StdinSpec, path_and_name};
use rc_node_client::prepare::STDIN;
use std::ffi::OsString;
use std::path::Path;

/// The meaning of the flags for one command, which has these words.
pub(super) fn spec(
    flags: &CommandFlags,
    values: &CommandValues<'_>,
    argv: &[String],
) -> Result<(CommandSpec, InputNaming), CliError> {
    let text = |flag: &OsString| values.text(&flag.to_string_lossy());
    if let Some(flag) = flags.ins.iter().chain(&flags.data).find(|flag| text(flag).is_empty()) {
        return Err(CliError::usage(format!("{} names no file, because it is empty", flag.display()), "name a file"));
    }

    let filled = CommandFlags {
        ins: flags.ins.iter().map(|flag| text(flag).into()).collect(),
        data: flags.data.iter().map(|flag| text(flag).into()).collect(),
        outs: flags.outs.iter().map(|out| values.pattern(out)).collect(),
        env: flags.env.iter().map(|variable| values.text(variable)).collect(),
        checkpoint: flags.checkpoint.as_ref().map(|dir| values.text(dir)),
        volume: flags.volume.as_ref().map(|entry| values.text(entry)),
        cwd: flags.cwd.as_ref().map(|dir| values.text(dir)),
        ..flags.clone()
    };
    let naming = filled.naming(argv);
    let mut spec = filled.spec(&naming.command, |text, flag| {
        Ok(NamedInput::new(text, path_and_name(Path::new(""), &text.to_string_lossy(), flag)?))
    })?;
    let own = flags.data.iter().zip(&spec.data).filter(|(flag, _)| values.is_in(&flag.to_string_lossy()));
    spec.own_data = own.map(|(_, data)| data.name().clone()).collect();
    spec.stdin = flags.stdin.as_ref().map(|flag| stdin(text(flag))).transpose()?;
    Ok((spec.placed(&naming)?, naming))
}

fn stdin(path: String) -> Result<StdinSpec, CliError> {
    if Path::new(&path).is_dir() {
        return Err(CliError::usage(format!("--stdin {path}: it is a directory"), "send it with --in"));
    }
    Ok(StdinSpec::File(if path == STDIN { InputSource::Stream } else { InputSource::Path(path.into()) }))
}
