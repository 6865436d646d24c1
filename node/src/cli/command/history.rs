//! `history`: prints every recorded fact of a task.

use crate::cli::args::IdArgs;
use crate::cli::error::{CliError, ExitKind};
use crate::cli::output::FormatPrinter;
use crate::cli::session::{NodePaths, NodeSession};
use crate::model::routes::HISTORY;

pub(super) async fn history(place: &NodePaths, args: IdArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(place).await?;
    let rows = session.client.call(HISTORY.of(&args.id)).await?;
    FormatPrinter::stdout(args.output.output).list(&rows)?;
    Ok(ExitKind::Ok.code())
}
