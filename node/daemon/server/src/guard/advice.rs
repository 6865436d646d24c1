//! Turns a request without the token into a command that has it. Only for programs on this device, because the command
//! names the token's file.

use crate::token::ApiToken;
use axum::extract::Request;
use axum::http::{Method, header};
use rc_scheduler::shell_word;
use std::time::Duration;

/// Longest body that is repeated, in bytes; a longer one would bury the rest.
const BODY_BYTES_MAX: usize = 1_024;
/// A client without a token gets no more time for its body.
const BODY_TIME_MAX: Duration = Duration::from_secs(2);

/// The command that sends the same request with the token.
pub(super) async fn with_token(token: &ApiToken, request: Request) -> String {
    let (head, body) = request.into_parts();
    let host = head.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or("localhost");
    let length =
        head.headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let is_short = length.unwrap_or(0) <= BODY_BYTES_MAX && !head.headers.contains_key(header::TRANSFER_ENCODING);
    let body = async { axum::body::to_bytes(body, BODY_BYTES_MAX).await.ok() };
    let body = if is_short { tokio::time::timeout(BODY_TIME_MAX, body).await.ok().flatten() } else { None };
    let body = body.and_then(|body| String::from_utf8(body.to_vec()).ok());
    let kind = " -H 'Content-Type: application/json'";

    let (note, before, data) = match body.as_deref() {
        Some("") => (String::new(), String::new(), String::new()),
        body => match body.and_then(written) {
            Some((stand_in, written)) => {
                let note = format!(" (in this command, `tr` puts quotation marks where {stand_in} stands)");
                (note, format!("{written} | "), format!("{kind} -d @-"))
            }
            None => (String::new(), String::new(), format!("{kind} -d @FILE")),
        },
    };

    let implied = if data.is_empty() { Method::GET } else { Method::POST };
    let method = if head.method == implied { String::new() } else { format!(" -X {}", head.method) };
    let path = shell_word(&token.path().to_string_lossy());
    let url = shell_word(&format!("http://{host}{}", head.uri));
    format!("send the node's token{note}: {before}curl -H 'Authorization: Bearer '$(cat {path}){method}{data} {url}")
}

/// A command that prints a JSON text, without quotation marks and backslashes: a terminal shows the answer as JSON,
/// which has a further backslash before each, and people copy the command from there. `None` if the text needs more
/// than quotation marks; otherwise also the character that stands for them.
fn written(json: &str) -> Option<(char, String)> {
    // Outside of strings, a line break is a space; within them, JSON has none.
    let json = json.replace(['\n', '\r', '\t'], " ");
    let stand_in = ['~', '^', '_', '@', '%'].into_iter().find(|c| !json.contains(*c))?;
    if json.contains(['\'', '\\']) {
        return None;
    }
    // The range from `!` to `#` has the quotation mark in its middle.
    let text = json.replace('"', &stand_in.to_string());
    Some((stand_in, format!("printf %s '{text}' | tr '!{stand_in}#' '!-#'")))
}
