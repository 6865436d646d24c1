//! The Model Context Protocol as clients really speak it: a transport that answers every request, and tool arguments
//! converted to the types of their schema. Knows neither the tools nor the cluster.

#![forbid(unsafe_code)]

mod arguments;
mod lines;
mod message;
mod transport;

pub use arguments::conform_arguments;
pub use transport::{OutputWatch, StdioTransport};

/// Entry point for the fuzz target: reads lines of messages, and the arguments in them.
pub fn fuzz_messages(mut bytes: &[u8]) {
    let list = serde_json::json!({ "type": "array", "items": { "type": "integer" } });
    let schema = serde_json::json!({ "type": "object", "additionalProperties": list });
    while let Ok(Some(line)) = lines::read_line(&mut bytes, 1_024) {
        let (_, messages) = message::parse_line(line);
        for message in messages {
            if let message::Incoming::Request(_, request) = message {
                arguments::conform(&mut serde_json::json!(request)["params"]["arguments"].clone(), &schema);
            }
        }
    }
}
