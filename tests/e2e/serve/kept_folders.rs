//! `serve add --here`, `schedule add --here`, and `volume get` for their folders.

use crate::map::shell;
use crate::trio::{PATIENCE, Trio, device};
use proptest::sample::select;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use std::path::Path;

/// The schedule `job` runs the shell line that `add` has got.
const FUNCTIONS: &str = r#"
    add() { line=$1; shift; rc-node schedule add job @yearly --here "$@" -- sh -c "$line" > /dev/null; }
    run() { rc-node attach $(rc-node schedule run job --force); }
    get() { rc-node volume get job "$@"; }
    fails() { ! "$@"; }
    mkdir -p folder; cd folder
"#;

/// Runs lines that must succeed, each with its standard output and a part of its standard error.
fn check(node: &Device, dir: &Path, steps: &[(&str, &str, &str)]) {
    for (line, printed, told) in steps {
        let said = finish(shell(node, dir, &format!("{FUNCTIONS}{line}")), b"");
        assert!(said.code == 0 && said.out == *printed && said.err.contains(told), "{line}: {said:?}");
    }
}

fn alone(level: u8) -> (Device, tempfile::TempDir) {
    // A command may write to all of /tmp in any case.
    let dir = tempfile::tempdir_in("/var/tmp").expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,serve"]);
    if level < 2 {
        node.prefix = rc_rig::sandbox_level::at_level(level);
    }
    node.start();
    (node, dir)
}

#[test]
#[ignore = "takes long"]
fn a_schedule_keeps_its_folder_and_neither_side_loses_a_change() {
    let (mut node, dir) = alone(2);
    check(
        &node,
        dir.path(),
        &[
            (
                "echo a > .env; echo 0 > log; echo 'cat .env >> log; xargs < log' > go; add 'sh go'; fails get",
                "",
                "no command has used it yet",
            ),
            ("run", "0 a\n", ""),
        ],
    );
    node.kill();
    node.start();
    check(
        &node,
        dir.path(),
        &[
            ("echo b > .env; add 'sh go'; run", "0 a b\n", ""),
            ("echo mine > log; echo c > .env; fails add 'sh go'; run", "0 a b b\n", "program have changed log\n"),
            ("get; xargs < log; cat .env .rc-node-backup/log.*", "0 a b b\nc\nmine\n", "you had changed log, too"),
            // A fetched file is no change of the user's.
            ("run; add 'sh go'; run", "0 a b b b\n0 a b b b c\n", ""),
            // A copy elsewhere does not make this folder's file current.
            ("get ../copy; ls -A ../copy; echo 1 > log; fails add 'sh go'", ".env\ngo\nlog\n", "changed log"),
            ("get; echo 1 > log; add 'sh go'; run", "1 c\n", ""),
            ("rm log; add 'sh go'; run", "1 c c\n", "its version stays"),
            (
                "get; echo 2 > log; add 'sh go'; run; get; echo 2 > log; add 'sh go'; run",
                "2 c\n2 c c\n",
                "its version stays",
            ),
            ("get; rm log; add 'sh go'; run", "2 c c c\n", "its version stays"),
            ("add true --in go; run 2>&1; fails add true --all", "", "cannot be used with"),
            ("fails get ..", "", "was not added from there"),
            (
                "mkdir .git d; touch .git/index db; add 'echo 1 | tee .git/index db-wal; rm -r go d; ln -s . d'; run",
                "1\n",
                "",
            ),
            ("echo 2 | tee .git/index db d/f; fails add true", "2\n", "have changed d/f, db\n"),
            ("get; cat .git/index; ls .rc-node-backup/go.* | wc -l", "2\n1\n", "the changes in .git"),
            // SQLite moves the rows of a fetched log into the database.
            ("echo 3 > db; rm db-wal; add 'cat db*'; run", "3\n", ""),
            ("fails rc-node serve add job --here -- true", "", "cannot share"),
            // The program changes a file after `add` has looked.
            (
                "echo 1 > late; add true; rc-node exec --volume job:v -- touch v/.rc-node-folder/late; fails run",
                "",
                "have changed late;",
            ),
        ],
    );
}

#[test]
#[ignore = "takes long"]
fn a_restore_takes_back_the_update_of_a_schedule_or_a_service() {
    let (node, dir) = alone(2);
    let deploy = |name, flags| {
        format!(
            r#"for step in 'echo good >>d/rows' 'echo bad >d/rows'; do echo "$step; exec sleep 999" >go
            rc-node serve add {name} {flags} -- sh go; done; rc-node blob prune >&2
            number=$(rc-node volume ls {name} | grep 'before an update' | cut -d ' ' -f 1)"#
        )
    };
    let rows = |name| format!("rc-node serve scale {name} 1; rc-node serve exec {name} -- cat d/rows");
    let restore = |name, flag| format!("rc-node volume restore {name} --snapshot $number {flag}; {}", rows(name));
    let [here, plain] = [deploy("app", "--here"), deploy("db", "--in go --volume db:d")];
    check(
        &node,
        dir.path(),
        &[
            ("mkdir d; echo 'echo good >>log' >go; add 'sh go; cat log'; run", "good\n", ""),
            ("echo 'echo bad >log' >go; add 'sh go; echo new'; run", "new\n", ""),
            ("rc-node volume restore job --snapshot 1; run", "good\ngood\n", "the files and the revision"),
            ("rc-node volume restore job --snapshot 2; run", "new\n", ""),
            (&format!("{here}; {}; {}", restore("app", "--files-only"), restore("app", "")), "bad\ngood\ngood\n", ""),
            (
                &format!("{plain}; {}; {}", restore("db", ""), restore("db", "--revision")),
                "bad\ngood\ngood\n",
                "with --revision",
            ),
        ],
    );
}

#[test]
#[ignore = "needs sandbox level 2"]
fn parts_have_absolute_paths_at_level_2() {
    let (node, dir) = alone(2);
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    let write = "rc-node exec --volume job:/config,/var/lib/app -- sh -c 'echo 1 | tee /config/f >/var/lib/app/f'";
    check(
        &node,
        dir.path(),
        &[
            (write, "", ""),
            ("rc-node exec --volume job:/data -- cat /data/config/f /data/var/lib/app/f", "1\n1\n", ""),
            ("fails rc-node exec --volume job:/usr -- true", "", "a path of the system"),
        ],
    );
}

#[test]
fn state_that_is_hidden_or_forgotten_is_named() {
    let (node, dir) = alone(2);
    check(
        &node,
        dir.path(),
        &[
            (
                "mkdir world; touch world/a; rc-node exec --in . --volume job:world -- touch world/b",
                "",
                "files that world/ has here",
            ),
            ("fails add true", "", "files that did not come with --here"),
            (
                "rc-node volume rm job; add true; rc-node schedule add job @yearly -- true >&2",
                "",
                "no longer get the volume job",
            ),
            ("rc-node schedule add other @yearly -- true >&2", "", "--here keeps them"),
        ],
    );
}

/// The oracle is one directory in which the user and the program take turns.
#[test]
#[ignore = "needs Python"]
fn changes_arrive_as_in_one_directory_at_each_sandbox_level() {
    rc_rig::needs!(Python);
    let steps = vec![
        "echo $N >> @",
        "rm -r @",
        "rm -r @; mkdir -p @/e",
        "rm -r @; seq $N 60000 > @",
        "chmod +x @",
        "mv @ moved$N",
        "rm -r @; ln -s none$N @",
    ];
    let step = (select(steps), select(vec!["a", "d", "d/e", "d/e/f", "\"$(printf '.\\377 b')\""]));
    let turn = proptest::collection::vec(step.prop_map(|(step, path)| step.replace('@', path)), 1..4);
    let mut runner = TestRunner::deterministic();
    let list = r"find . -name .rc-node-backup -prune -o -type f -printf '%m ' -exec cksum {} \; -o -type l -printf '%p %l\n' | sort";

    for level in 0..=2 {
        let (node, dir) = alone(level);
        let inputs = "echo data > ../m; echo hush | rc-node secret set K --for attic --force; echo local > key; mkdir -p d/e
            for side in user program; do mkdir -p $side/d/e; touch $side/a $side/d/e/f; done
            add 'cat m; wc -c < ../key' --cwd d --data ../m:d/m --secret K:key; run; get ../oracle; rm key; ls ../oracle/d";
        check(&node, dir.path(), &[(inputs, "data\n4\ne\n", "")]);
        if node.sandbox_level() == 2 {
            check(&node, dir.path(), &[("add 'pwd -P'; test $(run) = $(pwd -P)", "", "")]);
        }

        for number in 0..crate::differential::number("RC_DIFFERENTIAL_CASES", 2) {
            for (side, number) in [("user", 2 * number), ("program", 2 * number + 1)] {
                let steps = turn.new_tree(&mut runner).expect("a case").current().join("; ");
                std::fs::write(
                    dir.path().join(side),
                    format!("N={number}; echo $N >> program/a; (cd {side}; {steps}); {list}"),
                )
                .expect("room");
            }
            let round = format!(
                r#"cat ../user ../program >&2; sh ../user >&2; add "$(cat ../program)"; run > ../there; get; {list} > ../home
                cd ../oracle; sh ../user >&2; sh ../program > ../expected; diff -a ../expected ../there; diff -a ../expected ../home"#
            );
            check(&node, dir.path(), &[(&round, "", "")]);
        }
    }
}

#[test]
#[ignore = "takes long"]
fn a_service_keeps_its_folder_through_updates_moves_and_crashes() {
    let mut trio = Trio::start(&["--allow", "command,serve"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let add = "rc-node serve add job --here --failover 1h -- sh bot";
    let step = |node: &Device, line: &str, starts: &str| {
        check(node, dir.path(), &[(line, "", "")]);
        until(line, PATIENCE, || {
            let said = finish(shell(node, dir.path(), &format!("{FUNCTIONS}get; xargs < starts")), b"");
            if said.out.trim() == starts { Ok(()) } else { Err(format!("{said:?}")) }
        });
    };

    step(&trio.nodes[0], &format!("echo 0 > starts; echo 'echo a >> starts; exec sleep 999' > bot; {add}"), "0 a");
    let home = trio.nodes[0].json(&["volume", "ls"])[0]["device"].clone();
    let other = if home == trio.nodes[1].name { 2 } else { 1 };
    step(&trio.nodes[0], &format!("rc-node volume move job {}", trio.nodes[other].name), "0 a a");
    trio.nodes[other].kill();
    trio.nodes[other].start();
    step(&trio.nodes[0], "true", "0 a a a");

    // The earlier revision gets its script back, but not its older data.
    let broken = format!("echo edit >> starts; mv bot good; echo false > bot; fails {add}");
    step(&trio.nodes[0], &broken, "0 a a a edit a");
    step(&trio.nodes[0], &format!("sed 's/echo a/echo b/' good > bot; {add}"), "0 a a a edit a b");
}

#[test]
#[ignore = "takes long"]
fn an_update_that_a_crash_interrupts_is_completed() {
    let (mut node, dir) = alone(2);
    let add =
        |text| format!("for n in $(seq 100 999); do echo {text} > f$n; done; add 'echo run >> log; cat f* log | uniq'");
    check(&node, dir.path(), &[(&format!("{}; run; {}", add("old"), add("new")), "old\nrun\n", "")]);

    let volume = node.dir.join("volumes/files").read_dir().expect("volumes").flatten().find(|it| it.path().is_dir());
    let first = volume.expect("a volume").path().join(".rc-node-folder/f100");
    node.say(&["schedule", "run", "job"]);
    let began = std::time::Instant::now();
    while std::fs::read(&first).expect("the old or the new file") != b"new\n" {
        assert!(began.elapsed() < PATIENCE);
        std::thread::yield_now();
    }
    node.kill();
    node.start();
    check(&node, dir.path(), &[("run", "new\nrun\n", "")]);
}

#[test]
fn an_update_names_the_files_that_it_deletes() {
    let (node, dir) = alone(2);
    let first = "mkdir uploads; touch .env code uploads/1 uploads/2; add true; run";
    let of_clone = "mkdir ../clone; cp code ../clone; cd ../clone; add true";
    check(
        &node,
        dir.path(),
        &[(first, "", ""), (of_clone, "", "this directory lacks .env, uploads, so the update deletes")],
    );
}

/// `commit` adds a commit to the repository `../origin`; `state` describes a clone as git sees it.
const GIT: &str = r#"
    export GIT_AUTHOR_NAME=A GIT_AUTHOR_EMAIL=a@example.org GIT_COMMITTER_NAME=A GIT_COMMITTER_EMAIL=a@example.org
    commit() { (cd ../origin; echo $1 | tee f > new$1; git add .; git commit -qm $1); }
    state() { git -C $1 fsck --no-dangling; git -C $1 status --porcelain; git -C $1 log -1 --format=%s; cat $1/f; }
    merge='git -C clone merge -q --ff-only; echo ran >> log'
"#;

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs Python"]
    fn every_verb_sees_the_same_files_at_each_sandbox_level() {
        rc_rig::needs!(Python);
        const LISTED: &str = ".rc-node-home\nd\nlog\n";
        const DURING_A_COMMAND: &str =
            "id=$(rc-node exec -d --volume job:v -- sh -c 'touch v/log; echo begun; sleep 600')
        until rc-node logs $id | grep -q begun; do sleep 0.1; done
        get ../during; rc-node cancel $id >&2; test ! -L ../during/.rc-node-home && cat ../during/.rc-node-home/seen";
        for (node, dir) in [2, 1, 0].map(alone) {
            let through = |flag| format!("rc-node exec {flag} job:v -- sh -c 'ls -A v/; cat v/.rc-node-home/seen >&2'");
            let old = |flag| format!("rc-node exec {flag} job:v -- cat v/log v/.rc-node-folder/log");
            check(
                &node,
                dir.path(),
                &[
                    (
                        "mkdir d; add 'echo x >>~/seen; echo y >>log; echo $(cat ~/seen log)'; run; run",
                        "x y\nx x y y\n",
                        "",
                    ),
                    (&through("--volume"), LISTED, "x\nx\n"),
                    (&through("--snapshot"), LISTED, "x\nx\n"),
                    ("get ../copy; LC_ALL=C ls -A ../copy", LISTED, ""),
                    (DURING_A_COMMAND, "x\nx\n", ""),
                    ("rc-node exec --volume job:v -- sh -c 'echo z >v/log'", "", ""),
                    (&old("--volume"), "z\nz\n", ""),
                    (&old("--snapshot"), "z\nz\n", ""),
                    ("run; get; ls -A", "x x x z y\nd\nlog\n", ""),
                    ("rc-node volume put job ../copy; run", "x x x y y y\n", ""),
                    ("echo put >log; rc-node volume put job .; run", "x x x x put y\n", ""),
                    ("rc-node exec --volume 'two:a,~/.b/c' -- sh -c 'echo 1 >a/f; echo 2 >~/.b/c/f'", "", ""),
                    ("rc-node exec --volume two:v -- cat v/a/f v/.b/c/f", "1\n2\n", ""),
                    (
                        "fails rc-node exec --max-retries 0 --volume two:x,./y -- true",
                        "",
                        "none of its files is in a part",
                    ),
                    ("fails rc-node exec --volume two:a,./a/b -- true", "", "overlaps"),
                ],
            );
        }
    }

    #[test]
    #[ignore = "needs git"]
    fn a_repository_comes_whole_or_is_left_alone() {
        rc_rig::needs!(Program("git"));
        let (node, dir) = alone(2);
        let steps = [
            (
                r#"git init -q ../origin; commit 1; git clone -q ../origin clone; commit 2; git -C clone fetch -q
            add "$merge"; run; touch clone/f; git -C clone status -s; get; state clone; get; git -C clone pull -q"#,
                "2\n2\n",
                "clone/.git",
            ),
            // The user's next changes reach the program, and a repacked repository comes back.
            (
                r#"commit 3; git -C clone fetch -q; add "$merge; git -C clone gc -q"; run; get; state clone"#,
                "3\n3\n",
                "",
            ),
            // Both sides have moved the branch. The files beside the repository still come.
            (
                r#"commit 4; git -C clone fetch -q; add "$merge"; run; git -C clone commit -qm mine --allow-empty
            get; state clone; wc -l < log; git -C clone pull -q --no-rebase --no-edit; cat clone/f"#,
                "mine\n3\n3\n4\n",
                "the repository ./clone stays as it is",
            ),
            (
                r#"rc-node volume put job .; commit 5; git -C clone reset -q --hard @{u}; git -C clone fetch -q
            rc-node volume put job .; add "$merge; mkdir -p clone/.git/hooks; touch clone/.git/hooks/planted"; run
            get; state clone; fails test -e clone/.git/hooks/planted; git -C clone pull -q"#,
                "4\n4\n",
                "the repository ./clone stays as it is",
            ),
            (
                "rc-node volume put job .; add 'git clone -q --no-hardlinks clone second'; run; get; state second",
                "5\n5\n",
                "",
            ),
            // The history comes without the settings.
            (
                r#"commit 6; git -C clone fetch -q; rc-node volume put job .
            add "$merge; git -C clone config core.pager planted"; run
            get; state clone; fails grep planted clone/.git/config"#,
                "6\n6\n",
                "",
            ),
            (
                "add 'git clone -q --no-hardlinks second clone/inner'; run; get; test ! -e clone/inner",
                "",
                "clone/inner stays",
            ),
        ];
        for (line, printed, told) in steps {
            check(&node, dir.path(), &[(&format!("{GIT}{line}"), printed, told)]);
        }
    }
}
