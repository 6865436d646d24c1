//! `plan`: shows where a task would run, without submitting it.

use crate::args::{ExecOnlyFlags, SubmitArgs};
use crate::describe::input::SubmitInput;
use crate::describe::request::SubmitTasks;
use crate::error::{CliError, ExitKind};
use crate::follow::task::fits_nowhere;
use crate::follow::{explanation, task_list};
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::api::ExplainView;
use rc_node_model::routes::PLAN;

pub(crate) async fn plan(paths: &NodePaths, mut args: SubmitArgs) -> Result<u8, CliError> {
    if args.exec != ExecOnlyFlags::default() {
        return Err(CliError::usage("`plan` does not take -d, -i, -t, -T, --all or --no-backup", "leave it out"));
    }
    if args.is_program() {
        crate::describe::submit_line::program_as_payload(&mut args);
    }

    let input = SubmitInput::read(paths, &args).await?;
    let (tasks, files) = SubmitTasks::read(&args, &input)?;
    let draft = tasks.checked_draft(&files)?;
    let mut session = NodeSession::daemon_or_embedded(paths, draft.command_permission()).await?;
    let done = async {
        let after = task_list::ids(&mut session, &args.after).await?;
        let body = draft.with_after(&after)?.body();
        let many = body.many;
        let call = PLAN.call().body(body.bytes);
        let answer = session.client.request(call.method, &call.uri, call.body).await?;
        let views: Vec<ExplainView> = if many { answer.json()? } else { vec![answer.json()?] };
        let mut output = FormatPrinter::stdout(args.output.output);

        match (output.format(), &views[..]) {
            (OutputFormat::Json, [one]) if !many => output.json(one)?,
            (OutputFormat::Json, _) => output.json(&views)?,
            (OutputFormat::Jsonl, _) => views.iter().try_for_each(|view| output.json(view))?,
            (OutputFormat::Id, _) => {
                let chosen: String =
                    views.iter().flat_map(|view| &view.chosen).map(|name| format!("{name}\n")).collect();
                output.text(&chosen)?;
            }
            (OutputFormat::Table | OutputFormat::Wide, _) => {
                for (paths, view) in views.iter().enumerate() {
                    output.text(if paths == 0 { "" } else { "\n" })?;
                    explanation::print(&mut output, view)?;
                }
            }
        }
        Ok(exit(&views).code())
    };
    let done = done.await;
    session.close();
    done
}

/// The exit code of `submit` for these tasks, or 1 if one of them is certain to fail.
fn exit(views: &[ExplainView]) -> ExitKind {
    if views.iter().any(|view| view.task.error.is_some()) {
        ExitKind::Failed
    } else if views.iter().any(|view| fits_nowhere(view.task.status(), view.task.reason.as_deref())) {
        ExitKind::NoFit
    } else {
        ExitKind::Ok
    }
}
