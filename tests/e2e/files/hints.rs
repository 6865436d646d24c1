//! The hints about files that were not sent, and about files that have not come back.

use crate::files::here::{in_folder, says};

#[test]
#[ignore = "takes long"]
fn a_failure_names_the_file_that_has_stayed_and_no_flag_that_the_line_has() {
    in_folder(|place| {
        place.ok("mkdir d; touch 'd/a b'; echo 'echo job; cat \"$PWD/d/a b\"; exit 1' > job");
        for line in [
            "exec FLAG -- sh job",
            "map FLAG sh job",
            "submit command FLAG -p 'command=sh job' --wait",
            "batch submit FLAG --array 1-1 --wait -- sh job",
        ] {
            let line = |flag| format!("rc-node {}", line.replace("FLAG", flag));
            place.fails(&line("--in job"), "add --here to send this directory, or only --in 'd/a b'");
            for flag in ["--in .", "--here", "--in job --data d"] {
                let said = place.run(&line(flag));
                assert!(said.code == 1 && !said.err.contains("--in") && !said.err.contains("--here"), "{said:?}");
            }
        }
        place.fails("echo d > .rcignore; rc-node exec --here -- sh job", "to send it, add --in 'd/a b'");
    });
}

#[test]
fn every_verb_that_waits_names_the_files_that_stay_on_a_device() {
    in_folder(|place| {
        place.ok("echo 'tasks: {a: {task_type: command, payload: {command: touch made}}}' > f.yaml");
        for line in [
            "exec -- touch made",
            "exec --all -- touch made",
            "submit command -p 'command=touch made' --wait",
            "wait last",
            "attach last",
            "wait $(rc-node exec -d --out made -- touch made) $(rc-node exec -d -- true)",
            "batch submit --array 1-1 --wait -- touch made",
            "batch show last --wait",
            "batch results last --wait",
            "flow run f.yaml --wait",
            "flow show last --wait",
        ] {
            says(place, &format!("rc-node {line}"), &["made", "--out"]);
        }
    });
}

#[test]
fn map_says_what_each_command_sees_of_the_folder() {
    in_folder(|place| {
        place.ok("echo 0 > n; echo 'import base' > a.py; touch base.py");
        says(place, "rc-node map --here 'echo $(($(cat n) + 1)) > n; : {}' *.py", &["same change to n"]);
        place.fails("rc-node run a.py", "rc-node exec --here -- python3 a.py");

        let said = place.run("truncate -s 17M base.py; echo 'wc base.py' > job; rc-node map --here 'sh job {}' *.py");
        assert!(said.err.contains("--in base.py") && !said.err.contains("short name"), "{said:?}");
    });
}
