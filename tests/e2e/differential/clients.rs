//! Every client runs the same scripts on the same tree, and must leave exactly what the shell leaves. The tree has
//! links, and files on both sides of each size at which they travel in another way.

use crate::trio::{PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::json;
use std::fs;
use std::process::Stdio;

/// The limits in KiB: of a common file of `map` inside its task, of all files inside a task, of a
/// payload, of a file inside a pack, and of a pack.
const THRESHOLDS_KIB: &str = "4 32 64 256 1024";

const TREE: &str = r#"
    mkdir -p here/src/empty here/album/may here/a here/inbox shared && cd here
    for kib in $THRESHOLDS; do for size in $((kib * 1024 - 1)) $((kib * 1024)) $((kib * 1024 + 1)); do
        seq $size | head -c $size | tee src/$size > album/may/$size
    done; done
    echo behind > ../shared/file; ln -s ../../shared src/dir; ln -s ../../shared/file src/file; ln -s 4096 src/inside
    ln -s ../../shared/file album/file
    cp src/$SIZE a/b; chmod 750 a/b; ln -s b a/link; echo > inbox/go
    find .. -type f -exec touch -d @1241179200 {} +"#;

const SCRIPT: &str = r#"
    mkdir -p out/empty out/lib out/many ~/.cache; echo cache > ~/.cache/tool; echo temporary > "$(mktemp)"
    cp -p a/b out/b; cat a/link > out/linked; cp -p src/[0-9]* out/
    cat src/dir/file src/file src/inside album/file | cksum > out/through; readlink src/inside > out/target
    find album -name '[0-9]*' -type f -printf '%p %s %TY\n' | sort > out/found
    tar cf - album | tar tf - | sort > out/packed
    echo code > out/lib/a.so.1; ln -s a.so.1 out/lib/a.so; ln out/lib/a.so.1 out/program; ln -s lib out/lib64
    echo hidden > out/lib/.settings
    for n in $(seq $COUNT); do seq $n > out/many/$n; done"#;

const FLAGS: &str = "--in job.sh --in src --in a/b --in a/link --data album";

/// All that a user could notice of a tree.
const LIST: &str = r#"cd ..; find . -type f ! -newermt 2010-01-01 -printf '%p %T@\n' | sort
    find . -type f -printf '%p %m %n\n' -o -printf '%p %y %l\n' | sort; find . -type f -exec cksum {} + | sort"#;

/// Runs the script through a client, with a single file and a number of results below and above the limits.
fn compare(client: impl Fn(&Workplace<'_>)) {
    compare_after(Vec::new(), client);
}

/// The same with a node that starts after these words.
fn compare_after(prefix: Vec<String>, client: impl Fn(&Workplace<'_>)) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.prefix = prefix;
    node.start();

    let cases = [(4095, 1), (32 * 1024, 9), (32 * 1024 + 1, 22), (256 * 1024 + 1, 60)];
    for (size, count) in cases.into_iter().step_by(rc_rig::depth::amount(1, 3)) {
        let [local, cluster] = [(); 2].map(|()| planted(&node, size, count));
        local.ok("scratch=$(mktemp -d); HOME=$scratch TMPDIR=$scratch sh -e job.sh; rm -r $scratch");
        let before = super::tree::Tree::of(&cluster.here);
        client(&cluster);

        let [expected, found] = [&local, &cluster].map(|place| place.ok(LIST));
        let only = |one: &str, other: &str| {
            Vec::from_iter(one.lines().filter(|line| !other.contains(line)).map(str::to_owned))
        };
        assert!(
            expected == found,
            "{size}: missing {:#?}, surplus {:#?}",
            only(&expected, &found),
            only(&found, &expected)
        );

        let said = super::undo_all(&node, cluster.here.parent().expect("it has one"));
        let differing = before.differences(&super::tree::Tree::of(&cluster.here));
        assert!(differing.is_empty(), "after undo: {differing:?}\n{said}");
    }
}

fn planted(node: &Device, size: u32, count: u32) -> Workplace<'_> {
    let place = Workplace::new(node);
    place.ok(&format!("cd ..; SIZE={size} THRESHOLDS='{THRESHOLDS_KIB}'; {TREE}"));
    fs::write(place.here.join("job.sh"), format!("COUNT={count}{SCRIPT}")).expect("room");
    let payload = json!({ "command": "sh -e job.sh", "in": ["job.sh", "src", "a/b", "a/link"], "data": ["album"], "out": ["out/"] });
    let passed = json!({ "command": "true", "in": "{{tasks.job.result.files}}", "out": ["out/lib/a.so"] });
    let flow = json!({ "defaults": { "task_type": "command" }, "tasks": { "job": { "payload": payload }, "next": { "payload": passed } } });
    fs::write(place.here.join("flow.json"), flow.to_string()).expect("room");
    place
}

fn compare_line(line: &str) {
    compare(|place| drop(place.ok(&line.replace("FLAGS", FLAGS))));
}

#[test]
#[ignore = "takes long"]
fn exec() {
    compare_line("rc-node exec FLAGS --out '**' -- sh -e job.sh");
}

#[test]
#[ignore = "takes long"]
fn exec_with_absolute_paths() {
    compare_line("rc-node exec --in $PWD:. --data $PWD/album --out '**' -- sh -e job.sh");
}

#[test]
#[ignore = "takes long"]
fn exec_from_a_sibling_directory() {
    compare_line(
        "cd ../shared; rc-node exec --in ../here --data ../here/album --out ../here/out/ -- sh -c 'test -d ../here/album && cd ../here && sh -e job.sh'",
    );
}

#[test]
#[ignore = "takes long"]
fn submit() {
    compare_line(
        "rc-node submit command -p 'command=sh -e job.sh' FLAGS --out out/ --wait; rc-node result last --out .",
    );
}

#[test]
#[ignore = "takes long"]
fn map() {
    compare_line("rc-node map FLAGS 'sh -e job.sh {}' $PWD/inbox/go");
}

#[test]
#[ignore = "takes long"]
fn map_from_a_sibling_directory() {
    compare_line("cd ../shared; rc-node map --in ../here --data ../here/album 'cd ../here && sh -e job.sh {}' file");
}

#[test]
#[ignore = "takes long"]
fn watch() {
    compare(|place| {
        let log = tempfile::NamedTempFile::new().expect("a temporary file");
        let mut watch =
            place.command(&format!("exec rc-node watch inbox --existing --quiet 0s {FLAGS} -- sh -e job.sh"));
        let mut watch =
            watch.stdout(Stdio::null()).stderr(log.reopen().expect("it is there")).spawn().expect("it starts");
        let said = || fs::read_to_string(log.path()).expect("text");
        until("it is done", PATIENCE, || said().contains("go done").then_some(()).ok_or_else(said));
        watch.kill().and_then(|()| watch.wait()).expect("a child");
    });
}

#[test]
#[ignore = "takes long"]
fn batch() {
    compare_line("rc-node batch submit --array 1 FLAGS --out '**' --wait -- sh -e job.sh");
}

#[test]
#[ignore = "takes long"]
fn flow() {
    compare_line("rc-node flow run flow.json --wait; rc-node batch files last");
}

#[test]
#[ignore = "takes long"]
fn schedule() {
    compare_line(
        "rc-node schedule add job @yearly FLAGS --out out/ -- sh -e job.sh; id=$(rc-node schedule run job)
         rc-node wait $id; rc-node result $id --out .",
    );
}

#[test]
#[ignore = "needs Python"]
fn python() {
    rc_rig::needs!(Python);
    let run = "import rc_node; rc_node.Client().run('sh -e job.sh', files=['job.sh', 'src', 'a/b', 'a/link'], data=['album'], out='**')";
    compare_line(&format!("PYTHONPATH={}/../node/python python3 -Bc \"{run}\"", env!("CARGO_MANIFEST_DIR")));
}

#[test]
#[ignore = "takes long"]
fn mcp() {
    compare(|place| {
        // An assistant gets nothing through a link that leads out of a directory, so it names the targets.
        let command = "cd here; sh -e job.sh";
        let arguments = json!({ "command": command, "local_files": ["shared", "here/job.sh", "here/src", "here/a/b", "here/a/link"], "data": ["here/album"], "out": ["here/out/"] });
        let top = place.here.parent().and_then(|top| top.to_str()).expect("text");
        let (said, has_failed) =
            crate::cli::mcp::Server::start(place.node, &["--files", top]).call("run_command", &arguments);
        assert!(!has_failed, "{said}");
        place.ok("rc-node result last --out ..");
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn the_clients_with_the_software_of_the_shell() {
        for line in [
            "rc-node exec --with local FLAGS --out '**' -- sh -e job.sh",
            "rc-node exec --with local --here -- sh -e job.sh",
            "rc-node map --with local FLAGS 'sh -e job.sh {}' $PWD/inbox/go",
            "rc-node batch submit --with local --array 1 FLAGS --out '**' --wait -- sh -e job.sh",
            "rc-node flow run --with local flow.json --wait; rc-node batch files last",
        ] {
            // The user's home has files that the script would overwrite.
            let line = format!("export HOME=$(mktemp -d); trap 'rm -r $HOME' EXIT; {}", line.replace("FLAGS", FLAGS));
            compare_after(rc_rig::fuse::with_open_device(), |place| drop(place.ok(&line)));
        }
    }
}
