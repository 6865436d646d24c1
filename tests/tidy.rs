//! Style as a test: what a reviewer would otherwise have to say again and again.

#[cfg(target_os = "linux")]
#[path = "tidy/ci.rs"]
mod ci;
#[path = "tidy/crates.rs"]
mod crates;
#[path = "tidy/engine.rs"]
mod engine;
#[path = "tidy/folders.rs"]
mod folders;
#[path = "tidy/jobs.rs"]
mod jobs;
#[path = "tidy/rebuilds.rs"]
mod rebuilds;
#[path = "tidy/verbs.rs"]
mod verbs;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).expect("a crate lies in the repository").to_owned()
}

/// Every Rust file of the repository, with its path from the root.
fn sources() -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut dirs: Vec<PathBuf> = ["scheduler", "p2p", "node", "tests", "examples"].map(|dir| root().join(dir)).into();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(&dir).expect("a readable directory").flatten() {
            let path = entry.path();
            if path.is_dir() {
                if entry.file_name() != "target" {
                    dirs.push(path);
                }
            } else if path.extension().is_some_and(|ending| ending == "rs") {
                let name = path.strip_prefix(root()).expect("below the root").display().to_string();
                found.push((name, fs::read_to_string(&path).expect("UTF-8")));
            }
        }
    }
    assert!(found.len() > 100, "only {} files were found", found.len());
    found
}

fn complain(what: &str, files: Vec<String>) {
    assert!(files.is_empty(), "{what}:\n  {}", files.join("\n  "));
}

#[test]
fn every_file_says_what_it_is_for() {
    let silent = |(name, text): &(String, String)| {
        let tests = name.contains("/tests") || name.ends_with("tests.rs");
        (!tests && !text.starts_with("//!")).then(|| name.clone())
    };
    complain("begins without `//!`", sources().iter().filter_map(silent).collect());
}

#[test]
fn crates_know_only_those_they_may() {
    let forbidden = [
        (
            "scheduler/",
            &["rc_p2p", "rc_node", "tokio", "std::time", "Instant", "SystemTime", "HashMap", "f32", "f64"][..],
        ),
        ("p2p/", &["rc_scheduler", "rc_node"]),
        ("tests/sim/", &["rc_p2p", "rc_node", "HashMap"]),
    ];
    let mut broken = Vec::new();
    for (name, text) in sources() {
        for (room, words) in forbidden.iter().filter(|(room, _)| name.starts_with(*room)) {
            let core = *room != "scheduler/" || name.contains("/src/");
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            for line in code.filter(|_| core) {
                for word in words.iter().filter(|word| has_word(line, word)) {
                    broken.push(format!("{name}: {word}: {}", line.trim()));
                }
            }
        }
    }
    complain("knows what it must not know", broken);
}

fn has_word(line: &str, word: &str) -> bool {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(word).any(|(at, _)| !line[..at].ends_with(part) && !line[at + word.len()..].starts_with(part))
}

#[test]
fn nothing_knows_whose_machine_it_was_written_on() {
    // The socket of a data directory with a long path has to go somewhere that every system has.
    let may =
        |name: &str| name.contains("/tests") || name.starts_with("tests/") || name == "node/shared/config/src/paths.rs";
    let knows = |(name, text): &(String, String)| {
        let places = ["\"/root/", "\"/home/", "\"/tmp/"];
        // Homebrew has this prefix on every Linux.
        let text = text.replace("/home/linuxbrew/.linuxbrew", "");
        let place = places.iter().find(|place| !may(name) && text.contains(**place));
        place.map(|place| format!("{name}: {place}"))
    };
    complain("paths of one machine", sources().iter().filter_map(knows).collect());
}

#[test]
fn paths_of_routes_stand_in_their_table() {
    let is_route = |line: &&str| {
        let path = line.split("\"/v1/").nth(1);
        !line.trim_start().starts_with("//") && path.is_some_and(|path| path.starts_with(char::is_alphabetic))
    };
    let repeats = |(name, text): &(String, String)| {
        // Traces go to other programs, which have routes of their own.
        let may = name.starts_with("node/shared/model/src/routes/")
            || name == "node/shared/model/src/openapi.rs"
            || name == "node/shared/config/src/telemetry.rs"
            || name.starts_with("node/daemon/telemetry/");
        if may || !(name.starts_with("node/") && name.contains("/src/")) || name.ends_with("tests.rs") {
            return None;
        }
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        code.lines().find(is_route).map(|line| format!("{name}: {}", line.trim()))
    };
    let what = "call the endpoint of node/shared/model/src/routes instead of writing its path";
    complain(what, sources().iter().filter_map(repeats).collect());
}

#[test]
fn states_are_compared_as_enums() {
    let enums = ["Status::", "DeviceState::", "OpenAttempt::", "ErrorClass::", "Reason::"];
    let is_word = |operand: &str| {
        let operand = operand.trim_start_matches("Some(");
        enums.iter().any(|name| operand.starts_with(name)) && operand.contains(".word()")
    };
    let is_state = |operand: &str| {
        let operand = operand.trim_end_matches(".as_str()").trim_end_matches(".as_deref()");
        ["status", "state", "class", "outcome", "reason"].iter().any(|field| operand.ends_with(field))
    };
    let is_string = |operand: &str| {
        let operand = operand.trim_start_matches("Some(");
        let name = operand.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
        operand.starts_with('"') || (name.len() > 1 && name.chars().all(|c| c.is_ascii_uppercase() || c == '_'))
    };
    let compares = |line: &&str| {
        let words: Vec<_> = line.split_whitespace().collect();
        words.windows(3).any(|three| match *three {
            [left, "==" | "!=", right] => is_word(right) || (is_state(left) && is_string(right)),
            ["match", subject, "{"] => is_state(subject) && subject.ends_with(".as_str()"),
            _ => false,
        })
    };
    let mut found = Vec::new();
    for (name, text) in sources() {
        if name.starts_with("node/") && name.contains("/src/") && !name.contains("/tests") {
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            found.extend(code.lines().filter(compares).map(|line| format!("{name}: {}", line.trim())));
        }
    }
    complain("compare the enum, such as `view.status() == Some(Status::Failed)`, instead of its word", found);
}

#[test]
fn every_attack_that_is_told_of_is_a_test() {
    let text = fs::read_to_string(root().join("tests/ATTACKS.md")).expect("the page is there");
    let rows: Vec<_> = text.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| tried")).collect();
    assert!(rows.len() >= 40, "only {} attacks", rows.len());
    let tested = |row: &&str| {
        let cell = row.trim_end_matches('|').rsplit('|').next().unwrap_or_default().trim();
        let (file, test) = cell.split_once(": ")?;
        let source = fs::read_to_string(root().join(file)).unwrap_or_default();
        let at = source.find(&format!("fn {test}()"))?;
        // The line before says that it is one.
        source[..at].trim_end().trim_end_matches("async").trim_end().ends_with(']').then_some(())
    };
    complain("no such test", rows.iter().filter(|row| tested(row).is_none()).map(|row| (*row).to_owned()).collect());
}

#[test]
fn nothing_is_left_for_later() {
    let marks = ["todo!(", "unimplemented!(", "FIXME", "#[allow("];
    let unfinished = |(name, text): &(String, String)| {
        let mark = marks.iter().find(|mark| name != "tests/tidy.rs" && text.contains(**mark));
        mark.map(|mark| format!("{name}: {mark}"))
    };
    complain("unfinished", sources().iter().filter_map(unfinished).collect());
}

/// The phrase by which the manual and the command line name a submitter.
const ASKED: &str = "Who the task";

#[test]
fn comments_open_with_their_subject() {
    // A sentence that starts with such a clause names its subject late and has to be read twice; a question may.
    let openings = ["Who ", "What ", "Those ", "Of "];
    let mut late = Vec::new();
    for (name, text) in sources() {
        for (at, line) in text.lines().enumerate() {
            let Some(comment) = line.trim_start().strip_prefix("//") else { continue };
            let comment = comment.trim_start_matches(['/', '!']).trim_start();
            let question = comment.contains('?') || comment.starts_with(ASKED);
            if !question && openings.iter().any(|opening| comment.starts_with(opening)) {
                late.push(format!("{name}:{}: {comment}", at + 1));
            }
        }
    }
    complain("comments that hide their subject", late);
}

#[test]
fn the_library_exports_the_names_that_the_manual_lists() {
    let read = |path| fs::read_to_string(root().join(path)).expect(path);
    let library = read("node/src/lib.rs");
    let page = read("node/docs/reference/programs/rust.md");

    let export =
        regex::Regex::new(r"pub use [\w:]*::\{?([\w,\s]+)\}?;|pub fn (\w+)|pub mod (\w+);").expect("a pattern");
    let lists = export.captures_iter(&library).filter_map(|found| found.iter().skip(1).flatten().next());
    let exported = BTreeSet::from_iter(
        lists.flat_map(|list| list.as_str().split([',', ' ', '\n'])).filter(|name| !name.is_empty()),
    );

    let (_, section) = page.split_once("\n## Public names\n").expect("a section");
    let cells = section.lines().filter_map(|line| line.split('|').nth(2));
    assert_eq!(exported, BTreeSet::from_iter(cells.flat_map(|cell| cell.split('`').skip(1).step_by(2))));
}

#[test]
fn the_figures_of_the_readme_are_those_of_the_manual() {
    let read = |path| fs::read_to_string(root().join(path)).expect(path);
    let (readme, page) = (read("README.md"), read("node/docs/reference/figures.md"));
    fn numbers(text: &str) -> Vec<&str> {
        text.split_whitespace().filter(|word| word.starts_with(|c: char| c.is_ascii_digit())).collect()
    }
    let (_, section) = readme.split_once("\n## Figures\n").expect("a section");
    let rows = section.lines().skip_while(|line| !line.starts_with("|-")).skip(1);
    let rows: Vec<_> = rows.take_while(|line| line.starts_with('|')).collect();
    assert!(!rows.is_empty(), "the README has a table of figures");
    let is_on_page = |row: &&str| {
        let wanted = numbers(row.splitn(3, '|').last().expect("a row has cells"));
        page.lines().map(numbers).any(|line| wanted.iter().all(|number| line.contains(number)))
    };
    complain(
        "no line of figures.md has these",
        rows.into_iter().filter(|row| !is_on_page(row)).map(From::from).collect(),
    );
}
