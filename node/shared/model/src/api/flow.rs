//! Flows in requests and answers.

use super::body::JSON_DEPTH_MAX;
use super::{BatchView, ErrorView, TaskRequests, parse_tasks, unseen_device};
use crate::flow::plan::{FILES_FIELD, GivenValues, PlanningError, set_of_table, without};
use crate::flow::{DocumentNode, FlowDefinition, FlowFileError, FlowFormat, FlowPlan, PlannedTask};
use crate::reasons::CodedReason;
use crate::task::request::TaskRequest;
use crate::task::request::links::TaskLinks;
use crate::task::request::number::InvalidRequest;
use rc_node_base::parse_error::without_place;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A flow and its tasks.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FlowView {
    /// The flow as a batch; its own list of tasks is empty.
    #[serde(flatten)]
    pub batch: BatchView,
    /// All tasks, each after the tasks that it depends on.
    pub tasks: Vec<FlowTaskView>,
}

/// A task of a flow.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "as for a task")]
pub struct FlowTaskView {
    pub name: Option<String>,
    pub task_id: Option<String>,
    pub task_type: Option<String>,
    /// `unknown` if none of the devices that answered has it.
    pub status: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    pub device: Option<String>,
    /// The tasks that it depends on: names within the flow, ids of other tasks.
    pub after: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorView>,
    pub started_at: Option<String>,
    pub finished_at: Option<String>,
}

/// Parses the body of a flow request: the contents of a flow file as JSON, the variables in `set`, and in `files` the
/// entries of the local files that it names.
///
/// # Errors
/// Says what is wrong, and where in the body.
pub fn parse_flow(bytes: &[u8]) -> Result<FlowPlan, InvalidRequest> {
    parse_flow_with(bytes, GivenValues::Words)
}

/// The same, with this meaning for the values of `each` and `set`.
pub fn parse_flow_with(bytes: &[u8], given_values: GivenValues) -> Result<FlowPlan, InvalidRequest> {
    let invalid = |refused: FlowFileError| InvalidRequest::new(format!("body:{}", refused.place), refused.message);
    let text = std::str::from_utf8(bytes).map_err(|error| InvalidRequest::new("body", error.to_string()))?;
    let root = DocumentNode::read(FlowFormat::Json, text).map_err(invalid)?;
    let (root, set) = without(root, "set");
    let (root, files) = without(root, FILES_FIELD);
    let set = set.map_or(Ok(BTreeMap::new()), |set| set_of_table(&set)).map_err(invalid)?;
    let definition = FlowDefinition::new(&root).map_err(invalid)?;
    let plan = FlowPlan::with_values(&definition, &set, given_values).map_err(PlanningError::into_file_error);
    plan.and_then(|plan| plan.with_files(files.as_ref())).map_err(invalid)
}

/// Creates the requests for a flow's tasks, in the flow's order. Validates everything except device names.
///
/// # Errors
/// Says what is wrong with a task, and where in the file.
pub fn flow_tasks(plan: &FlowPlan) -> Result<Vec<TaskRequest>, FlowFileError> {
    plan.tasks.iter().map(|task| request(plan, task).map_err(|(_, refused)| refused)).collect()
}

/// Creates the request for a task. An error comes with the field that it is about.
pub(super) fn request(plan: &FlowPlan, task: &PlannedTask) -> Result<TaskRequest, (String, FlowFileError)> {
    // Positions in the generated request mean nothing to the author of the file.
    let said = |message: &str| without_place(message).to_owned();
    let refused = |error: InvalidRequest| {
        let refused = task.refused(&error.field, &said(&error.message));
        (error.field, refused)
    };

    let parse = || {
        let bytes = task.request_json().map_err(|error| InvalidRequest::new("task", error.to_string()))?;
        match parse_tasks(&bytes)? {
            TaskRequests::One(request) => Ok(TaskRequest { tolerates_limits: true, ..*request }),
            TaskRequests::Many(_) => Err(InvalidRequest::new("task", "is a list")),
        }
    };

    parse().and_then(|request: TaskRequest| request.into_task(&unseen_device)).map_err(refused)?;
    let mut request = parse().map_err(refused)?;
    let place = |at: usize| u32::try_from(at).unwrap_or(u32::MAX);
    let of_new = |at: &usize| task.after.iter().position(|dep| dep == at).map(|dep| place(task.ids.len() + dep));
    request.marks.barrier = task.is_barrier().then_some(0);
    request.set_links(TaskLinks {
        ids: task.ids.clone(),
        new: task.after.iter().copied().map(place).collect(),
        uses: task.uses.iter().filter_map(of_new).collect(),
        names: task.uses.iter().map(|at| plan.tasks[*at].name.clone()).collect(),
    });
    Ok(request)
}

const _: () = assert!(JSON_DEPTH_MAX >= 64, "a request must allow the nesting of a flow file");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flow_becomes_requests_with_links() {
        let id = "01arz3ndektsv4rrffq69g5fav";
        let body = format!(
            r#"{{"set": {{"n": 7}}, "tasks": {{
                "b": {{"task_type": "echo", "after": ["c", "{id}"], "payload": "{{{{tasks.a.result}}}}"}},
                "a": {{"task_type": "echo", "payload": {{"n": "{{{{n}}}}"}}}},
                "c": {{"task_type": "echo", "requirements": {{"min_memory_gb": 1}}}}
            }}}}"#
        );
        let plan = parse_flow(body.as_bytes()).unwrap();
        let names: Vec<_> = plan.tasks.iter().map(|task| task.name.as_str()).collect();
        assert_eq!(names, ["a", "c", "b"]);
        let requests = flow_tasks(&plan).unwrap();
        let links = &requests[2].links;
        assert_eq!((&links.new, &links.uses, &links.names), (&vec![0, 1], &vec![1], &vec!["a".to_owned()]));
        assert_eq!(links.ids, [id.parse().unwrap()]);
        assert_eq!(requests[0].payload.get(), r#"{"n":7}"#);
        assert!(parse_flow(br#"{"set": null, "tasks": {"a": {"task_type": "echo"}}}"#).is_ok());
    }

    #[test]
    fn an_invalid_task_is_reported_with_its_place() {
        let table = [
            ("{\"tasks\": {\"a\": {\"task_type\": \"echo\",\n\"priority\": \"now\"}}}", "2:13: task `a`: `priority`: "),
            (
                "{\"tasks\": {\"a\": {\"task_type\": \"echo\",\n\"requirements\": {\"min_cpu\": 1}}}}",
                "2:29: task `a`: `requirements.min_cpu`: unknown field",
            ),
            (
                "{\"tasks\": {\"a\": {\"task_type\": \"echo\",\n\"requirements\": {\"min_cpu_cores\": -1}}}}",
                "2:35: task `a`: ",
            ),
        ];
        for (body, expected) in table {
            let error = flow_tasks(&parse_flow(body.as_bytes()).unwrap()).expect_err(body).to_string();
            assert!(error.starts_with(expected), "{error}");
        }
        let error = parse_flow(b"{\"tasks\": {\"a\": {\"task_type\": \"echo\", \"payload\": \"{{x}}\"}}}").unwrap_err();
        assert_eq!(error.field, "body:1:50");
    }
}
