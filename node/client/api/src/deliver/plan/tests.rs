//! Checks the plans against `rows.txt`, and against what must hold for any facts.

use super::*;
use std::cell::Cell;
use std::convert::Infallible;

const ROWS: &str = include_str!("rows.txt");
const DISK_FACTS: &str =
    "AddsLines Empties InCache OwnPlatform OtherSpelling Ignored InIgnoredDirectory FromCommand Database MachineCode";
const OTHER_FACTS: &str = "log edited rewritten asked-again earlier-result delivered begun appended truncated folder \
    named references missed-tmp removed directory no-backup unread";

/// The facts of one case.
struct Row<'a> {
    words: Vec<&'a str>,
    was_hashed: Cell<bool>,
}

impl<'a> Row<'a> {
    fn new(words: Vec<&'a str>) -> Self {
        Self { words, was_hashed: Cell::new(false) }
    }

    fn says(&self, word: &str) -> bool {
        self.words.contains(&word)
    }

    fn value(&self, name: &str) -> Option<&'a str> {
        self.words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }

    /// The choice that a value names.
    fn choice<T: std::fmt::Debug + Copy>(&self, name: &str, choices: &[T]) -> Option<T> {
        let value = self.value(name)?;
        Some(*choices.iter().find(|choice| format!("{choice:?}") == value).expect("a known value"))
    }

    fn record<'s>(&'s self, sent: Option<&'s SentFile>) -> FileRecord<'s> {
        use LocalContent::{Edited, NewerResult, Sent, Stale, Unsent};

        let compared = self.choice("compared", &[Sent, Unsent, Stale, Edited, NewerResult]).map(FileHistory::Compared);
        let basis = match sent {
            Some(sent) => OverwriteBasis::Seen(sent),
            None if self.says("appended") => OverwriteBasis::Appended,
            None if self.says("truncated") => OverwriteBasis::Truncated,
            None => OverwriteBasis::Unseen,
        };
        let earlier = if self.says("delivered") {
            EarlierDelivery::Complete
        } else if self.says("begun") {
            EarlierDelivery::Unknown
        } else {
            EarlierDelivery::Never
        };

        FileRecord {
            history: compared.or(self.value("other").map(FileHistory::OtherResult)).unwrap_or(FileHistory::Unrecorded),
            basis,
            earlier,
            is_log: self.says("log"),
            is_edited: self.says("edited"),
            is_rewritten: self.says("rewritten"),
            is_asked_again: self.says("asked-again"),
            is_earlier_result: self.says("earlier-result"),
        }
    }

    fn file_plan(&self) -> String {
        let sent = self.value("sent").map(|hash| SentFile { blob: hash.to_owned(), ..SentFile::directory(Vec::new()) });
        let command = CommandFacts {
            has_folder: self.says("folder"),
            are_named: self.says("named"),
            changes_references: self.says("references"),
            has_missed_tmp: self.says("missed-tmp"),
        };

        match plan_file(&self.record(sent.as_ref()), command, self) {
            FilePlan::Write(OverwriteBasis::Seen(_)) => "Write(Seen)".to_owned(),
            FilePlan::BackUp(OverwriteBasis::Seen(_)) => "BackUp(Seen)".to_owned(),
            plan => format!("{plan:?}"),
        }
    }

    fn removal_plan(&self) -> String {
        use PathKind::{Directory, File, Link, Nothing, Special};

        let record = RemovalRecord {
            sent: self.value("sent"),
            is_directory: self.says("directory"),
            has_changed: self.says("edited"),
        };
        let facts = RemovalFacts {
            here: self.choice("kind", &[Nothing, Directory, Link, Special]).unwrap_or(File),
            is_in_cache: self.says("InCache"),
            needs_backup: !self.says("no-backup"),
        };
        let Ok(plan) = plan_removal(record, facts, |hash| Ok::<_, Infallible>(self.here() == Some(hash)));
        format!("{plan:?}")
    }
}

impl DiskFacts for Row<'_> {
    fn has(&self, fact: DiskFact) -> bool {
        if fact == DiskFact::Exists { self.value("here").is_some() } else { self.says(&format!("{fact:?}")) }
    }

    fn result(&self) -> &str {
        self.value("result").expect("a result")
    }

    fn here(&self) -> Option<&str> {
        self.was_hashed.set(true);
        self.value("here").filter(|version| *version != "unreadable")
    }
}

#[test]
fn each_row_gets_its_plan() {
    let known = Vec::from_iter(DISK_FACTS.split(' ').chain(OTHER_FACTS.split(' ')));
    for line in ROWS.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (facts, expected) = line.split_once(" -> ").expect("FACTS -> PLAN");
        let row = Row::new(facts.split_whitespace().collect());
        assert!(row.words.iter().all(|word| word.contains('=') || known.contains(word)), "an unknown word: {line}");

        let plan = if row.says("removed") { row.removal_plan() } else { row.file_plan() };
        assert_eq!(plan, expected, "{line}");
        assert!(!(row.says("unread") && row.was_hashed.get()), "the file was hashed: {line}");
    }
}

#[test]
fn content_that_exists_only_here_is_never_replaced_without_a_backup_and_no_line_arrives_twice() {
    let facts = "sent=old log edited rewritten asked-again delivered folder named references missed-tmp AddsLines \
        Empties InCache OwnPlatform Ignored FromCommand";
    let facts = Vec::from_iter(facts.split(' '));

    for chosen in 0..1_u32 << facts.len() {
        let holding = facts.iter().enumerate().filter(|(at, _)| chosen & (1 << at) != 0).map(|(_, word)| *word);
        let row = Row::new(holding.chain(["here=mine", "result=new"]).collect());

        let plan = row.file_plan();
        assert!(!plan.starts_with("Write"), "{:?}", row.words);
        assert!(!(row.says("delivered") && plan.starts_with("Append")), "{:?}", row.words);
    }
}
