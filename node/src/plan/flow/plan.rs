//! Fills in a flow's variables and puts its tasks in order. Finds all remaining errors before anything is submitted.

mod value;
mod variables;

use super::definition::{Definition, EACH_VARIABLES, Named, Task};
use super::order::order;
use super::spelling::{is_word, keep_message, to_words};
use super::tree::{Field, Kind, Node, Place, Refused};
use crate::base::near::suggestion;
use rc_scheduler::TaskId;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use value::{GAP, collect_results, gap, has_gap, no_variable};
pub use value::{set_of, set_of_table, without};

/// Most tasks of a flow.
pub const TASKS_MAX: usize = 10_000;
/// Most dependencies of a task.
pub const AFTER_MAX: usize = 1_024;
/// Most tasks whose results one task can use.
pub const USES_MAX: usize = 15;

/// A flow that is ready to be submitted.
#[derive(Clone, Debug)]
pub struct Plan {
    /// A name for people.
    pub name: Option<String>,
    /// A description for people.
    pub description: Option<String>,
    /// The tasks, each after its dependencies.
    pub tasks: Vec<Planned>,
}

/// A task of a flow.
#[derive(Clone, Debug)]
pub struct Planned {
    /// Its name.
    pub name: String,
    /// The task's position in the file.
    pub place: Place,
    /// The fields of the request. In the payload, placeholders for results remain.
    request: Node,
    /// Dependencies within the flow, as ascending indices in [`Plan::tasks`].
    pub after: Vec<usize>,
    /// Dependencies outside the flow.
    pub ids: Vec<TaskId>,
    /// The entries of `after` whose results this task uses.
    pub uses: Vec<usize>,
}

impl Planned {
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
            Some(Kind::Text(text)) => text,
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
    pub fn refused(&self, field: &str, message: &str) -> Refused {
        let (mut node, mut place) = (&self.request, self.place);
        for part in field.split(['.', '[', ']']).filter(|part| !part.is_empty()) {
            let Some(next) = node.fields().iter().find(|field| field.name == part) else { break };
            (node, place) = (&next.value, next.place);
        }
        Refused::new(place, format!("task `{}`: `{field}`: {message}", self.name))
    }
}

impl Plan {
    /// Fills in the variables: those of the file, overridden by `set`.
    ///
    /// # Errors
    /// Names the position of a variable without a value, an unknown dependency, a cycle or an invalid placeholder.
    pub fn new(definition: &Definition, set: &BTreeMap<String, Node>) -> Result<Self, Refused> {
        let mut planner = Planner::new(definition);
        planner.variables.extend(set.iter().map(|(name, node)| (name.clone(), node.clone())));
        let plan = planner.plan()?;
        let known = |name: &String| definition.variables.contains_key(name) || planner.used.contains(name);
        if let Some(typo) = set.keys().find(|name| !known(name)) {
            let all: BTreeSet<_> = definition.variables.keys().chain(&planner.used).map(String::as_str).collect();
            let all: Vec<_> = all.into_iter().collect();
            return Err(Refused::new(Place { line: 1, column: 1 }, no_variable(typo, &all)));
        }
        Ok(plan)
    }

    /// Plans a flow whose variables need not have values yet, to check the rest of it.
    ///
    /// # Errors
    /// As for [`Self::new`]. `is_open` marks an error that a value may remove.
    pub(crate) fn with_gaps(definition: &Definition) -> Result<Self, Refused> {
        Planner { allows_gaps: true, ..Planner::new(definition) }.plan()
    }
}

struct Planner<'a> {
    definition: &'a Definition,
    variables: BTreeMap<String, Node>,
    used: BTreeSet<String>,
    /// Size of everything filled in so far, bytes.
    bytes: usize,
    /// A variable without a value becomes a [`gap`].
    allows_gaps: bool,
    /// The length of some list is not known yet.
    has_open_list: bool,
}

/// A task with its variables filled in, but its dependencies not resolved.
struct Filled<'a> {
    task: &'a Task,
    name: String,
    request: Node,
    uses: Vec<Named>,
}

impl<'a> Planner<'a> {
    fn new(definition: &'a Definition) -> Self {
        // A variable that is null is declared but has no value.
        let given = definition.variables.iter().filter(|(_, node)| node.kind != Kind::Scalar(Value::Null));
        Self {
            definition,
            variables: given.map(|(name, node)| (name.clone(), node.clone())).collect(),
            used: BTreeSet::new(),
            bytes: 0,
            allows_gaps: false,
            has_open_list: false,
        }
    }

    fn plan(&mut self) -> Result<Plan, Refused> {
        let mut filled = Vec::new();
        let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for task in &self.definition.tasks {
            let Some(each) = &task.each else {
                filled.push(self.fill(task, task.name.clone(), None)?);
                continue;
            };
            let each = self.node(each, &BTreeMap::new())?;
            let items = match each.kind {
                Kind::List(items) => items,
                Kind::Text(text) if self.allows_gaps && text == GAP => {
                    self.has_open_list = true;
                    Vec::from([gap(each.place)])
                }
                _ => return Err(Refused::new(each.place, format!("`each` must be a list, not {}", each.word()))),
            };
            let mut members = Vec::new();
            for (index, item) in items.into_iter().enumerate() {
                if filled.len() > TASKS_MAX {
                    break;
                }
                members.push(filled.len());
                filled.push(self.fill(task, format!("{}-{index}", task.name), Some((item, index)))?);
            }
            groups.insert(task.name.clone(), members);
        }
        if filled.len() > TASKS_MAX {
            return Err(Refused::new(
                Place { line: 1, column: 1 },
                format!("the flow has more than {TASKS_MAX} tasks"),
            ));
        }
        let mut names: BTreeMap<String, usize> = BTreeMap::new();
        for (at, task) in filled.iter().enumerate() {
            if groups.contains_key(&task.name) || names.insert(task.name.clone(), at).is_some() {
                return Err(Refused::new(task.task.place, format!("there are two tasks named `{}`", task.name)));
            }
        }
        for (group, members) in &self.definition.groups {
            let mut all = Vec::new();
            for member in members {
                all.extend(self.tasks_named(member, &names, &groups, "the group")?);
            }
            groups.insert(group.clone(), all);
        }
        let (after, ids) = self.dependencies(&filled, &names, &groups)?;
        let order = order(&after).map_err(|cycle| {
            let mut way: Vec<_> = cycle.iter().map(|at| filled[*at].name.as_str()).collect();
            way.extend(way.first().copied());
            let place = cycle.first().map_or(Place::default(), |at| filled[*at].task.place);
            Refused::new(place, format!("these tasks wait for each other: {}", way.join(" after ")))
        })?;
        Ok(self.ordered(filled, &names, &after, ids, &order))
    }

    fn ordered(
        &self,
        filled: Vec<Filled<'a>>,
        names: &BTreeMap<String, usize>,
        after: &[Vec<usize>],
        ids: Vec<Vec<TaskId>>,
        order: &[usize],
    ) -> Plan {
        let mut place = vec![0; filled.len()];
        order.iter().enumerate().for_each(|(at, task)| place[*task] = at);
        let mut tasks: Vec<_> = filled
            .into_iter()
            .zip(ids)
            .enumerate()
            .map(|(at, (task, ids))| {
                let sorted = |tasks: BTreeSet<usize>| tasks.into_iter().collect::<Vec<_>>();
                let uses = task.uses.iter().filter_map(|(name, _)| names.get(name)).map(|at| place[*at]).collect();
                Planned {
                    name: task.name,
                    place: task.task.place,
                    request: task.request,
                    after: sorted(after[at].iter().map(|dep| place[*dep]).collect()),
                    ids,
                    uses: sorted(uses),
                }
            })
            .zip(place.iter().copied())
            .collect();
        tasks.sort_by_key(|(_, place)| *place);
        Plan {
            name: self.definition.name.clone(),
            description: self.definition.description.clone(),
            tasks: tasks.into_iter().map(|(task, _)| task).collect(),
        }
    }

    /// The dependencies of each task: tasks of the flow, and existing tasks by id.
    #[expect(clippy::type_complexity, reason = "two lists by task")]
    fn dependencies(
        &self,
        filled: &[Filled<'_>],
        names: &BTreeMap<String, usize>,
        groups: &BTreeMap<String, Vec<usize>>,
    ) -> Result<(Vec<Vec<usize>>, Vec<Vec<TaskId>>), Refused> {
        let mut after = vec![BTreeSet::new(); filled.len()];
        let mut ids = vec![Vec::new(); filled.len()];
        for (at, task) in filled.iter().enumerate() {
            for named in &task.task.after {
                match named.0.parse::<TaskId>() {
                    Ok(id) if !names.contains_key(&named.0) => ids[at].push(id),
                    _ => after[at].extend(self.tasks_named(named, names, groups, "`after`")?),
                }
            }
            for named in &task.uses {
                if let Some(members) = groups.get(&named.0) {
                    let first = members.first().map(|at| format!(", e.g. `{}`", filled[*at].name)).unwrap_or_default();
                    let message = format!("`{}` is a group; name one of its tasks{first}", named.0);
                    return Err(Refused::new(named.1, message));
                }
                after[at].extend(self.tasks_named(named, names, groups, "a placeholder")?);
            }
            let used: BTreeSet<_> = task.uses.iter().map(|(name, _)| name).collect();
            if used.len() > USES_MAX {
                let message =
                    format!("task `{}` uses the results of {} tasks; the limit is {USES_MAX}", task.name, used.len());
                return Err(Refused::new(task.task.place, message));
            }
        }
        for chain in &self.definition.chains {
            for pair in chain.windows(2) {
                let earlier = self.tasks_named(&pair[0], names, groups, "the chain")?;
                for later in self.tasks_named(&pair[1], names, groups, "the chain")? {
                    after[later].extend(earlier.iter().copied());
                }
            }
        }
        for (at, task) in filled.iter().enumerate() {
            let count = after[at].len() + ids[at].len();
            if count > AFTER_MAX {
                let message = format!("task `{}` waits for {count} tasks; the limit is {AFTER_MAX}", task.name);
                return Err(Refused::new(task.task.place, message));
            }
        }
        Ok((after.into_iter().map(|deps| deps.into_iter().collect()).collect(), ids))
    }

    /// The task with this name, or the tasks of the group with this name.
    fn tasks_named(
        &self,
        (name, place): &Named,
        names: &BTreeMap<String, usize>,
        groups: &BTreeMap<String, Vec<usize>>,
        who: &str,
    ) -> Result<Vec<usize>, Refused> {
        if let Some(at) = names.get(name) {
            return Ok(Vec::from([*at]));
        }
        if let Some(members) = groups.get(name) {
            return Ok(members.clone());
        }
        let hint = suggestion(name, names.keys().chain(groups.keys()).map(String::as_str));
        let message = format!("{who} refers to `{name}`, but the flow has no task or group with that name{hint}");
        Err(Refused { is_open: self.has_open_list, ..Refused::new(*place, message) })
    }

    fn fill(&mut self, task: &'a Task, name: String, each: Option<(Node, usize)>) -> Result<Filled<'a>, Refused> {
        let own: BTreeMap<String, Node> = match each {
            Some((item, index)) => {
                let index = Node::at(task.place, Value::from(index));
                EACH_VARIABLES.into_iter().map(str::to_owned).zip([item, index]).collect()
            }
            None => BTreeMap::new(),
        };
        let missing = |field: &&Field| !task.fields.iter().any(|own| own.name == field.name);
        let inherited = self.definition.defaults.iter().filter(missing);
        let (mut fields, mut uses) = (Vec::new(), Vec::new());
        for field in task.fields.iter().chain(inherited) {
            let value = if field.name == "payload" {
                collect_results(&field.value, &mut uses)?;
                self.value(&field.value, &own, !uses.is_empty(), true)?
            } else {
                let mut value = self.value(&field.value, &own, false, false)?;
                if is_word(&field.name) {
                    to_words(&mut value);
                }
                value
            };
            fields.push(Field { place: field.place, name: field.name.clone(), value });
        }
        if !fields.iter().any(|field| field.name == "task_type") {
            return Err(Refused::new(task.place, format!("task `{}` has no `task_type`", task.name)));
        }
        let name_node = Node::at(task.place, Value::String(name.clone()));
        fields.push(Field { place: task.place, name: "name".to_owned(), value: name_node });
        let mut request = Node { place: task.place, kind: Kind::Map(fields) };
        keep_message(&mut request);
        Ok(Filled { task, name, request, uses })
    }
}

#[cfg(test)]
mod tests;
