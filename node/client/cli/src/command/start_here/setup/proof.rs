//! Shows that a device works after `setup`.

use super::say;
use crate::error::{CliError, ExitKind};
use crate::follow::task::{self, WaitLimits, WaitOutcome};
use crate::interrupt::InterruptListener;
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_model::routes::{CANCEL, CLUSTER, SUBMIT};
use rc_scheduler::Status;
use serde_json::json;
use std::time::Duration;

/// Runs a task on this device. One that has to wait, as for a charger, is no failure of the setup.
pub(super) async fn run_task(session: &mut NodeSession, runs_commands: bool) -> Result<(), CliError> {
    let device = session.client.call(CLUSTER.call()).await?;
    let argv = if cfg!(windows) { ["cmd", "/c", "exit"] } else { ["sh", "-c", "exit"] };
    let (task_type, payload) = if runs_commands { ("command", json!({ "argv": argv })) } else { ("echo", json!({})) };
    let task = json!({ "task_type": task_type, "payload": payload, "requirements": { "only_devices": [device.id] } });
    let id = match session.client.call(SUBMIT.call().body(task.to_string().into_bytes())).await.map_err(CliError::from)
    {
        Err(error) if error.exit == ExitKind::NotAllowed => {
            say("no test task has run, because the role of this device lets it submit none");
            return Ok(());
        }
        accepted => accepted?.task_id,
    };

    let limits = WaitLimits { timeout: Some(Duration::from_mins(1)), needs_device: true };
    let mut progress = ProgressReporter::terminal_only();
    let outcome = task::one(&mut session.client, &id, limits, &mut InterruptListener::arm()?, &mut progress).await?;
    progress.clear();

    let why = match outcome {
        WaitOutcome::Settled(task) if task.status() == Some(Status::Completed) => {
            say(&format!("{} is ready: a test task has run on it", device.name));
            device.sandbox_advice.iter().for_each(|advice| say(&format!("for a stronger sandbox: {advice}")));
            return Ok(());
        }
        WaitOutcome::Settled(_) => {
            return Err(CliError::new(ExitKind::Failed, "the test task has failed", "", format!("rc-node show {id}")));
        }
        WaitOutcome::NoFit(why) => why.words,
        WaitOutcome::TimedOut(state) => state.words,
        WaitOutcome::Interrupted => "interrupted".to_owned(),
    };
    session.client.call(CANCEL.of(&id)).await?;
    say(&format!("{} is set up, but the test task was cancelled: {why}", device.name));
    Ok(())
}
