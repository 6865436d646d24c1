//! Warm processes at every tier: which tasks share one, and what belongs to one task. Each task is a line for a shell.

mod life;
pub(crate) mod rig;

use rc_node::ErrorClass;
use rc_node::handlers::TaskHandler;
use rc_node_sandbox::SandboxTier;
use serde_json::json;

use crate::cell::{alive_with, eventually, quick};
use rig::{NAME, WarmRig, WarmTask};

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn only_tasks_that_are_equal_but_for_their_input_share_a_process() {
    type Change = fn(&mut WarmTask);
    let changes: [(&str, Change); 9] = [
        ("arguments", |task| task.payload["argv"].as_array_mut().unwrap().push("more".into())),
        ("variables", |task| task.payload["env"]["A"] = "b".into()),
        ("directory", |task| task.payload["cwd"] = "/".into()),
        ("outputs", |task| task.payload["out"] = json!(["a"])),
        ("submitter", |task| task.owner.1 = "bob"),
        ("sensors", |task| task.set("RC_SENSORS", "none")),
        ("network", |task| task.limits.sandbox.allow_network = Some(true)),
        ("write access", |task| task.limits.sandbox.writes = true),
        ("limits", |task| task.limits.file_bytes_max = 1 << 30),
    ];
    for rig in WarmRig::all().await {
        let first = rig.say(NAME).await;
        let (a, b) = (rig.blob("a").await, rig.blob("b").await);
        let mut names = std::collections::BTreeSet::from([first.clone()]);
        for (what, change) in changes {
            let mut task = rig.task(NAME);
            change(&mut task);
            assert!(names.insert(rig.output(task).await), "{what}");
            // Keeps the first one among the few that stay.
            assert_eq!(rig.say(NAME).await, first, "{what}");
        }
        for (field, blob) in [("in", &a), ("in", &b), ("data", &a), ("data", &b)] {
            let mut task = rig.task(NAME);
            task.payload[field] = json!([{"path": "f", "blob": blob}]);
            let name = rig.output(task.clone()).await;
            assert_eq!((rig.output(task).await, names.insert(name.clone())), (name, true), "{field}");
            assert_eq!(rig.say(NAME).await, first, "{field}");
        }
        let mut same = rig.task(NAME);
        same.set("RC_CORES", "3");
        (same.limits.timeout, same.payload["timeout"]) = (same.limits.timeout * 2, 500.into());
        assert_eq!(rig.output(same).await, first);
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn a_process_serves_one_task_at_a_time_and_keeps_its_memory() {
    for rig in WarmRig::all().await {
        let count = "n=$((n + 1)); echo $RC_WARM $n";
        let first = rig.say(count).await;
        let (ctx, busy) = rig.start(rig.task("echo waiting >&2; sleep 600"));
        let meanwhile = async {
            eventually("it is busy", async || !ctx.captured().1.bytes.is_empty()).await;
            let both = [rig.say(count).await, rig.say(count).await];
            ctx.cancel_token().cancel();
            both
        };
        let (_, [second, third]) = tokio::join!(busy, meanwhile);
        assert!(second != first && second.ends_with(" 1\n"), "{first} {second}");
        assert_eq!(third, second.replace(" 1\n", " 2\n"));
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn the_variables_of_an_attempt_are_in_a_file() {
    for rig in WarmRig::all().await {
        for id in ["a-long-id", "b"] {
            let mut task = rig.task(r#"echo "$RC_TASK_ID$RC_TASK_EPOCH$(cat "$RC_TASK_FILE")""#);
            task.set("RC_TASK_ID", id);
            let seen: serde_json::Value = serde_json::from_str(&rig.output(task).await).unwrap();
            assert_eq!(seen, json!({"RC_TASK_ID": id, "RC_TASK_EPOCH": "1"}));
        }
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn output_of_one_task_never_reaches_another() {
    for rig in WarmRig::all().await {
        let first = rig.say(NAME).await;
        let done = rig.run(rig.task("echo before >&2; echo 1; sleep 0.05; echo after >&2")).await.unwrap();
        assert_eq!((&done["stdout"], &done["stderr"]), (&json!("1\n"), &json!("before\nafter\n")));

        // More than a pipe holds, while the process is idle.
        let gate = rig.work_dir().await;
        rig.say("(until [ -e go ]; do sleep 0.01; done; head -c 300000 /dev/zero >&2; : >gone) & echo").await;
        std::fs::write(gate.join("go"), "").unwrap();
        eventually("it has printed", async || gate.join("gone").exists()).await;
        let done = rig.run(rig.task(NAME)).await.unwrap();
        assert_eq!((&done["stdout"], &done["stderr"]), (&json!(first), &json!("")));

        rig.say("(until [ -e again ]; do sleep 0.01; done; echo late) & echo").await;
        std::fs::write(gate.join("again"), "").unwrap();
        rig.ends("it has printed to stdout while idle").await;

        for (line, all) in [("echo 1; sleep 0.05; echo 2", "1\n2\n"), ("printf '1\\n2'", "1\n2")] {
            let done = rig.run(rig.task(line)).await.unwrap();
            assert_eq!(done["stdout"], all);
            assert!(done["stderr"].as_str().unwrap().contains("something else than one result line"), "{done}");
            assert_eq!(alive_with(&rig.word), [0; 0]);
        }
    }
}

/// Unlike a shell, Python reads all that is in the pipe.
#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_line_that_a_program_prints_while_it_starts_is_not_taken_for_its_answer() {
    rc_rig::needs!(Python);
    let program = "import sys, time\nprint('loading', flush=True); time.sleep(0.2)\n\
                   for line in sys.stdin: time.sleep(0.2); print(line.strip(), flush=True)";
    let check = |rig: WarmRig| async move {
        let mut task = rig.task("answer");
        task.payload["argv"] = json!(["/usr/bin/python3", "-I", "-S", "-c", program]);
        assert_eq!(rig.output(task).await, "loading\nanswer\n");
    };
    futures_util::future::join_all(WarmRig::all().await.into_iter().map(check)).await;
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn large_input_output_and_files_belong_to_one_task() {
    for rig in WarmRig::all().await {
        let task = |line: &str| {
            let mut task = rig.task(line);
            task.payload["out"] = json!(["**/*.txt", ".*"]);
            task
        };
        let first = rig.output(task(NAME)).await;
        let mut long = task("");
        long.payload["stdin"] = serde_json::Value::Null;
        long.payload["stdin_blob"] = rig.blob(&format!("echo {}", "x".repeat(100_000))).await.into();
        let hash = rig.run(long.clone()).await.unwrap()["stdout_blob"].as_str().unwrap().parse().unwrap();
        assert_eq!(rig.blobs.here(&hash).unwrap().bytes, 100_001);
        let done = rig.run(task("mkdir d; echo a >d/a.txt; echo kept >cache; echo")).await.unwrap();
        assert_eq!((done["files"].as_array().unwrap().len(), &done["files"][0]["path"]), (1, &json!("d/a.txt")));
        let done = rig.run(task("echo $(cat cache) $RC_WARM")).await.unwrap();
        assert_eq!((&done["files"], &done["stdout"]), (&json!([]), &json!(format!("kept {first}"))));

        long.payload["stdin_blob"] = rig.blob("echo 1\necho 2\n").await.into();
        for wrong in [long, task("echo 1\necho 2"), task("")] {
            let error = rig.run(wrong).await.unwrap_err();
            assert!(error.class == ErrorClass::InvalidPayload && error.message.contains("one line"), "{error}");
        }

        let mut changing = task("echo more >>given.txt; echo");
        changing.payload["in"] = json!([{"path": "given.txt", "blob": rig.blob("1\n").await}]);
        for _ in 0..2 {
            assert_eq!(rig.run(changing.clone()).await.unwrap()["files"][0]["bytes"], 7);
        }
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn an_output_with_a_plain_name_belongs_to_one_task() {
    for rig in WarmRig::all().await {
        let cases = [
            (":", None),
            ("echo >out", Some("out")),
            (":", None),
            ("mkdir out; echo >out/a", Some("out/a")),
            (":", None),
        ];
        for (line, path) in cases {
            let mut task = rig.task(&format!("mkdir -p d; echo >d/out; {line}; echo"));
            task.payload["out"] = json!(["out"]);
            let done = rig.run(task).await.unwrap();
            let paths =
                Vec::from_iter(done["files"].as_array().unwrap().iter().map(|file| file["path"].as_str().unwrap()));
            assert_eq!(paths, path.as_slice(), "{line}");
        }
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn a_process_that_exits_ends_its_task_like_any_command() {
    for rig in WarmRig::all().await {
        let first = rig.say(NAME).await;
        let error = rig.run(rig.task("echo half; echo broken >&2; exit 3")).await.unwrap_err();
        assert_eq!(*error.result.unwrap(), json!({"return_code": 3, "stdout": "half\n", "stderr": "broken\n"}));
        let second = rig.say("echo $RC_WARM; exit").await;
        assert!(second != first && rig.say(NAME).await != second);
        let mut missing = rig.task(NAME);
        missing.payload["argv"] = json!(["no-such-program"]);
        assert!(rig.run(missing.clone()).await.unwrap_err().message.contains("cannot start"));
        missing.payload["argv"] = json!(["false"]);
        assert!(rig.run(missing).await.unwrap_err().message.contains("exited with code 1"));
    }
}

#[tokio::test]
#[ignore = "needs wchan and sandbox level 2"]
async fn a_program_that_waits_for_input_without_an_answer_is_told_so() {
    // Kernels without their symbols do not say where a process sleeps.
    rc_rig::needs!(Found("wchan", std::path::Path::new("/proc/self/wchan").exists()));
    let check = |rig: WarmRig| async move {
        let stalls = async |argv: serde_json::Value| {
            let mut task = rig.task("printf 'no end'");
            task.payload["argv"] = argv;
            let error = rig.run(task).await.unwrap_err();
            assert!(error.class == ErrorClass::TaskError && error.message.contains("flush"), "{error}");
        };
        let buffers = stalls(json!(["sed", "s/a/b/"]));
        let reads_all = stalls(json!(["sh", "-c", "cat | wc -l"]));
        let slow = async { assert_eq!(rig.say("echo $(sleep 4; echo slow)").await, "slow\n") };
        tokio::join!(buffers, reads_all, stalls(rig.task("").payload["argv"].clone()), slow);
    };
    futures_util::future::join_all(WarmRig::all().await.into_iter().map(check)).await;
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn the_sandbox_and_the_limits_hold_for_later_tasks_too() {
    for rig in WarmRig::all().await {
        if rig.cell.tier > SandboxTier::Limits {
            rig.say(NAME).await;
            let line = format!("cat {}/secret 2>/dev/null || echo hidden", rig.cell.outside.display());
            assert_eq!(rig.say(&line).await, "hidden\n");
        }
        let mut task = rig.task("n=$((n + 1)); head -c 400000 /dev/zero >$n; echo");
        task.limits.disk_bytes_max = 1_000_000;
        let first = rig.output(task.with_line(NAME)).await;
        rig.output(task.clone()).await;
        rig.output(task.clone()).await;
        assert_eq!(rig.output(task.with_line(NAME)).await, first);
        let error = rig.run(task.with_line("cp 1 3; sleep 600")).await.unwrap_err();
        assert!(error.message.contains("its files took more than"), "{error}");

        let mut task = rig.task(NAME);
        (task.limits.sandbox.allow_filesystem, task.limits.sandbox.allowed_paths) = (Some(true), Vec::new());
        assert_eq!(rig.run(task).await.unwrap_err().class, ErrorClass::PermissionDenied);
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn without_a_pool_the_same_task_runs_in_a_process_of_its_own() {
    for cell in crate::cell::cells().await {
        let payload =
            json!({"argv": ["sh", "-c", rig::LOOP], "env": {"RCNODE_WARM": "5m"}, "stdin": "echo 1$RC_WARM\n"});
        assert_eq!(cell.handler.execute(cell.ctx(quick()), payload.clone()).await.unwrap()["stdout"], "1\n");
        for time in ["0", "soon", "25h"] {
            let mut wrong = payload.clone();
            wrong["env"]["RCNODE_WARM"] = time.into();
            assert!(cell.run(wrong).await.unwrap_err().message.contains("`env.RCNODE_WARM` must be a duration"));
        }
    }
}
