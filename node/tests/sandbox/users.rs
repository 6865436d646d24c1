//! Repeats the attacks against the node of an unprivileged user if the tests run as root, whose node may do more.

use std::path::Path;
use std::process::Command;

use super::cell::{current_uid, open, program};

const NOBODY: u32 = 65_534;

#[test]
#[ignore = "needs root"]
fn all_of_it_holds_for_an_ordinary_user_too() {
    use std::os::unix::process::CommandExt;
    rc_rig::needs!(Found("root", current_uid() == 0));
    // Copies, because the unprivileged user cannot read the originals.
    let dir = tempfile::tempdir().unwrap();
    open(dir.path(), 0o755);
    let copy = |from: &Path, name: &str| {
        let to = dir.path().join(name);
        // A child that another test starts would inherit a file that is open here, and it could not be run.
        assert!(Command::new("cp").arg(from).arg(&to).status().unwrap().success());
        open(&to, 0o755);
        to
    };
    let (tests, node) = (copy(&std::env::current_exe().unwrap(), "tests"), copy(&program(), "rc-node"));
    let own = dir.path().join("tmp");
    std::fs::create_dir(&own).unwrap();
    open(&own, 0o777);
    // These need root.
    let skipped = ["users::", "reuse::changes_of_the_device", "room::a_full_disk"];
    // These need the Internet or an idle machine.
    let skipped = skipped.iter().chain(&["public_sources::", "timed::"]);
    let mut run = Command::new(tests);
    run.arg("--include-ignored")
        .args(skipped.map(|name| format!("--skip={name}")))
        .env("RC_NODE_TEST_PROGRAM", node)
        .env("TMPDIR", &own)
        .current_dir(dir.path());
    let output = run.uid(NOBODY).gid(NOBODY).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    // The program must have run some tests.
    let passed = text.lines().filter(|line| line.ends_with("... ok")).count();
    assert!(passed >= 15, "only {passed} ran:\n{text}");
}
