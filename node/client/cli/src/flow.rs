//! Reads, checks, submits and shows flows, from files and from templates.

mod checks;
mod commands;
mod files;
mod here;

pub(crate) use commands::supply_programs;

use crate::args::{BackupFlag, RunFlags, SetFlags};
use crate::batch::ending::JobEnding;
use crate::catalog::register;
use crate::describe::input::{FLOW_BYTES_MAX, InputText};
use crate::describe::key_values::texts;
use crate::error::{CliError, ExitKind};
use crate::follow::job::{BatchWaitOutcome, JobDetails, over_code, wait_over, wait_silently};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::SendOptions;
use crate::submit::{accepted_code, report_accepted, send_batch};
use files::FlowFiles;
use rc_node_client::ClientPolicy;
use rc_node_client::prepare::InputStager;
use rc_node_model::api as model;
use rc_node_model::api::{BUILT_IN_TYPES, BatchAccepted, FlowView, StoredTemplate, flow_tasks};
use rc_node_model::flow::plan::{PlanningError, set_of, without};
use rc_node_model::flow::tree::{DocumentField, DocumentValue};
use rc_node_model::flow::{
    DocumentNode, FlowDefinition, FlowFileError, FlowFormat, FlowPlan, PlannedTask, number_literals,
};
use rc_node_model::routes::{FLOW, RUN_FLOW};
use rc_node_model::task_types::folder::FolderOrigin;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use tokio::time::Instant;

/// Refuses task types that look like typing errors. Without a running node, only the built-in types are known.
pub(crate) async fn check_types(paths: Option<NodePaths>, file: &str, tasks: &[PlannedTask]) -> Result<(), CliError> {
    let mut offered = BTreeSet::new();
    if tasks.iter().any(|task| !BUILT_IN_TYPES.contains(&task.task_type()))
        && let Some(paths) = paths
        && let Ok(mut session) = NodeSession::daemon(&paths).await
    {
        offered = register::known_types(&mut session).await?;
    }
    let checked = model::check_types(tasks, &offered);
    checked.map_err(|refused| not_valid(&format!("{}:{refused}", shown(file))))
}

/// The name of a file in messages.
fn shown(file: &str) -> &str {
    if file == "-" { "standard input" } else { file }
}

/// Reads a flow from a file and checks all that can be checked without a node.
pub(crate) fn read(
    file: &str,
    set: &SetFlags,
    paths: Option<&NodePaths>,
) -> Result<(DocumentNode, FlowPlan, FlowFiles), CliError> {
    read_with(file, set, paths, false)
}

/// The same; its commands may get the folder of `--here`.
pub(crate) fn read_with(
    file: &str,
    set: &SetFlags,
    paths: Option<&NodePaths>,
    has_folder: bool,
) -> Result<(DocumentNode, FlowPlan, FlowFiles), CliError> {
    let text = InputText::open(Path::new(file), false)?.read(FLOW_BYTES_MAX)?;
    let refused = |error: FlowFileError| refused(&error, &format!("{}:{error}", shown(file)));
    let mut root = number_literals::read(FlowFormat::of(file, &text), &text).map_err(refused)?;
    if text.contains("only_devices") {
        crate::prepare::local_view::note_named_devices();
    }
    files::expand_software(&mut root, file, paths)?;
    if has_folder {
        here::add(&mut root, &FolderOrigin::default());
    }

    let plan = plan(&root, set)?.map_err(refused)?;
    if has_folder {
        here::warn_of_order(&plan);
    }

    let files = FlowFiles::find(file, &plan).map_err(refused)?;
    let table = files.table(&mut InputStager::default())?.map(|table| DocumentNode::at(root.place, table));
    let plan = plan.with_files(table.as_ref()).map_err(refused)?;
    flow_tasks(&plan).map_err(refused)?;
    checks::check_files(&plan).map_err(refused)?;
    Ok((root, plan, files))
}

/// Says what is wrong with a flow. `why` is the message with its place.
fn refused(refused: &FlowFileError, why: &str) -> CliError {
    match refused {
        // The message ends with what to do.
        FlowFileError { is_open: true, .. } => CliError { hint: String::new(), ..not_valid(why) },
        _ => not_valid(why),
    }
}

pub(crate) fn not_valid(why: &str) -> CliError {
    CliError::new(ExitKind::Usage, "the flow is not valid", why, "correct the flow")
}

fn plan(root: &DocumentNode, set: &SetFlags) -> Result<Result<FlowPlan, FlowFileError>, CliError> {
    let set = variables(root, set)?;
    let definition = FlowDefinition::new(root).map_err(PlanningError::File);
    match definition.and_then(|definition| FlowPlan::with_variables(&definition, &set)) {
        Ok(plan) => Ok(Ok(plan)),
        Err(PlanningError::File(error)) => Ok(Err(error)),
        Err(PlanningError::UnknownVariable(why)) => {
            Err(CliError::new(ExitKind::Usage, "--set has an unknown variable", why, "correct its name"))
        }
    }
}

/// Reads a template from a file and checks all that does not depend on the variables of `--set`.
pub(crate) async fn read_template(paths: &NodePaths, file: &str) -> Result<DocumentNode, CliError> {
    let text = InputText::open(Path::new(file), false)?.read(FLOW_BYTES_MAX)?;
    let refused = |refused: FlowFileError| not_valid(&format!("{}:{refused}", shown(file)));
    let mut root = number_literals::read(FlowFormat::of(file, &text), &text).map_err(refused)?;
    files::expand_software(&mut root, file, Some(paths))?;
    let tasks = StoredTemplate::new(root.clone()).and_then(|template| template.check()).map_err(refused)?;
    check_types(Some(paths.clone()), file, &tasks).await?;
    Ok(root)
}

/// Fills in a stored template's variables. Errors name no line, because the user does not see the stored text.
pub(crate) fn of_template(name: &str, flow: &str, set: &SetFlags) -> Result<DocumentNode, CliError> {
    let refused = |error: FlowFileError| refused(&error, &format!("template {name}: {}", error.message));
    let root = DocumentNode::read(FlowFormat::Json, flow).map_err(refused)?;
    let plan = plan(&root, set)?.and_then(|plan| plan.with_files(None)).map_err(refused)?;
    // The flow was checked when it was stored, so only a variable's value can be wrong.
    let of_value = |error: FlowFileError| CliError { hint: "correct the values of --set".to_owned(), ..refused(error) };
    flow_tasks(&plan).map_err(of_value)?;
    Ok(root)
}

/// The variables of `--set` for this flow.
fn variables(root: &DocumentNode, set: &SetFlags) -> Result<BTreeMap<String, DocumentNode>, CliError> {
    let pairs: Vec<_> = texts("--set", &set.set)?.into_iter().collect();
    Ok(number_literals::kept_set(root, set_of(&pairs)))
}

/// The request for a flow.
pub(crate) fn body(flow: DocumentNode, set: &SetFlags, submitter: Option<&String>) -> Result<Vec<u8>, CliError> {
    let at = flow.place;
    let set = variables(&flow, set)?;
    let field = |name: &str, value| DocumentField { place: at, name: name.to_owned(), value };
    let (rest, defaults) = without(flow, "defaults");
    let mut fields = rest.fields().to_vec();
    let mut defaults = defaults.map_or_else(Vec::new, |defaults| defaults.fields().to_vec());
    if let Some(submitter) = submitter {
        defaults.retain(|field| field.name != "submitter");
        defaults.push(field("submitter", DocumentNode { place: at, kind: DocumentValue::Text(submitter.clone()) }));
    }
    fields.push(field("defaults", DocumentNode { place: at, kind: DocumentValue::Map(defaults) }));
    let set = set.into_iter().map(|(name, value)| field(&name, value)).collect();
    fields.push(field("set", DocumentNode { place: at, kind: DocumentValue::Map(set) }));
    let body = serde_json::to_vec(&DocumentNode { place: at, kind: DocumentValue::Map(fields) });
    body.map_err(|error| CliError::usage(error.to_string(), ""))
}

/// Gives a label to the tasks of a flow whose defaults have no labels.
fn with_label(flow: DocumentNode, (name, value): (String, String)) -> DocumentNode {
    let place = flow.place;
    let field = |name: &str, kind| DocumentField { place, name: name.to_owned(), value: DocumentNode { place, kind } };
    let (rest, defaults) = without(flow, "defaults");
    let mut defaults = defaults.map_or_else(Vec::new, |defaults| defaults.fields().to_vec());
    if defaults.iter().all(|field| field.name != "labels") {
        defaults.push(field("labels", DocumentValue::Map(vec![field(&name, DocumentValue::Text(value))])));
    }

    let fields = rest.fields().iter().cloned().chain([field("defaults", DocumentValue::Map(defaults))]);
    DocumentNode { place, kind: DocumentValue::Map(fields.collect()) }
}

/// A flow that is ready to run.
pub(crate) struct FlowRun {
    pub(crate) flow: DocumentNode,
    pub(crate) files: FlowFiles,
    /// It has `--here`.
    pub(crate) has_folder: bool,
    /// `--yes`.
    pub(crate) is_confirmed: bool,
}

/// Prepares and submits a flow, waits for it on request, and returns the exit code.
pub(crate) async fn run(
    paths: &NodePaths,
    session: &mut NodeSession,
    FlowRun { mut flow, files, has_folder, is_confirmed }: FlowRun,
    set: &SetFlags,
    flags: &RunFlags,
) -> Result<u8, CliError> {
    let options = SendOptions { is_confirmed, is_keyed: flags.idempotency_key.is_some(), keeps_links: false };
    let prepared = files.prepare(paths, &mut flow, ClientPolicy::TASK_LIST, options).await?;

    let began = Some(Instant::now());
    let key = flags.idempotency_key.as_deref();
    let label = crate::submit::watched::label().filter(|_| flags.submission.wait.wait.is_some() && key.is_none());
    let body = body(label.into_iter().fold(flow, with_label), set, flags.submitter.as_ref())?;
    let call = RUN_FLOW.call().query(&flags.submission.query()).body(body);
    let accepted = send_batch(session, call, key, flags.traceparent, flags.submission.wait.wait).await?;
    prepared.note_submission(paths, &accepted.batch_id);

    let kind = if has_folder { RunKind::FlowWithFolder } else { RunKind::Flow };
    follow(paths, session, accepted, began, kind, flags).await
}

/// The kind of job that a flow or a template has become.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunKind {
    Flow,
    /// A flow with `--here`, whose files are written to the current directory.
    FlowWithFolder,
    /// The batch of a template that takes files.
    Batch,
}

/// Prints the id of an accepted job, waits for it on request, and returns the exit code.
pub(crate) async fn follow(
    paths: &NodePaths,
    session: &mut NodeSession,
    accepted: BatchAccepted,
    began: Option<Instant>,
    kind: RunKind,
    flags: &RunFlags,
) -> Result<u8, CliError> {
    let noun = if kind == RunKind::Batch { "batch" } else { "flow" };
    let mut output = FormatPrinter::stdout(flags.submission.output.output);
    let Some(timeout) = report_accepted(&accepted, &flags.submission, noun, &mut output)? else {
        return Ok(accepted_code(&accepted));
    };
    let id = &accepted.batch_id;
    let ended = match output.format() {
        OutputFormat::Id => wait_silently(session, id, timeout, noun).await,
        _ => shown_when_over(session, id, timeout, JobDetails::AfterFailure, &mut output).await,
    };
    let code = ended.map_err(|error| error.while_waiting(&format!("{noun} {id}"), &format!("rc-node wait {id}")))?;

    let ending = JobEnding { id: accepted.batch_id, code, began };
    if kind == RunKind::FlowWithFolder {
        ending.fetch_files(paths, session, BackupFlag::default()).await
    } else {
        Ok(ending.leave_files(session).await)
    }
}

pub(crate) async fn shown_when_over<W: std::io::Write>(
    session: &mut NodeSession,
    id: &str,
    timeout: Option<std::time::Duration>,
    details: JobDetails,
    output: &mut FormatPrinter<W>,
) -> Result<u8, CliError> {
    match wait_over(session, id, timeout, "flow").await? {
        BatchWaitOutcome::Code(code) => Ok(code),
        BatchWaitOutcome::Over(batch) => {
            let view = session.client.call(FLOW.of(&batch.batch_id)).await?;
            if !details.are_shown(&batch, output) {
                output.list(&view.tasks)?;
                return Ok(over_code(&batch));
            }

            output.look_at_the_clock();
            print(output, &view)?;
            if output.format() == OutputFormat::Table {
                let id = &batch.batch_id;
                let hint = format!("the answers: rc-node result {id}; the files: rc-node batch files {id}");
                ProgressReporter::stderr().notice(&hint);
            }
            Ok(over_code(&batch))
        }
    }
}

/// Prints the flow and all its tasks.
pub(crate) fn print<W: std::io::Write>(output: &mut FormatPrinter<W>, view: &FlowView) -> Result<(), CliError> {
    if view.batch.more {
        let shown = view.tasks.len();
        let id = &view.batch.batch_id;
        ProgressReporter::stderr()
            .notice(&format!("the first {shown} tasks are listed; for others: rc-node result {id}"));
    }
    match output.format() {
        OutputFormat::Table | OutputFormat::Wide => {
            output.one(&view.batch)?;
            output.text("\n")?;
            output.list(&view.tasks)
        }
        OutputFormat::Json => output.json(view),
        OutputFormat::Jsonl | OutputFormat::Id => output.list(&view.tasks),
    }
}
