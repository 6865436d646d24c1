//! `history`: prints every recorded fact of a task.

use crate::args::{IdArgs, TaskSelection};
use crate::error::{CliError, ExitKind};
use crate::output::FormatPrinter;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::HISTORY;

pub(crate) async fn history(paths: &NodePaths, args: IdArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let id = crate::follow::job::one_task(&mut session, &args.id, TaskSelection::Failed).await?;
    let rows = session.client.call(HISTORY.of(&id)).await?;
    FormatPrinter::stdout(args.output.output).list(&rows)?;
    Ok(ExitKind::Ok.code())
}
