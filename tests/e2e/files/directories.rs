//! Directories go along with a command, and the files that it changes in them come back.

use crate::trio::{PATIENCE, Trio, device};
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// Runs a line in `dir`, which is the home directory, with `rc-node` for this node.
pub fn shell(node: &Device, dir: &Path, line: &str) -> CliOutput {
    let (mut command, model) = (Command::new("sh"), node.command(&[]));
    let programs = node.program.parent().expect("a directory").display();
    let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
    command.envs(model.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.args(["-ec", line]).current_dir(dir).env("HOME", dir).env("PATH", path);
    finish(command, b"")
}

#[track_caller]
fn run(node: &Device, dir: &Path, line: &str) -> CliOutput {
    let said = shell(node, dir, line);
    assert_eq!(said.code, 0, "{line}: {said:?}");
    said
}

/// A node, and a home directory with the directory `p`.
fn project(more: &[&str]) -> (TempDir, Device, TempDir) {
    let [data, home] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&data, "attic", &[&["--allow", "command"], more].concat());
    node.start();
    run(
        &node,
        home.path(),
        "mkdir -p p/src p/build; cd p; for f in a b c src/d build/old; do echo $f > $f; done; echo build > .gitignore",
    );
    (data, node, home)
}

#[cfg(target_os = "linux")]
#[test]
fn a_directory_arrives_with_modes_dates_and_links_and_without_ignored_files() {
    let (trio, home) = (Trio::start(&["--allow", "command"]), tempfile::tempdir().expect("a temporary directory"));
    let run = |at: usize, line: &str| run(&trio.nodes[at], home.path(), line).out;
    let make = r#"mkdir -p p/src/empty p/fixed p/.git; cd p; echo '*.o' > .gitignore; touch a.o .git/HEAD src/b.o
        echo text > "src/$(printf 'caf\351')"; echo x > fixed/x; head -c 400000 /dev/urandom > large; ln large same
        printf '#!/bin/sh\necho ran' > run; ln -s src/none link; chmod 750 run; chmod 600 large; chmod 555 fixed
        touch -h -d '2001-02-03 04:05:06.789' link run src"#;
    run(0, make);
    let list = r#"find . -mindepth 1 ! -name "*.o" ! -path "./.git/*" ! -name .git -printf "%p %y %m %T@ %l\n" | LC_ALL=C sort; cat src/caf* large | cksum; stat -c %h same"#;
    let expected = run(0, &format!("cd p; {list}"));
    let exec = "rc-node exec --only-device barn";
    assert_eq!(run(0, &format!("cd p; {exec} --in . -- sh -c '{list}'")), expected);
    assert_eq!(run(0, &format!("{exec} --in p/ -- sh -c 'cd p; {list}'")), expected);
    assert_eq!(
        run(0, &format!("{exec} --in p:x/y -- sh -c 'x/y/run; ls -A x/y | xargs'")),
        "ran\n.gitignore fixed large link run same src\n"
    );
    // A file and a deeper directory win.
    let line = format!("cd p; {exec} --in . --in run:fixed/x --in fixed:src -- sh -c 'fixed/x; cat src/x src/caf*'");
    assert_eq!(run(0, &line), "ran\nx\ntext\n");

    let root = run(0, "rc-node blob put p");
    assert_eq!(run(2, &format!("rc-node blob get {} -f copy/; cd copy; {list}", root.trim())), expected);
    let said = shell(&trio.nodes[2], home.path(), &format!("rc-node blob get {} -f copy/", root.trim()));
    assert!(said.code == 2 && said.err.contains("copy/ is not empty"), "{said:?}");
    run(0, "chmod -R u+w .");
}

#[test]
#[ignore = "takes long"]
fn an_accepted_task_keeps_its_directory_when_the_submitter_dies() {
    let mut trio = Trio::start(&["--allow", "command"]);
    let home = tempfile::tempdir().expect("a temporary directory");
    assert_eq!(trio.nodes[1].say(&["peers", "pause", "barn"]).code, 0);
    let line = r#"mkdir p; cd p; seq 600 | split -l 1 -a 3; seq 100000 > large
        rc-node submit command -p 'command=cat x* large | wc -l' --in . --only-device barn || test $? = 7"#;
    let said = run(&trio.nodes[0], home.path(), line);
    assert!(said.err.contains("stored on 2 devices") || said.err.contains("stored on 3 devices"), "{said:?}");
    trio.nodes[0].kill();
    assert_eq!(trio.nodes[1].say(&["peers", "resume", "barn"]).code, 0);
    let result = trio.nodes[1].result(said.out.trim(), PATIENCE);
    assert_eq!(result["result"]["stdout"].as_str().map(str::trim), Some("100600"), "{result:#}");
}

#[test]
fn only_changed_files_come_back_and_they_replace_what_the_command_has_seen() {
    let (_data, node, home) = project(&[]);
    let run = |line: &str| run(&node, home.path(), &format!("cd p; {line}"));
    let command = "echo more >> a; echo new > src/new; sed s/c/C/ link > t; mv t link; rm b; chmod 700 src";
    let said = run(&format!(
        "ln -s c link; ln a same; touch -t 200101010000 src; rc-node exec --in . --out . -- sh -c '{command}'"
    ));
    assert_eq!(said.err, "rc-node: the command has removed its copy of b; yours stays\n");
    assert_eq!(run("cat a b c link src/new; find . -name .rc-node-backup -o -type l").out, "a\nmore\nb\nc\nC\nnew\n");
    assert_eq!(run("cat same; find src -type d -perm 700").out, "a\nmore\nsrc\n");
    let result = node.json(&["result", "last"]).to_string();
    assert!(result.contains("src/new") && !result.contains("src/d") && !result.contains(".gitignore"), "{result}");

    // The command has not seen an ignored file, and gets its directory empty.
    let said = run(
        "rc-node exec --in . --out build/old -- sh -c 'rm b; ls build; cp a build/old'; cat build/.rc-node-backup/*",
    );
    assert!(
        said.out == "build/old\n" && said.err.lines().count() == 1 && said.err.contains("has not seen"),
        "{said:?}"
    );

    let said = run("rc-node exec --in . --in src:other -- sh -c 'test -f a && test -f src/d && ! test -f build/old'");
    assert_eq!(said.err, "rc-node: the command names build/old, which does not go along without --in\n");
}

#[test]
fn a_file_that_is_saved_again_meanwhile_stays() {
    let (_data, node, home) = project(&[]);
    let line = "rc-node submit command -p 'command=echo there | tee p/a p/b' --in p --out p --wait > /dev/null
        sleep 0.05; echo here | tee p/a > p/c; rc-node result last --out .";
    let said = shell(&node, home.path(), line);
    assert!(said.code == 1 && said.err.contains("p/a was changed here after it was sent"), "{said:?}");
    assert_eq!(run(&node, home.path(), "cd p; cat a b c .rc-node-backup/*").out, "here\nthere\nhere\nthere\n");
}

#[test]
fn results_are_older_than_an_edit_that_the_command_has_missed() {
    let (_data, node, home) = project(&[]);
    // The edit follows the command's first line, and the rest of its output waits until that is read.
    let exec = |edit: &str, ins: &str| {
        let command = "sh -c 'echo; head -c 1000000 /dev/zero; date +%N > made'";
        let line = format!(
            "cd p; rc-node exec {ins} --out made -- {command} | {{ read line; sleep 0.05; {edit}; sleep 0.05; cat > /dev/null; }}
            find a build/old -newer made"
        );
        run(&node, home.path(), &line).out
    };
    assert_eq!(exec("echo new > a", "--in ."), "a\n");
    assert_eq!(exec("echo newer > a", "--in a"), "a\n");
    assert_eq!(exec("echo ignored > build/old", "--in ."), "");
}

#[test]
fn a_link_without_a_target_is_replaced_as_in_the_shell() {
    let (_data, node, home) = project(&[]);
    let command = "'rm link; echo new > link'";
    for line in [
        format!("sh -c {command}"),
        format!("rc-node exec --in . --out . -- sh -c {command}"),
        "rc-node map --in . 'rm link; echo new > link; cat {}' a > /dev/null".to_owned(),
    ] {
        let line = format!("cd p; ln -sf ../gone link; {line}; find . -type l; cat link; ls ..");
        assert_eq!(run(&node, home.path(), &line).out, "new\np\n", "{line}");
    }
}

#[test]
fn a_key_names_the_same_task_after_touch() {
    let (_data, node, home) = project(&[]);
    let submit = "rc-node submit command -p command=true --in p --idempotency-key k";
    let ids = run(&node, home.path(), &format!("{submit}; touch -t 200101010000 p p/a; {submit}")).out;
    assert_eq!(ids.lines().next(), ids.lines().nth(1));
}

#[test]
fn the_home_directory_is_questioned_before_anything_is_sent() {
    let (_data, node, home) = project(&[]);
    let say = |line: &str| shell(&node, home.path(), line);
    for line in ["exec --in p/a --in . -- true", "submit command -p command=true --in p/..", "blob put ."] {
        let said = say(&format!("rc-node {line}"));
        assert!(
            said.code == 2 && said.err.contains("is your home directory") && said.err.contains("--yes"),
            "{said:?}"
        );
    }
    let typed =
        |answer: &str| say(&format!("echo {answer} | script -qec 'rc-node exec --in . -- cat p/src/d' /dev/null"));
    if cfg!(target_os = "linux") {
        let said = typed("n");
        assert!(said.code == 2 && said.out.contains("Send it to other devices? [y/N]"), "{said:?}");
    }
    assert_eq!(node.json(&["blob", "ls"])["blobs"].as_array().map(Vec::len), Some(0));
    assert!(!cfg!(target_os = "linux") || typed("y").out.contains("src/d"));
    assert_eq!(say("rc-node exec --in . --yes -- cat p/a").out, "a\n");
}

#[test]
fn a_directory_beyond_the_limit_of_a_device_or_a_blob_that_is_none_fails_with_the_cause() {
    let (_data, node, home) = project(&["--max-task-disk", "1MB"]);
    let said =
        shell(&node, home.path(), "head -c 2000000 /dev/zero > p/large; rc-node exec --max-retries 0 --in p -- true");
    assert!(said.code == 125 && said.err.contains("--max-task-disk"), "{said:?}");
    // Data is no part of the copy.
    run(&node, home.path(), "cd p; rc-node exec --in . --data large -- test -s large -a -s a");
    let said =
        run(&node, home.path(), "rc-node exec --in p --data p/large:p/large --data p/a:a -- test -s a -a -s p/a");
    let notices: Vec<_> = said.err.lines().filter(|line| line.contains("for each task")).collect();
    assert_eq!(notices, ["rc-node: --in p copies p/a for each task; to avoid that, write --data p/a:p/a"]);
    let blob = run(&node, home.path(), "rc-node blob put p/a").out;
    let payload =
        serde_json::json!({ "argv": ["true"], "in": [{ "path": "d", "blob": blob.trim(), "directory": true }] });
    let said = node.say(&["submit", "command", "--payload", &payload.to_string(), "--wait"]);
    assert!(said.code == 1 && said.err.contains("is not a directory"), "{said:?}");
}

#[test]
#[ignore = "takes long"]
fn a_task_that_waits_for_a_directory_says_how_far_all_of_it_is() {
    let trio = Trio::start(&["--allow", "command", "--policy", "upload.max=200KiB"]);
    let home = tempfile::tempdir().expect("a temporary directory");
    let line = "mkdir p; cd p; head -c 6291456 /dev/urandom | split -b 131072
        rc-node submit command -p command=true --in . --only-device barn --ack 1";
    let id = run(&trio.nodes[0], home.path(), line).out;
    until("the transfer is reported", PATIENCE, || {
        let shown = trio.nodes[0].show(id.trim())?.to_string();
        (shown.contains("fetching its data: ") && shown.contains(" of 6.0 MiB")).then_some(()).ok_or(shown)
    });
}
