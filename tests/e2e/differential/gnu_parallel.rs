//! GNU parallel is the oracle of the command line of `map`: each command gives the same output and files, or `map`
//! refuses it, or says what differs.

use super::tree::Tree;
use crate::device::finish;
use crate::trio::Trio;
use std::fs;
use std::process::Command;

const FILES: [&str; 3] = ["Read me.TXT", "d/b.tar.gz", "d/e/c"];

/// Commands that must give the same.
const SAME: [&str; 27] = [
    "echo",
    "echo {} {.} {/} {//} {/.} {#}",
    "echo {1} {1.} {1/} {1//} {1/.} {-1} {-1.}",
    "echo pre-{}-post",
    "echo -n {}' '; wc -l < {}",
    "echo -e 'a\\tb' {}",
    "cp {} {#}.copy",
    "cp {} {1.}.bak",
    "cp {}{,.orig}",
    "echo {/}.{1..3}",
    "mv {} dest",
    "mv {} \"$(echo {} | tr A-Z a-z).low\"",
    "rm {}",
    "gzip -n9",
    "gzip -nc {} > {.}.z && rm {}",
    "mkdir {.}.d; cd {.}.d; cp ../{/} .",
    "mkdir -p mirror/{//} && cp -p {} mirror/{}",
    "f={}; echo ${f##*/} ${f^^} ${f:1:3}",
    "if [[ {} == *.gz ]]; then echo packed {}; fi",
    "[ -e {.}.sum ] || cksum {} > {.}.sum",
    "(sleep 0.1; cat {}) &> {}.log",
    "cat {} |& tee {}.seen",
    "diff <(sort {}) list; true",
    "grep -Fxf list {}",
    "sed -i -e 1i{/.} list",
    "wc -l {} >> list",
    "./tool.sh {}",
];

/// Commands that may differ, with words of what `map` has to say then.
const TOLD: [(&str, &str); 14] = [
    ("echo {%}", "{%} is a replacement string"),
    ("echo {} {2}", "{2} is a replacement string"),
    ("echo '{2}' {}", "{2} stays as it is"),
    ("echo {= s/b/B/ =}", "is a replacement string"),
    ("echo $PARALLEL_SEQ {}", "$PARALLEL_SEQ"),
    ("echo $QUALITY {}", "--env QUALITY"),
    ("echo 'a\\tb' {}", "backslash"),
    ("cat {} *.sh", "patterns"),
    ("ls {//}", "sees only files that it names"),
    ("ls | wc -l; : {}", "sees only files that it names"),
    ("cp -r d {.}.d", "in the directory d,"),
    ("ln -s {/} {}.link", "is a symbolic link"),
    ("cp {} ~/", "do not come back"),
    ("cp {} .hidden-{#}; cp {} .also$(echo 1)", "not fetched: .also1"),
];

#[test]
fn map_does_what_gnu_parallel_does_or_says_so() {
    if !Command::new("parallel").arg("--version").output().is_ok_and(|said| said.stdout.starts_with(b"GNU")) {
        assert!(std::env::var_os("CI").is_none(), "GNU parallel is not installed");
        return eprintln!("SKIPPED: this needs GNU parallel");
    }
    let trio = Trio::start(&["--allow", "command"]);
    let home = tempfile::tempdir().expect("a temporary directory");
    let run = |mut command: Command| {
        let here = tempfile::tempdir().expect("a temporary directory");
        let plant = "mkdir -p d/e dest; echo one > list; printf '#!/bin/sh\\nwc -c \"$1\"' > tool.sh; chmod +x tool.sh";
        assert!(Command::new("sh").args(["-c", plant]).current_dir(here.path()).status().expect("a shell").success());
        FILES.iter().for_each(|name| fs::write(here.path().join(name), format!("one\n{name}\n")).expect("room"));
        command.args(FILES).current_dir(here.path()).env("QUALITY", "7").env("HOME", home.path());
        (finish(command, b""), Tree::of(here.path()))
    };
    for (line, told) in SAME.map(|line| (line, None)).into_iter().chain(TOLD.map(|(line, told)| (line, Some(told)))) {
        let mut parallel = Command::new("parallel");
        parallel.env("PARALLEL_SHELL", "bash").args(["--will-cite", "-j1", line, ":::"]);
        let (expected, expected_tree) = run(parallel);
        let (said, tree) = run(trio.nodes[0].command(&["map", "--delete", "--keep-order", "-j1", line]));
        let differences = expected_tree.differences(&tree);
        let is_same = (said.code, &said.out) == (expected.code, &expected.out) && differences.is_empty();
        assert!(
            told.map_or(is_same, |told| said.err.contains(told)),
            "{line}: {differences:?}\n{said:?}\n{expected:?}"
        );
    }
}
