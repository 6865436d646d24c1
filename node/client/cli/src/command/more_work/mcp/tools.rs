//! The tools that the server offers, as an assistant reads them.

use rc_node_model::conventions::SECONDS_MAX;
use rc_node_model::task::quantity::QuantityKind;
use rc_node_model::task::request::requirements::{REQUIREMENT_FIELDS, RequirementField, RequirementValue};
use rmcp::model::{JsonObject, Tool, ToolAnnotations};
use serde_json::{Value, json};
use std::sync::Arc;

/// The tools; with `read_only`, those that change nothing.
pub(super) fn all(read_only: bool) -> Vec<Tool> {
    let look = looking().into_iter().map(|tool| tool.with_annotations(hints(true, false)));
    if read_only {
        return look.collect();
    }

    let save = json!({
        "blob": text("The file's hash"),
        "offset": offset(),
        "save_as": text("Save the whole file here instead, below a directory that the user opened with --files"),
    });

    let look = look.map(|mut tool| {
        if tool.name == "read_file" {
            tool.input_schema = schema(&save, &["blob"]);
            // `save_as` creates a file, and never replaces one.
            tool.annotations = Some(hints(false, false));
        }
        tool
    });

    let services = serving(&running()[0]);
    let run = running().into_iter().chain(services).map(|tool| {
        let hints = match tool.name.as_ref() {
            // The interpreter reaches nothing outside of itself.
            "run_python" => hints(false, false),
            "cancel_task" | "remove_service" => hints(false, true).idempotent(true),
            // An owner may open files and the network to commands.
            _ => hints(false, true).open_world(true),
        };
        tool.with_annotations(hints)
    });
    look.chain(run).collect()
}

/// Clients decide by these hints whether they ask the user before a call.
fn hints(read_only: bool, destructive: bool) -> ToolAnnotations {
    ToolAnnotations::new().read_only(read_only).destructive(destructive).idempotent(read_only).open_world(false)
}

fn looking() -> [Tool; 7] {
    [
        tool(
            "list_devices",
            "List devices",
            "Lists the cluster's devices: what they are, have and run, and why one accepts no work. `requirements` \
             uses their names and fields.",
            &json!({ "name": text("Only this device") }),
            &[],
        ),
        tool(
            "list_tasks",
            "List tasks",
            "Lists the cluster's tasks, the newest first.",
            &json!({
                "status": text("Only tasks with this status: running, queued, pending, completed, failed, …"),
                "device": text("Only tasks that this device runs, or ran last"),
                "limit": { "type": "integer", "minimum": 1, "maximum": 1000, "description": "Default 20" },
            }),
            &[],
        ),
        tool(
            "wait_for_task",
            "Wait for a task",
            "Waits until a task has ended and returns its result. If the wait ends first, the task goes on.",
            &json!({ "task_id": task_id(), "wait_seconds": wait() }),
            &["task_id"],
        ),
        tool(
            "read_output",
            "Read a task's output",
            "Returns what a task has printed so far, also while it runs.",
            &json!({
                "task_id": task_id(),
                "stream": { "type": "string", "enum": ["stdout", "stderr"], "description": "Default stdout" },
                "offset": offset(),
            }),
            &["task_id"],
        ),
        tool(
            "read_file",
            "Read a file that a command left",
            "Returns a text file by its blob, which the command's result names.",
            &json!({ "blob": text("The file's hash"), "offset": offset() }),
            &["blob"],
        ),
        tool(
            "explain_task",
            "Explain where a task runs, or why it waits",
            "Says which device a task went to and why, or what each device lacks and what would make the task run.",
            &json!({ "task_id": task_id() }),
            &["task_id"],
        ),
        tool(
            "list_services",
            "List services",
            "Lists the programs that the cluster keeps running, with their replicas. read_output takes their task ids.",
            &json!({}),
            &[],
        ),
    ]
}

/// A service takes most arguments of a command.
fn serving(command: &Tool) -> [Tool; 2] {
    let mut fields = command.input_schema["properties"].as_object().cloned().unwrap_or_default();
    fields.retain(|name, _| !["checkpoint", "here", "out", "timeout_seconds"].contains(&name.as_str()));
    let mut fields = Value::Object(fields);
    let number = |description: &str| json!({ "type": "integer", "minimum": 0, "description": description });
    fields["name"] = text("The service's name; one of that name is replaced");
    fields["port"] = number("Its TCP port, if it takes connections; the command listens on $PORT");
    fields["replicas"] = number("How many devices run it; default: as before, or 1");
    fields["ready"] = text("The path of a URL that answers with 2xx when it is ready");
    fields["idle"] = number("Stop the program after so many seconds without a connection, until the next one");

    let add = "Keeps a shell command running on some device, also after this session, until it is removed. Files that it \
               writes are lost when it moves. The user reaches its port with `rc-node forward NAME`.";
    let name = json!({ "name": text("The service's name") });
    [
        tool("add_service", "Add a service", add, &fields, &["name", "command"]),
        tool("remove_service", "Remove a service", "Stops a service, and deletes it.", &name, &["name"]),
    ]
}

fn running() -> [Tool; 3] {
    [
        tool(
            "run_command",
            "Run a command",
            "Runs a shell command on the device that suits it best, and returns its output and exit code. It starts \
             in an empty directory, in a sandbox without network and without the device's files. Pass what it needs \
             in `files`, or set `here`.",
            &json!({
                "command": text("A line for /bin/sh"),
                "here": {
                    "type": "boolean",
                    "description": "Start in a copy of the first directory that the user opened, with its hidden files. \
                                    If the user allows it, what the command changes there is changed here",
                },
                "with": texts(
                    "Software to install for the command: conda-forge packages such as ffmpeg or python=3.13, apt:NAME, \
                     npm:NAME, wheels such as pip:pillow>=10, or @requirements.txt for a local file; or only \
                     image:NAME:TAG, a container image. Where a \
                     message suggests --with local:X, name the package of X here"
                ),
                "secrets": texts("Secrets that the user has allowed: NAME for a variable, NAME:FILE for a file"),
                "checkpoint": text("A directory in which a long command saves its state; it is there again after a restart"),
                "stdin": text("The command's standard input"),
                "env": { "type": "object", "additionalProperties": { "type": "string" }, "description": "Environment variables" },
                "cwd": text("The directory to start in, below the command's own"),
                "files": {
                    "type": "object",
                    "additionalProperties": { "type": "string" },
                    "description": "Text files to create in the command's directory: name and content",
                },
                "local_files": texts(
                    "Files and directories of this computer to copy there, below those that the user opened with \
                     --files. `.` is the content of the first of those. What .gitignore names is left out"
                ),
                "data": texts("Large read-only input that stays on the device: paths as in local_files, or URLs"),
                "out": texts("Patterns of files to keep, e.g. *.png; the result names their blobs"),
                "network": { "type": "boolean", "description": "Ask for network access; a device's owner must allow it" },
                "requirements": requirements(),
                "timeout_seconds": timeout(),
                "wait_seconds": wait(),
            }),
            &["command"],
        ),
        tool(
            "run_python",
            "Run Python",
            "Evaluates Python on any device, also where Python is not installed: an expression, or statements of \
             which the last is an expression. It is a subset without files, network and packages; for all of Python, \
             use run_command, and name packages in its `with`.",
            &json!({
                "code": text("The code"),
                "requirements": requirements(),
                "timeout_seconds": timeout(),
                "wait_seconds": wait(),
            }),
            &["code"],
        ),
        tool(
            "cancel_task",
            "Cancel a task",
            "Stops a task, or keeps it from starting.",
            &json!({ "task_id": task_id() }),
            &["task_id"],
        ),
    ]
}

fn tool(name: &'static str, title: &str, description: &'static str, fields: &Value, required: &[&str]) -> Tool {
    Tool::new(name, description, schema(fields, required)).with_title(title)
}

fn schema(fields: &Value, required: &[&str]) -> Arc<JsonObject> {
    let schema = json!({ "type": "object", "properties": fields, "required": required, "additionalProperties": false });
    Arc::new(schema.as_object().cloned().unwrap_or_default())
}

fn text(description: &str) -> Value {
    json!({ "type": "string", "description": description })
}

fn texts(description: &str) -> Value {
    json!({ "type": "array", "items": { "type": "string" }, "description": description })
}

fn task_id() -> Value {
    text("The task's id, name or idempotency key")
}

fn offset() -> Value {
    json!({ "type": "integer", "description": "Begin at this byte; a negative number counts from the end" })
}

fn wait() -> Value {
    json!({ "type": "number", "minimum": 0, "maximum": 3600, "description": "How long to wait; default 45" })
}

fn timeout() -> Value {
    let description = "Stop the task after this long; default: never";
    json!({ "type": "number", "minimum": 0.001, "maximum": SECONDS_MAX, "description": description })
}

fn requirements() -> Value {
    let schema = |field: &RequirementField| {
        let description = field.for_assistants?;
        let mut schema = match field.value {
            RequirementValue::Text => json!({ "type": "string" }),
            RequirementValue::Texts => json!({ "type": "array", "items": { "type": "string" } }),
            RequirementValue::Quantity(QuantityKind::Switch) => json!({ "type": "boolean" }),
            RequirementValue::Quantity(_) => json!({ "type": "number" }),
        };
        if !description.is_empty() {
            schema["description"] = description.into();
        }
        Some((field.name.to_owned(), schema))
    };
    json!({
        "type": "object",
        "description": "What the device must have; without it, any device will do",
        "properties": REQUIREMENT_FIELDS.iter().filter_map(schema).collect::<JsonObject>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requirements_have_the_types_of_their_fields() {
        let fields = &requirements()["properties"];
        assert_eq!(fields["only_devices"], texts("Names of devices"));
        assert_eq!(fields["required_arch"], text("e.g. x86_64 or aarch64"));
        assert_eq!(
            (&fields["requires_gpu"], &fields["min_memory_gb"]),
            (&json!({ "type": "boolean" }), &json!({ "type": "number" }))
        );
        assert_eq!(fields.get("gpu_required"), None);
    }

    #[test]
    fn a_read_only_server_offers_nothing_that_runs_or_writes() {
        let names = |read_only| all(read_only).iter().map(|tool| tool.name.to_string()).collect::<Vec<_>>();
        assert_eq!(names(true).len() + 5, names(false).len());
        for tool in all(true) {
            assert!(!tool.input_schema["properties"].to_string().contains("save_as"), "{}", tool.name);
            assert_eq!(tool.annotations.and_then(|hints| hints.read_only_hint), Some(true), "{}", tool.name);
        }
        assert!(names(false).contains(&"run_command".to_owned()) && !names(true).contains(&"run_command".to_owned()));
    }
}
