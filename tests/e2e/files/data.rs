//! `--data` with files and directories: it is linked, not copied; it is no output; it goes with its blob.

use crate::trio::{NAMES, Trio, device};
use rc_rig::device::{CliOutput, Device, finish};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

const LARGE_BYTES: usize = 600_000;

/// Runs a line for the shell with `exec` and these flags in a directory.
fn exec(node: &Device, dir: &Path, flags: &[&str], line: &str) -> CliOutput {
    let mut command = node.command(&[&["exec"], flags, &["--", "sh", "-c", line]].concat());
    command.current_dir(dir);
    finish(command, b"")
}

/// The file in a node's store that has this content.
fn stored(node: &Device, content: &[u8]) -> Option<PathBuf> {
    let shards = fs::read_dir(node.dir.join("blobs/objects")).expect("a store").flatten();
    let files = shards.flat_map(|shard| fs::read_dir(shard.path()).expect("a directory").flatten());
    files.map(|file| file.path()).find(|file| fs::read(file).is_ok_and(|found| found == content))
}

/// A directory with the file `model.bin`, and `set/` with a large file, a program, a link and `small` short files.
fn inputs(small: usize) -> tempfile::TempDir {
    let here = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| here.path().join(name);
    fs::create_dir_all(path("set/small")).expect("a directory");
    fs::write(path("model.bin"), vec![b'm'; LARGE_BYTES]).expect("a file");
    fs::write(path("set/large.bin"), vec![b'l'; LARGE_BYTES]).expect("a file");
    fs::write(path("set/run.sh"), "#!/bin/sh\necho ran\n").expect("a file");
    fs::set_permissions(path("set/run.sh"), PermissionsExt::from_mode(0o700)).expect("it is ours");
    std::os::unix::fs::symlink("small/0", path("set/link")).expect("a link");
    (0..small).for_each(|n| fs::write(path(&format!("set/small/{n}")), format!("{n}\n")).expect("a file"));
    here
}

#[test]
#[ignore = "needs a sandbox"]
fn files_and_directories_are_linked_to_the_store_and_are_no_output() {
    let here = inputs(200);
    let trio = Trio::start(&["--allow", "command", "--max-task-disk", "1MB"]);
    let flags = ["--only-device", NAMES[1], "--data", "model.bin:m/a.gguf", "--data", "set/", "--out", "**"];
    let line = "stat -Lc %i m/a.gguf set/large.bin; realpath set; set/run.sh; cp set/link copy; ls set/small | wc -l; sleep 0.2";
    let first = exec(&trio.nodes[0], here.path(), &flags, line);
    assert_eq!((first.code, first.out.ends_with("/set\nran\n200\n")), (0, true), "{first:?}");
    assert!(!first.err.contains("gguf") && !first.err.contains("set"), "{first:?}");
    assert_eq!(fs::read_to_string(here.path().join("copy")).expect("it came back"), "0\n");
    assert!(!here.path().join("m").exists());
    assert_eq!(exec(&trio.nodes[0], here.path(), &flags, line).out, first.out, "nothing is made again");
    rc_rig::needs!(SandboxLevel(1, trio.nodes[1].sandbox_level()));
    let inode = |byte| stored(&trio.nodes[1], &vec![byte; LARGE_BYTES]).and_then(|file| file.metadata().ok());
    let [model, large] = b"ml".map(|byte| inode(byte).expect("it is stored").ino());
    assert!(first.out.starts_with(&format!("{model}\n{large}\n")), "{first:?}");

    let all = exec(&trio.nodes[2], here.path(), &["--all", "--data", "set"], "cat set/small/7");
    assert_eq!((all.code, all.out.matches("| 7\n").count()), (0, 3), "{all:?}");
    fs::write(here.path().join("set/small/7"), "edited\n").expect("a file");
    let payload = r#"{"command": "cat set/small/7"}"#;
    let mut submit = trio.nodes[0].command(&["submit", "command", "--payload", payload, "--data", "set", "--wait"]);
    submit.current_dir(here.path());
    let said = finish(submit, b"");
    assert!(said.code == 0 && said.out.contains("edited"), "{said:?}");
}

#[test]
fn data_replaces_a_part_of_a_directory_that_is_copied() {
    let (here, dir) = (inputs(1), tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let flags = ["--in", ".", "--data", "set", "--out", "**"];
    let said =
        exec(&node, here.path(), &flags, "stat -Lc %a set/link | grep -qx 444 && test -w model.bin && cat set/link");
    assert_eq!((said.code, said.out.as_str(), said.err.contains("set")), (0, "0\n", false), "{said:?}");
}

#[test]
fn a_damaged_file_is_never_given_to_a_command() {
    let here = inputs(0);
    let mut trio = Trio::start(&["--allow", "command"]);
    let content = vec![b'm'; LARGE_BYTES];
    let read = |trio: &Trio| {
        let flags = ["--only-device", NAMES[1], "--data", "model.bin"];
        let said = exec(&trio.nodes[0], here.path(), &flags, "tr -d m <model.bin; wc -c <model.bin");
        assert_eq!((said.code, said.out.as_str()), (0, "600000\n"), "{said:?}");
    };
    read(&trio);
    // While the node runs, the date shows the change; a failing disk leaves the date, which the next start is for.
    for is_restarted in [false, true] {
        let file = stored(&trio.nodes[1], &content).expect("it is stored");
        let date = file.metadata().and_then(|about| about.modified()).expect("a date");
        let mode = file.metadata().expect("a file").permissions();
        fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).expect("it is ours");
        fs::write(&file, [b"x", &content[1..]].concat()).expect("it is writable");
        fs::set_permissions(&file, mode).expect("it is ours");
        if is_restarted {
            fs::File::open(&file).and_then(|file| file.set_modified(date)).expect("it is ours");
            trio.nodes[1].kill();
            trio.nodes[1].start();
            trio.complete();
        }
        read(&trio);
    }
}

#[test]
fn an_unpacked_directory_counts_and_goes_with_its_blob() {
    let (here, dir) = (inputs(300), tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&dir, "attic", &["--allow", "command", "--blobs-max-bytes", "4MB"]);
    node.start();
    assert_eq!(exec(&node, here.path(), &["--data", "set"], "cat set/link").out, "0\n");
    let large = fs::File::open(stored(&node, &vec![b'l'; LARGE_BYTES]).expect("it is stored")).expect("a file");
    // It would fit beside the blobs of the directory, but not beside 300 unpacked files.
    fs::write(here.path().join("other"), vec![b'o'; 3_000_000]).expect("a file");
    assert_eq!(exec(&node, here.path(), &["--in", "other"], "true").code, 0);
    assert!(large.metadata().expect("it is open").nlink() <= 1, "the unpacked directory is gone");
    assert_eq!(exec(&node, here.path(), &["--data", "set"], "cat set/link").out, "0\n");

    let large = stored(&node, &vec![b'l'; LARGE_BYTES]).expect("it is stored");
    node.kill();
    node.flags.retain(|flag| !["--allow", "command"].contains(&flag.as_str()));
    node.start();
    assert_eq!(large.metadata().expect("it stays").nlink(), 1, "a start removes the links");
}
