//! `flow run --here`: gives each command of a flow the current directory.

use super::commands::command_payloads;
use crate::progress::ProgressReporter;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::flow::tree::{DocumentField, DocumentValue};
use rc_node_model::flow::{DocumentNode, FlowPlan};
use rc_node_model::task_types::folder::{ALL_CHANGES, FolderOrigin};
use serde_json::{Value, json};

/// Stands for the folder among the names of a flow's files.
pub(super) const FOLDER_NAME: &str = "--here";

/// Puts the folder into all commands of a flow. A second call only replaces the origin.
pub(super) fn add(flow: &mut DocumentNode, origin: &FolderOrigin) {
    for payload in command_payloads(flow) {
        add_to_payload(payload, origin);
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
            "rc-node: task `{task}` gets the directory as it is now; for the files of `{earlier}`, put \
             \"{{{{tasks.{earlier}.result.files}}}}\" into its `in`"
        ));
    }
}
