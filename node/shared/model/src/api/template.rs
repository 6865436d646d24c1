//! Checks a flow that is stored as a template: everything that does not depend on variables without a value.

use super::flow::request;
use crate::flow::{FlowDefinition, FlowFileError, FlowPlan, PlannedTask};
use crate::task::request::registered::check_type;
use std::collections::BTreeSet;

/// Checks a flow whose variables need not have values yet. Returns the tasks whose type is known by now, for
/// [`check_types`].
///
/// # Errors
/// Says what is wrong, and where in the file.
pub fn check_template(definition: &FlowDefinition) -> Result<Vec<PlannedTask>, FlowFileError> {
    let plan = match FlowPlan::with_gaps(definition) {
        Err(error) if error.is_open => return Ok(Vec::new()),
        plan => plan?.with_files(None)?,
    };
    plan.tasks.iter().try_for_each(|task| check(&plan, task.clone()))?;
    Ok(plan.tasks.into_iter().filter(|task| task.gaps().all(|field| field != "task_type")).collect())
}

/// Checks a task without the fields that depend on open variables. In a payload, only what no value could make valid is
/// an error.
fn check(plan: &FlowPlan, mut task: PlannedTask) -> Result<(), FlowFileError> {
    let is_open = task.gaps().any(|field| field != "payload");
    while let Err((field, refused)) = request(plan, &task) {
        let field = field.split(['.', '[']).next().unwrap_or_default();
        if field == "payload" || !is_open {
            return Err(refused);
        }
        if field == "task_type" || !task.gaps().any(|open| open == field) {
            // Nothing is certain without the type, and an open field may decide whether this one is valid.
            break;
        }
        task = task.without(field);
    }
    Ok(())
}

/// Refuses task types that look like typing errors. `offered` are the types that devices of the cluster offer, and the
/// registered ones.
///
/// # Errors
/// Names the type that was probably meant, and the place in the file.
pub fn check_types(tasks: &[PlannedTask], offered: &BTreeSet<String>) -> Result<(), FlowFileError> {
    tasks.iter().try_for_each(|task| {
        let checked = check_type(task.task_type(), offered.iter().map(String::as_str));
        checked.map_err(|error| task.refused(&error.field, &error.message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::{DocumentNode, FlowFormat};

    fn checked(tasks: &str) -> Result<usize, String> {
        let text = format!("variables: {{size: null}}\ntasks:\n{tasks}");
        let root = DocumentNode::read(FlowFormat::Yaml, &text).unwrap_or_else(|error| panic!("{error}: {text}"));
        let tasks = FlowDefinition::new(&root).and_then(|definition| check_template(&definition));
        let types = tasks.and_then(|tasks| check_types(&tasks, &["render".to_owned()].into()).map(|()| tasks.len()));
        types.map_err(|error| error.message)
    }

    #[test]
    fn only_what_no_value_could_make_valid_is_refused() {
        for (tasks, known) in [
            ("  a: {task_type: sleep, payload: {duration: \"{{size}}\"}}", 1),
            ("  a: {task_type: \"{{size}}\", payload: {anything: 1}}", 0),
            ("  a: {task_type: echo, priority: \"{{size}}\", requirements: {min_memory_gb: \"{{size}}\"}}", 1),
            ("  a: {task_type: echo, each: \"{{size}}\", payload: \"{{item}}\"}\n  b: {task_type: echo, after: a}", 2),
            ("  a: {task_type: echo, each: \"{{size}}\"}\n  b: {task_type: echo, after: a-3}", 0),
            ("  a: {task_type: render, payload: \"{{size}}\"}", 1),
            ("  a: {task_type: resize}", 1),
        ] {
            assert_eq!(checked(tasks), Ok(known), "{tasks}");
        }
        let open = "  a: {task_type: echo, payload: \"{{size}}\"}\n";
        for (task, why) in [
            ("  b: {task_type: ehco}", "did you mean \"echo\"?"),
            ("  b: {task_type: rendre}", "did you mean \"render\"?"),
            ("  b: {task_type: sleep, payload: {duration: soon}}", "must be a number of seconds"),
            ("  b: {task_type: command, payload: {cmd: \"{{size}}\"}}", "unknown payload field `cmd`"),
            ("  b: {task_type: command, priority: \"{{size}}\", payload: {cmd: ls}}", "unknown payload field `cmd`"),
            ("  b: {task_type: echo, priority: now}", "`priority`"),
            ("  b: {task_type: echo, after: c}", "refers to `c`"),
        ] {
            let refused = checked(&format!("{open}{task}")).expect_err(task);
            assert!(refused.contains(why), "{task}: {refused}");
        }
    }
}
