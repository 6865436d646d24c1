//! Turns the work of a schedule into the tasks of a run.

use crate::handle::NodeApi;
use crate::jobs::accept_batch;
use crate::operations::ClusterOperations;
use crate::operations::guests::refuse_caches;
use crate::submit::SubmitOptions;
use crate::submit::convert::convert;
use crate::views::refuse_in_stored_work;
use rc_node_base::clock;
use rc_node_model::api::{
    BatchHead, InvalidRequest, ScheduledWork, TaskRequest, TaskRequests, flow_tasks, input, parse_flow_with,
    parse_tasks, shorten,
};
use rc_node_model::capabilities::{NodeRelease, first_release_to_submit};
use rc_node_model::catalog::{ScheduleEntry, ScheduleRun};
use rc_node_model::command::secrets::ScheduleApprovals;
use rc_node_model::conventions::blobs_read;
use rc_node_model::flow::FlowFileError;
use rc_node_model::flow::plan::GivenValues;
use rc_node_model::problem::ApiProblem;
use rc_node_model::stored_forms::DefinitionForm;
use rc_node_model::task::guest_mark::GUEST_LABEL;
use rc_scheduler::BlobRef;
use std::collections::{BTreeMap, BTreeSet};

/// The tasks of a run.
struct RunRequests {
    tasks: Vec<TaskRequest>,
    /// For a flow, and for a task that runs on each device; `None` for a single task.
    head: Option<BatchHead>,
}

/// A submitted run: the id of its task or of its batch.
pub(super) enum SubmittedRun {
    Task(String),
    Batch(String),
}

impl SubmittedRun {
    /// The entry for the log.
    pub(super) fn run(self, due_ms: Option<u64>) -> ScheduleRun {
        let (task, batch) = match self {
            Self::Task(task) => (Some(task), None),
            Self::Batch(batch) => (None, Some(batch)),
        };
        ScheduleRun { due_ms, at_ms: clock::now().wall_ms, task, batch, ..ScheduleRun::default() }
    }
}

fn requests(name: &str, work: &ScheduledWork, given_values: GivenValues) -> Result<RunRequests, InvalidRequest> {
    let named = || Some(name.to_owned());
    match (&work.task, &work.flow) {
        (Some(task), None) => {
            let within = |error: InvalidRequest| InvalidRequest { field: format!("task.{}", error.field), ..error };
            let TaskRequests::One(mut task) = parse_tasks(task.get().as_bytes()).map_err(within)? else {
                return Err(InvalidRequest::new("task", "is a list; several tasks are a flow"));
            };
            if task.idempotency_key.is_some() {
                return Err(InvalidRequest::new("task.idempotency_key", "cannot be set: each run has its own"));
            }
            task.name.get_or_insert_with(|| name.to_owned());
            task.tolerates_limits = true;
            let head = task.each_device.is_some().then(|| BatchHead::new(named(), None, false)).transpose()?;
            Ok(RunRequests { tasks: vec![*task], head })
        }
        (None, Some(flow)) => {
            let within = |field: &str| format!("flow:{}", field.trim_start_matches("body:"));
            let plan = parse_flow_with(flow.get().as_bytes(), given_values);
            let plan = plan.map_err(|error| InvalidRequest { field: within(&error.field), ..error })?;
            let refused =
                |refused: FlowFileError| InvalidRequest::new(within(&refused.place.to_string()), refused.message);
            let tasks = flow_tasks(&plan).map_err(refused)?;
            let head = BatchHead::new(plan.name.clone().or_else(named), plan.description.clone(), true)?;
            Ok(RunRequests { tasks, head: Some(head) })
        }
        _ => Err(InvalidRequest::new("task", "or `flow` is required, but not both")),
    }
}

/// The requests for the tasks of a run, to see what they need. Their scripts may differ from those that run.
pub(crate) fn scheduled_requests(name: &str, work: &ScheduledWork) -> Result<Vec<TaskRequest>, InvalidRequest> {
    Ok(requests(name, work, GivenValues::Script)?.tasks)
}

/// The work of a new schedule, which is valid.
pub(super) struct CheckedWork {
    /// The blobs that it uses.
    pub(super) blobs: Vec<BlobRef>,
    /// A short text for people.
    pub(super) what: String,
    /// The first release that can submit it.
    pub(super) needs: NodeRelease,
    /// The approvals of its commands with secrets.
    pub(super) approvals: Option<ScheduleApprovals>,
    /// The tasks of a run.
    pub(super) tasks: Vec<rc_scheduler::NewTask>,
}

/// Checks the work of a new schedule.
pub(super) async fn check<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    name: &str,
    work: &ScheduledWork,
) -> Result<CheckedWork, ApiProblem> {
    let RunRequests { mut tasks, head } = requests(name, work, GivenValues::Words)?;
    if tasks.iter().any(|task| !task.links.ids.is_empty()) {
        return Err(
            InvalidRequest::new("after", "cannot name a task that exists already: each run would wait for it").into()
        );
    }
    tasks.iter_mut().for_each(|task| task.each_device = None);
    let is_flow = head.as_ref().is_some_and(|head| head.flow);
    tasks.iter_mut().for_each(|task| task.tolerates_limits = is_flow);
    let at = |error: InvalidRequest, index: usize| {
        if is_flow { error.of_tasks(index) } else { InvalidRequest { field: format!("task.{}", error.field), ..error } }
    };
    let tasks = convert(cluster, tasks, &at).await?;
    for (index, task) in tasks.iter().enumerate() {
        refuse_in_stored_work(task, "schedule").map_err(|error| at(error, index))?;
    }
    if cluster.is_of_guest(None).await? {
        refuse_caches(&tasks)?;
    }

    // Between two runs only the schedule keeps them, also those that its tasks do not name.
    let read = tasks.iter().flat_map(|task| blobs_read(&task.spec.task_type, &task.payload));
    let named = tasks.iter().flat_map(|task| task.spec.all_blobs()).map(|blob| blob.hash);
    let blobs: BTreeSet<_> = named.chain(read).map(|hash| BlobRef { hash, bytes: 0 }).collect();
    let what = match &tasks[..] {
        [task] if !is_flow => {
            let line = input(Some(&task.spec), &task.payload, 1).unwrap_or_default();
            let is_command = task.spec.task_type == "command";
            let mut line = if is_command { line } else { format!("{} {line}", task.spec.task_type) };
            shorten(std::iter::once(&mut line), &[]);
            let everywhere = if head.is_some() { " (on each device)" } else { "" };
            format!("{}{everywhere}", line.trim_end())
        }
        tasks => format!("flow of {} tasks", tasks.len()),
    };

    let as_written = requests(name, work, GivenValues::Words)?.tasks;
    let written = work.task.as_deref().or(work.flow.as_deref());
    let needs = written.map(|written| first_release_to_submit(written, &as_written, &tasks)).unwrap_or_default();
    Ok(CheckedWork { blobs: blobs.into_iter().collect(), what, needs, approvals: ScheduleApprovals::of(&tasks), tasks })
}

/// The ids of the devices that the work names now: a device that gets one of these names later is not meant.
pub(super) async fn devices<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    name: &str,
    work: &ScheduledWork,
) -> Result<BTreeMap<String, String>, ApiProblem> {
    let tasks = requests(name, work, GivenValues::Words)?.tasks;
    let names = cluster.names_now().await;
    let id = |name: &str| Some((name.to_owned(), names.find(name).ok()?.to_string()));
    Ok(tasks.iter().flat_map(TaskRequest::devices_named).filter_map(id).collect())
}

/// The tasks of a run, with the devices and the approvals that the schedule has stored.
fn stored_requests(name: &str, work: &ScheduledWork, form: DefinitionForm) -> Result<RunRequests, InvalidRequest> {
    let RunRequests { mut tasks, head } = requests(name, work, form.given_values())?;
    let approvals = Some(std::sync::Arc::new(work.approvals.clone().unwrap_or_default()));
    for task in &mut tasks {
        task.has_only_directory_checkpoints = form.has_only_directory_checkpoints();
        task.fix_devices(&work.devices);
        task.approvals.clone_from(&approvals);
    }
    Ok(RunRequests { tasks, head })
}

/// Whether this device hears nobody, and cannot do a run by itself (rule 32e).
pub(super) async fn is_left_to_others<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    ScheduleEntry { name, metadata, .. }: &ScheduleEntry,
    work: &ScheduledWork,
) -> bool {
    let Some(node) = cluster.node().driver_handle() else { return false };
    if !node.driver().hears_nobody().await {
        return false;
    }

    let Ok(RunRequests { mut tasks, .. }) = stored_requests(name, work, metadata.form) else { return false };
    tasks.iter_mut().for_each(|task| task.each_device = None);
    match convert(cluster, tasks, &|error, _| error).await {
        Ok(tasks) => node.driver().leaves_run_to_others(tasks).await,
        // The others may know the module or the software that it names.
        Err(_) => true,
    }
}

/// Submits a run. With the same key, it is the same run on every device.
pub(super) async fn submit<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    ScheduleEntry { name, metadata, stored_as, .. }: &ScheduleEntry,
    work: &ScheduledWork,
    key: Option<&str>,
) -> Result<SubmittedRun, ApiProblem> {
    let guest = cluster.guest_of(Some(*stored_as)).await?;
    if guest.is_some() {
        let mut tasks = stored_requests(name, work, metadata.form)?.tasks;
        tasks.iter_mut().for_each(|task| task.each_device = None);
        refuse_caches(&convert(cluster, tasks, &|error, _| error).await?)?;
    }

    let RunRequests { mut tasks, head } = stored_requests(name, work, metadata.form)?;
    for task in &mut tasks {
        task.labels.extend(guest.map(|guest| (GUEST_LABEL.to_owned(), guest.to_string())));
    }
    if let Some(head) = head {
        let options = SubmitOptions { key, is_scheduled: true, ..SubmitOptions::default() };
        let accepted = accept_batch(cluster, tasks, head, &options, &InvalidRequest::of_tasks).await?;
        return Ok(SubmittedRun::Batch(accepted.batch_id));
    }
    if let Some(key) = key {
        tasks.iter_mut().try_for_each(|task| task.set_key(key))?;
    }
    let tasks = convert(cluster, tasks, &|error, _| error).await?;
    let accepted = cluster.node().submit(tasks, None).await?;
    Ok(SubmittedRun::Task(accepted.tasks.first().copied().unwrap_or_default().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn stored_work_runs_with_a_limit_that_its_type_cannot_enforce() {
        let task = json!({
            "task_type": "file_operation",
            "payload": { "operation": "list", "path": "." },
            "sandbox": { "memory_limit": "1GiB", "cpu_limit": 50 },
        });
        for work in [json!({ "task": task }), json!({ "flow": { "tasks": { "list": task } } })] {
            let work = serde_json::from_str(&work.to_string()).unwrap();
            let request = stored_requests("old", &work, DefinitionForm::default()).unwrap().tasks.remove(0);
            let task = request.into_task(&|name| Err(name.to_owned())).unwrap();
            assert_eq!(task.spec.requirements.enforced, BTreeSet::new());
        }
    }

    /// Other bytes would make a second run beside that of a device with 0.7.0, and void the approvals of secrets.
    #[test]
    fn the_runs_of_an_early_schedule_keep_their_bytes() {
        let payload = json!({ "command": "train {{item}}", "checkpoint": "model.ckpt" });
        let flow = json!({ "tasks": { "a": { "task_type": "command", "each": ["$(date)"], "payload": payload } } });
        let work = serde_json::from_str(&json!({ "flow": flow }).to_string()).unwrap();
        let run = |is_early: bool| {
            let request =
                stored_requests("a", &work, serde_json::from_value(json!(is_early)).unwrap()).unwrap().tasks.remove(0);
            let task = request.into_task(&|name| Err(name.to_owned())).unwrap();
            let payload: serde_json::Value = serde_json::from_slice(&task.payload).unwrap();
            (payload["command"] == "train $(date)", task.spec.required_permissions.contains("volume"))
        };
        assert_eq!([true, false].map(run), [(true, false), (false, true)]);
    }
}
