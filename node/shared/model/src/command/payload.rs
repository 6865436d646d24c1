//! The payload of `command` as it is written. Does not check it: a field may still hold a placeholder.
//!
//! The bytes are part of a task's id, so the fields stay in alphabetical order, and unset ones are left out.

use super::data_entry::DataEntry;
use super::inline_files::InlineFiles;
use crate::json::lazy_field::LazyField;
use rc_node_base::file_details::{DETAILS_VARIABLE, InputDetails};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// The environment of a command. Users may write numbers, too, which keep their spelling.
type CommandEnvironment<'a> = BTreeMap<String, LazyField<'a, String>>;

/// The payload of a `command` task.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, bound(deserialize = "'de: 'a"))]
pub struct CommandPayload<'a> {
    /// The program and its arguments.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub argv: LazyField<'a, Vec<String>>,
    /// The task of the replica in whose directories the command runs, as in `serve exec`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub beside: LazyField<'a, String>,
    /// The directories that the device keeps for later commands, each as `NAME:DIR`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub cache: LazyField<'a, Vec<String>>,
    /// The directory or file with the command's state, which is there again when the task starts anew.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub checkpoint: LazyField<'a, String>,
    /// Seconds between two copies of that state, or of `volume`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub checkpoint_every: LazyField<'a, f64>,
    /// A line for the shell, in place of `argv`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub command: LazyField<'a, String>,
    /// The services that the command reaches, each as `NAME` or `NAME:PORT`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub connect: LazyField<'a, Vec<String>>,
    /// The directory to start in: absolute, or relative to the work directory.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub cwd: LazyField<'a, String>,
    /// Read-only input that stays on the device.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub data: LazyField<'a, Vec<DataEntry>>,
    /// Environment variables.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub env: LazyField<'a, CommandEnvironment<'a>>,
    /// The hash of a blob with further variables, as a JSON object. They make the task private.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub env_blob: LazyField<'a, String>,
    /// Seconds without the device of `volume` after which another one continues from a snapshot.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub failover: LazyField<'a, f64>,
    /// Marks the first directory of `in` as the submitter's current one.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub here: LazyField<'a, crate::task_types::folder::FolderOrigin>,
    /// Files and directories to copy into the work directory.
    #[serde(rename = "in", skip_serializing_if = "LazyField::is_unset")]
    pub files: LazyField<'a, Vec<CommandFile>>,
    /// The content of small files of `in`, and of `stdin_blob`, which then need no blobs.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub inline: LazyField<'a, InlineFiles>,
    /// Whether small files of `out` come back inside the result.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub inline_out: LazyField<'a, bool>,
    /// The work of an agent, which runs in place of `argv`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub map: LazyField<'a, crate::map_job::AgentRequest>,
    /// Patterns of the files to store after the command has ended.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub out: LazyField<'a, Vec<String>>,
    /// Leaves out the files of `in` that the command has not touched, although `out` matches them.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub out_changed: LazyField<'a, bool>,
    /// Whether the key of `terminal` connects three pipes in place of a terminal, as in `exec -T`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub pipes: LazyField<'a, bool>,
    /// Whether the files of `volume` may be used on any architecture.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub portable: LazyField<'a, bool>,
    /// The secrets that the command gets: `NAME` for a variable, `NAME:FILE` for a file.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub secrets: LazyField<'a, Vec<String>>,
    /// The service in one of whose replicas it runs.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub service: LazyField<'a, String>,
    /// `true` with `command`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub shell: LazyField<'a, bool>,
    /// A copy of a volume's files, as `NAME:DIR`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub snapshot: LazyField<'a, String>,
    /// The standard input.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub stdin: LazyField<'a, String>,
    /// The hash of a blob with the standard input, in place of `stdin`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub stdin_blob: LazyField<'a, String>,
    /// The hash of the key with which `exec -t` connects its terminal.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub terminal: LazyField<'a, String>,
    /// Longest run in seconds, in addition to the task's own timeout.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub timeout: LazyField<'a, f64>,
    /// The directory that lasts from one command to the next, as `NAME:DIR`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub volume: LazyField<'a, String>,
    /// The software that the command needs: the entries of a [`SoftwareRequest`](crate::command::software_request::SoftwareRequest).
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub with: LazyField<'a, Vec<String>>,
}

/// A file in the `in` of a payload or in the `files` of a result, so that a result's files can be passed on.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CommandFile {
    /// The hash of its content.
    pub blob: String,
    /// Its length, or that of all blobs of a directory. Optional in a payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Whether the blob stands for a directory; by default not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<bool>,
    /// Whether it may be run; by default not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub executable: Option<bool>,
    /// Its path below the work directory; `.` makes a directory the work directory.
    pub path: String,
}

impl<'a> CommandPayload<'a> {
    /// The task type that takes this payload.
    pub const TASK_TYPE: &'static str = "command";

    /// Runs a program with arguments.
    pub fn of_argv(argv: Vec<String>) -> Self {
        Self { argv: LazyField::Value(argv), ..Self::default() }
    }

    /// Runs a line in the shell.
    pub fn of_line(line: String) -> Self {
        Self { command: LazyField::Value(line), shell: LazyField::Value(true), ..Self::default() }
    }

    /// Reads a payload. Invalid JSON has no fields.
    pub fn decode(json: &'a [u8]) -> Self {
        serde_json::from_slice(json).unwrap_or_default()
    }

    /// The payload as JSON.
    pub fn encode(&self) -> Box<RawValue> {
        to_raw_value(self).expect("all keys are strings")
    }

    /// Replaces the environment variables.
    pub fn set_env(&mut self, variables: BTreeMap<String, String>) {
        self.env.set(variables.into_iter().map(|(name, value)| (name, LazyField::Value(value))).collect());
    }

    /// The modes, dates and directories that go with the command; none if they are absent or invalid.
    pub fn details(&self) -> InputDetails {
        let json = self.env.clone().read().and_then(|mut env| env.remove(DETAILS_VARIABLE)?.read());
        json.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
    }

    /// Adds the details to `env`.
    pub fn set_details(&mut self, details: &InputDetails) {
        // A `Value` sorts the fields.
        self.add_variable(DETAILS_VARIABLE, serde_json::json!(details).to_string());
    }

    /// Says from which directory below the work directory the local projects in `with` are named.
    pub fn set_project_base(&mut self, dir: &str) {
        if self
            .with
            .clone()
            .read()
            .iter()
            .flatten()
            .any(|entry| entry.starts_with(crate::command::software_request::PIP_FILES))
        {
            self.add_variable(rc_node_packages::pip_files::PROJECT_BASE_VARIABLE, dir.to_owned());
        }
    }

    /// Sets a variable, unless `env` is not an object: it may be a placeholder.
    pub fn add_variable(&mut self, name: &str, value: String) {
        let env = match &self.env {
            LazyField::Unset => Some(CommandEnvironment::new()),
            LazyField::Json(_) => self.env.read_as::<Option<_>>().map(Option::unwrap_or_default),
            LazyField::Value(env) => Some(env.clone()),
        };
        if let Some(mut env) = env {
            env.insert(name.to_owned(), LazyField::Value(value));
            self.env.set(env);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_written_in_alphabetical_order() {
        let mut payload = CommandPayload::of_line("ls".to_owned());
        let file = CommandFile {
            blob: "b".to_owned(),
            bytes: None,
            directory: None,
            executable: Some(false),
            path: "p".to_owned(),
        };
        payload.stdin.set("x".to_owned());
        payload.out.set(vec!["*".to_owned()]);
        payload.files.set(vec![file]);
        payload.set_env([("A".to_owned(), "1".to_owned())].into());
        payload.cwd.set("d".to_owned());
        let expected = concat!(
            r#"{"command":"ls","cwd":"d","env":{"A":"1"},"in":[{"blob":"b","executable":false,"path":"p"}],"#,
            r#""out":["*"],"shell":true,"stdin":"x"}"#
        );
        assert_eq!(payload.encode().get(), expected);
    }

    #[test]
    fn details_leave_numbers_and_placeholders_as_they_are() {
        let details = InputDetails { umask: Some(18), archive: Some("a".to_owned()), ..InputDetails::default() };
        let with_details = |json: &str| {
            let mut payload = CommandPayload::decode(json.as_bytes());
            payload.set_details(&details);
            payload.encode().get().to_owned()
        };
        let written = with_details(r#"{"env": {"V": 1.50}, "argv": ["a", 1e3]}"#);
        let expected = r#"{"argv":["a", 1e3],"env":{"RCNODE_FILES":"{\"archive\":\"a\",\"umask\":18}","V":1.50}}"#;
        assert_eq!(written, expected);
        assert_eq!(CommandPayload::decode(written.as_bytes()).details(), details);
        assert_eq!(with_details(r#"{"env":null}"#), with_details("{}"));
        assert_eq!(with_details(r#"{"env":"{{tasks.a.result}}"}"#), r#"{"env":"{{tasks.a.result}}"}"#);
    }
}
