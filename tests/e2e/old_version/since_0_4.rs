//! The kept folders and jobs of release 0.4.0 are still there after an upgrade, and work in a mixed cluster. Published
//! services need a LAN: see `tests/lan/old_version.rs`.

use super::since_0_3::{queue_in, run_in};
use super::{COMMANDS, UPGRADED, old_cluster, release, upgrade};
use crate::map::jobs::counts;
use crate::trio::PATIENCE;
use rc_rig::served::{SERVING, must};
use rc_rig::wait::until;
use serde_json::json;

#[test]
#[ignore = "compares with a release"]
fn a_stored_schedule_has_the_home_that_its_release_gave_it() {
    let add = "rc-node schedule add job @yearly --here --only-device barn -- sh -c 'echo >>~/runs; wc -l <~/runs' >&2";
    let run_twice = "for run in 1 2; do rc-node attach $(rc-node schedule run job --force); done | xargs";
    let expected = if release().1 == "0.4.0" { ["1 1\n", "1 1\n", "1 2\n"] } else { ["1 2\n", "3 4\n", "5 6\n"] };
    let mut trio = old_cluster(&SERVING);
    let folder = tempfile::tempdir().expect("a temporary directory");

    let before = run_in(&folder, &trio.nodes[1], &format!("touch page; {add}; {run_twice}"));
    upgrade(&mut trio, &["barn"]);
    let after = run_in(&folder, &trio.nodes[1], run_twice);
    let updated = run_in(&folder, &trio.nodes[1], &format!("echo new >page; {add}; {run_twice}"));
    assert_eq!([before, after, updated], expected);
}

#[test]
#[ignore = "compares with a release"]
fn a_kept_folder_keeps_its_files_and_knows_who_changed_them() {
    let add = "rc-node schedule add job @yearly --here --only-device barn -- sh go >&2";
    let run = "rc-node attach $(rc-node schedule run job --force)";
    for names in UPGRADED {
        let mut trio = old_cluster(&SERVING);
        let folder = tempfile::tempdir().expect("a temporary directory");
        let files = "echo a >.env; echo 0 >log; echo 'cat .env >>log; xargs <log' >go";
        assert_eq!(run_in(&folder, &trio.nodes[1], &format!("{files}; {add}; {run}")), "0 a\n");
        upgrade(&mut trio, names);

        let on = |node: usize, line: &str| run_in(&folder, &trio.nodes[node], line);
        assert_eq!(on(0, run), "0 a a\n");
        assert_eq!(on(1, &format!("echo b >.env; {add}; {run}")), "0 a a b\n");
        assert!(on(1, &format!("echo mine >log; ! ({add}) 2>&1")).contains("have changed log"));
        assert_eq!(on(1, "rc-node volume get job; xargs <log"), "0 a a b\n");
        assert_eq!(on(0, "rc-node volume get job copy; xargs <copy/log"), "0 a a b\n");
    }
}

#[test]
#[ignore = "compares with a release"]
fn each_kind_of_job_keeps_its_name_its_command_and_its_counts() {
    let step = |line| json!({"task_type": "command", "payload": {"command": line}});
    let flow = json!({"name": "flow", "tasks": {"a": step("echo first"), "b": step("sleep 600")}});
    let jobs = [
        ("map", "map -d --name map sh a b"),
        ("batch", "batch submit --name batch --array 0-1 -- sh -c 'sleep $(({} * 600)); echo first'"),
        ("flow", "flow run f.json"),
    ];
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        let dir = tempfile::tempdir().expect("a temporary directory");
        run_in(&dir, &trio.nodes[1], &format!("echo echo first >a; echo sleep 600 >b; echo '{flow}' >f.json"));
        for (name, line) in jobs {
            queue_in(&dir, &trio.nodes[1], &format!("rc-node {line}"));
            counts(&trio.nodes[0], name, &[("/total", 2), ("/completed", 1)]);
        }
        let listed = |node: &rc_rig::device::Device| {
            let look = || {
                let rows = node.get("/v1/jobs")?;
                let all = rows.as_array().filter(|all| all.len() == jobs.len()).ok_or(format!("{rows:#}"))?;
                Ok(Vec::from_iter(all.iter().map(|row| json!([row["name"], row["command"]]))))
            };
            until("all jobs are listed", PATIENCE, look).0
        };
        let before = listed(&trio.nodes[1]);
        upgrade(&mut trio, names);

        let [attic, barn] = [&trio.nodes[0], &trio.nodes[1]];
        assert_eq!([&listed(attic), &listed(barn)], [&before; 2]);
        for (name, _) in jobs {
            counts(barn, name, &[("/total", 2), ("/completed", 1)]);
            assert_eq!(barn.say(&["logs", name]).out, "first\n", "{name}");
            must(barn, &["cancel", name]);
            assert_eq!(attic.say(&["wait", name]).code, 9, "{name}");
            assert_eq!(barn.json(&["retry", name])["tasks"], 1, "{name}");
        }
    }
}
