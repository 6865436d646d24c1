//! The help of every command, and the completions for shells.

use crate::cli::{command, finish};
use insta::assert_snapshot;

#[tokio::test]
async fn the_help_lists_the_verbs_and_each_has_an_example() {
    let dir = tempfile::tempdir().expect("a directory");
    let overview = finish(command(dir.path(), &["--help"])).await;
    assert_snapshot!("every_command", overview.titled_with_command(&["--help"]));

    let list = overview.out.lines().skip_while(|line| *line != "Start here:").take_while(|line| *line != "Options:");
    let verbs = list.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let verbs = Vec::from_iter(verbs.filter(|verb| !verb.is_empty()));
    assert!(verbs.len() > 50, "{verbs:?}");
    for verb in verbs {
        let help = finish(command(dir.path(), &[verb, "--help"])).await.out;
        assert!(help.split("Usage:").next().is_some_and(|head| head.contains("Examples:")), "{help}");
    }
}

#[tokio::test]
async fn an_unknown_word_gets_the_short_help_and_no_tip() {
    let dir = tempfile::tempdir().expect("a directory");
    let help = finish(command(dir.path(), &["submit", "-h"])).await.out;
    let said = finish(command(dir.path(), &["submit", "--account", "lab", "--", "true"])).await;

    assert_eq!((said.code, said.err), (2, format!("{help}\nerror: `submit` has no option --account\n")));
}

#[tokio::test]
async fn completions_name_the_program() {
    let dir = tempfile::tempdir().expect("a directory");
    let said = finish(command(dir.path(), &["completions", "zsh"])).await;
    assert_snapshot!(said.lines_with("^#compdef"), @"
    exit code 0
    --- stdout
    #compdef rc-node
    ");
}

#[tokio::test]
async fn a_near_miss_leads_to_the_right_verb() {
    let dir = tempfile::tempdir().expect("a directory");
    for (typed, meant) in [
        ("run python3 x.py", Some("exec python3 x.py")),
        ("run --with python -- python3 -V", Some("exec --with python -- python3 -V")),
        ("service ls", Some("serve ls")),
        ("--config service service restart web", Some("--config service serve restart web")),
        ("serve install", Some("service install")),
        ("sched add", Some("schedule add")),
        ("schedule simulate", Some("sched simulate")),
        // The other verb would refuse these, too.
        ("service uninstal", None),
        ("run --alow command", None),
    ] {
        let said = finish(command(dir.path(), &Vec::from_iter(typed.split(' ')))).await;
        let hint = said.err.lines().find_map(|line| line.strip_prefix("  try: rc-node "));
        assert_eq!((said.code, hint), (2, meant), "{typed}: {said:?}");
    }
}
