//! Commands for the Python package. `embedded` gives the program that started this process a node, as `submit` has one,
//! until standard input ends. `socket-path` prints where a node answers.

use crate::cli::error::{CliError, Exit};
use crate::cli::output::{Format, Output};
use crate::cli::session::{Place, Session};
use tokio::io::AsyncReadExt;

pub(super) async fn embedded(place: &Place) -> Result<u8, CliError> {
    let session = Session::daemon_or_embedded(place, true).await?;
    // Tells the program that the socket answers. If it is gone already, standard input has ended as well.
    let told = Output::stdout(Format::Table).text("ready\n");
    if session.is_embedded() {
        let mut input = tokio::io::stdin();
        let mut bytes = [0; 64];
        while told.is_ok() && matches!(input.read(&mut bytes).await, Ok(1..)) {}
    }
    session.close();
    Ok(Exit::Ok.code())
}

pub(super) fn socket_path(place: &Place) -> Result<u8, CliError> {
    Output::stdout(Format::Table).bytes(&[place.socket.as_os_str().as_encoded_bytes(), b"\n"].concat())?;
    Ok(Exit::Ok.code())
}
