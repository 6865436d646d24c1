//! Another device does what one cannot: a missing program and paths that only one owner grants cost no task.

use crate::trio::{PATIENCE, address, device};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use tempfile::TempDir;

/// Starts nodes of one cluster with these flags, and waits until the first one sees all.
fn cluster(dir: &TempDir, flags: &[(&str, Vec<String>)]) -> Vec<Device> {
    let mut nodes: Vec<Device> = Vec::new();
    for (name, flags) in flags {
        let mut node = device(dir, name, &flags.iter().map(String::as_str).collect::<Vec<_>>());
        if let Some(first) = nodes.first() {
            node.join(&first.ticket());
            node.flags.extend(["--peer".to_owned(), address(first)]);
        }
        node.start();
        nodes.push(node);
    }
    for node in &nodes {
        until("all see all", PATIENCE, || {
            let seen = node.sees();
            if seen.len() == flags.len() { Ok(()) } else { Err(format!("{seen:?}")) }
        });
    }
    nodes
}

/// Submits tasks of the type `job` as a batch and returns how they ended.
fn batch(node: &Device, tasks: usize) -> Value {
    let lines = "{\"task_type\":\"job\"}\n".repeat(tasks);
    let command = node.command(&["batch", "submit", "-", "--wait=120s", "-o", "json"]);
    let said = rc_rig::device::finish(command, lines.as_bytes());
    assert!(matches!(said.code, 0 | 1), "{said:?}");
    said.json()
}

#[test]
fn a_device_whose_program_is_missing_costs_no_task() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = |name: &str, command: &str| {
        let path = dir.path().join(format!("{name}.toml"));
        fs::write(&path, format!("[handlers.job]\ncommand = {command}\n")).expect("a file");
        (name.to_owned(), vec!["--config".to_owned(), path.display().to_string()])
    };
    let (works, missing) = (r#"["/bin/sh", "-c", "echo 1"]"#, r#"["/no/such/tool"]"#);
    let flags = [config("attic", works), config("barn", missing), config("cellar", missing)];
    let flags: Vec<_> = flags.iter().map(|(name, flags)| (name.as_str(), flags.clone())).collect();
    let mut nodes = cluster(&dir, &flags);
    for node in &nodes {
        let ended = batch(node, 12);
        assert_eq!(ended["completed"], 12, "{ended:#}");
    }
    // The only device with the program is gone: the reason is reported, and soon.
    nodes.remove(0).kill();
    let ended = batch(&nodes[0], 3);
    assert_eq!(ended["failed"], 3, "{ended:#}");
    let id = nodes[0].submit(&["job"]);
    let result = nodes[0].result(&id, PATIENCE);
    let error = result["error"]["message"].as_str().unwrap_or_default();
    assert!(result["error"]["class"] == "task_error" && error.contains("/no/such/tool"), "{result:#}");
}

#[test]
fn a_task_goes_to_the_device_that_grants_its_path() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let granted = |name: &str| {
        let path = dir.path().join(format!("of-{name}"));
        fs::create_dir(&path).expect("a directory");
        fs::write(path.join("file"), name).expect("a file");
        let flags = ["--allow", "file_operation", "--allowed-path", path.to_str().expect("UTF-8")];
        (flags.map(str::to_owned).to_vec(), path.join("file").display().to_string())
    };
    let names = ["attic", "barn"];
    let all = names.map(granted);
    let flags: Vec<_> = names.into_iter().zip(all.iter().map(|(flags, _)| flags.clone())).collect();
    let nodes = cluster(&dir, &flags);
    for node in &nodes {
        for (name, (_, path)) in names.iter().zip(&all) {
            let payload = json!({"operation": "read", "path": path}).to_string();
            let id = node.submit(&["file_operation", "--payload", &payload]);
            let result = node.result(&id, PATIENCE);
            assert_eq!((&result["result"]["content"], &result["device"]), (&json!(name), &json!(name)), "{result:#}");
        }
    }
    let payload = json!({"operation": "read", "path": "/no/such/file"}).to_string();
    let id = nodes[0].submit(&["file_operation", "--payload", &payload]);
    let result = nodes[0].result(&id, PATIENCE);
    assert_eq!(result["error"]["class"], "permission_denied", "{result:#}");
}
