//! The web page over raw HTTP: who gets in, and what a signed-in browser may do.

use crate::fake::{PATIENCE, ServedFakeNode, serve};
use rc_node_client::client::ApiClient;
use rc_node_config::PageReach;
use rc_node_pages::BuiltInManual;
use rc_node_server::{ApiToken, HttpServer, serve_http, tcp_frontend};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

struct Page {
    served: ServedFakeNode,
    server: HttpServer,
}

async fn open(reach: PageReach) -> Page {
    let served = serve().await;
    let token = ApiToken::load_or_create(served.dir.path()).expect("a token");
    let address = "127.0.0.1:0".parse().expect("an address");
    let server = serve_http(address, tcp_frontend(served.app.clone(), token, &BuiltInManual), served.stopped.clone())
        .await
        .expect("a port");
    served.app.open_page(reach, server.address(), false, served.dir.path());
    Page { served, server }
}

impl Page {
    /// The status and the whole answer.
    async fn ask(&self, head: &str, headers: &str, body: &str) -> (u16, String) {
        let host = self.server.address();
        let length = body.len();
        let request = format!(
            "{head} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}"
        );
        let mut stream = TcpStream::connect(host).await.expect("connects");
        let mut answer = String::new();
        let talk = async {
            stream.write_all(request.as_bytes()).await.expect("writes");
            stream.read_to_string(&mut answer).await.expect("reads");
        };
        tokio::time::timeout(PATIENCE, talk).await.expect("an end");
        (answer[9..12].parse().expect("a status"), answer)
    }

    /// A code, as `rc-node open` gets it over the socket.
    async fn code(&self, wanted: Value) -> String {
        let mut client = ApiClient::new(&self.served.dir.path().join("node.sock"));
        let answer = client.request(hyper::Method::POST, "/v1/page/codes", Some(wanted.to_string().into_bytes())).await;
        let answer: Value = answer.expect("a code").json().expect("JSON");
        let url = answer["url"].as_str().expect("an address");
        url.split_once('#').expect("a code in the address").1.to_owned()
    }

    /// Signs in and returns the header with the cookie.
    async fn sign_in(&self, wanted: Value) -> String {
        let body = json!({ "code": self.code(wanted).await }).to_string();
        let (status, answer) = self.ask("POST /v1/session", "", &body).await;
        assert_eq!(status, 200, "{answer}");
        let cookie = answer.lines().find_map(|line| line.strip_prefix("set-cookie: ")).expect("a cookie");
        assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"), "{cookie}");
        format!("cookie: other=1; {}\r\n", cookie.split(';').next().expect("a value"))
    }
}

#[tokio::test]
async fn a_cookie_opens_the_api_to_its_own_page_only() {
    let page = open(PageReach::Device).await;
    let cookie = page.sign_in(json!({})).await;
    let host = page.server.address();
    for (headers, expected) in [
        (cookie.clone(), 200),
        (format!("{cookie}sec-fetch-site: same-origin\r\n"), 200),
        (format!("{cookie}sec-fetch-site: same-site\r\n"), 403),
        (cookie.replace('=', "=A"), 401),
        (String::new(), 401),
    ] {
        let (status, answer) = page.ask("GET /v1/peers", &headers, "").await;
        assert_eq!(status, expected, "{headers}: {answer}");
    }
    let task = r#"{"task_type": "echo"}"#;
    for (origin, expected) in [(format!("http://{host}"), 202), ("http://127.0.0.1:1".to_owned(), 403)] {
        let (status, answer) = page.ask("POST /v1/tasks", &format!("{cookie}origin: {origin}\r\n"), task).await;
        assert_eq!(status, expected, "{origin}: {answer}");
    }
}

#[tokio::test]
async fn a_browser_that_may_look_changes_nothing() {
    let page = open(PageReach::Device).await;
    let cookie = page.sign_in(json!({ "read_only": true })).await;
    let task = r#"{"task_type": "echo"}"#;
    assert_eq!(page.ask("POST /v1/plan", &cookie, task).await.0, 200, "a question changes nothing");
    let (status, answer) = page.ask("POST /v1/tasks", &cookie, task).await;
    assert!(status == 403 && answer.contains("read_only"), "{answer}");
    assert_eq!(page.ask("DELETE /v1/sessions/all", &cookie, "").await.0, 403);

    let owner = page.sign_in(json!({})).await;
    assert_eq!(page.ask("DELETE /v1/sessions/all", &owner, "").await.0, 200);
    assert_eq!(page.ask("GET /v1/peers", &cookie, "").await.0, 401, "signed out");
}

#[tokio::test]
async fn invitations_need_the_key_that_only_the_page_has() {
    let page = open(PageReach::Device).await;
    let body = json!({ "code": page.code(json!({})).await }).to_string();
    let (_, answer) = page.ask("POST /v1/session", "", &body).await;
    let header = |name| answer.lines().find_map(|line| line.strip_prefix(name)).expect("a header");
    let cookie = format!("cookie: {}\r\n", header("set-cookie: ").split(';').next().expect("a value"));
    let key = format!("rc-invite-key: {}\r\n", header("rc-invite-key: "));
    let token = std::fs::read_to_string(page.served.dir.path().join("http-token")).expect("a token");
    let (other, looking) = (page.sign_in(json!({})).await, page.sign_in(json!({ "read_only": true })).await);
    for (headers, expected) in [
        // The imitation of a node has no invitations, and says so to those who get that far.
        (format!("{cookie}{key}"), "this node invites nobody"),
        (cookie.clone(), "may not add devices"),
        (format!("{other}{key}"), "may not add devices"),
        (format!("{looking}{key}"), " 403 "),
        (format!("{cookie}{key}sec-fetch-site: same-site\r\n"), "another web page"),
        (format!("authorization: Bearer {}\r\n{key}", token.trim()), "/v1/invitations\""),
        (key.clone(), " 401 "),
    ] {
        for method in ["GET", "POST", "DELETE"] {
            let (_, answer) = page.ask(&format!("{method} /v1/invitations"), &headers, "").await;
            assert!(answer.contains(expected), "{method} {headers}: {answer}");
        }
    }
}

#[tokio::test]
async fn the_manual_is_markdown_unless_only_html_is_accepted() {
    let page = open(PageReach::Device).await;
    for (headers, kind, start) in [
        ("", "text/markdown", "# Tasks"),
        ("accept: text/html,*/*;q=0.8\r\n", "text/markdown", "# Tasks"),
        ("accept: text/html\r\n", "text/html", "<h1 id=\"tasks"),
    ] {
        let (_, answer) = page.ask("GET /v1/manual/tasks", headers, "").await;
        let (head, body) = answer.split_once("\r\n\r\n").expect("a body");
        assert!(head.contains(&format!("content-type: {kind}")) && body.starts_with(start), "{headers}: {head}");
    }
}

#[tokio::test]
async fn files_come_with_a_strict_policy_and_once() {
    let page = open(PageReach::Device).await;
    let (status, answer) = page.ask("GET /", "", "").await;
    assert!(
        status == 200 && answer.contains("content-security-policy: default-src 'none'; script-src 'self'"),
        "{answer}"
    );
    let version = answer.lines().find_map(|line| line.strip_prefix("etag: ")).expect("a version");
    assert_eq!(page.ask("GET /page/app.js", &format!("if-none-match: {version}\r\n"), "").await.0, 304);
    assert_eq!(page.ask("GET /page/nothing.js", "", "").await.0, 404);
}

#[tokio::test]
async fn an_owner_can_close_the_page() {
    let page = open(PageReach::Off).await;
    assert_eq!(page.ask("GET /", "", "").await.0, 404);
    let refused = ApiClient::new(&page.served.dir.path().join("node.sock"))
        .request(hyper::Method::POST, "/v1/page/codes", None)
        .await;
    assert!(refused.expect_err("no page").to_string().contains("serves no page"));
}
