//! No built-in task type ignores a limit of its sandbox: it is enforced, or the task is refused.

use crate::runner::types::server;
use crate::trio::{PATIENCE, device};
use insta::assert_snapshot;

#[test]
fn interpreters_keep_to_their_share_of_a_core() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[]);
    node.start();
    let module = r#"(module (func (export "f") (param i32)
        (loop (br_if 0 (local.tee 0 (i32.sub (local.get 0) (i32.const 1)))))))"#;
    let module = format!("module={}", data_encoding::BASE64.encode(&wat::parse_str(module).expect("a module")));
    for task in [
        &["python_eval", "-p", "expression=x = 0\nfor i in range(50000): x += i\nx"][..],
        &["wasm", "-p", &module, "-p", "function=f", "-p", "args=[100000]"],
    ] {
        let done = node.result(&node.submit(&[task, &["--cpu-limit", "10%"]].concat()), PATIENCE);
        let time = |field: &str| done[field].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok());
        let ran = time("finished_at").zip(time("started_at")).expect("it ran");
        let used = done["resource_usage"]["cpu_seconds"].as_f64().expect("a number");
        // A busy machine only lowers the share. The last turn has no pause after it.
        assert!(used < 0.1 * ran.0.duration_since(ran.1).as_secs_f64() + 0.05, "{done:#}");
        // The worker goes on with the next task.
        assert_eq!(node.result(&node.submit(task), PATIENCE)["status"], "completed");
    }
}

#[test]
fn the_other_limits_hold_or_say_that_they_do_not() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [granted, other] = ["granted", "granted/other"].map(|name| format!("{}/{name}", dir.path().display()));
    std::fs::create_dir_all(&other).expect("room");
    let module = wat::parse_str(r#"(module (func (export "f")))"#).expect("a module");
    std::fs::write(format!("{granted}/m.wasm"), module).expect("room");
    let flags = ["--allow", "http_request,file_operation", "--http-allow", "127.0.0.1", "--allowed-path", &granted];
    let mut node = device(&dir, "attic", &flags);
    node.start();
    let http = format!("http_request -p url=http://127.0.0.1:{}/", server());
    let wasm = format!("wasm -p module={granted}/m.wasm -p function=f");
    let files = "file_operation -p operation=list -p path=.";
    let mut outcomes = String::new();
    for (task, limit) in [
        (&*http, "--allow-network=false"),
        (&http, "--cpu-limit 50"),
        (&http, "--memory-limit 1GB"),
        (&http, "--max-file-size 0"),
        (&http, "--max-file-size 1kB"),
        (files, "--cpu-limit 50"),
        (files, "--memory-limit 1GB"),
        (&wasm, "--allow-filesystem=false"),
        (&wasm, &format!("--allowed-path {other}")),
        (&wasm, &format!("--allowed-path {granted}")),
    ] {
        let line = format!("submit {task} {limit} --wait");
        outcomes += &node.say(&Vec::from_iter(line.split(' '))).titled(&line);
    }
    assert_snapshot!("limits_of_built_in_types", outcomes);
}
