//! `explain`: shows why a task runs where it does, or why it waits.

use crate::args::{IdArgs, TaskSelection};
use crate::error::{CliError, ExitKind};
use crate::follow::explanation::print;
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::EXPLAIN;

pub(crate) async fn explain(paths: &NodePaths, args: IdArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let id = crate::follow::job::one_task(&mut session, &args.id, TaskSelection::Open).await?;
    let view = session.client.call(EXPLAIN.of(&id)).await?;
    let mut output = FormatPrinter::stdout(args.output.output);
    match output.format() {
        OutputFormat::Json | OutputFormat::Jsonl => output.json(&view)?,
        OutputFormat::Id => output.list(&view.rows)?,
        OutputFormat::Table | OutputFormat::Wide => print(&mut output, &view)?,
    }
    Ok(ExitKind::Ok.code())
}
