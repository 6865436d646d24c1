//! Compares the defaults in the help and in the table of settings with those in effect.

use super::{read, root};
use clap::{Args, Command, FromArgMatches};
use rc_node_config::{DaemonConfig, HttpSetting, SettingsLayer};
use std::path::PathBuf;

/// Settings whose default is not a value. The help and the manual describe it in their own words.
const DESCRIBED: [&str; 14] = [
    "name",
    "speed",
    "micromamba",
    "role",
    "sensors",
    "bandwidth",
    "listen",
    "no_mdns",
    "no_secrets",
    "no_notify",
    "max_task_time",
    "page_cert",
    "tasks_without_token",
    "otlp",
];
/// Settings whose default cannot be typed: it has several parts, or typing it makes the port mandatory.
const COMPOUND: [&str; 5] = ["blobs_max_bytes", "internet_probe", "max_concurrent_tasks", "max_task_disk", "http"];

/// The settings whose defaults can be typed.
fn typed_values(DaemonConfig { node, page, log_format, .. }: &DaemonConfig) -> String {
    let failed = (node.keep_failed_time, node.keep_failed_bytes, node.keep_failed_dirs);
    let tasks = (node.retention, node.keep_tasks, node.queue_max);
    format!("{:?}", (&node.packages, &node.blobs, failed, tasks, page, log_format))
}

#[test]
fn the_help_and_the_manual_show_the_defaults_in_effect() {
    let manual = read(&root().join("node/docs/reference/configuration.md"));
    let resolve = |layer: SettingsLayer| layer.resolve(PathBuf::from("/d"), None).unwrap();
    let defaults = resolve(SettingsLayer::default());
    let command = SettingsLayer::augment_args(Command::new("run"));
    for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
        let (key, flag) = (arg.get_id().as_str(), format!("--{}", arg.get_long().unwrap()));
        let row = manual.lines().find(|line| line.starts_with(&format!("| `{flag}` |")));
        let row = row.unwrap_or_else(|| panic!("configuration.md lacks {flag}"));
        let cells: Vec<_> = row.split('|').map(|cell| cell.trim().trim_matches(['`', '[', ']'])).collect();
        assert_eq!(cells[2], key, "the key of {flag}");
        if DESCRIBED.contains(&key) {
            continue;
        }
        let help = arg.get_help().unwrap().to_string();
        let shown = help.split_once(" [default: ").map_or("", |(_, default)| default.trim_end_matches(']'));
        assert_eq!(cells[3], shown, "the default of {flag}");
        if !shown.is_empty() && !COMPOUND.contains(&key) {
            let typed = command.clone().try_get_matches_from(["run", &flag, shown]).unwrap();
            let typed = resolve(SettingsLayer::from_arg_matches(&typed).unwrap());
            assert_eq!(typed_values(&typed), typed_values(&defaults), "{flag} {shown}");
        }
    }

    let node = &defaults.node;
    assert_eq!(defaults.http, HttpSetting::On { address: "127.0.0.1:8081".parse().unwrap(), chosen: false });
    assert_eq!((node.bandwidth_mbps, node.max_task_time, node.max_task_disk), (None, None, None));
    assert!(node.mdns && !defaults.tasks_without_token && node.otlp.is_none());
    assert!(node.sensors.is_empty() && node.listen.is_empty() && defaults.page_cert.is_empty());
}
