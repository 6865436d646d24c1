//! The HTTP port against strangers, browsers and invalid requests.

use crate::fake::{PATIENCE, ServedFakeNode, serve};
use rc_node_config::paths::TOKEN_FILE;
use rc_node_pages::BuiltInManual;
use rc_node_server::{ApiToken, HttpServer, serve_http, tcp_frontend};
use serde_json::Value;
use std::fs;
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

struct Port {
    served: ServedFakeNode,
    server: HttpServer,
    token: String,
}

async fn open() -> Port {
    open_with(false).await
}

async fn open_with(tasks_without_token: bool) -> Port {
    let served = serve().await;
    let token = ApiToken::load_or_create(served.dir.path()).expect("a token").open_tasks(tasks_without_token);
    let routes = tcp_frontend(served.app.clone(), token, &BuiltInManual);
    let address = "127.0.0.1:0".parse().expect("an address");
    let server = serve_http(address, routes, served.stopped.clone()).await.expect("a port");
    let token = fs::read_to_string(served.dir.path().join(TOKEN_FILE)).expect("a token");
    Port { served, server, token: token.trim().to_owned() }
}

impl Port {
    /// Sends bytes and reads until the node closes the connection.
    async fn raw(&self, bytes: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.server.address()).await.expect("connects");
        let mut answer = Vec::new();
        let talk = async {
            // The node may close the connection early; its answer counts.
            let _ = stream.write_all(bytes).await;
            let _ = stream.read_to_end(&mut answer).await;
        };
        tokio::time::timeout(PATIENCE, talk).await.expect("an end");
        String::from_utf8_lossy(&answer).into_owned()
    }

    async fn http(&self, head: &str, headers: &str, body: &str) -> (u16, Value) {
        let length = body.len();
        let request =
            format!("{head} HTTP/1.1\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}");
        let answer = self.raw(request.as_bytes()).await;
        let status = answer.get(9..12).and_then(|status| status.parse().ok()).unwrap_or_else(|| panic!("{answer}"));
        let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        (status, serde_json::from_str(body).unwrap_or_default())
    }

    async fn authorized(&self, head: &str, body: &str) -> (u16, Value) {
        let headers = format!("host: localhost\r\nauthorization: Bearer {}\r\n", self.token);
        self.http(head, &headers, body).await
    }

    async fn lives(&self) {
        let (status, body) = self.http("GET /healthz", "host: anything\r\n", "").await;
        assert_eq!((status, &body["status"]), (200, &Value::from("ok")));
    }
}

#[tokio::test]
async fn a_refused_program_gets_the_command_that_works() {
    let port = open().await;
    let (address, token) = (port.server.address(), &port.token);
    let task = r#"{"task_type": "echo", "payload": {"message": "größer"}}"#;
    let sends = "-H\nContent-Type: application/json\n-d\n@-\n";
    for (head, body, options) in
        [("GET /tasks/01", "", ""), ("DELETE /tasks/01", "", "-X\nDELETE\n"), ("POST /tasks", task, sends)]
    {
        let (_, path) = head.split_once(' ').expect("a path");
        let (status, answer) = port.http(head, &format!("host: {address}\r\n"), body).await;
        assert_eq!(status, 401, "{head}: {answer}");
        let hint = answer["hint"].as_str().expect("a hint");
        // People copy it from a terminal, which shows it as JSON.
        let shown = answer["hint"].to_string();
        for text in [hint, shown.trim_matches('"')] {
            let (_, command) = text.split_once(": ").expect("a command");
            // Prints its arguments and its input.
            let script = format!("curl() {{ printf '%s\\n' \"$@\"; cat; }}; {command}");
            let done = Command::new("sh").args(["-c", &script]).output().expect("sh runs");
            let words = format!("-H\nAuthorization: Bearer {token}\n{options}http://{address}{path}\n{body}");
            assert_eq!(String::from_utf8_lossy(&done.stdout), words, "{command}");
        }
    }
}

#[tokio::test]
async fn an_owner_can_open_the_older_routes_to_this_device() {
    let port = open_with(true).await;
    let task = r#"{"task_type":"echo","payload":{"message":"Hello"}}"#;
    let (status, accepted) = port.http("POST /tasks", "host: localhost\r\n", task).await;
    assert_eq!((status, accepted["status"].as_str()), (200, Some("submitted")), "{accepted}");
    let shown = format!("GET /tasks/{}", accepted["task_id"].as_str().expect("an id"));
    assert_eq!(port.http(&shown, "host: localhost\r\n", "").await.0, 200);
    for (head, headers, expected) in [
        ("GET /v1/tasks", "host: localhost\r\n", 401),
        ("GET /tasksx", "host: localhost\r\n", 404),
        ("POST /tasks", "host: localhost\r\nauthorization: Bearer x\r\n", 401),
        ("POST /tasks", "host: localhost\r\norigin: http://evil.example\r\n", 403),
        ("POST /tasks", "host: evil.example\r\n", 403),
    ] {
        assert_eq!(port.http(head, headers, task).await.0, expected, "{head} {headers}");
    }
}

#[tokio::test]
async fn only_the_token_opens_and_only_from_this_machine() {
    let port = open().await;
    let bearer = format!("authorization: Bearer {}\r\n", port.token);
    let task = r#"{"task_type":"echo"}"#;
    for (head, headers, expected) in [
        ("POST /tasks", "host: localhost\r\n".to_owned(), (401, "unauthorized")),
        ("GET /v1/peers", "host: localhost\r\n".to_owned(), (401, "unauthorized")),
        ("GET /v1/nothing", "host: localhost\r\n".to_owned(), (404, "no_such_path")),
        ("POST /tasks", "host: localhost\r\nauthorization: Bearer x\r\n".to_owned(), (401, "unauthorized")),
        ("POST /tasks", format!("host: evil.example\r\n{bearer}"), (403, "forbidden_origin")),
        ("POST /tasks", bearer.clone(), (403, "forbidden_origin")),
        (
            "POST /tasks",
            format!("host: localhost\r\norigin: http://evil.example\r\n{bearer}"),
            (403, "forbidden_origin"),
        ),
        ("DELETE /tasks/x", format!("host: localhost\r\norigin: null\r\n{bearer}"), (403, "forbidden_origin")),
        ("GET /v1/invite", format!("host: localhost\r\n{bearer}"), (404, "no_such_path")),
        ("POST /v1/shutdown", format!("host: localhost\r\n{bearer}"), (404, "no_such_path")),
        ("PUT /v1/tasks", format!("host: localhost\r\n{bearer}"), (405, "method_not_allowed")),
    ] {
        let (status, body) = port.http(head, &headers, task).await;
        assert_eq!((status, body["code"].as_str()), (expected.0, Some(expected.1)), "{head} {headers}");
        assert!(body["title"].is_string() && body["detail"].is_string(), "{body}");
    }
    // RFC 6750: a challenge has a parameter, and an error code only if a token was sent.
    for (headers, challenge) in [
        ("", "www-authenticate: Bearer realm=\"rc-node\"\r\n"),
        ("authorization: Bearer x\r\n", "www-authenticate: Bearer realm=\"rc-node\", error=\"invalid_token\"\r\n"),
    ] {
        let request = format!("GET /v1/peers HTTP/1.1\r\nconnection: close\r\nhost: localhost\r\n{headers}\r\n");
        let answer = port.raw(request.as_bytes()).await;
        assert!(answer.contains(challenge), "{answer}");
    }
    assert_eq!(port.served.fake.count(), 0);
    let same = format!("host: localhost:1\r\norigin: http://localhost:1\r\n{bearer}");
    assert_eq!(port.http("POST /tasks", &same, task).await.0, 200);
}

#[tokio::test]
async fn the_older_api_is_unchanged() {
    let port = open().await;
    let body = r#"{"task_type":"echo","payload":{"a":1},"priority":"high","requirements":{"min_memory_gb":0.5}}"#;
    let (status, submitted) = port.authorized("POST /tasks", body).await;
    assert_eq!((status, &submitted["status"]), (200, &Value::from("submitted")));
    let id = submitted["task_id"].as_str().expect("an id");
    let (_, shown) = port.authorized(&format!("GET /tasks/{id}"), "").await;
    assert_eq!(shown, serde_json::json!({ "task_id": id, "status": "completed", "result": { "a": 1 } }));
    let (_, submitted) = port.authorized("POST /tasks", r#"{"task_type":"sleep","payload":{"duration":9}}"#).await;
    let id = submitted["task_id"].as_str().expect("an id");
    let (_, cancelled) = port.authorized(&format!("DELETE /tasks/{id}"), "").await;
    assert_eq!(cancelled, serde_json::json!({ "task_id": id, "cancelled": true }));
}

#[tokio::test]
async fn invalid_requests_are_answered_and_the_node_keeps_working() {
    let port = open().await;
    for (body, expected, word) in [
        ("", (400, "invalid_request"), "is empty"),
        ("not json", (400, "invalid_request"), "is not JSON"),
        (r#"{"task_type":"echo","paylod":1}"#, (400, "invalid_request"), "unknown field `paylod`"),
        (r#"{"task_type":["echo"]}"#, (400, "invalid_request"), "`task_type`"),
        (r#"{"task_type":"echo","requirements":{"timeout_seconds":-5}}"#, (400, "invalid_request"), "timeout_seconds"),
        (r#"{"task_type":"echo","requirements":{"min_memory_gb":1e18}}"#, (400, "invalid_request"), "min_memory_gb"),
        ("{\"task_type\":\"echo\u{0}\"}", (400, "invalid_request"), "NUL character"),
    ] {
        let (status, problem) = port.authorized("POST /v1/tasks", body).await;
        assert_eq!((status, problem["code"].as_str()), (expected.0, Some(expected.1)), "{body}");
        assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains(word)), "{body}: {problem}");
    }
    for query in ["?disks=0", "?disks=x", "?disk=1"] {
        let (status, problem) = port.authorized(&format!("POST /v1/tasks{query}"), r#"{"task_type":"echo"}"#).await;
        assert_eq!((status, problem["code"].as_str()), (400, Some("invalid_request")), "{query}");
    }
    let (status, _) = port.authorized("GET /v1/tasks?status=done", "").await;
    assert_eq!(status, 400);
    assert_eq!(port.served.fake.count(), 0);
    port.lives().await;
}

#[tokio::test]
async fn a_hundred_megabytes_are_refused_in_words() {
    let port = open().await;
    let body = format!(r#"{{"task_type":"echo","payload":"{}"}}"#, "x".repeat(100_000_000));
    let (status, problem) = port.authorized("POST /v1/tasks", &body).await;
    assert_eq!((status, problem["code"].as_str()), (413, Some("payload_too_large")), "{problem}");
    port.lives().await;
}

#[tokio::test]
async fn garbage_gets_a_clear_answer() {
    let port = open().await;
    for garbage in
        [&b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc"[..], b"SSH-2.0-OpenSSH_9.9\r\n", b"\r\n\r\n", &[0xff; 5_000]]
    {
        let answer = port.raw(garbage).await;
        assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("this port expects HTTP"), "{answer:?}");
    }
    for (garbage, status) in [
        (b"GET / HTTP/1.1\r\nhost localhost\r\n\r\n".to_vec(), "400"),
        (b"GET / HTTP/9.9\r\n\r\n".to_vec(), "400"),
        ([b"GET /".to_vec(), vec![b'a'; 100_000], b" HTTP/1.1\r\n\r\n".to_vec()].concat(), "4"),
        ([b"GET / HTTP/1.1\r\n".to_vec(), b"a: b\r\n".repeat(200), b"\r\n".to_vec()].concat(), "431"),
    ] {
        let answer = port.raw(&garbage).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer:?}");
    }
    port.lives().await;
}

#[tokio::test]
async fn a_request_inside_of_another_is_not_obeyed() {
    let port = open().await;
    let inner = "POST /tasks HTTP/1.1\r\nhost: localhost\r\ncontent-length: 20\r\n\r\n{\"task_type\":\"echo\"}";
    for framing in [
        "content-length: 6\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        "content-length: 0\r\ncontent-length: 99\r\n\r\n",
        "content-length: 0\r\n content-length: 99\r\n\r\n",
        "content-length: +0\r\n\r\n",
        "content-length: 0x0\r\n\r\n",
        "content-length: 18446744073709551616\r\n\r\n",
        "transfer-encoding: xchunked\r\n\r\n0\r\n\r\n",
        "transfer-encoding: chunked, identity\r\n\r\n0\r\n\r\n",
        "transfer-encoding: chunked\r\n\r\nfffffffffffffffff\r\n",
        "transfer-encoding: chunked\r\n\r\n-1\r\n",
        "transfer-encoding:\u{b}chunked\r\n\r\n0\r\n\r\n",
    ] {
        let request = format!("POST /tasks HTTP/1.1\r\nhost: localhost\r\n{framing}{inner}");
        let stream = TcpStream::connect(port.server.address()).await.expect("connects");
        let (mut read, mut write) = stream.into_split();
        write.write_all(request.as_bytes()).await.expect("sent");
        write.shutdown().await.expect("done");
        let mut answer = Vec::new();
        let talk = tokio::time::timeout(PATIENCE, read.read_to_end(&mut answer));
        let _ = talk.await.expect("an end");
        let answer = String::from_utf8_lossy(&answer);
        assert!(!answer.contains("HTTP/1.1 2"), "{framing}: {answer}");
    }
    assert_eq!(port.served.fake.count(), 0, "nothing was accepted");
    port.lives().await;
}

#[tokio::test]
async fn ids_and_hashes_that_are_paths_find_nothing() {
    let port = open().await;
    let long = "a".repeat(20_000);
    for id in [
        "..%2f..%2fcluster",
        "%2e%2e",
        "../../cluster",
        "%00",
        "*",
        "%25",
        "..;/cluster",
        "0%0d%0aX:%20y",
        "\\..\\x",
        &long,
    ] {
        for head in ["GET /v1/tasks/", "DELETE /v1/tasks/", "GET /v1/blobs/", "GET /tasks/"] {
            let (status, body) = port.authorized(&format!("{head}{id}"), "").await;
            assert!((400..=414).contains(&status), "{head}{id}: {status} {body}");
        }
    }
    // A path that is not UTF-8 is refused with a message, too.
    for path in ["/v1/tasks/%ff", "/v1/blobs/0b%b0", "/v1/peers/%c3%28/drain", "/%ff"] {
        let (status, body) = port.authorized(&format!("GET {path}"), "").await;
        assert_eq!((status, &body["code"]), (400, &Value::from("invalid_request")), "{path}: {body}");
    }
    port.lives().await;
}

#[tokio::test]
async fn bodies_that_are_deep_are_refused_or_not_looked_into() {
    let port = open().await;
    let deep = format!("{}{}", "[".repeat(200_000), "]".repeat(200_000));
    for body in [
        deep.clone(),
        format!(r#"{{"task_type":{deep}}}"#),
        format!(r#"{{"task_type":"echo","requirements":{deep}}}"#),
        format!(r#"{{"task_type":"echo","metadata":{deep}}}"#),
        format!(r#"{{"task_type":"echo","unknown":{deep}}}"#),
        "[".repeat(1_000_000),
        r#"{"task_type":"echo","#.repeat(50_000),
    ] {
        let (status, problem) = port.authorized("POST /v1/tasks", &body).await;
        assert_eq!((status, problem["code"].as_str()), (400, Some("invalid_request")), "{:.60}", body);
    }
    assert_eq!(port.served.fake.count(), 0);
    // Only the handler reads the payload, and it reports that it is too deep.
    let (status, _) = port.authorized("POST /v1/tasks", &format!(r#"{{"task_type":"echo","payload":{deep}}}"#)).await;
    assert!(status == 202 || status == 400, "{status}");
    port.lives().await;
}

#[tokio::test]
async fn unfinished_requests_do_not_block_others() {
    let port = open().await;
    let mut visitors = Vec::new();
    // More than the allowed number of connections.
    for n in 0..600_usize {
        let mut stream = TcpStream::connect(port.server.address()).await.expect("connects");
        let begun = [
            &b""[..],
            b"G",
            b"POST /tasks HTTP/1.1\r\n",
            b"POST /tasks HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n{",
        ][n % 4];
        // The node may already have closed the oldest ones.
        let _ = stream.write_all(begun).await;
        visitors.push(stream);
    }
    // The node closes silent connections after 30 s. The answer must not have to wait for that.
    tokio::time::timeout(Duration::from_secs(25), port.lives()).await.expect("an answer");
    assert_eq!(port.authorized("POST /tasks", r#"{"task_type":"echo"}"#).await.0, 200);
}

#[test]
fn a_token_that_others_can_read_is_not_used() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().expect("a directory");
    ApiToken::load_or_create(dir.path()).expect("made");
    let path = dir.path().join(TOKEN_FILE);
    assert_eq!(fs::metadata(&path).expect("there").permissions().mode() & 0o777, 0o600);
    let text = fs::read_to_string(&path).expect("text");
    let again = ApiToken::load_or_create(dir.path()).expect("read");
    assert!(again.matches(text.trim()) && !again.matches("x"));
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("changed");
    assert!(ApiToken::load_or_create(dir.path()).is_err());
}
