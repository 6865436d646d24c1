//! `metrics`: prints this device's metrics in the Prometheus format.

use crate::cli::error::{CliError, Exit};
use crate::cli::output::{Format, Output};
use crate::cli::session::{Place, Session};
use crate::model::routes::METRICS;

pub(super) async fn metrics(place: &Place) -> Result<u8, CliError> {
    let mut session = Session::daemon(place).await?;
    let call = METRICS.call();
    let answer = session.client.request(call.method, &call.uri, None).await?;
    Output::stdout(Format::Table).text(&String::from_utf8_lossy(&answer.body))?;
    Ok(Exit::Ok.code())
}
