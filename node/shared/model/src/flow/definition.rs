//! Checks what a flow's file says: tasks, groups, chains and variables. Rejects everything that is wrong for any values
//! of the variables.

use super::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError, SourcePosition};
use crate::json::placeholder::{NAME_CHARS_MAX, TASK_SIGNS, VARIABLE_SIGNS};
use crate::task::request::{current_name, task_fields};
use rc_node_base::names::{checked, composed};
use rc_node_base::suggest::nearest;
use serde_json::Value;
use std::collections::BTreeMap;

/// Fields at the top level of a file.
pub(crate) const TOP_FIELDS: [&str; 7] = ["name", "description", "variables", "defaults", "tasks", "groups", "chains"];
/// The field at the top level of a [template](crate::api::StoredTemplate) that takes files.
pub const TAKES_FILES: &str = "takes_files";
/// Fields of other tasks that a task of a flow cannot have in the same way: its name is its key in the table, `after`
/// names tasks of the flow, and an idempotency key belongs to the flow as a whole.
const FLOW_SPECIFIC: [&str; 3] = ["name", "after", "idempotency_key"];
/// Fields with a special meaning for tasks of a flow.
pub(crate) const FLOW_FIELDS: [&str; 2] = ["after", "each"];
/// Variables that `each` defines for its tasks.
pub(super) const EACH_VARIABLES: [&str; 2] = ["item", "index"];

/// A name with its position.
pub(super) type LocatedName = (String, SourcePosition);

/// A flow as written in its file.
#[derive(Clone, Debug)]
pub struct FlowDefinition {
    /// A name for people.
    pub name: Option<String>,
    /// A description for people.
    pub description: Option<String>,
    pub(super) variables: BTreeMap<String, DocumentNode>,
    pub(super) defaults: Vec<DocumentField>,
    pub(super) tasks: Vec<TaskDefinition>,
    pub(super) groups: BTreeMap<String, Vec<LocatedName>>,
    pub(super) chains: Vec<Vec<LocatedName>>,
}

/// A task as written in the file.
#[derive(Clone, Debug)]
pub(super) struct TaskDefinition {
    pub(super) name: String,
    pub(super) place: SourcePosition,
    pub(super) fields: Vec<DocumentField>,
    pub(super) after: Vec<LocatedName>,
    /// If set, the task is a group with one task per element of this list.
    pub(super) each: Option<DocumentNode>,
}

impl FlowDefinition {
    /// Checks a parsed file.
    ///
    /// # Errors
    /// Names the error and its position: unknown fields, invalid or duplicate names, values of the wrong type.
    pub fn new(root: &DocumentNode) -> Result<Self, FlowFileError> {
        if !matches!(root.kind, DocumentValue::Map(_)) {
            return Err(FlowFileError::new(
                root.place,
                format!("a flow must be a table with `tasks`, not {}", root.word()),
            ));
        }

        if let Some(node) = root.get(TAKES_FILES) {
            let why =
                format!("a flow with `{TAKES_FILES}` runs only on the web page, or with `template run NAME FILE…`");
            return Err(FlowFileError::new(node.place, why));
        }

        known(root.fields(), &TOP_FIELDS, "a flow")?;
        let mut defaults = Vec::new();
        if let Some(node) = given(root, "defaults") {
            defaults = current(table(node, "defaults")?.iter());
            known(&defaults, &common_task_fields(), "`defaults`")?;
        }

        let mut variables = BTreeMap::new();
        for field in given(root, "variables").map_or(Ok(&[][..]), |node| table(node, "variables"))? {
            let name = checked_name(&field.name, VARIABLE_SIGNS, field.place, "a variable")?;
            if EACH_VARIABLES.contains(&field.name.as_str()) {
                return Err(FlowFileError::new(field.place, format!("`{}` is reserved for `each`", field.name)));
            }
            variables.insert(name, field.value.clone());
        }

        let mut this = Self {
            name: given(root, "name").map(|node| text(node, "name")).transpose()?,
            description: given(root, "description").map(|node| text(node, "description")).transpose()?,
            variables,
            defaults,
            tasks: tasks(root)?,
            groups: BTreeMap::new(),
            chains: Vec::new(),
        };

        for field in given(root, "groups").map_or(Ok(&[][..]), |node| table(node, "groups"))? {
            let name = checked_name(&field.name, TASK_SIGNS, field.place, "a group")?;
            if this.tasks.iter().any(|task| task.name == name) {
                return Err(FlowFileError::new(field.place, format!("there is already a task named `{}`", field.name)));
            }
            this.groups.insert(name, names(&field.value, "a group")?);
        }

        if let Some(node) = given(root, "chains") {
            this.chains = chains(node)?;
        }

        if is_nameless(root) {
            this.chains.push(this.tasks.iter().map(|task| (task.name.clone(), task.place)).collect());
        }
        Ok(this)
    }

    /// The variables that have a value in the file.
    pub(crate) fn default_values(&self) -> BTreeMap<String, DocumentNode> {
        let mut values = self.variables.clone();
        values.retain(|_, node| node.kind != DocumentValue::Scalar(Value::Null));
        values
    }

    /// The `command` in the payload of the flow's task; `None` unless the flow becomes a single task.
    pub(crate) fn only_command(&mut self) -> Option<&mut DocumentNode> {
        let [TaskDefinition { each: None, fields, .. }] = &mut self.tasks[..] else { return None };
        let payload = fields.iter_mut().find(|field| field.name == "payload")?;
        let DocumentValue::Map(fields) = &mut payload.value.kind else { return None };
        fields.iter_mut().find(|field| field.name == "command").map(|field| &mut field.value)
    }
}

/// Fields that a task can have both in and outside a flow.
fn common_task_fields() -> Vec<&'static str> {
    let is_current = |name: &&str| current_name(name) == *name && !FLOW_SPECIFIC.contains(name);
    task_fields().iter().copied().filter(is_current).collect()
}

fn tasks(root: &DocumentNode) -> Result<Vec<TaskDefinition>, FlowFileError> {
    let none = || FlowFileError::new(root.place, "the flow has no `tasks`");
    let node = root.get("tasks").ok_or_else(none)?;
    let mut tasks: Vec<TaskDefinition> = Vec::new();
    match &node.kind {
        DocumentValue::Map(fields) => {
            for field in fields {
                tasks.push(task(field.name.clone(), field.place, &field.value)?);
            }
        }
        DocumentValue::List(items) => {
            let is_nameless = is_nameless(root);
            for (number, item) in (1..).zip(items) {
                let (name, place) = match given(item, "name") {
                    Some(name) => (text(name, "name")?, name.place),
                    None if is_nameless => (name_of(number, item), item.place),
                    None => return Err(FlowFileError::new(item.place, "the task has no `name`")),
                };
                let fields = table(item, "a task")?.iter().filter(|field| field.name != "name").cloned().collect();
                tasks.push(task(name, place, &DocumentNode { place: item.place, kind: DocumentValue::Map(fields) })?);
            }
        }
        _ => return Err(FlowFileError::new(node.place, format!("`tasks` must be a table, not {}", node.word()))),
    }

    let mut seen = std::collections::BTreeSet::new();
    if let Some(twice) = tasks.iter().find(|task| !seen.insert(&task.name)) {
        return Err(FlowFileError::new(twice.place, format!("there are two tasks named `{}`", twice.name)));
    }

    if tasks.is_empty() { Err(none()) } else { Ok(tasks) }
}

fn task(name: String, place: SourcePosition, node: &DocumentNode) -> Result<TaskDefinition, FlowFileError> {
    let name = checked_name(&name, TASK_SIGNS, place, "a task")?;
    let fields = table(node, "a task")?;
    known(fields, &[&common_task_fields()[..], &FLOW_FIELDS].concat(), "a task")?;
    let rest = current(fields.iter().filter(|field| !FLOW_FIELDS.contains(&field.name.as_str())));
    let after = given(node, "after").map_or(Ok(Vec::new()), |node| names(node, "`after`"))?;
    Ok(TaskDefinition { name, place, fields: rest, after, each: given(node, "each").cloned() })
}

/// Whether the tasks are a list in which none has a name, as in the templates of Retire-Cluster. They run one after the
/// other.
fn is_nameless(root: &DocumentNode) -> bool {
    match root.get("tasks").map(|node| &node.kind) {
        Some(DocumentValue::List(items)) => !items.is_empty() && items.iter().all(|item| given(item, "name").is_none()),
        _ => false,
    }
}

/// A name for a task without one, from its place in the list and its type.
fn name_of(number: usize, task: &DocumentNode) -> String {
    let task_type = match task.get("task_type").map(|node| &node.kind) {
        Some(DocumentValue::Text(text)) => text.as_str(),
        _ => "task",
    };
    let name = format!("{number}-{task_type}");
    let letter = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    name.chars().map(letter).take(NAME_CHARS_MAX).collect()
}

/// A field, unless it is missing or `null`.
fn given<'a>(node: &'a DocumentNode, name: &str) -> Option<&'a DocumentNode> {
    node.get(name).filter(|node| node.kind != DocumentValue::Scalar(Value::Null))
}

/// The fields of a task under their current names, so that those of a task replace the defaults.
fn current<'a>(fields: impl Iterator<Item = &'a DocumentField>) -> Vec<DocumentField> {
    fields.map(|field| DocumentField { name: current_name(&field.name).to_owned(), ..field.clone() }).collect()
}

/// Reads `chains`: a list of names, or a list of such lists.
fn chains(node: &DocumentNode) -> Result<Vec<Vec<LocatedName>>, FlowFileError> {
    let DocumentValue::List(items) = &node.kind else {
        return Err(FlowFileError::new(node.place, format!("`chains` must be a list, not {}", node.word())));
    };
    if items.iter().all(|item| matches!(item.kind, DocumentValue::Text(_))) {
        return Ok(Vec::from([names(node, "a chain")?]));
    }
    items.iter().map(|item| names(item, "a chain")).collect()
}

/// Reads one name, or a list of names.
fn names(node: &DocumentNode, what: &str) -> Result<Vec<LocatedName>, FlowFileError> {
    let one = |node: &DocumentNode| match &node.kind {
        DocumentValue::Text(text) => Ok((composed(text), node.place)),
        _ => Err(FlowFileError::new(node.place, format!("{what} must consist of task names, not {}", node.word()))),
    };
    match &node.kind {
        DocumentValue::List(items) => items.iter().map(one).collect(),
        _ => one(node).map(|name| Vec::from([name])),
    }
}

fn table<'a>(node: &'a DocumentNode, what: &str) -> Result<&'a [DocumentField], FlowFileError> {
    match &node.kind {
        DocumentValue::Map(fields) => Ok(fields),
        _ => Err(FlowFileError::new(node.place, format!("{what} must be a table, not {}", node.word()))),
    }
}

fn text(node: &DocumentNode, what: &str) -> Result<String, FlowFileError> {
    match &node.kind {
        DocumentValue::Text(text) => Ok(text.clone()),
        _ => Err(FlowFileError::new(node.place, format!("`{what}` must be a string, not {}", node.word()))),
    }
}

fn known(fields: &[DocumentField], names: &[&str], of: &str) -> Result<(), FlowFileError> {
    match fields.iter().find(|field| !names.contains(&current_name(&field.name))) {
        Some(field) => {
            let hint = match nearest(&field.name, names.iter().copied()) {
                Some(meant) => format!("did you mean `{meant}`?"),
                None => format!("{of} can have {}", names.join(", ")),
            };
            Err(FlowFileError::new(field.place, format!("unknown field `{}`; {hint}", field.name)))
        }
        None => Ok(()),
    }
}

/// The name in its one Unicode form.
fn checked_name(name: &str, signs: &str, place: SourcePosition, of: &str) -> Result<String, FlowFileError> {
    checked(name, signs)
        .map_err(|why| FlowFileError::new(place, format!("{name:?} is not a valid name for {of}: it {why}")))
}
