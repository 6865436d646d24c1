//! Names with commas, spaces, Chinese and decomposed Unicode, in flags, schedules, templates and flows.

use crate::trio::{PATIENCE, Trio};
use rc_rig::wait::until;
use serde_json::json;

/// `Küche` as macOS writes it.
const DECOMPOSED: &str = "Ku\u{308}che";

#[test]
fn any_name_can_be_asked_for() {
    let trio = Trio::start(&[]);
    let names = ["laptop, old", "laptop", &format!("{DECOMPOSED} 厨房")];
    for (node, name) in trio.nodes.iter().zip(names) {
        assert_eq!(node.say(&["name", name]).code, 0);
    }
    let node = &trio.nodes[1];
    until("all are seen under their new names", PATIENCE, || match node.sees() {
        seen if seen.contains("laptop, old") && seen.contains("Küche 厨房") => Ok(()),
        seen => Err(format!("{seen:?}")),
    });
    let device = |flags: &[&str]| node.json(&[&["submit", "echo", "--wait"], flags].concat())["device"].clone();
    assert_eq!(device(&["--only-device", "laptop, old"]), "laptop, old");
    assert_eq!(device(&["--only-device", names[2]]), "Küche 厨房");
    assert_eq!(device(&["--exclude-devices", "laptop,laptop, old"]), "Küche 厨房");
    let simulated =
        node.say(&["sched", "simulate", "--without", "laptop, old", "--add", "like=laptop, old,memory_gb=1,5GB"]);
    assert_eq!(simulated.code, 0, "{simulated:?}");

    let file = node.dir.join("flow.yaml");
    let long = "长".repeat(60);
    let flow = format!(
        "variables: {{城市: 北京}}\ndefaults: {{task_type: echo, requirements: {{timeout_seconds: 1h30m}}}}\ntasks:\n  \
         下载, 1: {{payload: '{{{{城市}}}}'}}\n  {DECOMPOSED}: {{payload: 2}}\n  {long}: {{payload: 3}}\n  last:\n    payload: \
         ['{{{{tasks.下载, 1.result}}}}', '{{{{tasks.Küche.result}}}} {{{{{{{{', '{{{{tasks.{long}.result}}}}']\n"
    );
    std::fs::write(&file, flow).expect("a file");
    let added = node.say(&["template", "add", &format!("{DECOMPOSED}, 夜"), file.to_str().expect("UTF-8")]);
    assert_eq!(added.code, 0, "{added:?}");
    let stored = node.say(&["template", "show", "Küche, 夜"]).json();
    assert_eq!(stored["defaults"]["requirements"]["timeout_seconds"], "1h30m");
    let run = node.json(&["template", "run", "Küche, 夜"]);
    let last_id = run["task_ids"][3].as_str().expect("an id");
    assert_eq!(node.json(&["show", last_id])["requirements"]["timeout_seconds"], 5400.0);
    let last = node.result(last_id, PATIENCE);
    assert_eq!(last["result"], json!(["北京", "2 {{", 3]), "{last}");

    let added = node.say(&["schedule", "add", "Küche, 夜", "every day", "--type", "echo"]);
    assert_eq!(added.code, 0, "{added:?}");
    assert_eq!(node.json(&["schedule", "show", &format!("{DECOMPOSED}, 夜")])["when"], "every 1d");
}
