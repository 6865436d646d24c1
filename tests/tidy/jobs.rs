//! Only the model's module `job` reads from a task which job it belongs to.

use crate::{complain, has_word, sources};

const READER: &str = "node/shared/model/src/job";
/// The file that puts the labels and the key on the commands of `map` and `watch`.
const WRITER: &str = "node/client/map/src/work.rs";

/// The constants of the labels and key prefixes that tell a task's job.
const CONSTANTS: [&str; 6] =
    ["MAP_LABEL", "JOB_LABEL", "NUMBER_LABEL", "FILES_LABEL", "WATCH_KEY_PREFIX", "RUN_KEY_PREFIX"];
/// The same marks and the name of a detached batch, as code would spell them without a constant.
const SPELLED: [&str; 12] = [
    "\"map-job\"",
    "\"map-number\"",
    "\"map-files\"",
    "\"rc-job\"",
    "\"rc-pool\"",
    "[\"labels\"][\"map\"]",
    "prefix(\"map/",
    "prefix(\"schedule/",
    "prefix(\"watch-",
    "starts_with(\"map/",
    "starts_with(\"schedule/",
    "starts_with(\"watch-",
];
/// The calls that would make the writer a reader.
const READS: [&str; 5] = [".get(", ".remove(", ".contains_key(", ".strip_prefix(", ".starts_with("];

fn reads_a_mark(file: &str, line: &str) -> bool {
    let has_constant = CONSTANTS.iter().any(|constant| has_word(line, constant));
    let may_read = file != WRITER || READS.iter().any(|call| line.contains(call));
    (has_constant && may_read) || SPELLED.iter().any(|text| line.contains(text))
}

#[test]
fn only_one_module_reads_the_marks_of_a_job() {
    let mut in_reader = 0;
    let mut outside = Vec::new();
    for (name, text) in sources() {
        if !name.starts_with("node/") || !name.contains("/src/") || name.contains("/tests") {
            continue;
        }

        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let lines = code.lines().filter(|line| !line.trim_start().starts_with("//") && reads_a_mark(&name, line));
        if name == format!("{READER}.rs") || name.starts_with(&format!("{READER}/")) {
            in_reader += lines.count();
        } else {
            outside.extend(lines.map(|line| format!("{name}: {}", line.trim())));
        }
    }

    assert!(in_reader > CONSTANTS.len(), "the marks were renamed or moved");
    complain("ask `JobRef` or `JobLabels` of rc_node_model::job instead", outside);
}
