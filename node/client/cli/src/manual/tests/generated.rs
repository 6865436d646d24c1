//! Generates the index of the manual and the page of all commands, and checks that the files are current.

use super::{read, root};
use crate::manual::verbs_by_purpose;
use clap::{Arg, Command};
use rc_node_manual::{INDEX, sections};
use std::collections::BTreeMap;
use std::fmt::Write;

fn index() -> String {
    let mut page =
        "# Manual\n\n`rc-node help` followed by the name of a file without `.md` prints that page: `rc-node help files`. \
                    A\nnode serves all of them to browsers at `/docs`.\n"
            .to_owned();
    for (section, pages) in sections() {
        page += &format!("\n## {section}\n\n");
        for listed in pages {
            let summary = if listed.summary.is_empty() { String::new() } else { format!(": {}", listed.summary) };
            writeln!(page, "- [{}]({}.md){summary}", listed.title(), listed.topic).unwrap();
        }
    }
    page + "\nFor contributors: [the protocol](../../scheduler/PROTOCOL.md) and [CONTRIBUTING.md](../../CONTRIBUTING.md).\n"
}

/// Help as the text of a table's cell.
fn cell(help: &str) -> String {
    let escaped = |(at, part): (usize, &str)| {
        if at % 2 == 0 { part.replace('*', "\\*").replace('<', "\\<") } else { part.into() }
    };
    help.replace('\n', " ").split('`').enumerate().map(escaped).collect::<Vec<_>>().join("`").replace('|', "\\|")
}

fn row(arg: &Arg) -> String {
    let names =
        arg.get_long().and(arg.get_short()).map(|short| format!("-{short}")).into_iter().chain([arg.to_string()]);
    let names = names.chain(arg.get_visible_aliases().into_iter().flatten().map(|alias| format!("--{alias}")));
    let names: Vec<_> = names.map(|name| format!("`{name}`")).collect();
    let mut help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    if arg.get_action().takes_values() {
        let values: Vec<_> = arg.get_possible_values().iter().map(|value| format!("`{}`", value.get_name())).collect();
        help.extend((!values.is_empty()).then(|| format!(": {}", values.join(", "))));
        help.extend(arg.get_default_values().iter().map(|value| format!(" [default: {}]", value.display())));
    }
    format!("| {} | {} |\n", cell(&names.join(", ")), cell(&help))
}

/// Appends a command and its subcommands. `seen` has the link to each table of options that several commands share.
fn describe(page: &mut String, name: &str, command: &Command, seen: &mut BTreeMap<String, String>) {
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    let usage = command.clone().render_usage().to_string().replace("Usage: ", "").replace("\n       ", "\n");
    write!(page, "\n### {name}\n\n{}.\n\n```text\n{usage}\n```\n", cell(about.trim_end_matches('.'))).unwrap();
    page.extend(command.get_visible_aliases().map(|alias| format!("\nAlso called `{alias}`.\n")));
    let mut tables: Vec<(&str, String)> = Vec::new();
    for arg in
        command.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_global_set() && arg.get_id() != "help")
    {
        let heading = arg.get_help_heading().unwrap_or("Arguments and options");
        match tables.iter_mut().find(|(known, _)| *known == heading) {
            Some((_, rows)) => *rows += &row(arg),
            None => tables.push((heading, row(arg))),
        }
    }
    for (heading, rows) in tables {
        match seen.get(&rows).filter(|_| rows.lines().count() > 4) {
            Some(link) => writeln!(page, "\n{heading}: as for {link}.").unwrap(),
            None => write!(page, "\n| {heading} | |\n|---|---|\n{rows}").unwrap(),
        }
        seen.entry(rows).or_insert_with(|| format!("[{name}](#{})", name.replace(' ', "-")));
    }
    page.extend(command.get_after_help().map(|notes| format!("\n```text\n{}\n```\n", notes.to_string().trim_end())));
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        describe(page, &format!("{name} {}", subcommand.get_name()), subcommand, seen);
    }
}

fn commands() -> String {
    let mut grammar = crate::grammar().disable_help_subcommand(true);
    grammar.build();
    let mut page = "# Commands and options\n\nThis page is generated from the program. `--help` shows the same for \
                    one command.\n\n| purpose | commands |\n|---|---|\n"
        .to_owned();
    for (purpose, verbs) in verbs_by_purpose(&grammar) {
        let links: Vec<_> = verbs.iter().map(|verb| format!("[{0}](#{0})", verb.get_name())).collect();
        writeln!(page, "| {purpose} | {} |", links.join(", ")).unwrap();
    }
    page += "\n| Options of every command | |\n|---|---|\n";
    page.extend(grammar.get_arguments().filter(|arg| arg.is_global_set()).map(row));
    let mut seen = BTreeMap::new();
    for (purpose, verbs) in verbs_by_purpose(&grammar) {
        writeln!(page, "\n## {purpose}").unwrap();
        verbs.iter().for_each(|verb| describe(&mut page, verb.get_name(), verb, &mut seen));
    }
    page
}

#[test]
fn the_generated_pages_are_current() {
    for (topic, text) in [(INDEX.topic, index()), ("commands", commands())] {
        let path = root().join(format!("node/docs/{topic}.md"));
        if std::env::var_os("UPDATE_MANUAL").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert!(
            read(&path) == text,
            "`UPDATE_MANUAL=1 cargo test --workspace --lib generated_pages` writes {topic}.md anew"
        );
    }
}
