//! Compares [`may_rerun`] with the cases that all clients share, and with the table in the manual.

use rc_scheduler::{OutsideGrant, RerunCause, RunSandboxes, TaskSpec, TaskTraits, may_rerun};
use serde_json::{Value, json};

const CASES: &str = include_str!("../../tests/cases/reruns.json");
const MANUAL: &str = include_str!("../../node/docs/reference/concepts/retries.md");

/// Each grant of the cases, with the permission that a task then requires.
const GRANTS: [(&str, &str); 6] = [
    ("none", "read_files"),
    ("network", "network_access"),
    ("service", "connect"),
    ("writable_path", "write_files"),
    ("volume", "volume"),
    ("beside", "beside"),
];

fn runs_again(cause: RerunCause, permission: &str, [earlier, next]: [bool; 2], retries: u32, idempotent: bool) -> bool {
    let mut spec = TaskSpec { side_effects: !idempotent, ..TaskSpec::idempotent() };
    spec.required_permissions.insert(permission.to_owned());
    spec.retry.max_retries = retries;
    may_rerun(&TaskTraits::of(&spec), cause, RunSandboxes { earlier, next }).is_ok()
}

#[test]
fn every_case_has_the_recorded_number_of_starts() {
    let cases: Value = serde_json::from_str(CASES).unwrap();
    assert_eq!((&cases["grants"], GRANTS.len()), (&json!(GRANTS.map(|(name, _)| name)), 1 + OutsideGrant::ALL.len()));

    for (cause, (grant, permission)) in RerunCause::ALL.iter().flat_map(|cause| GRANTS.map(|grant| (*cause, grant))) {
        for bits in 0..16 {
            let [earlier, next, has_retries, idempotent] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
            let (sandboxed, retries) = (u8::from(earlier) + u8::from(next), if has_retries { 3 } else { 0 });
            let case = json!({
                "cause": cause.word(), "grant": grant, "sandboxed": sandboxed, "max_retries": retries, "idempotent": idempotent,
            });
            let matches = |row: &&Value| {
                let mut fields = case.as_object().unwrap().iter();
                fields.all(|(name, value)| row[name].as_array().is_none_or(|values| values.contains(value)))
            };
            let row = cases["rows"].as_array().unwrap().iter().find(matches).unwrap();
            let starts = 1 + u8::from(runs_again(cause, permission, [earlier, next], retries, idempotent));
            assert_eq!(starts, row["starts"], "{case}");
        }
    }
}

#[test]
fn the_table_in_the_manual_has_every_cause_with_its_answers() {
    let rows = MANUAL.lines().skip_while(|line| !line.starts_with("| what has happened")).skip(2);
    let mut listed = Vec::new();
    for row in rows.take_while(|line| line.starts_with('|')) {
        let [_, _, codes, ref answers @ .., _] = Vec::from_iter(row.split('|').map(str::trim))[..] else {
            panic!("{row}")
        };
        for cause in codes.split(", ").map(|code| RerunCause::from_word(code.trim_matches('`')).expect(code)) {
            let answer = |permission, has_sandbox, idempotent| match [0, 3]
                .map(|retries| runs_again(cause, permission, [has_sandbox; 2], retries, idempotent))
            {
                [true, true] => "yes",
                [false, true] => "with retries",
                [false, false] => "no",
                [true, false] => "only without retries",
            };
            let plain = GRANTS[0].1;
            for (_, grant) in &GRANTS[1..] {
                let [confined, unconfined] = [true, false].map(|has_sandbox| answer(plain, has_sandbox, false));
                assert_eq!(
                    answers,
                    [confined, unconfined, answer(grant, true, false), answer(grant, true, true)],
                    "{cause}"
                );
            }
            assert_eq!(answer(plain, false, true), answers[0], "{cause}: --idempotent takes the place of a sandbox");
            listed.push(cause);
        }
    }
    // Different events may have the same cause.
    listed.sort();
    listed.dedup();
    assert_eq!(listed, RerunCause::ALL);
}
