//! `stats`: summarises the tasks of a period.

use crate::args::OutputArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_base::units::show_duration;
use rc_node_model::api::{PercentilesView, StatsRowView};
use rc_node_model::routes::{STATS, StatsQuery};
use rc_node_model::stats::tally::GroupBy;
use std::time::Duration;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node stats
  rc-node stats --period 1h --by type -o wide
DELAY is the time from submission to the start of the attempt whose result was recorded, RUN the \
duration of that attempt, RESPONSE the sum of both. USED is the share of the devices' task slots that was busy. \
P50/P90/P99: 50, 90 and 99 percent of the tasks took no longer.")]
pub(crate) struct StatsArgs {
    /// Include tasks that ended within this time, e.g. 90m or 7d
    #[arg(long, value_name = "DURATION", default_value = "24h")]
    period: String,
    /// Group by device or by task type
    #[arg(long, value_name = "WORD", default_value = "device", value_parser = ["device", "type"])]
    by: String,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn stats(paths: &NodePaths, args: StatsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let by = if args.by == "type" { GroupBy::Type } else { GroupBy::Device };
    let query = StatsQuery { period: Some(args.period.clone()), by: Some(by) };
    let view = session.client.call(STATS.call().query(&query)).await?;
    let mut output = FormatPrinter::stdout(args.output.output);
    match output.format() {
        OutputFormat::Json => output.json(&view)?,
        OutputFormat::Jsonl | OutputFormat::Id => output.list(&view.rows)?,
        OutputFormat::Table | OutputFormat::Wide => {
            // A number without a unit is in seconds.
            let unit = if args.period.ends_with(|last: char| last.is_ascii_digit()) { "s" } else { "" };
            output.text(&format!("tasks that ended in the last {}{unit}\n", args.period))?;
            let mut rows = view.rows.clone();
            let name = Some("all".to_owned());
            let all = if by == GroupBy::Type {
                StatsRowView { task_type: name, ..view.total.clone() }
            } else {
                StatsRowView { device: name, ..view.total.clone() }
            };

            rows.push(all);
            output.list(&rows)?;
        }
    }

    let mut progress = ProgressReporter::stderr();
    if !view.silent.is_empty() {
        let names = view.silent.join(", ");
        progress.notice(&format!("not responding: {names}; tasks that only they have a record of are not counted"));
    }

    if !view.partial.is_empty() {
        progress.notice(&format!("too many tasks on {}: only the newest are counted", view.partial.join(", ")));
    }
    Ok(ExitKind::Ok.code())
}

/// Formats seconds in a suitable unit.
fn time(seconds: f64) -> String {
    match seconds {
        s if s < 0.001 => format!("{:.0} µs", s * 1e6),
        s if s < 1.0 => format!("{:.1} ms", s * 1e3),
        s if s < 120.0 => format!("{s:.2} s"),
        s => show_duration(Duration::from_secs_f64(s)),
    }
}

fn spread(view: Option<PercentilesView>) -> StyledCell {
    StyledCell::some(view.map(|view| format!("{} / {} / {}", time(view.p50), time(view.p90), time(view.p99))))
}

fn percent(share: Option<f64>) -> StyledCell {
    // Round down, so that 100 % means all of them.
    StyledCell::some(share.map(|share| format!("{:.1} %", (share * 1e3).floor() / 10.0)))
}

impl TableRow for StatsRowView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (
        &[
            "DEVICE",
            "TYPE",
            "TOTAL",
            "COMPLETED",
            "FAILED",
            "TIMEOUT",
            "CANCELLED",
            "SUCCESS",
            "MEAN RUN",
            "MEAN RESPONSE",
            "USED",
            "DELAY P50/P90/P99",
        ],
        &["RUN P50/P90/P99", "RESPONSE P50/P90/P99", "MEAN DELAY", "ID"],
    );
    const FIT: TableFit = TableFit {
        spare: &["DELAY P50/P90/P99", "MEAN RESPONSE", "USED", "CANCELLED", "COMPLETED", "TIMEOUT", "MEAN RUN"],
        clipped: &[],
    };
    fn id(&self) -> String {
        self.device_id.clone().or_else(|| self.task_type.clone()).unwrap_or_default()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::some(self.device.as_ref()),
            StyledCell::some(self.task_type.as_ref()),
            StyledCell::new(self.total.to_string()),
            StyledCell::new(self.completed.to_string()),
            StyledCell::new(self.failed.to_string()),
            StyledCell::new(self.timeout.to_string()),
            StyledCell::new(self.cancelled.to_string()),
            percent(self.success_rate),
            StyledCell::some(self.mean_execution_seconds.map(time)),
            StyledCell::some(self.mean_response_seconds.map(time)),
            percent(self.utilisation),
            spread(self.delay_seconds),
            spread(self.execution_seconds),
            spread(self.response_seconds),
            StyledCell::some(self.mean_delay_seconds.map(time)),
            StyledCell::some(self.device_id.as_ref()),
        ]
    }
}
