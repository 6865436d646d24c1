//! A marked value that commands have used and printed is nowhere afterwards.

use super::{call, run_schedule, set, shell};
use crate::telemetry::otlp::Collector;
use crate::trio::{PATIENCE, Trio};
use data_encoding::{BASE64_NOPAD, BASE64URL_NOPAD, HEXLOWER, HEXUPPER};
use miniz_oxide::inflate::{decompress_to_vec, decompress_to_vec_zlib};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::json;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

/// The first half of the value, so that one that was cut is found, too.
const MARK: &str = "Zq7vKx93mTw2";
const VALUE: &str = "Zq7vKx93mTw2~Lp58Rb1yHd4";
/// A value that is no secret, and shows that the search finds what is there.
const CONTROL: &str = "Vn4cJs60gYe8";

/// Prints the value whole, across chunks, where a result is cut at 64 KiB, in long output, and at the very end.
const PRINTS: &str = r#"
    head -c 65520 /dev/zero | tr '\0' .; echo "$KEY"; cat file >&2; echo "$KEY" > .netrc
    for i in $(seq 24); do printf %s "$KEY" | cut -b $i | tr -d '\n'; done; echo
    yes "$KEY" | head -n 30000; set -x; : "$KEY"; printf %.20s "$KEY"
"#;

/// Whether the bytes have a word: as it is, as hex, as base64 at any offset, or deflated.
fn has(bytes: &[u8], word: &str) -> bool {
    let word = word.as_bytes();
    let mut forms = vec![word.to_vec(), HEXLOWER.encode(word).into_bytes(), HEXUPPER.encode(word).into_bytes()];
    for part in (0..3).map(|skipped| &word[skipped..skipped + 9]) {
        forms.extend([BASE64_NOPAD.encode(part).into_bytes(), BASE64URL_NOPAD.encode(part).into_bytes()]);
    }
    let inflated = [decompress_to_vec(bytes).ok(), decompress_to_vec_zlib(bytes).ok()];
    let mut all = inflated.iter().flatten().map(Vec::as_slice).chain([bytes]);
    all.any(|bytes| forms.iter().any(|form| memchr::memmem::find(bytes, form).is_some()))
}

/// The files below a directory that have a word.
pub(super) fn files_with(dir: &Path, word: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => found.extend(files_with(&entry.path(), word)),
            Ok(kind) if kind.is_file() && has(&fs::read(entry.path()).unwrap_or_default(), word) => {
                found.push(entry.path());
            }
            _ => {}
        }
    }
    found
}

/// All that a device says about itself and about every task. The page shows nothing but these answers.
fn answers(node: &Device) -> String {
    let lists =
        ["tasks", "tasks?open_of=sealed_secret", "tasks?open_of=task_schedule"].map(|list| format!("/v1/{list}"));
    let others = ["secrets", "peers", "cluster", "schedules", "schedules/job", "stats", "blobs", "events?follow=false"];
    let mut paths: Vec<_> = others.iter().map(|path| format!("/v1/{path}")).chain(["/metrics".to_owned()]).collect();
    for list in &lists {
        for task in node.get(list).expect("a list").as_array().expect("a list") {
            let id = task["task_id"].as_str().expect("an id");
            let parts =
                if list.contains("open_of") { &["", "/history"][..] } else { &["", "/history", "/result", "/logs"] };
            paths.extend(parts.iter().map(|part| format!("/v1/tasks/{id}{part}")));
        }
    }
    let body = |path: &String| {
        let answer = node.api().get(path, PATIENCE).expect("an answer");
        assert_eq!(answer.status, 200, "{path}: {answer:?}");
        answer.body
    };
    paths.iter().chain(&lists).map(body).collect()
}

#[test]
fn the_search_finds_every_form() {
    let text = format!("{{\"value\":\"{VALUE}\"}}").repeat(3);
    let encoded = (0..3).map(|skipped| BASE64_NOPAD.encode(&text.as_bytes()[skipped..40]).into_bytes());
    let deflated = miniz_oxide::deflate::compress_to_vec(text.repeat(50).as_bytes(), 6);
    assert!(encoded.chain([deflated, HEXLOWER.encode(text.as_bytes()).into_bytes()]).all(|bytes| has(&bytes, MARK)));
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_marked_value_that_was_used_and_printed_is_nowhere() {
    let collector = Collector::start();
    let flags = ["--allow", "command", "--otlp", &collector.url];
    let trio = Trio::start_with(&flags, |node| node.log_level = Some("debug".to_owned()));
    let [attic, barn, cellar] = &trio.nodes[..] else { unreachable!() };
    for node in &trio.nodes {
        // A node records events once somebody has followed them.
        let mut follower = UnixStream::connect(node.api().socket).expect("it listens");
        follower.write_all(b"GET /v1/events HTTP/1.0\r\nHost: localhost\r\n\r\n").expect("it reads");
        follower.read_exact(&mut [0]).expect("it answers");
    }
    let mut seen = set(attic, "KEY --for barn", &format!("{VALUE}\n"));
    seen += &call(attic, "POST", "/v1/secrets/KEY", &json!({"devices": VALUE})).to_string();

    let secrets = format!("--secret KEY --secret KEY:file --env PLAIN={CONTROL} --max-retries 0");
    let live = shell(attic, &format!("exec {secrets}"), PRINTS);
    let expected = format!("{}***\n***\n{}***", ".".repeat(65_520), "***\n".repeat(30_000));
    assert!(live.code == 0 && live.out == expected, "{} {}", live.err, live.out.trim_start_matches('.').len());
    assert!(attic.say(&["result", "last"]).out.starts_with(&expected), "the long output is stored without it");
    let failed = shell(attic, &format!("exec {secrets}"), "echo \"$KEY\" > .netrc; \"$KEY\"");
    assert!(failed.code == 127 && failed.err.contains("***"), "{failed:?}");
    assert_ne!(attic.say(&["workdir", "ls", "last"]).code, 0, "its directory is not kept");
    assert_eq!(shell(attic, &format!("schedule add job @yearly {secrets}"), PRINTS).code, 0);
    assert_eq!(run_schedule(cellar, "job")["status"], "completed");
    let resumes = "echo \"$KEY\"; cat file; test -e state/half && exit; touch state/half; exit 85";
    let resumed = shell(attic, &format!("exec {secrets} --checkpoint state"), &format!("mkdir -p state; {resumes}"));
    assert_eq!((resumed.code, resumed.out.as_str()), (0, "***\n******\n***"), "{resumed:?}");
    // A process that is left behind keeps the pipe open, while the mask holds back the last letter.
    assert_eq!(shell(attic, "exec --secret KEY", "setsid sleep 600 & printf 'A to Z'").out, "A to Z");

    let id = shell(attic, "exec -d --secret KEY --secret KEY:file", "echo \"$KEY\" runs; exec sleep 600").out;
    until("it runs", PATIENCE, || match cellar.say(&["logs", id.trim()]) {
        said if said.out == "*** runs\n" => Ok(()),
        said => Err(format!("{said:?}")),
    });
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        assert!(!has(&fs::read(process.path().join("cmdline")).unwrap_or_default(), MARK), "{process:?}");
    }
    rc_rig::needs!(SandboxLevel(2, barn.sandbox_level()));
    let looks = "cat /proc/*/environ /proc/*/cwd/file /tmp/file ../*/file ../*/.netrc; env; true";
    for _ in ["beside the command", "in the sandbox that it has left"] {
        let said = shell(cellar, "exec --only-device barn", looks);
        assert!(said.code == 0 && said.out.contains("RC_TASK_ID"), "{said:?}");
        seen += &said.out;
        attic.say(&["cancel", id.trim()]);
        attic.result(id.trim(), PATIENCE);
    }
    attic.say(&["cancel", id.trim()]);
    let last = attic.result(id.trim(), PATIENCE);
    until("the collector has the last task", PATIENCE, || {
        collector.text().contains(id.trim()).then_some(()).ok_or_else(|| last.to_string())
    });

    let answers: String = trio.nodes.iter().map(answers).collect();
    assert!(has(answers.as_bytes(), CONTROL));
    assert!(answers.contains("data: {"), "events were read");
    for text in [seen, live.err, failed.err, answers, collector.text()] {
        assert!(!has(text.as_bytes(), MARK), "{:?}", text.find(MARK).map(|at| &text[at.saturating_sub(200)..at]));
    }
    // The logs of the nodes are beside their data directories.
    let all = attic.dir.parent().expect("a directory");
    assert!(files_with(all, CONTROL).len() >= 2);
    // A cancelled task has its result before its device has removed the directory with the secret file.
    until("no file has the value", PATIENCE, || match files_with(all, MARK) {
        found if found.is_empty() => Ok(()),
        found => Err(format!("{found:?}")),
    });
}
