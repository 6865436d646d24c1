//! `status`: prints the state of the node on this device.

use crate::args::StatusArgs;
use crate::command::shared::membership::{alone, members};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::CLUSTER;

pub(crate) async fn status(paths: &NodePaths, args: StatusArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let status = session.client.call(CLUSTER.call()).await?;
    FormatPrinter::stdout(args.output.output).one(&status)?;
    if matches!(args.output.output, OutputFormat::Table | OutputFormat::Wide) {
        members::warn_of_one_member(&mut session).await;
    }
    alone::notice(&mut session, args.output.output).await;
    alone::point(args.output.output, rc_node_doctor::is_wrong(&status));
    Ok(ExitKind::Ok.code())
}
