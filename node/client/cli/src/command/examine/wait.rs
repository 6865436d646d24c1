//! `wait`: waits for jobs and tasks, and prints their results.

use crate::args::{TaskSelection, WaitArgs};
use crate::batch::ending::JobEnding;
use crate::deliver::{aftermath, task_result};
use crate::error::CliError;
use crate::flow;
use crate::follow::job;
use crate::follow::job::JobDetails;
use crate::follow::task::{self, WaitLimits, WaitOutcome, WatchedState};
use crate::follow::task_list::many;
use crate::interrupt::InterruptListener;
use crate::output::FormatPrinter;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_client::follow::job_view;
use rc_node_client::resolve::JobIntent;
use std::time::Instant;

pub(crate) async fn wait(paths: &NodePaths, args: WaitArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let mut jobs = Vec::new();
    let mut ids = Vec::new();
    let mut namesakes = Vec::new();
    for text in &args.ids {
        let target = job::resolve(&mut session, text, JobIntent::Wait).await?;
        match target.job {
            Some(job) => jobs.push(job),
            None => ids.push(target.id),
        }
        namesakes.extend(target.namesake);
    }

    let began = Instant::now();
    let left = || args.timeout.map(|timeout| timeout.saturating_sub(began.elapsed()));

    let mut ends = Vec::new();
    for found in jobs {
        let id = &found.batch_id;
        let mut output = FormatPrinter::stdout(args.output.output);
        let code = if found.kind == "flow" {
            flow::shown_when_over(&mut session, id, left(), JobDetails::AfterFailure, &mut output).await?
        } else {
            job::wait_for(
                &mut session,
                id,
                left(),
                (TaskSelection::Failed, job::LISTED),
                JobDetails::AfterFailure,
                &mut output,
            )
            .await?
        };

        if !aftermath::has_ended(code) {
            return Ok(code);
        }

        ends.push(Ok(JobEnding { id: found.batch_id, code, began: None }.leave_files(&mut session).await));
    }
    if !ids.is_empty() {
        let mut client = session.client.another();
        let mut end = wait_for_tasks(session, WaitArgs { ids, timeout: left(), ..args }).await;
        for namesake in namesakes {
            let now = job_view(&mut client, &namesake.batch_id).await.unwrap_or(namesake);
            end = end.map(|code| job::with_namesake(code, Some(&now)));
        }
        ends.push(end);
    }
    Ok(job::joint_code(ends))
}

async fn wait_for_tasks(mut session: NodeSession, args: WaitArgs) -> Result<u8, CliError> {
    let mut output = FormatPrinter::stdout(args.output.output);
    let mut progress = ProgressReporter::stderr();
    let mut interrupt = InterruptListener::arm()?;
    if let [id] = &args.ids[..] {
        let limits = WaitLimits { timeout: args.timeout, needs_device: false };
        let ended = task::one(&mut session.client, id, limits, &mut interrupt, &mut progress).await?;
        return match ended {
            WaitOutcome::Settled(view) => {
                task_result::print(&session.client, &mut output, &view).await.inspect(|_| aftermath::name_files(&view))
            }
            WaitOutcome::TimedOut(state) => {
                Err(task::timed_out(&state, format!("rc-node explain {id} (the task continues)")))
            }
            WaitOutcome::NoFit(why) => {
                Err(task::timed_out(&WatchedState::pending(&why), format!("rc-node explain {id} (the task continues)")))
            }
            WaitOutcome::Interrupted => Ok(interrupt.code()),
        };
    }

    let code = many(&mut session, &args.ids, args.timeout, &mut interrupt, &mut output, &mut progress).await?;
    if crate::deliver::aftermath::has_ended(code) {
        aftermath::name_files_of(&mut session.client, &args.ids).await;
    }
    Ok(code)
}
