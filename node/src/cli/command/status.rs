//! `status`: prints the state of the node on this device.

use super::{doctor, members};
use crate::cli::args::StatusArgs;
use crate::cli::error::{CliError, Exit};
use crate::cli::output::{Format, Output};
use crate::cli::session::{Place, Session};
use crate::model::routes::CLUSTER;

pub(super) async fn status(place: &Place, args: StatusArgs) -> Result<u8, CliError> {
    let mut session = Session::daemon(place).await?;
    let status = session.client.call(CLUSTER.call()).await?;
    Output::stdout(args.output.output).one(&status)?;
    if matches!(args.output.output, Format::Table | Format::Wide) {
        members::warn_of_one_member(&mut session).await;
    }
    doctor::point(args.output.output, doctor::is_wrong(&status));
    Ok(Exit::Ok.code())
}
