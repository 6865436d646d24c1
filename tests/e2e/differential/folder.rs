//! The oracle of `--here` is the same line in a local copy. The programs compute the names of their files, and several
//! run in one folder, so that a device uses its copy again. No difference is allowed, and `undo` takes all back.

use super::number;
use super::tree::Tree;
use crate::trio::device;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use rc_rig::sandbox_level::at_level;
use rc_rig::shell::Workplace;

/// Each command works in one of the parts, and learns from its input which.
const PLANT: &str = r#"
printf '%s\n' a .env 'b c' d d/x d/e d/e/y new d/new built link "$(printf '\351')" > .names; echo built > .gitignore
for part in 1 2; do
    echo part$part > $part.in; mkdir -p part$part/d/e; ln -s a part$part/link
    for name in a .env 'b c' d/x d/e/y built; do echo "$part $name" > "part$part/$name"; done
done"#;
const NAMES: usize = 12;
const BEGINNING: &str = r#"cd "$(cat $1)"; exec 2>/dev/null; name() { sed -n "$1p" ../.names; }
find . -type f -printf '%p %m ' -exec cksum {} ';' -o -printf '%p %y %m %l\n' | sort > ../$1.seen
"#;
const STEPS: [&str; 16] = [
    r#"echo "$b" > "$a""#,
    r#"echo "$b" >> "$a""#,
    r#"cp -R "$a" ../t$1 && rm -rf "$b" && mv ../t$1 "$b""#,
    r#"mv "$a" "$b""#,
    r#"mv "$a" t && mv "$b" "$a"; mv t "$b""#,
    r#"rm -rf "$a""#,
    r#"rm -rf "$a"; echo file > "$a""#,
    r#"rm -rf "$a"; mkdir -p "$a" && echo inner > "$a/x""#,
    r#"mkdir -p "$a""#,
    r#"sed -i s/^/x/ "$a""#,
    r#"chmod 750 "$a""#,
    r#"touch -d @1000000000 "$a""#,
    // Neither the length nor the date shows this change.
    r#"test -f "$a" && touch -d @1000000000 "$a" && printf '#' 1<> "$a" && touch -d @1000000000 "$a""#,
    r#"rm -rf "$a"; ln -s built "$a""#,
    r#"cat "$a""#,
    r#"test -e "$a" || exit 3"#,
];
/// A line for the cluster, and the same for the shell.
const LINES: [(&str, &str); 3] = [
    ("rc-node exec --here -- sh .job 1.in || echo $?", "sh .job 1.in || echo $?"),
    ("rc-node map --here -k 'sh .job {} || echo $?' *.in", "for f in *.in; do sh .job $f || echo $?; done"),
    (
        "rc-node batch submit --here --array 1-2 --wait -- sh -c 'sh .job {}.in; true' >&2",
        "for f in *.in; do sh .job $f >&2 || true; done",
    ),
];

fn programs() -> impl Strategy<Value = String> {
    let step = (1..=NAMES, 1..=NAMES, select(&STEPS[..]))
        .prop_map(|(a, b, step)| format!("a=$(name {a}) b=$(name {b}); {step}\n"));
    vec(step, 1..8).prop_map(|steps| steps.concat())
}

fn compare_at(level: u8) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    if level < 2 {
        rc_rig::needs!(Python);
        node.prefix = at_level(level);
    }
    node.start();
    assert!(node.sandbox_level() <= level);

    let cases = number("RC_DIFFERENTIAL_CASES", 3);
    let rng_seed = RngSeed::Fixed(u64::from(number("RC_DIFFERENTIAL_SEED", 1)) * 3 + u64::from(level));
    let config = Config { cases, rng_seed, max_shrink_iters: 30, failure_persistence: None, ..Config::default() };
    let ran = TestRunner::new(config).run(&vec((select(&LINES[..]), programs()), 3), |rounds| {
        let places = [(); 2].map(|()| Workplace::new(&node));
        let [local, cluster] = &places;
        places.iter().for_each(|place| drop(place.ok(PLANT)));

        let before = Tree::of(&cluster.here);
        let story = format!("{rounds:#?}");

        for ((line, local_line), program) in rounds {
            for place in &places {
                std::fs::write(place.here.join(".job"), format!("{BEGINNING}{program}")).expect("room");
            }
            let (expected, said) = (local.ok(local_line), cluster.run(line));
            let differing = Tree::of(&local.here).differences(&Tree::of(&cluster.here));
            prop_assert!(
                said.code == 0 && said.out == expected && differing.is_empty(),
                "{differing:?}\n{line}\n{program}{said:?}"
            );
        }

        cluster.ok("rm .job");
        let said = super::undo_all(&node, &cluster.here);
        let differing = before.differences(&Tree::of(&cluster.here));
        prop_assert!(differing.is_empty(), "after undo: {differing:?}\n{story}\n{said}");
        Ok(())
    });
    ran.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
#[ignore = "needs Python"]
fn here_does_what_a_local_copy_does_at_level_0() {
    compare_at(0);
}

#[test]
#[ignore = "needs Python"]
fn here_does_what_a_local_copy_does_at_level_1() {
    compare_at(1);
}

#[test]
#[ignore = "needs Python"]
fn here_does_what_a_local_copy_does_at_level_2() {
    compare_at(2);
}
