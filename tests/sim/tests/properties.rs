//! Tests that the promises of the protocol and the files that check them are the same, and that its index has every rule.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn page(name: &str) -> String {
    fs::read_to_string(root().join("../../scheduler").join(name)).expect(name)
}

/// The number and file of each promise.
fn promised() -> Vec<(String, String)> {
    let text = page("protocol/promises.md");
    let promise = |line: &str| {
        let (number, rest) = line.strip_prefix("- **")?.split_once("** `")?;
        Some((number.to_owned(), rest.split('`').next()?.to_owned()))
    };
    let lines: Vec<_> = text.lines().filter(|line| line.starts_with("- ")).collect();
    let promised: Vec<_> = lines.iter().filter_map(|line| promise(line)).collect();
    assert_eq!(promised.len(), lines.len(), "a promise names no file: {lines:#?}");
    promised
}

#[test]
fn every_promise_is_one_file_and_every_file_one_promise() {
    let promised = promised();
    let numbers: BTreeSet<_> = promised.iter().map(|(number, _)| number).collect();
    assert_eq!(numbers.len(), promised.len(), "a number is used twice");
    let named: BTreeSet<_> = promised.iter().map(|(_, file)| file.clone()).collect();
    assert_eq!(named.len(), promised.len(), "a file is named twice");
    let subjects = fs::read_dir(root().join("src/invariants")).unwrap().map(|entry| entry.unwrap().path());
    let files: BTreeSet<_> = subjects
        .filter(|subject| subject.is_dir())
        .flat_map(|subject| fs::read_dir(subject).unwrap())
        .filter_map(|entry| entry.unwrap().file_name().to_str()?.strip_suffix(".rs").map(str::to_owned))
        .collect();
    assert_eq!(named, files);
}

#[test]
fn every_promise_is_looked_at_in_some_run() {
    let mut sources = fs::read_to_string(root().join("src/invariants.rs")).unwrap();
    for file in ["src/run.rs", "src/command/seeds.rs"] {
        sources += &fs::read_to_string(root().join(file)).unwrap();
    }
    for (number, file) in promised() {
        assert!(sources.contains(&file), "{number}: nobody looks at {file}");
    }
}

#[test]
fn the_index_leads_to_every_rule_and_no_number_is_used_twice() {
    let (index, mut numbers) = (page("PROTOCOL.md"), BTreeSet::new());
    for entry in fs::read_dir(root().join("../../scheduler/protocol")).unwrap() {
        let name = format!("protocol/{}", entry.unwrap().file_name().to_str().unwrap());
        assert!(index.contains(&format!("]({name})")), "PROTOCOL.md does not name {name}");
        for (number, title) in page(&name).lines().filter_map(|line| line.strip_prefix("## ")?.split_once(". ")) {
            let link = format!("[{number} {title}]({name}#{number}-");
            assert!(index.contains(&link), "PROTOCOL.md lacks {link}");
            assert!(numbers.insert(number.to_owned()), "two rules have the number {number}");
        }
    }
    assert!(numbers.len() > 80, "only {numbers:?} were found");
}
