//! Schedules never stop silently: runs that cannot start, runs by hand, pauses, and devices with other time zone data.

use crate::schedule::{runs, statuses};
use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::wait::until;

use serde_json::Value;
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

fn add(trio: &Trio, at: usize, args: &[&str]) -> String {
    let said = trio.nodes[at].say(&[&["schedule", "add"], args].concat());
    assert_eq!(said.code, 0, "{said:?}");
    said.err
}

/// Waits until a schedule is in trouble of this kind, or in none.
fn trouble(trio: &Trio, name: &str, kind: Option<&str>) -> Value {
    let shown = || trio.nodes[0].get(&format!("/v1/schedules/{name}"));
    let is_so =
        |shown: Value| (shown["trouble"]["kind"].as_str() == kind).then(|| shown.clone()).ok_or(format!("{shown:#}"));
    until(&format!("the trouble of {name} is {kind:?}"), PATIENCE, || is_so(shown()?)).0["trouble"].clone()
}

#[test]
fn a_run_by_hand_obeys_overlap_and_a_late_or_failed_run_is_a_trouble() {
    let trio = Trio::alone();
    let run = |args: &[&str]| {
        let said = trio.nodes[0].say(&[&["schedule", "run"], args].concat());
        assert_eq!(said.code, 0, "{said:?}");
        (said.out.trim().to_owned(), said.err.contains("no run was started"))
    };
    for (overlap, is_held_back) in [("skip", true), ("queue", true), ("replace", false)] {
        add(
            &trio,
            0,
            &[overlap, "@yearly", "--overlap", overlap, "--late", "1s", "--type", "sleep", "-p", "duration=600"],
        );
        let ((first, _), second) = (run(&[overlap]), run(&[overlap]));
        assert_eq!((second.0 == first, second.1), (is_held_back, is_held_back), "{overlap}");
    }
    statuses(&trio, 0, "replace", &["cancelled", ""]);

    // A later run that has ended does not hide an earlier one.
    let ((first, _), (forced, _)) = (run(&["skip"]), run(&["skip", "--force"]));
    assert_ne!(first, forced);
    trio.nodes[0].say(&["cancel", &forced]);
    statuses(&trio, 0, "skip", &["", "cancelled"]);
    assert_eq!(run(&["skip"]), (first.clone(), true));
    assert_eq!(trouble(&trio, "skip", Some("late"))["task_id"], first);

    trio.nodes[0].say(&["schedule", "pause", "skip"]);
    trouble(&trio, "skip", None);
    assert!(add(&trio, 0, &["skip", "@yearly", "--type", "echo"]).contains("`rc-node schedule resume skip`"));
    assert_eq!(trio.nodes[0].json(&["schedule", "show", "skip"])["paused"], true);

    for name in ["skip", "queue", "replace"] {
        runs(&trio, 0, name)
            .expect("runs")
            .iter()
            .for_each(|run| _ = trio.nodes[0].say(&["cancel", run["task_id"].as_str().expect("an id")]));
    }
    for (expression, kind) in [("expression=1/0", Some("failed")), ("expression=1/1", None)] {
        add(&trio, 0, &["divide", "@yearly", "--type", "python_eval", "-p", expression]);
        run(&["divide"]);
        trouble(&trio, "divide", kind);
        let resumed = trio.nodes[0].api().call("POST", "/v1/schedules/divide/resume", "", PATIENCE).expect("an answer");
        assert_eq!(resumed.json()["trouble"]["kind"].as_str(), kind);
    }
    let never = trio.nodes[0].say(&["schedule", "add", "x", "@daily", "--late", "0s", "--type", "echo"]);
    assert!(never.code == 2 && never.err.contains("must be 1s to 365d"), "{never:?}");
}

/// A time zone file (RFC 8536) with one offset from UTC.
fn zone_file(offset_s: i32) -> Vec<u8> {
    let counts = [0_u32, 0, 0, 0, 1, 4].map(u32::to_be_bytes).concat();
    [&b"TZif"[..], &[0; 16], &counts, &offset_s.to_be_bytes(), &[0, 0], b"TST\0"].concat()
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn devices_with_other_time_zone_data_run_a_due_time_once() {
        /// The second and the third device see the due time so much later: long after the turn of the first, which comes
        /// within 10 s.
        const BEHIND_S: i32 = 20;
        let now_s = || SystemTime::now().duration_since(UNIX_EPOCH).expect("a set clock").as_secs();
        let zones = tempfile::tempdir().expect("a temporary directory");
        let write = |offset_s: i32| {
            for (name, behind_s) in NAMES.into_iter().zip([0, BEHIND_S, BEHIND_S]) {
                fs::create_dir_all(zones.path().join(name)).expect("a directory");
                fs::write(zones.path().join(name).join("Test"), zone_file(offset_s - behind_s)).expect("a file");
            }
        };
        // The nodes list the zones when they start, and read one when it is first used.
        write(0);
        let trio = Trio::start_with(&[], |node| {
            node.prefix = vec!["env".to_owned(), format!("TZDIR={}", zones.path().join(&node.name).display())];
        });
        let due_s = now_s() + 15;
        write(43_200 - i32::try_from(due_s % 86_400).expect("less than a day"));
        add(&trio, 0, &["noon", "0 12 * * *", "--zone", "Test", "--type", "echo"]);
        assert!(now_s() < due_s, "the schedule was added after its due time");
        statuses(&trio, 0, "noon", &["completed"]);
        // One of the others has the first or the second turn, and turns are 5 s apart.
        let over_s = due_s + u64::from(BEHIND_S.unsigned_abs()) + 8;
        until("another device has had its turn", PATIENCE, || {
            (now_s() >= over_s).then_some(()).ok_or_else(String::new)
        });
        assert_eq!(runs(&trio, 1, "noon").expect("runs").len(), 1);
    }

    #[test]
    #[ignore = "takes long"]
    fn a_run_that_waits_for_a_lost_device_holds_back_no_other() {
        let mut trio = Trio::start(&["--allow", "command"]);
        let flow = trio.nodes[0].dir.with_file_name("flow.json");
        let steps = r#"{"tasks": {"a": {"task_type": "echo"},
        "b": {"task_type": "echo", "after": ["a"], "requirements": {"only_devices": ["cellar"]}}}}"#;
        fs::write(&flow, steps).expect("a file");
        add(&trio, 1, &["all", "every 10s", "--all", "--", "sh", "-c", "test $RC_DEVICE != cellar || sleep 600"]);
        until("the first run is only left on one device", PATIENCE, || match &runs(&trio, 0, "all")?[..] {
            [first, ..] if first["detail"] == "2 of 3 tasks completed" => Ok(()),
            runs => Err(format!("{runs:#?}")),
        });
        trio.nodes[2].kill();
        add(&trio, 1, &["one", "every 10s", "--only-device", NAMES[2], "--", "true"]);
        add(&trio, 1, &["flow", "every 10s", "--flow", flow.to_str().expect("text")]);
        for name in ["one", "flow"] {
            statuses(&trio, 0, name, &["missed", ""]);
            let detail = trouble(&trio, name, Some("missed"))["detail"].to_string();
            assert!(detail.contains("waited for a device") && detail.contains(NAMES[2]), "{detail}");
        }
        let (list, doctor) = (trio.nodes[0].say(&["schedule", "ls"]), trio.nodes[0].say(&["doctor"]));
        assert!(list.out.contains(" missed ") && list.err.contains("one: a run was missed"), "{list:?}");
        assert!(doctor.code == 1 && doctor.out.contains("problem: the schedule one: a run was missed"), "{doctor:?}");
        assert!(trio.nodes[0].say(&["schedule", "show", "one"]).out.contains(" by barn\n"));

        add(&trio, 1, &["one", "every 10s", "--", "true"]);
        for name in ["one", "all"] {
            until("a later run completes", PATIENCE, || {
                let runs = runs(&trio, 0, name)?;
                let is_over = runs[0]["status"] == "missed" && runs.iter().any(|run| run["status"] == "completed");
                is_over.then_some(()).ok_or(format!("{runs:#?}"))
            });
            trouble(&trio, name, None);
        }
    }

    #[test]
    #[ignore = "takes long"]
    fn runs_that_replace_each_other_before_they_start_are_missed() {
        let trio = Trio::alone();
        let sleep = ["sleep", "-p", "duration=600"];
        let busy = trio.nodes[0].say(&[&["submit"], &sleep[..]].concat());
        assert_eq!(busy.code, 0, "{busy:?}");
        add(&trio, 0, &[&["alone", "every 10s", "--overlap", "replace", "--exclusive", "--type"], &sleep[..]].concat());
        statuses(&trio, 0, "alone", &["missed", ""]);
        trouble(&trio, "alone", Some("missed"));
    }
}
