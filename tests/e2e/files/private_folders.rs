//! Folders, volumes and `--env-file` in a cluster with guests, who can read every task and so know the hashes.

mod guest_work;
mod planted_words;
mod programs;

use crate::trio::{PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::served::{SERVING, must};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;

/// A full member, a `submit-only` guest and a `worker-only` device.
fn household() -> (TempDir, [Device; 3]) {
    household_with(&SERVING)
}

/// The same with these flags for the member.
pub fn household_with(flags: &[&str]) -> (TempDir, [Device; 3]) {
    household_of(flags, &SERVING)
}

/// The same with further flags for the guests.
fn household_of(flags: &[&str], guest_flags: &[&str]) -> (TempDir, [Device; 3]) {
    household_after(&[], flags, guest_flags)
}

/// The same with nodes that start after these words.
fn household_after(prefix: &[String], flags: &[&str], guest_flags: &[&str]) -> (TempDir, [Device; 3]) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut attic = device(&dir, "attic", flags);
    attic.prefix = prefix.to_vec();
    attic.start();
    must(&attic, &["peers", "certify"]);
    let [guest, lent] = [("guest", "submit-only"), ("lent", "worker-only")].map(|(name, role)| {
        let mut other = device(&dir, name, guest_flags);
        other.prefix = prefix.to_vec();
        other.join(attic.say(&["invite", "--role", role]).out.trim());
        other.start();
        other
    });
    let all = [attic, guest, lent];
    meet(&all);
    (dir, all)
}

/// The same with a member that grants the first directory, which has the file `granted.txt`.
fn household_with_share() -> ([TempDir; 2], [Device; 3]) {
    let share = tempfile::tempdir().expect("a directory");
    std::fs::set_permissions(&share, Permissions::from_mode(0o755)).expect("it is ours");
    std::fs::write(share.path().join("granted.txt"), "granted\n").expect("room");

    let path = share.path().to_str().expect("UTF-8");
    let (dir, all) = household_with(&["--allow", "command,serve,network_access,read_files", "--allowed-path", path]);
    ([share, dir], all)
}

fn meet(all: &[Device]) {
    until("they meet", PATIENCE, || all.iter().all(|it| it.sees().len() == 3).then_some(()).ok_or_else(String::new));
}

#[test]
#[ignore = "takes long"]
fn a_guest_gets_no_folder_result_or_work_directory_of_another() {
    let (_dir, mut all) = household();
    Workplace::new(&all[0]).ok("echo private1 >.env; rc-node serve add bot --here -- sleep 999
        echo private2 >.env; rc-node schedule add log @yearly --here -- true
        echo private3 >.env; rc-node map --here 'cat .env .env >{}' ::: twice
        echo private4 >.env; rc-node exec --here --name failed -- sh -c 'cat .env .env | tee made >~/left; false' || true
        rc-node workdir get failed --out own; grep -rq private4 own; rm -r own
        echo private5 >.env; rc-node exec --here --name removed -- true; rc-node rm removed
        mkdir open; echo public >open/.env; rc-node exec --in open --only-device attic -- true");

    for _ in ["before a restart", "after it"] {
        let listed = must(&all[0], &["blob", "ls", "-o", "id"]).replace('\n', " ");
        let fetch = format!(
            "set +e; for blob in {listed}; do rc-node blob get $blob -f $blob; done; rc-node workdir get failed --out kept
            rc-node result failed -o json | grep -o '\"inline\"'; grep -rah 'p[ru]' .; true"
        );
        // The escape hides the hash from the node until the command starts.
        let through_tasks = format!(
            r#"set +e; for blob in {listed}; do for is_tree in true false; do
            rc-node submit command --wait --only-device attic --max-retries 0 --payload '{{"command":"cat v/.env v; true",
                "in":[{{"path":"v","directory":'$is_tree',"bl\u006fb":"'$blob'"}}]}}'; done; done; true"#
        );
        for (reader, script) in [(1, &fetch), (2, &fetch), (1, &through_tasks)] {
            let read = Workplace::new(&all[reader]).ok(script);
            assert!(read.contains("public") && !read.contains("private") && !read.contains("inline"), "{read}");
        }
        all[0].kill();
        all[0].start();
        meet(&all);
    }
    let proxy = "rc-node serve add way --port 8000 --publish --connect db -- true";
    Workplace::new(&all[1]).fails(proxy, "this device is a guest");
}

#[test]
fn a_member_does_not_read_a_folder_for_the_schedule_of_a_guest() {
    let (_dir, [attic, guest, _lent]) = household();
    Workplace::new(&attic).ok("echo private >.env; rc-node exec --here -- true");
    let folder = must(&attic, &["blob", "ls", "-o", "id"]);
    Workplace::new(&guest).ok(&format!(
        r#"rc-node schedule add spy @yearly --type command --only-device attic --payload '{{"command":"cat v",
            "in":[{{"path":"v","bl\u006fb":"{}"}}]}}'"#,
        folder.lines().next().unwrap()
    ));
    Workplace::new(&attic).fails("rc-node attach $(rc-node schedule run spy)", "a private file of another device");
}

#[test]
#[ignore = "takes long"]
fn the_submitter_and_the_device_that_runs_a_task_get_its_files() {
    let (_dir, [attic, guest, _lent]) = household();
    // The guest's files equal the member's private results.
    for node in [&attic, &guest] {
        let read = Workplace::new(node).ok(
            "rc-node exec --here --only-device attic -- sh -c 'seq 400000 >long'
            for on in attic lent; do rc-node exec --here --only-device $on -- sh -c \"tail -1 long >$on\"; done
            rc-node exec --here --only-device attic -- sh -c 'cp attic ~/left; false' || rc-node workdir get last --out kept >&2
            cat $(find kept -name left) lent",
        );
        assert_eq!(read, "400000\n400000\n");
    }
    Workplace::new(&attic).ok("rc-node exec --here -- sh -c 'seq 500000 >long'");
    let read = Workplace::new(&guest).ok("seq 500000 >own; rc-node exec --in own --only-device attic -- tail -1 own");
    assert_eq!(read, "500000\n");
}
