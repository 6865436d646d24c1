//! `template`: stores flows by name in the catalog, and lists, shows, runs and removes them.

use super::catalog::{self, ListedEntry};
use super::flow;
use crate::args::{TemplateArgs, TemplateVerb};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::names::checked;
use rc_node_model::api::SecretView;
use rc_node_model::catalog::{NewEntry, TemplateKind};
use rc_node_model::request::quantities::with_numbers;
use rc_node_model::routes::{NOT_LIVE, PEERS, SECRETS, TASK};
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

pub(super) async fn template(place: &NodePaths, args: TemplateArgs) -> Result<u8, CliError> {
    match args.verb {
        TemplateVerb::Add { name, file } => add(place, &name, &file).await,
        TemplateVerb::Run { name, set, run } => {
            let mut session = NodeSession::daemon(place).await?;
            let task = find(&mut session, &name).await?;
            let flow = to_run(&mut session, &task).await?;
            let flow = flow::of_template(&name, flow.get(), &set)?;
            flow::run(&mut session, flow, &set, &run).await
        }
        TemplateVerb::Show { name } => {
            let mut session = NodeSession::daemon(place).await?;
            let task = find(&mut session, &name).await?;
            let flow = definition(&mut session, &task).await?;
            FormatPrinter::stdout(OutputFormat::Json).json(&value(&flow))?;
            Ok(ExitKind::Ok.code())
        }
        TemplateVerb::Ls { output } => {
            let mut session = NodeSession::daemon(place).await?;
            let mut rows = Vec::new();
            for ListedEntry { name, task_id } in catalog::list::<TemplateKind>(&mut session).await? {
                let flow = definition(&mut session, &task_id).await?;
                let flow = value(&flow);
                let entries: Vec<&Value> = match &flow["tasks"] {
                    Value::Array(tasks) => tasks.iter().collect(),
                    tasks => tasks.as_object().into_iter().flat_map(serde_json::Map::values).collect(),
                };
                let (tasks, becomes) = (entries.len(), becomes(&entries));
                let description = flow["description"].as_str().map(str::to_owned);
                rows.push(TemplateRow { name, task_id, description, tasks, becomes });
            }
            rows.sort_by(|a, b| a.name.cmp(&b.name));
            FormatPrinter::stdout(output.output).list(&rows)?;
            Ok(ExitKind::Ok.code())
        }
        TemplateVerb::Rm { name } => {
            let mut session = NodeSession::daemon(place).await?;
            let (history, _) = catalog::find::<TemplateKind>(&mut session, &name, missing(&name)).await?;
            catalog::remove::<TemplateKind>(&mut session, &name, &history).await?;
            Ok(ExitKind::Ok.code())
        }
    }
}

async fn add(place: &NodePaths, name: &str, file: &str) -> Result<u8, CliError> {
    let refused = |why| CliError::usage(format!("{name:?} is not a valid name for a template: it {why}"), "");
    let name = &checked(name, "_-., ").map_err(refused)?;
    let flow = flow::read_template(place, file).await?;
    let flow = to_raw_value(&flow).map_err(|error| flow::not_valid(&error.to_string()))?;
    // Older devices read the template, too.
    let flow =
        with_numbers(flow.get()).ok().flatten().and_then(|text| RawValue::from_string(text).ok()).unwrap_or(flow);
    let bytes = flow.get().len();
    if bytes > TEMPLATE_BYTES_MAX {
        return Err(flow::not_valid(&format!("it has {bytes} bytes; the limit is {TEMPLATE_BYTES_MAX}")));
    }
    let mut session = NodeSession::daemon(place).await?;
    let entry = NewEntry::<TemplateKind> { name, metadata: &(), payload: &flow, blobs: &[] };
    let kept = catalog::put(&mut session, &entry).await?;
    ProgressReporter::stderr().notice(&format!("stored {name} on {}", kept.ack_devices.join(", ")));
    Ok(ExitKind::Ok.code())
}

/// The task that holds the newest template of this name.
pub(super) async fn find(session: &mut NodeSession, name: &str) -> Result<String, CliError> {
    Ok(catalog::find::<TemplateKind>(session, name, missing(name)).await?.1.to_string())
}

fn missing(name: &str) -> String {
    format!("there is no template {name:?}")
}

/// Fetches a template's flow.
async fn definition(session: &mut NodeSession, task: &str) -> Result<Box<RawValue>, CliError> {
    let kept = session.client.call(TASK.of(task).query(&NOT_LIVE)).await?;
    kept.payload.ok_or_else(|| {
        CliError::new(ExitKind::Failed, "cannot read the template", "it is empty", "add it again: rc-node template add")
    })
}

/// Fetches a flow that this device is going to approve. Any member can replace a template, so one with secrets must come
/// from a device that may use them all itself. Variables can spell the name of any secret.
pub(super) async fn to_run(session: &mut NodeSession, task: &str) -> Result<Box<RawValue>, CliError> {
    let flow = definition(session, task).await?;
    let text = value(&flow).to_string();
    let has_token = text.contains("\"data\":") && text.contains("secret=");
    if !has_token && !text.contains("\"secrets\":") {
        return Ok(flow);
    }
    let author = session.client.call(TASK.of(task).query(&NOT_LIVE)).await?.acceptor_id.unwrap_or_default();
    let me = session.client.call(PEERS.call()).await?.into_iter().find(|peer| peer.me).map(|peer| peer.id);
    let is_mine = |secret: &SecretView| me.as_ref().is_none_or(|me| secret.device_ids.contains(me));
    let secrets = session.client.call(SECRETS.call()).await?;
    let Some(secret) = secrets.iter().find(|it| is_mine(it) && !it.device_ids.contains(&author)) else {
        return Ok(flow);
    };
    let why = format!("it was stored on a device that may not use {}", secret.name);
    let hint = "read it with `rc-node template show`, and add it again on this device";
    Err(CliError::new(ExitKind::Failed, "the template uses secrets and was not run", why, hint))
}

/// Parses stored JSON; it was checked when it was stored.
fn value(flow: &RawValue) -> Value {
    serde_json::from_str(flow.get()).unwrap_or_default()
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
        let (one, three, open) = (json!({}), json!({"each": [1, 2, 3]}), json!({"each": "{{names}}"}));
        assert_eq!(becomes(&[&one, &three]), "4");
        assert_eq!(becomes(&[&one, &open]), "2 or more");
    }
}
