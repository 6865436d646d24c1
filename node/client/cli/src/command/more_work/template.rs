//! `template`: stores flows by name in the catalog, and lists, shows, runs and removes them.

use crate::args::{RunFlags, SetFlags, TemplateArgs, TemplateLine, TemplateVerb};
use crate::catalog::{self, ListedEntry};
use crate::command::shared::stored::stored_template::{definition, find, missing, to_run, value};
use crate::describe::key_values::texts;
use crate::error::{CliError, ExitKind};
use crate::flow;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::prepare::programs::ProgramSupply;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::LocalSource;
use crate::submit::send_batch;
use rc_node_base::names::checked;
use rc_node_client::ClientPolicy;
use rc_node_model::api::{StoredTemplate, TemplateRunRequest, UploadedFile};
use rc_node_model::catalog::{NewEntry, TemplateKind};
use rc_node_model::flow::definition::TAKES_FILES;
use rc_node_model::flow::{DocumentNode, SourcePosition};
use rc_node_model::routes::RUN_TEMPLATE;
use serde::Serialize;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::PathBuf;
use tokio::time::Instant;

/// Longest template in bytes of JSON; it travels as a task's payload.
const TEMPLATE_BYTES_MAX: usize = rc_scheduler::PAYLOAD_BYTES_MAX;

#[derive(Serialize)]
struct TemplateRow {
    name: String,
    task_id: String,
    description: Option<String>,
    tasks: usize,
    takes_files: bool,
    #[serde(skip)]
    becomes: String,
}

/// The number of tasks that a template becomes. An entry with `each` makes one for each value of its list, which a
/// variable may fill when the template runs.
fn becomes(entries: &[&Value]) -> String {
    let lists: Vec<_> = entries.iter().map(|entry| entry.get("each")).collect();
    let known = lists.iter().map(|each| each.and_then(Value::as_array).map_or(1, Vec::len));
    let is_open = lists.iter().any(|each| each.is_some_and(|each| !each.is_array()));
    format!("{}{}", known.sum::<usize>(), if is_open { " or more" } else { "" })
}

pub(crate) async fn template(paths: &NodePaths, args: TemplateArgs) -> Result<u8, CliError> {
    match args.verb {
        TemplateVerb::Add { name, file, line, software } => {
            add(paths, &name, file.as_deref(), &line, &software.with).await
        }
        TemplateVerb::Run { name, files, set, run } => {
            let mut session = NodeSession::daemon(paths).await?;
            let task = find(&mut session, &name).await?;
            let flow = to_run(&mut session, &task).await?;
            if value(&flow)[TAKES_FILES] == true {
                return run_with_files(paths, &mut session, &name, &files, &set, &run).await;
            }
            if !files.is_empty() {
                let hint =
                    "leave out the files; `rc-node template add NAME --command LINE` stores one that takes files";
                return Err(CliError::usage(format!("the template {name:?} takes no files"), hint));
            }

            let mut flow = flow::of_template(&name, flow.get(), &set)?;
            let supply = ProgramSupply::new(paths, ClientPolicy::TASK_LIST);
            let supply = ProgramSupply { is_fixed: run.idempotency_key.is_some(), ..supply };
            flow::supply_programs(&mut flow, supply, &run.software.with).await?;

            let flow = flow::FlowRun { flow, files: Default::default(), has_folder: false, is_confirmed: false };
            flow::run(paths, &mut session, flow, &set, &run).await
        }
        TemplateVerb::Show { name } => {
            let mut session = NodeSession::daemon(paths).await?;
            let task = find(&mut session, &name).await?;
            let flow = definition(&mut session, &task).await?;
            FormatPrinter::stdout(OutputFormat::Json).json(&value(&flow))?;
            Ok(ExitKind::Ok.code())
        }
        TemplateVerb::Ls { output } => {
            let mut session = NodeSession::daemon(paths).await?;
            let mut rows = Vec::new();
            for ListedEntry { name, task_id } in catalog::list::<TemplateKind>(&mut session).await? {
                let flow = definition(&mut session, &task_id).await?;
                let flow = value(&flow);
                let entries: Vec<&Value> = match &flow["tasks"] {
                    Value::Array(tasks) => tasks.iter().collect(),
                    tasks => tasks.as_object().into_iter().flat_map(serde_json::Map::values).collect(),
                };
                let tasks = entries.len();
                let takes_files = flow[TAKES_FILES] == true;
                let becomes = if takes_files { "takes files".to_owned() } else { becomes(&entries) };
                let description = flow["description"].as_str().map(str::to_owned);
                rows.push(TemplateRow { name, task_id, description, tasks, takes_files, becomes });
            }

            rows.sort_by(|a, b| a.name.cmp(&b.name));
            FormatPrinter::stdout(output.output).list(&rows)?;
            Ok(ExitKind::Ok.code())
        }
        TemplateVerb::Rm { name } => {
            let mut session = NodeSession::daemon(paths).await?;
            let (history, _) = catalog::find::<TemplateKind>(&mut session, &name, missing(&name)).await?;
            catalog::remove::<TemplateKind>(&mut session, &name, &history).await?;
            Ok(ExitKind::Ok.code())
        }
    }
}

/// Uploads the files, and lets the node make the tasks, as it does for the web page.
async fn run_with_files(
    paths: &NodePaths,
    session: &mut NodeSession,
    name: &str,
    files: &[PathBuf],
    set: &SetFlags,
    flags: &RunFlags,
) -> Result<u8, CliError> {
    if files.is_empty() || files.iter().any(|path| path.is_dir()) {
        let hint = format!("rc-node template run {} FILE…", rc_scheduler::shell_word(name));
        return Err(CliError::usage(format!("the template {name:?} needs files, and takes no directories"), hint));
    }

    // The node would number the second one, whose results could then replace an unrelated file here.
    let mut names = BTreeSet::new();
    if let Some(second) = files.iter().find(|path| !names.insert(path.file_name().map(OsStr::to_ascii_lowercase))) {
        let what = format!("{} has the same name as another of these files", second.display());
        return Err(CliError::usage(what, "run the template once for each directory, or use `rc-node map`"));
    }

    let began = Some(Instant::now());
    let mut request = TemplateRunRequest::default();
    request.set = texts("--set", &set.set)?;
    for path in files {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let stored = LocalSource::open_file(path)?.store(paths, name).await?;
        request.files.push(UploadedFile::new(stored.path, stored.blob));
    }

    let call = RUN_TEMPLATE.of(name).query(&flags.submission.query()).body(json!(request).to_string().into_bytes());
    let key = flags.idempotency_key.as_deref();
    let accepted = send_batch(session, call, key, flags.traceparent, flags.submission.wait.wait).await?;
    flow::follow(paths, session, accepted, began, flow::RunKind::Batch, flags).await
}

/// The flow for `--command`.
fn flow_of_line(line: &TemplateLine) -> Result<DocumentNode, CliError> {
    let flow = json!({
        TAKES_FILES: true,
        "description": line.description,
        "variables": texts("--set", &line.set)?,
        "tasks": { "run": { "task_type": "command", "payload": { "command": line.command } } },
    });
    let flow = DocumentNode::at(SourcePosition::default(), flow);

    let checked = StoredTemplate::new(flow.clone()).and_then(|template| template.check());
    checked.map_err(|error| CliError::new(ExitKind::Usage, "the command is not valid", error.message, ""))?;
    Ok(flow)
}

async fn add(
    paths: &NodePaths,
    name: &str,
    file: Option<&str>,
    line: &TemplateLine,
    with: &[String],
) -> Result<u8, CliError> {
    let refused = |why| CliError::usage(format!("{name:?} is not a valid name for a template: it {why}"), "");
    let name = &checked(name, "_-., ").map_err(refused)?;
    let mut flow = match file {
        Some(file) => flow::read_template(paths, file).await?,
        None => flow_of_line(line)?,
    };
    flow::supply_programs(&mut flow, ProgramSupply::new(paths, ClientPolicy::STORED_WORK), with).await?;

    let flow = to_raw_value(&flow).map_err(|error| flow::not_valid(&error.to_string()))?;
    let bytes = flow.get().len();
    if bytes > TEMPLATE_BYTES_MAX {
        return Err(flow::not_valid(&format!("it has {bytes} bytes; the limit is {TEMPLATE_BYTES_MAX}")));
    }

    let mut session = NodeSession::daemon(paths).await?;
    let entry = NewEntry::<TemplateKind> { name, metadata: &(), payload: &flow, blobs: &[] };
    let kept = catalog::put(&mut session, &entry).await?;
    ProgressReporter::stderr().notice(&format!("stored {name} on {}", kept.ack_devices.join(", ")));
    Ok(ExitKind::Ok.code())
}

impl TableRow for TemplateRow {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["NAME", "TASKS", "DESCRIPTION"], &["STORED AS"]);
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::new(&self.name),
            StyledCell::new(&self.becomes),
            StyledCell::some(self.description.as_ref()),
            StyledCell::new(&self.task_id),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_tasks_of_a_template_are_counted_as_far_as_its_lists_are_known() {
        let one = json!({});
        let three = json!({"each": [1, 2, 3]});
        let open = json!({"each": "{{names}}"});
        assert_eq!(becomes(&[&one, &three]), "4");
        assert_eq!(becomes(&[&one, &open]), "2 or more");
    }
}
