//! Resolves the names that the tasks of a flow wait for. Where many tasks wait for many, a barrier stands between them:
//! a task that does nothing, so that the flow has a dependency for each task and not for each pair.

use super::{AFTER_MAX, FlowPlanner, InterpolatedTask, USES_MAX};
use crate::flow::definition::LocatedName;
use crate::flow::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError};
use rc_node_base::suggest::suggestion;
use rc_scheduler::TaskId;
use std::collections::{BTreeMap, BTreeSet};

/// Up to this many pairs of tasks, each waits for the other directly.
const PAIRS_MAX: usize = 10_000;
/// Most tasks that one barrier waits for.
const BARRIER_AFTER_MAX: usize = 1_000;
/// The fields that a barrier takes from a task that waits for it.
const INHERITED: [&str; 2] = ["priority", "submitter"];

/// The tasks and the groups of a flow by name.
pub(super) struct FlowNames {
    pub(super) tasks: BTreeMap<String, usize>,
    pub(super) groups: BTreeMap<String, Vec<usize>>,
}

/// The tasks of a flow, followed by its barriers, with the dependencies of each.
pub(super) struct FlowGraph<'a> {
    pub(super) tasks: Vec<InterpolatedTask<'a>>,
    pub(super) after: Vec<BTreeSet<usize>>,
    /// The index of the first barrier.
    pub(super) barriers_from: usize,
}

/// Tasks that all wait for the same tasks.
struct SharedWait {
    earlier: BTreeSet<usize>,
    later: Vec<usize>,
}

impl<'a> FlowPlanner<'a> {
    /// Finds the dependencies of each task, and adds barriers.
    pub(super) fn graph(
        &self,
        mut tasks: Vec<InterpolatedTask<'a>>,
        names: &FlowNames,
    ) -> Result<FlowGraph<'a>, FlowFileError> {
        let mut waits: BTreeMap<Vec<&str>, SharedWait> = BTreeMap::new();
        let mut wait = |named: &[&'a LocatedName], later: &[usize], who: &str| {
            let key: Vec<_> = named.iter().map(|(name, _)| name.as_str()).collect();
            if let Some(known) = waits.get_mut(&key) {
                known.later.extend(later);
                return Ok(());
            }
            let mut earlier = BTreeSet::new();
            for named in named {
                earlier.extend(self.tasks_named(named, names, who)?);
            }
            waits.insert(key, SharedWait { earlier, later: later.to_vec() });
            Ok::<_, FlowFileError>(())
        };

        let mut first = 0;
        // The tasks that `each` has made of one.
        for alike in tasks.chunk_by_mut(|a, b| std::ptr::eq(a.task, b.task)) {
            let later: Vec<_> = (first..first + alike.len()).collect();
            first += alike.len();
            let mut ids = Vec::new();
            let mut singles = Vec::new();
            for named in &alike[0].task.after {
                match named.0.parse::<TaskId>() {
                    Ok(id) if !names.tasks.contains_key(&named.0) => ids.push(id),
                    _ if names.groups.contains_key(&named.0) => wait(&[named], &later, "`after`")?,
                    _ => singles.push(named),
                }
            }

            wait(&singles, &later, "`after`")?;
            if ids.len() > AFTER_MAX {
                let task = alike[0].task;
                let message =
                    format!("task `{}` waits for {} task ids; the limit is {AFTER_MAX}", task.name, ids.len());
                return Err(FlowFileError::new(task.place, message));
            }

            alike.iter_mut().for_each(|task| task.ids.clone_from(&ids));
        }

        for pair in self.definition.chains.iter().flat_map(|chain| chain.windows(2)) {
            wait(&[&pair[0]], self.tasks_named(&pair[1], names, "the chain")?, "the chain")?;
        }

        let used: Vec<_> = tasks.iter().map(|task| self.used(task, &tasks, names)).collect::<Result<_, _>>()?;
        let mut graph = FlowGraph { barriers_from: tasks.len(), after: vec![BTreeSet::new(); tasks.len()], tasks };
        for (key, SharedWait { mut earlier, later }) in waits {
            let is_many = earlier.len() > 1 && earlier.len() * later.len() > PAIRS_MAX;
            if let Some(model) = later.first()
                && (is_many || earlier.len() > AFTER_MAX)
            {
                let name = if let [one] = key[..] { one.to_owned() } else { format!("{} and others", key[0]) };
                earlier = [graph.barrier(&name, &Vec::from_iter(earlier), *model)].into();
            }
            later.into_iter().for_each(|task| graph.after[task].extend(&earlier));
        }

        for (at, used) in used.into_iter().enumerate() {
            if graph.after[at].union(&used).count() + graph.tasks[at].ids.len() > AFTER_MAX && graph.after[at].len() > 1
            {
                let earlier = Vec::from_iter(std::mem::take(&mut graph.after[at]));
                let barrier = graph.barrier(&format!("{} and others", graph.tasks[earlier[0]].name), &earlier, at);
                graph.after[at].insert(barrier);
            }
            graph.after[at].extend(used);
        }
        Ok(graph)
    }

    /// The tasks whose results a task uses.
    fn used(
        &self,
        task: &InterpolatedTask<'_>,
        all: &[InterpolatedTask<'_>],
        names: &FlowNames,
    ) -> Result<BTreeSet<usize>, FlowFileError> {
        let mut used = BTreeSet::new();
        for named in &task.uses {
            if let Some(members) = names.groups.get(&named.0) {
                let first = members.first().map(|at| format!(", e.g. `{}`", all[*at].name)).unwrap_or_default();
                return Err(FlowFileError::new(
                    named.1,
                    format!("`{}` is a group; name one of its tasks{first}", named.0),
                ));
            }
            used.extend(self.tasks_named(named, names, "a placeholder")?);
        }

        if used.len() > USES_MAX {
            let message =
                format!("task `{}` uses the results of {} tasks; the limit is {USES_MAX}", task.name, used.len());
            return Err(FlowFileError::new(task.task.place, message));
        }
        Ok(used)
    }

    /// The task with this name, or the tasks of the group with this name.
    pub(super) fn tasks_named<'n>(
        &self,
        (name, place): &LocatedName,
        names: &'n FlowNames,
        who: &str,
    ) -> Result<&'n [usize], FlowFileError> {
        if let Some(at) = names.tasks.get(name) {
            return Ok(std::slice::from_ref(at));
        }
        if let Some(members) = names.groups.get(name) {
            return Ok(members);
        }
        let hint = suggestion(name, names.tasks.keys().chain(names.groups.keys()).map(String::as_str));
        let message = format!("{who} refers to `{name}`, but the flow has no task or group with that name{hint}");
        Err(FlowFileError { is_open: self.has_open_list, ..FlowFileError::new(*place, message) })
    }
}

impl FlowGraph<'_> {
    /// Adds a barrier that completes when all of `earlier` have; `model` is a task that will wait for it.
    fn barrier(&mut self, name: &str, earlier: &[usize], model: usize) -> usize {
        if earlier.len() > BARRIER_AFTER_MAX {
            let share = |(number, share)| self.barrier(&format!("{name} ({number})"), share, model);
            let shares: Vec<_> = (1..).zip(earlier.chunks(BARRIER_AFTER_MAX)).map(share).collect();
            return self.barrier(name, &shares, model);
        }

        let InterpolatedTask { task, request, .. } = &self.tasks[model];
        let place = task.place;
        let own = [("task_type", "echo"), ("name", name)];
        let own = own.map(|(field, text)| DocumentField {
            place,
            name: field.to_owned(),
            value: DocumentNode::at(place, text.into()),
        });

        let inherited = request.fields().iter().filter(|field| INHERITED.contains(&field.name.as_str()));
        let request =
            DocumentNode { place, kind: DocumentValue::Map(own.into_iter().chain(inherited.cloned()).collect()) };
        self.tasks.push(InterpolatedTask { task, name: name.to_owned(), request, uses: Vec::new(), ids: Vec::new() });
        self.after.push(earlier.iter().copied().collect());
        self.tasks.len() - 1
    }
}
