//! Reads a stored template, and turns it into tasks with the values and files of one run.

use super::file_job::{FileLine, UploadedFile};
use super::{BatchHead, InvalidRequest, SecretView, TaskRequest, check_template, flow_tasks};
use crate::flow::definition::TAKES_FILES;
use crate::flow::plan::{GivenValues, without};
use crate::flow::tree::DocumentValue;
use crate::flow::{DocumentNode, FlowDefinition, FlowFileError, FlowFormat, FlowPlan, PlannedTask};
use crate::task::request::or_default;
use rc_node_base::names::composed;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// A template, as a form shows it.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TemplateView {
    /// Its name.
    pub name: String,
    /// A description for people.
    pub description: Option<String>,
    /// Its variables with their default values; `null` if a run must give one.
    pub variables: BTreeMap<String, Value>,
    /// Whether a run needs files.
    pub takes_files: bool,
}

/// The values and files for one run of a template.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct TemplateRunRequest {
    /// Values for variables.
    #[serde(deserialize_with = "or_default")]
    pub set: BTreeMap<String, String>,
    /// The files for a template that takes files.
    #[serde(deserialize_with = "or_default")]
    pub files: Vec<UploadedFile>,
}

/// A flow that is stored under a name. With `takes_files`, it is a single shell line that gets the files of each run.
#[derive(Debug)]
pub struct StoredTemplate {
    definition: FlowDefinition,
    /// The line as it was typed, if the template takes files. `definition` then has its script.
    line: Option<FileLine>,
}

impl StoredTemplate {
    /// Reads the stored JSON.
    ///
    /// # Errors
    /// As for [`Self::new`].
    pub fn read(json: &str) -> Result<Self, FlowFileError> {
        Self::new(DocumentNode::read(FlowFormat::Json, json)?)
    }

    /// Reads a parsed file.
    ///
    /// # Errors
    /// Says what is wrong, and where in the file.
    pub fn new(root: DocumentNode) -> Result<Self, FlowFileError> {
        let (root, takes_files) = without(root, TAKES_FILES);
        let mut definition = FlowDefinition::new(&root)?;
        let Some(node) = takes_files.filter(|node| node.to_value() != false) else {
            return Ok(Self { definition, line: None });
        };

        let refused = |why: &str| FlowFileError::new(node.place, format!("`{TAKES_FILES}` {why}"));
        if node.to_value() != true {
            return Err(refused("must be true or false"));
        }

        let Some(DocumentNode { place, kind: DocumentValue::Text(typed) }) = definition.only_command() else {
            return Err(refused("needs a flow of one task without `each`, with a shell line in `payload.command`"));
        };
        let line = FileLine::read(typed).map_err(|error| FlowFileError::new(*place, error.message))?;
        *typed = line.script();
        Ok(Self { definition, line: Some(line) })
    }

    /// Whether a run needs files.
    pub const fn takes_files(&self) -> bool {
        self.line.is_some()
    }

    /// See [`check_template`].
    ///
    /// # Errors
    /// Says what is wrong, and where in the file.
    pub fn check(&self) -> Result<Vec<PlannedTask>, FlowFileError> {
        check_template(&self.definition)
    }

    /// The template as a form.
    pub fn view(&self, name: String) -> TemplateView {
        let description = self.definition.description.clone();
        let variables = FlowPlan::variables(&self.definition);
        TemplateView { name, description, variables, takes_files: self.takes_files() }
    }

    /// The job for one run. `given_values` applies to a template without files; in one with files, all values are text.
    ///
    /// # Errors
    /// Says what is wrong with the values or the files.
    pub fn job(
        &self,
        name: &str,
        request: &TemplateRunRequest,
        given_values: GivenValues,
    ) -> Result<(BatchHead, Vec<TaskRequest>), InvalidRequest> {
        match (self.takes_files(), request.files.is_empty()) {
            (true, true) => return Err(InvalidRequest::new("files", "is empty; this template needs a file")),
            (false, false) => return Err(InvalidRequest::new("files", "must be empty; this template takes no files")),
            _ => {}
        }

        // A form shows a default value in the same field as any other, so both mean the same.
        let mut values = if self.takes_files() { self.definition.default_values() } else { BTreeMap::new() };
        for (variable, text) in &request.set {
            values.insert(composed(variable), DocumentNode::at(Default::default(), text.as_str().into()));
        }

        // The user does not see the stored text, so errors name no line.
        let refused = |error: FlowFileError| InvalidRequest::new("set", error.message);
        let given_values = if self.takes_files() { GivenValues::Text } else { given_values };
        let plan = FlowPlan::with_values(&self.definition, &values, given_values);
        let plan = plan.map_err(|error| refused(error.into_file_error()))?.with_files(None).map_err(refused)?;
        let mut tasks = flow_tasks(&plan).map_err(refused)?;
        if let Some(line) = &self.line {
            tasks = line.tasks(&tasks[0], &request.files)?;
        }

        let name = plan.name.unwrap_or_else(|| name.to_owned());
        Ok((BatchHead::new(Some(name), plan.description, !self.takes_files())?, tasks))
    }
}

/// Whether a stored template may name a secret. Variables can spell the name of any.
pub fn may_use_secrets(json: &str) -> bool {
    // Parsing resolves escapes in the names of fields.
    let text = serde_json::from_str::<Value>(json).unwrap_or_default().to_string();
    text.contains("\"secrets\":") || (text.contains("\"data\":") && text.contains("secret="))
}

/// A secret that the device `runner` may use, and the device `author` may not. Any member can replace a template, so
/// `runner` must then refuse a template of `author` that [may use secrets](may_use_secrets).
pub fn secret_withheld_from<'a>(author: &str, runner: Option<&str>, all: &'a [SecretView]) -> Option<&'a SecretView> {
    let is_for = |secret: &SecretView, device: &str| secret.device_ids.iter().any(|id| id == device);
    all.iter().find(|secret| runner.is_none_or(|runner| is_for(secret, runner)) && !is_for(secret, author))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn flow(line: &str, takes_files: bool) -> Value {
        let task = json!({ "task_type": "command", "payload": { "command": line } });
        json!({ "takes_files": takes_files, "variables": { "title": "a  b" }, "tasks": { "run": task } })
    }

    /// The script of the first task.
    fn script(flow: &Value, request: &Value, given_values: GivenValues) -> Result<String, InvalidRequest> {
        let request = serde_json::from_value(request.clone()).unwrap();
        let (_, tasks) = StoredTemplate::read(&flow.to_string()).unwrap().job("name", &request, given_values)?;
        let payload: Value = serde_json::from_str(tasks[0].payload.get()).unwrap();
        Ok(payload["command"].as_str().unwrap().to_owned())
    }

    #[cfg(unix)]
    #[test]
    fn a_shell_gets_names_and_values_as_text() {
        let printed = |script: String| {
            let dir = tempfile::tempdir().unwrap();
            let output = std::process::Command::new("sh").args(["-c", &script]).current_dir(&dir).output().unwrap();
            String::from_utf8(output.stdout).unwrap()
        };
        let with_files = flow(r#"printf '[%s]' {} {{title}} "{{title}}" '{{title}}'"#, true);
        let without_files = flow("printf '[%s]' {{title}}", false);

        for text in ["a  b", "$(id) `id`; id", "'\"$HOME", "((", "{} {%}", "{{title}} {{tasks.run.result}}", "*"] {
            let request = json!({ "set": { "title": text }, "files": [{ "name": text, "blob": "0".repeat(64) }] });
            let all = printed(script(&with_files, &request, GivenValues::Words).unwrap());
            assert_eq!(all, format!("[{text}]").repeat(4));

            let request = json!({ "set": { "title": text } });
            assert_eq!(printed(script(&without_files, &request, GivenValues::Text).unwrap()), format!("[{text}]"));
        }

        let request = json!({ "files": [{ "name": "x", "blob": "0".repeat(64) }] });
        assert_eq!(printed(script(&with_files, &request, GivenValues::Words).unwrap()), "[x][a  b][a  b][a  b]");
        let request = json!({ "set": { "title": "a b" } });
        assert_eq!(printed(script(&without_files, &request, GivenValues::Words).unwrap()), "[a][b]");
    }

    #[test]
    fn text_is_refused_where_the_shell_would_evaluate_it() {
        for line in ["eval {{title}}", "sh -c '{{title}}'", "echo $(({{title}}))"] {
            let refused = script(&flow(line, false), &json!({ "set": { "title": "1; id" } }), GivenValues::Text);
            assert!(refused.expect_err(line).message.contains("the shell could run"), "{line}");
        }
    }

    #[test]
    fn files_go_only_to_a_template_that_takes_them() {
        let files = json!({ "files": [{ "name": "x", "blob": "0".repeat(64) }] });
        assert_eq!(script(&flow("wc {}", false), &files, GivenValues::Text).unwrap_err().field, "files");
        assert_eq!(script(&flow("wc {}", true), &json!({}), GivenValues::Text).unwrap_err().field, "files");
        assert_eq!(
            script(&flow("find -exec wc {} +", false), &json!({}), GivenValues::Text).unwrap(),
            "find -exec wc {} +"
        );

        let mut two_tasks = flow("wc {}", true);
        two_tasks["tasks"]["other"] = json!({ "task_type": "echo" });
        assert!(StoredTemplate::read(&two_tasks.to_string()).unwrap_err().message.contains("one task"));
    }

    #[test]
    fn a_form_has_the_variables_that_are_not_declared() {
        let view = StoredTemplate::read(&flow("echo {{size}} {}", true).to_string()).unwrap().view(String::new());
        assert_eq!(json!(view.variables), json!({ "size": null, "title": "a  b" }));
    }
}
