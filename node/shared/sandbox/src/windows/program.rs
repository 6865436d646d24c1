//! Finds a program as a terminal on Windows would, and gives it its arguments and the system's variables.

use crate::ProgramSpec;
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// The extensions of `PATHEXT` that Windows starts without an interpreter, in its order.
const EXTENSIONS: [&str; 4] = ["com", "exe", "bat", "cmd"];

/// Programs of Windows that do something else than those of the same name on other systems. They run only if they are
/// named with their extension, so that a command which was written for Linux goes to another device.
const HOMONYMS: [&str; 6] = ["convert", "expand", "find", "ping", "sort", "timeout"];

/// The variables of this process without which programs fail. Without `SystemRoot`, for example, they can neither open a
/// socket nor get random numbers. `LOCALAPPDATA` has the programs that are installed for one user, and Python's
/// launcher would download a runtime if it found none there.
#[must_use]
pub fn system_variables() -> Vec<(OsString, OsString)> {
    const NAMES: &str = "ALLUSERSPROFILE COMPUTERNAME COMSPEC DRIVERDATA LOCALAPPDATA NUMBER_OF_PROCESSORS OS PATHEXT \
        PSMODULEPATH PUBLIC SYSTEMDRIVE SYSTEMROOT USERDOMAIN USERNAME WINDIR";
    const PREFIXES: [&str; 6] =
        ["COMMONPROGRAM", "PROCESSOR_", "PROGRAMDATA", "PROGRAMFILES", "PROGRAMW6432", "PYTHON_MANAGER_"];
    let is_needed = |name: &str| {
        NAMES.split(' ').any(|known| known == name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    };
    std::env::vars_os().filter(|(name, _)| is_needed(&name.to_string_lossy().to_ascii_uppercase())).collect()
}

fn is_one_of(text: Option<&OsStr>, words: &[&str]) -> bool {
    text.is_some_and(|text| words.iter().any(|word| text.eq_ignore_ascii_case(word)))
}

/// The file of a program. A name without a directory is searched in the `PATH`, and then in the working directory.
fn find(spec: &ProgramSpec) -> io::Result<PathBuf> {
    let name = Path::new(&spec.program);
    let path = spec.env.iter().rfind(|(name, _)| name.eq_ignore_ascii_case("PATH"));
    let path = path.filter(|_| name.components().count() == 1).into_iter();
    let system = std::env::var_os("SystemRoot").filter(|_| is_one_of(Some(name.as_os_str()), &HOMONYMS));
    let is_skipped = |dir: &Path| {
        system.as_ref().is_some_and(|system| {
            Path::new(&dir.as_os_str().to_ascii_lowercase()).starts_with(system.to_ascii_lowercase())
        })
    };

    let dirs = path.flat_map(|(_, path)| std::env::split_paths(path)).filter(|dir| !is_skipped(dir));
    let files = |dir: PathBuf| {
        let file = spec.cwd.join(dir).join(name);
        let named = is_one_of(name.extension(), &EXTENSIONS).then(|| file.clone());
        named.into_iter().chain(EXTENSIONS.map(|extension| file.with_added_extension(extension)))
    };

    // The programs of the Microsoft Store are links that cannot be followed.
    let is_file = |file: &PathBuf| file.symlink_metadata().is_ok_and(|about| !about.is_dir());
    match dirs.chain([PathBuf::new()]).flat_map(files).find(is_file) {
        Some(file) => std::path::absolute(file),
        None if spec.cwd.join(name).is_file() => Err(io::Error::other(
            "Windows starts only .exe, .com, .bat and .cmd files; name the script's interpreter before it",
        )),
        None => Err(io::Error::new(io::ErrorKind::NotFound, "no such program")),
    }
}

/// The line for `cmd /c`, which does not read quotes as other programs do. A single word is the line. Several words stay
/// words, whatever they contain, unless they are operators.
fn cmd_line(words: &[OsString]) -> io::Result<String> {
    const OPERATORS: [&str; 10] = ["&", "&&", "|", "||", "<", ">", ">>", "2>", "2>&1", "1>&2"];
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
    if words.iter().any(|word| word.contains(['\n', '\r'])) {
        return Err(io::Error::other(
            "cmd would ignore all but the first line; join them with &&, or send a .bat file",
        ));
    }
    if let [line] = &words[..] {
        return Ok(line.to_string());
    }

    let quoted = |word: &str| {
        let is_plain = !word.is_empty() && !word.contains(|c| " \t\"&|<>^(),;".contains(c));
        if is_plain || OPERATORS.contains(&word) {
            word.to_owned()
        } else {
            format!("\"{}\"", word.replace('"', "\"\""))
        }
    };
    Ok(words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "))
}

/// The command for a program. The standard library quotes its arguments, also for a batch file, and refuses those that
/// such a file cannot get.
pub(super) fn command(spec: &ProgramSpec) -> io::Result<Command> {
    let file = find(spec)?;
    let mut command = Command::new(&file);
    let switch = spec.args.iter().position(|word| word.eq_ignore_ascii_case("/c"));
    match switch.filter(|_| is_one_of(file.file_name(), &["cmd.exe"])) {
        // `/d` leaves out the user's AutoRun, and `/s` removes only the outer quotes.
        Some(at) => command.args(&spec.args[..at]).raw_arg(format!("/d /s /c \"{}\"", cmd_line(&spec.args[at + 1..])?)),
        None => command.args(&spec.args),
    };
    command.env_clear().envs(spec.env.iter().cloned()).current_dir(&spec.cwd);
    Ok(command)
}
