//! Moves the content that a private command carries in its payload into blobs: small files, the standard input, and the
//! variables of `--env-file`. Stores nothing.

use super::{is_private, may_have_private_command};
use crate::api::{TaskRequest, unseen_device};
use crate::command::inline_files::{hash_of, with_table};
use crate::command::payload::CommandPayload;
use crate::json::lazy_field::LazyField;
use crate::task::error::TaskError;
use crate::task_types::command::check_variable;
use rc_node_base::text::mentions;
use rc_scheduler::BlobHash;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The variable in which a client lists the names of private variables, separated by spaces.
pub const PRIVATE_NAMES_VARIABLE: &str = "RCNODE_PRIVATE";
/// The start of the variables that nodes read from a payload.
const SETTING_PREFIX: &str = "RCNODE_";

/// The payload of a private command, divided into its public part and blobs.
#[derive(Debug)]
pub struct PrivateInputs {
    /// The payload, which has hashes in place of the content.
    pub payload: Box<RawValue>,
    /// The content of the blobs to store.
    pub contents: Vec<Vec<u8>>,
    env_blob: Option<BlobHash>,
}

impl PrivateInputs {
    /// `None` if the request has nothing to move, or is invalid and so will be refused.
    #[must_use]
    pub fn of(request: &TaskRequest) -> Option<Self> {
        let json = request.payload.get().as_bytes();
        let may_be_private = may_have_private_command(json) || mentions(json, PRIVATE_NAMES_VARIABLE.as_bytes());
        if request.task_type != CommandPayload::TASK_TYPE || !may_be_private {
            return None;
        }
        let spec = request.clone().into_task(&unseen_device).ok()?.spec;
        let with_table = with_table(&request.task_type, &request.payload).ok()?;
        let mut payload: CommandPayload<'_> =
            serde_json::from_str(with_table.as_ref().unwrap_or(&request.payload).get()).ok()?;

        // Results are filled into the payload only.
        let may_move = |text: &str| request.links.names.is_empty() || !text.contains("{{");
        let variables = take_variables(&mut payload, may_move);
        if variables.is_none() && !is_private(&spec) {
            return None;
        }

        let env_blob = variables.as_deref().map(hash_of);
        if let Some(hash) = env_blob {
            payload.env_blob.set(hash.to_string());
        }
        let mut contents = Vec::from_iter(variables);
        if let Some(files) = payload.inline.clone().read() {
            payload.inline = LazyField::Unset;
            contents.extend(files.contents().map(|(_, content)| content));
        }
        if let Some(text) = payload.stdin.clone().read().filter(|text| !text.is_empty() && may_move(text)) {
            payload.stdin = LazyField::Unset;
            payload.stdin_blob.set(hash_of(text.as_bytes()).to_string());
            contents.push(text.into_bytes());
        }

        if contents.is_empty() { None } else { Some(Self { payload: payload.encode(), contents, env_blob }) }
    }

    /// Gives the request its public payload. The variables get a second disk, even if the task keeps no files.
    pub fn apply(self, request: &mut TaskRequest) {
        request.payload = self.payload;
        request.blobs.extend(self.env_blob.map(Into::into));
    }
}

/// Takes the list of private names out of a payload.
fn take_names(payload: &mut CommandPayload<'_>) -> Option<String> {
    let mut env = payload.env.clone().read()?;
    let names = env.remove(PRIVATE_NAMES_VARIABLE)?.read()?;
    payload.env.set(env);
    Some(names)
}

/// Takes the private variables out of a payload, and returns the content of their blob.
fn take_variables(payload: &mut CommandPayload<'_>, may_move: impl Fn(&str) -> bool) -> Option<Vec<u8>> {
    let names = take_names(payload)?;
    let mut env = payload.env.clone().read()?;

    let mut private = BTreeMap::new();
    for name in names.split(' ').filter(|name| !name.starts_with(SETTING_PREFIX)) {
        if let Some(value) = env.get(name).and_then(|value| value.clone().read()).filter(|value| may_move(value)) {
            env.remove(name);
            private.insert(name, value);
        }
    }
    payload.env.set(env);
    serde_json::to_vec(&private).ok()
}

/// Makes the private variables of a request ordinary ones.
pub fn remove_private_names(request: &mut TaskRequest) {
    let json = request.payload.get().as_bytes();
    if request.task_type != CommandPayload::TASK_TYPE || !mentions(json, PRIVATE_NAMES_VARIABLE.as_bytes()) {
        return;
    }

    let mut payload = CommandPayload::decode(json);
    if take_names(&mut payload).is_some() {
        request.payload = payload.encode();
    }
}

/// Reads the blob of `env_blob`.
///
/// # Errors
/// It does not have valid variables. The message has no value.
pub fn read_env_blob(content: &[u8]) -> Result<Vec<(String, String)>, TaskError> {
    let variables: BTreeMap<String, String> = serde_json::from_slice(content)
        .map_err(|_| TaskError::invalid("the blob of `env_blob` must be a JSON object of strings"))?;
    variables.iter().try_for_each(|(name, value)| check_variable(name, value))?;
    Ok(variables.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn request(payload: &Value) -> TaskRequest {
        serde_json::from_str(&json!({ "task_type": "command", "payload": payload }).to_string()).unwrap()
    }

    #[test]
    fn only_a_private_command_loses_its_content() {
        let mut payload = json!({ "argv": ["cat"], "stdin": "text", "in": [{ "path": "here", "base64": "YWJj" }] });
        assert!(PrivateInputs::of(&request(&payload)).is_none());

        payload["env"] = json!({ "A": "hidden", "B": "shown", PRIVATE_NAMES_VARIABLE: "A" });
        let inputs = PrivateInputs::of(&request(&payload)).unwrap();
        assert_eq!(inputs.contents, [r#"{"A":"hidden"}"#, "abc", "text"].map(str::as_bytes));
        let expected = json!({
            "argv": ["cat"],
            "env": { "B": "shown" },
            "env_blob": hash_of(&inputs.contents[0]),
            "in": [{ "path": "here", "blob": hash_of(b"abc") }],
            "stdin_blob": hash_of(b"text"),
        });
        assert_eq!(serde_json::from_str::<Value>(inputs.payload.get()).unwrap(), expected);
    }

    #[test]
    fn a_blob_cannot_set_what_a_payload_cannot() {
        for content in [r#"{"RC_TASK_ID":"hidden"}"#, r#"{"A=B":"hidden"}"#, r#""hidden""#] {
            assert!(!read_env_blob(content.as_bytes()).unwrap_err().message.contains("hidden"));
        }
    }
}
