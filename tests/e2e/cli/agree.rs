//! Commands agree with each other about a task: its status, whether a device fits, and whether it would be accepted.

use crate::trio::{NAMES, PATIENCE, device};
use insta::assert_snapshot;
use rc_rig::wait::until;

#[test]
fn commands_agree_about_a_task() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &["--max-concurrent-tasks", "1", "--queue-max", "3"]);
    node.start();
    let stands = |id: &str, verb: &str| {
        let said = node.json(&[verb, id]);
        let task = if verb == "explain" { &said["task"] } else { &said };
        (task["status"].clone(), task["reason"].clone(), task["detail"].clone())
    };

    let failed = node.submit(&["python_eval", "-p", "expression=1/0"]);
    assert_eq!(node.result(&failed, PATIENCE)["status"], "failed");
    let said = node.say(&["plan", "echo", "-p", "n=1", "--after", &failed]);
    assert_snapshot!(said.naming(&failed, "[FAILED]"), @"
    exit code 1
    --- stdout
    This echo task would fail: dependency_failed: dependency [FAILED] did not complete: failed
    ");

    let runs = node.submit(&["sleep", "-p", "duration=600"]);
    until("all say that it runs", PATIENCE, || {
        let said = ["show", "explain"].map(|verb| stands(&runs, verb).0);
        if said.iter().all(|status| status == "running") { Ok(()) } else { Err(format!("{said:?}")) }
    });
    let later = node.say(&["plan", "echo", "-p", "n=1", "--after", &runs]);
    assert_snapshot!(later.naming(&runs, "[RUNNING]").lines_with("^This"), @"
    exit code 0
    --- stdout
    This echo task would wait: waits for [RUNNING]
    ");

    let queued = node.submit(&["sleep", "-p", "duration=600"]);
    // The reason may change between the two questions, as the machine's load does.
    until("both say why it waits", PATIENCE, || {
        let said = ["show", "explain"].map(|verb| stands(&queued, verb));
        if said[0] == said[1] { Ok(()) } else { Err(format!("{said:?}")) }
    });
    assert_eq!(stands(&queued, "show").0, "queued");
    let why = node.say(&["explain", &queued]);
    // Other programs may keep the CPU busy; then that is the reason.
    assert!(why.out.contains("suitable, but busy") || why.out.contains("too busy"), "{why:?}");
    let why = why.masking("when .*(a task there has ended).*", "when ${1}");
    assert_snapshot!(why.lines_with("is queued|^What|^  on "), @"
    exit code 0
    --- stdout
    [ID] (sleep) is queued: all suitable devices are busy
    It is queued for submitter attic; at equal priority, submitters take turns
    What would make it run:
      on attic  when a task there has ended
    ");

    // Some memory is always in use, so the device would fit when it is free, but not now.
    let all = node.json(&["peers"])[0]["memory_total_gb"].as_f64().expect("it is known");
    let all = format!("{:.3}", all - 0.001);
    let ask = ["echo", "-p", "n=1", "--min-memory-gb", &all];
    let planned = node.say(&[&["plan"], &ask[..]].concat());
    let taken = node.say(&[&["submit"], &ask[..]].concat());
    assert_eq!((planned.code, taken.code), (7, 7), "{planned:?} {taken:?}");
    assert_snapshot!(taken.masking("attic: .*(has .* of free memory, the task needs) .*", "attic: ${1} [ALL]"), @"
    exit code 7
    --- stdout
    [ID]
    --- stderr
    stored on 1 device; no other device that stores tasks is online
    no suitable device now: closest match is attic: has [SIZE] of free memory, the task needs [ALL]
    the task starts when a device becomes available; see: rc-node explain [ID]
    ");
    let id = taken.out.trim();
    assert_eq!(stands(id, "show").0, "pending");
    let word = |verb| (stands(id, verb).0, stands(id, verb).1);
    assert_eq!(word("show"), word("explain"));

    let more = ["echo", "-p", "n=1"];
    let planned = node.say(&[&["plan"], &more[..]].concat());
    let refused = node.say(&[&["submit"], &more[..]].concat());
    assert_snapshot!(refused, @"
    exit code 1
    --- stderr
    error: the node's queue is full
      why: it has reached its limit of 3 open tasks (--queue-max); no task of this request was accepted
      try: wait until some have ended, or submit to another device
    ");
    assert_eq!((planned.code, &planned.err), (refused.code, &refused.err));
    for id in [queued.as_str(), id, &runs] {
        assert_eq!(node.say(&["cancel", id]).code, 0);
    }
}
