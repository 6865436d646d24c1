//! Finds the files in a flow that would not arrive where its author expects them.

use crate::describe::command_files::command_line;
use crate::error::CliError;
use crate::progress::ProgressReporter;
use rc_node_client::describe::check_outs;
use rc_node_guess::shell::values::ValueSource;
use rc_node_guess::words::paths::mentions;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::flow::{FlowFileError, FlowPlan, PlannedTask};

/// The parts of a command that the checks need; empty for other tasks.
#[derive(Default)]
struct CommandOutline {
    line: String,
    outs: Vec<String>,
}

fn outline(task: &PlannedTask) -> CommandOutline {
    if task.task_type() != CommandPayload::TASK_TYPE {
        return CommandOutline::default();
    }
    let json = task.request()["payload"].to_string();
    let payload = CommandPayload::decode(json.as_bytes());
    CommandOutline { line: command_line(&payload), outs: payload.out.read().unwrap_or_default() }
}

/// Refuses results outside of a command's directory. Names the first command that seems to expect the files of an
/// earlier one without asking for them, and the first with a value whose shell syntax stays text.
pub(super) fn check_files(plan: &FlowPlan) -> Result<(), FlowFileError> {
    let commands: Vec<_> = plan.tasks.iter().map(outline).collect();
    for (task, command) in plan.tasks.iter().zip(&commands) {
        let checked = check_outs(&command.outs, false).map_err(CliError::from);
        checked.map_err(|error| task.refused("payload.out", &error.in_one_line()))?;
    }

    if let Some(at) = commands.iter().position(|command| ValueSource::Words.is_protected_in(&command.line)) {
        ProgressReporter::stderr().notice(&format!(
            "rc-node: in task `{}`, a value of --set or `each` stays text; for the shell to run it, put it into `variables`",
            plan.tasks[at].name
        ));
    }

    let unasked =
        plan.tasks.iter().zip(&commands).filter(|(task, _)| task.uses.is_empty()).find_map(|(task, command)| {
            let is_expected =
                |out: &&String| !command.outs.contains(out) && mentions(&command.line, out).next().is_some();
            task.after
                .iter()
                .find_map(|at| Some((task, &plan.tasks[*at], commands[*at].outs.iter().find(is_expected)?)))
        });
    if let Some((task, earlier, file)) = unasked {
        ProgressReporter::stderr().notice(&format!(
            "rc-node: task `{}` names {file}, which it gets from `{earlier}` only with \"{{{{tasks.{earlier}.result.files}}}}\" in its `in`",
            task.name,
            earlier = earlier.name,
        ));
    }
    Ok(())
}
