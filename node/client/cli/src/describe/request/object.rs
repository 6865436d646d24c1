//! A request as JSON fields: the form in which users write tasks, and in which all tasks are sent.

use super::flags::apply_flags;
use crate::args::TaskFlags;
use crate::error::CliError;
use crate::prepare::programs::AddedSoftware;
use rc_node_base::pairs::OrderedFields;
use rc_node_base::parse_error::json_fault;
use rc_node_model::task::request::TaskRequest;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, json};
use std::collections::BTreeMap;

/// A JSON object that keeps its values as they were written, so that no number loses digits.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(transparent)]
pub(crate) struct RawObject(pub(super) BTreeMap<String, Box<RawValue>>);

impl<'de> Deserialize<'de> for RawObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut fields = BTreeMap::new();
        for (name, value) in OrderedFields::deserialize(deserializer)?.0 {
            if fields.insert(name.clone().into_owned(), value.to_owned()).is_some() {
                return Err(D::Error::custom(format!("has the field `{name}` twice")));
            }
        }
        Ok(Self(fields))
    }
}

/// Sorts the fields and leaves out empty groups. A request with a key must keep these bytes.
impl From<TaskRequest> for RawObject {
    fn from(mut task: TaskRequest) -> Self {
        // These two stay as they were written.
        let payload = std::mem::take(&mut task.payload);
        let metadata = task.metadata.take();

        let mut object = Self::default();
        for (name, value) in json!(task).as_object().into_iter().flatten() {
            if !value.as_object().is_some_and(Map::is_empty) {
                object.set(name, value);
            }
        }

        object.0.insert("payload".to_owned(), payload);
        object.0.extend(metadata.map(|metadata| ("metadata".to_owned(), metadata)));
        object
    }
}

impl RawObject {
    /// `example` is an object that would be accepted.
    pub(super) fn parse(what: &str, text: &str, example: &str) -> Result<Self, CliError> {
        serde_json::from_str(text).map_err(|error| {
            CliError::usage(format!("{what} {}", json_fault(&error, text)), format!("write e.g. {example}"))
        })
    }

    pub(crate) fn set(&mut self, key: &str, value: impl Serialize) {
        self.0.insert(key.to_owned(), to_raw_value(&value).expect("all keys in a request are strings"));
    }

    /// Gives a task the software that was added for its command.
    pub(crate) fn add_software(&mut self, added: &AddedSoftware) -> Result<(), CliError> {
        if added.is_empty() {
            return Ok(());
        }

        let payload = self.0.get("payload").and_then(|raw| serde_json::from_str(raw.get()).ok()).unwrap_or_default();
        if let Some(with) = added.of(&payload) {
            let mut fields = self.take("payload")?;
            fields.set("with", with);
            self.set("payload", fields);
        }
        Ok(())
    }

    /// The value at `key`, if it is a string.
    pub(super) fn string(&self, key: &str) -> Option<String> {
        serde_json::from_str(self.0.get(key)?.get()).ok()
    }

    /// Removes and returns the object at `key`.
    pub(super) fn take(&mut self, key: &str) -> Result<Self, CliError> {
        match self.0.remove(key) {
            Some(raw) => Self::parse(&format!("`{key}`"), raw.get(), "'{\"message\": \"hi\"}'"),
            None => Ok(Self::default()),
        }
    }

    /// The fields of a task that these flags set.
    pub(crate) fn of_flags(flags: &TaskFlags) -> Result<Self, CliError> {
        let mut task = TaskRequest::default();
        apply_flags(&mut task, flags)?;

        let mut object = Self::from(task);
        object.0.remove("task_type");
        object.0.remove("payload");
        Ok(object)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Like [`apply_flags`], for a task that the user has written as JSON.
    pub(crate) fn apply_flags(&mut self, flags: &TaskFlags) -> Result<(), CliError> {
        let mut given = Self::of_flags(flags)?;

        for group in ["labels", "requirements", "sandbox", "retry"] {
            let mut fields = self.take(group)?;
            fields.0.extend(given.take(group)?.0);
            if group == "requirements" && flags.max_retries.is_some() {
                // The flag replaces the value in either place.
                fields.0.remove("max_retries");
            }
            if !fields.is_empty() {
                self.set(group, fields);
            }
        }

        self.0.extend(given.0);
        Ok(())
    }
}
