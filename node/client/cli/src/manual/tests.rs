//! Checks the manual: links and anchors exist, the command line accepts every example, and each page is a topic.

mod defaults;
#[cfg(all(unix, feature = "mcp"))]
mod generated;
mod shell;

use super::*;
use crate::command::{CliArgs, CliVerb};
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};
use rc_node_config::SettingsLayer;
use rc_node_manual::CheckoutManual;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The pages below `node/docs`, the others that people read, and the examples of the last release's manual.
fn documents() -> Vec<(PathBuf, String)> {
    let rules = fs::read_dir(root().join("scheduler/protocol")).into_iter().flatten().flatten();
    let docs = rc_rig::manual::pages(&root()).into_values().chain(rules.map(|entry| entry.path()));
    let others = [
        "README.md",
        "CONTRIBUTING.md",
        "scheduler/PROTOCOL.md",
        "examples/README.md",
        "CHANGELOG.md",
        "tests/cases/released_manual.md",
    ]
    .map(|name| root().join(name));
    let mut all: Vec<_> = docs.chain(others).map(|path| (path.clone(), read(&path))).collect();
    all.sort();
    all
}

/// The number of a fenced block's first line, its language and its text.
type Block<'a> = (usize, &'a str, String);

/// The lines outside of fenced blocks, with their numbers, and the blocks.
fn parts(text: &str) -> (Vec<(usize, &str)>, Vec<Block<'_>>) {
    let (mut prose, mut blocks) = (Vec::new(), Vec::new());
    let mut open: Option<Block<'_>> = None;
    for (at, line) in (1..).zip(text.lines()) {
        match (line.trim_start().strip_prefix("```"), &mut open) {
            (Some(_), Some(_)) => blocks.extend(open.take()),
            (Some(language), None) => open = Some((at + 1, language.trim(), String::new())),
            (None, Some((.., block))) => block.extend([line, "\n"]),
            (None, None) => prose.push((at, line)),
        }
    }
    assert!(open.is_none(), "a block is not closed");
    (prose, blocks)
}

/// The text between backticks, and the line without it.
fn code(line: &str) -> (Vec<&str>, String) {
    let spans: Vec<_> = line.split('`').collect();
    let inside = spans.iter().skip(1).step_by(2).copied().collect();
    (inside, spans.iter().step_by(2).copied().collect())
}

/// The anchors of a page, as GitHub makes them from its headings.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = parts(text).0.into_iter().filter(|(_, line)| line.starts_with('#'));
    let anchor = |line: &str| rc_node_manual::anchor(line.trim_start_matches('#').trim());
    let mut found = BTreeSet::new();
    for heading in headings.map(|(_, line)| anchor(line)) {
        let name = (0..).map(|n| if n == 0 { heading.clone() } else { format!("{heading}-{n}") });
        found.extend(name.filter(|name| !found.contains(name)).take(1).collect::<Vec<_>>());
    }
    found
}

#[test]
fn links_and_anchors_exist() {
    let mut broken = Vec::new();
    for (path, text) in documents() {
        for (at, line) in parts(&text).0 {
            let links = code(line).1;
            let targets = links.split("](").skip(1).filter_map(|rest| rest.split(')').next());
            for target in targets.filter(|target| !target.contains("://")) {
                let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
                let there = if file.is_empty() { path.clone() } else { path.parent().expect("a file").join(file) };
                if !there.exists() || !(anchor.is_empty() || anchors(&read(&there)).contains(anchor)) {
                    broken.push(format!("{}:{at}: {target}", path.display()));
                }
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn files_that_contributors_are_sent_to_exist() {
    let text = read(&root().join("CONTRIBUTING.md"));
    let is_path = |span: &str| span.contains('/') && span.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    let prose = parts(&text).0;
    let paths: Vec<_> = prose.iter().flat_map(|(_, line)| code(line).0).filter(|span| is_path(span)).collect();
    let missing: Vec<_> = paths.iter().filter(|path| !root().join(path).exists()).collect();
    assert!(missing.is_empty(), "CONTRIBUTING.md names {missing:?}");
    assert!(paths.len() > 20, "only {paths:?} were found");
}

/// Why the program would refuse this command line; it is not run. One that is only named may lack arguments.
fn refused(command: &mut Command, words: &[String], is_named: bool) -> Option<String> {
    if asked_for(words.iter().skip(1).map(OsString::from)).is_some() {
        return None;
    }
    let typed = command.try_get_matches_from_mut(words).and_then(|matches| CliArgs::from_arg_matches(&matches));
    let CliArgs { run, verb, .. } = match typed {
        Ok(cli) => cli,
        Err(error) => {
            let is_fine = match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
                ErrorKind::MissingRequiredArgument
                | ErrorKind::MissingSubcommand
                | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => is_named,
                _ => false,
            };
            return (!is_fine).then(|| error.to_string());
        }
    };
    let run = run.layer;
    let layer = match verb {
        None => run,
        Some(CliVerb::Run(args)) => args.layer.over(run),
        Some(_) if run != SettingsLayer::default() => {
            return Some("a flag of `run` stands before another verb".to_owned());
        }
        Some(_) => return None,
    };
    layer.resolve(PathBuf::new(), None).err().map(|error| error.to_string())
}

#[test]
fn the_command_line_accepts_every_example() {
    let (mut bad, mut seen, mut command) = (Vec::new(), 0, CliArgs::command());
    for (path, text) in documents() {
        let (prose, blocks) = parts(&text);
        let blocks = blocks.into_iter().filter_map(|(at, language, block)| match language {
            "sh" | "bash" => Some((at, block)),
            "console" => {
                let block = block.replace("\\\n", "");
                Some((at, block.lines().filter_map(|line| line.strip_prefix("$ ")).collect::<Vec<_>>().join("\n")))
            }
            _ => None,
        });
        // In a sentence or a table, `…` stands for any arguments.
        let spans = prose
            .iter()
            .flat_map(|(at, line)| code(line).0.into_iter().map(move |span| (*at, span.replace("\\|", "|"))));
        let spans = spans.filter(|(_, span)| span.starts_with("rc-node ") && !span.contains('…'));
        let blocks = blocks.map(|(at, script)| (at, script, false));
        for (at, script, is_named) in blocks.chain(spans.map(|(at, span)| (at, span, true))) {
            for words in shell::commands(&script).iter().filter_map(|words| shell::ours(words)) {
                seen += 1;
                bad.extend(
                    refused(&mut command, &words, is_named)
                        .map(|why| format!("{}:{at}: {}\n{why}", path.display(), words.join(" "))),
                );
            }
        }
    }
    assert!(bad.is_empty(), "refused:\n{}", bad.join("\n"));
    assert!(seen > 1_000, "only {seen} command lines were found");
}

#[test]
fn every_page_is_a_topic_and_the_readme_leads_to_them() {
    let files: BTreeSet<_> = rc_rig::manual::pages(&root()).into_values().collect();
    let listed: BTreeSet<_> = PAGES.iter().map(|page| root().join("node/docs").join(page.path())).collect();
    assert_eq!(listed, files, "PAGES in node/shared/manual/src/lib.rs has every page of node/docs");
    assert!(read(&root().join("README.md")).contains("(node/docs/README.md)"), "README.md links the index");
}

#[test]
fn topics_keep_their_names() {
    let known = "configuration phone away-from-home laptop tasks running-commands retries requirements \
                 task-json conventions built-in-types task-types files software checkpoints secrets storage \
                 batches-and-flows schedules services placement owner-policy sandbox web-page watching notifications \
                 http-api python celery temporal assistants security troubleshooting upgrading glossary architecture \
                 figures retire-cluster tutorial windows cookbook many-files new-files map-jobs sweeps volumes \
                 commands executor install which-command getting-help images undoing limits systems rust devices \
                 phones-and-laptops one-command jobs-and-undo python-and-rust promises";
    for topic in known.split(' ') {
        assert!(asked_for(["help", topic].map(OsString::from).into_iter()).is_some(), "{topic}");
    }
}

#[test]
fn a_section_of_the_details_opens_under_the_topic_of_its_guide() {
    let guide = ManualPage::find("many-files").unwrap();
    let topic_with = |anchor| find_section(guide, anchor, &CheckoutManual).map(|(page, _)| page.topic).ok();

    assert_eq!(topic_with("name-the-results"), Some("many-files"));
    assert_eq!(topic_with("replacement-strings"), Some("many-files-details"));
    assert_eq!(topic_with("no-such-section"), None);
}

#[test]
fn the_help_groups_all_verbs_and_leaves_the_options_of_a_node_to_run() {
    let mut command = with_overview(crate::grammar(), &CheckoutManual);
    assert_eq!(verbs_by_purpose(&command).len(), PURPOSES.len(), "a verb has no place in PURPOSES");
    let help = command.render_long_help().to_string();
    assert!(help.contains("[COMMAND]\n\nStart here:\n  setup ") && !help.contains("--retention"), "{help}");
    assert!(command.find_subcommand_mut("run").unwrap().render_help().to_string().contains("--retention"));
    assert!(command.try_get_matches_from(["rc-node", "--retention", "2h"]).is_ok());
}

#[test]
fn help_prints_pages_and_leaves_the_verbs_to_clap() {
    let args = |words: &[&str]| words.iter().map(OsString::from).collect::<Vec<_>>().into_iter();
    for typed in [&["help", "sandbox"][..], &["--data-dir", "x", "help", "sandbox"]] {
        assert!(
            matches!(asked_for(args(typed)), Some(ManualRequest::Page(page)) if page.topic == "sandbox"),
            "{typed:?}"
        );
    }
    for other in [
        &["help"][..],
        &["help", "submit"],
        &["help", "batch", "submit"],
        &["help", "sandbox", "x"],
        &["logs", "sandbox"],
    ] {
        assert!(asked_for(args(other)).is_none(), "{other:?}");
    }
    let verbs: Vec<_> = CliArgs::command().get_subcommands().map(|verb| verb.get_name().to_owned()).collect();
    let help = with_overview(CliArgs::command(), &CheckoutManual).render_long_help().to_string();
    for page @ ManualPage { topic, .. } in &PAGES[1..] {
        // A page with the name of a verb hides the verb's help, so it must say how to get that.
        let names_help = CheckoutManual.markdown(page).contains(&format!("`rc-node {topic} --help`"));
        assert!(names_help || !verbs.iter().any(|verb| verb == topic), "{topic} is a verb, too");
        assert!(
            help.contains(&format!("  {topic} ")) && help.contains(CheckoutManual.title(page)),
            "{topic} is not listed:\n{help}"
        );
    }
    assert!(help.contains("Exit codes") && help.contains("submit"), "{help}");
}

#[test]
fn help_searches_the_manual() {
    let asked = asked_for(["help", "--search", "stolen", "device"].map(OsString::from).into_iter());
    let Some(ManualRequest::Search(query)) = asked else { panic!("no search") };
    let listed = hits(&query, &CheckoutManual, 100).unwrap();
    assert!(listed.contains("(rc-node help security#a-device-was-stolen)\n"), "{listed}");
    assert_eq!(["xyzzy", ""].map(|query| hits(query, &CheckoutManual, 100).unwrap_err().exit.code()), [3, 2]);
}
