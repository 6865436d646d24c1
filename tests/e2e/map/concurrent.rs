//! Two runs of one job at the same time edit no file twice.

use crate::files::kept_files::NodeWithWorkDir;

/// While the node is paused, a run cannot end. `started` waits until a run has submitted so many tasks in all.
const PRELUDE: &str = r#"
    edit='sed -i s/^/x/ {}'
    said() { timeout 100 sh -c "until grep -q \"$1\" log; do sleep 0.1; done"; }
    started() { timeout 100 sh -c "until test \$(rc-node ps -o jsonl | grep -c '\"name\":\"[a-z/]*[12]\"') -ge $1; do sleep 0.1; done"; }
    mkdir in; echo a > in/1; echo b > in/2; rc-node policy pause >&2
"#;

#[test]
fn a_resumed_run_waits_for_the_other_runs_of_its_job() {
    for first in [
        r#"rc-node map --resume --jobs 1 "$edit" in/*"#,
        r#"rc-node map "$edit" in/*"#,
        r#"rc-node map --detach "$edit" in/* > id || test $? = 7; rc-node attach $(cat id) 2> attached"#,
    ] {
        let attached =
            if first.contains("attach ") { "until test -s attached; do sleep 0.1; done" } else { "started 1" };
        let script = format!(
            r#"{PRELUDE} ({first}) & first=$!; {attached}
            rc-node map --resume "$edit" in/* 2> log & said "waiting for another run"
            rc-node policy resume >&2; wait $first; wait $!; cat in/*; grep -c '2 done before' log"#
        );
        assert_eq!(NodeWithWorkDir::new().run(&script), "xa xb 1", "{first}");
    }
}

#[test]
fn runs_that_skip_nothing_work_side_by_side() {
    let script = format!(
        "{PRELUDE} rc-node map 'cat {{}}' in/1 > one & started 1; rc-node map 'cat {{}}' in/2 > two & started 2
        rc-node policy resume >&2; wait; cat one two"
    );
    assert_eq!(NodeWithWorkDir::new().run(&script), "a b");
}

#[test]
fn runs_from_two_directories_edit_each_file_once() {
    // The second run sends `2` only after the first has edited it, or the other way round.
    let script = format!(
        r#"{PRELUDE} rc-node map --resume "$edit" in/* 2> log & first=$!; started 2
        (cd in; exec rc-node map --resume --jobs 1 "$edit" *) 2>> log & started 3
        rc-node policy resume >&2; wait $first; wait $!; cat in/*; ls -A in"#
    );
    assert_eq!(NodeWithWorkDir::new().run(&script), "xa xb 1 2");
}
