//! `--here`: what goes along, what comes back, and the clients that have it.

use crate::cli::mcp::Server;
use crate::trio::{PATIENCE, address, device};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::json;

/// Runs a test in an empty directory of a single device.
pub fn in_folder(test: impl FnOnce(&Workplace<'_>)) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    test(&Workplace::new(&node));
}

/// Runs a script that must succeed and say all of these words. Returns its output.
#[track_caller]
pub fn says(place: &Workplace<'_>, script: &str, words: &[&str]) -> String {
    let said = place.run(script);
    assert!(said.code == 0 && words.iter().all(|word| said.err.contains(word)), "{script}\n{said:?}");
    said.out
}

#[test]
fn all_goes_along_except_what_is_named_or_marks_itself() {
    in_folder(|place| {
        place.ok("mkdir .git target v .rc-node-backup; echo o > .gitignore; echo big > .rcignore
            touch .env o big .git/HEAD target/CACHEDIR.TAG v/pyvenv.cfg .rc-node-backup/old");
        let line = "rc-node exec --here -- find . -type f | LC_ALL=C sort | xargs";
        let listed = says(place, line, &["5 files", "among them: .env; left out: big, target, v\n"]);
        assert_eq!(listed, "./.env ./.git/HEAD ./.gitignore ./.rcignore ./o\n");

        for verb in ["exec --here -- sh -c 'CMD'", "map --here -N0 'CMD' 1"] {
            let line = |command| format!("rc-node {}", verb.replace("CMD", command));
            says(place, &line("rm .git/HEAD; touch .git/new"), &["changes in .git do not come back"]);
            assert_eq!(place.ok("ls -A .git"), "HEAD\n");
            place.fails(&format!("HOME=$PWD {}", line("true")), "home directory");
            if place.node.sandbox_level() == 2 {
                assert_eq!(place.ok(&line("pwd")), place.ok("pwd -P"));
            }
        }
    });
}

#[test]
#[ignore = "takes long"]
fn every_verb_brings_the_changes_and_keeps_removed_files_aside() {
    in_folder(|place| {
        place.ok("echo 'cat .env old > new; rm old' > job; echo e > .env
            echo 'tasks: {a: {task_type: command, payload: {command: sh job}}}' > f.yaml");
        for line in [
            "exec --here -- sh job",
            "attach $(rc-node exec --here --detach -- sh job)",
            "submit command --here -p 'command=sh job' --wait",
            "batch submit --here --array 1-1 --wait -- sh job",
            "flow run --here f.yaml --wait",
            "map --here 'sh job' old",
            "map --here 'sh job' ::: 1",
            "map --here --pipe 'sh job' f.yaml",
            "attach $(rc-node map --here --detach 'sh job' f.yaml)",
        ] {
            place.ok(&format!("rm -rf new .rc-node-backup; echo o > old; rc-node {line}"));
            assert_eq!(place.ok("test ! -e old; cat new .rc-node-backup/old.*"), "e\no\no\n", "{line}");
        }

        place.ok("echo o > old; rc-node exec --here --detach -- sh job; echo mine > old");
        place.fails("rc-node attach last", "it was changed after it was sent");
        assert_eq!(place.ok("cat old"), "mine\n");
    });
}

#[test]
fn commands_see_the_folder_as_it_was_and_lose_nothing() {
    in_folder(|place| {
        place.ok("touch 1 2 3; echo 'cat state log > $1.seen; echo $1 >> log; echo $1 > state; echo s > same' > job");
        for line in ["map --here -j1 'sh job' 1 2 3", "batch submit --here -j1 --array 1-3 --wait -- sh job"] {
            place.ok("rm -rf .rc-node-backup *.seen; echo 0 | tee log state same");
            place.fails(&format!("rc-node {line}"), ".rc-node-backup/state.");
            let found = place.ok("echo $(cat *.seen) / $(sort log) / $(sort state .rc-node-backup/*)");
            assert_eq!(found, "0 0 0 0 0 0 / 0 1 2 3 / 1 2 3\n", "{line}");
        }

        let adds = "rc-node map --here -k 'echo {} >> all' 1 2 3";
        assert_eq!(place.ok(&format!("{adds}; {adds}; xargs < all")), "1 2 3 1 2 3\n");
    });
}

#[test]
fn a_step_of_a_flow_changes_the_results_that_it_has_got() {
    in_folder(|place| {
        let second = json!({ "command": "cat .env t > f; rm t", "in": ["{{tasks.a.result.files}}"] });
        let tasks = json!({ "a": { "payload": { "command": "echo a | tee f t" } }, "b": { "payload": second } });
        let flow = json!({ "defaults": { "task_type": "command" }, "tasks": tasks });
        place.ok(&format!("echo e > .env; echo '{flow}' | rc-node flow run --here --wait -"));
        assert_eq!(place.ok("ls; cat f"), "f\ne\na\n");
    });
}

#[test]
#[ignore = "takes long"]
fn large_inputs_of_other_commands_stay_at_home() {
    in_folder(|place| {
        place.ok("mkdir -p in runs/a runs/b; touch in/1.dat in/2.dat in/conf runs/a/.x runs/b/.y
            truncate -s 9M in/*.dat runs/*/.[xy]");
        for line in ["MAP in/*.dat", "ls in/*.dat | MAP", "MAP -r in --include '*.dat'", "MAP ::: in/*.dat"] {
            let line = line.replace("MAP", "rc-node map --here -k ': {}; echo in/*'");
            assert_eq!(place.ok(&line), "in/1.dat in/conf\nin/2.dat in/conf\n", "{line}");
        }
        let line = "rc-node map --here 'echo $(find runs -type f) > {}/seen' runs/*; cat runs/*/seen";
        assert_eq!(place.ok(line), "runs/a/.x\nruns/b/.y\n");

        let line = "rc-node map --here --resume -N10 'ls in | wc -l; gzip {}' $(seq -f in/%g.dat 20)";
        assert_eq!(
            place.ok(&format!("truncate -s 1M $(seq -f in/%g.dat 20); {line}; ls in | grep -v gz")),
            "11\n11\nconf\n"
        );
        says(place, line, &["20 done before"]);
    });
}

#[test]
fn it_combines_with_data_caches_and_a_destination() {
    in_folder(|place| {
        place.ok(
            "mkdir d; echo m > d/model; echo a > a; echo up > ../up; echo 'cat d/model ../up >> c/n; cp c/n r' > job",
        );
        let flags = "--here --data d/model --cache c:c --in ../up";
        let found =
            place.ok(&format!("rc-node exec {flags} -- sh job; rc-node map {flags} 'sh job' a; echo * $(cat r)"));
        assert_eq!(found, "a d job r m up m up\n");
        assert_eq!(place.ok("rc-node map --here --to out 'cat d/* {} > {}.2; rm {}' a; cat a out/a.2"), "a\nm\na\n");
    });
}

#[test]
fn an_assistant_changes_the_folder_only_if_the_user_allows_it() {
    in_folder(|place| {
        place.ok("echo e > .env; mkdir ../other; ln -s ../other link; echo link > .rcignore");
        let run = |more: &[&str], command: &str| {
            let flags = [&["--files", place.here.to_str().expect("text")], more].concat();
            Server::start(place.node, &flags).call("run_command", &json!({ "command": command, "here": true }))
        };

        assert!(matches!(run(&[], "mv .env new"), (text, false) if text.contains("mcp --here")));
        assert_eq!(place.ok("ls"), "link\n");
        assert!(!run(&["--here"], "mv .env new").1);
        assert!(run(&["--here"], "mkdir link; touch link/a").1);
        assert_eq!(place.ok("test ! -e .env; cat new; ls -A ../other"), "e\n");
    });
}

#[test]
fn a_worker_only_device_gets_the_folder_only_by_name() {
    in_folder(|place| {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let peer = address(place.node);
        let mut guest = device(&dir, "barn", &["--allow", "command", "--peer", &peer]);
        let words = place.ok("rc-node peers certify >&2; rc-node invite --words --role worker-only");
        Workplace::new(&guest).ok(&format!("rc-node join {} --peer {peer}", words.trim()));
        guest.start();
        until("barn works", PATIENCE, || {
            let said = place.run("rc-node exec --all -- echo");
            said.out.contains("barn").then_some(()).ok_or(said.err)
        });

        place.ok("echo sesame > .env");
        assert_eq!(says(place, "rc-node exec --all --here -- cat .env", &["worker-only"]), "attic | sesame\n");
        says(
            place,
            "rc-node map --name six --here true ::: 1 2 3 4 5 6; rc-node show six",
            &["barn could not help", "worker-only"],
        );
        place.ok("rc-node batch submit --here --array 1-6 --wait -- true");
        let has_it = || place.run(&format!("grep -rq sesame {}", guest.dir.display())).code == 0;
        assert!(!has_it());
        assert_eq!(place.ok("rc-node exec --here --only-device barn -- cat .env"), "sesame\n");
        assert!(has_it());
    });
}

#[test]
fn a_file_is_standard_input_unless_a_loop_reads_it() {
    in_folder(|place| {
        assert_eq!(place.ok("seq 2 > f; rc-node exec --here -- cat < f; rc-node exec -- cat < f"), "1\n2\n");
        assert_eq!(place.ok("while read n; do rc-node exec --here -- echo $n; done < f"), "1\n2\n");
        says(place, "echo a | rc-node exec --here -- cat", &["-i passes it on"]);
    });
}

#[test]
fn a_directory_keeps_no_trace_of_a_removed_file() {
    in_folder(|place| {
        for line in ["exec --here -- rm site/draft", "map --here -N0 'rm site/draft' 1"] {
            place.ok(&format!("rm -rf .rc-node-backup; mkdir -p site; echo a | tee site/draft site/i; rc-node {line}"));
            assert_eq!(place.ok("ls -A site; cat .rc-node-backup/site/draft.*"), "i\na\n", "{line}");
        }
    });
}

#[test]
fn attach_writes_the_files_of_out_where_the_command_was_started() {
    in_folder(|place| {
        for (verb, code) in [("exec --detach", 0), ("exec --detach", 3), ("submit -o id", 0)] {
            let script = format!("mkdir -p d; echo {code} | tee d/f >made; exit {code}");
            let id = place.ok(&format!("rc-node {verb} --out made --out d/ -- sh -c '{script}'"));
            let attach = format!("rc-node attach {}", id.trim());

            let elsewhere =
                says(place, &format!("mkdir -p ../other; cd ../other; {attach} || true; ls"), &["--out DIR"]);
            assert_eq!(elsewhere, "", "{verb}");
            assert_eq!(place.run(&attach).code, code, "{verb}");
            assert_eq!(place.ok("cat made d/f"), format!("{code}\n{code}\n"), "{verb}");
            assert_eq!(
                place.ok(&format!("echo edited >made; {attach} || true; cat made; rm -r made d")),
                "edited\n",
                "{verb}"
            );
        }
    });
}
