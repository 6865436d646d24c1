//! `submit` with plain words, a program or a quoted line.

use crate::trio::{PATIENCE, device};
use rc_rig::device::finish;

#[test]
fn a_program_runs_as_with_exec_and_stays_queued_like_a_task() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    let first = node.submit(&["echo one | tr o O"]);
    let second = node.json(&["submit", "--wait", "--after", &first, "echo two"]);
    assert_eq!(second["result"]["stdout"], "two\n");
    assert_eq!(node.result(&first, PATIENCE)["result"]["stdout"], "One\n");

    let mut command = node.command(&["submit", "--wait", "-i", "--out", "copy", "--", "tee", "copy"]);
    command.current_dir(dir.path());
    assert_eq!(finish(command, b"input").out, "input");
    assert_eq!(std::fs::read(dir.path().join("copy")).expect("the result"), b"input");
    assert_eq!(node.say(&["submit", "--wait", "exit 42"]).code, 42);

    assert_eq!(node.say(&["submit", "--wait=100ms", "--", "sleep", "600"]).code, 6);
    assert_eq!(node.say(&["submit", "--wait=1s", "--after", "last", "echo never"]).code, 6, "the first one goes on");
    assert_eq!(node.say(&["submit", "--tag", "moon", "--", "uname", "-a"]).code, 7);
    assert_eq!(node.say(&["plan", "-o", "id", "--", "uname", "-a"]).code, 0);
}

#[test]
fn without_a_node_the_result_is_printed_and_a_pipe_gets_only_the_id() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let alone = device(&dir, "alone", &[]);

    for (words, result) in [
        (&["submit", "echo", "hello"][..], "\n{\"message\":\"hello\"}\n"),
        (&["submit", "echo $((6 * 7))"], "\n42\n"),
        (&["submit", "python_eval", "1/0"], "ZeroDivisionError"),
    ] {
        let said = alone.say(words);
        assert!(said.code == 0 && said.out.lines().count() == 1 && said.err.contains(result), "{said:?}");
    }

    let unknown = alone.say(&["submit", "uptime", "--wait"]);
    assert_eq!((unknown.code, unknown.err.lines().count()), (7, 2), "{unknown:?}");
}

#[test]
fn a_program_needs_no_dashes_and_finds_the_files_that_it_names() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let job = dir.path().join("job");
    std::fs::create_dir(&job).expect("room");
    std::fs::write(job.join("job.sh"), "cat beside; echo \"$@\" | tee made").expect("room");
    std::fs::write(job.join("beside"), "beside ").expect("room");
    let say = |line: &str, home: &std::path::Path| {
        let mut command = node.command(&Vec::from_iter(line.split(' ')));
        command.current_dir(&job).env("HOME", home);
        finish(command, b"")
    };

    for (line, output) in [
        ("submit --wait sh job.sh -h --json", "beside -h --json\n"),
        ("submit --wait ./job.sh", "beside \n"),
        ("submit --wait job.sh -- a", "beside -- a\n"),
        ("submit --wait -e A=b printenv A", "b\n"),
        ("submit --wait ls -A", ""),
        ("submit --wait -- true", ""),
    ] {
        let said = say(line, dir.path());
        assert_eq!((said.code, said.out.as_str()), (0, output), "{line}: {said:?}");
    }
    assert_eq!(std::fs::read(job.join("made")).expect("the result"), b"-- a\n");
    assert_eq!(say("submit --wait sh job.sh a", &job).out, "a\n", "a home directory does not go along as a whole");

    let queued = say("submit sh job.sh --wait", dir.path());
    assert!(queued.err.contains("the program gets this --wait"), "{queued:?}");
    assert_eq!(node.result(queued.out.trim(), PATIENCE)["result"]["stdout"], "beside --wait\n");

    for (line, code, advice) in [
        ("submit attic uname -s", 2, "rc-node submit --only-devices attic -- uname -s"),
        ("exec attic -- uname", 127, "rc-node exec --only-devices attic -- uname"),
        ("submit thumbnail size=1 --wiat", 2, "`--wait`"),
        ("submit uname", 7, "no device has the task type uname"),
        ("submit uname", 7, "run: rc-node submit --wait -- uname"),
        ("submit job.sh", 7, "run: rc-node submit --wait ./job.sh"),
        ("submit -p a=1 -- uname", 7, "no device has the task type uname"),
    ] {
        let said = say(line, dir.path());
        assert!(said.code == code && said.err.contains(advice), "{line}: {said:?}");
    }
}

#[test]
fn a_task_type_with_the_name_of_a_program_stays_a_type() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = dir.path().join("handlers.toml");
    std::fs::write(&config, "[handlers.uname]\ncommand = [\"echo\", \"42\"]\n").expect("room");
    let config = config.to_str().expect("UTF-8");
    let mut node = device(&dir, "attic", &["--config", config]);

    let without_node = node.say(&["--config", config, "submit", "--wait", "--", "uname"]);
    assert!(without_node.out.contains("42"), "{without_node:?}");
    let dry_run = node.say(&["--config", config, "submit", "--dry-run", "--", "uname"]);
    assert!(dry_run.out.contains("task_type"), "{dry_run:?}");

    node.start();
    assert_eq!(node.say(&["submit", "--wait", "--", "uname"]).out, without_node.out);
    let refused = node.say(&["submit", "uname", "all"]);
    assert!(refused.code == 2 && refused.err.contains("KEY=VALUE"), "{refused:?}");
}
