//! The help of every command, and the completions for shells.

use crate::cli::{command, finish};
use insta::assert_snapshot;

/// The names in the lists of commands of a help text.
fn subcommands(help: &str) -> Vec<String> {
    let list = help.lines().skip_while(|line| !["Commands:", "Everyday commands:"].contains(line));
    let list = list.take_while(|line| !["Arguments:", "Options:"].contains(line));
    let names = list.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !["", "help"].contains(name)).map(str::to_owned).collect()
}

#[tokio::test]
async fn every_command_has_a_help_and_every_verb_an_example() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut text, mut open) = (String::new(), vec![Vec::<String>::new()]);
    while let Some(path) = open.pop() {
        let args: Vec<_> = path.iter().map(String::as_str).chain(["--help"]).collect();
        let said = finish(command(dir.path(), &args)).await;
        assert!(path.len() != 1 || said.out.contains("Example"), "{path:?} has no example");
        text += &said.titled_with_command(&args);
        open.extend(subcommands(&said.out).into_iter().rev().map(|name| [&path[..], &[name]].concat()));
    }
    assert_snapshot!("every_command", text);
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
