//! `sched simulate`: simulates adding or removing devices, and replays past tasks.

use crate::args::{SchedArgs, SchedVerb, SimulateArgs};
use crate::describe::request;
use crate::error::{CliError, ExitKind};
use crate::output::{ColourRole, FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::session::{NodePaths, NodeSession};
use rc_node_base::names::padded;
use rc_node_base::units::show_duration;
use rc_node_model::api::{ForecastView, SimulateRequest, SimulateView, TaskForecastView};
use rc_node_model::reasons::{ReasonKind, optional_words, words_or};
use rc_node_model::routes::SIMULATE;
use std::time::Duration;
use unicode_width::UnicodeWidthStr;

pub(crate) async fn sched(paths: &NodePaths, args: SchedArgs) -> Result<u8, CliError> {
    let SchedVerb::Simulate(args) = args.verb;
    simulate(paths, args).await
}

async fn simulate(paths: &NodePaths, args: SimulateArgs) -> Result<u8, CliError> {
    let add = args.add.iter().map(|text| request::extra(text)).collect::<Result<_, _>>()?;
    let asked =
        SimulateRequest { without: args.without.clone(), add, replay: args.replay.map(|replay| replay.as_secs_f64()) };
    let body = serde_json::to_vec(&asked).map_err(|error| CliError::usage(error.to_string(), ""))?;
    let mut session = NodeSession::daemon(paths).await?;
    let view = session.client.call(SIMULATE.call().body(body)).await?;
    let mut output = FormatPrinter::stdout(args.output.output);
    let shown = view.changed.as_ref().unwrap_or(&view.as_it_is);

    match output.format() {
        OutputFormat::Json | OutputFormat::Jsonl => output.json(&view)?,
        OutputFormat::Id => output.list(&rows(&view))?,
        OutputFormat::Table | OutputFormat::Wide => {
            if shown.tasks.is_empty() {
                let none = match asked.replay {
                    Some(_) => "no task that ended was submitted within this time: nothing to replay\n",
                    None => "the cluster has no open tasks: nothing to simulate\n",
                };
                output.prose(none, 2)?;
            } else {
                output.prose(&summary(&view, &asked), 2)?;
                output.list(&rows(&view))?;
            }
        }
    }

    let fit = shown.fit == shown.tasks.len();
    Ok(if fit { ExitKind::Ok.code() } else { ExitKind::NoFit.code() })
}

fn summary(view: &SimulateView, asked: &SimulateRequest) -> String {
    let mut lines = Vec::new();
    let says = |run: &ForecastView| {
        let all = run.tasks.len();
        let left = all - run.fit;
        if run.fit == 0 {
            return "no device could run them; the table says why".to_owned();
        }
        let misfit = if left == 0 { String::new() } else { format!(", {left} that no device could run") };
        format!("done in {}, tasks wait {} on average{misfit}", span(run.makespan), span(run.wait_mean))
    };

    let what = if asked.replay.is_some() { "replayed" } else { "with today's devices" };
    if let Some(recorded) = view.recorded_makespan {
        lines.push(("the actual run".to_owned(), format!("done in {}", span(recorded))));
    }

    let tasks = view.as_it_is.tasks.len();
    let plural = if tasks == 1 { "" } else { "s" };
    lines.push((format!("{tasks} task{plural} {what}"), says(&view.as_it_is)));
    if let Some(changed) = &view.changed {
        let mut changes: Vec<_> = asked.without.iter().map(|name| format!("without {name}")).collect();
        changes.extend((!asked.add.is_empty()).then(|| format!("{} added", asked.add.len())));
        lines.push((changes.join(", "), says(changed)));
    }

    let width = lines.iter().map(|(what, _)| what.width()).max().unwrap_or(0);
    let mut text: String = lines.iter().map(|(what, says)| format!("{}  {says}\n", padded(what, width))).collect();
    let mut bases = view.as_it_is.tasks.iter().filter_map(|task| task.run_time_basis.as_ref());
    if bases.any(|basis| *basis.kind() == ReasonKind::NoRuns) {
        text.push_str(
            "Some tasks have no past runs to compare with; for them, the timeout counts as the running time, or 5 minutes.\n",
        );
    }

    if view.more {
        text.push_str("There are more tasks; only the newest were simulated.\n");
    }

    text.push('\n');
    text
}

/// A task's forecast with the changes, and without them if there are any.
#[derive(serde::Serialize)]
struct ForecastComparison<'a> {
    now: &'a TaskForecastView,
    before: Option<&'a TaskForecastView>,
}

fn rows(view: &SimulateView) -> Vec<ForecastComparison<'_>> {
    match &view.changed {
        Some(changed) => changed
            .tasks
            .iter()
            .zip(&view.as_it_is.tasks)
            .map(|(now, before)| ForecastComparison { now, before: Some(before) })
            .collect(),
        None => view.as_it_is.tasks.iter().map(|now| ForecastComparison { now, before: None }).collect(),
    }
}

impl TableRow for ForecastComparison<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["ID", "TYPE", "DEVICE", "STARTS IN", "ENDS IN", "WITHOUT CHANGE", "RUN TIME FROM"], &[]);
    const FIT: TableFit = TableFit { spare: &["RUN TIME FROM", "TYPE", "STARTS IN"], clipped: &["TYPE"] };
    fn id(&self) -> String {
        self.now.task_id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let task = self.now;
        let device = match (&task.device, &task.misfit) {
            (Some(device), _) => StyledCell::new(device),
            (None, why) => StyledCell {
                text: format!("none: {}", optional_words(task.cause.as_ref(), why.as_ref()).unwrap_or("?")),
                paint: ColourRole::Bad,
            },
        };

        let before = self.before.map(|before| match (&before.device, before.ends) {
            (Some(device), Some(ends)) => format!("{} on {device}", span(ends)),
            _ => "no device".to_owned(),
        });
        vec![
            StyledCell::new(&task.task_id),
            StyledCell::new(&task.task_type),
            device,
            StyledCell::some(task.starts.map(span)),
            StyledCell::some(task.ends.map(span)),
            StyledCell::some(before),
            StyledCell::new(words_or(task.run_time_basis.as_ref(), &task.run_time_from)),
        ]
    }
}

/// Formats seconds, with tenths below a minute.
fn span(seconds: f64) -> String {
    if seconds < 60.0 {
        return format!("{seconds:.1} s");
    }
    show_duration(Duration::from_secs(seconds.round() as u64))
}
