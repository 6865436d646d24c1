//! Directories and data in batches, flows and schedules, and over HTTP.

use crate::files::kept_files::NodeWithWorkDir;
use crate::map::shell;
use crate::trio::{PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::device::finish;
use rc_rig::wait::until;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

const CURL: &str = "curl -s --unix-socket $RC_NODE_DATA_DIR/node.sock";

#[test]
fn each_command_of_a_batch_gets_its_directory_and_the_data() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir -p p/a p/b lib; echo a > p/a/x; echo b > p/b/x; echo l > lib/y; echo m > model; echo y > p/b/y");
    desk.run("echo y > p/b/.rcignore; echo old > p/a/all");
    desk.run(
        "ls -d p/* | rc-node batch submit --each-line --in {} --data lib --data model --out {}/all --wait \
         -- sh -c 'stat -Lc %a model | grep -qx 444 && cat $1/[xy] lib/y model >> $1/all' sh {}",
    );
    assert_eq!(desk.run("cat p/*/all; ls -A p/a"), "old a l m b l m all x");
}

#[test]
fn data_has_the_files_that_git_ignores() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir m; echo '*.gguf' > m/.gitignore; echo old > m/.rcignore; touch m/a m/w.gguf m/old one");
    desk.run(r#"echo '{"tasks": {"t": {"task_type": "command", "payload": {"command": "ls m/ > list", "data": ["m"], "out": ["list"]}}}}' > f.json"#);
    for line in [
        "rc-node exec --data m --out list -- sh -c 'ls m/ > list'",
        "rc-node map --data m 'cat {}; ls m/ > list' one",
        "rc-node batch submit --array 1-1 --data m --out list --wait -- sh -c 'ls m/ > list'",
        "rc-node flow run f.json --wait; rc-node batch files last .",
    ] {
        desk.run(&format!("rm -f list; {line}"));
        assert_eq!(desk.run("cat list"), "a w.gguf", "{line}");
    }
    assert_eq!(desk.run("rc-node exec --in m -- ls m"), "a");
    let said = desk.run("ln -s ../one m/out; ln -s a m/in; rc-node exec --data m -- cat m/out m/in 2>&1");
    let notice =
        "rc-node: the link m/out goes along as a copy of $(pwd -P)/one; to keep that here, name the link in .rcignore";
    assert_eq!(said, desk.run(&format!("echo \"{notice}\"; cat m/out m/in")));
}

/// Answers every request with this text, and returns its address.
fn serve(text: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{text}", text.len()).expect("it reads");
        }
    });
    address
}

const FLOW: &str = r#"
defaults: {task_type: command}
tasks:
  make:
    payload: {command: "mkdir r; for n in $(seq 60); do cp -p src/x r/$n; done", in: [./src], out: [r/]}
  use:
    each: [tables/a.csv, tables/b.csv]
    payload:
      command: "stat -Lc %a model | grep -qx 444 && cat {{item}} model src/x > out{{index}}; ls r | wc -l >> out{{index}}; stat -c %a {{item}} r/9 >> out{{index}}"
      in: ["{{tasks.make.result.files}}", "{{item}}", src]
      data: [../model]
      out: ["out{{index}}"]
"#;

#[test]
#[ignore = "needs curl"]
fn a_flow_names_local_files_beside_the_results_of_other_tasks() {
    rc_rig::needs!(Program("curl"));
    let desk = NodeWithWorkDir::new();
    desk.run(&format!("mkdir -p f/src f/tables; cat > f/flow.yaml <<'END'{FLOW}END"));
    desk.run("echo m > model; cd f; echo x > src/x; echo a > tables/a.csv; chmod 640 src/x; chmod 600 tables/a.csv");
    let said = desk.say("rc-node flow validate f/flow.yaml");
    assert_snapshot!(said.err, @"
    error: the flow is not valid
      why: f/flow.yaml:9:43: task `use-1`: `in`: cannot read f/tables/b.csv; no such file or directory
      try: correct the flow
    ");
    let blobs = "rc-node blob ls -o id | wc -l";
    desk.run("echo b > f/tables/b.csv; chmod 644 f/tables/b.csv; rc-node flow validate f/flow.yaml");
    desk.run("rc-node schedule add s @daily --flow f/flow.yaml --dry-run");
    assert_eq!(desk.run(blobs), "0", "a check stores nothing");
    let run = "rc-node flow run f/flow.yaml --idempotency-key k --wait -o id";
    assert_eq!(desk.run(run), desk.run(&format!("touch f/src/x f/tables/*; {run}")));
    assert_eq!(desk.run("rc-node batch files last >&2; cat out0 out1"), "a m x 60 600 640 b m x 60 644 640");

    let said = desk.say("rc-node template add t f/flow.yaml");
    assert!(said.code == 2 && said.err.contains("f/flow.yaml:4:") && said.err.contains("is a local file"), "{said:?}");
    let flow = r#"{"tasks": {"a": {"task_type": "command", "payload": {"argv": ["ls"], "in": ["'$PWD/model'"]}}}}"#;
    let refused = desk.run(&format!("{CURL} -H 'Content-Type: application/json' -d '{flow}' localhost/v1/flows"));
    assert!(refused.contains("invalid_request") && refused.contains("is a local file"), "{refused}");
}

#[test]
fn a_url_is_data_in_a_flow_a_batch_and_map() {
    let (url, here) = (serve("net\n"), tempfile::tempdir().expect("a temporary directory"));
    let mut node = crate::trio::device(
        &here,
        "attic",
        &["--allow", "command,http_request", "--http-allow", url.trim_start_matches("http://")],
    );
    node.start();
    let script = format!(
        "echo 'tasks: {{a: {{task_type: command, payload: {{argv: [cp, m, a], data: [\"{url}/m\"], out: [a]}}}}}}' > f.yaml
        rc-node flow run f.yaml --wait >&2; rc-node batch files last >&2
        rc-node batch submit --array 1 --data {url}/{{}} --out b --wait -- cp {{}} b >&2
        rc-node map --data {url}/m 'cat m {{}} b' a"
    );
    let said = finish(shell(&node, here.path(), &script), b"");
    assert_eq!((said.code, &*said.out), (0, "net\nnet\nnet\n"), "{said:?}");
}

#[test]
#[ignore = "takes long"]
fn a_schedule_keeps_its_directory_beyond_grace_pruning_and_its_device() {
    let mut trio = Trio::start(&["--allow", "command", "--blobs-grace", "1s"]);
    let here = tempfile::tempdir().expect("a temporary directory");
    let script = "mkdir src; seq 100000 > src/large; echo 1 > src/small; echo m > model
        echo 'tasks: {a: {task_type: command, payload: {command: cat src/* model | wc -l, in: [src], data: [model]}}}' > f.yaml
        rc-node schedule add one @yearly --zone UTC --in src --data model -- sh -c 'cat src/* model | wc -l'
        rc-node schedule add many @yearly --flow f.yaml
        rm -r src model; echo marker | rc-node blob put -";
    let said = finish(shell(&trio.nodes[0], here.path(), script), b"");
    assert_eq!(said.code, 0, "{said:?}");
    let marker = said.out.lines().last().expect("a hash").to_owned();
    until("the grace is over", PATIENCE, || match trio.nodes[0].get("/v1/blobs")?.to_string() {
        list if list.contains(&marker) => Err(list),
        _ => Ok(()),
    });
    assert_eq!(trio.nodes[0].say(&["blob", "prune"]).code, 0);
    trio.nodes[0].kill();
    let node = &trio.nodes[1];
    assert_eq!(node.json(&["schedule", "show", "one"])["zone"], "UTC");
    let task = node.say(&["schedule", "run", "one"]).out;
    let flow = node.say(&["schedule", "run", "many"]).out;
    let step = node.say(&["flow", "show", flow.trim(), "-o", "id"]).out;
    for id in [task, step] {
        assert_eq!(node.result(id.trim(), PATIENCE)["stdout"], "100002\n");
    }
}

#[test]
#[ignore = "needs Python and curl"]
fn a_posted_archive_is_the_directory_that_tar_unpacks() {
    rc_rig::needs!(Python, Program("curl"));
    let desk = NodeWithWorkDir::new();
    let list =
        "find . -mindepth 1 ! -type l -printf '%p %y %m %Ts\\n' -o -printf '%p %l\\n' | sort; cat */*/f hard | cksum";
    desk.run(&format!(
        "long=$(printf %0120d 7); mkdir -p t/$long/ü t/empty; cd t; seq 90000 > $long/ü/f; echo s > 's p'; ln 's p' hard
        ln -s $long/ü/f link; chmod 750 $long; chmod 600 hard; touch -d 2009-05-06 hard empty; cd ..; cat > list <<'END'\n{list}\nEND"
    ));
    let python = "python3 -c 'import sys, tarfile\nwith tarfile.open(fileobj=sys.stdout.buffer, mode=\"w|\") as t: t.add(\".\")'";
    for pack in ["tar c .", "tar c --format=pax .", python] {
        let post =
            format!("{CURL} --data-binary @t.tar -H 'Content-Type: application/x-tar' localhost/v1/directories?path=t");
        let entry = desk.run(&format!("(cd t; {pack}) > t.tar; {post}"));
        let payload = format!(
            r#"{{"command": "cd t; sh ../list", "in": [{entry}, {{"path": "list", "blob": "'$(rc-node blob put list)'"}}]}}"#
        );
        let there = desk.run(&format!(
            "id=$(rc-node submit command --payload '{payload}' -o id); rc-node wait $id >&2; rc-node result $id"
        ));
        assert_eq!(there, desk.run("rm -rf u; mkdir u; cd u; tar xpf ../t.tar; sh ../list"), "{pack}");
    }
    for body in ["head -c 3000 t.tar", "gzip < t.tar", "tar cP ../$(basename $PWD)/list"] {
        let refused = desk.run(&format!("{body} | {CURL} --data-binary @- localhost/v1/directories"));
        assert!(refused.contains("invalid_request"), "{body}: {refused}");
    }
}

#[test]
#[ignore = "needs curl"]
fn the_example_of_the_manual_sends_a_directory() {
    rc_rig::needs!(Program("curl"));
    let page = rc_rig::manual::read(&crate::runner::types::repository(), "http-api");
    let page = page.split_once("### Directories").expect("the section").1;
    let block = page.split("```").nth(1).expect("a block").trim_start_matches("sh");
    let script = block.replace("~/.local/share/rc-node", "$RC_NODE_DATA_DIR");
    let result = NodeWithWorkDir::new().say(&format!("mkdir src; touch src/main.c; {script}")).json();
    assert_eq!(result["stdout"], "main.c\n", "{result}");
}

#[test]
fn data_is_not_a_part_of_the_directory_around_it() {
    let desk = NodeWithWorkDir::new();
    desk.run("touch a; head -c 100000 /dev/zero > model");
    desk.run("echo 'tasks: {a: {task_type: command, payload: {argv: [ls], in: [.], data: [./model]}}}' > f.yaml");
    let map = "map --resume --in . --data model ls a";
    for verb in [map, "batch submit --array 1 --in . --data model -- echo", "flow run f.yaml"] {
        let shown = desk.run(&format!("rc-node {verb} >&2; rc-node show last -o json"));
        let task: serde_json::Value = shown.parse().expect("JSON");
        assert!(task["payload"]["in"][0]["bytes"].as_u64().is_some_and(|bytes| bytes < 100_000), "{verb}: {task:#}");
    }
    assert_eq!(desk.run(&format!("rc-node {map}")), "");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs much CPU time"]
    fn the_later_parts_of_a_large_batch_keep_their_directory() {
        let desk = NodeWithWorkDir::new();
        desk.run("mkdir a b; echo 1 > a/x; echo 2 > b/x; rc-node policy pause");
        desk.run("(yes a | head -n 10000; echo b) | rc-node batch submit --each-line --in {} -- ls || test $? = 7");
        let root = desk.run("rc-node blob put b");
        let list: serde_json::Value = desk.run("rc-node blob ls -o json").parse().expect("JSON");
        let kept = list["blobs"].as_array().expect("a list").iter().find(|blob| blob["blob"] == root);
        assert!(kept.is_some_and(|blob| blob["tasks"] == 1), "{root}: {list:#}");
    }
}
