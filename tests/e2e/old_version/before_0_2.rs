//! The cluster works around the features that the releases before 0.2.0 lack.

use super::{FIRST, release};
use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::wait::until;

#[test]
#[ignore = "compares with a release"]
fn a_directory_never_goes_to_an_older_device_even_if_that_coordinates() {
    let (old, _) = release();
    let mut trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == "barn" {
            node.program.clone_from(&old);
        }
    });
    let home = tempfile::tempdir().expect("a temporary directory");
    let say = |line: &str| crate::files::directories::shell(&trio.nodes[0], home.path(), line);
    let submit = "rc-node submit command -p 'command=cat p/a' --in p";
    let said = say(&format!("mkdir p; echo text > p/a; {submit} --only-device barn"));
    assert!(said.code == 7 && said.err.contains("needs a newer rc-node"), "{said:?}");
    let explained = say(&format!("rc-node explain {}", said.out.trim())).out;
    assert!(explained.contains("a newer rc-node") && !explained.contains("--allow"), "{explained}");

    assert_eq!(say("rc-node peers pause attic; rc-node peers pause cellar").code, 0);
    let ids = say(&format!("for n in 1 2 3 4 5 6; do {submit} || true; done")).out;
    trio.nodes[0].kill();
    assert_eq!(trio.nodes[2].say(&["peers", "resume", "cellar"]).code, 0);
    assert_eq!(ids.lines().count(), 6);
    for id in ids.lines() {
        let result = trio.nodes[1].result(id, PATIENCE);
        assert!(result["result"]["stdout"] == "text\n" && result["device"] == "cellar", "{result:#}");
    }
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_passes_a_removal_on_and_obeys_it_after_its_upgrade() {
    use crate::jobs::removal::{UserDirectory, on_disk, until_empty, until_ended};
    let (old, today) = (release().0, Device::new("".as_ref(), "", &[]).program.clone());
    let mut trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == NAMES[1] {
            node.program.clone_from(&old);
        }
    });
    let id = UserDirectory::with(&["film"]).double(&trio.nodes[2], "film", &["--only-devices", NAMES[1]]);
    trio.nodes.iter().for_each(|node| until_ended(node, &id));
    trio.nodes[2].kill();
    for args in [&["blob", "ls", "--all"][..], &["blob", "prune"], &["rm", &id]] {
        let said = trio.nodes[0].say(args);
        let is_named = |line: &str| line.starts_with(NAMES[1]) && line.contains("too old");
        assert!(said.code == 0 && said.out.lines().any(is_named), "{said:?}");
    }
    until("the old device has the fact", PATIENCE, || match trio.nodes[1].say(&["history", &id]).out {
        history if history.contains("kind 128") => Ok(()),
        history => Err(history),
    });
    assert!(on_disk(&trio.nodes[0]) == 0 && on_disk(&trio.nodes[1]) > 0);
    trio.nodes[0].kill();
    let peer = crate::trio::address(&trio.nodes[1]);
    trio.nodes[2].flags.extend(["--peer".to_owned(), peer]);
    trio.nodes[2].start();
    until_empty(&trio.nodes[2]);
    trio.nodes[1].kill();
    trio.nodes[1].program = today;
    trio.nodes[1].start();
    until_empty(&trio.nodes[1]);
}

#[test]
#[ignore = "compares with a release"]
fn a_node_that_is_too_old_for_software_says_so() {
    let mut desk = crate::software::with::SoftwareDesk::new(None);
    let today = std::mem::replace(&mut desk.node.program, release().0);
    desk.node.flags.iter_mut().filter(|flag| flag.contains("software")).for_each(|flag| *flag = "command".to_owned());
    desk.node.start();
    desk.node.program = today;
    desk.fails("map --with a 'cat {}' a", 2, "too old");
    desk.fails("software ls", 2, "too old");
    // The first release accepts any payload, so the task fails.
    desk.fails("exec --with a -- true", if release().1 == FIRST { 125 } else { 2 }, "too old");
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_runs_a_warm_command_cold() {
    crate::runner::warm::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn a_task_resumes_beside_a_device_that_knows_no_checkpoints() {
    crate::runner::checkpoints::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_stores_a_secret_and_cannot_use_it() {
    crate::secrets::beside_release(&release().0);
}

#[test]
#[ignore = "compares with a release"]
fn an_old_device_has_neither_kept_directories_nor_terminals() {
    crate::runner::workdir::beside_release(&release().0);
}
