//! Passes the files that one command left on to the next: all of them, with their modes and dates. The list `files` of
//! a result has neither these nor the files in its archive.

use rc_node_base::file_details::{DETAILS_VARIABLE, FileDetails};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::command_result::ResultFiles;
use rc_node_model::interpolate::{InterpolationError, references};
use rc_node_model::placeholder::{PathStep, ResultReference, StringPart, parts};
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
    left.limit.clone().or_else(|| left.skipped.first().cloned()).or(old)
}

fn is_whole_list(reference: &ResultReference) -> bool {
    matches!(&reference.path[..], [PathStep::Field(root), PathStep::Field(field)]
        if root == "result" && field == "files")
}

/// The placeholder that is all of a command's `in`.
fn whole_input(payload: &str) -> Option<ResultReference> {
    let text: String = CommandPayload::decode(payload.as_bytes()).files.read_as()?;
    match &parts(&text).ok()?[..] {
        [StringPart::Result(reference)] => Some(reference.clone()).filter(is_whole_list),
        _ => None,
    }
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
    let whole = whole_input(payload).filter(|_| task_type == CommandPayload::TASK_TYPE);
    for reference in references(payload)?.into_iter().filter(is_whole_list) {
        let Some(left) = all.get(&reference.task) else { continue };
        let packed = || {
            let why = format!("it has only the first {}; use it as all of a command's `in`", left.single().len());
            (left.archive.is_some() && whole.as_ref() != Some(&reference)).then_some(why)
        };
        if let Some(why) = gap(left).or_else(packed) {
            return Err(InterpolationError::Missing {
                why: format!("lacks files of task `{}`: {why}", reference.task),
                reference,
            });
        }
    }
    let whole = whole.and_then(|reference| all.get(&reference.task));
    let detailed = (task_type == CommandPayload::TASK_TYPE).then(|| with_details(&filled, whole, &all)).flatten();
    Ok(detailed.unwrap_or(filled))
}

/// A command's payload with the details of the files that it takes from `all`; from `whole` it takes everything.
fn with_details(filled: &str, whole: Option<&ResultFiles>, all: &BTreeMap<&String, ResultFiles>) -> Option<String> {
    let payload = CommandPayload::decode(filled.as_bytes());
    let (mut details, taken) = (payload.details(), payload.files.read()?);
    details.files.resize(taken.len(), FileDetails::default());
    for (file, known) in taken.iter().zip(&mut details.files).filter(|(_, known)| known.mode.is_none()) {
        let lefts = whole.into_iter().chain(all.values());
        let same =
            lefts.flat_map(|left| left.single().iter().zip(left.details.iter().flat_map(|details| &details.files)));
        // Several files may have this content.
        let best = same.filter(|(left, _)| left.blob == file.blob).min_by_key(|(left, _)| left.path != file.path);
        *known = best.map(|(_, details)| details.clone()).unwrap_or_default();
    }
    if let Some(whole) = whole {
        details.archive = whole.archive.as_ref().map(|archive| archive.blob.clone());
        details.directories = whole.details.as_ref().map(|details| details.directories.clone()).unwrap_or_default();
    }
    // Unknown fields stay, so that the handler refuses them.
    let mut payload: Value = serde_json::from_str(filled).ok()?;
    let env = payload.as_object_mut()?.entry("env").or_insert(Value::Null);
    if env.is_null() {
        *env = Value::Object(serde_json::Map::new());
    }
    env.as_object_mut()?.insert(DETAILS_VARIABLE.to_owned(), serde_json::to_string(&details).ok()?.into());
    Some(payload.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_model::interpolate::fill;
    use serde_json::json;

    fn passed(task_type: &str, payload: &Value, more: &Value) -> Result<Value, String> {
        let mut result = json!({
            "files": [{"path": "a", "blob": "1"}, {"path": "b", "blob": "1"}],
            "files_details": {"files": [{"mode": 0o644}, {"mode": 0o600}]},
        });
        result.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let (payload, bodies) =
            (payload.to_string(), [("x".to_owned(), json!({ "result": result }).to_string())].into());
        let filled = with_passed_files(task_type, &payload, fill(&payload, &bodies, 1_000).unwrap(), &bodies);
        let filled: Value = serde_json::from_str(&filled.map_err(|error| error.to_string())?).unwrap();
        Ok(filled["env"][DETAILS_VARIABLE].as_str().map_or(Value::Null, |text| serde_json::from_str(text).unwrap()))
    }

    #[test]
    fn a_task_gets_all_files_or_fails() {
        let (all, packed) = (json!({"in": "{{tasks.x.result.files}}"}), json!({"files_archive": {"blob": "2"}}));
        let details = json!({"files": [{"mode": 0o644}, {"mode": 0o600}], "archive": "2"});
        assert_eq!(passed("command", &all, &packed), Ok(details));
        let one = json!({"in": ["{{tasks.x.result.files[1]}}"]});
        assert_eq!(passed("command", &one, &packed), Ok(json!({"files": [{"mode": 0o600}]})));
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
