//! Finds the commands in the document of a flow, and gives them the programs that they need.

use crate::args::CommandFlags;
use crate::error::CliError;
use crate::prepare::programs::{AddedSoftware, ProgramSupply, expand_software};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::flow::DocumentNode;
use rc_node_model::flow::tree::{DocumentField, DocumentValue};
use serde_json::json;

/// The payloads of all commands below a node.
pub(super) fn command_payloads(node: &mut DocumentNode) -> Vec<&mut DocumentNode> {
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

/// Gives the commands of a flow the software of `--with`, or else the programs of the user's shell that no device has.
pub(crate) async fn supply_programs(
    flow: &mut DocumentNode,
    supply: ProgramSupply<'_>,
    with: &[String],
) -> Result<(), CliError> {
    let document = flow.to_value();
    let defaults = &document["defaults"]["payload"];
    if !defaults["with"].is_null() && !with.is_empty() {
        return Err(CliError::usage("the flow has `with` among its defaults", "add the values of --with there"));
    }

    let added = if !with.is_empty() {
        let mut flags = CommandFlags { with: with.to_vec(), ..CommandFlags::default() };
        expand_software(&[], &mut flags, Some(supply.paths))?;
        supply.for_flags(&[], &mut flags).await;
        AddedSoftware::of_flag(flags.with)
    } else if defaults["with"].is_null() && defaults["env"]["PATH"].is_null() {
        supply.for_request(document.to_string().as_bytes()).await
    } else {
        AddedSoftware::default()
    };

    for payload in command_payloads(flow) {
        if let Some(with) = added.of(&payload.to_value())
            && let DocumentValue::Map(fields) = &mut payload.kind
        {
            let value = DocumentNode::at(payload.place, json!(with));
            fields.retain(|field| field.name != "with");
            fields.push(DocumentField { place: value.place, name: "with".to_owned(), value });
        }
    }
    Ok(())
}
