//! Resolves `after` in a request: ids of existing tasks, and names of earlier tasks in the same request. Also finds the
//! tasks whose results the payload uses.

use super::TaskRequest;
use super::number::InvalidRequest;
use crate::json::interpolate;
use crate::json::placeholder::portable;
use rc_node_base::names::composed;
use rc_scheduler::TaskId;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The dependencies of a task, and the results that its payload uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskLinks {
    /// Existing tasks.
    pub ids: Vec<TaskId>,
    /// Indexes of earlier tasks in the same request; they are numbered after `ids`.
    pub new: Vec<u32>,
    /// The dependencies whose results the payload uses, as positions in both lists together.
    pub uses: Vec<u32>,
    /// The names of these dependencies in the payload.
    pub names: Vec<String>,
}

impl TaskLinks {
    /// Replaces names that cannot stand in a stored placeholder, here and in the payload.
    pub(super) fn make_portable(&mut self, payload: &mut Box<RawValue>) {
        if self.names.iter().any(|name| portable(name) != *name)
            && let Some(Ok(renamed)) = interpolate::with_portable_names(payload.get()).map(RawValue::from_string)
        {
            *payload = renamed;
            self.names.iter_mut().for_each(|name| *name = portable(name));
        }
    }
}

/// Most dependencies of all tasks that the scheduler gets at once. It sends no heartbeats while it takes them in.
pub const DEPENDENCIES_MAX: usize = 250_000;

/// The number of dependencies of these tasks.
pub fn dependencies(tasks: &[TaskRequest]) -> usize {
    tasks.iter().map(|task| task.links.ids.len() + task.links.new.len()).sum()
}

/// Resolves the dependencies of the tasks of a request, which may come in several lots.
#[derive(Default)]
pub struct TaskLinker {
    /// `None` marks a name that several tasks have.
    earlier: BTreeMap<String, Option<u32>>,
    tasks: u32,
}

impl TaskLinker {
    /// Resolves the next tasks. `at` adds the task's index in the request to an error.
    pub fn link(
        &mut self,
        tasks: &mut [TaskRequest],
        at: &dyn Fn(InvalidRequest, usize) -> InvalidRequest,
    ) -> Result<(), InvalidRequest> {
        for task in tasks {
            if !task.after.is_empty() || !self.earlier.is_empty() {
                task.links = of(task, &self.earlier).map_err(|error| at(error, self.tasks as usize))?;
                task.after = Vec::new();
            }
            if let Some(name) = &task.name {
                self.earlier.entry(composed(name)).and_modify(|place| *place = None).or_insert(Some(self.tasks));
            }
            self.tasks += 1;
        }
        Ok(())
    }
}

fn of(task: &TaskRequest, earlier: &BTreeMap<String, Option<u32>>) -> Result<TaskLinks, InvalidRequest> {
    let mut links = TaskLinks::default();
    let mut ids = Vec::new();
    let mut new = Vec::new();
    for (n, text) in task.after.iter().map(|text| composed(text)).enumerate() {
        match (earlier.get(&text), text.parse()) {
            (Some(Some(place)), _) => {
                links.new.push(*place);
                new.push(text);
            }
            (Some(None), _) => {
                return Err(InvalidRequest::new(
                    format!("after[{n}]"),
                    format!("several earlier tasks are named {text:?}"),
                ));
            }
            (None, Ok(id)) => {
                links.ids.push(id);
                ids.push(text);
            }
            (None, Err(_)) => {
                let message = format!("{text:?} is neither a task id nor the name of an earlier task in this request");
                return Err(InvalidRequest::new(format!("after[{n}]"), message));
            }
        }
    }

    let mut names: Vec<String> = ids.into_iter().chain(new).collect();
    let wrong = |message: String| InvalidRequest::new("payload", message);
    let references = match interpolate::references(task.payload.get()) {
        // Without `after`, the braces may have another meaning.
        Err(_) if names.is_empty() => return Ok(links),
        references => references.map_err(|error| wrong(error.to_string()))?,
    };

    if names.is_empty() && references.iter().all(|reference| !earlier.contains_key(&reference.task)) {
        return Ok(links);
    }

    for reference in references {
        if links.names.contains(&reference.task) {
            continue;
        }

        let at = names.iter().position(|name| *name == reference.task);
        // A task waits for the earlier ones whose results it uses, as in a flow.
        let at = at.or_else(|| {
            links.new.push(earlier.get(&reference.task).copied().flatten()?);
            names.push(reference.task.clone());
            Some(names.len() - 1)
        });

        let place = at.and_then(|at| u32::try_from(at).ok());
        let place = place.ok_or_else(|| {
            wrong(format!("`{{{{{reference}}}}}`: no single earlier task has this name, and `after` does not list it"))
        })?;
        links.uses.push(place);
        links.names.push(reference.task);
    }
    Ok(links)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{TaskRequests, parse_tasks};

    const ID: &str = "01arz3ndektsv4rrffq69g5fav";

    fn linked(json: &str) -> Result<Vec<TaskLinks>, String> {
        match parse_tasks(json.as_bytes()).map_err(|error| error.to_string())? {
            TaskRequests::One(task) => Ok(vec![task.links]),
            TaskRequests::Many(tasks) => Ok(tasks.into_iter().map(|task| task.links).collect()),
        }
    }

    #[test]
    fn ids_come_first_and_then_earlier_tasks_by_name() {
        let json = format!(
            r#"[{{"task_type":"a","name":"x"}},{{"task_type":"a","name":"y"}},
            {{"task_type":"a","after":["y","{ID}","x"],"payload":["{{{{tasks.x.result}}}}{{{{tasks.{ID}.stdout}}}}","{{{{tasks.x.result.n}}}}"]}},
            {{"task_type":"a","after":["y"],"payload":"{{{{x}}}} {{{{"}}]"#
        );
        let links = linked(&json).unwrap();
        assert_eq!(links[0], TaskLinks::default());
        let expected = TaskLinks {
            ids: vec![ID.parse().unwrap()],
            new: vec![1, 0],
            uses: vec![2, 0],
            names: vec!["x".to_owned(), ID.to_owned()],
        };
        assert_eq!(links[2], expected);
        assert_eq!(links[3], TaskLinks { new: vec![1], ..TaskLinks::default() }, "braces of its own are left alone");
        assert_eq!(linked(&format!(r#"{{"task_type":"a","after":["{ID}"]}}"#)).unwrap()[0].ids.len(), 1);
    }

    #[test]
    fn a_task_waits_for_the_earlier_ones_whose_results_it_uses() {
        let json = r#"[{"task_type":"a","name":"x"},{"task_type":"a","name":"y"},
            {"task_type":"a","payload":"{{tasks.y.result}}"},{"task_type":"a","after":["x"],"payload":"{{tasks.y.result}}"},
            {"task_type":"a","payload":"{{tasks.z.result}}"}]"#;
        let links = linked(json).unwrap();
        let one = TaskLinks { new: vec![1], uses: vec![0], names: vec!["y".to_owned()], ..TaskLinks::default() };
        assert_eq!(links[2], one);
        assert_eq!(links[3], TaskLinks { new: vec![0, 1], uses: vec![1], ..one });
        assert_eq!(links[4], TaskLinks::default(), "braces of its own");
    }

    #[test]
    fn unknown_references_are_refused_with_their_place() {
        let table = [
            (
                r#"{"task_type":"a","after":["x"]}"#,
                "`after[0]`: \"x\" is neither a task id nor the name of an earlier task in this request",
            ),
            (
                r#"[{"task_type":"a","after":["x"]},{"task_type":"a","name":"x"}]"#,
                "`[0].after[0]`: \"x\" is neither a task id nor the name of an earlier task in this request",
            ),
            (
                r#"[{"task_type":"a","name":"x"},{"task_type":"a","name":"x"},{"task_type":"a","after":["x"]}]"#,
                "`[2].after[0]`: several earlier tasks are named \"x\"",
            ),
            (
                r#"[{"task_type":"a","name":"x"},{"task_type":"a","after":["x"],"payload":"{{tasks.y.result}}"}]"#,
                "`[1].payload`: `{{tasks.y.result}}`: no single earlier task has this name, and `after` does not list it",
            ),
            (
                r#"[{"task_type":"a","name":"x"},{"task_type":"a","after":["x"],"payload":"{{tasks.x.result}}{{y}}"}]"#,
                "`[1].payload`: `{{y}}`: there is no such variable",
            ),
        ];
        for (json, expected) in table {
            assert_eq!(linked(json).unwrap_err(), expected, "{json}");
        }
    }
}
