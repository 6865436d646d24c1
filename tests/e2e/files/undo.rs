//! `undo`, and the files that results must not replace. The differential tests undo their generated runs.

mod originals;
mod sequences;
mod space;

use crate::files::here::{in_folder, says};
use crate::trio::device;
use rc_rig::shell::Workplace;

/// Prints names, modes, dates and contents.
const STATE: &str =
    "ls -lR --full-time | grep -v '^[dl]\\|^total'; find * -type l -printf %l; find * -type f | sort | xargs cat";

/// Runs a script that mounts disks, and returns its output. Needs root.
fn with_mounts(script: &str) -> String {
    let mut output = String::new();
    in_folder(|place| {
        std::fs::write(place.here.join("script"), script).expect("room");
        output = place.ok("unshare --mount sh -e script");
    });
    output
}

#[test]
#[ignore = "takes long"]
fn the_changes_of_every_verb_are_undone_and_redone() {
    in_folder(|place| {
        place.ok("echo 'echo more >> a; rm b; mkdir -p d/e; echo c > d/e/c; ln -s a l' > job; echo a > a; echo b > b
            echo 'tasks: {a: {task_type: command, payload: {command: sh job}}}' > f.yaml");
        let before = place.ok(STATE);
        for line in [
            "exec --here -- sh job",
            "attach $(rc-node exec --here --detach -- sh job)",
            "batch submit --here --array 1-1 --wait -- sh job",
            "flow run --here f.yaml --wait",
            "map --here 'sh job' a",
            "map --in . --delete 'sh job' a",
        ] {
            place.ok(&format!("rc-node {line}"));
            let after = place.ok(STATE);
            let steps = place.ok("rc-node undo --dry-run | xargs").replace("would ", "");
            assert_eq!(steps, "restore a restore b remove d remove d/e remove d/e/c remove l\n", "{line}");
            for expected in [&before, &after, &before] {
                assert_eq!(place.ok(&format!("rc-node undo >&2; {STATE}")), *expected, "{line}");
            }
        }
    });
}

#[test]
fn an_undo_of_several_runs_is_taken_back_as_one() {
    in_folder(|place| {
        place.ok("echo ok > a.txt; echo bad > b.txt; echo old > log");
        let before = place.ok("cat log *.out 2>/dev/null || true");
        place.ok("rc-node map --name j 'grep ok {} > {.}.out && echo {} >> log' *.txt || true
            echo ok > b.txt; rc-node retry --fresh j");
        let state_after = |undo| place.ok(&format!("{undo} >&2; cat log *.out 2>/dev/null || true"));
        let after = state_after("true");
        assert_eq!(after, "old\na.txt\nb.txt\nok\nok\n");

        for (undo, expected) in [
            ("rc-node undo j", &before),
            ("rc-node undo", &after),
            ("rc-node undo", &before),
            ("rc-node undo --redo", &after),
        ] {
            assert_eq!(state_after(undo), *expected, "{undo}");
        }

        // A second `undo` first finishes what an edit has kept from being taken back.
        place.ok("cp -p b.out ../b.out; echo mine > b.out; ! rc-node undo j; cp -p ../b.out b.out");
        assert_eq!(state_after("rc-node undo"), before);
        assert_eq!(state_after("rc-node undo"), after);

        place.ok("rc-node undo j; rc-node undo --forget");
        assert!(!place.ok("rc-node undo --list").contains("the undo of"));
    });
}

#[test]
fn a_second_undo_finishes_a_run_that_the_first_has_not_touched() {
    in_folder(|place| {
        place.ok("echo ok > a.txt; echo bad > b.txt; rc-node map --name j 'grep ok {} > {.}.out' *.txt || true
            echo ok > b.txt; rc-node retry --fresh j");
        place.ok("cp -p b.out ../b.out; echo mine > b.out; ! rc-node undo j; cp -p ../b.out b.out");
        assert_eq!(place.ok("rc-node undo >&2; ls"), "a.txt\nb.txt\n");
    });
}

#[test]
fn a_job_is_undone_without_a_node_and_later_edits_stay() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let folder = tempfile::tempdir().expect("a temporary directory");
    let there = |script| format!("cd {}; {script}", folder.path().display());
    let run = there(
        "echo 1 | tee a b c; rc-node map --name first 'sed -i s/1/2/ {}' a b; rc-node exec --here --no-backup -- sh -c ': > c'",
    );
    says(&Workplace::new(&node), &run, &["has emptied c\n"]);
    node.kill();

    let place = Workplace::new(&node);
    place.fails("rc-node undo", "nothing to undo");
    place.fails(&there("rc-node undo"), "c stays: its original is not kept");
    place.fails(&there("echo mine > b; rc-node undo first"), "b stays: it was edited since; its original is /");
    assert_eq!(place.ok(&there("cat a b c")), "1\nmine\n");
}

#[test]
fn resume_repeats_what_was_undone_and_replaces_the_result_of_a_deleted_file() {
    in_folder(|place| {
        let map = "rc-node map --resume -k 'cat {} > {.}.out; cat {} >> log' [ab].in*";
        place.ok(&format!("echo old | tee log b.out; echo a > a.in; {map}; echo b > b.in; {map}"));
        for undos in ["rc-node undo", "rc-node undo; rc-node undo"] {
            assert_eq!(place.ok(&format!("({undos}) >&2; {map}; cat log b.out | xargs")), "old a b b\n", "{undos}");
        }
        assert_eq!(place.ok(&format!("rm a.in; echo new > a.input; {map}; cat a.out")), "new\n");

        for (command, check) in [("chmod +x {}", "test -x b.in"), ("rm {.}.out", "test ! -e b.out")] {
            let map = format!("rc-node map --here --resume '{command}' b.in");
            place.ok(&format!("{map}; rc-node undo; {map}; {check}"));
        }
    });
}

#[test]
fn hard_links_and_backups_have_as_many_names_as_after_a_local_run() {
    in_folder(|place| {
        let before = place.ok(&format!("echo old > a; ln a b; {STATE}"));
        for command in ["echo new > a", "echo longer > a; rm b", "sed -i s/old/new/ a b", "rm a"] {
            assert_eq!(
                place.ok(&format!("rc-node exec --here -- sh -c '{command}'; rc-node undo >&2; {STATE}")),
                before,
                "{command}"
            );
        }
        assert_eq!(
            place.ok("echo c > c; ln c twin; rc-node exec --here -- rm c; stat -c %h .rc-node-backup/c.*"),
            "1\n"
        );
        place.fails("echo d > d; rc-node exec --here --no-backup -- mv d e; rc-node undo", "e stays");
    });
}

#[test]
fn commands_that_share_a_log_lose_no_line() {
    in_folder(|place| {
        let all = "for n in 1 2 3; do rc-node exec --here -- sh -c \"echo $n >> log\" & done; wait; sort log | xargs";
        assert_eq!([place.ok(all), place.ok(all)], ["1 2 3\n", "1 1 2 2 3 3\n"]);
    });
}

#[test]
fn a_write_that_is_killed_is_named_and_can_be_undone() {
    in_folder(|place| {
        // The writer stops at the pipe, which nobody reads.
        place.ok("echo old > a; mkfifo b; rc-node exec --in a --out a --out '[bc]' -- sh -c 'echo new | tee a b c' &
            until grep -q new a; do sleep 0.1; done; kill -9 $!; wait");
        says(place, "rc-node exec --here -- true", &["killed while it wrote", "rc-node undo "]);
        assert_eq!(place.ok("rc-node undo; cat a; ls -A"), "restored a\nold\na\nb\n");
    });
}

#[test]
#[ignore = "needs git"]
fn work_that_goes_into_git_has_a_backup_that_git_ignores() {
    rc_rig::needs!(Program("git"));
    in_folder(|place| {
        place.ok("git init; git config user.name u; git config user.email u@example.org
            mkdir sub; echo one > f; git add f; git commit -m one; echo work > f; git worktree add ../other");
        assert!(!place.run("rc-node exec --here -- git status").err.contains("undo"));
        says(place, "rc-node exec --here -- git tag v1", &["only its changes to files\n"]);
        says(place, "rc-node exec --here -- git stash", &["stashes do not come back", "rc-node undo"]);
        assert_eq!(place.ok("git status --short; cat .rc-node-backup/*"), "work\n");
        for dir in ["sub", "../other"] {
            says(place, &format!("cd {dir}; rc-node exec --here -- true"), &["git does not work in the copy"]);
        }
    });
}

#[test]
fn a_result_replaces_a_file_that_was_left_out_only_if_a_command_has_made_that() {
    in_folder(|place| {
        place.ok("printf '.env\\nbuild/\\n' > .rcignore; echo real > .env");
        for (at, verb) in ["exec --here -- sh -c 'CMD'", "map --here -N0 'CMD' 1"].iter().enumerate() {
            let line = |command: &str| format!("rc-node {}", verb.replace("CMD", command));
            place.fails(&line("echo example > .env"), ".env stays, because .rcignore");
            place.ok(&line(&format!(
                "mkdir -p build target; touch target/CACHEDIR.TAG; echo {at} | tee build/a target/a"
            )));
            assert_eq!(place.ok("cat .env build/a target/a | xargs"), format!("real {at} {at}\n"));
        }
        assert_eq!(place.ok("rc-node exec --here --out .env -- sh -c 'echo meant > .env'; cat .env"), "meant\n");
    });
}

#[test]
fn a_build_replaces_a_local_one_that_was_left_out_and_backs_it_up() {
    in_folder(|place| {
        place.ok("printf 'build/\\ndist/*\\n/app\\n' > .rcignore; mkdir build dist");
        for verb in ["exec --here --no-backup -- sh -c 'CMD'", "map --here -N0 'CMD' 1"] {
            place.ok("rm -rf .rc-node-backup */.rc-node-backup; echo local | tee build/a dist/a app");
            let build = "mkdir -p build dist; echo new > build/a; cp build/a dist; cat /bin/sh > app";
            let notices = ["replaced build/a", "replaced dist/a", "replaced app"];
            says(place, &format!("rc-node {}", verb.replace("CMD", build)), &notices);

            let contents = place.ok("cmp app /bin/sh; cat */a .rc-node-backup/* */.rc-node-backup/* | xargs");
            assert_eq!(contents, "new new local local local\n");
        }

        place.ok(r"printf 'SQLite format 3\0rows' > build/db");
        place.fails("rc-node exec --here -- sh -c 'mkdir build; echo new > build/db'", "build/db stays");
    });
}

#[test]
#[ignore = "needs Python"]
fn a_script_that_misses_tmp_at_level_1_empties_no_file() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.prefix = rc_rig::sandbox_level::at_level(1);
    node.start();

    let place = Workplace::new(&node);
    place.ok("echo a > a; echo 't=/tmp/rc-sorted.$$; sort a > $t; cat $t > a; rm -f $t' > job");
    for line in ["exec --here -- sh job", "map 'sh job {}' a"] {
        let said = place.run(&format!("rc-node {line}"));
        assert_eq!(
            (said.err.contains("use $TMPDIR"), &*place.ok("cat a")),
            (node.sandbox_level() == 1, "a\n"),
            "{said:?}"
        );
    }
    says(&place, "rc-node exec --here -- truncate -s0 a", &["has emptied a; to take the run back: rc-node undo"]);
}
