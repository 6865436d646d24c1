//! `--project` and the files of `--with` beside `uv run`, with the test channel as the only source; and `--cache`.

use crate::membership::certified::sees;
use crate::trio::{NAMES, PATIENCE, Trio, device};
use rc_rig::channel::TestChannel;
use rc_rig::device::{Device, finish};
use std::process::Command;

/// Runs a part of `projects.py`, which starts its own nodes.
fn check(part: &str) {
    let channel = TestChannel::start();
    let mut python = Command::new("/usr/bin/python3");
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/software/projects.py")).arg(part);
    let output = python
        .envs(rc_rig::settings::LOOPBACK)
        .envs(rc_rig::settings::NO_DOWNLOADS)
        .envs(rc_rig::settings::FIXED_HARDWARE)
        .env("PROGRAM", rc_rig::device::tested_program())
        .envs(channel.variables())
        .output()
        .expect("Python runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "needs Python, micromamba, uv and git"]
fn dependencies_may_constrain_a_project_with_a_dynamic_version() {
    rc_rig::needs!(PackageManagers, Python, Program("git"));
    check("DynamicVersions");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn map_and_assistants_get_the_builds_and_the_notices_of_exec() {
    rc_rig::needs!(PackageManagers, Python);
    check("Clients");
}

#[test]
#[ignore = "needs Python, micromamba, uv and openssl"]
fn notifications_and_downloads_take_the_proxy_and_the_authority_of_the_owner() {
    rc_rig::needs!(PackageManagers, Python, Program("openssl"));
    check("Network");
}

/// The device that ran a command, and the number of commands that its cache has seen.
fn counted(node: &Device) -> String {
    let said =
        node.say(&["exec", "--cache", "n:a/b", "--", "sh", "-c", "echo >>a/b/f; echo $RC_DEVICE $(wc -l <a/b/f)"]);
    assert_eq!(said.code, 0, "{said:?}");
    said.out
}

#[test]
fn commands_go_to_their_cache_and_take_turns() {
    let trio = Trio::start(&["--allow", "command"]);
    let (node, far) = (&trio.nodes[0], NAMES[2]);
    let payload = r#"{"command": "mkdir c/busy && sleep 0.1 && echo >>c/f && rmdir c/busy"}"#;
    let ids = [(); 3].map(|()| node.submit(&["command", "--payload", payload, "--cache", "n:c", "--only-device", far]));
    ids.iter().for_each(|id| assert_eq!(node.result(id, PATIENCE)["result"]["return_code"], 0));
    assert_eq!([counted(node), counted(node)], [4, 5].map(|count| format!("{far} {count}\n")));
}

#[test]
#[ignore = "needs make"]
fn a_build_in_a_cache_is_incremental_and_sees_an_edit_with_an_old_date() {
    rc_rig::needs!(Program("make"));
    let [dir, project] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let path = |name| project.path().join(name);
    std::fs::write(path("Makefile"), "build/b: a\n\tcp a $@; touch build/other; echo built\n").expect("a file");

    for (text, printed) in [("1", "built\n"), ("1", ""), ("22", "built\n"), ("22", "")] {
        std::fs::write(path("a"), text).expect("a file");
        let long_ago = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1 << 30);
        std::fs::File::open(path("a")).and_then(|file| file.set_modified(long_ago)).expect("a date");
        let mut exec = node.command(&["exec", "--in=.", "--cache=make:build", "--out=build/b", "--", "make", "-s"]);
        exec.current_dir(&project);
        let said = finish(exec, b"");
        assert_eq!((&*said.out, said.code, said.err.contains("other")), (printed, 0, false), "{said:?}");
        assert_eq!(std::fs::read_to_string(path("build/b")).expect("a result"), text);
    }
}

#[test]
fn a_guest_has_caches_of_its_own() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (mut host, mut guest) = (device(&dir, "attic", &["--allow", "command"]), device(&dir, "barn", &[]));
    host.start();
    assert_eq!(host.say(&["peers", "certify"]).code, 0);
    guest.join(host.say(&["invite", "--role", "submit-only"]).out.trim());
    guest.start();
    sees(&guest, 2);

    assert_eq!([&guest, &guest, &host].map(counted), ["attic 1\n", "attic 2\n", "attic 1\n"]);
    let said = guest.say(&["schedule", "add", "fill", "@daily", "--cache", "n:c", "--", "true"]);
    assert!(said.code == 2 && said.err.contains("a guest's schedule"), "{said:?}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs Python, micromamba and uv"]
    fn a_project_gets_the_packages_of_uv_run() {
        rc_rig::needs!(PackageManagers, Python);
        check("Projects");
    }

    #[test]
    #[ignore = "needs Python, micromamba and uv"]
    fn no_other_version_is_installed_without_a_word() {
        rc_rig::needs!(PackageManagers, Python);
        check("Versions");
    }

    #[test]
    #[ignore = "needs Python, micromamba and uv"]
    fn generated_projects_get_the_packages_of_uv_run() {
        rc_rig::needs!(PackageManagers, Python);
        check("Generated");
    }
}
