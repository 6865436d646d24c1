//! GNU parallel is the oracle of the command line of `map`: each command gives the same output and files, or `map`
//! refuses it, or says what differs.

use super::tree::Tree;
use crate::trio::Trio;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use rc_rig::device::{CliOutput, finish};
use std::fs;
use std::path::Path;
use std::process::Command;

const FILES: [&str; 3] = ["Read me.TXT", "d/b.tar.gz", "d/e/c"];

/// Commands that must give the same.
const SAME: [&str; 28] = [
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
    "ln -s {/} {}.link",
];

/// Commands that may differ, with words of what `map` has to say then.
const TOLD: [(&str, &str); 13] = [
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
    ("cp {} ~/", "do not come back"),
    ("cp {} .hidden-{#}; cp {} .also$(echo 1)", "not fetched: .also1"),
];

/// Words for commands that get groups.
const WORDS: [&str; 22] = [
    "{}",
    "{.}",
    "{/}",
    "{//}",
    "{/.}",
    "{#}",
    "{1}",
    "{2}",
    "{2.}",
    "{3//}",
    "{-1}",
    "{-2/}",
    "{-3/.}",
    "a{}b",
    "{/}={.}",
    "{#}-{/.}",
    "{1/}+{}",
    "x{3}",
    "'p'{}\"q\"",
    "-i={}",
    "$(echo){/}",
    "plain",
];
/// Steps with files, for commands that get groups.
const STEPS: [&str; 8] = [
    "true",
    "cat {} > {#}.all",
    "gzip -n {}",
    "cp {} dest",
    "wc -l {} >> list",
    "sed -i s/^/x/ {}",
    "mv {1} {1.}.first",
    "! grep -q tar {}",
];

/// Commands for groups that GNU parallel garbles, with what `map` prints for the first two files, and what it says.
const REPAIRED: [(&str, &str, &str); 7] = [
    ("for f in {/}; do echo \"$f\"; done", "Read me.TXT\nb.tar.gz\n", "only {/} is repeated"),
    ("for f in \"{/}\"; do echo \"$f\"; done", "Read me.TXT\nb.tar.gz\n", "only \"{/}\" is repeated"),
    ("cat {}|wc -l", "4\n", "would repeat all of {}|wc"),
    ("echo $(cat {}|wc -l) `echo {/.}`", "4 Read me b.tar\n", "only {/.} is repeated"),
    ("printf '[%s]' \"got {/.}\"", "[got Read me b.tar]", "only {/.} is repeated"),
    ("cat {} > {.}.x", "", "< and > take one file"),
    ("echo {3}", "", "-N 3"),
];

fn require_parallel() {
    rc_rig::needs!(Found("GNU parallel", rc_rig::succeeds("parallel --version | grep ^GNU")));
}

/// Runs a command line, followed by these files, in a new directory.
fn run(mut command: Command, files: &[&str], home: &Path) -> (CliOutput, Tree) {
    let here = tempfile::tempdir().expect("a temporary directory");
    let plant = "mkdir -p d/e dest; echo one > list; printf '#!/bin/sh\\nwc -c \"$1\"' > tool.sh; chmod +x tool.sh";
    assert!(Command::new("sh").args(["-c", plant]).current_dir(here.path()).status().expect("a shell").success());
    files.iter().for_each(|name| fs::write(here.path().join(name), format!("one\n{name}\n")).expect("room"));
    command.args(files).current_dir(here.path()).env("QUALITY", "7").env("HOME", home);
    (finish(command, b""), Tree::of(here.path()))
}

fn parallel(args: &[&str]) -> Command {
    let mut parallel = Command::new("parallel");
    parallel.env("PARALLEL_SHELL", "bash").args(["--will-cite", "-j1"]).args(args).arg(":::");
    parallel
}

fn runner(cases: u32) -> TestRunner {
    TestRunner::new(Config {
        cases: super::number("RC_DIFFERENTIAL_CASES", cases),
        rng_seed: RngSeed::Fixed(super::number("RC_DIFFERENTIAL_SEED", 1).into()),
        max_shrink_iters: 30,
        failure_persistence: None,
        ..Config::default()
    })
}

/// Compares both programs on generated arguments and standard input.
fn compare(count: u32, cases: impl Strategy<Value = (Vec<String>, String)>) {
    require_parallel();
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut node = crate::trio::device(&home, "attic", &["--allow", "command"]);
    node.start();

    let ran = runner(count).run(&cases, |(args, input)| {
        let mut parallel = Command::new("parallel");
        parallel.env("PARALLEL_SHELL", "bash").arg("--will-cite");
        let [(expected, expected_tree), (said, tree)] = [parallel, node.command(&["map"])].map(|mut command| {
            let here = tempfile::tempdir().expect("a temporary directory");
            fs::write(here.path().join("list"), "one\n\n two \n").expect("room");
            command.arg("-k").args(&args).current_dir(here.path()).env("HOME", home.path());
            (finish(command, input.as_bytes()), Tree::of(here.path()))
        });
        prop_assert_eq!((said.code, &said.out), (expected.code, &expected.out), "{}", said.err);
        prop_assert!(expected_tree.differences(&tree).is_empty(), "{}\n{:#?}\n{:#?}", said.err, expected_tree, tree);
        Ok(())
    });
    ran.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
#[ignore = "needs GNU parallel"]
fn values_are_those_of_gnu_parallel() {
    let values =
        vec!["7", "-3", "0.5", "", "a b", "it's $x;*", "https://a.test/b.c?d=e&f", "/no/where", "ü\n", ".", "list"];
    let list = (select(vec![":::", ":::+", "::::"]), proptest::collection::vec(select(values), 1..4));
    let words = vec!["{}", "{.}", "{/}", "{#}", "{1}", "x{-1}y", "{1/.}={-1}", "{1//}"];
    let steps = vec![
        "",
        " > {#}.txt",
        "; test {1} != 7",
        "; cat ./{-1} 2>/dev/null",
        "; case {1} in 7|-3) echo $(({1} * 2));; esac",
    ];
    let cases =
        (proptest::collection::vec(list, 1..3), proptest::collection::vec(select(words), 0..3), select(steps), 1..3);

    compare(
        8,
        cases.prop_map(|(lists, words, step, size)| {
            let mut args =
                vec![format!("-N{size}"), "--".to_owned(), format!("printf '[%s]' {} {step}", words.join(" "))];
            for (at, (separator, values)) in lists.into_iter().enumerate() {
                args.push(if at == 0 { separator.trim_end_matches('+') } else { separator }.to_owned());
                args.extend(if separator == "::::" { vec!["list"] } else { values }.into_iter().map(str::to_owned));
            }
            (args, String::new())
        }),
    );
}

#[test]
#[ignore = "needs GNU parallel"]
fn blocks_are_those_of_gnu_parallel() {
    let marks = vec!["", "--recstart >", "--recstart > --recend \\n", "--recend \\n\\n", "--recend b\\0"];
    let pieces = vec!["a", "b\0", "\n", "\r\n", "\n>", ">", "a long record"];
    let cases = (4..60, select(marks), select(vec!["", "", "-N3"]), proptest::collection::vec(select(pieces), 1..40));

    compare(
        8,
        cases.prop_map(|(block, marks, records, pieces)| {
            let flags = format!("--pipe --block {block} {marks} {records}");
            let args = flags.split_whitespace().chain(["echo [{#}]; tee {#}.part"]);
            (args.map(str::to_owned).collect(), pieces.concat())
        }),
    );
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs GNU parallel"]
    fn groups_are_those_of_gnu_parallel() {
        require_parallel();
        let (trio, home) = (Trio::start(&["--allow", "command"]), tempfile::tempdir().expect("a temporary directory"));
        let map = |args: &[&str]| trio.nodes[0].command(&[&["map", "--delete", "--keep-order", "-j1"], args].concat());
        let all = [&FILES[..], &["it's $x;.y", "d/e/z.tar"]].concat();
        let words = proptest::collection::vec(select(&WORDS[..]), 0..4);
        let cases = (0..=4_usize, 1..=all.len(), words, select(&STEPS[..]));
        let ran = runner(30).run(&cases, |(size, count, mut words, step)| {
            // `map` refuses a position that no group has.
            words.retain(|word| {
                word.chars().filter_map(|c| c.to_digit(10)).all(|position| position as usize <= size.max(1))
            });
            let line = format!("{} && printf '[%s]' {}", if size == 0 { "true" } else { step }, words.join(" "));
            let args = ["-N", &size.to_string(), &line];
            let (expected, expected_tree) = run(parallel(&args), &all[..count], home.path());
            let (said, tree) = run(map(&args), &all[..count], home.path());
            prop_assert_eq!((said.code, &said.out), (expected.code, &expected.out), "{:?}: {}", args, said.err);
            prop_assert!(
                expected_tree.differences(&tree).is_empty(),
                "{:?}: {}\n{:#?}\n{:#?}",
                args,
                said.err,
                expected_tree,
                tree
            );
            Ok(())
        });
        ran.unwrap_or_else(|error| panic!("{error}"));
        for (line, printed, told) in REPAIRED {
            let (said, _) = run(map(&["-N2", line]), &FILES[..2], home.path());
            assert!(said.out == printed && said.err.contains(told), "{line}: {said:?}");
        }
    }

    #[test]
    #[ignore = "needs GNU parallel"]
    fn map_does_what_gnu_parallel_does_or_says_so() {
        require_parallel();
        let (trio, home) = (Trio::start(&["--allow", "command"]), tempfile::tempdir().expect("a temporary directory"));
        let run = |command| run(command, &FILES, home.path());
        for (line, told) in SAME.map(|line| (line, None)).into_iter().chain(TOLD.map(|(line, told)| (line, Some(told))))
        {
            let (expected, expected_tree) = run(parallel(&[line]));
            let (said, tree) = run(trio.nodes[0].command(&["map", "--delete", "--keep-order", "-j1", line]));
            let differences = expected_tree.differences(&tree);
            let is_same = (said.code, &said.out) == (expected.code, &expected.out) && differences.is_empty();
            assert!(
                told.map_or(is_same, |told| said.err.contains(told)),
                "{line}: {differences:?}\n{said:?}\n{expected:?}"
            );
        }
    }
}
