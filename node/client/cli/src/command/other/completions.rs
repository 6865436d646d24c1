//! `completions`: prints a shell completion script.

use crate::error::{CliError, ExitKind};
use crate::grammar;
use crate::output::{FormatPrinter, OutputFormat};

pub(crate) fn completions(shell: clap_complete::Shell) -> Result<u8, CliError> {
    let mut script = Vec::new();
    clap_complete::generate(
        shell,
        &mut crate::spelling::for_completion(&grammar()).version(env!("CARGO_PKG_VERSION")),
        "rc-node",
        &mut script,
    );
    FormatPrinter::stdout(OutputFormat::Table).text(&String::from_utf8_lossy(&script))?;
    Ok(ExitKind::Ok.code())
}
