//! Makes the OpenAPI description of the API from the routes and their types, and adds what the types do not say. Only
//! tests have this module: the server sends the file that it writes.

mod portable;

use crate::endpoint::RouteClass;
use crate::problem::{ApiProblem, ErrorCode, LATER_CODES};
use crate::routes::{self, UnreportedTask};
use portable::{hide_unknown_media, media, name_cycles, plain};
use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};
use std::fs;

/// The schema of a type. Types that it uses become definitions.
pub(crate) type SchemaFn = fn(&mut SchemaGenerator) -> Schema;

pub(crate) fn shape<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

/// A route with the schemas of its types.
pub(crate) struct RouteDescription {
    pub(crate) about: &'static str,
    pub(crate) class: RouteClass,
    pub(crate) method: String,
    pub(crate) path: &'static str,
    pub(crate) query: Option<SchemaFn>,
    pub(crate) body: Option<SchemaFn>,
    pub(crate) answer: SchemaFn,
}

/// A flow, as in a flow file.
// `FlowDefinition` reads it by hand, because it keeps the places of what it reads.
#[derive(JsonSchema)]
#[schemars(deny_unknown_fields)]
#[expect(dead_code, reason = "only describes the fields")]
pub(crate) struct FlowRequest {
    #[schemars(length(min = 1, max = crate::task::request::WORD_BYTES_MAX))]
    name: Option<String>,
    #[schemars(length(max = crate::task::request::head::DESCRIPTION_BYTES_MAX))]
    description: Option<String>,
    /// The variables and their values; `null` if `set` must give one.
    variables: Option<Map<String, Value>>,
    /// Fields of all tasks that do not say otherwise.
    defaults: Option<Map<String, Value>>,
    tasks: FlowTasks,
    /// Names for several tasks together.
    groups: Option<Map<String, Value>>,
    /// Tasks that run one after the other.
    chains: Option<Value>,
    /// Other values for variables.
    set: Option<Map<String, Value>>,
    /// The entries of the local files that tasks name in `in` and `data`, by these names.
    files: Option<Map<String, Value>>,
}

#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only describes the forms")]
enum FlowTasks {
    /// By name. The fields are those of a task, and `each`.
    Named(Map<String, Value>),
    /// In a list, each with its `name`.
    Listed(Vec<Map<String, Value>>),
}

/// A number of seconds, or a text such as `30m`.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only describes the forms")]
pub(crate) enum DurationRequest {
    Seconds(f64),
    Text(String),
}

const ABOUT: &str = "Any node answers for the whole cluster. An unknown value is `null`, and in a request `null` means that \
                     a field is not set. Newer versions may add fields to answers. A `maxLength` counts bytes of \
                     UTF-8, except for the names of devices and schedules.";

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";
const LINES: &[&str] = &["application/jsonl", "text/event-stream"];

/// The status of a success, and the kinds of its answer.
fn success(method: &str, path: &str) -> (&'static str, &'static [&'static str]) {
    match (method, path) {
        ("post", "/v1/tasks" | "/v1/batches" | "/v1/flows" | "/v1/schedules/{name}/run" | "/v1/shutdown") => {
            ("202", &[JSON])
        }
        ("post", "/v1/templates/{name}/run" | "/v1/file-jobs") => ("202", &[JSON]),
        ("post" | "put", "/v1/blobs" | "/v1/directories" | "/v1/schedules") => ("201", &[JSON]),
        ("delete", "/v1/blobs/{hash}") => ("204", &[]),
        ("get", "/v1/blobs/{hash}") => ("200", &[BYTES]),
        (_, "/v1/tasks/{id}/workdir/file" | "/v1/tasks/{id}/terminal") => ("200", &[BYTES]),
        (_, "/v1/tasks/{id}/workdir/archive") => ("200", &["application/x-tar"]),
        (_, "/v1/wait") => ("200", &LINES[..1]),
        (_, "/v1/events" | "/v1/tasks/{id}/logs") => ("200", LINES),
        (_, "/" | "/docs") => ("200", &["text/html"]),
        (_, "/page/{file}") => ("200", &["text/html", "text/css", "text/javascript", "image/svg+xml"]),
        (_, "/v1/manual/{topic}") => ("200", &["text/markdown", "text/html"]),
        (_, "/metrics" | "/v1/bridge" | "/v1/handlers") => ("200", &["text/plain"]),
        _ => ("200", &[JSON]),
    }
}

/// A part of a path.
fn part(name: &str, path: &str) -> Value {
    let (about, example) = match name {
        "id" if path.starts_with("/tasks") => ("a whole id", ""),
        "id" if path.contains("/sessions/") => ("an id, or `all`", ""),
        "id" => ("a whole id, its first characters if they are unique, a name, an idempotency key, or `last`", "last"),
        "device" => ("a name, an id, or its first characters if they are unique", ""),
        "order" => ("`pause`, `resume`, `drain` or `undrain`", "resume"),
        "hash" => ("the hash of a blob", ""),
        "name" if path.contains("/templates/") => ("the name of a template", ""),
        "name" => ("the name of a schedule", ""),
        "file" => ("the name of a file", "app.js"),
        "topic" => ("the name of a page", "tasks"),
        other => panic!("say what {{{other}}} is"),
    };

    let mut part =
        json!({"name": name, "in": "path", "required": true, "description": about, "schema": {"type": "string"}});
    if !example.is_empty() {
        part["example"] = example.into();
    }
    part
}

/// Headers that a request may have.
fn headers(method: &str, path: &str) -> Vec<Value> {
    let submits = method == "post"
        && matches!(path, "/v1/tasks" | "/v1/batches" | "/v1/flows" | "/v1/templates/{name}/run" | "/v1/file-jobs");
    let all = [
        ("Idempotency-Key", "the same key returns what the first request submitted", submits),
        ("traceparent", "the trace that the tasks belong to", submits),
        ("Prefer", "`follow`: commands wait for a client that follows their output", submits),
        ("Last-Event-ID", "continue after this event", success(method, path).1 == LINES),
        ("Range", "a part of the bytes, as `bytes=0-99`", (method, path) == ("get", "/v1/blobs/{hash}")),
    ];
    let used = all.into_iter().filter(|(.., is_used)| *is_used);
    used.map(
        |(name, about, _)| json!({"name": name, "in": "header", "description": about, "schema": {"type": "string"}}),
    )
    .collect()
}

/// The fields of a query. A field that is not set is left out, so `null` is no value.
fn query(schema: &Schema) -> Vec<Value> {
    let fields = schema.get("properties").and_then(Value::as_object).cloned().unwrap_or_default();
    let field = |(name, mut schema): (String, Value)| {
        if let Some(one) = schema.get("anyOf").and_then(|any| any.get(0)).cloned() {
            schema = one;
        }
        if let Some(one) = schema["type"].get(0).cloned() {
            schema["type"] = one;
        }
        let about = schema.as_object_mut().and_then(|schema| schema.remove("description"));
        let mut field = json!({"name": name, "in": "query", "schema": plain(schema)});
        about.into_iter().for_each(|about| field["description"] = about);
        field
    };
    fields.into_iter().map(field).collect()
}

fn operation(
    row: &RouteDescription,
    queries: &mut SchemaGenerator,
    requests: &mut SchemaGenerator,
    answers: &mut SchemaGenerator,
) -> Value {
    let method = row.method.as_str();
    let path = row.path;
    let mut parameters: Vec<_> = path.split(['{', '}']).skip(1).step_by(2).map(|name| part(name, path)).collect();
    parameters.extend(row.query.iter().flat_map(|shape| query(&shape(queries))));
    // These routes share the query of single tasks, and refuse this part of it.
    let submits_many = matches!(path, "/v1/batches" | "/v1/flows" | "/v1/templates/{name}/run");
    parameters.retain(|field| field["name"] != "wait" || !submits_many);
    parameters.extend(headers(method, path));

    let (status, kinds) = success(method, path);
    let answer = (row.answer)(answers).to_value();
    let content: Map<_, _> = kinds.iter().map(|kind| ((*kind).to_owned(), media(kind, answer.clone()))).collect();
    let words = path.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut operation = json!({
        "operationId": std::iter::once(method).chain(words).collect::<Vec<_>>().join("_"),
        "summary": row.about.trim().trim_end_matches('.'),
        "tags": [path.trim_start_matches("/v1").split('/').nth(1).filter(|part| !part.is_empty()).unwrap_or("page")],
        "parameters": parameters,
        "responses": {
            status: {"description": "Done", "content": content},
            "default": {"$ref": "#/components/responses/Problem"},
        },
    });

    if let Some(body) = row.body {
        let schema = body(requests);
        let kind = if schema == shape::<Vec<u8>>(requests) { BYTES } else { JSON };
        let is_optional =
            path.ends_with("/pause") || matches!(path, "/v1/peers/{device}/{order}" | "/v1/page/codes" | "/v1/blobs");
        operation["requestBody"] = json!({"required": !is_optional, "content": {kind: media(kind, schema.to_value())}});
    }
    operation
}

/// One thing or, for a list, a list of them.
fn or_list(schema: &mut Value) {
    let one = schema.take();
    *schema = json!({"anyOf": [one, {"type": "array", "items": one}]});
}

/// In a request, `null` means that a field is not set.
fn accept_null(schema: &mut Value) {
    let required = schema.get("required").cloned().unwrap_or_default();
    let is_required = |name: &String| required.as_array().is_some_and(|all| all.iter().any(|field| field == name));
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, field) in fields.filter(|(name, _)| !is_required(name)) {
        let Some(field) = field.as_object_mut() else { continue };
        if let Some(Value::String(one)) = field.get("type").cloned() {
            field.insert("type".to_owned(), json!([one, "null"]));
        }
        if let Some(to) = field.remove("$ref") {
            field.insert("anyOf".to_owned(), json!([{"$ref": to}, {"type": "null"}]));
        }
    }
}

fn document() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut queries = settings.clone().with(|settings| settings.inline_subschemas = true).into_generator();
    let mut requests = settings.clone().for_deserialize().into_generator();
    let mut answers = settings.for_serialize().into_generator();
    let mut paths = json!({});
    for row in routes::all() {
        let mut operation = operation(&row, &mut queries, &mut requests, &mut answers);
        operation["security"] = match row.class {
            RouteClass::Quick | RouteClass::Waiting | RouteClass::Bulk => json!([{"token": []}, {"browser": []}]),
            RouteClass::Open | RouteClass::Site | RouteClass::Owner => json!([]),
        };
        if row.class == RouteClass::Owner {
            operation["tags"] = json!(["owner"]);
            operation["description"] = "Only over the unix socket `node.sock` in the data directory.".into();
        }
        paths[row.path][row.method] = operation;
    }

    let json = |paths: &mut Value, path: &str, method: &str, status: &str| {
        std::mem::take(&mut paths[path][method]["responses"][status]["content"][JSON]["schema"])
    };
    let mut accepted = json(&mut paths, "/v1/tasks", "post", "202");
    let mut planned = json(&mut paths, "/v1/plan", "post", "200");
    or_list(&mut accepted);
    or_list(&mut planned);
    let unreported = answers.subschema_for::<UnreportedTask>().to_value();
    accepted["anyOf"].as_array_mut().expect("a list").push(unreported.clone());
    paths["/v1/plan"]["post"]["responses"]["200"]["content"][JSON]["schema"] = planned;
    let submitted = &mut paths["/v1/tasks"]["post"]["responses"];
    submitted["202"]["content"][JSON]["schema"] = accepted;
    let result = json!({"$ref": "#/components/schemas/ResultView"});
    submitted["200"] =
        json!({"description": "With `wait`: the result, or the state", "content": {JSON: {"schema": result}}});
    paths["/v1/wait"]["post"]["responses"]["200"]["content"][LINES[0]]["x-itemSchema"] =
        json!({"anyOf": [result, unreported]});
    let blob = &mut paths["/v1/blobs/{hash}"]["get"]["responses"];
    blob["206"] = json!({"description": "A part", "content": blob["200"]["content"]});
    paths["/v1/tasks/{id}/logs"]["get"]["responses"]["204"] =
        json!({"description": "After `Last-Event-ID`, nothing follows"});
    paths["/readyz"]["get"]["responses"]["503"] =
        json!({"description": "It does not", "content": {JSON: {"schema": {}}}});
    let operations = paths.as_object_mut().into_iter().flat_map(Map::values_mut).filter_map(Value::as_object_mut);
    let statuses = operations.flat_map(Map::values_mut).filter_map(|operation| operation["responses"].as_object_mut());
    statuses.flat_map(Map::values_mut).for_each(hide_unknown_media);

    let problem = answers.subschema_for::<ApiProblem>().to_value();
    let mut schemas = answers.take_definitions(true);
    let codes = ErrorCode::ALL.iter().map(|code| code.word()).chain(LATER_CODES.iter().copied());
    schemas["Problem"]["properties"]["code"]["enum"] = codes.collect();
    for (name, mut schema) in requests.take_definitions(true) {
        accept_null(&mut schema);
        assert!(schemas.insert(name.clone(), schema).is_none(), "a request and an answer are both named {name}");
    }
    schemas.values_mut().for_each(|schema| *schema = plain(schema.take()));
    name_cycles(&mut schemas);
    json!({
        "openapi": "3.1.0",
        "info": {"title": "rc-node", "version": "1", "description": ABOUT},
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Problem": {
                "description": "`code` says what is wrong",
                "content": {"application/problem+json": {"schema": problem}},
            }},
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer", "description": "the text in `http-token` in the data directory"},
                "browser": {"type": "apiKey", "in": "cookie", "name": "rc-session-PORT", "description": "a browser that `rc-node open` signed in"},
            },
        },
    })
}

/// JSON with a line for each operation and each type, so that changes are easy to read.
fn lines(value: &Value, depth: usize) -> String {
    match value {
        Value::Object(fields) if depth < 3 && !fields.is_empty() => {
            let field = |(name, value)| format!("{:depth$} {}: {}", "", json!(name), lines(value, depth + 1));
            let fields: Vec<_> = fields.iter().map(field).collect();
            format!("{{\n{}\n{:depth$}}}", fields.join(",\n"), "")
        }
        _ => value.to_string(),
    }
}

#[test]
fn the_document_describes_the_routes_as_they_are() {
    let document = document();
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../daemon/server/src/openapi.json");
    if std::env::var_os("UPDATE_OPENAPI").is_some() {
        fs::write(file, lines(&document, 0) + "\n").expect("a writable file");
        return;
    }

    let served: Value = serde_json::from_str(&fs::read_to_string(file).expect("a readable file")).expect("JSON");
    let differs = |at: &str, name: &&String| {
        served.pointer(at).and_then(|all| all.get(name)) != document.pointer(at).and_then(|all| all.get(name))
    };
    for at in ["/paths", "/components/schemas", "/components", ""] {
        let names = [&served, &document].into_iter().filter_map(|all| all.pointer(at)?.as_object()).flat_map(Map::keys);
        let changed: Vec<_> = names.filter(|name| differs(at, name)).collect();
        assert!(
            changed.is_empty(),
            "{changed:?} changed: `UPDATE_OPENAPI=1 cargo test --workspace --lib openapi` writes node/daemon/server/src/openapi.json anew"
        );
    }
}

#[test]
fn a_flow_is_described_with_all_its_fields() {
    let schema = schemars::schema_for!(FlowRequest);
    let fields = schema.get("properties").and_then(Value::as_object).expect("fields");
    let mut read: Vec<_> = crate::flow::definition::TOP_FIELDS.iter().copied().chain(["set", "files"]).collect();
    read.sort_unstable();
    assert!(fields.keys().eq(read));
}
