//! A node of root that lacks capabilities, as in a container. `.ci/bare` runs all tests in imitations of containers.

use rc_rig::device::Device;
use rc_rig::sandbox_level::at_level;
use std::path::Path;

/// Starts a node with a private key in `/etc/ssl`, and with these capabilities in the form of `setpriv`.
fn start(dir: &Path, capabilities: &str, level: u8) -> Device {
    rc_rig::needs!(Root, Python, Program("setpriv"));
    let script = format!(
        "mount -t tmpfs none /etc/ssl; mkdir /etc/ssl/certs; echo public >/etc/ssl/certs/a
        mkdir -m 700 /etc/ssl/private; echo private >/etc/ssl/private/a
        exec setpriv --bounding-set={capabilities} \"$@\""
    );
    let mut node = Device::new(dir, "attic", &["unshare", "--mount", "sh", "-ec", &script, "sh"]);
    node.prefix.extend(at_level(level));
    node.flags = ["--allow", "command,network_access", "--http", "off"].map(String::from).into();
    node.spawn();

    node.prefix.clear();
    node.ready();
    node
}

#[test]
#[ignore = "needs root, Python and sandbox level 1"]
fn root_without_capabilities_isolates_commands_and_names_what_it_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), "-all", 2);
    rc_rig::needs!(SandboxLevel(1, node.sandbox_level()));
    for verb in ["status", "doctor"] {
        let said = node.say(&[verb, "--json"]).out;
        assert!(said.contains("lacks the capabilities CHOWN, DAC_OVERRIDE, SETGID, SETUID"), "{said}");
    }

    let line = format!("id -u; cat /etc/ssl/certs/a /etc/ssl/private/a /etc/shadow; ls {}; true", node.dir.display());
    let said = node.say(&["exec", "--allow-network", "--", "sh", "-c", &line]);
    assert_eq!(said.out, "0\npublic\n", "{said:?}");
    assert!(node.say(&["submit", "python_eval", "-p", "expression=6*7", "--wait"]).out.contains(":42"));
}

#[test]
#[ignore = "needs root and Python"]
fn without_a_sandbox_a_command_has_no_capabilities_and_gets_no_task_that_requires_one() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), "-setuid", 0);
    let said = node.say(&["exec", "--", "grep", "CapPrm", "/proc/self/status"]);
    assert_eq!(said.out, "CapPrm:\t0000000000000000\n", "{said:?}");

    let task = node.submit(&["command", "-p", "command=true", "--allow-filesystem=false"]);
    let explanation = node.say(&["explain", &task]).out;
    assert!(explanation.contains("sandbox"), "{explanation}");
    assert_eq!(node.json(&["show", &task])["attempts"], serde_json::json!([]));
}
