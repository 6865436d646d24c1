//! `flow`: runs tasks that depend on each other; checks and draws flows, and shows the state of each task.

use crate::args::{FlowArgs, FlowVerb};
use crate::deliver::aftermath::name_batch_files;
use crate::error::{CliError, ExitKind};
use crate::flow::{FlowRun, check_types, print, read, read_with, run, shown_when_over, supply_programs};
use crate::follow::job::JobDetails;
use crate::output::{FormatPrinter, OutputFormat};
use crate::prepare::programs::ProgramSupply;
use crate::session::{NodePaths, NodeSession};
use rc_node_client::ClientPolicy;
use rc_node_model::flow::tree::{DocumentField, DocumentValue};
use rc_node_model::flow::{DocumentNode, graph};
use rc_node_model::routes::{FLOW, FLOWS};

pub(crate) async fn flow(paths: Option<NodePaths>, args: FlowArgs) -> Result<u8, CliError> {
    let paths = || {
        paths
            .clone()
            .ok_or_else(|| CliError::usage("there is no home directory", "choose a data directory with --data-dir"))
    };
    match args.verb {
        FlowVerb::Validate { file, set } => {
            let (_, plan, _) = read(&file, &set, paths().ok().as_ref())?;
            check_types(paths().ok(), &file, &plan.tasks).await?;
            let edges: usize = plan.tasks.iter().map(|task| task.after.len() + task.ids.len()).sum();
            let count = plan.tasks.iter().filter(|task| !task.is_barrier()).count();
            let tasks = if count == 1 { "task" } else { "tasks" };
            let dependencies = if edges == 1 { "dependency" } else { "dependencies" };
            let text = format!("{count} {tasks}, {edges} {dependencies}: the flow is valid\n");
            FormatPrinter::stdout(OutputFormat::Table).text(&text)?;
            Ok(ExitKind::Ok.code())
        }
        FlowVerb::Graph { file, set, output } => {
            let (_, plan, _) = read(&file, &set, paths().ok().as_ref())?;
            FormatPrinter::stdout(OutputFormat::Table).text(&graph::draw(&plan, output.into()))?;
            Ok(ExitKind::Ok.code())
        }
        FlowVerb::Run { file, set, run: flags, here, yes, dry_run } => {
            let (mut root, plan, files) = read_with(&file, &set, paths().ok().as_ref(), here)?;
            let paths = paths()?;
            let is_keyed = flags.idempotency_key.is_some();
            let supply = ProgramSupply::new(&paths, ClientPolicy::TASK_LIST);
            let supply = ProgramSupply { has_folder: here, is_fixed: is_keyed, is_dry_run: dry_run, ..supply };
            supply_programs(&mut root, supply, &flags.software.with).await?;
            if dry_run {
                return crate::describe::command_files::print_preview(&files.preview(&paths, &plan, yes)?);
            }

            // A repeated key may come with the same flow in another file.
            if !is_keyed {
                describe(&mut root, &file);
            }
            let flow = FlowRun { flow: root, files, has_folder: here, is_confirmed: yes };
            run(&paths, &mut NodeSession::daemon(&paths).await?, flow, &set, &flags).await
        }
        FlowVerb::Show { id, wait, output } => {
            let mut session = NodeSession::daemon(&paths()?).await?;
            let mut output = FormatPrinter::stdout(output.output);
            match wait.wait {
                Some(timeout) => {
                    let code = shown_when_over(&mut session, &id, timeout, JobDetails::Always, &mut output).await?;
                    Ok(name_batch_files(&mut session.client, &id, code).await)
                }
                None => {
                    let view = session.client.call(FLOW.of(&id)).await?;
                    print(&mut output, &view)?;
                    Ok(ExitKind::Ok.code())
                }
            }
        }
        FlowVerb::Ls { limit, output } => {
            let mut session = NodeSession::daemon(&paths()?).await?;
            crate::follow::job::list(&mut session, FLOWS, limit, output.output).await
        }
    }
}

/// Gives a flow that has no description the command that runs it, for the lists of jobs.
fn describe(flow: &mut DocumentNode, file: &str) {
    const CHARS_MAX: usize = 200;
    if flow.get("description").is_none()
        && let DocumentValue::Map(fields) = &mut flow.kind
    {
        let line = format!("rc-node flow run {}", rc_scheduler::shell_word(file));
        let line: String = line.chars().filter(|c| !c.is_control() && *c != '{').take(CHARS_MAX).collect();
        let value = DocumentNode::at(flow.place, line.into());
        fields.push(DocumentField { place: flow.place, name: "description".to_owned(), value });
    }
}
