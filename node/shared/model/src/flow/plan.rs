//! Fills in a flow's variables and puts its tasks in order. Finds all remaining errors before anything is submitted.

mod dependencies;
mod local_files;
mod script_values;
mod value;
mod variables;

use super::definition::{EACH_VARIABLES, FlowDefinition, LocatedName, TaskDefinition};
use super::number_literals::{is_word, keep_message, to_words};
use super::order::order;
use super::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError, SourcePosition};
use dependencies::{FlowGraph, FlowNames};
pub use local_files::{FILES_FIELD, LocalFileName, MOVED_FIELD};
use rc_scheduler::TaskId;
pub use script_values::GivenValues;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use value::{GAP, collect_results, gap, has_gap, no_variable};
pub use value::{set_of, set_of_table, without};

/// Most tasks of a flow.
pub const TASKS_MAX: usize = 100_000;
/// Most dependencies of a planned task; a task that waits for more gets a barrier.
pub const AFTER_MAX: usize = 1_024;
/// Most tasks whose results one task can use.
pub const USES_MAX: usize = 15;

/// A flow that is ready to be submitted.
#[derive(Clone, Debug)]
pub struct FlowPlan {
    /// A name for people.
    pub name: Option<String>,
    /// A description for people.
    pub description: Option<String>,
    /// The tasks and [barriers](PlannedTask::is_barrier), each after its dependencies.
    pub tasks: Vec<PlannedTask>,
}

/// A task of a flow.
#[derive(Clone, Debug)]
pub struct PlannedTask {
    /// Its name.
    pub name: String,
    /// The task's position in the file.
    pub place: SourcePosition,
    /// The fields of the request. In the payload, placeholders for results remain.
    request: DocumentNode,
    /// Dependencies within the flow, as ascending indices in [`FlowPlan::tasks`].
    pub after: Vec<usize>,
    /// Dependencies outside the flow.
    pub ids: Vec<TaskId>,
    /// The entries of `after` whose results this task uses.
    pub uses: Vec<usize>,
    is_barrier: bool,
}

impl PlannedTask {
    /// Whether the planner has added it: it does nothing, and stands for the many tasks that it waits for.
    #[must_use]
    pub const fn is_barrier(&self) -> bool {
        self.is_barrier
    }

    /// The request in the API's format.
    #[must_use]
    pub fn request(&self) -> Value {
        self.request.to_value()
    }

    /// The request as JSON text, in which numbers are as they were written.
    ///
    /// # Errors
    /// None are known.
    pub fn request_json(&self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&self.request)
    }

    /// The task type.
    #[must_use]
    pub fn task_type(&self) -> &str {
        match self.request.get("task_type").map(|node| &node.kind) {
            Some(DocumentValue::Text(text)) => text,
            _ => "",
        }
    }

    /// The top-level fields of the request that depend on variables without a value.
    pub(crate) fn gaps(&self) -> impl Iterator<Item = &str> {
        self.request.fields().iter().filter(|field| has_gap(&field.value)).map(|field| field.name.as_str())
    }

    /// The task without a top-level field of its request.
    pub(crate) fn without(&self, field: &str) -> Self {
        Self { request: without(self.request.clone(), field).0, ..self.clone() }
    }

    /// An error in a field of the request, with its position in the file as far as it is known.
    #[must_use]
    pub fn refused(&self, field: &str, message: &str) -> FlowFileError {
        let mut node = &self.request;
        let mut place = self.place;
        for part in field.split(['.', '[', ']']).filter(|part| !part.is_empty()) {
            let Some(next) = node.fields().iter().find(|field| field.name == part) else { break };
            node = &next.value;
            place = next.place;
        }
        FlowFileError::new(place, format!("task `{}`: `{field}`: {message}", self.name))
    }
}

/// Why a flow cannot be planned with the variables that were set.
#[derive(Debug)]
pub enum PlanningError {
    /// The file has an error.
    File(FlowFileError),
    /// The message about a variable that is set and that the flow does not have.
    UnknownVariable(String),
}

impl PlanningError {
    pub(crate) fn into_file_error(self) -> FlowFileError {
        match self {
            Self::File(error) => error,
            Self::UnknownVariable(why) => FlowFileError::new(SourcePosition { line: 1, column: 1 }, why),
        }
    }
}

impl FlowPlan {
    /// Fills in the variables: those of the file, overridden by `set`.
    ///
    /// # Errors
    /// Names the position of a variable without a value, an unknown dependency, a cycle or an invalid placeholder.
    pub fn new(definition: &FlowDefinition, set: &BTreeMap<String, DocumentNode>) -> Result<Self, FlowFileError> {
        Self::with_variables(definition, set).map_err(PlanningError::into_file_error)
    }

    /// Like [`Self::new`], but tells a fault of `set` from a fault of the file.
    pub fn with_variables(
        definition: &FlowDefinition,
        set: &BTreeMap<String, DocumentNode>,
    ) -> Result<Self, PlanningError> {
        Self::with_values(definition, set, GivenValues::Words)
    }

    /// Like [`Self::with_variables`], with this meaning for the values of `set`.
    pub(crate) fn with_values(
        definition: &FlowDefinition,
        set: &BTreeMap<String, DocumentNode>,
        given_values: GivenValues,
    ) -> Result<Self, PlanningError> {
        let mut planner = FlowPlanner { given_values, ..FlowPlanner::new(definition) };
        planner.variables.extend(set.iter().map(|(name, node)| (name.clone(), node.clone())));
        planner.set = set.keys().cloned().collect();
        let plan = planner.plan().map_err(PlanningError::File)?;
        let known = |name: &String| definition.variables.contains_key(name) || planner.used.contains(name);
        if let Some(typo) = set.keys().find(|name| !known(name)) {
            let all: BTreeSet<_> = definition.variables.keys().chain(&planner.used).map(String::as_str).collect();
            let all: Vec<_> = all.into_iter().collect();
            return Err(PlanningError::UnknownVariable(no_variable(typo, &all)));
        }
        Ok(plan)
    }

    /// Plans a flow whose variables need not have values yet, to check the rest of it.
    ///
    /// # Errors
    /// As for [`Self::new`]. `is_open` marks an error that a value may remove.
    pub(crate) fn with_gaps(definition: &FlowDefinition) -> Result<Self, FlowFileError> {
        FlowPlanner { allows_gaps: true, ..FlowPlanner::new(definition) }.plan()
    }

    /// The variables that a flow declares or uses, each with its default value or `null`.
    pub(crate) fn variables(definition: &FlowDefinition) -> BTreeMap<String, Value> {
        let mut planner = FlowPlanner { allows_gaps: true, ..FlowPlanner::new(definition) };
        // An error is reported when the flow runs.
        let _ = planner.plan();

        let used = planner.used.into_iter().map(|name| (name, Value::Null));
        used.chain(definition.variables.iter().map(|(name, node)| (name.clone(), node.to_value()))).collect()
    }
}

struct FlowPlanner<'a> {
    definition: &'a FlowDefinition,
    variables: BTreeMap<String, DocumentNode>,
    /// The variables whose values come from `--set`.
    set: BTreeSet<String>,
    used: BTreeSet<String>,
    /// Size of everything filled in so far, bytes.
    bytes: usize,
    /// A variable without a value becomes a [`gap`].
    allows_gaps: bool,
    /// The length of some list is not known yet.
    has_open_list: bool,
    /// See [`script_values`].
    given_values: GivenValues,
}

/// A task with its variables filled in, but its dependencies not resolved.
struct InterpolatedTask<'a> {
    task: &'a TaskDefinition,
    name: String,
    request: DocumentNode,
    uses: Vec<LocatedName>,
    /// Dependencies outside the flow.
    ids: Vec<TaskId>,
}

impl<'a> FlowPlanner<'a> {
    fn new(definition: &'a FlowDefinition) -> Self {
        // A variable that is null is declared but has no value.
        let given = definition.variables.iter().filter(|(_, node)| node.kind != DocumentValue::Scalar(Value::Null));
        Self {
            definition,
            variables: given.map(|(name, node)| (name.clone(), node.clone())).collect(),
            set: BTreeSet::new(),
            used: BTreeSet::new(),
            bytes: 0,
            allows_gaps: false,
            has_open_list: false,
            given_values: GivenValues::Words,
        }
    }

    fn plan(&mut self) -> Result<FlowPlan, FlowFileError> {
        let mut filled = Vec::new();
        let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for task in &self.definition.tasks {
            let Some(each) = &task.each else {
                filled.push(self.fill(task, task.name.clone(), None)?);
                continue;
            };

            let each = self.node(each, &BTreeMap::new())?;
            let items = match each.kind {
                DocumentValue::List(items) => items,
                DocumentValue::Text(text) if self.allows_gaps && text == GAP => {
                    self.has_open_list = true;
                    Vec::from([gap(each.place)])
                }
                _ => return Err(FlowFileError::new(each.place, format!("`each` must be a list, not {}", each.word()))),
            };

            check_count(filled.len() + items.len(), each.place)?;
            let mut members = Vec::new();
            for (index, item) in items.into_iter().enumerate() {
                members.push(filled.len());
                filled.push(self.fill(task, format!("{}-{index}", task.name), Some((item, index)))?);
            }

            groups.insert(task.name.clone(), members);
        }

        check_count(filled.len(), SourcePosition { line: 1, column: 1 })?;
        let mut names = FlowNames { tasks: BTreeMap::new(), groups };
        for (at, task) in filled.iter().enumerate() {
            if names.groups.contains_key(&task.name) || names.tasks.insert(task.name.clone(), at).is_some() {
                return Err(FlowFileError::new(task.task.place, format!("there are two tasks named `{}`", task.name)));
            }
        }

        for (group, members) in &self.definition.groups {
            let mut all = BTreeSet::new();
            for member in members {
                all.extend(self.tasks_named(member, &names, "the group")?);
            }
            names.groups.insert(group.clone(), Vec::from_iter(all));
        }

        self.ordered(self.graph(filled, &names)?, &names.tasks)
    }

    fn ordered(&self, graph: FlowGraph<'a>, names: &BTreeMap<String, usize>) -> Result<FlowPlan, FlowFileError> {
        let FlowGraph { tasks: filled, after, barriers_from } = graph;
        let after: Vec<_> = after.into_iter().map(Vec::from_iter).collect();
        let order = order(&after, barriers_from).map_err(|mut cycle| {
            cycle.retain(|at| *at < barriers_from);
            let mut way: Vec<_> = cycle.iter().map(|at| filled[*at].name.as_str()).collect();
            way.extend(way.first().copied());
            let place = cycle.first().map_or(SourcePosition::default(), |at| filled[*at].task.place);
            FlowFileError::new(place, format!("these tasks wait for each other: {}", way.join(" after ")))
        })?;

        let mut place = vec![0; filled.len()];
        order.iter().enumerate().for_each(|(at, task)| place[*task] = at);
        let sorted = |tasks: BTreeSet<usize>| Vec::from_iter(tasks);
        let planned = |(at, task): (usize, InterpolatedTask<'a>)| {
            let uses = task.uses.iter().filter_map(|(name, _)| names.get(name)).map(|at| place[*at]).collect();
            let planned = PlannedTask {
                name: task.name,
                place: task.task.place,
                request: task.request,
                after: sorted(after[at].iter().map(|dep| place[*dep]).collect()),
                ids: task.ids,
                uses: sorted(uses),
                is_barrier: at >= barriers_from,
            };
            (planned, place[at])
        };

        let mut tasks: Vec<_> = filled.into_iter().enumerate().map(planned).collect();
        tasks.sort_unstable_by_key(|(_, place)| *place);
        Ok(FlowPlan {
            name: self.definition.name.clone(),
            description: self.definition.description.clone(),
            tasks: tasks.into_iter().map(|(task, _)| task).collect(),
        })
    }

    fn fill(
        &mut self,
        task: &'a TaskDefinition,
        name: String,
        each: Option<(DocumentNode, usize)>,
    ) -> Result<InterpolatedTask<'a>, FlowFileError> {
        let own: BTreeMap<String, DocumentNode> = match each {
            Some((item, index)) => {
                let index = DocumentNode::at(task.place, Value::from(index));
                EACH_VARIABLES.into_iter().map(str::to_owned).zip([item, index]).collect()
            }
            None => BTreeMap::new(),
        };

        let missing = |field: &&DocumentField| !task.fields.iter().any(|own| own.name == field.name);
        let inherited = self.definition.defaults.iter().filter(missing);
        let mut fields = Vec::new();
        let mut uses = Vec::new();
        for field in task.fields.iter().chain(inherited) {
            let value = if field.name == "payload" {
                collect_results(&field.value, &mut uses)?;
                // Values that need protection are filled in early.
                let words = ["command", "argv"].into_iter().filter_map(|name| field.value.get(name));
                self.used.extend(words.flat_map(script_values::variables_in).filter(|name| !own.contains_key(name)));

                let value_of = |name: &str| own.get(name).or(self.variables.get(name));
                let is_given = |name: &str| own.contains_key(name) || self.set.contains(name);
                let mut payload = script_values::protected(&field.value, value_of, is_given, self.given_values)?;
                local_files::add_url_secrets(&mut payload);
                self.value(&payload, &own, !uses.is_empty(), true)?
            } else {
                let mut value = self.value(&field.value, &own, false, false)?;
                if is_word(&field.name) {
                    to_words(&mut value);
                }
                value
            };
            fields.push(DocumentField { place: field.place, name: field.name.clone(), value });
        }

        if !fields.iter().any(|field| field.name == "task_type") {
            return Err(FlowFileError::new(task.place, format!("task `{}` has no `task_type`", task.name)));
        }

        let name_node = DocumentNode::at(task.place, Value::String(name.clone()));
        fields.push(DocumentField { place: task.place, name: "name".to_owned(), value: name_node });
        let mut request = DocumentNode { place: task.place, kind: DocumentValue::Map(fields) };
        keep_message(&mut request);
        Ok(InterpolatedTask { task, name, request, uses, ids: Vec::new() })
    }
}

fn check_count(tasks: usize, place: SourcePosition) -> Result<(), FlowFileError> {
    let too_many =
        || FlowFileError::new(place, format!("the flow has at least {tasks} tasks; the limit is {TASKS_MAX}"));
    (tasks <= TASKS_MAX).then_some(()).ok_or_else(too_many)
}

#[cfg(test)]
mod tests;
