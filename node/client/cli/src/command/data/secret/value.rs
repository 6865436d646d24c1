//! Reads the value of a secret: from a terminal without showing it, or from standard input.

use crate::error::CliError;
use rc_node_model::command::secrets::VALUE_BYTES_MAX;
use std::io::{self, IsTerminal, Read};

/// Reads the value. A single line of text loses its line end, as in `$(…)`; anything else is a file and stays as it is.
pub(super) fn read(name: &str) -> Result<Vec<u8>, CliError> {
    let mut value = Vec::new();
    if io::stdin().is_terminal() {
        value = typed(name)?;
    } else {
        io::stdin().take(VALUE_BYTES_MAX as u64 + 3).read_to_end(&mut value).map_err(|error| unread(&error))?;
    }
    let line = value.strip_suffix(b"\n").map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let line = line.filter(|line| std::str::from_utf8(line).is_ok_and(|text| !text.contains(['\n', '\0'])));
    value.truncate(line.map_or(value.len(), <[u8]>::len));
    Ok(value)
}

fn unread(error: &io::Error) -> CliError {
    CliError::file("read", "standard input", error)
}

fn cannot_type(name: &str, why: &str) -> CliError {
    CliError::usage(why, format!("pass it on standard input: rc-node secret set {name} < FILE"))
}

#[cfg(unix)]
fn typed(name: &str) -> Result<Vec<u8>, CliError> {
    use crate::error::ExitKind;
    use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
    use std::io::Write;
    /// A terminal drops the rest of a longer line.
    const LINE_BYTES_MAX: usize = if cfg!(target_os = "macos") { 1_023 } else { 4_095 };

    let terminal = io::stdin();
    let failed = |error: rustix::io::Errno| unread(&error.into());
    let usual = tcgetattr(&terminal).map_err(failed)?;
    let mut hidden = usual.clone();
    let interrupt = usual.special_codes[SpecialCodeIndex::VINTR];
    // Ctrl-C ends the line in place of the process, which then restores the echo.
    hidden.local_modes = (usual.local_modes | LocalModes::ICANON) - LocalModes::ECHO - LocalModes::ISIG;
    hidden.special_codes[SpecialCodeIndex::VEOL] = interrupt;
    tcsetattr(&terminal, OptionalActions::Now, &hidden).map_err(failed)?;

    // If stderr is closed, the user types without a prompt.
    let _ = write!(io::stderr(), "value of {name} (not shown): ");
    let mut line = vec![0; LINE_BYTES_MAX + 1];
    let length = rustix::io::read(&terminal, &mut line[..]);
    let has_more = rustix::io::ioctl_fionread(&terminal).is_ok_and(|bytes| bytes > 0);
    // Drops further lines that were pasted, which the shell would run.
    tcsetattr(&terminal, OptionalActions::Flush, &usual).map_err(failed)?;

    let _ = writeln!(io::stderr());
    line.truncate(length.map_err(failed)?);
    if line.last() == Some(&interrupt) {
        return Err(CliError::new(ExitKind::Interrupted, "nothing was changed", "", ""));
    }
    if has_more || line.len() > LINE_BYTES_MAX {
        return Err(cannot_type(name, "the value has several lines, or is too long for a terminal"));
    }
    Ok(line)
}

#[cfg(not(unix))]
fn typed(name: &str) -> Result<Vec<u8>, CliError> {
    Err(cannot_type(name, "this terminal would show the value"))
}
