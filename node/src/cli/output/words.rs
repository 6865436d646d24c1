//! Rewords the scheduler's verdicts for tables and messages. JSON keeps the original texts, which name the fields of a
//! request and are the same for every version of the program.

use crate::api::model::{ErrorView, REQUIREMENT_WORDS};

/// Texts with a fixed wording.
const FIXED: [(&str, &str); 41] = [
    ("not reachable", "not online"),
    ("two values for one key", "two records of the task contradict each other"),
    ("paused by its owner", "paused"),
    ("BackoffUntil", "waits before the next attempt"),
    ("released superseded", "stopped: the task had ended, or was cancelled"),
    ("released stale", "given back: the device had been away"),
    ("released refused", "given back: the device was busy"),
    ("released isolated", "given back: the device had lost contact with the others"),
    ("released without data", "given back: no online device had its data"),
    ("preempted", "given back: the device stopped accepting work"),
    ("on 1 disks", "on 1 disk"),
    ("crashed", "the device crashed"),
    ("lost", "lost with its device"),
    ("NoEligibleDevice", "no device is suitable"),
    ("WaitingDependency", "waits for other tasks"),
    ("Resources", "waits for a free device"),
    ("DevicePaused", "the device is paused"),
    ("NotEnoughReplicas", "waits for its data"),
    ("QueueFull", "too many tasks wait there"),
    ("exclude_devices names it", "excluded by --exclude-devices"),
    ("only_devices does not name it", "excluded by --only-devices"),
    ("held back by its owner's policy", "paused by its owner's policy"),
    ("its disk takes nothing new", "its disk accepts no new records"),
    ("it is heard again", "it is online again"),
    ("it says something new of itself", "its state changes"),
    ("its queue is shorter", "its queue has room"),
    ("its owner's policy lets it work", "its owner's policy allows work"),
    ("its disk takes something new", "its disk accepts new records"),
    ("its processor has less to do", "its CPU is less busy"),
    ("every device that fits is busy", "all suitable devices are busy"),
    ("no device that fits has taken it yet", "no suitable device has accepted it yet"),
    (
        "no free device has taken it yet: a busy one may end it sooner",
        "a busy device may finish it sooner than the free ones",
    ),
    ("no device fits", "no device is suitable"),
    ("nobody took it in", "no device accepted it"),
    ("does not answer", "not responding"),
    ("it does not answer", "not responding"),
    ("it takes work again", "accepts work again"),
    (
        "the device has started anew; what it told before that may be incomplete",
        "the node was restarted; earlier events may be missing",
    ),
    ("nothing is known of it yet", "not known yet"),
    ("its version does not say why", "not offered, and its older version gives no reason"),
    ("not declared there (handlers)", "not configured there (see `rc-node help task-types`)"),
];

/// Steps in a task's history. JSON calls them by the names of the recorded facts.
const STEPS: [(&str, &str); 8] = [
    ("leased", "assigned"),
    ("closed", "attempt ended"),
    ("lost", "device lost"),
    ("cancel_asked", "cancel requested"),
    ("reopened", "retry requested"),
    ("dep_done", "dependency completed"),
    ("settled", "outcome decided"),
    ("stable", "outcome stored"),
];

/// A step of a task's history in plain words; unknown facts keep their names.
pub(super) fn step(fact: &str) -> &str {
    STEPS.iter().find(|(name, _)| *name == fact).map_or(fact, |&(_, words)| words)
}

/// A verdict or remedy in plain words; other texts stay as they are.
pub(in crate::cli) fn plain(text: &str) -> String {
    if let Some((name, verdicts)) = text.strip_prefix("nearest is ").and_then(|rest| rest.split_once(": ")) {
        let words = |verdict: &str| match verdict {
            "draining" => "drained, so it accepts no tasks until `rc-node peers undrain`".to_owned(),
            other => plain(other),
        };
        let verdicts: Vec<_> = verdicts.split("; ").map(words).collect();
        return format!("closest match is {name}: {}", verdicts.join("; "));
    }
    // Another device may have ordered the pause.
    if let Some(until) = text.strip_prefix("paused by its owner until ") {
        return format!("paused until {until}");
    }
    if let Some(count) = text.strip_suffix(" events are not to be had any more") {
        return format!("{count} events are no longer available");
    }
    if let Some(why) = text.strip_prefix("takes no new work: ") {
        return format!("accepts no new work: {why}");
    }
    let fixed = || FIXED.iter().find(|(from, _)| *from == text).map(|(_, to)| (*to).to_owned());
    fixed().or_else(|| requirement(text)).or_else(|| missing(text)).unwrap_or_else(|| text.to_owned())
}

/// An error in a table: of a Python traceback only the exception, which its other lines would hide.
pub(in crate::cli) fn error_line(error: &ErrorView) -> String {
    let trace = error.message.strip_prefix("Traceback (most recent call last):\n");
    let exception = trace.and_then(|trace| trace.lines().find(|line| !line.starts_with(' ')));
    format!("{}: {}", error.class, exception.unwrap_or(&error.message))
}

/// A verdict about one requirement: `field needed > actual`, or `field: no`.
fn requirement(text: &str) -> Option<String> {
    let (rest, (_, noun, before, between)) =
        REQUIREMENT_WORDS.iter().find_map(|words| Some((text.strip_prefix(words.0)?, words)))?;
    if rest.ends_with(": unknown") {
        return Some(format!("{noun} unknown"));
    }
    if rest == ": no" {
        return Some(format!("has no {noun}"));
    }
    let (needed, actual) = [" > ", " < ", " ≠ "].iter().find_map(|sign| rest.trim_start().split_once(sign))?;
    let actual = actual.strip_suffix(" available").unwrap_or(actual);
    let unit = if between.starts_with(" GiB") { " GiB" } else { "" };
    Some(format!("{before}{actual}{between}{needed}{unit}"))
}

/// Verdicts that list what a device lacks.
fn missing(text: &str) -> Option<String> {
    let between = |start: &str, end: &str| text.strip_prefix(start)?.strip_suffix(end).map(str::to_owned);
    if let Some(tags) = between("required_tags ", ": no") {
        let tags: Vec<_> = tags.split(", ").map(|tag| format!("\"{tag}\"")).collect();
        return Some(format!("lacks the tag{} {}", if tags.len() == 1 { "" } else { "s" }, tags.join(", ")));
    }
    if let Some(sensors) = between("requires_sensors ", ": no") {
        return Some(format!("lacks the sensor{} {sensors}", if sensors.contains(", ") { "s" } else { "" }));
    }
    if let Some(permissions) = between("required_permissions ", ": not granted by the device's owner") {
        return Some(format!("its owner has not granted {permissions}"));
    }
    let limits = text.strip_prefix("sandbox: cannot enforce ")?.split_once(" here")?.0;
    let limits: Vec<_> = limits.split(", ").map(limit).collect();
    Some(format!("its sandbox cannot enforce {}", limits.join(", ")))
}

/// A limit as the user set it.
fn limit(name: &str) -> &str {
    match name {
        "cpu" => "--cpu-limit",
        "memory" => "--memory-limit",
        "file_size" => "--max-file-size",
        "network" => "a ban on the network",
        "filesystem" => "a ban on the device's own files",
        name => name,
    }
}

/// The address of a device as people write it and `--peer` takes it, `192.168.1.7:4001`; others stay as they are.
pub(in crate::cli) fn address(multiaddr: &str) -> String {
    match multiaddr.split('/').collect::<Vec<_>>()[..] {
        ["", "ip4", ip, "tcp", port] => format!("{ip}:{port}"),
        ["", "ip6", ip, "tcp", port] => format!("[{ip}]:{port}"),
        _ => multiaddr.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{address, error_line, plain, step};
    use crate::api::model::ErrorView;
    use rc_scheduler::{Remedy, Role, Unmet};

    #[test]
    fn a_table_has_the_exception_of_a_traceback() {
        let line =
            |message: &str| error_line(&ErrorView { class: "task_error".to_owned(), message: message.to_owned() });
        let trace =
            "Traceback (most recent call last):\n  File \"x\", line 1\n    1/0\nZeroDivisionError: division by zero";
        assert_eq!(line(trace), "task_error: ZeroDivisionError: division by zero");
        assert_eq!(line("exit code 1"), "task_error: exit code 1");
    }

    #[test]
    fn an_address_is_shown_as_it_is_typed() {
        for (multiaddr, expected) in [
            ("/ip4/192.168.1.7/tcp/4001", "192.168.1.7:4001"),
            ("/ip6/fd00::7/tcp/4001", "[fd00::7]:4001"),
            ("/ip4/192.168.1.7/udp/4001/quic-v1", "/ip4/192.168.1.7/udp/4001/quic-v1"),
        ] {
            assert_eq!(address(multiaddr), expected);
        }
    }

    #[test]
    fn verdicts_are_reworded_and_other_texts_stay() {
        let table = [
            (Unmet::RequiredTags { missing: vec!["fast".to_owned()] }.to_string(), "lacks the tag \"fast\""),
            (Unmet::OnlyDevices.to_string(), "excluded by --only-devices"),
            (Unmet::ExcludeDevices.to_string(), "excluded by --exclude-devices"),
            (Unmet::RequiresGpu { actual: None }.to_string(), "GPU unknown"),
            (
                Unmet::RequiresSensors { missing: vec!["gps".to_owned()], known: true }.to_string(),
                "lacks the sensor gps",
            ),
            (
                Unmet::RequiredRole { needed: Role::Storage, actual: Some(Role::Worker) }.to_string(),
                "has the role worker, the task needs storage",
            ),
            (
                Unmet::MinCpuCores { needed_milli: 4_000, actual_milli: Some(2_000) }.to_string(),
                "has 2 CPU cores, the task needs 4",
            ),
            (Unmet::MinCpuCores { needed_milli: 4_000, actual_milli: None }.to_string(), "number of CPU cores unknown"),
            (
                Unmet::MinStorage { needed_bytes: 2 << 30, actual_bytes: Some(1 << 30) }.to_string(),
                "has 1 GiB of free storage, the task needs 2 GiB",
            ),
            (
                "nearest is pi: required_tags a, b: no; requires_gpu: no".to_owned(),
                "closest match is pi: lacks the tags \"a\", \"b\"; has no GPU",
            ),
            (
                "sandbox: cannot enforce cpu, network here (level 1)".to_owned(),
                "its sandbox cannot enforce --cpu-limit, a ban on the network",
            ),
            ("paused by its owner until 22:00".to_owned(), "paused until 22:00"),
            ("takes no new work: draining".to_owned(), "accepts no new work: draining"),
        ];
        for (text, expected) in table {
            assert_eq!(plain(&text), expected, "{text}");
            assert_eq!(plain(expected), expected, "words are reworded once");
        }
        assert_eq!((step("leased"), step("submitted")), ("assigned", "submitted"));
        let Remedy::When(when) = Unmet::Unreachable.remedy(&rc_scheduler::DeviceRecord::default()) else { panic!() };
        assert_eq!(plain(when), "it is online again");
    }
}
