//! `events`: prints cluster events, one per line.

use crate::args::EventsArgs;
use crate::catalog::register::notice_mistyped;
use crate::client::ClientError;
use crate::error::{CliError, ExitKind};
use crate::output::{ColourRole, FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::api::EventView;
use rc_node_model::reasons::words_or;
use rc_node_model::routes::{EVENTS, EventsQuery};
use std::time::Duration;

/// Pause between attempts to reconnect to the node.
const PAUSE: Duration = Duration::from_secs(1);
/// Notice where no event is recorded, and how to change that.
const NONE: &str = "no events to show: a node records events while somebody follows them, and for ten \
                    minutes after that\nto follow them: rc-node events -f";

pub(crate) async fn events(paths: &NodePaths, args: EventsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    notice_mistyped(&mut session, args.task_type.as_deref()).await?;
    let mut output = FormatPrinter::stdout(args.output.output);
    let mut last = None;
    let mut away = false;
    let mut received = false;

    loop {
        let mut broken = None;
        let call = EVENTS.call().query(&query(&args, last.clone()));
        let answer = session.client.get_lines(&call.uri, |line| {
            away = false;
            if let Some(id) = line.strip_prefix(b"id: ") {
                last = Some(String::from_utf8_lossy(id).into_owned());
            }

            let Some(json) = line.strip_prefix(b"data: ") else { return true };
            received = true;
            let printed = match serde_json::from_slice::<EventView>(json) {
                Ok(view) => print(&mut output, &view),
                Err(error) => {
                    Err(CliError::new(ExitKind::Failed, "cannot understand the node's answer", error.to_string(), ""))
                }
            };

            broken = printed.err();
            broken.is_none()
        });

        let answer = answer.await;
        if let Some(error) = broken {
            return Err(error);
        }

        match answer {
            Err(error @ (ClientError::Problem(_) | ClientError::Nonsense(_))) => return Err(error.into()),
            answer if !args.follow => {
                answer?;
                if !received {
                    ProgressReporter::stderr().notice(NONE);
                }
                return Ok(ExitKind::Ok.code());
            }
            _ => {}
        }

        if !std::mem::replace(&mut away, true) {
            ProgressReporter::stderr().notice("lost the connection to the node; waiting for it to come back");
        }

        tokio::time::sleep(PAUSE).await;
    }
}

fn query(args: &EventsArgs, last_event_id: Option<String>) -> EventsQuery {
    EventsQuery {
        follow: Some(args.follow),
        task: args.task.clone(),
        task_type: args.task_type.clone(),
        device: args.device.clone(),
        kind: (!args.kinds.is_empty()).then(|| args.kinds.join(",")),
        last_event_id,
    }
}

fn print<W: std::io::Write>(output: &mut FormatPrinter<W>, view: &EventView) -> Result<(), CliError> {
    match output.format() {
        OutputFormat::Id if view.task_id.is_none() => Ok(()),
        _ => output.lines(&[view]),
    }
}

impl TableRow for EventView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["AT", "EVENT", "TASK", "TYPE", "DEVICE", "NOTE"], &[]);
    fn id(&self) -> String {
        self.task_id.clone().unwrap_or_default()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let paint = match self.event.as_str() {
            "on_complete" | "peer.up" => ColourRole::Good,
            "on_start" | "on_progress" => ColourRole::Busy,
            "on_error" | "alert" | "peer.lost" | "gap" => ColourRole::Bad,
            _ => ColourRole::Plain,
        };

        // Show the time only; these events are recent.
        let time = self.at.as_deref().and_then(|at| at.split_once('T')).map(|(_, time)| time);
        vec![
            StyledCell::some(time),
            StyledCell { text: format!("{:<12}", self.event), paint },
            StyledCell::some(self.task_id.as_ref()),
            StyledCell::some(self.task_type.as_ref()),
            StyledCell::some(self.device.as_ref().map(|device| format!("on {device}"))),
            StyledCell::new(note(self)),
        ]
    }
}

/// Details beyond the event's own columns.
fn note(view: &EventView) -> String {
    let attempt = view.attempt.filter(|attempt| *attempt > 1).map(|attempt| format!("attempt {attempt}"));
    let run = view.run_seconds.filter(|seconds| *seconds > 0.0).map(|seconds| format!("ran {seconds} s"));
    let progress = view.progress.map(|progress| format!("{progress} %"));
    let status = if view.event == "on_error" { view.status.clone() } else { None };
    let error = view.error.as_ref().map(|error| format!("{}: {}", error.class, error.message));
    let text = Some(words_or(view.cause.as_ref(), &view.text).to_owned()).filter(|text| !text.is_empty());
    let said = [attempt, status, progress, error, text, run];
    said.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
