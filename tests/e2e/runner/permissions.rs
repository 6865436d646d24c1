//! Permissions change while a node runs, with the line that a refusal gives.

use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::json;

fn has_status(node: &Device, task: &str, status: &str) {
    until(status, PATIENCE, || {
        node.show(task).and_then(|it| if it["status"] == status { Ok(()) } else { Err(it.to_string()) })
    });
}

#[test]
fn a_permission_is_granted_and_withdrawn_without_disturbing_other_tasks() {
    let trio = Trio::alone();
    let node = &trio.nodes[0];
    let config = node.dir.with_extension("toml");
    std::fs::write(&config, "").expect("room");
    let owner = |line: &str| {
        let said = node.say(&[vec!["--config", config.to_str().expect("text")], line.split(' ').collect()].concat());
        assert_eq!(said.code, 0, "{said:?}");
    };
    let sleeper = ["submit", "command", "--payload", r#"{"argv":["sleep","600"]}"#];

    let mut tasks = Vec::new();
    for flags in [&[][..], &["--allow-network"]] {
        let refused = node.say(&[&sleeper, flags].concat());
        let advice = refused.err.lines().find_map(|line| line.split_once("on attic, run: rc-node "));
        owner(advice.unwrap_or_else(|| panic!("{refused:?}")).1);
        has_status(node, refused.out.trim(), "running");
        tasks.push(refused.out.trim().to_owned());
    }
    assert_eq!(std::fs::read_to_string(&config).expect("a file"), "allow = [\"command\", \"network_access\"]\n");

    owner("allow --remove network_access");
    has_status(node, &tasks[1], "retrying");
    owner("config set allow command,network_access,software");
    has_status(node, &tasks[1], "running");
    assert_eq!(node.show(&tasks[0]).expect("a task")["attempts"].as_array().map(Vec::len), Some(1));
    assert_eq!(node.get("/v1/software").expect("a list")["devices"][0]["device"], "attic");

    owner("allow read_files --path /etc/passwd");
    let reads =
        || node.say(&["exec", "--max-retries", "0", "--allowed-paths", "/etc/group", "--", "cat", "/etc/group"]);
    assert!(reads().err.contains("on attic, run: rc-node allow --path /etc/group"), "{:?}", reads());
    owner("allow --path /etc/group");
    assert!(reads().out.contains("root"));

    // The directories of failed commands are kept, too, although no command could run at the start.
    node.say(&["exec", "--max-retries", "0", "--", "sh", "-c", "echo a >left; false"]);
    assert_eq!(node.get("/v1/tasks/last/workdir").map(|dir| dir.to_string().contains("\"left\"")), Ok(true));

    assert_eq!(node.say(&["allow", "comand"]).code, 2);
    owner("config unset allow");
    has_status(node, &tasks[0], "retrying");
    assert_eq!(node.json(&["allow"])["allow"], json!([]));
}

#[test]
fn a_second_data_directory_is_told_whose_configuration_it_changes() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let second = Device::new(home.path(), "second", &[]);
    let allow = |flags: &[&str]| {
        let mut command = second.command(&[&["allow", "command"], flags].concat());
        command.env_remove("RC_NODE_CONFIG").env("XDG_CONFIG_HOME", home.path()).env("XDG_DATA_HOME", home.path());
        command.current_dir(home.path());
        rc_rig::device::finish(command, b"").err
    };

    let shared = allow(&[]);
    assert!(shared.contains("rc-node/config.toml\nthe default node") && shared.contains("--config FILE"), "{shared}");

    std::fs::write(home.path().join("own.toml"), "").expect("room");
    assert_eq!(allow(&["--config", "own.toml"]), "saved in own.toml\n");
    assert_eq!(allow(&["--data-dir", home.path().join("rc-node").to_str().expect("text")]), "");
}
