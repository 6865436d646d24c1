//! The files that a walk leaves out, and the directories that it questions.

use crate::generated::{SeededDice, fill, seeds};
use crate::{TestPlace, described, sh};
use rc_node_tree::{LocalTree, TreeError, WalkOptions};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const PARTS: [&str; 24] = [
    "a",
    "b",
    "ab",
    "*.o",
    "*",
    "a*",
    "?",
    "[ab]",
    "[!a]",
    "**",
    "a b",
    "a\\ b",
    ".*",
    "{a,b}",
    "[[:digit:]]",
    "é",
    "a.",
    "\\#a",
    "\\!a",
    "#a",
    "\\[a]",
    "*.[oc]",
    "A",
    "a-",
];

fn patterns(dice: &mut SeededDice) -> String {
    let (end, mut text) = (dice.pick(&["\n", "\r\n"]), dice.pick(&["", "", "\u{feff}"]).to_owned());
    for _ in 0..=dice.below(4) {
        let parts: Vec<_> = (0..dice.pick(&[1, 1, 1, 2, 2, 3])).map(|_| dice.pick(&PARTS)).collect();
        let (before, after) = (dice.pick(&["", "", "", "!", "!", "/", "!/"]), dice.pick(&["", "", "", "/", " "]));
        text += &format!("{before}{}{after}{end}", parts.join("/"));
    }
    text
}

/// The files and links that go along.
fn sent(dir: &Path, options: &WalkOptions) -> BTreeSet<PathBuf> {
    let tree = LocalTree::walk(dir, options).expect("a readable directory");
    let is_file = |path: &PathBuf| !dir.join(path).symlink_metadata().expect("an entry").is_dir();
    described(dir).into_keys().filter(|path| is_file(path) && tree.contains(path)).collect()
}

fn listed_by_git(dir: &Path) -> BTreeSet<PathBuf> {
    let names = sh(dir, "git ls-files -z -co --exclude-standard");
    names.split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(|name| OsStr::from_bytes(name).into()).collect()
}

#[test]
#[ignore = "needs git"]
fn the_files_that_go_along_are_those_that_git_lists() {
    rc_rig::needs!(Program("git"));
    let (options, mut left_out) = (WalkOptions::default(), 0);
    for seed in seeds(40) {
        let (place, mut dice) = (TestPlace::new(), SeededDice::new(seed));
        let (dirs, mut all) = (fill(&place.top, &mut dice, 80, false), String::new());
        for dir in [place.top.clone(), dice.pick(&dirs), dice.pick(&dirs), dice.pick(&dirs)] {
            let text = patterns(&mut dice);
            all += &format!("{dir:?}: {text:?}\n");
            fs::write(dir.join(".gitignore"), text).expect("room");
        }
        let outside = sent(&place.top, &options);
        left_out += described(&place.top).len() - dirs.len() - outside.len();
        sh(&place.top, "git init -q --template= . && mkdir .git/info");
        assert_eq!(outside, listed_by_git(&place.top), "seed {seed}, outside of a repository: {all}");
        let text = patterns(&mut dice);
        fs::write(place.top.join(".git/info/exclude"), &text).expect("room");
        for dir in [place.top.clone(), dice.pick(&dirs), dice.pick(&dirs)] {
            // Git lists nothing in a directory that is left out itself.
            if let Some(listed) = Some(listed_by_git(&dir)).filter(|listed| !listed.is_empty()) {
                assert_eq!(sent(&dir, &options), listed, "seed {seed}, {dir:?}: {all}exclude: {text:?}");
            }
        }
    }
    assert!(left_out > 200, "the patterns left out only {left_out} files");
}

fn names(dir: &Path, options: &WalkOptions) -> String {
    let shown = sent(dir, options).into_iter().map(|path| path.display().to_string());
    shown.filter(|name| !name.ends_with("ignore")).collect::<Vec<_>>().join(" ")
}

#[test]
fn rcignore_wins_over_gitignore_but_never_sends_keys_or_backups() {
    let place = TestPlace::new();
    let mut options = WalkOptions::default();
    options.data_dir = Some(place.top.join("state"));
    let line = "mkdir -p .git/logs build sub/.git state .rc-node-backup
        touch .git/logs/x .env a.o big build/x build/y.o sub/.git/x sub/a.o state/key .rc-node-backup/x .rc-node-1-2-3.part
        printf '*.o\\nbuild\\nlogs\\n' > .gitignore";
    sh(&place.top, line);
    // The patterns of a repository do not apply in one below it.
    assert_eq!(names(&place.top, &options), ".env big sub/a.o");
    // A directory that is named goes along although it is ignored.
    assert_eq!(names(&place.top.join("build"), &options), "x y.o");
    sh(&place.top, "printf 'big\\n!/a.o\\n!/.git\\n!state\\n!.rc-node-*\\n' > .rcignore");
    assert_eq!(names(&place.top, &options), ".env .git/logs/x a.o sub/a.o");
    let error = LocalTree::walk(&place.top.join("state"), &options).expect_err("it has the keys");
    assert!(error.to_string().contains("the node's own data"), "{error}");
}

#[test]
fn patterns_above_a_directory_count_only_in_a_repository() {
    let place = TestPlace::new();
    sh(place.dir.path(), "echo '*.o' > .gitignore; touch top/a.o");
    assert_eq!(names(&place.top, &WalkOptions::default()), "a.o");
    sh(place.dir.path(), "mkdir .git");
    assert_eq!(names(&place.top, &WalkOptions::default()), "");
    assert!(place.walk().notices.concat().contains("names them all"));
}

#[test]
fn pipes_and_wrong_patterns_are_named_and_limits_are_errors() {
    let place = TestPlace::new();
    sh(&place.top, "mkfifo pipe; touch a b; printf '\\377\\n[z-a]\\nb\\n' > .gitignore");
    assert_eq!(names(&place.top, &WalkOptions::default()), "a");
    let notices = place.walk().notices;
    assert!(notices.len() == 3 && notices[0].contains("pipe does not go along"), "{notices:?}");
    assert!(notices[1].starts_with("line 1 of") && notices[2].starts_with("line 2 of"), "{notices:?}");
    let error = || LocalTree::walk(&place.top, &WalkOptions::default()).expect_err("it is refused").to_string();
    for text in [r"\377\376b", r"a\nb\000\r\000\n\000"] {
        sh(&place.top, &format!("printf '{text}' > .rcignore"));
        assert!(error().contains("is UTF-16"), "{}", error());
    }
    sh(&place.top, &format!("rm .rcignore; mkdir -p {}", "d/".repeat(61)));
    assert!(error().contains("60 levels"), "{}", error());
}

#[test]
fn a_home_directory_or_a_huge_one_needs_a_confirmation() {
    let place = TestPlace::new();
    sh(&place.top, "mkdir -p home/project; ln -s home link");
    let mut options = WalkOptions::default();
    options.home = Some(place.top.join("home"));
    let doubt = |name: &str, options: &WalkOptions| match LocalTree::walk(&place.top.join(name), options) {
        Err(TreeError::Unconfirmed(doubt)) => doubt,
        walked => walked.map(|_| String::new()).expect("a readable directory"),
    };
    let expected = ["is your home directory", "is your home directory", "contains your home directory", ""];
    assert_eq!(["link", "home/project/..", ".", "home/project"].map(|name| doubt(name, &options)), expected);
    // A file with a hole takes no space.
    File::create(place.top.join("home/project/film")).and_then(|file| file.set_len(5 << 30)).expect("room");
    assert!(doubt("home/project", &options).starts_with("has more than 4"));
    options.is_confirmed = true;
    assert_eq!(doubt("home", &options), "");
}

fn regular_files(tree: &LocalTree) -> String {
    let files = tree.entries().iter().filter(|entry| matches!(entry.kind, rc_node_tree::EntryKind::File(_)));
    files.map(|entry| format!("{}\n", String::from_utf8_lossy(&entry.path))).collect()
}

#[test]
#[ignore = "needs git"]
fn tracked_files_go_along_although_a_pattern_names_them() {
    rc_rig::needs!(Program("git"));
    let place = TestPlace::new();
    sh(
        &place.top,
        "git init -q; mkdir -p src/build/d; printf '*.log\nbuild\n' > .gitignore; cd src
         touch a.log b.log build/a build/d/a build/d/b; git add -f a.log build/d/a",
    );

    for dir in [place.top.clone(), place.top.join("src")] {
        let listed = sh(&dir, "git ls-files --cached --others --exclude-standard | LC_ALL=C sort");
        assert_eq!(regular_files(&LocalTree::walk(&dir, &WalkOptions::default()).unwrap()).as_bytes(), listed);
    }
}

#[test]
fn links_that_lead_out_are_followed_except_to_loops_keys_and_the_system() {
    let place = TestPlace::new();
    sh(
        &place.top,
        "mkdir -p project shared home/.ssh node; touch shared/a other home/.ssh/key node/key
         ln -s ../other ../project ../shared shared/; ln -s ../shared ../home ../home/.ssh ../node /bin/sh project/",
    );
    let mut options = WalkOptions::default();
    options.home = Some(place.top.join("home"));
    options.data_dir = Some(place.top.join("node"));
    let walk = |options: &WalkOptions| LocalTree::walk(&place.top.join("project"), options).unwrap();

    assert_eq!((regular_files(&walk(&options)).as_str(), walk(&options).notices.len()), ("", 4));
    options.follows_links = true;
    assert_eq!(
        (regular_files(&walk(&options)).as_str(), walk(&options).notices.len()),
        ("shared/a\nshared/other\n", 7)
    );
}

#[test]
fn rcignore_may_have_any_line_ends() {
    let place = TestPlace::new();
    for text in [r"a\nb", r"\357\273\277a\r\nb\r\n", r"#\351\ra\rb\r", r"a\r\r\nb", r"\377\376a\000\r\000b\000"] {
        sh(&place.top, &format!("touch a b c; printf '{text}' > .rcignore"));
        assert_eq!(["a", "b", "c"].map(|name| place.walk().contains(name.as_ref())), [false, false, true], "{text}");
    }
}
