//! Payloads of `command` that are read, and those that are refused.

use super::*;
use crate::command::payload::CommandPayload;
use crate::task::request::fields::fields_of;
use serde_json::json;

#[test]
fn paths_that_lead_outside_are_rejected() {
    for good in ["a", "a/b.c", "a//b", ".hidden"] {
        assert!(relative_path(good).is_some(), "{good}");
    }
    for bad in ["", "/a", "..", "a/../b", "./a", "a/", "a\0b", "../a", &"x".repeat(1025)] {
        assert!(relative_path(bad).is_none(), "{bad}");
    }
}

#[test]
fn the_check_knows_the_fields_that_clients_write() {
    let mut known = FIELDS;
    known.sort_unstable();
    assert_eq!(fields_of::<CommandPayload<'_>>(), known);
}

#[test]
fn both_forms_are_read() {
    let read = CheckedCommand::read(&json!({"command": "echo $HOME", "shell": true})).unwrap();
    assert_eq!(read.argv, ["/bin/sh", "-c", "echo $HOME"]);
    let full = json!({
        "argv": ["cat", "-", 1.5, true], "cwd": "sub", "env": {"A": "b", "N": 7}, "stdin": "text", "timeout": 1.5, "shell": false,
        "in": [{"path": "d/x", "blob": "ab".repeat(32), "bytes": 7, "executable": true}], "out": ["*.png"]
    });
    let expected = CheckedCommand {
        env_blob: None,
        argv: ["cat", "-", "1.5", "true"].map(String::from).to_vec(),
        cwd: Some("sub".into()),
        env: vec![("A".into(), "b".into()), ("N".into(), "7".into())],
        stdin: Some(CommandStdin::Bytes("text".into())),
        timeout: Some(Duration::from_millis(1500)),
        input_files: vec![InputFile {
            path: "d/x".into(),
            blob: BlobHash([0xab; 32]),
            inline: None,
            executable: true,
            details: FileDetails::default(),
        }],
        has_inline_outputs: false,
        skips_unchanged: false,
        agent: None,
        data: Vec::new(),
        input_trees: Vec::new(),
        folder: None,
        input_archive: None,
        directories: Vec::new(),
        links: Vec::new(),
        twins: Vec::new(),
        umask: None,
        software: SoftwareRequest::default(),
        addition: None,
        warm: None,
        caches: Vec::new(),
        volume: None,
        snapshot: None,
        services: Vec::new(),
        beside: None,
        secrets: Vec::new(),
        terminal: None,
        has_pipes: false,
        checkpoint: None,
        output_globs: vec!["*.png".into()],
    };
    assert_eq!(CheckedCommand::read(&full).unwrap(), expected);
}

#[test]
fn refusals_name_what_is_wrong() {
    let cases = [
        (json!({}), "`argv` (or `command`) is missing"),
        (json!({"command": "ls", "shell": false}), "`command` is run by a shell"),
        (json!({"command": "ls", "shell": "yes"}), "`shell` must be true or false"),
        (json!({"command": "ls", "argv": ["ls"]}), "not both"),
        (json!({"argv": ["ls"], "shell": true}), "`shell` goes with `command`"),
        (json!({"argv": []}), "must begin with a program"),
        (json!({"argv": [""]}), "must begin with a program"),
        (json!({"argv": ["ls", [1]]}), "`argv[1]` must be a string"),
        (json!({"argv": "ls"}), "`argv` must be a list of strings, not a string"),
        (json!({"argv": ["a\u{0}b"]}), "NUL"),
        (json!({"argv": ["ls"], "env": {"A=B": "c"}}), "`env.A=B`"),
        (json!({"argv": ["ls"], "env": {"RC_TASK_ID": "x"}}), "`env.RC_TASK_ID`"),
        (json!({"argv": ["ls"], "cwd": "a/../../b"}), "`cwd`"),
        (json!({"argv": ["ls"], "timeout": -1}), "`timeout` must be between"),
        (json!({"argv": ["ls"], "timout": 1}), "unknown payload field `timout`"),
        (json!({"argv": ["ls"], "stdin": "a", "stdin_blob": "b"}), "not both"),
        (json!({"argv": ["ls"], "stdin_blob": "b"}), "`stdin_blob` must be the hash"),
        (json!({"argv": ["ls"], "in": [{"path": "../x", "blob": "ab".repeat(32)}]}), "without `..`"),
        (json!({"argv": ["ls"], "in": [{"path": "x", "blob": "ab"}]}), "needs the hash of a blob"),
        (json!({"argv": ["ls"], "in": [{"path": "x"}]}), "missing field `blob`"),
        (json!({"argv": ["ls"], "in": vec![json!({"path": "x", "blob": ""}); 49]}), "more than 48 files"),
        (
            json!({"argv": ["ls"], "in": [{"path": "x", "blob": "ab".repeat(32)}, {"path": "x/y", "blob": "ab".repeat(32)}]}),
            "both a file and a directory",
        ),
        (json!({"argv": ["ls"], "in": [{"path": ".", "blob": "ab".repeat(32)}]}), "without `..`"),
        (
            json!({"argv": ["ls"], "in": vec![json!({"path": ".", "blob": "ab".repeat(32), "directory": true}); 2]}),
            "is used twice",
        ),
        (json!({"argv": ["ls"], "env": {"RCNODE_FILES": "{"}}), "`env.RCNODE_FILES` is not valid"),
        (json!({"argv": ["ls"], "env": {"RCNODE_FILES": r#"{"directories":[{"path":"../x"}]}"#}}), "outside"),
        (json!({"argv": ["ls"], "inline": {"ab".repeat(32): "YWJj"}}), "must be the BLAKE3 hash of its value"),
        (json!({"argv": ["ls"], "out": [""]}), "must be a pattern"),
        (json!({"argv": ["ls"], "out": vec!["*"; 33]}), "more than 32 patterns"),
        (json!({"argv": vec!["x"; ENTRIES_MAX + 1]}), "`argv` has 100001 entries; the limit is 100000"),
    ];
    for (payload, expected) in cases {
        let error = CheckedCommand::read(&payload).unwrap_err();
        assert!(error.message.contains(expected), "{expected}: {}", error.message);
    }
}

#[test]
fn a_wrong_checkpoint_or_volume_is_refused_with_its_cause() {
    for (mut payload, cause) in [
        (json!({"checkpoint": "."}), "must be a directory or a file below the work directory"),
        (json!({"checkpoint": "a/../.."}), "without `..`"),
        (json!({"checkpoint": "state", "checkpoint_every": 0}), "at least 0.1 seconds"),
        (json!({"volume": "/srv/notes:data"}), "--allowed-path"),
        (json!({"volume": "notes:/var/../notes"}), "below the command's own"),
        (json!({"volume": "notes:../data"}), "below the command's own"),
    ] {
        payload["command"] = "true".into();
        let error = CheckedCommand::read(&payload).unwrap_err();
        assert!(error.message.contains(cause), "{payload}: {error}");
    }
}
