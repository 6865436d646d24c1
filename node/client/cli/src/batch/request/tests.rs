//! Tests of the requests for batches.

use super::*;
use crate::args::BatchVerb;
use crate::command::{CliArgs, CliVerb};
use clap::Parser;
use serde_json::{Value, json};

fn args(words: &[&str]) -> BatchSubmitArgs {
    let Some(CliVerb::Batch(batch)) = CliArgs::parse_from(["rc-node", "batch", "submit"].iter().chain(words)).verb
    else {
        panic!("another command")
    };
    let BatchVerb::Submit(args) = batch.verb else { panic!("another command") };
    *args
}

/// The request for a file with this text, or the reason of its refusal.
fn request(words: &[&str], text: &str) -> Result<Value, String> {
    let args = args(words);
    let body = BatchInput::new(&args, text).and_then(|input| input.json(&mut InputStager::default()));
    let body = body.map_err(|error| format!("{}{}", error.what, error.why))?;
    Ok(body.map_or(Value::Null, |body| serde_json::from_slice(&body).unwrap()))
}

#[test]
fn ranges() {
    for (text, expected) in
        [("1-3", "1 2 3"), ("7", "7"), ("0-90:45", "0 45 90"), ("0-5:3", "0 3"), ("08-10", "08 09 10"), ("007", "007")]
    {
        let range = NumberRange::parse(text).unwrap();
        assert_eq!((0..range.count).map(|index| range.get(index)).collect::<Vec<_>>().join(" "), expected, "{text}");
    }
    for bad in ["", "-", "3-1", "a-b", "1-2-3", "1-2:0", "1-"] {
        assert!(NumberRange::parse(bad).is_err(), "{bad}");
    }
}

#[test]
fn limits_are_named_before_any_task_is_made() {
    let array = |range: &str, word: &str| request(&["--array", range, "--", "sh", "-c", word], "");
    assert_eq!(array("1-1000000", "true"), Ok(Value::Null), "it goes as JSON lines");
    assert!(array("0-1000000", "true").unwrap_err().contains("has 1000001 tasks; the limit is 1000000"));
    assert!(array("0-18446744073709551615", "true").unwrap_err().contains("the limit is 1000000"));
    assert!(array("1-10000", &"x".repeat(60_000)).unwrap_err().contains("the 10000 commands of the batch have 57"));
}

#[test]
fn an_invalid_task_is_named_by_its_line() {
    let args = args(&["f"]);
    let places = |text: &str| {
        let input = BatchInput::new(&args, text).unwrap();
        (0..input.count()).map(|index| input.place(index)).collect::<Vec<_>>()
    };
    assert_eq!(places("[\n {\"task_type\":\"echo\"},\n {}\n]"), ["f:2", "f:3"]);
    assert_eq!(places("{}\n\n{}\n"), ["f:1", "f:3"]);
    assert_eq!(places("\n{\n\"task_type\": \"echo\"\n}\n{}"), ["f:2", "f:5"]);
    assert_eq!(places("{\"name\": \"n\",\n\"tasks\": [{},\n{}]}"), ["f:2", "f:3"]);
    assert_eq!(places("[{}, {}]"), ["f:1", "f:1: task number 2"]);
    for (text, expected) in [
        ("{}\n{,}\n", "f:2:2: is not JSON: a field's name in double quotes is missing"),
        ("{}\n{\"task_type\": \"echo\"\n", "f:2:20: is not JSON"),
        ("[{},\n3]", "f:2: `task` must be an object"),
        (r#"{"nam": "n", "tasks": []}"#, "f: unknown field `nam`"),
    ] {
        let error = request(&["f"], text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_error_of_the_node_names_the_line_too() {
    let args = args(&["f"]);
    let input = BatchInput::new(&args, "{}\n\n{}").unwrap();
    let said = |why: &str| input.placed(CliError::new(ExitKind::Usage, "", why, "")).why;
    assert_eq!(said("`tasks[1].task_type`: no device knows \"x\""), "f:3: `task_type`: no device knows \"x\"");
    for other in ["`tasks[2].after`: no", "`tasks`: too many", ""] {
        assert_eq!(said(other), other);
    }
}

#[test]
fn both_forms_of_a_request_have_the_same_tasks() {
    let task = "{\"task_type\": \"echo\", \"payload\": {\n\"a\": \"b\\n\"}}";
    let text = format!(r#" {{"name": "n", "description": "d", "tasks": [{}]}} "#, [task; 3_000].join(","));
    let (args, mut whole) = (args(&["f"]), request(&["f"], &text).unwrap());
    let pieces: Result<Vec<_>, _> = BatchInput::new(&args, &text).unwrap().lines(&mut InputStager::default()).collect();
    let lines = String::from_utf8(pieces.unwrap().concat()).unwrap();
    let lines: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines[0], json!({"name": "n", "description": "d"}));
    assert_eq!((lines.len(), &lines[1]["payload"]), (3_001, &json!({"a": "b\n"})));
    assert_eq!(whole["tasks"].take(), json!(lines[1..]));
}

#[test]
fn a_value_replaces_the_placeholder_or_is_appended() {
    let argv = |argv: &[&str]| {
        request(&[&["--each-line", "--"], argv].concat(), "a b").unwrap()["tasks"][0]["payload"]["argv"].take()
    };
    assert_eq!(argv(&["cp", "{}", "x/{}.bak"]), json!(["cp", "a b", "x/a b.bak"]));
    assert_eq!(argv(&["wc", "-l"]), json!(["wc", "-l", "a b"]));
}
