//! `config set` restarts the node when it is idle. The node takes back the values that it cannot start with.

use rc_rig::device::{CliOutput, Device};
use rc_rig::wait::{PATIENCE, until};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;

/// A device with a configuration file, whose options turn HTTP off.
fn device(dir: &Path) -> Device {
    let file = dir.join("config.toml");
    fs::write(&file, "listen = ['127.0.0.1:0'] # mine\n").expect("room");
    let variable = format!("RC_NODE_CONFIG={}", file.display());
    let mut node = Device::new(dir, "attic", &["env", "-u", "RC_NODE_LISTEN", &variable]);
    node.flags = vec!["--http=off".to_owned()];
    node
}

fn busy_address() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("a free port").to_string();
    (listener, address)
}

fn get(node: &Device, key: &str) -> String {
    node.say(&["config", "get", key]).out.trim().to_owned()
}

#[track_caller]
fn assert_says(said: &CliOutput, code: i32, words: &str) {
    assert!(said.code == code && (said.out.contains(words) || said.err.contains(words)), "{said:?}");
}

fn wait_for(node: &Device, line: &[&str], words: &str) {
    until(words, PATIENCE, || {
        let said = node.say(line);
        if said.out.contains(words) { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

#[test]
fn a_refused_value_gives_way_to_the_earlier_one_and_doctor_finds_an_edited_one() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, busy) = busy_address();
    let mut node = device(dir.path());
    node.start();

    for (key, earlier) in [("http", "off"), ("http", "off"), ("listen", "127.0.0.1:0")] {
        assert_says(&node.say(&["config", "set", key, &busy]), 1, &format!("the change of {key} was taken back"));
        assert_eq!(get(&node, key), earlier);
    }

    fs::write(dir.path().join("config.toml"), format!("listen = ['127.0.0.1:0']\nhttp = '{busy}'\n")).unwrap();
    assert_says(&node.say(&["doctor"]), 1, "config unset http");
    assert_says(&node.say(&["config", "set", "tags", "new"]), 1, "its earlier settings");
    assert_eq!([get(&node, "http"), get(&node, "tags")], [&busy, "new"]);
}

#[test]
fn a_stopped_node_takes_unusable_values_back_when_it_starts() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, busy) = busy_address();
    let mut node = device(dir.path());
    node.flags = vec!["--http=127.0.0.1:0".to_owned()];

    assert_says(&node.say(&["config", "set", "listen", &busy]), 0, "another program uses");
    assert_says(&node.say(&["config", "set", "page_cert", "/dev/null"]), 0, "takes this value back");
    assert_says(&node.say(&["config", "set", "tags", "new"]), 0, "when the node starts");
    assert_says(&node.say(&["doctor"]), 1, "config unset listen");

    node.start();
    assert_eq!(node.say(&["config", "get"]).out, "listen = [\"127.0.0.1:0\"] # mine\ntags = [\"new\"]\n");
}

#[test]
#[ignore = "takes long"]
fn a_busy_node_goes_on_working_until_it_can_apply_a_setting() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(dir.path());
    node.start();
    let long = node.submit(&["sleep", "-p", "duration=3000"]);
    wait_for(&node, &["status"], "1 running here");

    assert_says(&node.say(&["config", "set", "tags", "new"]), 0, "the node goes on working");
    for _ in 0..3 {
        assert_says(&node.say(&["submit", "sleep", "-p", "duration=1", "--wait=120s"]), 0, "");
        assert_ne!(node.json(&["peers"])[0]["state"], "draining");
    }
    assert_eq!(node.json(&["show", &long])["attempts"].as_array().unwrap().len(), 1);

    node.say(&["cancel", &long]);
    wait_for(&node, &["peers", "--json"], "\"new\"");
}

#[test]
#[ignore = "takes long"]
fn a_setting_gets_between_short_tasks_and_interrupts_none() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(dir.path());
    node.flags.push("--allow=command".to_owned());
    node.start();
    let script = "sleep 0.$(({} % 7 + 2))";
    assert_says(&node.say(&["batch", "submit", "--array", "1-9000", "--", "sh", "-c", script]), 0, "");
    until("the job runs", PATIENCE, || match node.say(&["status"]).out {
        status if status.contains("; 0 running here") => Err(status),
        _ => Ok(()),
    });

    assert_says(&node.say(&["config", "set", "tags", "new"]), 0, "");
    wait_for(&node, &["peers", "--json"], "\"new\"");
    let job = node.say(&["show", "last"]);
    assert!(job.out.contains("9000") && !job.out.contains("repeated"), "{job:?}");
}

#[test]
fn a_restart_lets_a_busy_node_take_no_new_task() {
    let dir = tempfile::tempdir().unwrap();
    let (_listener, busy) = busy_address();
    let mut node = device(dir.path());
    node.flags.push("--allow=command".to_owned());
    node.start();
    let first = node.submit(&["sleep", "-p", "duration=3000"]);
    wait_for(&node, &["status"], "1 running here");

    assert_says(&node.say(&["config", "set", "tags", "new"]), 0, "when its running tasks have ended");
    assert_says(&node.say(&["config", "set", "http", &busy]), 0, "another program uses");
    let mut restart = node.command(&["restart"]).stderr(Stdio::null()).spawn().unwrap();
    wait_for(&node, &["peers", "--json"], "draining");
    let second = node.submit(&["sleep", "-p", "duration=3000"]);
    assert_eq!(node.json(&["show", &first])["attempts"].as_array().unwrap().len(), 1);
    assert_eq!(node.json(&["peers"])[0]["state"], "draining");
    for line in ["submit echo", "plan echo", "exec --detach --all -- true", "batch submit --array 1-1 -- true"] {
        let said = node.say(&Vec::from_iter(line.split(' ')));
        assert_eq!(said.code, 0, "{line} is queued: {said:?}");
    }

    node.say(&["cancel", &first]);
    wait_for(&node, &["peers", "--json"], "\"new\"");
    wait_for(&node, &["show", &second, "--json"], "\"status\": \"running\"");
    assert_eq!(node.json(&["show", &second])["attempts"].as_array().unwrap().len(), 1);
    assert_eq!(get(&node, "http"), "off");
    assert_eq!(restart.wait().unwrap().code(), Some(1), "the node has taken the address back");
}

#[test]
#[ignore = "takes long"]
fn the_drain_of_an_abandoned_restart_expires() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(dir.path());
    node.start();

    until("it drains", PATIENCE, || {
        node.api().call("POST", "/v1/restart/drain", "", PATIENCE).unwrap();
        let peers = node.json(&["peers"]);
        if peers[0]["state"] == "draining" { Ok(()) } else { Err(peers.to_string()) }
    });
    assert_says(&node.say(&["submit", "echo", "-p", "message=back", "--wait=120s"]), 0, "back");
}

#[test]
#[cfg(target_os = "linux")]
fn the_option_for_local_dirs_overrides_the_file_until_the_setting_is_changed() {
    let dir = tempfile::tempdir().unwrap();
    let [in_file, by_option] = ["in-file", "by-option"].map(|name| dir.path().join(name).display().to_string());
    [&in_file, &by_option].into_iter().for_each(|path| fs::create_dir(path).unwrap());

    let mut node = device(dir.path());
    assert_eq!(node.say(&["config", "set", "local_dirs", &in_file]).code, 0);
    node.flags.push(format!("--local-dir={by_option}"));
    node.start();
    let offered = || {
        let said = node.say(&["exec", "--with", "local", "--dry-run", "--", "true"]);
        [&in_file, &by_option].map(|path| said.out.contains(path) || said.err.contains(path))
    };
    assert_eq!(offered(), [false, true]);

    assert_says(&node.say(&["config", "set", "local_dirs", &in_file]), 0, "applies to the next job");
    assert_eq!(offered(), [true, false]);
}
