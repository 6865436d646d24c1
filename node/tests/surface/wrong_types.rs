//! Values of the wrong type in every field of requests, flows and the configuration file: no message speaks of Rust.

use crate::fake::serve;
use hyper::Method;
use insta::assert_snapshot;
use rc_node_client::client::{ApiClient, ClientError};
use serde_json::{Value, json};

const API: &str = include_str!("../../daemon/server/src/openapi.json");

fn wrong_values() -> Vec<Value> {
    vec![json!("x"), json!(-1), json!(1.5), json!(1_u64 << 40), json!(true), json!([[1]]), json!({"x": {}})]
}

fn assert_plain(message: &str, input: &str) {
    let phrases = ["invalid type", "invalid length", "invalid digit", "floating point", "target type", "key must be"];
    let words = "f64 u8 u16 u32 u64 i64 usize struct enum variant sequence map literal deserialize".split(' ');
    let has_word = |word: &str| message.split(|c: char| !c.is_alphanumeric()).any(|said| said == word);
    let found =
        words.into_iter().find(|word| has_word(word)).or(phrases.into_iter().find(|part| message.contains(part)));
    assert_eq!(found, None, "{input}: {message}");
}

/// Bodies of this schema, each with one wrong value in one place.
fn bodies(api: &Value, schema: &Value) -> Vec<Value> {
    if let Some(name) = schema["$ref"].as_str() {
        return bodies(api, api.pointer(&name[1..]).expect(name));
    }
    let mut all = wrong_values();
    all.extend(schema["anyOf"].as_array().into_iter().flatten().flat_map(|form| bodies(api, form)));
    if schema["items"].is_object() {
        all.extend(bodies(api, &schema["items"]).into_iter().map(|item| json!([item])));
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        all.extend(bodies(api, field).into_iter().map(|value| json!({ name: value })));
    }
    all
}

#[tokio::test]
async fn in_bodies_and_queries() {
    let (served, api) = (serve().await, serde_json::from_str::<Value>(API).expect("JSON"));
    let mut client = ApiClient::new(&served.dir.path().join("node.sock"));
    let mut requests = Vec::new();
    for (path, route) in api["paths"].as_object().expect("routes") {
        let path = path.replace("{order}", "pause").replace("{device}", "attic").replace("{id}", "last");
        let schema = &route["post"]["requestBody"]["content"]["application/json"]["schema"];
        if schema.is_object() {
            requests.extend(bodies(&api, schema).into_iter().map(|body| (Method::POST, path.clone(), Some(body))));
        }
        for (method, operation) in [(Method::GET, &route["get"]), (Method::POST, &route["post"])] {
            let fields = operation["parameters"].as_array().into_iter().flatten();
            for field in fields.filter(|field| field["in"] == "query" && field["schema"]["type"] != "string") {
                let name = field["name"].as_str().expect("a name");
                let wrong = ["x", "", "99999999999999999999x"];
                requests.extend(wrong.map(|value| (method.clone(), format!("{path}?{name}={value}"), None)));
            }
        }
    }
    for mut task in bodies(&api, &api["components"]["schemas"]["TaskRequest"]) {
        if let Some(fields) = task.as_object_mut() {
            fields.entry("task_type").or_insert("echo".into());
        }
        requests.push((Method::POST, "/v1/flows".to_owned(), Some(json!({"tasks": {"a": task}}))));
    }
    for value in wrong_values() {
        let command = json!({"task_type": "command", "payload": {"argv": ["true"], "in": [value]}});
        requests.push((Method::POST, "/v1/tasks".to_owned(), Some(command)));
    }
    let mut named = 0;
    for (method, path, body) in requests {
        let sent = body.map(|body| body.to_string());
        match client.request(method, &path, sent.clone().map(String::into_bytes)).await {
            Err(ClientError::Problem(problem)) => {
                assert_plain(&problem.detail, &format!("{path} {sent:?}"));
                named += usize::from(problem.detail.contains("must be"));
            }
            other => assert!(other.is_ok(), "{path} {sent:?}: {other:?}"),
        }
    }
    assert!(named > 1_000, "only {named} refusals name a type");
}

#[test]
fn in_the_configuration_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("config.toml");
    let refusal = |text: &str| {
        std::fs::write(&path, text).expect("a file");
        rc_node_config::read_file(&path, true).err().map(|error| error.to_string())
    };
    let listed = refusal("something = 1").expect("an unknown key");
    let keys: Vec<_> = listed.split('`').skip(3).step_by(2).collect();
    assert!(keys.contains(&"retention"), "{listed}");
    for key in keys.into_iter().chain(["handlers.x", "handlers.x.command", "policy.windows", "policy.temp.max"]) {
        for value in ["'x'", "-1", "1.5", "99999999999", "true", "[[1]]", "{x = {}}", "2027-03-04", "22:00:00"] {
            let text = format!("{key} = {value}");
            assert_plain(&refusal(&text).unwrap_or_default(), &text);
        }
    }
}

#[tokio::test]
async fn fields_are_not_filled_from_a_list_and_quantities_may_be_text() {
    let served = serve().await;
    let path = served.dir.path().join("task.json");
    let submit = async |text: &str| {
        std::fs::write(&path, text).expect("a file");
        served.say(&["submit", "--file", path.to_str().expect("UTF-8")]).await
    };
    let said = submit(r#"{"task_type": "echo",}"#).await;
    assert_snapshot!(said, @r#"
    exit code 2
    --- stderr
    error: the file is not JSON: a trailing comma before the closing bracket is not allowed at line 1 column 22
      try: write e.g. {"task_type": "echo", "payload": {"message": "hi"}}
    "#);
    let mut client = ApiClient::new(&served.dir.path().join("node.sock"));
    let listed = br#"{"task_type": "echo", "retry": ["often"]}"#.to_vec();
    let refused = client.request(Method::POST, "/v1/tasks", Some(listed)).await.expect_err("a list");
    assert!(format!("{refused:?}").contains("`retry` must be an object, not a list"), "{refused:?}");
    let needs = r#"{"timeout_seconds": "1h30m", "min_memory_gb": "512MiB", "exclusive": "ON"}"#;
    let said =
        submit(&format!(r#"{{"task_type": "sleep", "payload": {{"duration": "2m"}}, "requirements": {needs}}}"#)).await;
    assert_eq!(said.code, 0, "{}", said.err);
    let shown = served.say(&["show", "last", "-o", "json"]).await.json();
    assert_eq!(shown["requirements"], json!({"timeout_seconds": 5400.0, "min_memory_gb": 0.5, "exclusive": true}));
    assert_eq!(shown["payload"], json!({"duration": 120}));
}
