//! Explains the speed of a job, for `show`.

use super::{gain, idle_devices};
use crate::client::ApiClient;
use crate::error::CliError;
use crate::output::FormatPrinter;
use crate::progress::ProgressReporter;
use rc_node_base::units::show_duration;
use rc_node_model::api::BatchView;
use rc_node_model::routes::{JOB_TIMELINE, PEERS};
use std::io::Write;
use std::time::Duration;

/// Says why a job waits and what limits it, as its web page does. Estimates follow on standard error.
pub(crate) async fn print<W: Write>(
    client: &mut ApiClient,
    output: &mut FormatPrinter<W>,
    job: &BatchView,
) -> Result<(), CliError> {
    let timeline = client.call(JOB_TIMELINE.of(&job.batch_id)).await.unwrap_or_default();
    if let Some(why) = &timeline.waits {
        output.prose(&format!("it waits: {why}\n"), 2)?;
    }
    for words in &timeline.suspended {
        output.prose(&format!("{words}\n"), 2)?;
    }
    if let Some(limit) = &timeline.limit {
        output.prose(&format!("limited by {} ({} % of the time)\n", limit.text, limit.percent), 2)?;
    }
    // The estimates assume tasks that are alike and independent.
    if job.kind == "flow" {
        return Ok(());
    }

    let mut progress = ProgressReporter::stderr();
    let peers = client.call(PEERS.call()).await.unwrap_or_default();
    if job.is_over()
        && let Some(alone) = gain::time_alone(client, &timeline, &peers).await
    {
        let took = Duration::from_millis(timeline.to_ms.saturating_sub(timeline.from_ms));
        progress.notice(&format!("took {}; about {} on this device alone", show_duration(took), show_duration(alone)));
    }
    for line in idle_devices::explain(client, &timeline, &peers).await {
        progress.notice(&line);
    }
    Ok(())
}
