//! Generates the index of the manual and the page of all commands, and checks that the files are current.

use super::{read, root};
use crate::manual::verbs_by_purpose;
use clap::{Arg, Command};
use rc_node_manual::{CheckoutManual, INDEX, ManualText, sections};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

fn index() -> String {
    let mut page =
        "# Manual\n\nThe manual is built into the program. Every node also serves it to browsers at `/docs`.\n\n```sh\n\
         rc-node help files                    # print a page\nrc-node help files#paths              # print a section\n\
         rc-node help --search stolen phone    # search all pages\n```\n"
            .to_owned();
    for (section, pages) in sections() {
        page += &format!("\n## {section}\n\n");
        for listed in pages {
            let summary = if listed.summary.is_empty() { String::new() } else { format!(": {}", listed.summary) };
            writeln!(page, "- [{}]({}){summary}", CheckoutManual.title(listed), listed.path()).unwrap();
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
    let names = names.chain(arg.get_all_aliases().into_iter().flatten().map(|alias| format!("--{alias}")));
    let names: Vec<_> = names.map(|name| format!("`{name}`")).collect();
    let mut help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    if arg.get_action().takes_values() {
        let values: Vec<_> = arg.get_possible_values().iter().map(|value| format!("`{}`", value.get_name())).collect();
        help.extend((!values.is_empty()).then(|| format!(": {}", values.join(", "))));
        help.extend(arg.get_default_values().iter().map(|value| format!(" [default: {}]", value.display())));
    }
    format!("| {} | {} |\n", cell(&names.join(", ")), cell(&help))
}

/// An argument of a command, as a row in the table of its heading.
#[derive(Clone)]
struct OptionRow {
    heading: String,
    /// The name by which other commands refer to it; a positional argument has none.
    flag: Option<String>,
    text: String,
}

/// The rows that are printed in one place, and the link to that place.
struct PrintedRows {
    link: String,
    rows: Vec<OptionRow>,
    /// Fewer rows than this are repeated: a single flag is easier to read than to look up.
    shared_min: usize,
}

fn rows_of(command: &Command) -> Vec<OptionRow> {
    let is_listed = |arg: &&Arg| !arg.is_hide_set() && !arg.is_global_set() && arg.get_id() != "help";
    let option = |arg: &Arg| OptionRow {
        heading: arg.get_help_heading().unwrap_or("Arguments and options").to_owned(),
        flag: arg.get_long().map(|long| format!("--{long}")),
        text: row(arg),
    };
    command.get_arguments().filter(is_listed).map(option).collect()
}

/// The rows by heading, in the order in which they come.
fn tables(rows: &[OptionRow]) -> Vec<(&str, Vec<&OptionRow>)> {
    let mut tables: Vec<(&str, Vec<&OptionRow>)> = Vec::new();
    for row in rows {
        match tables.iter_mut().find(|(heading, _)| *heading == row.heading) {
            Some((_, rows)) => rows.push(row),
            None => tables.push((&row.heading, vec![row])),
        }
    }
    tables
}

fn write_tables(page: &mut String, rows: &[OptionRow]) {
    for (heading, rows) in tables(rows) {
        write!(page, "\n| {heading} | |\n|---|---|\n").unwrap();
        page.extend(rows.iter().map(|row| row.text.as_str()));
    }
}

/// Removes the options that `earlier` has printed from `rows`, and returns a line that refers to them.
fn take_shared(rows: &mut Vec<OptionRow>, earlier: &PrintedRows) -> Option<String> {
    let has = |rows: &[OptionRow], row: &OptionRow| row.flag.is_some() && rows.iter().any(|own| own.text == row.text);
    if earlier.rows.iter().filter(|row| has(rows, row)).count() < earlier.shared_min {
        return None;
    }

    let mut names = Vec::new();
    for (heading, table) in tables(&earlier.rows) {
        let flags: Vec<_> = table.iter().filter(|row| has(rows, row)).flat_map(|row| &row.flag).collect();
        if flags.len() == table.len() && flags.len() > 2 {
            names.push(format!("*{heading}*"));
        } else {
            names.extend(flags.iter().map(|flag| format!("`{flag}`")));
        }
    }

    rows.retain(|row| !has(&earlier.rows, row));
    Some(format!("\nAs for {}: {}.\n", earlier.link, names.join(", ")))
}

/// Appends a command and its subcommands.
fn describe(page: &mut String, name: &str, command: &Command, printed: &mut Vec<PrintedRows>) {
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    let usage = command.clone().render_usage().to_string().replace("Usage: ", "").replace("\n       ", "\n");
    write!(page, "\n### {name}\n\n{}.\n\n```text\n{usage}\n```\n", cell(about.trim_end_matches('.'))).unwrap();
    page.extend(command.get_visible_aliases().map(|alias| format!("\nAlso called `{alias}`.\n")));

    let mut rows = rows_of(command);
    let references: String = printed.iter().filter_map(|earlier| take_shared(&mut rows, earlier)).collect();
    write_tables(page, &rows);
    *page += &references;
    printed.push(PrintedRows { link: format!("[{name}](#{})", name.replace(' ', "-")), rows, shared_min: 2 });

    page.extend(command.get_after_help().map(|notes| format!("\n```text\n{}\n```\n", notes.to_string().trim_end())));
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        describe(page, &format!("{name} {}", subcommand.get_name()), subcommand, printed);
    }
}

fn built_grammar() -> Command {
    let mut grammar = crate::grammar().disable_help_subcommand(true);
    grammar.build();
    grammar
}

fn commands() -> String {
    let grammar = built_grammar();
    let mut page = "# Commands and options\n\nThis page is generated from the program. `--help` shows the same for \
                    one command. Options that several\ncommands share are described once; a name in italics stands for a \
                    whole table.\n\n| purpose | commands |\n|---|---|\n"
        .to_owned();
    for (purpose, verbs) in verbs_by_purpose(&grammar) {
        let links: Vec<_> = verbs.iter().map(|verb| format!("[{0}](#{0})", verb.get_name())).collect();
        writeln!(page, "| {purpose} | {} |", links.join(", ")).unwrap();
    }

    page += "\n| Options of every command | |\n|---|---|\n";
    page.extend(grammar.get_arguments().filter(|arg| arg.is_global_set()).map(row));
    let mut rows = rows_of(grammar.find_subcommand("ps").unwrap());
    rows.retain(|row| row.flag.as_deref() == Some("--output"));
    rows[0].heading = "Options of many commands".to_owned();
    write_tables(&mut page, &rows);
    let link = "[many commands](#commands-and-options)".to_owned();
    let mut printed = vec![PrintedRows { link, rows, shared_min: 1 }];

    for (purpose, verbs) in verbs_by_purpose(&grammar) {
        writeln!(page, "\n## {purpose}").unwrap();
        verbs.iter().for_each(|verb| describe(&mut page, verb.get_name(), verb, &mut printed));
    }
    page
}

/// The rows in a section of the page that a name after "As for" stands for; all rows for `None`.
fn rows_named<'a>(section: &'a str, name: Option<&str>) -> Vec<&'a str> {
    let mut heading = "";
    let mut rows = Vec::new();
    for line in section.lines() {
        if let Some(head) = line.strip_prefix("| ").and_then(|rest| rest.strip_suffix(" | |")) {
            heading = head;
        } else if line.starts_with("| `") {
            let names = line.split(" | ").next().unwrap();
            let has_flag = |flag: &str| names.split(['`', ' ', '[']).any(|word| word == flag);
            if name.is_none_or(|name| name == format!("*{heading}*") || has_flag(name.trim_matches('`'))) {
                rows.push(line);
            }
        }
    }
    rows
}

/// Reads the page as a user does, following each reference.
#[test]
fn the_page_leads_to_exactly_the_options_of_each_command() {
    let page = commands();
    let (top, rest) = page.split_once("\n### ").unwrap();
    let mut sections: BTreeMap<_, _> = rest.split("\n### ").filter_map(|section| section.split_once('\n')).collect();
    sections.insert("many commands", top);

    let grammar = built_grammar();
    let mut open: Vec<_> = grammar.get_subcommands().map(|verb| (verb.get_name().to_owned(), verb)).collect();
    while let Some((name, command)) = open.pop() {
        if command.is_hide_set() {
            continue;
        }
        open.extend(command.get_subcommands().map(|below| (format!("{name} {}", below.get_name()), below)));

        let section = sections[name.as_str()];
        let mut found = rows_named(section, None);
        for reference in section.lines().filter_map(|line| line.strip_prefix("As for [")) {
            let (other, rest) = reference.split_once(']').unwrap();
            let (_, names) = rest.trim_end_matches('.').split_once("): ").unwrap();
            found.extend(names.split(", ").flat_map(|name| rows_named(sections[other], Some(name))));
        }

        let expected = rows_of(command);
        let expected: BTreeSet<_> = expected.iter().map(|row| row.text.trim_end()).collect();
        assert_eq!(BTreeSet::from_iter(found), expected, "{name}");
    }
    assert_eq!(page.matches("| `--cache <").count(), 1, "a shared option is described once");
}

#[test]
fn the_generated_pages_are_current() {
    for (topic, text) in [(INDEX.topic, index()), ("commands", commands())] {
        let path = rc_rig::manual::pages(&root()).remove(topic).unwrap();
        if std::env::var_os("UPDATE_MANUAL").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert!(
            read(&path) == text,
            "`UPDATE_MANUAL=1 cargo test --workspace --lib generated_pages` writes {topic}.md anew"
        );
    }
}
