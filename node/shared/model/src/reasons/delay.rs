//! The words for a command that holds up its job, and that no other device may take over.

use rc_node_base::units::show_duration;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The step that takes long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DelayedStep {
    /// The device does not answer.
    Answer,
    /// The input has not reached the device.
    Input,
    /// The command runs longer than the others of its job.
    Run,
    /// The results have not left the device.
    Results,
}

pub(super) fn held_up(device: &str, step: DelayedStep, seconds: u64, grant: Option<&str>) -> String {
    let time = show_duration(Duration::from_secs(seconds));
    let what = match step {
        DelayedStep::Answer => format!("has not answered for {time}"),
        DelayedStep::Input => format!("has been fetching the input for {time}"),
        DelayedStep::Run => format!("has run it for {time}, longer than the job's other commands took"),
        DelayedStep::Results => format!("has been sending the results for {time}"),
    };

    let why = match grant {
        Some(grant) => format!("a second run could repeat its effects ({grant})"),
        None => "a second run needs sandboxes or --idempotent, and no GPU, sensor or --exclusive".to_owned(),
    };
    let advice = match step {
        DelayedStep::Run => "Wait",
        _ => "Check that device's connection",
    };
    format!(
        "waits for {device}, which {what}. Unless {device} is lost, no other device takes it over, because {why}. \
         {advice}, or stop the node on {device} to run the command again elsewhere"
    )
}
