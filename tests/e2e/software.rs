//! Software in a directory that commands do not see by themselves, and that the owner lets them use.

pub(crate) mod added_programs;
pub(crate) mod debian_and_npm;
pub(crate) mod distributions;
pub(crate) mod images;
pub(crate) mod own_programs;
pub(crate) mod projects;
pub(crate) mod shared_software;
pub(crate) mod with;

use crate::trio::{PATIENCE, device};
use insta::assert_snapshot;
use std::fs;
use std::os::unix::fs::PermissionsExt;

#[test]
#[ignore = "needs Python and a sandbox"]
fn programs_and_modules_of_the_owner_are_found_once_they_are_listed() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let home = dir.path().join("home");
    let write = |name: &str, text: &str, mode: u32| {
        let path = home.join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("room");
        fs::write(&path, text).expect("room");
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("it is ours");
        path.to_str().expect("UTF-8").to_owned()
    };
    let tool = write("bin/own-tool", "#!/bin/sh\necho \"ran $1\"\n", 0o755);
    write("bin/plain-script", "echo \"ran $1\"\n", 0o755);
    write("helper.py", "def answer(): return 42\n", 0o644);
    let main = write("main.py", "import json, helper\nprint(json.dumps(helper.answer()))\n", 0o644);
    let config = dir.path().join("config.toml");
    fs::write(&config, format!("[handlers.answer]\ncommand = [\"/usr/bin/python3\", \"{main}\"]\n")).expect("room");
    // A root's commands run as another user.
    for path in [dir.path(), &home, &home.join("bin")] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
    }

    let mut node = device(&dir, "attic", &["--allow", "command", "--config", config.to_str().expect("UTF-8")]);
    node.start();
    rc_rig::needs!(SandboxLevel(1, node.sandbox_level()));
    // Depending on its level, the sandbox hides the program or denies access to it.
    let exec = |program| {
        node.say(&["exec", "--", program, "x"]).masking("No such file or directory|Permission denied", "[WHY]")
    };
    assert_snapshot!(exec(tool.as_str()).lines_with("cannot start"), @"
    exit code 127
    --- stderr
    rc-node: cannot start `[TMP]/home/bin/own-tool`: [WHY] (if your device has it, add --with local:[TMP]/home/bin/own-tool, and call it without its directory)
    ");
    assert_snapshot!(exec("own-tool"), @"
    exit code 127
    --- stderr
    rc-node: cannot start `own-tool`: [WHY] (if your shell has it, add --with local:own-tool; if not, name its package with --with)
    ");
    let id = node.submit(&["answer", "--max-retries", "0"]);
    let failed = node.result(&id, PATIENCE);
    assert!(failed["error"]["message"].as_str().is_some_and(|why| why.contains("--software")), "{failed:#}");
    node.kill();
    node.flags.extend(["--software".to_owned(), home.to_str().expect("UTF-8").to_owned()]);
    node.start();
    for program in [tool.as_str(), "own-tool", "plain-script"] {
        let said = node.say(&["exec", "--", program, "x"]);
        assert_eq!((said.code, said.out.as_str()), (0, "ran x\n"), "{said:?}");
    }
    let id = node.submit(&["answer"]);
    assert_eq!(node.result(&id, PATIENCE)["result"], 42);
}
