//! `metrics`: prints this device's metrics in the Prometheus format.

use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::METRICS;

pub(crate) async fn metrics(paths: &NodePaths) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let call = METRICS.call();
    let answer = session.client.request(call.method, &call.uri, None).await?;
    FormatPrinter::stdout(OutputFormat::Table).text(&String::from_utf8_lossy(&answer.body))?;
    Ok(ExitKind::Ok.code())
}
