//! A store drops by itself what nobody needs, and never what an open task needs or a result that nobody has fetched.

use crate::map::shell;
use crate::trio::{PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use tempfile::TempDir;

/// Room for two films of [`FILM`].
const SMALL: [&str; 4] = ["--allow", "command", "--blobs-max-bytes", "2500KiB"];
/// Makes a new file `film`.
const FILM: &str = "head -c 1M /dev/urandom > film";

/// The directory of a user.
struct UserDirectory(TempDir);

impl UserDirectory {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn say(&self, node: &Device, script: &str) -> CliOutput {
        finish(shell(node, self.0.path(), script), b"")
    }

    fn run(&self, node: &Device, script: &str) -> String {
        let said = self.say(node, script);
        assert_eq!(said.code, 0, "{script}: {said:?}");
        said.out.trim().to_owned()
    }

    /// Sends more films through a store than it holds.
    fn flood(&self, node: &Device, flags: &str) {
        self.run(node, &format!("for n in 1 2 3; do {FILM}; rc-node exec {flags} --in film -- true; done"));
    }
}

fn alone(dir: &TempDir) -> Device {
    let mut node = device(dir, "attic", &SMALL);
    node.start();
    node
}

fn restart(node: &mut Device) {
    node.kill();
    node.start();
}

/// An `exec` on `barn` that cannot write its result, because a file is where the directory would be.
fn unwritable(first: &str) -> String {
    let command = format!("echo go; {first}; mkdir made; cd made; {FILM}");
    format!("touch made; rc-node exec --only-device barn --out made/film -- sh -c '{command}'")
}

fn films_on(node: &Device) -> u64 {
    node.json(&["blob", "ls"])["used"].as_u64().expect("a number") >> 20
}

#[test]
fn films_pass_through_the_store_of_a_temporary_node() {
    let (user, dir) = (UserDirectory::new(), tempfile::tempdir().expect("a temporary directory"));
    let settings = "export RC_NODE_BLOBS_MAX_BYTES=2500KiB";
    let each = format!("{FILM}; rc-node exec --in film --out up --no-backup -- sh -c 'tr a-z A-Z < film > up'");
    user.run(&device(&dir, "attic", &[]), &format!("{settings}; for n in 1 2 3; do {each}; done"));
}

#[test]
fn only_an_exec_that_nobody_waits_for_or_that_has_a_key_copies_its_files() {
    let (user, trio) = (UserDirectory::new(), Trio::start(&["--allow", "command"]));
    let films = |flags: &str| {
        let before: Vec<_> = trio.nodes.iter().map(films_on).collect();
        user.run(&trio.nodes[0], &format!("{FILM}; rc-node exec {flags} --in film -- true"));
        trio.nodes.iter().zip(before).map(|(node, before)| films_on(node) - before).collect::<Vec<_>>()
    };
    assert_eq!(films("--only-device attic"), [1, 0, 0]);
    assert_eq!(films("--only-device barn"), [1, 1, 0]);
    for flags in ["--detach", "--idempotency-key k"] {
        assert!(films(&format!("--only-device attic {flags}")).iter().sum::<u64>() >= 2, "{flags}");
    }
}

#[test]
fn the_inputs_of_open_tasks_and_results_stay_and_the_error_says_so() {
    let (user, dir) = (UserDirectory::new(), tempfile::tempdir().expect("a temporary directory"));
    let mut node = alone(&dir);
    // Nothing names the input of the first task, which fails once and then waits for its retry.
    let hash = user.run(&node, &format!("{FILM}; cp film first; rc-node blob put film"));
    let payload = serde_json::json!({ "argv": ["false"], "stdin_blob": hash });
    let retry =
        serde_json::json!({ "max_retries": 1, "retry_on": ["task_error"], "base_delay": 3600, "max_delay": 3600 });
    let task = serde_json::json!({ "task_type": "command", "payload": payload, "keep_files": false, "retry": retry });
    let accepted = node.api().call("POST", "/v1/tasks", &task.to_string(), PATIENCE).expect("an answer").json();
    let open = accepted["task_id"].as_str().unwrap_or_else(|| panic!("{accepted:#}"));
    until("it has failed once", PATIENCE, || match node.show(open)? {
        shown if shown["status"] == "retrying" => Ok(()),
        shown => Err(shown.to_string()),
    });
    restart(&mut node);
    user.flood(&node, "");
    let ended = user.run(&node, &format!("rc-node submit command -p 'command={FILM}' --out film -o id"));
    node.result(&ended, PATIENCE);
    restart(&mut node);
    assert_snapshot!(user.say(&node, &format!("{FILM}; rc-node exec --in film -- true")), @"
    exit code 125
    --- stderr
    error: this node has no room for the data
      why: the blob store is full: 2.0 MiB of 2.4 MiB are kept for open tasks, results and new uploads, and 1.0 MiB more are needed; the store keeps 1.0 MiB (input of an open task), 1.0 MiB (result)
      try: `rc-node blob ls` says what is kept and why; `rc-node rm TASK` removes the files of a task, and `rc-node blob prune` cached ones; `rc-node config set blobs_max_bytes SIZE` makes more room
    ");
    user.run(&node, &format!("rc-node blob get {hash} | cmp - first; rc-node cancel {open}"));
    node.result(open, PATIENCE);
    user.flood(&node, "");
    user.run(&node, &format!("rc-node result {ended} --out got; test $(wc -c < got/film) = 1048576"));

    user.run(&node, &format!("rc-node retry {open}"));
    let failed = node.result(open, PATIENCE);
    assert!(failed["error"]["message"].as_str().is_some_and(|why| why.contains("input files are gone")), "{failed:#}");
}

#[test]
fn a_retried_task_protects_its_inputs_again() {
    let (user, dir) = (UserDirectory::new(), tempfile::tempdir().expect("a temporary directory"));
    let node = alone(&dir);
    let hash = user.run(&node, &format!("{FILM}; rc-node blob put film"));
    let id = node.submit(&["echo", "--blob", &hash, "--required-tags", "none"]);
    user.run(&node, &format!("rc-node cancel {id}"));
    node.result(&id, PATIENCE);
    user.run(&node, &format!("rc-node retry {id}"));
    user.flood(&node, "");
    user.run(&node, &format!("rc-node blob get {hash} -f back"));
}

#[test]
#[ignore = "takes long"]
fn the_results_of_an_exec_wait_until_they_are_written() {
    let (user, mut trio) = (UserDirectory::new(), Trio::start(&SMALL));
    let killed =
        format!("{} > log & until test -s log; do sleep 0.05; done; kill -9 $! || true", unwritable("sleep 1"));
    for (script, restarts) in [(killed, 1), (format!("{} && exit 1; true", unwritable("true")), 0)] {
        user.run(&trio.nodes[0], &script);
        let id = trio.nodes[0].json(&["show", "last"])["task_id"].as_str().expect("an id").to_owned();
        trio.nodes[0].result(&id, PATIENCE);
        restart(&mut trio.nodes[restarts]);
        trio.complete();
        user.flood(&trio.nodes[0], "--only-device barn");
        assert!(user.say(&trio.nodes[0], &format!("rc-node attach {id}")).err.contains("--out DIR"));
        let fetch = format!("rc-node result {id} --out got");
        user.run(&trio.nodes[0], &format!("{fetch}; test $(wc -c < got/made/film) = 1048576; rm -r got"));
        user.flood(&trio.nodes[0], "--only-device barn");
        let said = user.say(&trio.nodes[0], &fetch);
        assert!(said.code != 0 && said.err.contains("only while there is room"), "{said:?}");
    }
}

#[test]
fn a_device_that_leaves_hands_over_results_that_nobody_has_fetched() {
    let (user, trio) = (UserDirectory::new(), Trio::start(&SMALL));
    let exec = unwritable("sleep 1");
    user.run(&trio.nodes[0], &format!("{exec} > log & until test -s log; do sleep 0.05; done; kill -9 $! || true"));
    user.run(&trio.nodes[0], "rc-node wait last");
    user.run(&trio.nodes[1], "rc-node leave");
    user.run(&trio.nodes[0], "rc-node result last --out got; test $(wc -c < got/made/film) = 1048576");
}

#[test]
fn a_device_that_leaves_hands_over_the_inputs_of_an_exec_that_has_not_started() {
    let (user, trio) = (UserDirectory::new(), Trio::start(&SMALL));
    user.run(&trio.nodes[1], "rc-node policy pause");
    let exec = "rc-node exec --only-device barn --in film -- wc -c film";
    let wait = "until rc-node show last > /dev/null 2>&1; do sleep 0.05; done";
    user.run(&trio.nodes[0], &format!("{FILM}; {exec} > log 2>&1 & {wait}; kill -9 $!"));
    let id = trio.nodes[0].json(&["show", "last"])["task_id"].as_str().expect("an id").to_owned();
    user.run(&trio.nodes[0], "rc-node leave");
    user.run(&trio.nodes[1], "rc-node policy resume");
    let result = trio.nodes[1].result(&id, PATIENCE);
    assert_eq!(result["result"]["stdout"], "1048576 film\n", "{result:#}");
}

#[test]
fn an_unfetched_result_does_not_hold_back_a_device_whose_reader_has_left() {
    let (user, trio) = (UserDirectory::new(), Trio::start(&SMALL));
    let exec = format!("rc-node exec --only-device barn --out film -- sh -c 'echo go; sleep 1; {FILM}'");
    user.run(&trio.nodes[0], &format!("{exec} > log & until test -s log; do sleep 0.05; done; kill -9 $!"));
    user.run(&trio.nodes[0], "rc-node wait last; rc-node leave");
    user.run(&trio.nodes[1], "rc-node leave");
}

#[test]
fn a_schedule_keeps_the_files_that_its_task_does_not_name() {
    let (user, dir) = (UserDirectory::new(), tempfile::tempdir().expect("a temporary directory"));
    let node = alone(&dir);
    let hash = user.run(&node, &format!("{FILM}; rc-node blob put film"));
    let payload = serde_json::json!({ "argv": ["wc", "-c"], "stdin_blob": hash });
    let task = serde_json::json!({ "task_type": "command", "payload": payload, "keep_files": false });
    let schedule = serde_json::json!({ "name": "s", "when": "@yearly", "zone": "UTC", "task": task });
    node.api().call("POST", "/v1/schedules", &schedule.to_string(), PATIENCE).expect("an answer");
    for _ in 0..2 {
        let result = node.result(&user.run(&node, "rc-node schedule run s"), PATIENCE);
        assert_eq!(result["result"]["stdout"], "1048576\n", "{result:#}");
        user.run(&node, "rc-node blob prune");
    }
    let line = user.run(&node, "rc-node blob ls --all | grep -F '(schedule s)'");
    let task = line.split_whitespace().find(|word| word.len() == 26).expect("an id");
    let said = node.say(&["rm", task]);
    assert!(said.code == 2 && said.err.contains("rc-node schedule rm s") && !said.err.contains("cancel"), "{said:?}");
}

#[test]
fn watch_stores_a_common_file_again_that_the_node_has_dropped() {
    let (user, dir) = (UserDirectory::new(), tempfile::tempdir().expect("a temporary directory"));
    let script = r#"mkdir in out; echo common > model; echo a > in/a
        rc-node watch in --existing --quiet 0s --in model -- 'cat model {} > out/{/}' 2> log & trap "kill $!" EXIT
        made() { for n in $(seq 600); do test -s out/$1 && return; sleep 0.1; done; cat log >&2; false; }
        made a; rc-node rm last > /dev/null; echo b > b; mv b in; made b; cat out/b"#;
    assert_eq!(user.run(&alone(&dir), script), "common\nb");
}

#[test]
fn a_file_that_all_commands_of_a_map_have_read_gives_way_afterwards() {
    let (user, trio) = (UserDirectory::new(), Trio::start(&["--allow", "command"]));
    let map = "rc-node map --only-device barn --in film 'cat film {} | wc -c > {}.size' a b c";
    user.run(&trio.nodes[0], &format!("{FILM}; for name in a b c; do echo $name > $name; done; {map}"));
    until("no device has it", PATIENCE, || {
        user.run(&trio.nodes[0], "rc-node blob prune");
        let films: Vec<_> = trio.nodes.iter().map(films_on).collect();
        if films == [0; 3] { Ok(()) } else { Err(format!("{films:?}")) }
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn any_number_of_films_pass_through_small_stores() {
        let (user, trio) = (UserDirectory::new(), Trio::start(&["--allow", "command", "--blobs-max-bytes", "3500KiB"]));
        for to in ["attic", "barn"] {
            for line in [
                "exec TO --in film -- cksum film > sum",
                "exec TO --in film --out up --no-backup -- sh -c 'tr a-z A-Z < film > up; cksum film' > sum",
                // The acceptor has this result already, so its holder sees no fetch.
                "exec TO --in film --out copy --no-backup -- sh -c 'cp film copy; cksum film' > sum",
                "map TO 'cksum {}' film > sum",
                "submit command TO --in film -p 'command=cksum film' --wait > sum",
            ] {
                let line = line.replace("TO", &format!("--only-device {to}"));
                let each = format!("{FILM}; rc-node {line}; grep -q \"$(cksum film)\" sum");
                user.run(&trio.nodes[0], &format!("for n in 1 2 3 4; do {each}; done"));
            }
        }
    }
}
