//! Each case runs through all clients that work in a folder, and must end alike in all of them.

use crate::trio::device;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::shell::Workplace;
use serde_json::json;

/// A way to run the shell line `$LINE` as the job `$JOB`, and to fetch its results later.
struct FolderClient {
    name: &'static str,
    submit: &'static str,
    fetch: &'static str,
    /// How often the line runs.
    commands: usize,
}

const CLIENTS: [FolderClient; 4] = [
    FolderClient {
        name: "exec",
        submit: r#"exec -d --here --name $JOB -- sh -c "$LINE""#,
        fetch: "attach",
        commands: 1,
    },
    FolderClient {
        name: "map",
        submit: r#"map -d --here --name $JOB -N0 "$LINE" ::: 1 2"#,
        fetch: "attach",
        commands: 2,
    },
    FolderClient {
        name: "batch",
        submit: r#"batch submit --here --name $JOB --array 1-2 -- sh -c "$LINE""#,
        fetch: "batch files",
        commands: 2,
    },
    FolderClient { name: "flow", submit: "flow run --here ../flow.json", fetch: "batch files", commands: 2 },
];

/// Runs a script for each client, in a new folder. Its function `run` runs the line, and `fetch` writes the results.
/// `$JOB` differs for each client, also in the line. `expected` gets the number of commands.
fn in_all_clients(line: &str, script: &str, expected: impl Fn(usize) -> String) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,software"]);
    node.start();

    for FolderClient { name, submit, fetch, commands } in CLIENTS {
        let place = Workplace::new(&node);
        let job = format!("my{name}");
        let line = line.replace("$JOB", &job);
        let task = json!({ "task_type": "command", "payload": { "argv": ["sh", "-c", line] } });
        let flow = json!({ "name": job, "tasks": { "a": task, "b": task } });
        std::fs::write(place.here.join("../flow.json"), flow.to_string()).expect("room");

        let said = place.run(&format!(
            "JOB={job} LINE='{line}'; echo old >source
            run() {{ rc-node {submit} >&2; rc-node wait $JOB >&2; }}; fetch() {{ rc-node {fetch} $JOB >&2; }}
            {script}"
        ));
        assert_eq!((said.code, said.out), (0, expected(commands)), "{name}: {}", said.err);
    }
}

#[test]
fn fetching_again_leaves_an_edited_result_alone() {
    let script = "run; fetch; echo mine >>report; fetch; cat report";
    in_all_clients("cp source report", script, |_| "old\nmine\n".to_owned());
}

#[test]
fn each_command_adds_its_line_to_a_log_once() {
    for before in ["true", "touch log"] {
        let script = format!("{before}; run; fetch; fetch; cat log");
        in_all_clients("echo row >>log", &script, |commands| "row\n".repeat(commands));
    }
}

#[test]
fn a_log_that_is_fetched_in_parts_has_each_line_once() {
    crate::here::in_folder(|place| {
        for (flags, dir) in [("--out log", ""), ("--here", "."), ("--here --idempotency-key k", "$PWD")] {
            let lines = place.ok(&format!(
                "rc-node batch submit {flags} --array 1-3 -- sh -c 'test {{}} != 1 || sleep 3; echo {{}} >>log' >&2
                until rc-node batch files last {dir}; do sleep 0.5; done; rc-node batch files last; sort log; rm log"
            ));
            assert_eq!(lines, "1\n2\n3\n", "{flags}");
        }
    });
}

#[test]
fn two_fetches_at_once_add_each_line_once() {
    crate::here::in_folder(|place| {
        place.ok("rc-node batch submit --name rows --here --array 1-40 -- sh -c 'echo {} >>log'; rc-node wait rows");
        let lines = place.ok("rc-node batch files rows & rc-node batch files rows; wait $!; sort -n log");
        assert_eq!(lines, place.ok("seq 40"));
    });
}

#[test]
fn results_are_older_than_an_edit_that_they_have_missed() {
    let script = "run; echo new >source; sleep 0.1; fetch; ls -t page source";
    in_all_clients("cat source >page", script, |_| "source\npage\n".to_owned());
}

#[test]
fn fetching_in_another_folder_removes_nothing_there() {
    let script = "cp -a . ../other; run; (cd ../other; fetch; cat source); fetch; ls";
    in_all_clients("cat source >packed; rm source", script, |_| "old\npacked\n".to_owned());
}

/// Installs a program with the name of the job, which only this shell has.
const OWN_PROGRAM: &str =
    r"mkdir ../bin; printf '#!/bin/sh\necho row\n' >../bin/$JOB; chmod +x ../bin/*; PATH=$PWD/../bin:$PATH";

#[test]
fn a_named_program_of_the_shell_goes_along() {
    in_all_clients("$JOB >rows", &format!("{OWN_PROGRAM}; run; fetch; cat rows"), |_| "row\n".to_owned());
}

#[test]
#[ignore = "needs sandbox level 1"]
fn a_hidden_program_of_the_shell_is_named() {
    let script =
        format!("{OWN_PROGRAM}; echo $JOB >name; run; rc-node show last | grep -om1 'no available device has'");
    in_all_clients("$(cat name) 2>&- | wc -l", &script, |_| "no available device has\n".to_owned());
}

#[test]
#[ignore = "needs curl"]
fn attach_repeats_no_request_for_results_that_the_user_has_deleted() {
    rc_rig::needs!(Program("curl"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,network_access"]);
    node.start();
    let requests = WebhookReceiver::start();
    let line = format!("curl -sd 1 {}; head -c 300000 /dev/urandom >{{}}.out", requests.url());

    for (name, flags) in [("plain", ""), ("folder", "--here")] {
        let place = Workplace::new(&node);
        place.ok(&format!(
            "touch a; rc-node map -d --name {name} --allow-network {flags} '{line}' a; rc-node wait {name}"
        ));
        assert!(place.run(&format!("rc-node rm {name}")).err.contains("results that waited for `attach`: 1"));
        place.fails(&format!("rc-node attach {name}"), "would repeat its effects");
    }
    assert_eq!(requests.messages().len(), 2);
}

#[test]
fn the_name_of_a_map_means_all_its_commands_and_retries() {
    crate::here::in_folder(|place| {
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
