//! Turns a line into JSON-RPC messages, or into the errors that answer it.

use crate::arguments::conform;
use crate::lines::InputLine;
use rmcp::model::{ClientJsonRpcMessage, ErrorData, InitializeRequestParams, JsonRpcMessage, RequestId};
use serde_json::{Value, json};

/// The longest line.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 20;
const BATCH_MESSAGES_MAX: usize = 256;

/// A message of the client.
pub(crate) enum Incoming {
    Request(RequestId, Box<ClientJsonRpcMessage>),
    /// With the request that it cancels, if any.
    Notification(Option<RequestId>, Box<ClientJsonRpcMessage>),
    /// The answer to something that is not a valid request.
    Refused(Value),
}

/// An error as the answer to a request. JSON-RPC wants the id `null` if there is no readable one.
pub(crate) fn error_answer(id: &Value, error: &ErrorData) -> Value {
    json!({ "jsonrpc": "2.0", "id": Some(id).filter(|id| id.is_string() || id.is_number()), "error": error })
}

/// Returns whether the line is a batch, and its messages without those that need no action.
pub(crate) fn parse_line(line: InputLine) -> (bool, Vec<Incoming>) {
    let refused = |error| (false, vec![Incoming::Refused(error_answer(&line.outline.parse()["id"], &error))]);
    let Some(bytes) = &line.bytes else {
        let why =
            format!("the message is longer than {} MiB; send large files with `local_files`", LINE_BYTES_MAX >> 20);
        return refused(ErrorData::invalid_request(why, None));
    };

    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes).trim_ascii();
    match serde_json::from_slice(bytes) {
        Err(_) if bytes.is_empty() => (false, Vec::new()),
        Err(error) => refused(ErrorData::parse_error(format!("the message is not valid JSON: {error}"), None)),
        Ok(Value::Array(batch)) if (1..=BATCH_MESSAGES_MAX).contains(&batch.len()) => {
            (true, batch.into_iter().filter_map(parse_message).collect())
        }
        Ok(Value::Array(_)) => {
            refused(ErrorData::invalid_request(format!("a batch must have 1 to {BATCH_MESSAGES_MAX} messages"), None))
        }
        Ok(message) => (false, parse_message(message).into_iter().collect()),
    }
}

fn parse_message(mut message: Value) -> Option<Incoming> {
    let id = message.get("id").cloned();
    let refused = |error| Some(Incoming::Refused(error_answer(id.as_ref().unwrap_or(&Value::Null), &error)));
    let invalid = |why: &'static str| refused(ErrorData::invalid_request(why, None));
    let Some(method) = message["method"].as_str().map(str::to_owned) else {
        // This server asks nothing, and an answer to an answer could go back and forth for ever.
        let is_answer = message.get("result").or_else(|| message.get("error")).is_some();
        return if is_answer { None } else { invalid("a request must be an object with a string in `method`") };
    };
    if message["jsonrpc"] != "2.0" {
        return invalid("`jsonrpc` must be \"2.0\"");
    }

    conform_params(&mut message);
    let Some(given) = &id else {
        let cancelled = (method == "notifications/cancelled").then(|| message["params"].get("requestId").cloned());
        let cancelled = cancelled.flatten().and_then(|id| serde_json::from_value(id).ok());
        return serde_json::from_value(message).ok().map(|message| Incoming::Notification(cancelled, message));
    };
    if serde_json::from_value::<RequestId>(given.clone()).is_err() {
        return invalid("`id` must be a string or an integer");
    }

    // rmcp takes a known method with wrong parameters for an unknown one.
    if method == "initialize"
        && let Err(error) = serde_json::from_value::<InitializeRequestParams>(message["params"].clone())
    {
        return refused(ErrorData::invalid_params(format!("invalid parameters for initialize: {error}"), None));
    }

    match serde_json::from_value::<ClientJsonRpcMessage>(message) {
        Ok(JsonRpcMessage::Request(request)) => {
            Some(Incoming::Request(request.id.clone(), Box::new(JsonRpcMessage::Request(request))))
        }
        _ => refused(ErrorData::invalid_params("`params` and its `_meta` must be objects", None)),
    }
}

/// Clients write "no parameters" and "no arguments" in many ways, and some pass on the JSON text of the model.
fn conform_params(message: &mut Value) {
    let params = json!({ "type": "object", "properties": { "arguments": { "type": "object" } } });
    conform(message, &json!({ "type": "object", "properties": { "params": params } }));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lines::read_line;
    use std::io::BufReader;

    #[test]
    fn a_line_that_cannot_be_parsed_is_answered_with_its_id() {
        let long = format!("\"{}\"", "x".repeat(200));
        for (params, code) in [(r#""\ud83d""#, -32700), ("NaN", -32700), (r#""}\"]\\",,"#, -32700), (&long, -32600)] {
            // The id comes last, as the TypeScript client writes it.
            let text = format!(r#"{{"method":"ping","params":{{"id":1,"a":[{params}]}},"jsonrpc":"2.0","id":"x}}"}}"#);
            let mut input = BufReader::with_capacity(7, text.as_bytes());
            let (_, messages) = parse_line(read_line(&mut input, 200).unwrap().unwrap());
            let [Incoming::Refused(answer)] = &messages[..] else { panic!("{text}") };
            assert_eq!((&answer["id"], &answer["error"]["code"]), (&json!("x}"), &json!(code)), "{text}");
            assert!(read_line(&mut input, 200).unwrap().is_none());
        }
    }
}
