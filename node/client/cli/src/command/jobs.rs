//! `jobs`: lists what the overview of the web page lists.

use crate::args::OutputArgs;
use crate::error::{CliError, ExitKind};
use crate::follow::job;
use crate::output::{FormatPrinter, OutputStyle, StyledCell, TableFit, TableRow};
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_base::units::show_duration;
use rc_node_model::api::JobView;
use rc_node_model::routes::{BATCHES, JOBS, JobListQuery};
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

pub(super) async fn jobs(place: &NodePaths, args: JobsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(place).await?;
    if args.all {
        return job::list(&mut session, BATCHES, job::BATCHES_MAX, args.output.output).await;
    }

    let (mut rows, mut query) = (session.client.call(JOBS.call()).await?, JobListQuery::default());
    query.ended = true;
    let ended = session.client.call(JOBS.call().query(&query)).await?;
    rows.retain(|row| ended.iter().all(|other| other.id != row.id));
    rows.extend(ended);
    FormatPrinter::stdout(args.output.output).list(&rows)?;
    Ok(ExitKind::Ok.code())
}

/// The counts of a job, with its suspended tasks apart from the running ones.
fn with_suspended(job: &JobView) -> BTreeMap<String, usize> {
    let mut counts = job.by_status.clone();
    if job.suspended > 0
        && let Some(running) = counts.get_mut(Status::Running.word())
    {
        *running = running.saturating_sub(job.suspended);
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
            Some(word) if self.kind == "task" => StyledCell::status(word),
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
