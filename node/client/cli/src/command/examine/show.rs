//! `show`: prints a job, or a task and its attempts.

use crate::args::{IdArgs, TaskSelection};
use crate::client::ApiClient;
use crate::deliver::task_result::command_output;
use crate::error::{CliError, ExitKind};
use crate::flow;
use crate::follow::job;
use crate::follow::task::waits_for_device;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::session::{NodePaths, NodeSession};
use rc_node_base::disks::known_disks::AbsentDisk;
use rc_node_client::resolve::JobIntent;
use rc_node_model::api::{AttemptView, OpenAttempt, TaskDetail};
use rc_node_model::routes::{FLOW, RESULT, TASK};
use rc_scheduler::Status;
use serde::Serialize;

pub(crate) async fn show(paths: &NodePaths, args: IdArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let mut output = FormatPrinter::stdout(args.output.output);
    let target = job::resolve(&mut session, &args.id, JobIntent::Show).await?;
    if let Some(found) = target.job {
        if found.kind == "flow" {
            flow::print(&mut output, &session.client.call(FLOW.of(&target.id)).await?)?;
        } else {
            let view = job::look(&mut session, &target.id, TaskSelection::Failed, job::LISTED).await?;
            job::print(&mut session, &mut output, &view).await?;
        }
        if matches!(output.format(), OutputFormat::Table | OutputFormat::Wide) {
            job::pace::print(&mut session.client, &mut output, &found).await?;
        }
        return Ok(ExitKind::Ok.code());
    }

    let task = session.client.call(TASK.of(&target.id)).await?;
    output.one(&task)?;
    let people = matches!(output.format(), OutputFormat::Table | OutputFormat::Wide);
    if people && !task.attempts.is_empty() {
        output.text("\n")?;
        output.list(&started(&task))?;
        if task.task_type.as_deref() == Some("command") {
            output.prose(
                &crate::deliver::kept_work_dir::summary(&mut session.client, &task.task_id).await.unwrap_or_default(),
                2,
            )?;
            output.prose(&absent_disks(&mut session.client, &task).await.unwrap_or_default(), 2)?;
        }
    }
    Ok(ExitKind::Ok.code())
}

/// The notices in a command's result about disks that were not mounted.
async fn absent_disks(client: &mut ApiClient, task: &TaskDetail) -> Option<String> {
    task.status().filter(|status| status.is_terminal())?;
    let output = command_output(&client.call(RESULT.of(&task.task_id)).await.ok()?)?;

    let stderr = String::from_utf8_lossy(output.stderr());
    let notices = AbsentDisk::notices_in(&stderr).map(|line| line.trim_start_matches("rc-node: "));
    Some(notices.flat_map(|notice| ["\n", notice, "\n"]).collect())
}

/// An attempt, with what its record alone does not tell.
#[derive(Serialize)]
struct AttemptDetails<'a> {
    #[serde(skip)]
    again: bool,
    #[serde(skip)]
    outcome: &'a str,
    #[serde(flatten)]
    attempt: &'a AttemptView,
}

fn started(task: &TaskDetail) -> Vec<AttemptDetails<'_>> {
    let mut last = 0;
    let rows = task.attempts.iter().map(|attempt| {
        let AttemptView { attempt: number, beside, outcome, .. } = attempt;
        // An attempt that ended with its device does not count as a try, so the next one has the same number.
        let again = beside.is_none() && std::mem::replace(&mut last, *number) == *number;
        let runs = task.status() == Some(Status::Running) && beside.is_none();
        let outcome = match attempt.outcome() {
            // The device that runs it has answered meanwhile.
            Some(OpenAttempt::Assigned) if runs => OpenAttempt::Running.word(),
            // The task waits for another device, because this one is gone.
            Some(OpenAttempt::Assigned | OpenAttempt::Running) if waits_for_device(task.status()) => "device offline",
            _ => outcome,
        };
        AttemptDetails { again, outcome, attempt }
    });
    rows.collect()
}

impl TableRow for AttemptDetails<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = AttemptView::HEAD;
    const FIT: TableFit = AttemptView::FIT;
    fn id(&self) -> String {
        self.attempt.id()
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        let mut cells = self.attempt.cells(style);
        if self.again {
            cells[0].text.push_str(" again");
        }
        if self.outcome != self.attempt.outcome {
            cells[2] = StyledCell::status(self.outcome);
        }
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_attempts_agrees_with_the_task_and_its_history() {
        let attempt = |epoch: u64, number: u32, outcome: &str, beside: Option<u64>| AttemptView {
            epoch,
            attempt: number,
            device: "pixel".to_owned(),
            device_id: String::new(),
            guardian: String::new(),
            started_at: None,
            finished_at: None,
            outcome: outcome.to_owned(),
            cause: rc_node_model::reasons::CodedReason::of_outcome(outcome),
            late: false,
            beside,
        };
        let style = OutputStyle::of_stdout();
        let shown = |status: &str, attempts: Vec<AttemptView>| {
            let task = serde_json::json!({
                "task_id": "t", "status": status, "attempts": attempts, "disks": 0, "trace_id": "",
                "requirements": null, "retry": null, "required_permissions": [],
            });
            let task: TaskDetail = serde_json::from_str(&task.to_string()).unwrap();
            let cells = |row: &AttemptDetails<'_>| row.cells(&style).into_iter().map(|cell| cell.text);
            started(&task).iter().map(|row| cells(row).take(3).collect::<Vec<_>>().join(" ")).collect::<Vec<_>>()
        };
        let all = vec![
            attempt(1, 1, "crashed", None),
            attempt(2, 1, "task_error", None),
            attempt(3, 2, "running", None),
            attempt(4, 2, "assigned", Some(3)),
        ];
        let expected =
            ["1 pixel the device crashed", "1 again pixel task_error", "2 pixel running", "2 copy pixel assigned"];
        assert_eq!(shown("running", all), expected);
        assert_eq!(shown("running", vec![attempt(1, 1, "assigned", None)]), ["1 pixel running"]);
        assert_eq!(shown("pending", vec![attempt(1, 1, "running", None)]), ["1 pixel device offline"]);
        assert_eq!(shown("cancelled", vec![attempt(1, 1, "lost", None)]), ["1 pixel lost with its device"]);
    }
}
