//! The rules for a command's files where the result is not simply that of the shell: what is refused, kept or told.

use crate::trio::device;
use rc_rig::shell::Workplace;
use serde_json::json;

fn on_node(test: impl FnOnce(&Workplace<'_>)) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    test(&Workplace::new(&node));
}

#[test]
fn files_that_no_pattern_matches_can_still_be_fetched() {
    on_node(|place| {
        let said = place.run("rc-node exec -- sh -c 'echo weights > model; echo log > ~/log'");
        assert!(said.code == 0 && said.err.contains("model, ~/log; to get the files: rc-node workdir get"), "{said:?}");
        place.fails("rc-node result last --out .", "rc-node workdir get");
        assert_eq!(
            place.ok("rc-node workdir get last --out kept; cat kept/model kept/rc-node-home/log"),
            "weights\nlog\n"
        );

        place
            .fails("rc-node batch submit --array 1-2 --wait -- touch; rc-node batch files last", "rc-node workdir get");
        place.fails("rc-node exec --out modle -- touch model", "rc-node workdir get");
        place.fails("touch a; rc-node map --out modle 'cp {} model' a", "rc-node workdir get");
        place.fails("rc-node exec --out /tmp/model -- true", "lies outside");
    });
}

#[test]
fn results_beside_the_current_directory_come_back_or_fail_their_file() {
    on_node(|place| {
        place.ok("mkdir -p Band/Album; echo 1 > Band/Album/a.flac");
        place.ok("rc-node map 'mkdir -p ../Opus/{//} && cp {} ../Opus/{.}.opus' Band/Album/a.flac");
        assert_eq!(place.ok("cat ../Opus/Band/Album/a.opus"), "1\n");

        place.ok("echo 2 > a; echo 'mkdir -p ../Other; mv $1 ../Other' > job.sh");
        place.fails("rc-node map --delete 'sh job.sh {}' a", "../Other/a lies outside");
        place.fails("rc-node map --delete 'mv {} ~/' a", "~/a was written on the device");
        if place.node.sandbox_level() == 2 {
            place.fails("rc-node map 'cp {} /tmp/copy-{/}' a", "/tmp/copy-a was written on the device");
            assert_eq!(place.ok("cat a; rc-node map 'cp {} /tmp/{/}.x; cat /tmp/{/}.x' a"), "2\n2\n");
        } else if place.node.sandbox_level() == 1 {
            place.fails("rc-node map 'cp {} /tmp/copy-{/}' a", "/tmp and /dev/shm need level 2");
        }
        place.ok("rc-node map 'sort {} > ~/scratch; uniq ~/scratch > b' a; cmp a b");

        place.ok("echo 'cp ../Opus/Band/Album/a.opus copy$1' > job.sh");
        place.ok("rc-node batch submit --array 1 --in ../Opus --in job.sh --out 'copy*' --wait -- sh job.sh");
        place.ok("rc-node exec --in ../Opus --in job.sh --out 'copy*' -- sh job.sh 2");
        assert_eq!(place.ok("cat copy1 copy2"), "1\n1\n");
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_folder_below_tmp_leaves_a_command_its_usual_tmp() {
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    let place = Workplace::new(&node);
    let there = |line: &str| format!("cd {}; mkdir -p folder; cd folder; {line}", dir.path().display());

    place.ok(&there("echo 1 >a; echo 'head -c 70000000 /dev/zero >/tmp/large && rm /tmp/large' >large.sh"));
    let said = place.run(&there("rc-node map --here 'cp {} /tmp/copy-{/}' a"));
    assert!(said.err.contains("not fetched: /tmp/copy-a"), "{said:?}");
    let kept = "rc-node exec --here -- sh -c 'cp a /tmp/b; false' || rc-node workdir get last --out ../kept";
    assert_eq!(place.ok(&there(&format!("{kept}; cd ../kept/rc-node-tmp; ls -A; cat b"))), "b\n1\n");

    for job in ["sh large.sh", "rm -rf $TMPDIR/*", "test ! -e /tmp/b", "! touch ../beside 2>/dev/null"] {
        let said = place.run(&there(&format!("rc-node exec --here -- sh -c '{job} && cat $PWD/a'")));
        assert!(said.code == 0 && said.out == "1\n" && !said.err.contains("/tmp"), "{job}: {said:?}");
    }
}

#[test]
fn lines_of_earlier_releases_find_their_files() {
    on_node(|place| {
        place.ok("mkdir a; echo 1 > a/b; echo 2 > .netrc; echo 'cat b a/b ~/b ~/.netrc' > job.sh");
        assert_eq!(place.ok("rc-node exec --in a/b -- cat b; rc-node exec --in a/b -- sh -c 'cat *'"), "1\n1\n");
        assert_eq!(place.ok("rc-node exec --in a/b --in .netrc --in job.sh -- sh job.sh"), "1\n1\n1\n2\n");
        assert_eq!(
            place.ok(
                "rc-node exec --out c --out d/ -- sh -c 'echo 3 > $TMPDIR/c; mkdir ~/d; echo 4 > ~/d/e'; cat c d/e"
            ),
            "3\n4\n"
        );
        // A hard link works only where a rename does.
        assert_eq!(place.ok("rc-node exec --out f -- sh -c 'ls -A; echo 5 > $TMPDIR/x; ln $TMPDIR/x f'; cat f"), "5\n");
    });
}

#[test]
fn a_device_cannot_plant_a_link_to_other_files() {
    on_node(|place| {
        place.fails("rc-node exec --out link -- ln -s ../other link", "refused to make the link");
        place.ok("rc-node exec --out link -- ln -s /usr/rc-node-absent/python link; test -L link");
        place.ok("rc-node exec --out link -- sh -c 'echo 1 > link'; test ! -L link");
        assert_eq!(
            place.ok("rc-node exec --out link -- sh -c 'ln -s $PWD/a link'; readlink link; cat .rc-node-backup/*"),
            "a\n1\n"
        );
    });
}

#[test]
fn removing_a_link_that_went_along_as_a_directory_leaves_its_target() {
    on_node(|place| {
        place.ok("mkdir ../photos; echo 1 > ../photos/a; ln -s ../photos link; touch go");
        assert_eq!(
            place.ok("rc-node map --delete --no-backup --in . 'rm -r link; : {}' go; ls; cat ../photos/a"),
            "go\n1\n"
        );
    });
}

#[test]
fn a_value_stays_a_value_in_every_verb() {
    on_node(|place| {
        let names = ["my photo.jpg", "$(echo RAN).txt", "it's `id` \"q\";x.a", "*.b"];
        names.iter().for_each(|name| std::fs::write(place.here.join(name), "").expect("room"));
        std::fs::write(place.here.join("../names"), names.join("\n")).expect("room");

        let outputs = |line: &str| {
            let rows = place.run(&format!("{line} >&2; rc-node batch results last --wait -o json")).json();
            Vec::from_iter(
                rows.as_array().expect("rows").iter().map(|row| row["output"].as_str().unwrap_or_default().to_owned()),
            )
        };
        for word in ["{}", "\"{}\"", "'{}'"] {
            let script = format!("printf %s {word}");
            std::fs::write(place.here.join("script"), &script).expect("room");
            assert_eq!(
                outputs("rc-node batch submit ../names --each-line -- sh -c \"$(cat script)\""),
                names,
                "{script}"
            );

            let payload = json!({ "command": script.replace("{}", "{{item}}"), "in": ["{{item}}"] });
            let flow = json!({ "tasks": { "a": { "task_type": "command", "each": names, "payload": payload } } });
            std::fs::write(place.here.join("flow.json"), flow.to_string()).expect("room");
            assert_eq!(outputs("rc-node flow run flow.json"), names, "{script}");
        }

        let task =
            json!({ "task_type": "command", "each": [names[1]], "payload": { "command": "printf %s {{item}}" } });
        std::fs::write(place.here.join("flow.json"), json!({ "tasks": { "a": task } }).to_string()).expect("room");
        assert_eq!(outputs("rc-node flow run flow.json"), [names[1]]);

        assert_eq!(outputs("echo 'echo a | tr a b' | rc-node batch submit --each-line -- sh -c {}"), ["b"]);
        assert_eq!(outputs("echo d/a.b | rc-node batch submit --each-line -- echo {/.}"), ["a"]);
        assert_eq!(place.ok("rc-node map --env 'STEM={.}' 'printenv STEM; : {}' my*"), "my photo\n");
        place.fails("rc-node batch submit ../names --each-line -- sh -c 'eval echo {}'", "could run a part");

        place.ok("printf 'n,rate\n1,fast\n' > table");
        for word in ["${rate}", "$rate", "{rate:.2f}", "rate=${rate:-1}", "{ rate }"] {
            place.fails(
                &format!("rc-node batch submit --csv table -- sh -c 'echo {{n}} {word}'"),
                "would not be filled",
            );
        }
        assert_eq!(outputs("rc-node batch submit --csv table --env rate={rate} -- sh -c 'echo ${rate}'"), ["fast"]);
    });
}

#[test]
#[ignore = "takes long"]
fn no_shell_runs_a_variable_or_a_result_of_a_flow() {
    on_node(|place| {
        let run = |script: &str, value: &str| {
            let source = json!({ "payload": { "argv": ["printf", "%s", value] } });
            let tasks = json!({ "source": source, "user": { "payload": { "command": script } } });
            let variables = json!({ "own": "$(echo own)" });
            let flow = json!({ "variables": variables, "defaults": { "task_type": "command" }, "tasks": tasks });
            std::fs::write(place.here.join("flow.json"), flow.to_string()).expect("room");
            std::fs::write(place.here.join("value"), json!(value).to_string()).expect("room");

            let set = if script.contains("{{v}}") { r#"--set "v=$(cat value)""# } else { "" };
            let line = format!("rc-node flow run flow.json {set} >&2; rc-node batch results last --wait -o json");
            place.run(&line).json()[1]["output"].as_str().unwrap_or_default().to_owned()
        };

        // The shell's own variables are the oracle for results.
        let value = "$(echo RAN); it's `id` \"q\"\nb > c";
        std::fs::write(place.here.join("text"), value).expect("room");
        for script in ["printf '<%s>' @", "printf '<%s>' \"@\"", "cat <<END\n@.\nEND"] {
            let expected = place.ok(&format!("v=$(cat text)\n{}", script.replace('@', "${v}")));
            assert_eq!(run(&script.replace('@', "{{tasks.source.stdout}}"), value), expected.trim_end(), "{script}");
        }

        for (script, value, expected) in [
            ("printf '<%s>' {{v}}", "a (1); echo RAN", "<a (1); echo RAN>"),
            ("printf '<%s>' '{{v}}' \"{{v}}\"", "it's $(id)", "<it's $(id)><it's $(id)>"),
            ("cat <<'END'\n{{tasks.source.stdout}}\nEND", "$(id)\nb", "$(id)\nb"),
            ("echo > {{v}}; ls", "my notes", "my notes"),
            ("echo > {{tasks.source.stdout}}.out; ls", "a\n", "a.out"),
            // These worked in 0.2.0.
            ("printf '<%s>' {{v}} {{own}}", "-f 'a(b) c'", "<-f><a(b) c><own>"),
            ("cd . && {{v}}", "echo a | tr a b", "b"),
            ("eval {{tasks.source.stdout}}", "echo $(echo a)", "a"),
            ("echo n$(({{tasks.source.stdout}} + 1))", "5\n", "n6"),
        ] {
            assert_eq!(run(script, value), expected, "{script}");
        }
        assert_eq!(run("sh -c 'echo {{tasks.source.stdout}}'", "$(echo RAN)"), "");
        place.fails("rc-node batch show last --wait >&2", "could run a part");
    });
}

#[test]
fn a_flow_is_checked_for_files_that_cannot_arrive() {
    on_node(|place| {
        let validate = |second: serde_json::Value| {
            let first = json!({ "payload": { "command": "seq 3 > rows", "out": ["rows"] } });
            let tasks = json!({ "a": first, "b": { "after": ["a"], "payload": second } });
            let flow = json!({ "defaults": { "task_type": "command" }, "tasks": tasks });
            std::fs::write(place.here.join("flow.json"), flow.to_string()).expect("room");
            place.run("rc-node flow validate flow.json")
        };

        let said = validate(json!({ "command": "cat rows | wc -l" }));
        assert!(said.code == 0 && said.err.contains("{{tasks.a.result.files}}"), "{said:?}");
        assert_eq!(validate(json!({ "command": "wc rows", "in": "{{tasks.a.result.files}}" })).err, "");
        assert_eq!(validate(json!({ "command": "seq 4 > rows", "out": ["rows"] })).err, "");

        let said = validate(json!({ "command": "date > ../day", "out": ["../day"] }));
        assert!(said.code == 2 && said.err.contains("lies outside"), "{said:?}");
    });
}

#[test]
fn a_result_is_named_as_in_the_command() {
    on_node(|place| {
        place.ok("echo 1 > a; rc-node exec --in a --out 'b [1]' -- cp a 'b [1]'");
        place.ok("d=$(pwd -P); rc-node exec --in $d/a --out $d/c --out $d/e/ -- sh -c \"cp $d/a $d/c; mkdir -p $d/e; cp $d/a $d/e/f\"");
        assert_eq!(place.ok("cat 'b [1]' c e/f"), "1\n1\n1\n");
    });
}

#[test]
#[ignore = "needs Python"]
fn every_verb_finds_an_input_by_its_absolute_path() {
    rc_rig::needs!(Python);
    on_node(|place| {
        place.ok("mkdir -p ../far/set; echo 1 > ../far/a; echo 2 > ../far/set/b; touch go");
        let far = place.here.with_file_name("far");
        let far = far.to_str().expect("text");
        let line = format!("cat {far}/a {far}/set/b");
        let flags = format!("--in {far}/a --data {far}/set");
        let output = ">&2; rc-node batch results last --wait -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)[0][\"output\"])'";

        for (name, top) in [("far.json", far), ("up.json", "../far")] {
            let payload = json!({ "command": line.replace(far, top), "in": [format!("{top}/a")], "data": [format!("{top}/set")] });
            let flow = json!({ "tasks": { "a": { "task_type": "command", "payload": payload } } });
            std::fs::write(place.here.join(name), flow.to_string()).expect("room");
        }
        let python = format!(
            "import rc_node; print(rc_node.Client().run('{line}', files=['{far}/a'], data=['{far}/set']).stdout.decode(), end='')"
        );
        for verb in [
            format!("rc-node exec {flags} -- {line}"),
            format!("rc-node exec {flags} --in go:d/go --cwd d -- sh -c '{line}'"),
            format!("rc-node map {flags} '{line} {{}}' go"),
            format!(
                "echo {far}/a | rc-node batch submit --each-line --in {{}} --data {far}/set -- cat {{}} {far}/set/b {output}"
            ),
            format!("rc-node flow run far.json {output}"),
            format!("rc-node flow run up.json {output}"),
            format!("PYTHONPATH={}/../node/python python3 -Bc \"{python}\"", env!("CARGO_MANIFEST_DIR")),
        ] {
            let said = place.run(&verb);
            assert!(said.out == "1\n2\n" && !said.err.contains(far), "{verb}: {said:?}");
        }
    });
}

#[test]
fn every_verb_has_a_dry_run_that_submits_nothing() {
    on_node(|place| {
        place.ok("mkdir -p src/build in; echo build > src/.gitignore; touch src/a.c in/x job.py");
        place.ok("echo 'tasks: {a: {task_type: command, payload: {command: python3 job.py, in: [src]}}}' > flow.yaml");
        let verbs =
            ["exec", "map in/x", "watch in", "batch submit --array 1-2", "schedule add a @daily", "serve add a"];
        let lines = verbs.map(|verb| format!("{verb} --in src --script job.py"));
        for line in lines
            .iter()
            .map(String::as_str)
            .chain(["flow run flow.yaml", "submit command --in src -p 'command=python3 job.py'"])
        {
            let said = place.ok(&format!("rc-node {line} --dry-run 2>&1")).replace('\'', "");
            assert!(
                ["python3 job.py", "in: ", "a.c", "left out: src/build"].iter().all(|text| said.contains(text)),
                "{line}: {said}"
            );
        }
        assert_eq!(place.ok("rc-node ps -o id"), "");

        for verb in ["exec --detach", "batch submit --array 1", "schedule add a @yearly", "serve add a --dry-run"] {
            let said = place.ok(&format!("rc-node {verb} -- cat job.py 2>&1"));
            assert!(said.contains("job.py, which does not go along"), "{verb}: {said}");
        }
        place.ok("rc-node batch submit --array 1 --in src --cwd src --wait -- sh -c 'test -f a.c'");
    });
}

#[test]
fn watch_keeps_the_result_of_an_earlier_file_with_the_same_name() {
    on_node(|place| {
        let kept = place.ok("mkdir scans done
            rc-node watch --existing --quiet 0s --delete scans -- 'tr a-z A-Z < {} > done/{/} && rm {}' >&2 &
            for text in invoice contract; do
                echo $text > new; mv new scans/1
                timeout 60 sh -c 'while [ -e scans/1 ]; do sleep 0.1; done' || break
            done
            kill $!; cat done/.rc-node-backup/* done/1");
        assert_eq!(kept, "INVOICE\nCONTRACT\n");
    });
}

#[test]
#[ignore = "needs sqlite3"]
fn a_database_travels_with_its_log_and_is_not_replaced_while_it_is_open() {
    rc_rig::needs!(Program("sqlite3"));
    on_node(|place| {
        let while_open = |lines: &str| {
            std::fs::write(place.here.join("lines"), lines).expect("room");
            let fill = "PRAGMA journal_mode=wal; CREATE TABLE t(a); INSERT INTO t VALUES (1)";
            let rest = "'.system sh lines > said' 'INSERT INTO t VALUES (2)'";
            place.ok(&format!("rm -f db*; sqlite3 db '{fill}' {rest} >&2; cat said; sqlite3 db 'SELECT sum(a) FROM t'"))
        };
        for verb in ["map --delete 'sqlite3 {} \"SQL\"' db", "exec --in db --out '**' -- sqlite3 db 'SQL'"] {
            let run = |sql| while_open(&format!("rc-node {} || echo failed", verb.replace("SQL", sql)));
            assert_eq!(run("SELECT count(a) FROM t"), "1\n3\n", "{verb}");
            assert_eq!(run("INSERT INTO t VALUES (10)"), "failed\n3\n", "{verb}");
        }

        // As after a crash of its program.
        while_open("cp db left; cp db-wal left-wal");
        assert_eq!(
            place
                .ok("rc-node map 'sqlite3 {} \"INSERT INTO t VALUES (10)\"' left; sqlite3 left 'SELECT sum(a) FROM t'"),
            "11\n"
        );
    });
}

#[test]
#[ignore = "needs strace"]
fn a_result_is_synced_before_its_name_and_its_name_before_the_original_goes() {
    rc_rig::needs!(Program("strace"));
    on_node(|place| {
        let calls = place.ok("echo 1 > a; strace -fy -o ../calls -e fsync,syncfs,/rename,/unlink,write rc-node map --delete 'gzip {}' a; cat ../calls");
        let mut calls = calls.lines();
        for [call, path] in
            [["fsync", ".part>"], ["rename", "a.gz\""], ["fsync", "/here>"], ["unlink", "/a\""], ["write", "/map/"]]
        {
            // If the machine has little unwritten data, one sync of the file system replaces those of several paths.
            let syncs_all = |line: &str| call == "fsync" && line.contains("syncfs(");
            let is_wanted = |line: &str| (line.contains(call) && line.contains(path)) || syncs_all(line);
            assert!(calls.any(is_wanted), "no {call} of {path} in its turn");
        }
    });
}

#[test]
#[ignore = "needs strace"]
fn a_map_that_moves_its_file_in_a_folder_resumes_after_a_kill_before_any_entry_of_its_journal() {
    rc_rig::needs!(Program("strace"));
    on_node(|place| {
        let map = "rc-node map --here --resume 'mv {} done; echo {} >> log'";
        place.ok(&format!("mkdir done; touch log; echo 0 > 0; {map} 0"));

        for entry in 1..=6 {
            let strace = format!(
                "strace -fo /dev/null $(printf -- '-P %s ' $RC_NODE_DATA_DIR/map/*) -e inject=write:signal=KILL:when={entry}"
            );
            let first = place.run(&format!("echo {entry} > {entry}; {strace} {map} {entry}"));
            assert!(entry > 2 || first.code != 0, "it was not killed: {first:?}");
            place.ok(&format!("{map} {entry}; test ! -e {entry}"));
        }
        assert_eq!(place.ok("cat done/* log"), place.ok("seq 0 6; seq 0 6"));
    });
}

#[test]
fn resume_repeats_a_result_that_was_not_confirmed_and_is_not_as_written() {
    on_node(|place| {
        let resume = "rc-node map --resume 'cat {} > {}.out' a; cat a.out";
        place.ok(&format!("echo new > a; {resume}; echo old > a.out; touch -d yesterday a.out"));
        assert_eq!(place.ok(resume), "old\n", "an edit stays");
        assert_eq!(place.ok(&format!("sed -i '/^\\[/d' $RC_NODE_DATA_DIR/map/*; {resume}")), "new\n");
    });
}

#[test]
fn fetching_from_a_batch_succeeds_only_if_all_is_there() {
    on_node(|place| {
        place.ok("rc-node batch submit --array 0-600:600 -- sleep");
        place.fails("rc-node batch files last", "have not ended");
        place.fails(
            "rc-node batch cancel last; rc-node batch show last --wait || rc-node batch files last",
            "were cancelled",
        );
    });
}

#[test]
fn a_batch_with_jobs_takes_turns_and_goes_on_after_a_failure() {
    on_node(|place| {
        let job = "sh -c 'date +%s%N; sleep 0.2; date +%s%N; [ {} != 2 ]'";
        let rows = place
            .run(&format!(
                "rc-node batch submit --array 1-4 --jobs 1 -- {job} >&2; rc-node batch results last --wait -o json"
            ))
            .json();
        let outputs = rows.as_array().expect("rows").iter().filter_map(|row| row["output"].as_str());
        let times: Vec<_> = outputs.flat_map(str::lines).collect();
        assert!(times.len() == 8 && times.is_sorted(), "{rows}");
    });
}

#[test]
#[ignore = "needs strace"]
fn a_map_that_is_killed_between_a_result_and_the_removal_of_its_input_is_resumed() {
    rc_rig::needs!(Program("strace"));
    on_node(|place| {
        let map = "rc-node map --resume --delete 'gzip {} && zcat {}.gz >> all' a";
        let mut cut_short = 0;
        let calls = ["rename", "fsync", "syncfs", "unlink"];
        for (call, nth) in calls.into_iter().flat_map(|call| (1..7).map(move |nth| (call, nth))) {
            let cd = format!("mkdir -p {call}{nth}; cd {call}{nth}");
            let kill = format!("strace -f -o /dev/null -e inject=/^{call}:signal=KILL:when={nth}");
            cut_short +=
                usize::from(place.ok(&format!("{cd}; echo 1 > a; {kill} {map} || true; ls")).starts_with("a\na.gz\n"));
            assert_eq!(place.ok(&format!("{cd}; {map}; ls; cat all")), "a.gz\nall\n1\n", "{call} {nth}");
        }
        assert!(cut_short > 0, "no kill came between the two changes");
    });
}

#[test]
fn inputs_are_where_flags_and_walks_look_for_them() {
    on_node(|place| {
        place.ok("mkdir -p repo ../lib; echo '*.log' > repo/.gitignore; echo x | tee repo/a.log ../lib/words");
        assert_eq!(place.ok("rc-node exec --in repo/a.log -- find . -type f"), "./repo/a.log\n");
        assert_eq!(place.ok("rc-node exec --in repo --in repo/a.log -- ls repo"), "a.log\n");
        assert_eq!(place.ok("echo x | rc-node exec -i --in ../lib -- grep -f../lib/words"), "x\n");

        assert_eq!(
            place.ok("echo y > words; rc-node exec --in words --in ../lib/words -- cat words ../lib/words"),
            "y\nx\n"
        );

        let pack = "rc-node exec --in repo -- tar cf /dev/null repo 2>&1";
        assert!(place.ok(pack).contains("ignored files, such as repo/a.log"));
        assert_eq!(place.ok(&format!("echo '!*' > repo/.rcignore; {pack}")), "");
    });
}

#[test]
#[ignore = "needs strace"]
fn resuming_with_another_group_drops_no_addition() {
    rc_rig::needs!(Program("strace"));
    on_node(|place| {
        let map = "rc-node map --resume --delete 'cat {} >> all; rm {}'";
        // The result is closed right after it has grown. Before that, it is closed after each reading.
        let is_cut_short = |nth: &u32| {
            let kill = format!("strace -f -o /dev/null -P $PWD/all -e inject=close:signal=KILL:when={nth}");
            let files = format!("mkdir {nth}; cd {nth}; echo 0 > all; echo 1 > a; echo 2 > b");
            place.ok(&format!("{files}; {kill} {map} -N2 a || cat all a")) == "0\n1\n1\n"
        };
        let dir = (1..=6).find(is_cut_short).expect("a kill between the two changes");

        place.fails(&format!("cd {dir}; {map} -N2 a b"), "resume with -N 1");
        assert_eq!(place.ok(&format!("cd {dir}; {map} -N1 a b; cat all; ls")), "0\n1\n2\nall\n");
    });
}

#[test]
fn a_script_can_move_its_data() {
    on_node(|place| {
        place.ok("echo 1 > a; echo 'mv a b && cat b' > job.sh");
        assert_eq!(place.ok("rc-node exec --in job.sh --data a -- sh job.sh"), "1\n");
    });
}

#[test]
fn large_inputs_of_map_stay_safe_from_a_command_that_changes_its_copy() {
    on_node(|place| {
        place.ok("for n in 1 2 3 4 5 6; do head -c 5000000 /dev/urandom > $n.in; done; cksum *.in > ../sums");
        let seen = place.ok("rc-node map -k --exclusive 'cksum {}; sleep 0.2; : > {}; rm {}' *.in");
        assert_eq!([seen, place.ok("cksum *.in")], [(); 2].map(|()| place.ok("cat ../sums")));
    });
}

#[test]
fn a_command_with_checkpoints_keeps_its_caches_out_of_the_project() {
    on_node(|place| {
        place.ok("rc-node exec --checkpoint state --in . --out . -- sh -c 'mkdir ~/.npm; touch ~/.npm/a ~/state/b'");
        assert_eq!(place.ok("find . -type f"), "./state/b\n");
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs strace"]
    fn a_kill_during_any_sync_neither_repeats_nor_loses_an_addition() {
        rc_rig::needs!(Program("strace"));
        on_node(|place| {
            for (name, then, left) in [("removed", "rm {}", ""), ("edited", "sed -i s/^/x/ {}", "x1")] {
                let map = format!("rc-node map --resume --delete 'cat {{}} >> all; {then}' a");
                let mut cut_short = 0;
                // The result is closed right after it has grown.
                let calls = [("-e inject=fsync", 10), ("-e inject=syncfs", 3), ("-P $PWD/all -e inject=close", 3)];
                for (at, nth) in (0..calls.len()).flat_map(|at| (1..=calls[at].1).map(move |nth| (at, nth))) {
                    let cd = format!("mkdir -p {name}{at}-{nth}; cd {name}{at}-{nth}");
                    let kill = format!("strace -f -o /dev/null {}:signal=KILL:when={nth}", calls[at].0);
                    let state =
                        place.ok(&format!("{cd}; echo 0 > all; echo 1 > a; {kill} {map} || true; cat all a | xargs"));
                    cut_short += usize::from(state.trim() == "0 1 1");
                    let state = place.ok(&format!("{cd}; {map}; cat all a | xargs"));
                    assert_eq!(state.trim(), format!("0 1 {left}").trim(), "{name}{at}-{nth}");
                }
                assert!(cut_short > 0, "no kill came between the two changes");
            }
        });
    }
}
