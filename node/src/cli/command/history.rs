//! `history`: prints every recorded fact of a task.

use crate::cli::args::IdArgs;
use crate::cli::error::{CliError, Exit};
use crate::cli::output::Output;
use crate::cli::session::{Place, Session};
use crate::model::routes::HISTORY;

pub(super) async fn history(place: &Place, args: IdArgs) -> Result<u8, CliError> {
    let mut session = Session::daemon(place).await?;
    let rows = session.client.call(HISTORY.of(&args.id)).await?;
    Output::stdout(args.output.output).list(&rows)?;
    Ok(Exit::Ok.code())
}
