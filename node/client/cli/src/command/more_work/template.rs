//! `template`: stores flows by name in the catalog, and lists, shows, runs and removes them.

use crate::args::{TemplateArgs, TemplateVerb};
use crate::catalog::{self, ListedEntry};
use crate::command::shared::stored::stored_template::{definition, find, missing, to_run, value};
use crate::error::{CliError, ExitKind};
use crate::flow;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::prepare::programs::ProgramSupply;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::names::checked;
use rc_node_client::ClientPolicy;
use rc_node_model::catalog::{NewEntry, TemplateKind};
use rc_node_model::task::request::quantities::with_numbers;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// Longest template in bytes of JSON; it travels as a task's payload.
const TEMPLATE_BYTES_MAX: usize = rc_scheduler::PAYLOAD_BYTES_MAX;

#[derive(Serialize)]
struct TemplateRow {
    name: String,
    task_id: String,
    description: Option<String>,
    tasks: usize,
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
        TemplateVerb::Add { name, file, software } => add(paths, &name, &file, &software.with).await,
        TemplateVerb::Run { name, set, run } => {
            let mut session = NodeSession::daemon(paths).await?;
            let task = find(&mut session, &name).await?;
            let flow = to_run(&mut session, &task).await?;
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
                let becomes = becomes(&entries);
                let description = flow["description"].as_str().map(str::to_owned);
                rows.push(TemplateRow { name, task_id, description, tasks, becomes });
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

async fn add(paths: &NodePaths, name: &str, file: &str, with: &[String]) -> Result<u8, CliError> {
    let refused = |why| CliError::usage(format!("{name:?} is not a valid name for a template: it {why}"), "");
    let name = &checked(name, "_-., ").map_err(refused)?;
    let mut flow = flow::read_template(paths, file).await?;
    flow::supply_programs(&mut flow, ProgramSupply::new(paths, ClientPolicy::STORED_WORK), with).await?;

    let flow = to_raw_value(&flow).map_err(|error| flow::not_valid(&error.to_string()))?;
    // Older devices read the template, too.
    let flow =
        with_numbers(flow.get()).ok().flatten().and_then(|text| RawValue::from_string(text).ok()).unwrap_or(flow);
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
