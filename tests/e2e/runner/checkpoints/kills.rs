//! No checkpoint is ever torn: a program that rewrites its state in place is killed 200 times, and checks that state at
//! each start.

use super::{lone, shown, submit, succeeds};
use rc_rig::sample;
use serde_json::Value;

/// A task fails after 20 losses.
const KILLS_PER_TASK: usize = 10;

/// Its file is half-written for two thirds of the time.
const PROGRAM: &str = r#"
    if [ -n "$RC_CHECKPOINT" ]; then
        n=$(head -n 1 state/n)
        [ "$(cat state/n)" = "$(printf '%s\n' $n $n $n)" ] && [ -n "$n" ] || { cat state/n; exit 3; }
    fi
    while :; do
        n=$((n + 1))
        { echo $n; sleep 0.01; echo $n; sleep 0.01; echo $n; } > state/n
        sleep 0.01
    done"#;

#[test]
#[ignore = "takes long"]
fn a_state_that_is_rewritten_in_place_is_never_torn() {
    let (mut node, _dir) = lone(&[]);
    let kills: Vec<_> = sample::sampled(0..200).collect();
    for kills in kills.chunks(KILLS_PER_TASK) {
        let id = submit(&node, &["--checkpoint-every", "100ms", "--crash-limit", "0"], PROGRAM);
        let mut known = 0;
        // The last round checks the state after the last kill.
        for kill in kills.iter().map(Some).chain([None]) {
            let has_saved = |task: &Value| {
                assert_ne!(task["status"], "failed", "{:#}", node.json(&["result", &id]));
                let number = |field: &str| task["checkpoint"][field].as_u64().unwrap_or(0);
                assert!(task["checkpoint"]["fallback"].is_null(), "{task:#}");
                number("resumed_from") >= known && number("number") > number("resumed_from")
            };
            let task = shown(&node, &id, "the attempt has made a checkpoint", has_saved);
            known = task["checkpoint"]["number"].as_u64().expect("a number");
            match kill.map(|kill| kill % 2) {
                Some(0) => {
                    node.kill();
                    node.start();
                }
                // The program has no handler, so SIGTERM kills it.
                Some(_) => {
                    succeeds(&node, &["policy", "pause"]);
                    shown(&node, &id, "it has stopped", |task| task["status"] == "pending");
                    succeeds(&node, &["policy", "resume"]);
                }
                None => drop(succeeds(&node, &["cancel", &id])),
            }
        }
    }
}
