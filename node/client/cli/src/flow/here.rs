//! `flow run --here`: gives each command of a flow the current directory.

use crate::args::CommandFlags;
use crate::prepare::programs::NamedPrograms;
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::flow::tree::{DocumentField, DocumentValue};
use rc_node_model::flow::{DocumentNode, FlowPlan};
use rc_node_model::task_types::folder::{ALL_CHANGES, FolderOrigin};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Stands for the folder among the names of a flow's files.
pub(super) const FOLDER_NAME: &str = "--here";

/// The payloads of all commands below a node.
fn command_payloads(node: &mut DocumentNode) -> Vec<&mut DocumentNode> {
    let may_be_command = node.get("task_type").is_none_or(|word| word.to_value() == CommandPayload::TASK_TYPE);
    let mut payloads = Vec::new();
    match &mut node.kind {
        DocumentValue::List(items) => payloads.extend(items.iter_mut().flat_map(command_payloads)),
        DocumentValue::Map(fields) if may_be_command => {
            for DocumentField { name, value, .. } in fields {
                if name == "payload" && value.get("argv").or(value.get("command")).is_some() {
                    payloads.push(value);
                } else {
                    payloads.extend(command_payloads(value));
                }
            }
        }
        _ => {}
    }
    payloads
}

/// Puts the folder into all commands of a flow. A second call only replaces the origin.
pub(super) fn add(flow: &mut DocumentNode, origin: &FolderOrigin) {
    for payload in command_payloads(flow) {
        add_to_payload(payload, origin);
    }
}

/// Gives the commands of a flow the programs of the user's shell that no device has.
pub(super) async fn add_own_programs(flow: &mut DocumentNode, paths: &NodePaths) {
    let defaults = flow.get("defaults").and_then(|defaults| defaults.get("payload"));
    if defaults.is_some_and(|payload| NamedPrograms::of_payload(&payload.to_value()).is_none()) {
        return;
    }

    let mut software_by_programs = BTreeMap::new();
    for payload in command_payloads(flow) {
        let Some(programs) = NamedPrograms::of_payload(&payload.to_value()) else { continue };
        if !software_by_programs.contains_key(&programs.certain) {
            let mut flags = CommandFlags { here: true, ..CommandFlags::default() };
            programs.add_missing(&mut flags, paths).await;
            software_by_programs.insert(programs.certain.clone(), flags.with);
        }

        let with = &software_by_programs[&programs.certain];
        if !with.is_empty()
            && let DocumentValue::Map(fields) = &mut payload.kind
        {
            let value = DocumentNode::at(payload.place, json!(with));
            fields.retain(|field| field.name != "with");
            fields.push(DocumentField { place: value.place, name: "with".to_owned(), value });
        }
    }
}

fn add_to_payload(payload: &mut DocumentNode, origin: &FolderOrigin) {
    let node = |value: Value| DocumentNode::at(payload.place, value);
    let mut inputs = match payload.get("in") {
        Some(DocumentNode { kind: DocumentValue::List(items), .. }) => items.clone(),
        other => Vec::from_iter(other.cloned()),
    };
    inputs.retain(
        |item| !matches!(&item.kind, DocumentValue::Text(text) if [".", "./", FOLDER_NAME].contains(&text.as_str())),
    );
    inputs.insert(0, node(FOLDER_NAME.into()));

    let set = [
        ("here", node(json!(origin))),
        ("in", DocumentNode { place: payload.place, kind: DocumentValue::List(inputs) }),
        ("out", payload.get("out").cloned().unwrap_or_else(|| node(json!([ALL_CHANGES])))),
    ];
    if let DocumentValue::Map(fields) = &mut payload.kind {
        fields.retain(|field| set.iter().all(|(name, _)| field.name != *name));
        fields.extend(set.map(|(name, value)| DocumentField { place: value.place, name: name.to_owned(), value }));
    }
}

/// Says so if a task waits for another one without taking its files.
pub(super) fn warn_of_order(plan: &FlowPlan) {
    let mut commands =
        plan.tasks.iter().filter(|task| task.task_type() == CommandPayload::TASK_TYPE && task.uses.is_empty());
    if let Some((task, earlier)) = commands.find_map(|task| Some((&task.name, &plan.tasks[*task.after.first()?].name)))
    {
        ProgressReporter::stderr().notice(&format!(
            "rc-node: task `{task}` gets the folder as it is now; for the files of `{earlier}`, put \
             \"{{{{tasks.{earlier}.result.files}}}}\" into its `in`"
        ));
    }
}
