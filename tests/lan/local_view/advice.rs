//! The notices and questions of `--with local`: left-out devices, refusals, questions, waits and hints.

use crate::cookbook::repository;
use crate::testbed::host::Host;
use crate::testbed::lan::Lan;
use rc_rig::wait::{PATIENCE, until};
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::Duration;

/// Starts a line with `~/bin` in its `PATH`, in an empty directory.
const SHELL: &str = "PATH=~/bin:$PATH; cd ~/work;";

/// attic has `~/bin/tool` and `~/db/a`, and runs no commands. barn can use its software, and cellar has no `/dev/fuse`.
fn household() -> Lan {
    let mut lan = Lan::with_fuse(3);
    lan.hosts[2].run_as_root("mknod -m 600 /tmp/fuse c 10 229; mount --bind /tmp/fuse /dev/fuse");
    lan.start_cluster(|name| if name == "attic" { Vec::new() } else { vec!["--allow=command".to_owned()] });

    lan.hosts[0].run("mkdir bin db work; echo Ada > db/a; echo 1 > work/1; printf '#!/bin/sh\necho tool\n' > bin/tool; chmod +x bin/tool");
    lan
}

/// The exit code and both outputs of a line.
fn typed(host: &Host, line: &str) -> (i32, String) {
    let said = host.say(&format!("exec 2>&1; {SHELL} {line}"));
    (said.code, said.out)
}

/// Checks a line's exit code and words. No output may have the internal words of a view.
#[track_caller]
fn says(host: &Host, line: &str, code: i32, words: &[&str]) -> String {
    let (actual, said) = typed(host, line);
    let is_plain = !said.contains("local_view") && !said.contains("local-view");
    assert!(actual == code && is_plain && words.iter().all(|word| said.contains(word)), "{line}: {actual}\n{said}");
    said
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn refusals_and_previews_store_nothing() {
    let mut lan = Lan::with_fuse(2);
    lan.make_phone(1);
    let peer = format!("--peer={}:4001", lan.net.address(0));
    lan.start_cluster(|name| {
        ["--allow=command", if name == "attic" { "--listen=4001" } else { &peer }].map(String::from).into()
    });
    let attic = &lan.hosts[0];
    attic.run("mkdir bin work; touch work/1 work/a.py");
    attic.write(
        "work/f.json",
        r#"{"tasks": {"a": {"task_type": "command", "payload": {"argv": ["tac"], "with": ["local"]}}}}"#,
    );

    for (line, words) in [
        ("schedule add a @daily --with local -- tac", "write --with local:tac"),
        ("schedule add a @daily -- rc-node map --with local 'tac {}' 1", "write --with local:tac"),
        ("schedule add a @daily --flow f.json", "a schedule cannot"),
        ("template add a f.json", "a template cannot"),
        ("exec --with local --gpu -- tac", "must fit the driver"),
        ("exec --with local --with jq -- tac", "jq cannot be added"),
        ("exec --with local --project -- tac", "--project installs packages"),
        ("exec --with local --script a.py", "--script installs packages"),
    ] {
        says(attic, &format!("rc-node {line}"), 2, &[words]);
    }
    let refused = lan.hosts[1].say("rc-node exec --with local -- true");
    assert!(refused.code == 2 && refused.err.contains("a Linux PC, and this is none"), "{refused:?}");

    let preview = ["offered: /home/user/bin\n", "go along: CFLAGS ", "stay here: GH_TOKEN"];
    for line in
        ["exec --with local --dry-run -- tac", "map --with local --dry-run 'tac {}' 1", "flow run f.json --dry-run"]
    {
        let said = says(attic, &format!("CFLAGS=planted GH_TOKEN=planted rc-node {line}"), 0, &preview);
        assert!(!said.contains("planted") && (said.contains("with: local\n") || line.starts_with("flow")), "{said}");
    }
    for line in [
        "exec --with local --dry-run -- sh -c 'echo $CFLAGS $GH_TOKEN'",
        "map --with local --dry-run 'echo ~ $CFLAGS $GH_TOKEN {}' 1",
    ] {
        let said = says(attic, &format!("CFLAGS=a GH_TOKEN=a rc-node {line}"), 0, &["$GH_TOKEN does not go along"]);
        assert_eq!(said.matches("rc-node: ").count(), 1, "{said}");
    }
    says(attic, "rc-node plan --with local -- tac", 0, &["its system is android"]);
    assert_eq!(attic.run("find .local/share/rc-node -name '*.offer'"), "");

    // A program may send the entry of an earlier job.
    let id = attic.run("rc-node submit --with local -o id -- true");
    let payload = &lan.devices[0].show(&id).unwrap()["payload"];
    let task = serde_json::json!({"task_type": "command", "payload": payload});
    let template = serde_json::json!({"tasks": [task]});
    for (path, body) in [
        ("/v1/schedules", serde_json::json!({"name": "a", "when": "@daily", "task": task})),
        ("/v1/services", serde_json::json!({"name": "a", "task": task})),
        ("/v1/tasks", serde_json::json!({"task_type": "flow_template", "name": "a", "payload": template})),
    ] {
        let answer = lan.api(0).call("POST", path, &body.to_string(), PATIENCE).unwrap();
        assert!(answer.status >= 400 && answer.body.contains("cannot use --with local"), "{path}: {}", answer.body);
    }
}

/// Runs a line on a terminal, and types each answer when its question has appeared. Returns the screen.
fn answered(host: &Host, line: &str, answers: &[(&str, &str)]) -> String {
    let mut shell = host.shell(&format!("{SHELL} exec timeout 60 script -qec \"stty cols 500; {line}\" /dev/null"));
    let mut script = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("script starts");
    let mut keyboard = script.stdin.take().expect("it is piped");

    let mut answers = answers.iter().peekable();
    let mut screen = String::new();
    for shown in BufReader::new(script.stdout.take().expect("it is piped")).lines().map_while(Result::ok) {
        screen += &format!("{shown}\n");
        if let Some((_, keys)) = answers.next_if(|(question, _)| shown.contains(question)) {
            // Progress reports would come twice in this time.
            std::thread::sleep(Duration::from_millis(1200));
            keyboard.write_all(keys.as_bytes()).expect("the terminal is open");
        }
    }
    script.wait().expect("script has started");
    assert_eq!(answers.next(), None, "{screen}");
    screen
}

#[test]
#[ignore = "needs root, the tools of a LAN, and Python"]
fn python_programs_offer_their_own_interpreter() {
    rc_rig::needs!(Python);
    let lan = household();
    let attic = &lan.hosts[0];
    let copy = format!("cp -r {}/node/python/rc_node {}", repository().display(), lan.shared().display());
    assert!(rc_rig::succeeds(&copy));

    let site = "$(echo env/lib/python3*/site-packages)";
    attic.run("python3 -m venv --without-pip env");
    attic.run(&format!("cp -r {}/rc_node {site}; echo 'WORD = \"a\"' > {site}/only_here.py", lan.shared().display()));
    attic.write("work/job.py", include_str!("advice.py"));
    let said = says(attic, "PLANTED=word timeout 120 ~/env/bin/python job.py", 0, &["numpy cannot be added"]);
    assert!(!said.contains("cellar"), "{said}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN, and make"]
    fn a_mixed_household_learns_who_is_left_out_and_what_would_help() {
        rc_rig::needs!(Program("make"));
        let lan = household();
        let attic = &lan.hosts[0];
        let cause = "it has no usable /dev/fuse";

        says(attic, "rc-node plan --with local -- tool", 0, &[cause, "chmod 666 /dev/fuse", "command is not allowed"]);
        says(attic, "rc-node plan --with local --only-devices cellar -o json -- tool", 7, &["unfit_for_local"]);
        says(attic, "rc-node exec --with local --only-devices cellar -- tool", 125, &[cause]);
        says(attic, "rc-node doctor; rc-node peers -o json", 0, &["--with local leaves out cellar: it has no usable"]);

        let left_out = format!("--with local leaves out cellar ({cause}");
        let advice = "to let cellar help, replace --with local by --with apt:make --with local:tool\n";
        says(attic, "rc-node exec --with local -- sh -c 'tool; make --version'", 0, &[&left_out, advice]);
        says(attic, "rc-node show last -o wide", 0, &[r#""with":["local"]"#]);
        let said = says(attic, "rc-node map --with local 'tool; make --version {}' 1 1", 0, &[&left_out, advice]);
        assert_eq!(said.matches("cellar").count(), 2, "{said}");
        for flag in ["--only-devices barn,cellar", "--exclude-devices cellar"] {
            assert_eq!(says(attic, &format!("rc-node exec --with local {flag} -- tool"), 0, &[]), "tool\n");
        }

        // Stored work gets the flags of that job, if it has the same programs.
        says(attic, "rc-node exec --with local -- sh -c 'tool; make --version'", 0, &[advice]);
        let flags = "write --with apt:make --with local:tool";
        says(attic, "rc-node schedule add a @daily --with local -- make", 2, &["a schedule cannot", flags]);
        says(attic, "rc-node serve add a --with local -- tac", 2, &["a service cannot", "write --with local:tac"]);
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn every_device_shows_what_a_command_waits_for() {
        let mut lan = household();
        let command = "sh -c 'tool; sleep 4; tac /dev/null'";
        let line = format!("rc-node batch submit --array 1-1 --with local --only-devices barn -o id -- {command}");
        let job = lan.hosts[0].run(&format!("{SHELL} {line}"));
        let id = lan.hosts[0].run("rc-node ps -o id");
        until("it runs", PATIENCE, || {
            let said = lan.hosts[0].say(&format!("rc-node logs {id}")).out;
            if said.contains("tool") { Ok(()) } else { Err(said) }
        });
        lan.devices[0].kill();

        let words = "waits for attic, which is offline, to send /usr/bin/";
        for verb in ["ps".to_owned(), format!("show {id}"), format!("explain {id}")] {
            until(&verb, PATIENCE, || {
                let said = lan.hosts[2].say(&format!("rc-node {verb}")).out;
                if said.matches(words).count() == 1 { Ok(()) } else { Err(said) }
            });
        }

        // `attach` follows a command as `exec` does, and `wait` a job as `map` does.
        for line in [format!("timeout 3 rc-node attach {id}"), format!("rc-node wait {job} --timeout 8s")] {
            let said = lan.hosts[2].say(&line).err;
            assert_eq!(said.matches(&format!("rc-node: the command {words}")).count(), 1, "{line}: {said}");
        }
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN, and script"]
    fn the_question_has_three_answers() {
        rc_rig::needs!(Program("script"));
        let lan = household();
        let attic = &lan.hosts[0];
        let line = "exec rc-node exec --with local --only-devices barn -- cat /home/user/db/a";
        let question = "Let it read ~/db (4";

        let screen = answered(attic, line, &[(question, "\n")]);
        assert!(!screen.contains("Ada") && screen.contains("add --data ~/db"), "{screen}");
        let screen = answered(attic, line, &[(question, "y\n")]);
        assert!(
            screen.contains("Ada") && screen.contains("[N]o\ny\n"),
            "a progress report has replaced the answer: {screen:?}"
        );

        // The answer to Ctrl-C is none to this question.
        let screen = answered(attic, line, &[(question, "\x03"), ("Ctrl-C again", "y\n"), (question, "n\n")]);
        assert!(!screen.contains("Ada"), "{screen}");

        let node = || lan.devices[0].get("/v1/cluster").unwrap()["incarnation"].clone();
        let before = node();
        let screen = answered(attic, line, &[(question, "a\n")]);
        assert!(screen.contains("Ada") && screen.contains("added ~/db to the setting local_dirs"), "{screen}");
        assert_eq!(typed(attic, line), (0, "Ada\n".to_owned()));
        says(attic, "rc-node config unset local_dirs", 0, &["applies to the next job"]);
        says(attic, line, 1, &["add --data ~/db"]);
        says(attic, "rc-node config set local_dirs ~/db", 0, &["applies to the next job"]);
        says(attic, line, 0, &["Ada"]);
        assert_eq!(node(), before);
    }

    #[test]
    #[ignore = "needs root, the tools of a LAN, make and Python"]
    fn a_failure_for_missing_software_gets_one_hint() {
        rc_rig::needs!(Python, Program("make"));
        let lan = household();
        let attic = &lan.hosts[0];
        attic.write("work/Makefile", "all:\n\t@tool\n");
        let library = "sh -c 'echo a: error while loading shared libraries: liba.so >&2; exit 127'";

        for (line, code) in [
            ("exec -- tool", 127),
            ("exec -- sh -c tool", 127),
            ("exec --in Makefile -- make", 2),
            ("exec -- python3 -c 'import absent'", 1),
            (&format!("exec -- {library}"), 127),
            ("map 'tool {}' 1", 1),
            ("submit command --wait -- tool", 127),
        ] {
            let said = says(attic, &format!("rc-node {line}"), code, &["use --with local)"]);
            assert_eq!(said.matches("--with").count(), 1, "{line}: {said}");
        }

        // A batch is also warned before it starts.
        let line = "rc-node batch submit --array 2-2 --wait -- tool";
        assert!(!says(attic, line, 1, &["`tool`; add --with local\n", "use --with local)"]).contains("local:"));

        // It would not help here.
        for line in ["exec -- absent", "exec --only-devices cellar -- tool"] {
            let said = says(attic, &format!("rc-node {line}"), 127, &["name its package"]);
            assert!(!said.contains("use --with local"), "{said}");
        }
        for (line, code, words) in [
            ("absent", 127, "lacks it, too"),
            ("python3 -c 'import absent'", 1, "lacks it, too"),
            // The user's own shell says the same.
            ("sh -c absent", 127, "absent: not found"),
        ] {
            let said = says(attic, &format!("rc-node exec --with local --only-devices barn -- {line}"), code, &[words]);
            assert!(!said.contains("--with"), "{said}");
        }
    }
}
