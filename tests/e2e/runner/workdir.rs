//! The work directory of a failed command is kept, and can be read from any device.

use crate::trio::{PATIENCE, Trio, device};
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Runs a script that ends with this code, and returns the id of its task.
fn fail(node: &Device, flags: &[&str], script: &str, code: i32) -> String {
    let said = node.say(&[&["exec"], flags, &["--", "sh", "-c", script]].concat());
    assert_eq!(said.code, code, "{said:?}");
    node.json(&["show", "last"])["task_id"].as_str().expect("an id").to_owned()
}

fn refuses(node: &Device, args: &[&str], code: i32, words: &str) {
    let said = node.say(&[&["workdir"], args].concat());
    assert!(said.code == code && said.err.contains(words) && said.out.is_empty(), "{args:?}: {said:?}");
}

fn shell(dir: &Path, script: &str) -> String {
    let said = Command::new("sh").args(["-c", script]).current_dir(dir).output().expect("a shell");
    assert!(said.status.success(), "{said:?}");
    String::from_utf8_lossy(&said.stdout).into_owned()
}

#[test]
#[ignore = "takes long"]
fn directories_are_kept_only_if_files_would_be_lost_and_only_within_the_limits() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node =
        device(&dir, "attic", &["--allow", "command", "--keep-failed-dirs", "3", "--keep-failed-bytes", "1MiB"]);
    node.start();
    let names = |id: &str| node.say(&["workdir", "ls", id, "-o", "id"]).out;
    let said = node.say(&[
        "exec",
        "--timeout",
        "1s",
        "--stdin",
        "/dev/null",
        "--in",
        "/etc/passwd:given",
        "--",
        "sleep",
        "1000",
    ]);
    assert!(said.code == 124 && said.err.contains("rc-node workdir ls"), "{said:?}");
    assert_eq!(names("last"), "given\n");
    if cfg!(target_os = "linux") {
        let hog = ": >before; a=x; while :; do a=$a$a; sleep 0.01; done";
        assert_ne!(node.say(&["exec", "--memory-limit", "30MB", "--", "sh", "-c", hog]).code, 0);
        assert_eq!(names("last"), "before\n");
    }
    let large = fail(&node, &[], "head -c 3000000 /dev/urandom >core; echo why >log; exit 1", 1);
    assert!(node.say(&["workdir", "ls", &large]).err.contains("deleted the largest 1 file"));
    refuses(&node, &["cat", &large, "core"], 3, "--keep-failed-bytes");
    assert_eq!(names(&large), "log\n");

    refuses(&node, &["ls", &fail(&node, &[], ": >a; rm a", 0)], 3, "left nothing in it");
    refuses(&node, &["ls", &fail(&node, &[], "exit 1", 1)], 3, "left nothing in it");
    refuses(&node, &["ls", &node.submit(&["echo"])], 3, "only tasks of the type `command`");
    let running = node.say(&["exec", "--detach", "--", "sh", "-c", ": >a; echo begun; sleep 1000"]).out;
    let has_begun =
        || Some(()).filter(|()| node.say(&["logs", running.trim()]).out.contains("begun")).ok_or_else(String::new);
    until("it has begun", PATIENCE, has_begun);
    node.say(&["cancel", running.trim()]);
    node.result(running.trim(), PATIENCE);
    refuses(&node, &["ls", running.trim(), "--device", "attic"], 3, "does not have it");
    assert_eq!(finish(node.command(&["secret", "set", "KEY", "--for", "attic"]), b"very-secret-value").code, 0);
    refuses(&node, &["ls", &fail(&node, &["--secret", "KEY:key"], "cp key copy; exit 1", 1)], 3, "with secrets");

    let task = json!({ "task_type": "command", "payload": { "command": ": >a; exit 1" } });
    let accepted =
        node.api().call("POST", "/v1/tasks", &json!(vec![task; 20]).to_string(), PATIENCE).expect("an answer");
    let ids: Vec<Value> =
        accepted.json().as_array().expect("tasks").iter().map(|task| task["task_id"].clone()).collect();
    let ids: Vec<_> = ids.iter().filter_map(Value::as_str).collect();
    node.say(&[&["wait"], &ids[..]].concat());
    let kept = |node: &Device| ids.iter().filter(|id| node.get(&format!("/v1/tasks/{id}/workdir")).is_ok()).count();
    assert_eq!((kept(&node), names(&large).as_str()), (3, ""));

    node.kill();
    node.flags.extend(["--keep-failed-time", "1s"].map(String::from));
    node.start();
    until("they expire", PATIENCE, || Some(()).filter(|()| kept(&node) == 0).ok_or_else(String::new));
}

#[test]
#[ignore = "needs root"]
fn a_node_of_root_works_outside_of_tmp_and_clears_what_a_crash_has_left_there() {
    rc_rig::needs!(Root);
    let dir = tempfile::tempdir_in("/tmp").expect("a temporary directory");
    let temp = tempfile::tempdir_in("/tmp").expect("a temporary directory");
    let mut node = crate::trio::device(&dir, "nas", &["--allow", "command"]);
    node.prefix = vec!["env".to_owned(), format!("TMPDIR={}", temp.path().display())];
    let hash = blake3::hash(node.dir.as_os_str().as_encoded_bytes()).to_hex();
    let left = format!("rc-node-work-{}/1-0", &hash[..16]);
    shell(temp.path(), &format!("mkdir -p {left}; echo secret >{left}/token"));

    node.start();
    let id = fail(&node, &[], "echo why >log; exit 1", 1);
    assert_eq!(node.say(&["workdir", "cat", &id, "log"]).out, "why\n");
    assert_eq!(shell(temp.path(), "ls -A"), "");

    drop(node);
    assert!(!Path::new(&format!("/var/cache/rc-node/rc-node-work-{}", &hash[..16])).exists(), "tests leave no files");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs curl"]
    fn its_files_are_read_on_any_device_until_they_are_removed() {
        rc_rig::needs!(Program("curl"));
        let (mut trio, dir) =
            (Trio::start(&["--allow", "command"]), tempfile::tempdir().expect("a temporary directory"));
        let outside = dir.path().join("outside");
        fs::write(&outside, "private").expect("room");
        let script = format!(
            "umask 022; mkdir -p sub/deep; echo why >log; seq 300000 >sub/deep/long; : >\"$(printf 'a b\\377')\"; \
         : >$(printf %0200d 0); chmod 755 log; find . -type f -exec touch -d @1700000000 {{}} +; \
         ln -s {} link; ln -s {} up; mkfifo pipe",
            outside.display(),
            dir.path().display()
        );
        let id = &fail(&trio.nodes[0], &["--only-device", "barn"], &format!("{script}; exit 3"), 3);
        let reader = &trio.nodes[2];
        for verb in ["show", "result", "wait"] {
            let said = reader.say(&[verb, id]);
            assert!((said.out + &said.err).contains(&format!("rc-node workdir ls {id}")), "{verb}");
        }
        let listed = reader.json(&["workdir", "ls", id]);
        let files = listed["files"].as_array().expect("files").iter().skip(1);
        let seen: Vec<_> = files.map(|file| format!("{} {}", file["path"], file["kind"]).replace('"', "")).collect();
        let expected = "a b\u{fffd} file, link link, log file, pipe special, sub directory, sub/deep directory, \
                    sub/deep/long file, up link";
        assert_eq!((seen.join(", ").as_str(), &listed["device"]), (expected, &json!("barn")));
        assert_eq!(trio.nodes[1].say(&["workdir", "cat", id, "./log"]).out, "why\n");
        assert_eq!(reader.say(&["workdir", "cat", id, "sub/deep/long"]).out, shell(dir.path(), "seq 300000"));

        // The same script here is the oracle for `get`, and tar for the archive.
        shell(dir.path(), &format!("mkdir here; cd here; {script}"));
        let got = dir.path().join("got");
        let said = reader.say(&["workdir", "get", id, "--out", got.to_str().expect("text")]);
        assert!(
            said.code == 0 && said.err.contains("wrote 4 files") && said.err.contains("special files: 3"),
            "{said:?}"
        );
        let (socket, route) = (reader.api().socket, format!("http://localhost/v1/tasks/{id}/workdir/archive"));
        shell(dir.path(), &format!("mkdir tar; curl -sf --unix-socket {} {route} | tar -xC tar", socket.display()));
        let sums = "find . -type f -exec sh -c 'echo \"$1\" $(cksum <\"$1\") $(date -r \"$1\") $(test -x \"$1\"; echo $?)' - {} \\; | sort";
        let [here, fetched, untarred] = ["here", "got", "tar"].map(|name| shell(&dir.path().join(name), sums));
        assert_eq!((&fetched, &untarred), (&here, &here));
        assert_eq!(shell(&got, "find . ! -type f ! -type d"), "");
        refuses(reader, &["get", id, "log", "--out", got.to_str().expect("text")], 1, "File exists");

        refuses(reader, &["cat", id, "link"], 2, "not a regular file (link)");
        refuses(reader, &["cat", id, "pipe"], 2, "not a regular file (special)");
        refuses(reader, &["cat", id, "."], 2, "not a regular file (directory)");
        refuses(reader, &["cat", id, "up/outside"], 3, "no such file");
        refuses(reader, &["cat", id, "../x"], 2, "without `..`");
        refuses(reader, &["cat", id, outside.to_str().expect("text")], 2, "must be relative");
        refuses(reader, &["ls", id, "--device", "attic"], 3, "attic does not have it");

        trio.nodes[1].kill();
        let is_offline = |trio: &Trio| Some(()).filter(|()| trio.nodes[2].sees().len() == 2).ok_or_else(String::new);
        until("barn is offline", PATIENCE, || is_offline(&trio));
        refuses(&trio.nodes[2], &["ls", id], 1, "only barn can have it, and that device is offline");
        trio.nodes[1].start();
        trio.complete();
        assert_eq!(trio.nodes[2].say(&["workdir", "cat", id, "log"]).out, "why\n");

        let [first, second] = [(); 2].map(|()| fail(&trio.nodes[0], &["--only-device", "barn"], ": >a; exit 1", 1));
        let freed =
            trio.nodes[2].json(&["rm", id])["devices"].as_array().expect("devices").iter().any(|it| it["freed"] != 0);
        assert!(freed);
        refuses(&trio.nodes[2], &["ls", id], 3, "were removed");
        let kept = format!(
            "find {} {}/rc-node-work-* /var/cache/rc-node /var/tmp/rc-node-work-* -name '{{ID}}-*' 2>/dev/null; true",
            trio.nodes[1].dir.display(),
            std::env::temp_dir().display()
        );
        let is_on_disk = |id: &str| !shell(dir.path(), &kept.replace("{ID}", id)).is_empty();
        assert!(!is_on_disk(id) && is_on_disk(&first));
        // A device that is off removes it when it returns.
        trio.nodes[1].kill();
        until("barn is offline", PATIENCE, || is_offline(&trio));
        assert_eq!(trio.nodes[0].say(&["rm", &first]).code, 0);
        trio.nodes[1].start();
        trio.complete();
        until("it is removed", PATIENCE, || if is_on_disk(&first) { Err(first.clone()) } else { Ok(()) });
        assert!(is_on_disk(&second) && trio.nodes[0].say(&["blob", "prune"]).code == 0 && !is_on_disk(&second));
    }
}
