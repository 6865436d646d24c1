//! A client for the node's API over its unix socket, one request per connection. It is fast enough for thousands of
//! requests and works whatever the state of the device's network.
//!
//! Knows only as much HTTP as it needs, and no fields of answers.

use serde_json::Value;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

/// The address of a node's API, whether the node runs or not.
#[derive(Clone, Debug)]
pub struct Api {
    /// The socket in the data directory.
    pub socket: PathBuf,
}

/// An answer.
#[derive(Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The whole body, with replacement characters for bytes that are not UTF-8.
    pub body: String,
}

impl Answer {
    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// The body as JSON if the status is a success; otherwise the status and the body as text.
    pub fn ok(self) -> Result<Value, String> {
        if self.status / 100 == 2 { Ok(self.json()) } else { Err(format!("{}: {}", self.status, self.body)) }
    }
}

impl Api {
    /// Sends a request. `patience` limits the wait for each piece of the answer. After an `Err` the request may have
    /// been carried out or not.
    pub fn call(&self, method: &str, path: &str, body: &str, patience: Duration) -> io::Result<Answer> {
        self.call_with(method, path, "Content-Type: application/json\r\n", body, patience)
    }

    /// The same with these lines in the head.
    pub fn call_with(
        &self,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
        patience: Duration,
    ) -> io::Result<Answer> {
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.set_read_timeout(Some(patience))?;
        stream.set_write_timeout(Some(patience))?;
        let length = body.len();
        // HTTP/1.0 has no chunked answers: the answer ends when the connection closes.
        let head = format!("{method} {path} HTTP/1.0\r\nHost: localhost\r\n{headers}Content-Length: {length}\r\n\r\n");
        stream.write_all(head.as_bytes())?;
        stream.write_all(body.as_bytes())?;
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes)?;
        parse(&bytes).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Sends a `GET` request.
    pub fn get(&self, path: &str, patience: Duration) -> io::Result<Answer> {
        self.call("GET", path, "", patience)
    }
}

/// Returns `None` if the answer is incomplete.
fn parse(bytes: &[u8]) -> Option<Answer> {
    let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
    let head = std::str::from_utf8(&bytes[..end]).ok()?;
    let body = &bytes[end + 4..];
    let status = head.split(' ').nth(1)?.parse().ok()?;
    let length = head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse::<usize>().ok())?
    });
    let whole = length.is_none_or(|length| body.len() == length);
    whole.then(|| Answer { status, body: String::from_utf8_lossy(body).into_owned() })
}
