//! Tests the words of reasons, their JSON, and their list in the manual.

use super::{AttemptEnd, CodedReason, ReasonKind};
use rc_scheduler::{
    Blocked, DeviceRecord, ErrorClass, ExplanationRow, PlacementCandidate, Role, TaskId, TaskSpec, UnmetRequirement,
    WhyNot, explain,
};
use serde_json::json;

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// The row of a device named `pi` that has a free slot.
fn row(unmet: Vec<UnmetRequirement>) -> ExplanationRow {
    let mut record = DeviceRecord::default();
    record.capacity.name = "pi".to_owned();
    record.capacity.max_concurrent_tasks = 1;
    let row =
        explain(TaskId::default(), &TaskSpec::idempotent(), [PlacementCandidate::new(&record)], &[].into()).remove(0);
    ExplanationRow { remedies: unmet.iter().map(|unmet| unmet.remedy(&record)).collect(), unmet, ..row }
}

#[test]
fn verdicts_have_plain_words() {
    let blocked = |by, why: &str| UnmetRequirement::Blocked { by, why: why.to_owned() };
    let table = [
        (UnmetRequirement::RequiredTags { missing: names(&["fast"]) }, "lacks the tag \"fast\""),
        (UnmetRequirement::RequiredTags { missing: names(&["a\u{1b}", "b"]) }, "lacks the tags \"a\\u{1b}\", \"b\""),
        (UnmetRequirement::OnlyDevices, "excluded by --only-devices"),
        (UnmetRequirement::ExcludeDevices, "excluded by --exclude-devices"),
        (UnmetRequirement::RequiresGpu { actual: None }, "GPU unknown"),
        (UnmetRequirement::RequiresInternet { actual: Some(false) }, "has no Internet access"),
        (UnmetRequirement::RequiresSensors { missing: names(&["gps"]), known: true }, "lacks the sensor gps"),
        (
            UnmetRequirement::RequiredRole { needed: Role::Storage, actual: Some(Role::Worker) },
            "has the role worker, the task needs storage",
        ),
        (
            UnmetRequirement::MinCpuCores { needed_milli: 4_000, actual_milli: Some(2_000) },
            "has 2 CPU cores, the task needs 4",
        ),
        (UnmetRequirement::MinCpuCores { needed_milli: 4_000, actual_milli: None }, "number of CPU cores unknown"),
        (
            UnmetRequirement::MaxCpuUsage { max_ppm: 500_000, actual_ppm: Some(755_000) },
            "CPU usage is 75.5 %, the limit is 50 %",
        ),
        (
            UnmetRequirement::MinStorage { needed_bytes: 2 << 30, actual_bytes: Some(1 << 30) },
            "has 1 GiB of free storage, the task needs 2 GiB",
        ),
        (
            UnmetRequirement::Sandbox { missing: names(&["cpu", "network"]), level: 1 },
            "its sandbox cannot enforce --cpu-limit, a ban on the network",
        ),
        (blocked(Blocked::Paused, ""), "paused"),
        (blocked(Blocked::Paused, "until 22:00"), "paused until 22:00"),
        (blocked(Blocked::Policy, ""), "paused by its owner's policy"),
        (blocked(Blocked::Policy, "too hot"), "paused: too hot"),
    ];
    for (unmet, expected) in table {
        assert_eq!(CodedReason::from(&unmet).text(), expected);
    }
}

#[test]
fn the_closest_device_is_named_with_all_that_it_lacks() {
    let unmet = vec![
        UnmetRequirement::RequiredTags { missing: names(&["a"]) },
        UnmetRequirement::RequiresGpu { actual: Some(false) },
    ];
    let closest = CodedReason::closest_device(&[row(unmet)]).unwrap();
    let written = json!({
        "code": "closest_device",
        "device": "pi",
        "unmet": [
            {"code": "lacks_tags", "tags": ["a"], "text": "lacks the tag \"a\""},
            {"code": "lacks_feature", "field": "requires_gpu", "text": "has no GPU"},
        ],
        "text": "closest match is pi: lacks the tag \"a\"; has no GPU",
    });
    assert_eq!(serde_json::to_value(&closest).unwrap(), written);
    assert_eq!(serde_json::from_str::<CodedReason>(&written.to_string()).unwrap(), closest);
    assert_eq!(CodedReason::closest_device(&[row(Vec::new())]), None);
}

#[test]
fn remedies_follow_from_verdicts() {
    let unmet = vec![
        UnmetRequirement::Unreachable,
        UnmetRequirement::Blocked { by: Blocked::Paused, why: String::new() },
        UnmetRequirement::TaskType { needed: "command".to_owned(), why: Some(WhyNot::NotAllowed) },
        UnmetRequirement::Permissions { missing: names(&["read_files"]) },
        UnmetRequirement::MinCpuCores { needed_milli: 4_000, actual_milli: Some(2_000) },
        UnmetRequirement::RequiresGpu { actual: Some(false) },
    ];
    let remedies = CodedReason::remedies(&row(unmet));
    let expected = [
        "when it is online again",
        "after `rc-node allow command,read_files --path DIRECTORY` there",
        "after `rc-node peers resume pi`",
        "with --min-cpu-cores 2",
        "without --requires-gpu",
    ];
    assert_eq!(remedies.iter().map(CodedReason::text).collect::<Vec<_>>(), expected);
}

#[test]
fn a_reason_of_a_newer_version_keeps_its_code_and_words() {
    for (code, part) in [("too_cold", json!(-40)), ("attempt_ended", json!("frozen"))] {
        let written = json!({"code": code, "how": part, "text": "it is too cold"}).to_string();
        let read: CodedReason = serde_json::from_str(&written).unwrap();
        assert_eq!((read.kind(), read.text()), (&ReasonKind::Unknown { code: code.to_owned() }, "it is too cold"));
        assert_eq!(serde_json::to_value(&read).unwrap(), json!({"code": code, "text": "it is too cold"}));
    }
}

#[test]
fn the_end_of_an_attempt_is_read_as_it_was_written() {
    for end in AttemptEnd::ALL {
        assert_eq!(AttemptEnd::from_outcome(end.outcome()), Some(*end));
    }
    assert_eq!(AttemptEnd::from_outcome(ErrorClass::Preempted.word()), Some(AttemptEnd::Preempted));
    assert_eq!(AttemptEnd::from_outcome("completed"), None);
}

#[test]
fn the_manual_lists_every_code_with_its_parts() {
    let mut dirs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let page = dirs.find_map(|dir| std::fs::read_to_string(dir.join("docs/reference/http-api.md")).ok()).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("Coded reasons")).unwrap();
    let cells = section.lines().filter_map(|line| line.strip_suffix("` |")?.rsplit_once("| `"));
    let listed: Vec<_> = cells.flat_map(|(_, codes)| codes.split("`, `")).collect();
    let written = |(code, parts): &(&str, &[&str])| match parts {
        [] => (*code).to_owned(),
        parts => format!("{code}({})", parts.join(" ")),
    };
    assert_eq!(listed, ReasonKind::CODES.iter().map(written).collect::<Vec<_>>());
    for end in AttemptEnd::ALL {
        let word = serde_json::to_value(end).unwrap();
        assert!(section.contains(&format!("`{}`", word.as_str().unwrap())), "{word}");
    }
}
