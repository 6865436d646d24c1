//! Finds the needs of a task that the scheduler cannot see: the program that a command runs, and the files that it
//! uses. Mistakes do no harm, because the device that runs a task checks these needs itself.

use rc_node_guess::shell::{ShellLine, line_of};
use rc_node_model::command::software_notes::software_of;
use rc_node_model::task::metadata::TaskMetadata;
use rc_node_model::task_types::places::split_granted;
use rc_node_model::task_types::{PayloadNeeds, built_in};
use rc_scheduler::{TaskNeeds, TaskSpec};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeSet;

/// Part of every encoded sandbox that names paths.
const PATHS_MARK: &[u8] = b"\"allowed_paths\"";

/// The fields of the built-in payloads that name a program, a host or a file.
#[derive(Default, Deserialize)]
#[serde(default)]
struct NeedsPayload<'a> {
    #[serde(borrow)]
    argv: Vec<&'a RawValue>,
    command: Option<String>,
    url: Option<String>,
    path: Option<String>,
    destination: Option<String>,
}

/// The program of a command, or all programs of its shell line.
fn programs(payload: &NeedsPayload<'_>) -> String {
    // Three words are enough to recognise `sh -c LINE`.
    let words: Vec<String> =
        payload.argv.iter().take(3).map_while(|word| serde_json::from_str(word.get()).ok()).collect();
    match payload.command.as_deref().or_else(|| line_of(&words)) {
        Some(line) => Vec::from_iter(BTreeSet::from_iter(ShellLine::plain(line).programs())).join(" "),
        None => payload.argv.first().map(|program| program.get().to_owned()).unwrap_or_default(),
    }
}

/// The part of a URL before its path, such as `https://example.org:8443`.
fn origin(url: &str) -> String {
    url.split('/').take(3).collect::<Vec<_>>().join("/")
}

/// The needs of a task; see [`rc_scheduler::SchedulerConfig::read_needs`].
pub fn read_needs(spec: &TaskSpec, payload: &[u8]) -> TaskNeeds {
    let allowed_paths = TaskMetadata::mentioning(spec, PATHS_MARK).sandbox.read().unwrap_or_default().allowed_paths;
    let mut paths: Vec<_> =
        allowed_paths.iter().filter_map(|entry| split_granted(entry).0.to_str().map(str::to_owned)).collect();

    let payload_needs = built_in(&spec.task_type).map_or(PayloadNeeds::Nothing, |known| known.needs);
    let parse_payload = || serde_json::from_slice::<NeedsPayload<'_>>(payload).unwrap_or_default();
    // `TaskNeeds::program` stands for whatever the task runs or reaches, so it may also be the origin of a URL.
    let program = match payload_needs {
        PayloadNeeds::Nothing => None,
        PayloadNeeds::Program => Some(programs(&parse_payload())),
        PayloadNeeds::Host => parse_payload().url.as_deref().map(origin),
        PayloadNeeds::Files => {
            let payload = parse_payload();
            let named = payload.path.into_iter().chain(payload.destination);
            paths.extend(named.filter(|path| path.starts_with('/')));
            None
        }
    };

    // The task's software is appended, because a device that lacks the program for this task may have it for a task
    // that names other software.
    let mut program = program.unwrap_or_default();
    if let Some(lock) = software_of(spec) {
        program.push_str(" with ");
        program.push_str(lock);
    }
    TaskNeeds { program, paths }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_with_other_software_is_another_kind_of_work() {
        let with = |permission: &str| {
            let mut spec = TaskSpec { task_type: "command".to_owned(), ..TaskSpec::idempotent() };
            spec.required_permissions.insert(permission.to_owned());
            read_needs(&spec, br#"{"command":"flip a"}"#)
        };
        assert_ne!(with("software:01"), with("here"));
        assert_ne!(with("software:01"), with("software:02"));
        assert_eq!(with("data"), with("here"));
    }

    #[test]
    fn programs_hosts_and_paths_are_found() {
        let read = |task_type: &str, extra: &str, payload: &str| {
            let task_type = task_type.to_owned();
            let extra = extra.as_bytes().into();
            let TaskNeeds { program, paths } =
                read_needs(&TaskSpec { task_type, extra, ..TaskSpec::idempotent() }, payload.as_bytes());
            (program, paths.join(" "))
        };
        let is = |program: &str, paths: &str| (program.to_owned(), paths.to_owned());
        let sandbox = r#"{"sandbox":{"allowed_paths":["/srv","/data"]}}"#;
        assert_eq!(read("command", "", r#"{"argv":["ffmpeg",1],"stdin":"x"}"#), is("\"ffmpeg\"", ""));
        assert_eq!(read("command", sandbox, r#"{"command":"ls","shell":true}"#), is("ls", "/srv /data"));
        assert_eq!(read("command", "", r#"{"argv":["bash","-c","f='a b'; wc \"$f\" | sort"]}"#), is("sort wc", ""));
        assert_eq!(read("http_request", "", r#"{"url":"https://a.example:8/b/c"}"#), is("https://a.example:8", ""));
        let copy = r#"{"operation":"copy","path":"/srv/a","destination":"b"}"#;
        assert_eq!(read("file_operation", "", copy), is("", "/srv/a"));
        assert_eq!(read("render", sandbox, r#"{"path":"/x"}"#), is("", "/srv /data"));
        assert_eq!(read("command", "{", "no JSON"), is("", ""));
    }
}
