//! Finds programs of `/bin` and `/usr/bin` in Termux, which keeps them elsewhere. Termux's preloaded library does that
//! for the programs that a command starts, but a static rc-node cannot load it.

use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::ProgramSpec;

/// The bytes of a script's first line that Linux reads.
const FIRST_LINE_BYTES: u64 = 256;

/// Replaces the program, or the interpreter that its first line names, with Termux's.
pub(super) fn relocate(program: &mut ProgramSpec) {
    if let Some(moved) = moved(program, &program.program) {
        program.program = moved.into();
    }
    let Some((script, line)) = first_line(program) else { return };
    // As in the kernel, all that follows the interpreter is one argument.
    let mut words = line.trim_ascii().splitn(2, u8::is_ascii_whitespace).map(<[u8]>::trim_ascii).map(OsStr::from_bytes);
    if let Some(interpreter) = words.next().and_then(|named| moved(program, named)) {
        program.args.splice(..0, words.map(OsString::from).chain([script.into()]));
        program.program = interpreter.into();
    }
}

fn variable<'a>(program: &'a ProgramSpec, name: &str) -> Option<&'a OsStr> {
    program.env.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_os_str())
}

/// Termux's place for a program. Android's own `/bin` has other programs: its shell computes with 32 bits.
fn moved(program: &ProgramSpec, path: &OsStr) -> Option<PathBuf> {
    let path = Path::new(path);
    let name = path.strip_prefix("/usr/bin").or_else(|_| path.strip_prefix("/bin")).ok()?;
    Some(Path::new(variable(program, "PREFIX")?).join("bin").join(name)).filter(|moved| moved.exists())
}

/// The program's file and its first line after `#!`, if it is an executable script.
fn first_line(program: &ProgramSpec) -> Option<(PathBuf, Vec<u8>)> {
    let name = &program.program;
    let path = if name.as_bytes().contains(&b'/') { OsStr::new("") } else { variable(program, "PATH")? };
    let is_executable = |file: &PathBuf| {
        program.cwd.join(file).metadata().is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o111 != 0)
    };
    let file = std::env::split_paths(path).map(|dir| dir.join(name)).find(is_executable)?;
    let mut start = Vec::new();
    std::fs::File::open(program.cwd.join(&file)).ok()?.take(FIRST_LINE_BYTES).read_to_end(&mut start).ok()?;
    let line = start.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
    Some((file, line.to_vec()))
}
