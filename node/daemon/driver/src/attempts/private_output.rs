//! Keeps the output of a private command out of its record, which guests can read. The whole body of the outcome
//! becomes a blob, as a long one does, so devices of all versions can read it. Does not know which tasks are private.

use rc_node_store::blobs::BodyBlobs;
use serde_json::{Map, Value, json};

const STREAMS: [&str; 2] = ["stdout", "stderr"];
/// The fields that placement and the lists of files read from the record.
const PUBLIC_FIELDS: [&str; 3] = ["result", "resource_usage", "warm_key"];

/// The body for the record, in which the streams are empty and marked as cut. `None` if the command has written
/// nothing.
pub(crate) fn without_output(body: &[u8]) -> Option<Vec<u8>> {
    let mut fields: Map<String, Value> = serde_json::from_slice(body).ok()?;
    let written: Vec<_> =
        STREAMS.into_iter().filter(|stream| fields.get(*stream).is_some_and(|text| text != "")).collect();
    if written.is_empty() {
        return None;
    }

    fields.retain(|name, _| PUBLIC_FIELDS.contains(&name.as_str()));
    if let Some(Value::Object(result)) = fields.get_mut("result") {
        result.extend(STREAMS.map(|stream| (stream.to_owned(), json!(""))));
    }
    fields.insert("truncated".to_owned(), json!(true));
    fields.insert("cut".to_owned(), json!(written));
    Some(Value::Object(fields).to_string().into_bytes())
}

/// Whether the body in a record replaces a private body that has text on its standard error.
pub fn hides_errors(body: &[u8]) -> bool {
    // A body that would fit into the record is in a blob only if it is private.
    if BodyBlobs::of(body).short_body().is_none() {
        return false;
    }
    let fields: Value = serde_json::from_slice(body).unwrap_or_default();
    fields["cut"].as_array().is_some_and(|cut| cut.contains(&json!("stderr")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_keeps_the_exit_code_and_no_form_of_the_output() {
        let result = json!({ "return_code": 3, "stdout": "dump", "stderr": "" });
        let body = json!({ "result": result, "stdout": "dump", "stdout_base64": "ZHVtcA==", "stderr": "" });

        let public: Value = serde_json::from_slice(&without_output(body.to_string().as_bytes()).unwrap()).unwrap();
        let result = json!({ "return_code": 3, "stdout": "", "stderr": "" });
        assert_eq!(public, json!({ "result": result, "truncated": true, "cut": ["stdout"] }));
        assert_eq!(without_output(br#"{"result":null,"stdout":"","stderr":""}"#), None);
    }
}
