//! A name means the whole job, with its runs of `retry --fresh`.

use crate::files::here::{in_folder, says};
use rc_rig::wait::until;
use serde_json::{Value, json};

#[test]
fn the_name_of_a_map_means_all_its_commands_and_retries() {
    crate::files::here::in_folder(|place| {
        place.ok("touch a b; echo 'echo 1 >$1.out; test $1 = b' >job.sh");
        let map = |name| place.run(&format!("rc-node map -j1 --name {name} 'sh job.sh {{}}' a b"));

        assert!(map("day").err.contains("rc-node workdir get"));
        assert_ne!(place.run("rc-node result day").code, 0);
        assert_eq!(place.ok("mkdir ../got; cd ../got; rc-node workdir get day >&2; cat $(find -name a.out)"), "1\n");
        place.ok("rc-node rm day; rm b.out");

        map("night");
        assert_eq!(place.ok("echo true >>job.sh; rc-node retry --fresh night; echo *.out"), "a.out b.out\n");
        assert_eq!(place.ok("rc-node undo night >&2; echo *.out"), "*.out\n");
        assert_eq!(place.ok("rc-node undo --redo night >&2; echo *.out"), "a.out b.out\n");
    });
}

#[test]
#[ignore = "takes long"]
fn a_fresh_retry_is_a_part_of_the_job_that_it_mends() {
    in_folder(|place| {
        let json =
            |line: &str| serde_json::from_str::<Value>(&place.ok(&format!("rc-node {line} -o json"))).expect("JSON");
        for (name, flag) in [("day", ""), ("night", "--detach")] {
            let script = |good| {
                place.ok(&format!("echo 'echo $1; cp $1 $1.{name}; case $1 in {good}) ;; *) exit 3; esac' >job.sh"))
            };
            script("a");
            place.run(&format!(
                "touch a b c; rc-node map {flag} --name {name} 'sh job.sh {{}}' a b c; rc-node wait {name}"
            ));
            let id = json(&format!("show {name}"))["batch_id"].as_str().expect("an id").to_owned();

            for (good, counts, code) in
                [("b", json!({"completed": 2, "failed": 1}), 9), ("c", json!({"completed": 3}), 0)]
            {
                script(good);
                place.run(&format!("rc-node retry --fresh {name}; rc-node attach {name}"));
                for text in [name, &id] {
                    assert_eq!(json(&format!("show {text}"))["by_status"], counts, "{name} after {good}");
                    assert_eq!(place.run(&format!("rc-node wait {text}")).code, code, "{name} after {good}");
                }
                for (list, field) in [("jobs", "id"), ("jobs --all", "batch_id")] {
                    let rows = json(list);
                    let rows = rows.as_array().expect("a list").iter().filter(|row| row["name"] == name);
                    assert_eq!(
                        Vec::from_iter(rows.map(|row| (&row[field], &row["by_status"]))),
                        [(&json!(id), &counts)]
                    );
                }
            }

            let rows = json(&format!("result {id}"));
            assert!(
                rows.as_array()
                    .is_some_and(|rows| rows.len() == 3 && rows.iter().all(|row| row["status"] == "completed")),
                "{rows}"
            );
            assert_eq!(place.node.get(&format!("/v1/targets/{name}")).expect("an answer")["job"]["batch_id"], id);
            let task = rows[0]["task_id"].as_str().expect("an id");
            assert!(place.node.get(&format!("/v1/targets/{task}")).expect("an answer")["part_of"].is_string());
            assert_eq!(place.ok(&format!("rc-node rm {name} -o id")).trim(), id);
            assert_eq!(place.ok(&format!("rc-node undo {name} >&2; echo *.{name}")), format!("*.{name}\n"));
        }
    });
}

#[test]
fn a_task_does_not_hide_the_failure_of_a_job_with_its_name() {
    in_folder(|place| {
        let step = |line| json!({ "task_type": "command", "payload": { "command": line } });
        let flow = json!({ "name": "build", "tasks": { "build": step("echo fine"), "test": step("false") } });
        place.ok("rc-node exec --name sweep -- echo fine");
        place.run("rc-node batch submit --name sweep --array 1-2 --wait -- test 1 = {}");
        place.run(&format!("echo '{flow}' | rc-node flow run --wait -"));

        // `result` is about the task alone if the job is its own.
        for (line, code) in [("result sweep", 9), ("wait sweep", 9), ("result build", 0), ("wait build", 9)] {
            let said = place.run(&format!("rc-node {line}"));
            assert_eq!((said.code, said.out.as_str()), (code, "fine\n"), "{line}: {said:?}");
            assert!(said.err.contains("of that name, which has failed"), "{line}: {said:?}");
        }
        says(place, "rc-node exec --name sweep -- true; rc-node wait sweep", &["for the batch of that name"]);
    });
}

#[test]
fn a_task_that_has_ended_leaves_cancel_and_retry_to_the_newer_job() {
    in_folder(|place| {
        place.ok("for name in slow bad all; do rc-node exec --name $name -- true; done");
        place.ok("rc-node batch submit --name slow --array 1-2 -- sleep 600; rc-node cancel slow");
        // A task that has started is `cancelling` until its device has stopped it.
        let ended = place.run("rc-node batch show slow --wait=60s");
        assert!(ended.out.contains("2 cancelled"), "{ended:?}");

        place.run("rc-node batch submit --name bad --array 1-2 --wait -- false");
        assert_eq!(place.ok("rc-node retry bad -o json | grep -o '\"tasks\": *2' | wc -l"), "1\n");

        place.run("rc-node exec --all --name all -- false");
        assert_ne!(place.run("rc-node wait all").code, 0);
    });
}

#[test]
#[ignore = "needs script"]
fn cancel_last_offers_the_whole_job_on_a_terminal() {
    rc_rig::needs!(Program("script"));
    in_folder(|place| {
        for (answer, cancelled) in [("n", 1), ("y", 3)] {
            place.ok(&format!("rc-node batch submit --name {answer} --array 1-3 -- sh -c 'sleep 600 # {{}}'"));
            let said = place.ok(&format!("echo {answer} | script -qec 'rc-node cancel last' /dev/null"));
            assert!(said.contains("Cancel the whole job?"), "{said}");
            until("they are cancelled", crate::trio::PATIENCE, || {
                let job = place.node.json(&["batch", "show", answer]);
                (job["cancelled"] == cancelled).then_some(()).ok_or(job.to_string())
            });
        }
    });
}
