//! A program that follows the last release's manual keeps working: its examples give the answers that the release gave.
//!
//! `tests/cases/released_manual.md` has the examples and describes its own format. This test runs its `console` blocks.
//! The same file is also read by the command line's test of all examples, and is a doctest of the library.
//!
//! `RC_TEST_PAGE=TOPIC` chooses one page. To record a release, name its program in `RC_TEST_PROGRAM` and set
//! `UPDATE_ANSWERS=1`, which replaces the answers that differ.

use crate::trio::device;
use rc_rig::device::finish;
use rc_rig::shell::Workplace;
use regex::Regex;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{LazyLock, Mutex};
use std::{env, fs, thread};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cases/released_manual.md");
const PAGES_AT_ONCE: usize = 4;
/// Begins today's answer to a line, and is followed by words of the step in `CHANGELOG.md`.
const CHANGED: &str = "changed: ";

/// Lists the user's files with their modes and checksums. Gzip stores a date, so the checksum is that of the content.
const LIST_FILES: &str = r#"find . \( -name .rc-node-backup -o -name __pycache__ \) -prune \
    -o -type f -printf '%p %m ' -exec sh -c 'gzip -cdf < "$0" | cksum' {} \; -o -type l -printf '%p -> %l\n'"#;

/// Ids, dates with their weekdays, durations and sizes differ between runs.
static VARYING: LazyLock<Regex> = LazyLock::new(|| {
    let patterns = [
        r"\b[0-7][0-9a-hjkmnp-tv-z]{25}\b",
        r"([A-Z][a-z]{2} )?\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d(\.\d+)?)?Z?)?",
        r"\b\d[\d.]* ?(ms|s|min|m|h|d|[kKMG]?i?B)\b( \d+ ?(s|min|m|h)\b)*",
    ];
    Regex::new(&patterns.join("|")).expect("a pattern")
});

/// The runnable examples of one page, which share a node and a directory.
#[derive(Default)]
struct PageExamples<'a> {
    topic: &'a str,
    /// Shell lines that make the files which a reader would have.
    setup: String,
    files: Vec<(&'a str, &'a str)>,
    lines: Vec<ExampleLine<'a>>,
}

struct ExampleLine<'a> {
    command: &'a str,
    /// The release's answer, followed by today's if that has changed.
    recorded: &'a str,
    /// The place of `recorded` in the file.
    place: Range<usize>,
}

impl ExampleLine<'_> {
    /// The words of the upgrade step, and today's answer.
    fn change(&self) -> Option<(&str, &str)> {
        self.recorded.split_once(&format!("\n{CHANGED}"))?.1.split_once('\n')
    }

    fn accepts(&self, answer: &str) -> bool {
        let expected = self.change().map_or(self.recorded, |(_, answer)| answer);
        let pattern = regex::escape(expected).replace('…', ".*");
        Regex::new(&format!("^{pattern}$")).expect("it is escaped").is_match(answer)
    }
}

/// The pages in the file. Each also gets the setup above the first heading.
fn pages(text: &str) -> Vec<PageExamples<'_>> {
    let part = Regex::new(r"(?m)^## (?<topic>.+)|^```(?<kind>.*)\n(?<block>(?s:.*?))^```").expect("a pattern");
    let line = Regex::new(r"(?m)^\$ (?<command>.*)\n(?<answer>(?:[^$].*\n)*)").expect("a pattern");

    let mut pages = vec![PageExamples::default()];
    for found in part.captures_iter(text) {
        if let Some(topic) = found.name("topic") {
            pages.push(PageExamples { topic: topic.as_str(), setup: pages[0].setup.clone(), ..Default::default() });
            continue;
        }

        let page = pages.last_mut().expect("there is a first one");
        let kind = found.name("kind").expect("a block has a kind").as_str();
        let block = found.name("block").expect("it may be empty");
        if kind == "setup" {
            page.setup.push_str(block.as_str());
        } else if let Some((_language, name)) = kind.split_once(' ') {
            page.files.push((name, block.as_str()));
        } else if kind == "console" {
            for step in line.captures_iter(block.as_str()) {
                let [command, answer] = ["command", "answer"].map(|name| step.name(name).expect("a group"));
                let place = block.start() + answer.start()..block.start() + answer.end();
                page.lines.push(ExampleLine { command: command.as_str(), recorded: answer.as_str(), place });
            }
        }
    }
    pages.retain(|page| !page.lines.is_empty());
    pages
}

/// A line whose answer is not the recorded one.
struct WrongAnswer {
    place: Range<usize>,
    answer: String,
    report: String,
}

/// Types the lines of a page on a new node.
fn run_page(page: &PageExamples<'_>) -> Vec<WrongAnswer> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = dir.path().join("config.toml");
    fs::write(&config, "allow = ['command', 'serve', 'network_access']\n").expect("room");
    let mut node = device(&dir, "attic", &[]);
    node.prefix = vec!["env".to_owned(), format!("RC_NODE_CONFIG={}", config.display())];
    node.start();
    rc_rig::needs!(Python, Program("curl"), Program("jq"), Program("make"), SandboxLevel(2, node.sandbox_level()));

    let place = Workplace::new(&node);
    place.ok(&page.setup);
    for (name, text) in &page.files {
        fs::write(place.here.join(name), text).expect("room");
    }

    let mut wrong = Vec::new();
    for line in &page.lines {
        let mut shell = place.command("PATH=${PATH%%:*}:/usr/bin:/bin exec timeout 60 bash -c \"$0\"");
        shell
            .arg(line.command)
            .env("RC_NODE_CONFIG", &config)
            .env("HOME", dir.path())
            .envs([("TZ", "UTC"), ("LC_ALL", "C")]);
        shell.env("PYTHONPATH", format!("{REPOSITORY}/node/python")).env("PYTHONDONTWRITEBYTECODE", "1");

        let before = list_files(&place);
        let said = finish(shell, b"");
        let answer = format!("{}{}[exit {}]\n", printed(&said.out), changes(&before, &list_files(&place)), said.code);

        if !line.accepts(&answer) {
            let ExampleLine { command, recorded, .. } = line;
            let report =
                format!("## {}\n$ {command}\n{recorded}--- today\n{answer}--- stderr\n{}", page.topic, said.err);
            wrong.push(WrongAnswer { place: line.place.clone(), answer, report });
        }
    }
    wrong
}

fn list_files(place: &Workplace<'_>) -> BTreeSet<String> {
    place.ok(LIST_FILES).lines().map(str::to_owned).collect()
}

/// The lines of an answer that show the standard output. Columns lose their padding.
fn printed(out: &str) -> String {
    let steady = VARYING.replace_all(out, "*");
    let words = steady.lines().map(|line| Vec::from_iter([">"].into_iter().chain(line.split_whitespace())));
    words.map(|words| words.join(" ") + "\n").collect()
}

/// The lines of an answer that show the removed and the new files. A changed file is both.
fn changes(before: &BTreeSet<String>, after: &BTreeSet<String>) -> String {
    let removed = before.difference(after).map(|file| format!("- {file}\n"));
    removed.chain(after.difference(before).map(|file| format!("+ {file}\n"))).collect()
}

#[test]
#[ignore = "needs Python, curl, jq, make and sandbox level 2"]
fn the_examples_give_their_recorded_answers() {
    let text = fs::read_to_string(EXAMPLES).expect("the file is there");
    let mut chosen = pages(&text);
    if let Ok(topic) = env::var("RC_TEST_PAGE") {
        chosen.retain(|page| page.topic == topic);
    }
    assert!(!chosen.is_empty(), "no page has examples to run");

    let waiting = Mutex::new(chosen.iter());
    let next_page = || waiting.lock().expect("nothing panics under this lock").next();
    let run_pages = || Vec::from_iter(std::iter::from_fn(next_page).flat_map(run_page));
    let mut wrong: Vec<_> = thread::scope(|scope| {
        let runners = [(); PAGES_AT_ONCE].map(|()| scope.spawn(run_pages));
        runners.into_iter().flat_map(|runner| runner.join().expect("its pages have run")).collect()
    });
    wrong.sort_by_key(|it| it.place.start);

    if env::var_os("UPDATE_ANSWERS").is_some() {
        let mut updated = text.clone();
        for WrongAnswer { place, answer, .. } in wrong.iter().rev() {
            updated.replace_range(place.clone(), answer);
        }
        fs::write(EXAMPLES, updated).expect("room");
    }
    let reports = Vec::from_iter(wrong.iter().map(|it| it.report.as_str()));
    assert!(reports.is_empty(), "{} answers differ:\n{}", reports.len(), reports.join("\n"));
}

#[test]
fn a_changed_answer_has_its_step_in_the_changelog() {
    let text = fs::read_to_string(EXAMPLES).expect("the file is there");
    let changelog = fs::read_to_string(format!("{REPOSITORY}/CHANGELOG.md")).expect("the file is there");
    let coming_release = changelog.split("\n## ").nth(1).expect("a section");

    let lines = Vec::from_iter(pages(&text).into_iter().flat_map(|page| page.lines));
    assert!(lines.len() > 200, "only {} lines were found", lines.len());
    for (words, _) in lines.iter().filter_map(ExampleLine::change) {
        assert!(!words.is_empty() && coming_release.contains(words), "CHANGELOG.md has no step with {words:?}");
    }
}

#[test]
fn an_answer_may_differ_only_where_the_file_allows_it() {
    let text = "## a\n```console\n$ one\n> 1 …\n[exit 0]\n$ two\n[exit 0]\nchanged: fails\n[exit 1]\n```\n";
    let pages = pages(text);
    let [one, two] = &pages[0].lines[..] else { panic!("two lines") };

    assert!(one.accepts("> 1 2\n[exit 0]\n"));
    assert!(!one.accepts("> 1 2\n[exit 1]\n") && !one.accepts("> 1 2\n> 1 2\n[exit 0]\n"));
    assert!(two.accepts("[exit 1]\n") && !two.accepts("[exit 0]\n"));
}
