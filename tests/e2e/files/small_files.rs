//! Small files travel inside their task and its result. They make no blobs, and behave like all other files.

use crate::files::directories::shell;
use crate::jobs::removal::on_disk;
use crate::trio::{PATIENCE, Trio, device};
use rc_rig::device::Device;
use serde_json::{Value, json};
use std::path::Path;

const COMMANDS: [&str; 2] = ["--allow", "command"];

#[track_caller]
fn run(node: &Device, dir: &Path, line: &str) -> String {
    let said = shell(node, dir, line);
    assert_eq!(said.code, 0, "{line}: {said:?}");
    said.out
}

fn stored_bytes(trio: &Trio) -> u64 {
    trio.nodes.iter().map(on_disk).sum()
}

#[test]
fn exec_submit_and_batches_store_no_blobs_for_small_files() {
    let (trio, home) = (Trio::start(&COMMANDS), tempfile::tempdir().expect("a temporary directory"));
    let run = |line: &str| run(&trio.nodes[0], home.path(), line);
    let line = r"head -c 20000 /dev/urandom > a; : > empty; printf '\377' > odd; chmod 640 a; touch -t 200101010000 a
        rc-node exec --only-device barn --in a --in empty --stdin odd --out 'new/*' -- \
            sh -c 'mkdir new; cp -p a empty new; cat > new/odd'
        for name in a empty odd; do cmp $name new/$name; done
        test ! new/a -nt a; ls -l new/a | cut -c 1-10";
    assert_eq!(run(line), "-rw-r-----\n");
    let accepted: Value =
        serde_json::from_str(&run("rc-node submit command -p 'command=wc -c < a' --in a --only-device cellar -o json"))
            .expect("JSON");
    assert!(accepted["acks"].as_u64() >= Some(2), "{accepted:#}");
    let result = trio.nodes[1].result(accepted["task_id"].as_str().expect("an id"), PATIENCE);
    assert_eq!(result["stdout"].as_str().map(str::trim), Some("20000"), "{result:#}");
    run("printf 'a\\nodd\\n' | rc-node batch submit --each-line --in {} --wait -- test -s {}");
    assert_eq!(stored_bytes(&trio), 0);

    // A file that several tasks share is stored once, and a key needs the task that every version makes.
    for line in ["batch submit --array 1-2 --in f --wait -- true", "exec --idempotency-key k --in f -- true"] {
        let before = on_disk(&trio.nodes[0]);
        run(&format!("head -c 1000 /dev/urandom > f; rc-node {line}"));
        assert!(on_disk(&trio.nodes[0]) >= before + 1_000, "{line}");
    }
}

#[test]
fn files_beyond_the_room_are_blobs_and_the_result_stays_in_its_record() {
    let (trio, home) = (Trio::start(&COMMANDS), tempfile::tempdir().expect("a temporary directory"));
    for (printed, inline) in [(0, 1), (12_000, 0)] {
        let line = format!(
            "rm -rf new; for name in a b; do head -c 30000 /dev/urandom > $name; done
            rc-node exec --only-device barn --name n{printed} --in a --in b --out new/ -- \
                sh -c 'mkdir new; tr x y < a > new/a; tr x y < b > new/b; yes | head -c {printed}' | wc -c
            for name in a b; do tr x y < $name | cmp - new/$name; done"
        );
        assert_eq!(run(&trio.nodes[0], home.path(), &line).trim(), printed.to_string());
        let path = format!("/v1/tasks/n{printed}/result");
        let answer = trio.nodes[0].api().call_with("GET", &path, "Prefer: inline\r\n", "", PATIENCE);
        let result = answer.expect("an answer").json();
        assert_eq!(result["result"]["files_inline"].as_object().map_or(0, serde_json::Map::len), inline);
        let answer = trio.nodes[0].json(&["blob", "ls", "--all"]).to_string();
        assert!(result["result"]["files"][1]["bytes"] == 30_000 && !answer.contains("(result)"), "{answer}");
    }
}

#[test]
fn other_readers_get_inline_files_as_blobs_until_they_are_removed() {
    let (mut trio, home) = (Trio::start(&COMMANDS), tempfile::tempdir().expect("a temporary directory"));
    let line = "seq 3000 > a; rc-node exec --only-device barn --name first --in a --out b -- sh -c 'tac a > b'";
    run(&trio.nodes[0], home.path(), line);
    // The result is on two disks, files included.
    trio.nodes[1].kill();
    let (node, run) = (&trio.nodes[0], |line: &str| run(&trio.nodes[0], home.path(), line));
    let id = node.get("/v1/tasks/first?live=false").expect("it is there")["task_id"].clone();
    let passed = format!("{{{{tasks.{}.result.files}}}}", id.as_str().expect("an id"));
    let task = json!({
        "task_type": "command", "after": [id], "payload": { "argv": ["head", "-n", "1", "b"], "in": passed },
        "requirements": { "only_devices": ["cellar"] },
    });
    let next = node.api().call("POST", "/v1/tasks?wait=60", &task.to_string(), PATIENCE).expect("an answer").json();
    assert_eq!(next["stdout"], "3000\n", "{next:#}");

    for verb in ["show first", "result first -o json", "ps", "history first"] {
        assert!(run(&format!("rc-node {verb}")).len() < 4_000, "{verb}");
    }
    let (shown, result) = (node.json(&["show", "first"]), node.json(&["result", "first"]));
    let hashes = [&shown["payload"]["in"][0], &result["result"]["files"][0]].map(|file| file["blob"].as_str());
    let [input, output] = hashes.map(|hash| hash.expect("a hash"));
    run(&format!("rc-node blob get {input} | cmp - a; rc-node blob get {output} | cmp - b"));
    run("rc-node result first --out again; cmp b again/b; rc-node rm first");
    let said = shell(node, home.path(), "rc-node result first --out gone");
    assert!(said.code != 0 && said.err.contains("were removed"), "{said:?}");
    let answer = node.api().call_with("GET", "/v1/tasks/first/result", "Prefer: inline\r\n", "", PATIENCE);
    assert_eq!(answer.expect("an answer").json()["result"]["files_inline"], Value::Null);
    assert_eq!(on_disk(node), 0);
}

#[test]
fn a_retry_has_its_files_after_a_restart_and_a_long_log_takes_no_more() {
    let [data, home] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&data, "attic", &COMMANDS);
    node.start();
    let payload = json!({ "command": "cat a; false", "in": [{ "path": "a", "base64": "YWJj" }] });
    let id = node.submit(&["command", "--payload", &payload.to_string(), "--max-retries", "0"]);
    let first = node.result(&id, PATIENCE);
    node.kill();
    node.start();
    assert_eq!(node.say(&["retry", &id]).code, 0);
    let result = node.result(&id, PATIENCE);
    assert!(result["epoch"].as_u64() > first["epoch"].as_u64() && result["stdout"] == "abc", "{result:#}");

    // A file with holes takes no room.
    let filler = std::fs::File::create(node.dir.join("log/filler")).expect("a file");
    filler.set_len(512 << 20).expect("it grows");
    let before = on_disk(&node);
    assert_eq!(run(&node, home.path(), "echo new > f; rc-node exec --in f -- cat f"), "new\n");
    assert!(on_disk(&node) > before);
}

#[test]
fn the_device_knows_an_inline_file_after_the_command() {
    let [data, home] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&data, "attic", &COMMANDS);
    node.start();
    // As in a shell, `sed -i` replaces a link, and leaves its target alone.
    let line = "echo old > target; ln -s target link; echo same > a; ls -i a > inode
        rc-node exec --in link --in a --out '*' -- sed -i s/old/new/ link
        ls -i a | cmp - inode; cat target link";
    assert_eq!(run(&node, home.path(), line), "old\nnew\n");
    let said = shell(
        &node,
        home.path(),
        "echo 'no-such-program | cat' > s; rc-node exec --in s -- sh s || echo $?; rc-node show last",
    );
    assert!(said.out.starts_with("127\n") && said.out.contains("cannot find `no-such-program`"), "{said:?}");
}

#[test]
fn output_from_the_record_keeps_its_order() {
    let (mut trio, home) = (Trio::start(&COMMANDS), tempfile::tempdir().expect("a temporary directory"));
    let line =
        "rc-node exec --detach --only-device barn -- sh -c 'echo a >&2; sleep 0.1; echo b; sleep 0.1; echo c >&2'";
    let id = run(&trio.nodes[0], home.path(), line).trim().to_owned();
    trio.nodes[2].result(&id, PATIENCE);
    // Only these two have the journal.
    trio.nodes[..2].iter_mut().for_each(Device::kill);
    let lines = trio.nodes[2].api().get(&format!("/v1/tasks/{id}/logs"), PATIENCE).expect("an answer").body;
    let places = [r#""a\n""#, r#""b\n""#, r#""c\n""#].map(|text| lines.find(text));
    assert!(places[0].is_some() && places.is_sorted(), "{lines}");
}
