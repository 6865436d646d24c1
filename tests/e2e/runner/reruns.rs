//! Counts how often commands start, on devices that differ: `attic` submits and has the program `rare`; the faster `barn`
//! lacks it.

use crate::trio::{PATIENCE, Trio};
use rc_rig::device::CliOutput;
use rc_rig::executable;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::{Value, json};

/// `cellar` runs no commands. The directory has the programs of `attic`, and below `mine` those of its user alone. It is
/// also that user's home.
fn unequal() -> (Trio, tempfile::TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (file, text) in [("bin/rare", "echo rare \"$@\""), ("mine/fancy", "echo fancy")] {
        std::fs::create_dir_all(dir.path().join(file).parent().expect("a directory")).expect("room");
        executable::write(&dir.path().join(file), &format!("#!/bin/sh\n{text}\n"));
    }
    // The commands of root run as another user.
    assert!(rc_rig::succeeds(&format!("chmod -R 755 '{}'", dir.path().display())));

    let trio = Trio::start_with(&["--max-concurrent-tasks", "1"], |node| {
        let own = match node.name.as_str() {
            "attic" => {
                node.variables.push(("HOME", dir.path().display().to_string().leak()));
                format!("--software={}/bin", dir.path().display())
            }
            "barn" => "--speed=400".to_owned(),
            _ => return,
        };
        node.flags.extend(["--allow=command,serve,network_access".to_owned(), own]);
    });
    rc_rig::needs!(SandboxLevel(2, trio.nodes[0].sandbox_level()));
    (trio, dir)
}

/// The number of starts that `reruns.json` has for a case.
fn recorded_starts(case: &Value) -> usize {
    let cases: Value = serde_json::from_str(include_str!("../../cases/reruns.json")).expect("JSON");
    let matches = |row: &&Value| {
        let mut fields = case.as_object().expect("an object").iter();
        fields.all(|(name, value)| row[name].as_array().is_none_or(|values| values.contains(value)))
    };
    let row = cases["rows"].as_array().expect("rows").iter().find(matches).expect("the last row matches");
    row["starts"].as_u64().expect("a number") as usize
}

#[test]
#[ignore = "needs sandbox level 2 and curl"]
fn commands_have_their_effects_as_often_as_the_table_says() {
    let (trio, _programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    let clients =
        ["exec FLAGS -- sh -c LINE", "map FLAGS LINE ::: 1", "batch submit --array 1-1 --wait FLAGS -- sh -c LINE"];
    let scripts = [
        // No check beforehand can read this name.
        ("missing_program", "r=ra; ${r}re"),
        ("suspected_device", "echo \"ModuleNotFoundError: No module named '\\''a'\\''\" >&2; exit 1"),
        ("suspected_device", "echo \"bash: line 1: nowhere: command not found\" >&2; exit 12"),
        ("suspected_kill", "test $RC_DEVICE = attic || exit 137"),
        ("failure_in_job", "exit 1"),
    ];
    let settings = [(3, false), (0, false), (0, true)];

    for (at, (cause, script)) in scripts.into_iter().enumerate() {
        for (turn, (retries, idempotent)) in settings.into_iter().enumerate() {
            let counter = WebhookReceiver::start();
            // A device is avoided for the kind of work that it has failed, so each line has a program of its own.
            let line =
                format!("'f{at}{turn}() {{ :; }}; f{at}{turn}; curl -sd 1 {}; {script}; exit; : {{}}'", counter.url());
            let flags =
                format!("--allow-network --max-retries {retries}{}", if idempotent { " --idempotent" } else { "" });
            let client = clients[(at + turn) % clients.len()].replace("FLAGS", &flags).replace("LINE", &line);
            let said = place.run(&format!("rc-node {client}"));

            let case = json!({
                "cause": cause, "grant": "network", "sandboxed": 2, "max_retries": retries, "idempotent": idempotent,
            });
            let starts = recorded_starts(&case);
            assert_eq!(counter.messages().len(), starts, "{client}\n{said:?}");
            assert_eq!((said.out + &said.err).contains("repeated an attempt on barn"), starts == 2, "{client}");
        }
    }
}

/// The ways to run the line in the file `line` on `a.in`, with a second run and without one.
const CLIENTS: [&str; 4] = [
    "map \"$(cat line)\" a.in",
    "map --allow-network \"$(cat line)\" a.in",
    "exec --here -- sh -c \"$(sed 's/{}/a.in/g; s/{[.]}/a/g' line)\"",
    "exec --here --only-device barn -- sh -c \"$(sed 's/{}/a.in/g; s/{[.]}/a/g' line)\"",
];

/// Runs a line from a shell that has `fancy`, and prints its result `a.out`. `OUTSIDE` stands for that program's directory.
fn run_without_fancy(place: &Workplace, programs: &tempfile::TempDir, client: &str, line: &str) -> CliOutput {
    let line = line.replace("OUTSIDE", &format!("{}/mine", programs.path().display()));
    place.ok(&format!("rm -f a.out; echo 1 > a.in; cat > line <<'END'\n{line}\nEND"));
    place.run(&format!("PATH=$PATH:{}/mine rc-node {client} && cat a.out", programs.path().display()))
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_path_that_the_user_lacks_too_gives_the_result_of_the_users_shell() {
    let (trio, programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);

    for client in CLIENTS {
        for line in
            ["~/mine/absent | tee {.}.out", "~/bin/fancy | tee {.}.out", "env /opt/none/fancy {} | sort > {.}.out"]
        {
            let said = run_without_fancy(&place, &programs, client, line);
            let outcome = (said.code, &*said.out, said.err.contains("are empty"));
            assert_eq!(outcome, (0, "", false), "{client}\n{line}\n{said:?}");
        }
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_that_fails_only_in_the_check_of_a_missing_program_succeeds() {
    let (trio, programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    let line = "f=fan; env ${f}cy; if eval comm${n}and -v ${f}cy >/dev/null; then exit 1; fi; touch {.}.out";

    let said = run_without_fancy(&place, &programs, CLIENTS[3], line);
    assert!(said.code == 0 && said.err.contains("repeated 2 attempts"), "{said:?}");
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_is_passed_on_only_to_a_free_device() {
    let (trio, _programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    let exec = "timeout 60 rc-node exec --allow-network -- sh -c 'echo $RC_DEVICE || rare'";
    assert_eq!(place.ok(exec), "attic\n");

    place.ok("rc-node exec --detach --only-device attic -- sleep 600");
    until("attic is busy", PATIENCE, || {
        place.ok("rc-node show last").contains("running").then_some(()).ok_or_else(String::new)
    });
    assert_eq!(place.ok(exec), "barn\n");
    let said = place.run(&exec.replace("rare", "rare 2>&-"));
    assert!(said.out == "barn\n" && said.err.contains("this device lacks `rare`"), "{said:?}");
}

#[test]
#[ignore = "needs sandbox level 2"]
fn the_summary_names_the_only_device_that_printed_errors() {
    let (trio, _programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    for (quiet, is_named) in [("attic", true), ("nowhere", false)] {
        let line = format!("'sleep 0.3; test $RC_DEVICE = {quiet} || echo warning >&2; : {{}}'");
        for client in [format!("map {line} ::: $(seq 8)"), format!("batch submit --array 1-8 --wait -- sh -c {line}")] {
            let said = place.run(&format!("rc-node {client}"));
            assert_eq!(
                (said.code, (said.out + &said.err).contains("only barn printed errors")),
                (0, is_named),
                "{client}"
            );
        }
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_that_resumes_loses_no_output_that_equals_its_earlier_one() {
    let (trio, _programs) = unequal();
    let script = "mkdir -p state; echo tick; test -e state/a && exit; touch state/a; sleep 4; kill -9 $$";
    let exec = format!("rc-node exec --checkpoint state/ --checkpoint-every 1s -- sh -c '{script}'");
    assert_eq!(Workplace::new(&trio.nodes[0]).ok(&exec), "tick\ntick\n");
}

#[test]
#[ignore = "needs curl"]
fn neither_an_own_kill_nor_a_full_store_repeats_a_request() {
    let trio = Trio::start_with(&["--allow=command,network_access", "--blobs-max-bytes=2MB"], |_| ());
    let place = Workplace::new(&trio.nodes[0]);
    for end in ["exec timeout -s KILL 0.2 sleep 9", "trap \"kill $$\" EXIT", "head -c 5000000 /dev/urandom > big"] {
        for client in ["exec FLAGS -- sh -c LINE", "map FLAGS LINE ::: 1"] {
            let counter = WebhookReceiver::start();
            let line = format!("': {{}}; curl -sd 1 {}; {end}'", counter.url());
            let client = client.replace("FLAGS", "--allow-network --out big").replace("LINE", &line);

            let said = place.run(&format!("rc-node {client}"));
            assert_ne!(said.code, 0, "{client}");
            assert_eq!(counter.messages().len(), 1, "{client}\n{said:?}");
        }
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_with_the_network_waits_for_the_device_with_its_program() {
    let (trio, _programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("echo 'get() { sleep 0.5 || exit; rare $1 | sort; }; get $1' > get.sh");

    let said = place.run("rc-node map -k --allow-network 'sh get.sh {} 2>/dev/null' ::: $(seq 8)");
    assert_eq!((said.code, &said.out), (0, &place.ok("seq -f 'rare %g' 8")));
    assert!(said.err.contains("barn could not help: the shell cannot find `rare`"), "{said:?}");
    assert!(!said.err.contains("no more work"), "{said:?}");
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_device_that_fails_fast_does_not_use_up_a_job_with_the_network() {
    let (trio, _programs) = unequal();
    let line = "'test $RC_DEVICE = attic && sleep 1 && echo {}'";
    let said = Workplace::new(&trio.nodes[0]).run(&format!("rc-node map --allow-network {line} ::: $(seq 14)"));
    assert!(said.out.lines().count() >= 9 && said.err.contains("barn got no more work"), "{said:?}");
}

#[test]
#[ignore = "needs sandbox level 2 and make"]
fn no_placeholder_repeats_output_that_the_user_has() {
    let (trio, _programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    // No check beforehand can read this name. The rows do not fit into a pipe, so they have left before it is used.
    for end in ["${r}re 2>&- || true", "if command -v ${r}re >/dev/null; then ${r}re; fi"] {
        let out = place.ok(&format!("rc-node exec -- sh -c 'r=ra; echo $RC_DEVICE; seq 300000; {end}'"));
        assert!(out == place.ok("echo barn; seq 300000; echo rare"), "{end}: {} lines", out.lines().count());
    }

    // A command that needs the program still reaches it.
    place.ok(r"printf 'all:\n\t@seq 300000\n\t@rare a\n' > Makefile");
    for line in ["sh -c 'seq 300000; rare a 2>&- | cat'", "make -s"] {
        let out = place.ok(&format!("rc-node exec --in Makefile -- {line}"));
        assert_eq!((out.lines().last(), out.lines().count()), (Some("rare a"), 300_001), "{line}");
    }
    place.ok(r"printf 'all:\n\t@echo begun; sleep 1\n\t@rare a | sort\n' > Makefile");
    assert_eq!(place.ok("rc-node exec --in Makefile -- make"), "begun\nrare a\n");
    let after_error = "rc-node exec -- sh -c 'r=ra; echo begun >&2; sleep 1; ${r}re a 2>&- | cat'";
    assert_eq!(place.ok(after_error), "rare a\n");

    assert_eq!(place.ok("rc-node exec -- sh -c 'ls -A $TMPDIR'"), "");
}

/// Python's `run`, with the arguments of the script as its command.
const PYTHON_RUN: &str = "python3 -Bc 'import rc_node, sys; rc_node.Client().run(sys.argv[1:], capture_output=False)'";

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_with_output_does_not_start_again_for_a_program_that_no_device_has() {
    let (trio, programs) = unequal();
    let line = "sh -c 'echo begun; sleep 2; f=fan; ${f}cy 2>&-; echo end'";
    let exec = format!("PATH=$PATH:{}/mine rc-node exec -- {line}", programs.path().display());
    let said = Workplace::new(&trio.nodes[0]).run(&exec);
    assert!(said.out == "begun\nend\n" && !said.err.contains("again"), "{said:?}");
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_sees_named_devices_as_they_are() {
    let (trio, _programs) = unequal();
    let place = Workplace::new(&trio.nodes[0]);
    let line = "'command -v rare >/dev/null || echo $RC_DEVICE lacks it; : {}'";
    for client in [
        format!("exec --only-device barn -- sh -c {line}"),
        format!("exec --only-device barn --only-device attic -- sh -c {line}"),
        format!("exec --all -- sh -c {line}"),
        format!("map --only-device barn {line} ::: 1"),
    ] {
        assert!(place.ok(&format!("rc-node {client}")).contains("barn lacks it"), "{client}");
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_restart_waits_for_the_job_whose_program_only_its_device_has() {
    let (trio, _programs) = unequal();
    let attic = &trio.nodes[0];
    let place = Workplace::new(attic);
    place.ok("rc-node batch submit --array 1-12 -- sh -c 'echo $RC_DEVICE; sleep 600; rare {}'");
    until("a command has started on attic", PATIENCE, || {
        let said = place.run("rc-node ps | grep 'running *attic' | cut -d ' ' -f 1 | xargs rc-node logs");
        if said.out == "attic\n" { Ok(()) } else { Err(format!("{said:?}")) }
    });

    let drain = attic.api().call("POST", "/v1/restart/drain", "", PATIENCE).expect("an answer");
    assert_eq!(drain.json()["running"], 1);
    assert!(!place.ok("rc-node peers").contains("draining"));
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_command_that_waits_for_the_device_with_its_program_says_so() {
    let (trio, _programs) = unequal();
    let attic = &trio.nodes[0];
    let film = crate::runner::suspension::LongCommands::new();
    film.submit(attic, &["--only-device", "attic", "--priority", "high"]);
    film.until(1, 0);

    // The second line hides the name, so it starts a placeholder.
    let ids = ["rare", "r=ra; ${r}re"].map(|line| attic.submit(&["command", "-p", &format!("command={line}")]));
    for id in &ids {
        until("it waits", PATIENCE, || match attic.show(id)? {
            task if task["status"] == "retrying" && task["cause"]["code"] == "waits_for_program" => Ok(()),
            task => Err(format!("{task:#}")),
        });
    }

    film.finish();
    for id in &ids {
        assert_eq!(attic.result(id, PATIENCE)["result"]["stdout"], "rare\n");
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs sandbox level 2"]
    fn a_command_that_does_without_a_missing_program_succeeds() {
        let (trio, programs) = unequal();
        let place = Workplace::new(&trio.nodes[0]);

        for client in CLIENTS {
            for line in [
                "cp {} {.}.out; env fancy; true",
                "env fancy {} | grep . > {.}.out || cp {} {.}.out",
                "if env fancy | grep .; then exit 1; else cp {} {.}.out; fi",
                "env nowhere | cat {} - > {.}.out",
                "mkdir /tmp/b; ln -s /bin/cat /tmp/b/fancy; PATH=$PATH:/tmp/b; fancy {} 2>/dev/null | cat > {.}.out",
                // An installer does its work only if it does not find the program.
                "mkdir /tmp/b; PATH=/tmp/b:$PATH; eval comm${n}and -v fancy >&2 || ln -s /bin/cat /tmp/b/fancy; fancy {} > {.}.out",
            ] {
                let said = run_without_fancy(&place, &programs, client, line);
                let outcome = (said.code, &*said.out, said.err.contains("are empty"));
                assert_eq!(outcome, (0, "1\n", false), "{client}\n{line}\n{said:?}");
            }
        }

        // An empty file may be the right result.
        for line in [
            "env fancy {}; touch {.}.out",
            "env fancy {} >/dev/null; touch {.}.out",
            "version=$(env fancy {} | head -n 1); touch {.}.out",
            "env fancy {} > {.}.out || grep x {} > {.}.out || true",
            "env fancy {} | grep . > {.}.out || grep x {} > {.}.out || true",
            "for tool in ~/mine/fancy grep; do $tool x {} | sort > {.}.out; test -s {.}.out && break; done; true",
            "~/mine/fancy {}; test -e ~/mine/fancy || touch {.}.out",
            "env fancy {} | cat 2> {.}.out",
            "exec 3> {.}.out; env fancy {} | cat",
            "(env fancy {}; grep x {}; true) | sort > {.}.out",
            r#"awk 'BEGIN { system("fan" "cy") }' {} > {.}.out"#,
            "f=fan; env ${f}cy {}; touch {.}.out",
            "env OUTSIDE/fancy {}; touch {.}.out",
            "~/mine/fancy {}; touch {.}.out",
        ] {
            for client in &CLIENTS[..3] {
                let said = run_without_fancy(&place, &programs, client, line);
                let warnings = said.err.matches("files are empty, and it has not found `").count();
                assert_eq!((said.code, warnings), (0, 1), "{client}\n{line}\n{said:?}");
            }
        }
    }

    #[test]
    #[ignore = "needs sandbox level 2, Python and make"]
    fn the_first_output_hides_no_missing_program() {
        let (trio, _programs) = unequal();
        let place = Workplace::new(&trio.nodes[0]);
        place.ok(r"printf 'report:\n\t@echo building; sleep 2\n\t@rare a 2>/dev/null | sort >report\n' >Makefile");
        let said = place.run("rc-node exec --here -- make && cat report");
        assert!(said.out == "building\nrare a\n" && said.err.contains("repeated an attempt on barn"), "{said:?}");

        let python = format!("PYTHONPATH={}/../node/python {PYTHON_RUN} LINE", env!("CARGO_MANIFEST_DIR"));
        let clients = ["rc-node exec -- LINE", "rc-node logs -f $(rc-node exec --detach -- LINE)", &python];
        for (at, client) in clients.into_iter().enumerate() {
            // A device is avoided for the kind of work that it has failed, so each line has a program of its own.
            let run = |name: &str, start: &str| {
                let line =
                    format!("sh -c '{name}{at}() {{ :; }}; {name}{at}; {start}; sleep 4; r=ra; ${{r}}re a 2>&- | cat'");
                place.run(&client.replace("LINE", &line))
            };

            let said = run("f", "echo on $RC_DEVICE");
            assert_eq!((said.code, &*said.out), (0, "on barn\nrare a\n"), "{client}\n{said:?}");
            assert!(said.err.contains("the first lines are from the stopped attempt"), "{client}\n{said:?}");

            let said = run("g", "[ $RC_DEVICE = attic ] || echo a line that only barn prints");
            assert!(said.code != 0 && said.err.contains("part of the output is missing"), "{client}\n{said:?}");
        }
    }

    #[test]
    #[ignore = "needs sandbox level 2"]
    fn attach_prints_the_output_of_a_command_once() {
        let (trio, _programs) = unequal();
        let place = Workplace::new(&trio.nodes[0]);
        let attach = |script: &str| place.ok(&format!("rc-node attach $(rc-node exec --detach -- sh -c '{script}')"));

        for end in ["rare a || true", "if command -v rare; then rare a; fi"] {
            assert_eq!(attach(&format!("echo $RC_DEVICE; sleep 8; {end}; echo end")), "barn\nend\n", "{end}");
        }
        assert_eq!(attach("echo $RC_DEVICE; sleep 2; rare b 2>&- | cat"), "attic\nrare b\n");
        let script = "echo begun; sleep 8; if true; then rare b 2>&- | cat; fi";
        let said = place.run(&format!("rc-node attach $(rc-node exec --detach -- sh -c '{script}')"));
        assert!(said.out == "begun\nrare b\n" && said.err.contains("lacks `rare`"), "{said:?}");
        assert_eq!(attach("echo $RC_DEVICE; sleep 8; r=ra; ${r}re a 2>&-; echo end"), "barn\nrare a\nend\n");

        let whole = place.ok("seq 1000; echo rare b");
        assert_eq!(attach("seq 1000; sleep 2; r=ra; ${r}re b"), whole);
        assert!(place.ok("rc-node show last").contains("repeated an attempt on barn"));
        assert_eq!(place.ok("rc-node attach last"), whole);
    }

    #[test]
    #[ignore = "needs sandbox level 2, awk and make"]
    fn a_command_fails_if_its_files_are_empty_for_lack_of_a_program_that_no_device_has() {
        let (trio, programs) = unequal();
        let place = Workplace::new(&trio.nodes[0]);
        let assert_fails = |client: &str, line: &str| {
            let said = run_without_fancy(&place, &programs, client, line);
            assert!(
                said.code != 0 && said.err.contains("the shell cannot find `") && said.err.contains("fancy`"),
                "{client}\n{line}\n{said:?}"
            );
        };

        for client in CLIENTS {
            for line in [
                "env fancy {} | sort > {.}.out",
                "timeout 9 fancy {} 2>/dev/null | tee {.}.out",
                "echo begun; sleep 1; nice fancy {} | sort | uniq > {.}.out",
                "export PYTHONPATH=.; env fancy {} 2>/dev/null | sort > {.}.out",
            ] {
                assert_fails(client, line);
            }
        }

        // No reader of the line finds the program in these.
        place.ok(r"printf 'all:\n\t@echo begun; sleep 1\n\t@env fancy | sort > a.out\n' > Makefile");
        assert_fails(CLIENTS[2], "make -s");
        for line in [
            r#"awk 'BEGIN { system("fan" "cy | sort > a.out") }' {}; : {.}.out"#,
            "f=fan; env ${f}cy {} | sort > {.}.out",
            "p=OUTSIDE/fancy; $p {} | sort > {.}.out",
            "env OUTSIDE/fancy {} | sort > {.}.out",
            "cat {} | ~/mine/fancy | sort > {.}.out",
            "bash -c '~/mine/fancy $0 | sort > $1' {} {.}.out",
        ] {
            assert_fails(CLIENTS[0], line);
        }
    }

    #[test]
    #[ignore = "needs sandbox level 2, Python and make"]
    fn a_missing_program_is_noticed_when_it_is_started() {
        let (trio, programs) = unequal();
        let place = Workplace::new(&trio.nodes[0]);
        let path = format!("export PATH=$PATH:{0}/bin:{0}/mine\n", programs.path().display());
        place.ok(r"printf 'all:\n\t-@rare made\n' > Makefile");

        for (at, script) in [
            "echo head; rare a 2>/dev/null | cat",
            "echo a | xargs rare 2>&- || true",
            "make -s 2>&-",
            "python3 -c \"import os; os.system(\\\"rare a 2>&-\\\")\"",
            "if command -v rare >/dev/null; then rare a; else echo plain; fi",
        ]
        .into_iter()
        .enumerate()
        {
            let line = format!("sh -c 'f{at}() {{ :; }}; f{at}; {script}'");
            let local = place.ok(&format!("{path}{line}"));
            place.ok(&format!("{path}rc-node batch submit --array 1-1 --wait --in Makefile -- {line}"));
            assert_eq!(place.ok("rc-node logs last"), local, "{script}");
            let shown = place.ok("rc-node show last");
            assert!(shown.contains("repeated an attempt on barn: the shell cannot find `rare`"), "{script}\n{shown}");

            // With streamed output, a named program is found before the start.
            let line = line.replace(&format!("f{at}"), &format!("g{at}"));
            let said = place.run(&format!("{path}rc-node exec --in Makefile -- {line}"));
            assert_eq!((said.code, &said.out), (0, &local), "{script}\n{said:?}");
            let is_unnamed = script.starts_with("make") || script.starts_with("python3");
            assert_eq!(said.err.contains("repeated an attempt on barn"), is_unnamed, "{script}\n{said:?}");
        }

        let unused = place.run(&format!("{path}rc-node map 'echo $RC_DEVICE 2>&1 || rare {{}}' ::: 1"));
        assert!(unused.out == "barn\n" && !unused.err.contains("rare"), "{unused:?}");

        // No device has it, so the job runs as it does without placeholders, and says so once.
        let line = "if command -v fancy >/dev/null; then fancy; else echo plain {}; fi";
        let said = place.run(&format!("{path}rc-node map -k --name plain '{line}' ::: $(seq 12)"));
        assert_eq!(said.out, place.ok("seq -f 'plain %g' 12"), "{said:?}");
        for text in [said.err, place.ok("rc-node show plain")] {
            assert_eq!(text.matches("no available device has `fancy`").count(), 1, "{text}");
        }

        // So does `exec`, without the output of the first run.
        let said = place.run(&format!("{path}rc-node exec -- sh -c 'f=fan; rows=$(${{f}}cy 2>&-); date +%N'"));
        assert!(said.out.lines().count() == 1 && said.err.contains("no available device has `fancy`"), "{said:?}");
        for (probe, end) in
            [("command -v $p", "2>&-"), ("eval comm${n}and -v $p", ""), ("eval comm${n}and -v $p", "| cat")]
        {
            let line = format!(
                "for p in fancy echo; do {probe} >/dev/null && break; done; echo begun; sleep 2; $p plain {end}"
            );
            assert_eq!(place.ok(&format!("{path}rc-node exec -- sh -c '{line}'")), "begun\nplain\n", "{line}");
        }
    }

    #[test]
    #[ignore = "needs sandbox level 2"]
    fn hidden_errors_do_not_hide_that_a_command_has_lacked_a_program() {
        let (trio, programs) = unequal();
        let place = Workplace::new(&trio.nodes[0]);
        let without_files = [
            "exec -- sh -c \"$(cat line)\"; touch a.out",
            "exec --allow-network -- sh -c \"$(cat line)\"; touch a.out",
        ];

        for client in CLIENTS.into_iter().chain(without_files) {
            for line in [
                "fancy 2>/dev/null | wc -l > {.}.out",
                "echo begun; sleep 1; env fancy 2>/dev/null | wc -l > {.}.out",
                "echo 1 > {.}.log; env fancy 2>/dev/null | sort > {.}.out",
                "tool=fancy; $tool 2>/dev/null | wc -l > {.}.out",
                "PATH=/usr/bin:/bin; fancy 2>/dev/null | wc -l > {.}.out",
                "OUTSIDE/fancy 2>/dev/null | wc -l > {.}.out",
                "~/mine/fancy 2>/dev/null | wc -l > {.}.out",
                "tool=~/mine/fancy; $tool 2>/dev/null | wc -l > {.}.out",
            ] {
                let said = run_without_fancy(&place, &programs, client, line);
                assert!(said.err.contains("fancy`"), "{client}\n{line}\n{said:?}");
            }
        }

        for line in [
            "test -f absent || exit 0; fancy",
            "fancy 2>&1; true",
            "mkdir /tmp/b; ln -s /bin/true /tmp/b/fancy; PATH=/tmp/b:$PATH; fancy 2>/dev/null",
            "/opt/none/fancy 2>/dev/null; /bin/cat /dev/null",
            "fancy 2>/dev/null || true",
            "~/mine/fancy 2>/dev/null || true",
        ] {
            let said = run_without_fancy(&place, &programs, without_files[1], line);
            assert!(said.code == 0 && !said.err.contains("lacks"), "{line}\n{said:?}");
        }

        let path = format!("PATH=$PATH:{}/mine", programs.path().display());
        place.ok("mkdir bin; printf '#!/bin/sh\\necho own' > bin/fancy; chmod +x bin/fancy");
        place.ok("rc-node exec --volume tools:v --in bin -- cp bin/fancy v");
        for (flags, dir) in [("--data bin", "bin"), ("--volume tools:v", "v"), ("--here", "bin")] {
            let line = format!("PATH=$PWD/{dir}:$PATH; fancy 2>&1");
            let said = place.run(&format!("{path} rc-node exec --allow-network {flags} -- sh -c '{line}'"));
            assert!(said.out == "own\n" && !said.err.contains("lacks"), "{flags}: {said:?}");
        }

        for job in ["--allow-network 'fancy {} 2>/dev/null | wc -l'", "'f=fan; ${f}cy {} 2>/dev/null | wc -l'"] {
            for run in ["first", "second"] {
                let said = place.run(&format!("{path} rc-node map {job} ::: $(seq 9)"));
                let notices = said.err.matches("`fancy`").count();
                assert!(
                    said.code == 0 && (1..=2).contains(&notices),
                    "once for each device in the {run} run: {said:?}"
                );
            }
        }
    }
}
