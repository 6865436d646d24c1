//! No result is forgotten: `jobs` lists those that wait, `rm` names those that it deletes, and `--resume` names the effects
//! that it repeats.

use crate::files::here::{in_folder, says};
use crate::trio::device;
use rc_rig::shell::Workplace;

/// Each leaves one file, which has the name of its job.
const LATER: &str = r#"touch a; echo '{"name": "flow", "tasks": {"a": {"task_type": "command", "payload": {"command": "seq 1 >flow"}}}}' >../f.json
    rc-node exec -d --here --name here -- sh -c 'seq 2 >here'
    rc-node submit --out out --name out -- sh -c 'seq 3 >out'
    rc-node batch submit --out batch --name batch --array 1-1 -- sh -c 'seq {} >batch'
    rc-node flow run --here ../f.json
    rc-node map -d --name map 'seq 4 >map; : {}' a
    rc-node wait here out batch flow map"#;
const NAMES: [&str; 5] = ["batch", "flow", "here", "map", "out"];

#[test]
fn jobs_lists_all_results_that_wait_with_a_line_that_writes_them() {
    in_folder(|place| {
        place.ok(LATER);
        assert!(!place.run("rc-node jobs").err.contains("left out"));
        place.ok("rc-node wait $(rc-node batch submit --here --array 1-2 -- true)");
        place.ok("rc-node exec -d --here -- true; for n in 1 2 3 4 5 6; do rc-node exec -- true; done");

        let said = place.run("cd ..; rc-node jobs -o json");
        let rows: Vec<serde_json::Value> = serde_json::from_str(&said.out).expect("a list");
        let waiting = rows.iter().filter(|row| row["fetch_line"].is_string());
        let mut names = Vec::from_iter(waiting.map(|row| row["name"].as_str().unwrap_or_default()));
        names.sort_unstable();
        assert_eq!(names, NAMES, "{said:?}");
        assert!(said.err.contains("older jobs are left out"), "{said:?}");

        for line in said.err.lines().filter_map(|line| line.split_once("to write them")?.1.split_once(": ")) {
            place.ok(&format!("cd ..; {}", line.1));
        }
        assert_eq!(place.ok("echo *"), "a batch flow here map out\n");
        assert!(!place.run("rc-node jobs 2>&1").out.contains("wait"));
    });
}

#[test]
fn rm_names_the_results_that_were_never_written() {
    in_folder(|place| {
        place.ok(LATER);
        for name in NAMES {
            let words = if name == "map" {
                "waited for `attach`: 1 (map)".to_owned()
            } else {
                format!("never fetched: {name}\n")
            };
            says(place, &format!("rc-node rm {name}"), &[&words]);
        }
        assert!(!place.run("rc-node jobs 2>&1").out.contains("wait"));

        let said = place.run("rc-node batch submit --out b --array 1-1 --wait -- sh -c 'seq {} >b'; rc-node rm last");
        assert!(said.code == 0 && !said.err.contains("deleted results"), "{said:?}");
    });
}

#[test]
fn files_that_map_holds_back_can_be_fetched_without_another_run() {
    in_folder(|place| {
        let said = place.run("echo SAT >a.cnf; rc-node map 'cat {} >{.}.out; exit 10' a.cnf").err;
        let line = said.split('`').find(|part| part.starts_with("rc-node workdir get")).expect(&said);
        assert_eq!(place.ok(&format!("mkdir got; cd got; {line} >&2; cat $(find . -name a.out)")), "SAT\n");
    });
}

#[test]
fn resume_names_the_begun_commands_with_a_grant() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,network_access", "--max-concurrent-tasks", "1"]);
    node.start();

    for (grant, named) in [("--allow-network", &["b"][..]), ("", &[])] {
        let place = Workplace::new(&node);
        let map = format!("rc-node map {grant} -j2 'sh {{}}'");
        place.ok(&format!(
            r#"echo 'true #######' >a; echo 'sleep 600' >b; echo true >c
            {map} a; {map} --resume a b c & job=$!
            for _ in $(seq 300); do rc-node ps | grep running | grep -q ' b$' && break; sleep 0.1; done
            kill $job; wait $job || true
            echo true >b"#
        ));

        let said = place.run(&format!("{map} --resume a b c"));
        let notices = said.err.lines().filter_map(|line| line.split_once(": an earlier run had begun"));
        let names = Vec::from_iter(notices.map(|(start, _)| start.trim_start_matches("rc-node: ")));
        assert_eq!((said.code, &names[..]), (0, named), "{said:?}");
        assert!(!place.run(&format!("echo : >>b; {map} --resume a b c")).err.contains("had begun"));
    }
}
