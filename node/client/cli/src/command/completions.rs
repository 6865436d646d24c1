//! `completions`: prints a shell completion script.

use crate::error::{CliError, ExitKind};
use crate::grammar;
use crate::output::{FormatPrinter, OutputFormat};

pub(super) fn completions(shell: clap_complete::Shell) -> Result<u8, CliError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut grammar(), "rc-node", &mut script);
    FormatPrinter::stdout(OutputFormat::Table).text(&String::from_utf8_lossy(&script))?;
    Ok(ExitKind::Ok.code())
}
