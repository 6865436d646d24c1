//! Passes the files that one command left on to the next: all of them, with their modes and dates. The list `files` of
//! a result has neither these nor the files in its archive.

use rc_node_base::file_details::{DETAILS_VARIABLE, FileDetails, InputDetails};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::result::ResultFiles;
use rc_node_model::json::interpolate::{InterpolationError, references};
use rc_node_model::json::placeholder::{PathStep, ResultReference, StringPart, parts};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The files in the stored output of a task.
fn files_of(body: &str) -> ResultFiles {
    #[derive(Deserialize)]
    struct ProducedFilesBody {
        result: ResultFiles,
    }
    serde_json::from_str::<ProducedFilesBody>(body).map(|body| body.result).unwrap_or_default()
}

/// Why the list and the archive lack files that the command left.
fn gap(left: &ResultFiles) -> Option<String> {
    let old = left.lacks_archive().then(|| "its device runs a version that returns only the first files".to_owned());
    left.limit.clone().or_else(|| left.stayed().next().cloned()).or(old)
}

fn is_whole_list(reference: &ResultReference) -> bool {
    matches!(&reference.path[..], [PathStep::Field(root), PathStep::Field(field)]
        if root == "result" && field == "files")
}

/// The placeholders for whole lists that are all of a command's `in`, or all of one of its entries.
fn whole_inputs(payload: &str) -> Vec<ResultReference> {
    let entries = match CommandPayload::decode(payload.as_bytes()).files.read_as() {
        Some(Value::Array(entries)) => entries,
        all => Vec::from_iter(all),
    };
    let whole = |entry: &Value| match &parts(entry.as_str()?).ok()?[..] {
        [StringPart::Result(reference)] => Some(reference.clone()).filter(is_whole_list),
        _ => None,
    };
    entries.iter().filter_map(whole).collect()
}

/// A payload in whose `in` the entries of inner lists stand beside the others; `None` if it has no inner list.
fn flattened(filled: &str) -> Option<String> {
    let payload = CommandPayload::decode(filled.as_bytes());
    let entries: Vec<Value> = payload.files.read_as().filter(|all: &Vec<Value>| all.iter().any(Value::is_array))?;
    let mut details = payload.details();
    let mut flat = Vec::new();
    let mut given = std::mem::take(&mut details.files).into_iter();
    for entry in entries {
        details.files.push(given.next().unwrap_or_default());
        match entry {
            Value::Array(list) => {
                details.passed += list.len();
                flat.extend(list);
            }
            entry => flat.push(entry),
        }
        details.files.resize(flat.len(), FileDetails::default());
    }

    let mut payload: Value = serde_json::from_str(filled).ok()?;
    payload.as_object_mut()?.insert("in".to_owned(), flat.into());
    with_variable(payload, &details)
}

/// Completes a payload whose placeholders are `filled`. `payload` is the same before that, and `bodies` holds the
/// output of the referenced tasks by name.
///
/// # Errors
/// The payload uses a list of files as a whole, and would not get all of them.
pub fn with_passed_files(
    task_type: &str,
    payload: &str,
    filled: String,
    bodies: &BTreeMap<String, String>,
) -> Result<String, InterpolationError> {
    if !payload.contains("files") {
        return Ok(filled);
    }

    let all: BTreeMap<_, _> = bodies.iter().map(|(name, body)| (name, files_of(body))).collect();
    let is_command = task_type == CommandPayload::TASK_TYPE;
    let whole = if is_command { whole_inputs(payload) } else { Vec::new() };
    let has_archive =
        |reference: &&ResultReference| all.get(&reference.task).is_some_and(|left| left.archive.is_some());
    // A payload has room for one archive.
    let unpacked = whole.iter().find(has_archive);

    for reference in references(payload)?.into_iter().filter(is_whole_list) {
        let Some(left) = all.get(&reference.task) else { continue };
        let packed = || {
            let first = left.single().len();
            let why = format!("it has only the first {first}; a command's `in` takes one list that is so long");
            (left.archive.is_some() && unpacked != Some(&reference)).then_some(why)
        };

        if let Some(why) = gap(left).or_else(packed) {
            return Err(InterpolationError::Missing {
                why: format!("lacks files of task `{}`: {why}", reference.task),
                reference,
            });
        }
    }

    if !is_command {
        return Ok(filled);
    }

    let whole: Vec<_> = whole.iter().filter_map(|reference| all.get(&reference.task)).collect();
    let filled = flattened(&filled).unwrap_or(filled);
    Ok(with_details(&filled, &whole, &all).unwrap_or(filled))
}

/// A command's payload with the details of the files that it takes from `all`; from `whole` it takes everything.
fn with_details(filled: &str, whole: &[&ResultFiles], all: &BTreeMap<&String, ResultFiles>) -> Option<String> {
    let payload = CommandPayload::decode(filled.as_bytes());
    let mut details = payload.details();
    let taken = payload.files.read()?;
    details.files.resize(taken.len(), FileDetails::default());
    for (file, known) in taken.iter().zip(&mut details.files).filter(|(_, known)| known.mode.is_none()) {
        let lefts = whole.iter().copied().chain(all.values());
        let same =
            lefts.flat_map(|left| left.single().iter().zip(left.details.iter().flat_map(|details| &details.files)));
        // Several files may have this content.
        let best = same.filter(|(left, _)| left.blob == file.blob).min_by_key(|(left, _)| left.path != file.path);
        if let Some((_, found)) = best {
            known.clone_from(found);
        }
    }

    if !whole.is_empty() {
        details.archive = whole.iter().find_map(|left| Some(left.archive.as_ref()?.blob.clone()));
        let left = whole.iter().filter_map(|left| left.details.as_ref());
        details.directories = left.flat_map(|left| left.directories.clone()).collect();
        details.links = whole.iter().flat_map(|left| left.links()).filter(|link| !link.hard).cloned().collect();
    }

    with_variable(serde_json::from_str(filled).ok()?, &details)
}

/// A payload with these details. Unknown fields stay, so that the handler refuses them.
fn with_variable(mut payload: Value, details: &InputDetails) -> Option<String> {
    let env = payload.as_object_mut()?.entry("env").or_insert(Value::Null);
    if env.is_null() {
        *env = Value::Object(serde_json::Map::new());
    }
    env.as_object_mut()?.insert(DETAILS_VARIABLE.to_owned(), serde_json::to_string(details).ok()?.into());
    Some(payload.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_model::json::interpolate::fill;
    use serde_json::json;

    fn passed(task_type: &str, payload: &Value, more: &Value) -> Result<Value, String> {
        let mut result = json!({
            "files": [{"path": "a", "blob": "1"}, {"path": "b", "blob": "1"}],
            "files_details": {"files": [{"mode": 0o644}, {"mode": 0o600}]},
        });
        result.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let payload = payload.to_string();
        let bodies = [("x".to_owned(), json!({ "result": result }).to_string())].into();
        let filled = with_passed_files(task_type, &payload, fill(&payload, &bodies, 1_000).unwrap(), &bodies);
        let filled: Value = serde_json::from_str(&filled.map_err(|error| error.to_string())?).unwrap();
        Ok(filled["env"][DETAILS_VARIABLE].as_str().map_or(Value::Null, |text| serde_json::from_str(text).unwrap()))
    }

    #[test]
    fn a_task_gets_all_files_or_fails() {
        let all = json!({"in": "{{tasks.x.result.files}}"});
        let packed = json!({"files_archive": {"blob": "2"}});
        let details = json!({"files": [{"mode": 0o644}, {"mode": 0o600}], "archive": "2"});
        assert_eq!(passed("command", &all, &packed), Ok(details));
        let one = json!({"in": ["{{tasks.x.result.files[1]}}"]});
        assert_eq!(passed("command", &one, &packed), Ok(json!({"files": [{"mode": 0o600}]})));
        let own = json!({ DETAILS_VARIABLE: r#"{"files":[{},{"mode":448}]}"# });
        let mixed = json!({"in": ["{{tasks.x.result.files}}", {"path": "c", "blob": "3"}], "env": own});
        let details =
            json!({"files": [{"mode": 0o644}, {"mode": 0o600}, {"mode": 0o700}], "archive": "2", "passed": 2});
        assert_eq!(passed("command", &mixed, &packed), Ok(details));
        assert_eq!(passed("echo", &all, &json!({})), Ok(Value::Null));
        for (task_type, payload, more, why) in [
            ("echo", &all, &packed, "only the first 2"),
            ("command", &json!({"stdin": "all: {{tasks.x.result.files}}"}), &packed, "only the first 2"),
            ("command", &all, &json!({"files_skipped": ["l is a symbolic link"]}), "l is a symbolic link"),
            ("command", &all, &json!({"files_limit": "too deep"}), "too deep"),
            ("command", &all, &json!({"files_omitted": true}), "a version that"),
        ] {
            let error = passed(task_type, payload, more).unwrap_err();
            assert!(error.contains("lacks files of task `x`") && error.contains(why), "{error}");
        }
    }
}
