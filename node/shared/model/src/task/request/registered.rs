//! Registered task types: a name for a WebAssembly module, and how a task of that type runs it. Does not know where the
//! names are stored.

use super::TaskRequest;
use super::blob::BlobRequest;
use super::number::InvalidRequest;
use crate::conventions::BUILT_IN_TYPES;
use rc_node_base::suggest::nearest;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// The error for a task type that no device knows and that resembles a known one.
#[must_use]
pub fn mistyped(task_type: &str, meant: &str) -> InvalidRequest {
    InvalidRequest::new("task_type", format!("no device knows {task_type:?}; did you mean {meant:?}?"))
}

/// Refuses a task type that looks like a typing error. Any other unknown type is accepted: its device may join later.
///
/// # Errors
/// `offered` and the built-in types lack it, but have a similar one.
pub fn check_type<'a>(task_type: &str, offered: impl Iterator<Item = &'a str>) -> Result<(), InvalidRequest> {
    let meant = nearest(task_type, BUILT_IN_TYPES.into_iter().chain(offered));
    meant.map_or(Ok(()), |meant| Err(mistyped(task_type, meant)))
}

/// The module that a name stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisteredModule {
    /// The module's blob.
    pub module: String,
    /// The function to call; `None` runs the module as a program.
    #[serde(default)]
    pub function: Option<String>,
    /// The payload fields that are passed as arguments.
    #[serde(default)]
    pub params: Vec<String>,
}

fn raw(value: impl Serialize) -> Result<Box<RawValue>, InvalidRequest> {
    to_raw_value(&value).map_err(|error| InvalidRequest::new("payload", error.to_string()))
}

impl TaskRequest {
    /// The requested task type.
    #[must_use]
    pub fn task_type(&self) -> &str {
        &self.task_type
    }

    /// Turns the request into one that runs a module: the payload becomes the function's arguments, or the program's
    /// input.
    ///
    /// # Errors
    /// The payload does not match the module's parameters; the request is unchanged.
    pub fn run_module(&mut self, registered: &RegisteredModule) -> Result<(), InvalidRequest> {
        let mut payload = BTreeMap::from([("module", raw(&registered.module)?)]);
        if let Some(function) = &registered.function {
            let mut fields: BTreeMap<String, Box<RawValue>> =
                serde_json::from_str(self.payload.get()).map_err(|_| {
                    InvalidRequest::new("payload", "must be a JSON object: the function's arguments by name")
                })?;
            payload.insert("function", raw(function)?);
            if registered.params.is_empty() {
                if let Some(args) = fields.remove("args") {
                    payload.insert("args", args);
                }
            } else {
                let value = |name: &String| {
                    let missing =
                        || InvalidRequest::new(format!("payload.{name}"), format!("is missing (-p {name}=VALUE)"));
                    fields.remove(name).ok_or_else(missing)
                };
                let args: Vec<Box<RawValue>> = registered.params.iter().map(value).collect::<Result<_, _>>()?;
                payload.insert("args", raw(&args)?);
            }

            if let Some(other) = fields.keys().next() {
                let params: Vec<_> = registered.params.iter().map(String::as_str).collect();
                let known = if params.is_empty() { &["args"][..] } else { &params };
                let message = match nearest(other, known.iter().copied()) {
                    Some(meant) => format!("this type has no parameter {other:?}; did you mean {meant:?}?"),
                    None => format!("this type has no parameter {other:?}; it has: {}", known.join(", ")),
                };
                return Err(InvalidRequest::new(format!("payload.{other}"), message));
            }
        } else {
            payload.insert("stdin", raw(self.payload.get())?);
        }

        let payload = raw(&payload)?;
        let no_module = |_| InvalidRequest::new("task_type", "is registered with an invalid module");
        let blob = registered.module.parse().map(BlobRequest::Hash).map_err(no_module)?;
        self.payload = payload;
        self.blobs.push(blob);

        let name = std::mem::replace(&mut self.task_type, "wasm".to_owned());
        self.name.get_or_insert(name);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn request(payload: &Value) -> TaskRequest {
        serde_json::from_value(json!({"task_type": "fib", "payload": payload})).unwrap()
    }

    fn registered(function: Option<&str>, params: &[&str]) -> RegisteredModule {
        let params = params.iter().map(|name| (*name).to_owned()).collect();
        RegisteredModule { module: "0b".repeat(32), function: function.map(str::to_owned), params }
    }

    #[test]
    fn a_registered_type_runs_its_module() {
        let payload = |given: Value, registered: &RegisteredModule| {
            let mut request = request(&given);
            request.run_module(registered).map(|()| {
                assert_eq!(
                    (request.task_type(), request.name.as_deref(), request.blobs.len()),
                    ("wasm", Some("fib"), 1)
                );
                serde_json::from_str::<Value>(request.payload.get()).unwrap()
            })
        };
        let module = "0b".repeat(32);
        let two = registered(Some("add"), &["a", "b"]);
        let made = payload(json!({"b": 12345678901234567890_u64, "a": 1}), &two).unwrap();
        assert_eq!(made, json!({"module": module, "function": "add", "args": [1, 12345678901234567890_u64]}));
        let made = payload(json!({"args": [7]}), &registered(Some("f"), &[])).unwrap();
        assert_eq!(made, json!({"module": module, "function": "f", "args": [7]}));
        let made = payload(json!({"text": "ü"}), &registered(None, &[])).unwrap();
        assert_eq!(made, json!({"module": module, "stdin": "{\"text\":\"ü\"}"}));
        for (given, why) in [
            (json!({"a": 1}), "`payload.b` is missing (-p b=VALUE)"),
            (json!({"a": 1, "b": 2, "c": 3}), "`payload.c`: this type has no parameter \"c\"; it has: a, b"),
            (json!([1, 2]), "`payload` must be a JSON object: the function's arguments by name"),
        ] {
            assert_eq!(payload(given, &two).unwrap_err().to_string(), why);
        }
        let broken = RegisteredModule { module: "../x".to_owned(), ..two };
        assert!(payload(json!({"a": 1, "b": 2}), &broken).is_err());
    }
}
