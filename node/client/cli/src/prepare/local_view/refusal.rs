//! Refuses `--with local` where it cannot work, and says what does. This comes before anything is read or stored.

use rc_node_client::describe::software_lists::find_program;
use rc_node_model::command::local_view::{LOCAL_SOFTWARE, OUTLASTS_ORIGIN};
use rc_node_model::command::software_request::InvalidSoftware;
use rc_node_packages::further_packages::LOCAL;

use super::{ViewPurpose, ViewUse, is_possible_here, used_software};
use crate::args::CommandFlags;
use crate::error::{CliError, ExitKind};
use crate::session::NodePaths;

const HELP: &str = "see `rc-node help with-local`";

fn is_local(value: &str) -> bool {
    value.trim() == LOCAL_SOFTWARE
}

fn refused(why: impl Into<String>) -> CliError {
    CliError::new(ExitKind::Usage, "--with local is not possible here", why, HELP)
}

/// Checks the flags of a command that starts these programs.
pub(crate) fn check_flags(flags: &CommandFlags, programs: &[&str], paths: Option<&NodePaths>) -> Result<(), CliError> {
    if !flags.with.iter().any(|value| is_local(value)) {
        return Ok(());
    }
    check_place(paths, programs).map_err(|why| refused(why.0))?;

    if flags.needs_gpu {
        return Err(refused("the libraries of a GPU must fit the driver of its device; name packages instead"));
    }
    if flags.project {
        return Err(refused(
            "--project installs packages, and --with local installs nothing; use --here with the project's environment",
        ));
    }
    match flags.with.iter().find(|value| !is_local(value)) {
        Some(other) => Err(refused(format!(
            "`local` is a whole system, so {other} cannot be added to it; install that on this device instead"
        ))),
        None => Ok(()),
    }
}

/// Checks the flags of a command with `--script`.
pub(crate) fn check_script(flags: &CommandFlags) -> Result<(), CliError> {
    if flags.with.iter().any(|value| is_local(value)) {
        return Err(refused(
            "--script installs packages, and --with local installs nothing; write --here -- python3 SCRIPT",
        ));
    }
    Ok(())
}

/// Checks the verb and this device. `programs` is empty if the commands are not known.
pub(super) fn check_place(paths: Option<&NodePaths>, programs: &[&str]) -> Result<(), InvalidSoftware> {
    let why = match ViewUse::current().purpose {
        ViewPurpose::None => "`local` stands for the software of this shell, and names no packages".to_owned(),
        ViewPurpose::Stored(noun) => {
            format!("a {noun} cannot use `local`, because {OUTLASTS_ORIGIN}; {}", replacement(paths, programs))
        }
        _ if !is_possible_here() => {
            format!("`local` offers the programs of a Linux PC, and this is none; {}", replacement(None, programs))
        }
        _ => return Ok(()),
    };
    Err(InvalidSoftware(why))
}

/// The advice with the flags that bring the same software as packages.
fn replacement(paths: Option<&NodePaths>, programs: &[&str]) -> String {
    // A line of `map` starts with `sh`, which every device has.
    let programs = programs.iter().filter(|name| **name != "sh");
    let found = Vec::from_iter(programs.filter_map(|name| Some((name, find_program(name)?.canonicalize().ok()?))));

    let used = paths.map(|paths| used_software::of_last_job(&paths.data_dir)).unwrap_or_default();
    let is_same_job = found.iter().all(|(_, file)| used.contains(file));
    let flags = if is_same_job { used_software::flags(&used) } else { String::new() };
    if !flags.is_empty() {
        return format!("for the software that your last job with it has used, write {flags}");
    }

    let flags = Vec::from_iter(found.iter().map(|(name, _)| format!("--with {LOCAL}{name}")));
    match flags.is_empty() {
        true => format!("write --with {LOCAL}PROGRAM for each of its programs"),
        false => format!("write {}", flags.join(" ")),
    }
}
