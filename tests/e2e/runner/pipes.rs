//! `exec -T` and `--ssh`. The oracle is the same command on local pipes.

use crate::map::shell;
use crate::trio::{Trio, device};
use proptest::sample::select;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use rc_rig::device::finish;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

fn piped(mut command: Command) -> Child {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a program")
}

#[test]
fn a_command_converses_as_on_local_pipes_and_starts_once() {
    let mut trio = Trio::start(&["--allow", "command"]);
    let here = tempfile::tempdir().expect("a temporary directory");
    let other = trio.nodes[1].name.clone();

    let sources = vec![":", r"printf 'a\r\n~.\n\003\004\0\377'", "seq 40000", "seq 30000 | gzip -n"];
    let steps = vec!["cat", "cat >&2", "read a; echo $a", "wc -c", "seq 20000", "exec <&-", "test -t 0", "exit 3"];
    let cases = (select(sources), proptest::collection::vec(select(steps), 1..4));
    let mut runner = TestRunner::deterministic();
    let generated = (0..crate::differential::number("RC_DIFFERENTIAL_CASES", 8)).map(|_| {
        let (source, steps) = cases.new_tree(&mut runner).expect("a case").current();
        (source, steps.join("; "), "cksum")
    });
    for (source, steps, sink) in
        generated.chain([("yes", "head -3".into(), "cat"), (":", "exec yes".into(), "head -1")])
    {
        let [expected, said] = ["sh -c".to_owned(), format!("rc-node exec --ssh {other}")].map(|run| {
            let line = format!("{source} | ({run} '{steps}' 2> errors || echo $? >&2) | {sink}; cksum errors");
            finish(shell(&trio.nodes[0], here.path(), &line), b"")
        });
        assert_eq!((said.out, said.err), (expected.out, expected.err), "{source} | {steps}");
    }

    let mut exec = piped(trio.nodes[0].command(&["exec", "-T", "--only-device", &other, "--", "cat"]));
    let mut input = exec.stdin.take().expect("a pipe");
    let mut answers = BufReader::new(exec.stdout.take().expect("a pipe")).lines();
    for question in ["one", "two"] {
        writeln!(input, "{question}").expect("it reads");
        assert_eq!(answers.next().expect("an answer").expect("text"), question);
    }

    trio.nodes[1].kill();
    trio.nodes[1].start();
    drop(writeln!(input, "three"));
    assert!(answers.next().is_none());
    assert_eq!(exec.wait().expect("a child").code(), Some(125));
}

#[test]
#[ignore = "needs rsync and git"]
fn rsync_and_git_take_it_for_ssh() {
    rc_rig::needs!(Program("rsync"), Program("git"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    let script = "
        export RSYNC_RSH='rc-node exec --ssh --volume files:v'; export GIT_SSH_COMMAND=$RSYNC_RSH
        mkdir a; seq 100000 > 'a/b c'; rsync -a a/ attic:v/a; rsync -a attic:v/a/ copy; diff -r a copy
        cd a; git init -q; git add .; git -c user.name=a -c user.email=a@b commit -qm one
        $RSYNC_RSH attic git init -q --bare v/r; git push attic:v/r HEAD:refs/heads/b
        git clone -b b attic:v/r clone; cmp 'b c' 'clone/b c'";
    let said = finish(shell(&node, dir.path(), script), b"");
    assert_eq!(said.code, 0, "{said:?}");
}

#[test]
fn an_input_that_stays_open_is_explained() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut exec = piped(device(&dir, "attic", &[]).command(&["exec", "-i", "--dry-run", "--", "cat"]));
    let notice = BufReader::new(exec.stderr.take().expect("a pipe")).lines().next();
    assert!(exec.wait().expect("a child").success());
    assert!(notice.expect("a line").expect("text").ends_with("use -T"));
}

#[test]
fn a_killed_exec_cancels_a_command_that_does_not_read() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let mut exec = node.command(&["exec", "--ssh", "attic", "sleep 2; echo; sleep 999"]);
    exec.stdin(std::fs::File::open("/dev/zero").expect("zeros")).stdout(Stdio::piped());
    let mut exec = exec.spawn().expect("a program");

    assert!(BufReader::new(exec.stdout.take().expect("a pipe")).lines().next().is_some());
    exec.kill().and_then(|()| exec.wait()).expect("a child");
    let said = node.say(&["wait", "last"]);
    assert!(said.err.contains("was cancelled"), "{said:?}");
}

#[test]
fn input_after_the_end_of_a_command_costs_none_of_its_output() {
    crate::files::here::in_folder(|place| {
        let line = "after() { until rc-node wait last >&2; do :; done; sleep $1; }
            (after 0.5; echo late) | rc-node exec -T -- head -c 200000 /dev/zero | (after 1; wc -c)";
        assert_eq!(place.ok(line).trim(), "200000");
    });
}
