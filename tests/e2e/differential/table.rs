//! The table of cases and clients. Each case runs through every client that works in a folder, and must end alike in all
//! of them, unless an exception gives the reason.

use crate::trio::device;
use rc_rig::shell::Workplace;
use serde_json::json;

/// A way to run the shell line `$LINE` with `--here`, as the job `$JOB`.
struct FolderClient {
    name: &'static str,
    /// Returns when the line has ended. A client that waits has written the results by then.
    run: &'static str,
    /// Writes the results, for the first time or again.
    fetch: &'static str,
    /// How often the line runs.
    commands: usize,
}

const ATTACH: &str = "rc-node attach $JOB";
const BATCH_FILES: &str = "rc-node batch files $JOB";

const CLIENTS: [FolderClient; 10] = [
    FolderClient {
        name: "exec",
        run: r#"rc-node exec --here --name $JOB -- sh -c "$LINE""#,
        fetch: ATTACH,
        commands: 1,
    },
    FolderClient {
        name: "exec-later",
        run: r#"rc-node exec -d --here --name $JOB -- sh -c "$LINE"; rc-node wait $JOB"#,
        fetch: ATTACH,
        commands: 1,
    },
    FolderClient {
        name: "submit",
        run: r#"rc-node submit command --here --name $JOB -p "command=$LINE" --wait"#,
        fetch: ATTACH,
        commands: 1,
    },
    FolderClient {
        name: "map",
        run: r#"rc-node map --here --name $JOB -N0 "$LINE" ::: 1 2"#,
        fetch: ATTACH,
        commands: 2,
    },
    FolderClient {
        name: "map-later",
        run: r#"rc-node map -d --here --name $JOB -N0 "$LINE" ::: 1 2; rc-node wait $JOB"#,
        fetch: ATTACH,
        commands: 2,
    },
    FolderClient {
        name: "batch",
        run: r#"rc-node batch submit --here --name $JOB --array 1-2 --wait -- sh -c "$LINE""#,
        fetch: BATCH_FILES,
        commands: 2,
    },
    FolderClient {
        name: "batch-later",
        run: r#"rc-node batch submit --here --name $JOB --array 1-2 -- sh -c "$LINE"; rc-node wait $JOB"#,
        fetch: BATCH_FILES,
        commands: 2,
    },
    FolderClient { name: "flow", run: "rc-node flow run --here --wait ../lines.json", fetch: BATCH_FILES, commands: 2 },
    FolderClient {
        name: "flow-later",
        run: "rc-node flow run --here ../words.json; rc-node wait $JOB",
        fetch: BATCH_FILES,
        commands: 2,
    },
    FolderClient {
        name: "mcp",
        run: r#"{ cat ../calls; until grep -qs isError ../reply; do sleep 0.05; done; } | rc-node mcp --files "$PWD" --here >../reply
            cat ../reply; grep -q '"isError":false' ../reply"#,
        fetch: "rc-node attach last",
        commands: 1,
    },
];

const PYTHON: FolderClient = FolderClient {
    name: "python",
    run: r#"python3 -Bc 'import rc_node, sys; rc_node.Client().run(sys.argv[1], here=True, check=True)' "$LINE""#,
    fetch: "rc-node attach last",
    commands: 1,
};

/// The functions of a script. `run` and `fetch` print `fails` after an exit code other than 0, and add all that they say
/// to `../said`. `during COMMAND` is `run`, with a command between the reading of the folder and the start of the line.
const FUNCTIONS: &str = r#"
    run() { (start) >>../said 2>&1 </dev/null || echo fails; }
    fetch() { (again) >>../said 2>&1 </dev/null || echo fails; }
    during() {
        rc-node peers pause attic >&2; run & job=$!
        until [ $(rc-node ps -o jsonl | grep '"command"' | grep -c '"status":"\(pending\|queued\)"') -ge $COMMANDS ]; do sleep 0.05; done
        sleep 0.05; eval "$1"; sleep 0.05; rc-node peers resume attic >&2; wait $job
    }
    own_program() { mkdir ../bin; printf '#!/bin/sh\necho row\n' >../bin/$JOB; chmod +x ../bin/*; PATH=$PWD/../bin:$PATH; }
    echo old >source"#;

/// Clients that end a case otherwise.
struct Exception {
    clients: &'static [&'static str],
    prints: &'static str,
    reason: &'static str,
}

struct Case {
    /// `$JOB` in it differs for each client, because the node remembers the programs of the last shell.
    line: &'static str,
    script: &'static str,
    /// `ROWS` stands for the line `row`, once for each command.
    prints: &'static str,
    exceptions: &'static [Exception],
}

const EDITED_RESULT: Case = Case {
    line: "cp source report",
    script: "run; fetch; echo mine >>report; fetch; cat report",
    prints: "old\nmine\n",
    exceptions: &[],
};

const NEW_LOG: Case =
    Case { line: "echo row >>log", script: "run; fetch; fetch; cat log", prints: "ROWS", exceptions: &[] };

const EXISTING_LOG: Case =
    Case { script: "echo head >log; run; fetch; fetch; cat log", prints: "head\nROWS", ..NEW_LOG };

const EMPTY_LOG: Case = Case { script: "touch log; run; fetch; fetch; cat log", ..NEW_LOG };

const IGNORED_LOG: Case =
    Case { script: "echo log >.rcignore; echo head >log; run; fetch; fetch; cat log", ..EXISTING_LOG };

const GROWING_LOG: Case =
    Case { script: "echo head >log; during 'echo mine >>log'; fetch; cat log", prints: "head\nmine\nROWS", ..NEW_LOG };

const MISSED_EDIT: Case = Case {
    line: "cat source >page",
    script: "during 'echo new >source'; fetch; ls -t page source",
    prints: "source\npage\n",
    exceptions: &[],
};

const CONFLICTING_EDIT: Case = Case {
    line: "sed -i s/old/new/ source",
    script: "{ during 'echo mine >source'; fetch; } | uniq; cat source; cat .rc-node-backup/source.*",
    prints: "fails\nmine\nnew\n",
    exceptions: &[],
};

const EDIT_AFTER_CONFLICT: Case = Case {
    line: "echo row | tee -a source >>log; echo made >report",
    script: "echo head >log; { during 'echo mine | tee source >>log'; fetch; echo edited >report; fetch; } | uniq
        cat source report log",
    prints: "fails\nmine\nedited\nhead\nmine\nROWS",
    exceptions: &[],
};

const REMOVAL: Case = Case {
    line: "cat source >packed; rm source",
    script: "run; fetch; ls; cat .rc-node-backup/source.*",
    prints: "packed\nold\n",
    exceptions: &[],
};

const REMOVAL_OF_EDITED_FILE: Case = Case {
    line: "rm source",
    script: "{ during 'echo mine >source'; fetch; } | uniq; cat source; grep -om1 'changed after it was sent' ../said",
    prints: "fails\nmine\nchanged after it was sent\n",
    exceptions: &[Exception {
        clients: &["map", "map-later"],
        prints: "mine\nchanged after it was sent\n",
        reason: "`fails_for_refused_removal`: `--resume` would run a failed command again",
    }],
};

const ANOTHER_FOLDER: Case = Case {
    script: "cp -a . ../other; run; (cd ../other; fetch >&2; cat source); fetch; ls",
    prints: "old\npacked\n",
    ..REMOVAL
};

const CACHES: Case = Case {
    line: "mkdir -p c __pycache__; touch c/CACHEDIR.TAG; echo $RC_TASK_ID | tee c/a __pycache__/a",
    script: "run; fetch; rm -f ../reply; run; fetch; test -s c/a; find . -name '*~'",
    prints: "",
    exceptions: &[],
};

const UNSENT_FILE: Case = Case {
    line: "cat $(echo source).key",
    script: "touch source.key; echo source.key >.rcignore; run; grep -om1 'left out: source.key' ../said",
    prints: "fails\nleft out: source.key\n",
    exceptions: &[],
};

const NAMED_PROGRAM: Case = Case {
    line: "$JOB >rows",
    script: "own_program; run; fetch; cat rows",
    prints: "row\n",
    exceptions: &[Exception {
        clients: &["mcp"],
        prints: "fails\nfails\n",
        reason: "`is_confined`: an assistant must not read the user's programs",
    }],
};

const HIDDEN_PROGRAM: Case = Case {
    line: "$(cat name) 2>&- | wc -l",
    // The job has the note, but not each task: one that starts late is not repeated. Some clients give their task no name.
    script: "own_program; echo $JOB >name; run >&2
        { rc-node show $JOB || rc-node show last; } | grep -om1 'no available device has' || true",
    prints: "no available device has\n",
    exceptions: &[Exception {
        clients: &["mcp"],
        prints: "",
        reason: "`is_confined`: an assistant learns nothing about the shell",
    }],
};

/// Writes the files from which a flow and an assistant get the line.
fn describe(place: &Workplace<'_>, job: &str, line: &str) {
    let write = |name: &str, text: String| std::fs::write(place.here.join("..").join(name), text).expect("room");
    for (name, payload) in
        [("lines.json", json!({ "command": line })), ("words.json", json!({ "argv": ["sh", "-c", line] }))]
    {
        let task = json!({ "task_type": "command", "payload": payload });
        write(name, json!({ "name": job, "tasks": { "a": task, "b": task } }).to_string());
    }

    let hello = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" } });
    let call = json!({ "name": "run_command", "arguments": { "command": line, "here": true } });
    let messages = [
        json!({ "jsonrpc": "2.0", "id": 0, "method": "initialize", "params": hello }),
        json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }),
        json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call }),
    ];
    write("calls", messages.map(|message| format!("{message}\n")).concat());
}

/// Runs each case in each client, in a new folder, and names all cells that differ.
fn check(cases: &[Case], clients: &[FolderClient]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,software"]);
    node.start();

    let mut wrong = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        for FolderClient { name, run, fetch, commands } in clients {
            let place = Workplace::new(&node);
            let job = format!("my{number}{name}");
            let line = case.line.replace("$JOB", &job);
            describe(&place, &job, &line);

            let python = format!("{}/../node/python", env!("CARGO_MANIFEST_DIR"));
            let said = place.run(&format!(
                "JOB={job} COMMANDS={commands} LINE='{line}'; export PYTHONPATH='{python}'
                start() {{ {run}; }}; again() {{ {fetch}; }}; {FUNCTIONS}
                {}",
                case.script
            ));

            let exception = case.exceptions.iter().find(|exception| exception.clients.contains(name));
            let expected = exception.map_or(case.prints, |it| it.prints).replace("ROWS", &"row\n".repeat(*commands));
            if (said.code, &said.out) != (0, &expected) {
                let reason = exception.map_or("as in all clients", |it| it.reason);
                let notices = place.run("cat ../said").out;
                wrong.push(format!("{name}, `{line}`: expected {expected:?}, {reason}\n{said:?}\n{notices}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "takes long"]
fn fetching_again_leaves_an_edited_result_alone() {
    check(&[EDITED_RESULT], &CLIENTS);
}

#[test]
#[ignore = "takes long"]
fn a_conflict_does_not_let_the_other_results_arrive_twice() {
    check(&[EDIT_AFTER_CONFLICT], &CLIENTS);
}

#[test]
#[ignore = "needs sandbox level 1"]
fn a_hidden_program_of_the_shell_is_named() {
    check(&[HIDDEN_PROGRAM], &CLIENTS);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs Python and sandbox level 1"]
    fn python_ends_each_case_as_exec_does() {
        rc_rig::needs!(Python);
        let logs = [NEW_LOG, EMPTY_LOG, EXISTING_LOG, IGNORED_LOG, GROWING_LOG];
        let edits =
            [EDITED_RESULT, MISSED_EDIT, CONFLICTING_EDIT, REMOVAL, REMOVAL_OF_EDITED_FILE, ANOTHER_FOLDER, CACHES];
        check(&logs, &[PYTHON]);
        check(&edits, &[PYTHON]);
        check(&[EDIT_AFTER_CONFLICT, UNSENT_FILE, NAMED_PROGRAM, HIDDEN_PROGRAM], &[PYTHON]);
    }

    #[test]
    #[ignore = "takes long"]
    fn only_what_was_sent_from_this_folder_is_removed() {
        check(&[REMOVAL, REMOVAL_OF_EDITED_FILE, ANOTHER_FOLDER], &CLIENTS);
    }

    #[test]
    #[ignore = "takes long"]
    fn each_command_adds_its_line_to_a_log_once() {
        check(&[NEW_LOG, EMPTY_LOG, EXISTING_LOG], &CLIENTS);
    }

    #[test]
    #[ignore = "takes long"]
    fn an_edit_during_the_run_stays_and_is_newer_than_the_results() {
        check(&[MISSED_EDIT, CONFLICTING_EDIT], &CLIENTS);
    }

    #[test]
    #[ignore = "takes long"]
    fn a_log_keeps_the_lines_that_a_command_has_not_seen() {
        check(&[IGNORED_LOG, GROWING_LOG], &CLIENTS);
    }

    #[test]
    #[ignore = "takes long"]
    fn a_program_of_the_shell_goes_along_and_a_file_that_stays_is_named() {
        check(&[NAMED_PROGRAM, UNSENT_FILE], &CLIENTS);
    }

    #[test]
    #[ignore = "takes long"]
    fn caches_cause_no_conflict() {
        check(&[CACHES], &CLIENTS);
    }
}
