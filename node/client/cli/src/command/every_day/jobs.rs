//! `jobs`: lists the open jobs, the newest ended ones, and all whose results wait.

use crate::args::OutputArgs;
use crate::deliver::waiting;
use crate::error::{CliError, ExitKind};
use crate::follow::job;
use crate::output::{FormatPrinter, OutputStyle, StyledCell, TableFit, TableRow};
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_base::units::show_duration;
use rc_node_model::api::JobView;
use rc_node_model::job::JobKind;
use rc_node_model::routes::{BATCHES, JOB_OVERVIEW};
use rc_scheduler::Status;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  rc-node jobs\n  rc-node jobs --all\n`rc-node ps` lists their single tasks.")]
pub(crate) struct JobsArgs {
    /// List the newest 200 maps, batches and flows instead
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn jobs(paths: &NodePaths, args: JobsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    if args.all {
        return job::list(&mut session, BATCHES, job::BATCHES_MAX, args.output.output).await;
    }

    let mut overview = session.client.call(JOB_OVERVIEW.call()).await?;
    for waiting in waiting::rows(paths, &mut session.client).await {
        match overview.jobs.iter_mut().find(|row| row.id == waiting.id) {
            Some(row) => row.fetch_line = waiting.fetch_line,
            None => overview.jobs.push(waiting),
        }
    }
    FormatPrinter::stdout(args.output.output).list(&overview.jobs)?;

    for row in &overview.jobs {
        if let Some(line) = &row.fetch_line {
            let on = row.fetch_device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
            paths.user.notice(&format!("rc-node: results wait; to write them{on}: {line}"));
        }
    }
    if overview.is_cut {
        paths.user.notice("rc-node: older jobs are left out; see `rc-node jobs --all` and `rc-node ps`");
    }
    Ok(ExitKind::Ok.code())
}

/// The counts of a job, with its suspended tasks apart from the running ones.
fn with_suspended(job: &JobView) -> BTreeMap<String, usize> {
    let mut counts = job.by_status.clone();
    // A `map` that has not yet reported a start counts that command as waiting.
    let mut left = job.suspended;
    for word in [Status::Running.word(), rc_node_model::api::WAITING] {
        let Some(count) = counts.get_mut(word) else { continue };
        let taken = left.min(*count);
        *count -= taken;
        left -= taken;
    }

    if left < job.suspended {
        counts.insert("suspended".to_owned(), job.suspended);
        counts.retain(|_, count| *count > 0);
    }
    counts
}

impl TableRow for JobView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["ID", "NAME", "KIND", "STATUS", "DEVICES", "TIME LEFT", "AGE"], &["COMMAND"]);
    const FIT: TableFit = TableFit { spare: &["DEVICES", "KIND", "AGE", "TIME LEFT"], clipped: &["NAME", "DEVICES"] };

    fn id(&self) -> String {
        self.id.clone()
    }

    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        let by_status = with_suspended(self);
        let counts = Vec::from_iter(by_status.iter().map(|(word, count)| format!("{count} {word}")));
        let status = match by_status.keys().next() {
            // A script reads the column as it is, and the notice says the same.
            _ if self.fetch_line.is_some() && style.columns.is_some() => {
                StyledCell::new(format!("{}, results wait", counts.join(", ")))
            }
            Some(word) if self.job_kind() == JobKind::Task => StyledCell::status(word),
            _ => StyledCell::new(counts.join(", ")),
        };
        let left = if by_status.contains_key(Status::Running.word()) { self.eta_seconds } else { None };

        vec![
            StyledCell::new(&self.id),
            StyledCell::some(self.name.as_ref().or(self.command.as_ref()).map(|text| crate::width::clip(text, 40))),
            StyledCell::new(&self.kind),
            status,
            StyledCell::new(Vec::from_iter(self.devices.iter().map(String::as_str)).join(", ")),
            StyledCell::some(left.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).map(show_duration)),
            style.age(self.submitted_at.as_ref()),
            StyledCell::some(self.command.as_ref()),
        ]
    }
}
