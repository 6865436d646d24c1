//! Runs the example with which each page of the manual begins: the `console` blocks above its first subheading.
//!
//! The commands run on the first of three hosts, in an empty directory. `manual/TOPIC.sh`, if it exists, runs there first
//! and makes the files that the reader would have. Its line `# flags: …` adds flags to all nodes. `RC_TEST_PAGE` chooses
//! one page.

use crate::cookbook::page::PageSession;
use crate::cookbook::{read, repository};
use crate::testbed::lan::{Lan, note};
use rc_rig::manual;

/// Lists in which readers look something up. They need no example.
const LISTS: [&str; 7] = ["README", "commands", "cookbook", "figures", "glossary", "limits", "systems"];
/// Pages whose first example needs more than three hosts, each with the test that runs it.
const RUN_ELSEWHERE: [(&str, &str); 8] = [
    ("images", "tests/e2e/software/images.rs"),
    ("away-from-home", "tests/lan/network/away.rs"),
    ("celery", "node/python/tests/integrations/test_celery.py"),
    ("temporal", "node/python/tests/integrations/test_temporal.py"),
    ("python", "node/python/tests/test_embedded.py"),
    ("executor", "node/python/tests/test_embedded.py"),
    ("rust", ".ci/outside-crate"),
    ("rust-workers", ".ci/outside-crate"),
];

/// The first example of each page for users, unless another test runs it.
fn opening_examples() -> Vec<(String, PageSession)> {
    let typed_by_other_tests = read("README.md") + &manual::read(repository(), "tutorial");
    let mut examples = Vec::new();
    for (topic, path) in manual::pages(repository()) {
        let is_in = |name| path.parent().is_some_and(|folder| folder.ends_with(name));
        // The example for a page of details is that of its guide.
        let needs_none = LISTS.contains(&topic.as_str()) || topic.ends_with("-details") || is_in("contributing");
        if needs_none || topic == "tutorial" || is_in("cookbook") {
            continue;
        }

        let text = manual::read(repository(), &topic);
        let example = PageSession::parse(text.split("\n## ").next().unwrap_or_default());
        if let Some((_, test)) = RUN_ELSEWHERE.iter().find(|(page, _)| *page == topic) {
            assert!(read(test).contains(&format!("{topic}.md")), "{test} does not read {topic}.md");
        } else if example.steps.is_empty()
            || !example.steps.iter().all(|step| is_typed_in(&typed_by_other_tests, &step.command))
        {
            examples.push((topic, example));
        }
    }
    examples
}

fn is_typed_in(text: &str, command: &str) -> bool {
    text.lines().any(|line| line.trim_start_matches("$ ").split("  #").next().map(str::trim) == Some(command))
}

fn run_example(topic: &str, example: &PageSession) {
    let inputs = std::fs::read_to_string(repository().join(format!("tests/lan/manual/{topic}.sh"))).unwrap_or_default();
    let flags = inputs.lines().filter_map(|line| line.strip_prefix("# flags: ")).flat_map(str::split_whitespace);
    let flags: Vec<_> = ["--allow", "command"].into_iter().chain(flags).map(str::to_owned).collect();
    let mut lan = Lan::with_fuse(3);
    lan.start_cluster(|_| flags.clone());

    let host = &lan.hosts[0];
    host.run(&format!("set -e; mkdir job; cd job\n{inputs}"));
    example.files.iter().for_each(|(name, text)| host.write(&format!("job/{name}"), text));

    for step in &example.steps {
        let said = host.say(&format!("cd job; exec 2>&1; {}", step.command));
        let screen = format!("{topic}.md\n$ {}\n{}", step.command, said.out);
        if std::env::var_os("RC_TEST_PAGE").is_some() {
            note(&screen);
        }
        assert_eq!((said.code, step.line_missing_in(&said.out)), (0, None), "{screen}");
    }
}

#[test]
fn every_page_begins_with_an_example() {
    let without = opening_examples().into_iter().filter(|(_, example)| example.steps.is_empty());
    assert_eq!(without.map(|(topic, _)| topic).collect::<Vec<_>>(), [""; 0]);
}

#[test]
#[ignore = "needs root, the tools of a LAN, curl, jq and make"]
fn the_first_example_of_a_page_prints_what_the_page_shows() {
    rc_rig::needs!(Python, Program("curl"), Program("jq"), Program("make"));
    let examples = opening_examples().into_iter();
    let chosen: Vec<_> = match std::env::var("RC_TEST_PAGE") {
        Ok(page) => examples.filter(|(topic, _)| *topic == page).collect(),
        Err(_) => rc_rig::sample::sampled(examples).collect(),
    };

    assert!(!chosen.is_empty(), "another test runs the example of this page");
    chosen.iter().for_each(|(topic, example)| run_example(topic, example));
}
