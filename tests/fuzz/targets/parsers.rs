//! One function for each parser of the node that reads bytes from a peer, a worker, a task or a file. A parser must
//! not panic, nor exceed its limits on memory and time. Results are dropped.

use futures_util::FutureExt;

/// Feeds any bytes to one parser.
pub type FuzzTarget = fn(&[u8]);

/// All these parsers, by name.
pub const ALL: &[(&str, FuzzTarget)] = &[
    ("blob_stream", blob_stream),
    ("device_order", device_order),
    ("checkup", checkup),
    ("roster", roster),
    ("attempt_frames", attempt_frames),
    ("stats_share", stats_share),
    ("alias_search", alias_search),
    ("job_search", job_search),
    ("blob_arrival", blob_arrival),
    ("download_stream", download_stream),
    ("store_request", store_request),
    ("software_call", software_call),
    ("secret_version", rc_node_engine::secrets::fuzz_decode),
    ("membership_stream", rc_node_engine::membership::fuzz),
    ("notification_ledger", rc_node_notify::fuzz_exchange),
    ("workdir_request", workdir_request),
    ("terminal_frames", rc_node_terminal::fuzz_frames),
    ("tunnel_frames", rc_node_serve::fuzz_frames),
    ("checkpoint_stream", rc_node_checkpoint::fuzz_decode),
    ("volume_stream", rc_node_volumes::fuzz_decode),
    #[cfg(target_os = "linux")]
    ("view_stream", rc_node_view::fuzz_decode),
    #[cfg(target_os = "linux")]
    ("needed_libraries", rc_node_view::fuzz_libraries),
    ("tree_blob", rc_node_tree::fuzz_decode),
    ("folder_record", rc_node_tree::kept::fuzz_record),
    ("undo_journal", rc_node_undo::fuzz_journal),
    ("tree_tar", rc_node_tree::fuzz_tar),
    ("software_sources", rc_node_software::fuzz_sources),
    #[cfg(unix)]
    ("activation", rc_node_software::fuzz_activation),
    #[cfg(unix)]
    ("image_layer", rc_node_software::fuzz_layer),
    ("log_frames", rc_node_store::storage::fuzz_decode),
    ("worker_reply", rc_node_runner::handlers::workers::fuzz_frames),
    ("worker_message", rc_node_runner::handlers::worker_protocol::fuzz_message),
    ("payloads", rc_node_model::task_types::fuzz_payloads),
    ("wasm_module", rc_node_runner::handlers::wasm::fuzz_module),
    ("http_answer", rc_node_runner::handlers::http::fuzz_response),
    ("mcp_messages", rc_node_mcp::fuzz_messages),
    ("http_allow", http_allow),
    ("task_request", task_request),
    ("batch_part", |bytes| drop(rc_node_engine::jobs::unpack_part(bytes))),
    ("outcome_body", outcome_body),
    ("units", units),
    ("past_time", rc_node_base::calendar::past_time::fuzz_parse),
    ("configuration", configuration),
    ("flow_file", flow_file),
    ("file_job", file_job),
    ("holes", placeholders),
    ("shell_line", shell_line),
    ("sweep_table", rc_node_table::fuzz_tables),
    ("submit_line", rc_node_cli::fuzz_submit_line),
    ("pipe_blocks", rc_node_cli::fuzz_blocks),
    ("device_path", |bytes| {
        drop(rc_node_client::describe::DevicePath::parse_named(String::from_utf8_lossy(bytes).as_ref().as_ref()));
    }),
    ("env_blob", |bytes| drop(rc_node_model::task::privacy::read_env_blob(bytes))),
    ("env_file", rc_node_client::describe::env_file::fuzz_env_file),
    ("native_header", rc_node_client::deliver::fuzz_native_header),
    ("database_log", rc_node_client::deliver::fuzz_database_log),
    ("requirements_file", rc_node_client::describe::software_lists::fuzz_requirements),
    ("script_header", rc_node_client::describe::software_lists::fuzz_script),
];

/// Size limit for blobs in the target `blob_stream`.
const BLOB_BYTES_MAX: u64 = 1 << 30;

/// Runs a parser of streams. All its bytes are available, so it must finish without waiting.
#[track_caller]
fn parse_without_waiting(parser: impl Future) {
    assert!(parser.now_or_never().is_some(), "it waited for more input");
}

fn blob_stream(bytes: &[u8]) {
    parse_without_waiting(rc_node_store::blobs::fuzz_decode(&mut &bytes[..], BLOB_BYTES_MAX));
}

fn device_order(bytes: &[u8]) {
    parse_without_waiting(rc_node_device::policy::fuzz_decode_order(&mut &bytes[..]));
}

fn checkup(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::devices::checkup::fuzz_decode(&mut &bytes[..]));
}

fn roster(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::membership::roster::fuzz_decode(&mut &bytes[..]));
}

fn attempt_frames(bytes: &[u8]) {
    parse_without_waiting(rc_node_runner::live::fuzz_decode(&mut &bytes[..]));
}

fn stats_share(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::stats::fuzz_decode(&mut &bytes[..]));
}

fn alias_search(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::aliases::fuzz_decode(&mut &bytes[..]));
}

fn job_search(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::jobs::search::fuzz_decode(&mut &bytes[..]));
}

fn blob_arrival(bytes: &[u8]) {
    parse_without_waiting(rc_node_store::blobs::fuzz_decode_arrival(&mut &bytes[..]));
    parse_without_waiting(rc_node_store::blobs::fuzz_decode_readers(&mut &bytes[..]));
}

fn download_stream(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::downloads::fuzz_decode(&mut &bytes[..]));
}

fn software_call(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::software::fuzz_decode(&mut &bytes[..]));
}

fn store_request(bytes: &[u8]) {
    parse_without_waiting(rc_node_engine::stores::fuzz_decode(&mut &bytes[..]));
}

fn workdir_request(bytes: &[u8]) {
    parse_without_waiting(rc_node_workdirs::fuzz_decode(&mut &bytes[..]));
}

fn http_allow(bytes: &[u8]) {
    drop(String::from_utf8_lossy(bytes).parse::<rc_node_runner::handlers::http::AllowedTarget>());
}

/// A request with tasks. An accepted task must survive encoding and decoding unchanged.
fn task_request(bytes: &[u8]) {
    use rc_node_model::api::{TaskRequests, parse_tasks};
    let Ok(requests) = parse_tasks(bytes) else { return };
    let requests = match requests {
        TaskRequests::One(one) => vec![*one],
        TaskRequests::Many(many) => many,
    };

    for request in requests {
        drop(rc_node_model::task::privacy::PrivateInputs::of(&request));
        let Ok(task) = request.into_task(&|_| Err("nobody".to_owned())) else { continue };
        let spec = rc_scheduler::wire::encode_spec(&task.spec);
        let decoded: Result<rc_scheduler::TaskSpec, _> = ciborium::from_reader(&spec[..]);
        assert_eq!(decoded.ok().as_ref(), Some(&task.spec), "the task changed");
        rc_node_model::task::limits::SandboxOptions::of(&task.spec.extra).needs();
    }
}

fn outcome_body(bytes: &[u8]) {
    use rc_node_model::command::inline_files::{InlineFiles, OUTPUTS_FIELD};
    let _ = rc_node_store::blobs::BodyBlobs::of(bytes);
    if let Some((files, _)) = InlineFiles::split(bytes, OUTPUTS_FIELD) {
        files.hashes().for_each(|hash| drop(files.get(&hash.to_string())));
    }
    rc_node_model::task::limits::SandboxOptions::of(bytes).tighten(rc_node_model::task::limits::TaskLimits::default());
}

/// A shell line and the names of files, one on each further line: as a request, and as a template with the names as values.
fn file_job(bytes: &[u8]) {
    use rc_node_model::api::{FileJobRequest, StoredTemplate, parse_json};
    use serde_json::json;
    let text = String::from_utf8_lossy(bytes);
    let (line, names) = text.split_once('\n').unwrap_or((&text, ""));
    let task = json!({ "task_type": "command", "payload": { "command": line } });
    let files: Vec<_> = names.lines().map(|name| json!({ "name": name, "blob": "0".repeat(64) })).collect();

    let request = json!({ "task": task, "files": files }).to_string();
    let _ = parse_json::<FileJobRequest>(request.as_bytes()).and_then(FileJobRequest::into_job);

    let flow = json!({ "takes_files": true, "variables": { "a": null }, "tasks": { "run": task } });
    let run = json!({ "set": { "a": names }, "files": files }).to_string();
    if let (Ok(template), Ok(run)) = (StoredTemplate::read(&flow.to_string()), parse_json(run.as_bytes())) {
        let _ = template.job("name", &run, rc_node_model::flow::plan::GivenValues::Text);
    }
}

/// A flow in each file format. An accepted flow must survive conversion to JSON.
fn flow_file(bytes: &[u8]) {
    use rc_node_model::flow::{DocumentNode, FlowDefinition, FlowFormat, FlowPlan, graph};
    let text = String::from_utf8_lossy(bytes);
    for format in [FlowFormat::Toml, FlowFormat::Yaml, FlowFormat::Json] {
        let Ok(root) = DocumentNode::read(format, &text) else { continue };
        let Ok(definition) = FlowDefinition::new(&root) else { continue };
        let Ok(plan) = FlowPlan::new(&definition, &std::collections::BTreeMap::new()) else { continue };
        let _ = rc_node_model::api::flow_tasks(&plan);

        let decoded = rc_node_model::api::parse_flow(root.to_value().to_string().as_bytes());
        let decoded_task_count = decoded.map(|decoded| decoded.tasks.len()).ok();
        // This request brings no files along, so it must be refused if the flow names local files.
        let names_local_files = plan.clone().with_files(None).is_err();
        let expected_task_count = if names_local_files { None } else { Some(plan.tasks.len()) };
        assert_eq!(decoded_task_count, expected_task_count, "the flow changed");

        for diagram in [graph::DiagramFormat::Text, graph::DiagramFormat::Dot, graph::DiagramFormat::Mermaid] {
            let _ = graph::draw(&plan, diagram);
        }
    }
}

/// A payload with placeholders and the results that fill them. Filled JSON must still be JSON.
fn placeholders(bytes: &[u8]) {
    use rc_node_model::json::interpolate::{fill, references};
    let text = String::from_utf8_lossy(bytes);
    // The input is a payload, then `---`, then the result of the task `a`. Without `---`, a fixed result is used.
    let (payload, body) =
        text.split_once("---").unwrap_or((&text, "{\"result\": {\"a\": [1, \"x\"]}, \"stdout\": \"y\"}"));
    let _ = references(payload);

    let results = [("a".to_owned(), body.to_owned())].into();
    let was_json = serde_json::from_str::<&serde_json::value::RawValue>(payload).is_ok();
    if let Ok(filled) = fill(payload, &results, 1 << 20) {
        let is_json = serde_json::from_str::<&serde_json::value::RawValue>(&filled).is_ok();
        assert!(is_json || !was_json, "{payload:?} became {filled:?}");
        drop(rc_node_runner::passed_files::with_passed_files("command", payload, filled, &results));
    }
}

/// A line for the shell. The placeholders in it must be where they are reported.
fn shell_line(bytes: &[u8]) {
    const PLACEHOLDER: &str = "{}";

    let text = String::from_utf8_lossy(bytes);
    // The closure recognises a placeholder, and returns a value for it (none is needed here) and its length.
    let line = rc_node_guess::shell::ShellLine::read(&text, |at, _quoting| {
        text[at..].starts_with(PLACEHOLDER).then_some(((), PLACEHOLDER.len()))
    });
    assert!(line.placeholders.iter().all(|found| &text[found.range.clone()] == PLACEHOLDER), "{text:?}");
    rc_node_guess::words::programs::ShellNeeds::default().add_script(&text);
}

/// Short values that people type: durations, sizes, working hours, schedules, times and ids.
fn units(bytes: &[u8]) {
    use rc_node_base::units::{parse_duration, parse_size, show_duration, show_size};
    let text = String::from_utf8_lossy(bytes);
    if let Ok(duration) = parse_duration(&text) {
        let _ = show_duration(duration);
    }
    if let Ok(size) = parse_size(&text) {
        let _ = show_size(size);
    }
    let _ = parse_duration(&text).map_err(|why| why.to_string());
    let _ = parse_size(&text).map_err(|why| why.to_string());

    if let Ok(windows) = text.parse::<rc_node_device::policy::WorkingHours>() {
        assert_eq!(windows.to_string().parse(), Ok(windows), "{text:?}");
    }
    if let Ok(when) = rc_node_model::schedule::canonical(&text)
        && rc_node_model::schedule::DueTimes::read(&when, "UTC", 0).is_ok()
    {
        assert_eq!(rc_node_model::schedule::canonical(&when).as_ref(), Ok(&when), "{text:?}");
    }

    let _ = rc_node_base::calendar::timestamp::parse_rfc3339(&text);
    let _ = text.parse::<rc_scheduler::TaskId>();
    let _ = text.parse::<rc_scheduler::DeviceId>();
}

/// A configuration file. If a setting can be changed in it, reading the setting must give the new value.
fn configuration(bytes: &[u8]) {
    use rc_node_config::edit::{ConfigText, SettingKey};
    let text = ConfigText(String::from_utf8_lossy(bytes).into_owned());
    drop(toml::from_str::<rc_node_config::SettingsLayer>(&text.0));

    static KEYS: std::sync::LazyLock<Vec<SettingKey>> =
        std::sync::LazyLock::new(|| ["tags", "battery.min"].into_iter().flat_map(SettingKey::find).collect());
    for key in KEYS.iter() {
        drop(text.get(key));
        drop(text.with(key, None));
        assert!(text.with(key, Some("7")).is_none_or(|changed| changed.get(key).as_deref() == Some("7")), "{text:?}");
    }
}
