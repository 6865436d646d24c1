//! `map` over values and over the blocks of `--pipe`: resuming, detaching and crashes. `differential` compares both with
//! GNU parallel.

use crate::map::shell;
use crate::trio::device;
use rc_rig::device::finish;
use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;

#[test]
fn values_and_blocks_are_resumed_and_detached() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let here = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    for (line, printed, told) in [
        ("seq 2 | rc-node map -k 'echo $(({} * 2)) | tee {}'", "2\n4\n", "1 is no file here"),
        ("seq 3 | rc-node map --resume 'echo $(({} * 2)) | tee {}'", "6\n", "2 done before"),
        ("seq 3 4 | rc-node map cat", "6\n", "4 failed: no such file"),
        ("printf '0\\n1\\n2\\n' | rc-node map -k 'cat {} || echo new'", "new\n2\n4\n", "0 is no file here"),
        ("rc-node map echo x", "", "write ::: before"),
        ("rc-node map echo got ::: x; rc-node map --resume echo got ::: x x", "got x\ngot x\n", "1 done before"),
        ("rc-node map -k --env 'B={2}' 'cat {1}; echo $B' ::: $PWD/1 ::: a b", "2\na\n2\nb\n", "2 values done"),
        (r#"rc-node map "awk 'BEGIN { print {1} * {2} }'" ::: 2 ::: -3"#, "-6\n", ""),
        ("rc-node map false ::: a ::: b", "", "1 failed: a b"),
        ("rc-node map -d --name v 'echo {} > {1}{2}' ::: a ::: b >&2; rc-node attach v; cat ab", "a b\n", "1 value"),
        ("seq 4 | rc-node map -d --name p -k --pipe -N2 tac >&2; rc-node attach p", "2\n1\n4\n3\n", "2 blocks"),
        ("seq 3 > in; rc-node map --resume --pipe -N2 tac in", "3\n", "1 done before"),
        ("head -c 9000000 /dev/zero | rc-node map --pipe --block 10M cat | wc -c", "9000000\n", "1 block done"),
        ("rc-node map --pipe wc < /dev/null", "", "0 blocks"),
    ] {
        let said = finish(shell(&node, here.path(), line), b"");
        assert!(said.out == printed && said.err.contains(told), "{line}: {said:?}");
    }
}

#[test]
fn no_block_is_lost_or_doubled_when_the_node_is_killed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let line = "seq 200000 | rc-node map --pipe --block 200k -k -j2 'sleep 0.1; cat'";
    let mut map = shell(&node, dir.path(), line).stdout(Stdio::piped()).spawn().expect("a shell");
    let mut output = BufReader::new(map.stdout.take().expect("a pipe"));

    let mut printed = String::new();
    output.read_line(&mut printed).expect("text");
    node.kill();
    node.start();
    output.read_to_string(&mut printed).expect("text");

    assert!(map.wait().expect("a child").success());
    assert!(printed.lines().eq((1..=200_000).map(|number| number.to_string())));
}

#[test]
fn lists_and_variables_are_read_as_people_write_them() {
    let trio = crate::trio::Trio::shared();
    let place = rc_rig::shell::Workplace::new(&trio.nodes[0]);
    for end in ["\\n", "\\r\\n", "\\r"] {
        let line = format!("printf 'a{end}b{end}' >list; rc-node map -k echo :::: list; rc-node map -k echo <list");
        assert_eq!(place.ok(&line), "a\nb\na\nb\n");
    }
    assert!(place.run("rc-node map echo ::: a -k b").err.contains("-k counts as an option"));
    assert_eq!(place.ok("rc-node map -k -- 'echo x{}' ::: a -k"), "xa\nx-k\n");

    let uses =
        ["FULL", "EMPTY", "NONE"].map(|name| ["-", ":-", "+", ":+"].map(|it| format!("${{{name}{it}x}}")).join(","));
    std::fs::write(place.here.join("env"), format!("FULL=1\nEMPTY=\nALL={}${{EMPTY?}}\n", uses.join(","))).unwrap();
    assert_eq!(place.ok("rc-node exec --env-file env -- printenv ALL"), place.ok(". ./env; echo $ALL"));
}
