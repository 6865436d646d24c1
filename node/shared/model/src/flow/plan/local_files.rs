//! Replaces the names in a command's `in` and `data` with entries of a payload. Reads no file: whoever has the files
//! stores them, and sends their entries in the flow's table `files`.

use super::script_values::words_of;
use super::value::{as_text, escape_all};
use super::{FlowPlan, PlannedTask};
use crate::command::data_entry::{DataEntry, url_secret};
use crate::command::payload::CommandPayload;
use crate::flow::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError, SourcePosition};
use rc_node_base::file_details::{DETAILS_VARIABLE, FileDetails, InputDetails};
use rc_node_guess::words::paths::MovedInput;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The field of a flow request that has the entries of its files, by their names in the flow.
pub const FILES_FIELD: &str = "files";
/// Marks an entry there whose name in the flow leads nowhere on a device, so that commands get its `path` instead.
pub const MOVED_FIELD: &str = "is_moved";
/// The lists of a payload that may name files.
const LISTS: [&str; 2] = ["in", "data"];
/// Fields of an entry in [`FILES_FIELD`] that a payload has in [`DETAILS_VARIABLE`].
const DETAILS: [&str; 2] = ["mode", "modified_ns"];

/// A name in a task's `in` or `data` that stands for a file or directory of the submitter.
#[derive(Clone, Debug)]
pub struct LocalFileName<'a> {
    /// The name, with the flow's variables filled in.
    pub text: String,
    /// `in` or `data`.
    pub list: &'static str,
    /// The name of its task.
    pub task: &'a str,
    place: SourcePosition,
    payload: &'a DocumentNode,
}

impl LocalFileName<'_> {
    /// The redirection that its task's command needs, if the device has the file under this name.
    pub fn moved_to(&self, name: &str) -> Option<MovedInput> {
        if !self.text.starts_with(['/', '.']) {
            return None;
        }
        MovedInput::new(&self.command(), &self.text, name, self.payload.get("cwd").map(as_text).as_deref())
    }

    fn command(&self) -> String {
        Vec::from_iter(words_of(&mut self.payload.clone()).into_iter().map(|(word, _)| as_text(word))).join(" ")
    }

    /// An error at its place in the file.
    pub fn refused(&self, why: &str) -> FlowFileError {
        FlowFileError::new(self.place, format!("task `{}`: `{}`: {why}", self.task, self.list))
    }
}

/// The name that an item of a list is, unless it is an entry already or comes from another task. `is_escaped`: its
/// braces are doubled, because the payload has placeholders.
fn name_in(item: &DocumentNode, is_escaped: bool) -> Option<String> {
    match &item.kind {
        DocumentValue::Text(text) if text.contains("{{tasks.") => None,
        DocumentValue::Text(text) if is_escaped => Some(text.replace("{{{{", "{{")),
        DocumentValue::Text(text) => Some(text.clone()),
        _ => None,
    }
}

/// A field of a table, which is added as `empty` if it is missing.
fn field_of<'a>(table: &'a mut DocumentNode, name: &str, empty: Value) -> Option<&'a mut DocumentNode> {
    let DocumentNode { place, kind: DocumentValue::Map(fields) } = table else { return None };
    if fields.iter().all(|field| field.name != name) {
        fields.push(DocumentField { place: *place, name: name.to_owned(), value: DocumentNode::at(*place, empty) });
    }
    fields.iter_mut().find(|field| field.name == name).map(|field| &mut field.value)
}

/// Lists the secrets that the URLs of a payload name, before its variables are filled in.
pub(super) fn add_url_secrets(payload: &mut DocumentNode) {
    let Some(DocumentValue::List(data)) = payload.get("data").map(|data| &data.kind) else { return };
    let named = |item: &DocumentNode| Some(DocumentNode::at(item.place, url_secret(&name_in(item, false)?)?.into()));
    let named: Vec<_> = data.iter().filter_map(named).collect();
    if !named.is_empty()
        && let Some(DocumentNode { kind: DocumentValue::List(listed), .. }) = field_of(payload, "secrets", json!([]))
    {
        listed.extend(named);
    }
}

impl PlannedTask {
    fn items(&self, list: &str) -> &[DocumentNode] {
        let payload = self.request.get("payload").filter(|_| self.task_type() == CommandPayload::TASK_TYPE);
        match payload.and_then(|payload| payload.get(list)).map(|list| &list.kind) {
            Some(DocumentValue::List(items)) => items,
            _ => &[],
        }
    }

    /// The names in one list, each with its index. Addresses are among them.
    fn names(&self, list: &'static str) -> impl Iterator<Item = (usize, LocalFileName<'_>)> {
        self.items(list).iter().enumerate().filter_map(move |(at, item)| {
            let text = name_in(item, !self.uses.is_empty())?;
            Some((
                at,
                LocalFileName {
                    text,
                    list,
                    task: &self.name,
                    place: item.place,
                    payload: self.request.get("payload")?,
                },
            ))
        })
    }

    fn fill_list(&mut self, list: &'static str, table: &BTreeMap<&str, &DocumentNode>) -> Result<(), FlowFileError> {
        if self.names(list).next().is_none() {
            return Ok(());
        }

        let mut items = self.items(list).to_vec();
        let mut details = vec![FileDetails::default(); items.len()];
        let mut blobs = BTreeSet::new();
        let mut moved = Vec::new();
        for (at, name) in self.names(list) {
            let mut entry = match (DataEntry::is_url(&name.text), table.get(name.text.as_str())) {
                (true, _) if list == "data" => json!(DataEntry::of_url_for(&name.text, &name.command())),
                (true, _) => return Err(name.refused("an address belongs in `data`")),
                (false, Some(entry)) => entry.to_value(),
                (false, None) => {
                    return Err(name.refused(&format!(
                        "{:?} is a local file, which only `rc-node flow run` and `rc-node schedule add --flow` send; \
                         store it, and write {{path, blob}} in its place",
                        name.text
                    )));
                }
            };

            let wrong = || name.refused(&format!("`{FILES_FIELD}` has no valid entry for {:?}", name.text));
            let fields = entry.as_object_mut().ok_or_else(wrong)?;
            if fields.remove(MOVED_FIELD).is_some() {
                moved.extend(fields.get("path").and_then(Value::as_str).and_then(|path| name.moved_to(path)));
            }

            let own = DETAILS.into_iter().filter_map(|field| fields.remove_entry(field)).collect();
            details[at] = serde_json::from_value(Value::Object(own)).map_err(|_| wrong())?;
            blobs.extend(entry["blob"].as_str().map(str::to_owned));
            let entry = DocumentNode::at(name.place, entry);
            items[at] = if self.uses.is_empty() { entry } else { escape_all(entry) };
        }

        // The blobs of a list with placeholders are not found in the payload, and the task has to keep them.
        if let Some(DocumentNode { place, kind: DocumentValue::List(named) }) =
            field_of(&mut self.request, "blobs", json!([]))
        {
            let known: Vec<_> = named.iter().map(DocumentNode::to_value).collect();
            let new = blobs.into_iter().map(Value::String).filter(|blob| !known.contains(blob));
            named.extend(new.map(|blob| DocumentNode::at(*place, blob)));
        }

        let Some(payload) = field_of(&mut self.request, "payload", Value::Null) else { return Ok(()) };
        if let Some(node) = field_of(payload, list, Value::Null) {
            node.kind = DocumentValue::List(items);
        }

        for (word, _) in words_of(payload) {
            if let DocumentValue::Text(text) = &mut word.kind {
                moved.iter().for_each(|moved| *text = moved.redirected(text));
            }
        }

        if list == "in"
            && details.iter().any(|file| *file != FileDetails::default())
            && let Some(env) = field_of(payload, "env", json!({}))
        {
            let details = json!(InputDetails { files: details, ..InputDetails::default() });
            field_of(env, DETAILS_VARIABLE, details.to_string().into());
        }
        Ok(())
    }
}

impl FlowPlan {
    /// The local files that the tasks name, in the order of the tasks.
    pub fn local_files(&self) -> impl Iterator<Item = LocalFileName<'_>> {
        let names = self.tasks.iter().flat_map(|task| LISTS.into_iter().flat_map(|list| task.names(list)));
        names.map(|(_, name)| name).filter(|name| !DataEntry::is_url(&name.text))
    }

    /// Replaces addresses with their entries, and the names of local files with those in `table`.
    ///
    /// # Errors
    /// The table has no entry for a name.
    pub fn with_files(mut self, table: Option<&DocumentNode>) -> Result<Self, FlowFileError> {
        let entries = table.iter().flat_map(|table| table.fields());
        let table = entries.map(|field| (field.name.as_str(), &field.value)).collect();
        for task in &mut self.tasks {
            LISTS.into_iter().try_for_each(|list| task.fill_list(list, &table))?;
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use crate::api::parse_flow;
    use serde_json::{Value, json};

    fn request(payload: &Value, files: &Value) -> Result<Value, String> {
        let task = json!({ "task_type": "command", "each": ["a.csv"], "payload": payload });
        let flow = json!({ "tasks": { "first": { "task_type": "echo" }, "step": task }, "files": files });
        let plan = parse_flow(flow.to_string().as_bytes()).map_err(|error| error.message)?;
        Ok(plan.tasks.iter().find(|task| task.name == "step-0").unwrap().request())
    }

    #[test]
    fn names_become_entries_beside_the_results_of_other_tasks() {
        let files = json!({
            "a.csv": { "path": "a.csv", "blob": "1", "mode": 0o600 },
            "{{b": { "path": "{{b", "blob": "2", "directory": true },
        });
        let passed = "{{tasks.first.result.files}}";
        let payload = json!({ "in": [passed, "{{item}}", "{{{{b"], "data": ["a.csv", "https://example.org/m"] });
        let request = request(&payload, &files).unwrap();
        let expected = json!({
            "in": [passed, { "path": "a.csv", "blob": "1" }, { "path": "{{{{b", "blob": "2", "directory": true }],
            "data": [{ "path": "a.csv", "blob": "1" }, { "path": "m", "url": "https://example.org/m" }],
            "env": { "RCNODE_FILES": r#"{"files":[{},{"mode":384},{}]}"# },
        });
        assert_eq!((&request["payload"], &request["blobs"]), (&expected, &json!(["1", "2"])));
    }

    #[test]
    fn the_command_tells_whether_a_colon_belongs_to_the_url() {
        let payload = json!({ "command": "wc File:a.jpg", "data": ["https://example.org/File:a.jpg"] });
        assert_eq!(request(&payload, &json!(null)).unwrap()["payload"]["data"][0]["path"], "File:a.jpg");
    }

    #[test]
    fn a_url_names_its_secret_unless_a_variable_brings_it() {
        let secrets = |url: &str| {
            let task = json!({ "task_type": "command", "each": ["a#secret=B"], "payload": { "data": [url] } });
            let plan = parse_flow(json!({ "tasks": { "step": task } }).to_string().as_bytes()).unwrap();
            plan.tasks[0].request()["payload"]["secrets"].clone()
        };
        assert_eq!(secrets("https://example.org/a#secret=A"), json!(["A"]));
        assert_eq!(secrets("https://example.org/{{item}}"), json!(null));
    }

    #[test]
    fn a_name_without_an_entry_is_refused() {
        for (payload, files, why) in [
            (json!({ "in": ["Cargo.toml"] }), json!(null), "`in`: \"Cargo.toml\" is a local file"),
            (json!({ "data": ["{{item}}"] }), json!({ "b": {} }), "`data`: \"a.csv\" is a local file"),
            (json!({ "in": ["a"] }), json!({ "a": 7 }), "`files` has no valid entry for \"a\""),
            (json!({ "in": ["https://example.org/m"] }), json!(null), "an address belongs in `data`"),
        ] {
            let error = request(&payload, &files).unwrap_err();
            assert!(error.starts_with("task `step-0`") && error.contains(why), "{error}");
        }
    }
}
