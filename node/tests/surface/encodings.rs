//! Text files as Windows and older programs save them, read by the command line and in HTTP bodies: the same result as
//! for the clean file, or a message that names the encoding and the line.

use crate::fake::{ServedFakeNode, serve};
use hyper::Method;
use insta::assert_snapshot;
use rc_node_client::client::{ApiClient, ClientError};
use serde_json::Value;
use std::path::PathBuf;

fn utf16(text: &str) -> Vec<u8> {
    std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
}

/// The text as different programs save it.
fn saved(text: &str) -> [Vec<u8>; 4] {
    let crlf = text.replace('\n', "\r\n");
    [text.as_bytes().to_vec(), crlf.clone().into_bytes(), format!("\u{feff}{crlf}").into_bytes(), utf16(&crlf)]
}

fn write(served: &ServedFakeNode, name: &str, bytes: &[u8]) -> String {
    let path: PathBuf = served.dir.path().join(name);
    std::fs::write(&path, bytes).expect("a file");
    path.to_str().expect("UTF-8").to_owned()
}

#[tokio::test]
async fn every_kind_of_file_is_read_however_it_was_saved() {
    let served = serve().await;
    let task = "{\n\t\"task_type\": \"echo\",\n\n\t\"payload\": \"Größe\"\n}\n";
    let flow = "tasks:\n  a:\n    task_type: echo\n    payload: \"Größe\"\n\n";
    let toml = "[tasks.a]\ntask_type = \"echo\"\n\npayload = \"Größe\"\n";
    for (name, text, args) in [
        ("task.json", task, &["submit", "--file", "FILE"][..]),
        ("payload.json", "\n\"Größe\"\n", &["submit", "echo", "--payload", "@FILE"]),
        ("batch.json", task, &["batch", "submit", "FILE"]),
        ("flow.yaml", flow, &["flow", "run", "FILE"]),
        ("flow.toml", toml, &["flow", "run", "FILE"]),
    ] {
        for bytes in saved(text) {
            let path = write(&served, name, &bytes);
            let args: Vec<_> = args.iter().map(|arg| arg.replace("FILE", &path)).collect();
            let said = served.say(&args.iter().map(String::as_str).collect::<Vec<_>>()).await;
            assert_eq!(said.code, 0, "{name} {bytes:?}: {}", said.err);
            let shown = served.say(&["show", "last", "-o", "json"]).await.json();
            assert_eq!(shown["payload"], "Größe", "{name} {bytes:?}");
        }
    }
    for bytes in saved("film one.mkv\n\nGröße.mkv\n") {
        let path = write(&served, "list.txt", &bytes);
        let said = served.say(&["batch", "submit", &path, "--each-line", "-o", "json", "--", "echo", "{}"]).await;
        assert_eq!(said.json()["total"], 2, "{bytes:?}: {}", said.err);
        let shown = served.say(&["show", "last", "-o", "json"]).await.json();
        assert_eq!(shown["payload"]["argv"], serde_json::json!(["echo", "Größe.mkv"]), "{bytes:?}");
    }
}

#[tokio::test]
async fn another_encoding_is_named_with_its_line() {
    let served = serve().await;
    let latin1 = write(&served, "list.txt", b"one\r\nGr\xf6\xdfe\r\n");
    let unmarked = write(&served, "unmarked.txt", &utf16("one\r\ntwo\r\n")[2..]);
    let submit = async |path: &str| served.say(&["batch", "submit", path, "--each-line", "--", "echo"]).await;
    assert_snapshot!(submit(&latin1).await, @"
    exit code 2
    --- stderr
    error: cannot read [TMP]/list.txt
      why: line 2 is not UTF-8 text: it has the byte 0xF6, perhaps of Windows-1252 or Latin-1
      try: save it as UTF-8, e.g. with an editor or `iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW`
    ");
    assert_snapshot!(submit(&unmarked).await, @"
    exit code 2
    --- stderr
    error: cannot read [TMP]/unmarked.txt
      why: line 1 has a NUL character, as in UTF-16 without a byte-order mark
      try: save it as UTF-8, e.g. with an editor or `iconv -f UTF-16LE -t UTF-8 OLD > NEW`
    ");
}

#[tokio::test]
async fn bodies_of_requests_are_read_in_the_same_way() {
    let served = serve().await;
    let mut client = ApiClient::new(&served.dir.path().join("node.sock"));
    let mut post = async |path: &str, body: Vec<u8>| client.request(Method::POST, path, Some(body)).await;
    for (path, text) in [
        ("/v1/tasks", r#"{"task_type": "echo"}"#),
        ("/v1/tasks", r#"[{"task_type": "echo"}]"#),
        ("/v1/batches", r#"{"tasks": [{"task_type": "echo"}]}"#),
        ("/v1/flows", r#"{"tasks": {"a": {"task_type": "echo"}}}"#),
    ] {
        for bytes in saved(text) {
            let answer = post(path, bytes).await.expect(path);
            assert!(answer.json::<Value>().is_ok());
        }
    }
    match post("/v1/tasks", b"{\"task_type\":\n\"\xe9\"}".to_vec()).await {
        Err(ClientError::Problem(problem)) => {
            assert_eq!((problem.status, &*problem.code), (400, "invalid_request"));
            assert!(problem.detail.contains("line 2 is not UTF-8"), "{}", problem.detail);
        }
        other => panic!("{other:?}"),
    }
}
