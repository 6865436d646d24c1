//! Commands for the Python package. `embedded` gives the program that started this process a node, as `submit` has one,
//! until standard input ends. `socket-path` prints where a node answers.

use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{CommandPermission, NodePaths, NodeSession};
use tokio::io::AsyncReadExt;

pub(crate) async fn embedded(paths: &NodePaths) -> Result<u8, CliError> {
    let session = NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await?;
    // Tells the program that the socket answers. If it is gone already, standard input has ended as well.
    let told = FormatPrinter::stdout(OutputFormat::Table).text("ready\n");
    if session.is_embedded() {
        let mut input = tokio::io::stdin();
        let mut bytes = [0; 64];
        while told.is_ok() && matches!(input.read(&mut bytes).await, Ok(1..)) {}
    }
    session.close();
    Ok(ExitKind::Ok.code())
}

pub(crate) fn socket_path(paths: &NodePaths) -> Result<u8, CliError> {
    FormatPrinter::stdout(OutputFormat::Table).bytes(&[paths.socket.as_os_str().as_encoded_bytes(), b"\n"].concat())?;
    Ok(ExitKind::Ok.code())
}
