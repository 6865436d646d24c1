//! The releases since b447ad51 are oracles: a command line gives the same exit code, standard output, files and number
//! of effects today, or `tests/cases/releases/accepted.txt` says why not.
//!
//! An ordinary run compares a sample with the recorded answers of the releases. `.ci/run programs` compares all lines,
//! and those of the differential test, with their programs; with `UPDATE_ANSWERS=1`, that test records the answers.
//! `RC_TEST_LINES='NAME…'` limits it to some lines.

use crate::differential::case::{Case, cases};
use crate::old_version::release;
use crate::trio::{PATIENCE, address, device};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use rc_rig::device::{Device, finish, tested_program};
use rc_rig::receiver::WebhookReceiver;
use rc_rig::served::SERVING;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

const VERSIONS: [&str; 6] = ["0.1.0+b447ad51", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"];
const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cases/releases");
const GENERATED_CASES: usize = 60;
/// Lists all but backups, with modes, checksums and the targets of links.
const LIST_FILES: &str =
    r"find . -name .rc-node-backup -prune -o -type f -printf '%m ' -exec cksum {} \; -o -printf '%y%m %p %l\n'";

/// The lines of a file in [`CASES`], each split after its name.
fn entries(file: &str) -> Vec<(String, String)> {
    let text = fs::read_to_string(Path::new(CASES).join(file)).expect("the file is there");
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| line.split_once(": ").expect("NAME: TEXT"))
        .map(|(name, text)| (name.into(), text.into()))
        .collect()
}

/// The lines of `programs.txt` that a release is compared on.
fn lines_for(version: &str) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    for (name, text) in entries("programs.txt") {
        if name != "since" {
            lines.push((name, text));
        } else if !VERSIONS.iter().skip_while(|since| **since != text).any(|later| *later == version) {
            break;
        }
    }
    lines
}

fn has_line(version: &str, name: &str) -> bool {
    lines_for(version).iter().any(|(other, _)| other.split(' ').next() == Some(name))
        || (0..GENERATED_CASES).any(|number| name == format!("generated-{number}"))
}

fn is_recorded(name: &str) -> bool {
    !name.contains(' ') || name.ends_with(" unequal")
}

/// The outcome of a command line.
struct LineAnswer {
    code: i32,
    out: String,
    /// The entries that it has added (`+`) and removed (`-`).
    files: Vec<String>,
    /// How often it has run `$EFFECT`.
    effects: usize,
    err: String,
}

impl LineAnswer {
    /// The parts that are compared.
    fn text(&self) -> String {
        let text = json!([self.code, self.out, self.files]).to_string();
        if self.effects == 0 { text } else { format!("{text} effects={}", self.effects) }
    }
}

/// A node of one version, with its Python package.
struct VersionedNode {
    node: Device,
    sources: PathBuf,
    _dir: tempfile::TempDir,
}

impl VersionedNode {
    fn start(program: PathBuf, sources: PathBuf, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, "attic", flags);
        node.program = program;
        node.start();
        Self { node, sources, _dir: dir }
    }

    fn today() -> Self {
        Self::start(tested_program(), Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &SERVING)
    }

    fn released() -> Self {
        let (program, version) = release();
        let sources = env::var_os("RC_TEST_RELEASE").expect("RC_TEST_RELEASE names its sources");
        let flags = if version == VERSIONS[0] { ["--allow", "command,network_access"] } else { SERVING };
        Self::start(program, sources.into(), &flags)
    }

    /// A new cluster of this version. `attic` is faster and has the program `rare`; `barn` lacks it and has no sandbox.
    fn unequal_pair(&self, dir: &tempfile::TempDir) -> [Device; 2] {
        let programs = dir.path().join("bin").display().to_string();
        fs::create_dir(&programs).expect("it is new");
        rc_rig::executable::write(&dir.path().join("bin/rare"), "#!/bin/sh\necho rare \"$@\"\n");
        // The commands of root run as another user.
        assert!(rc_rig::succeeds(&format!("chmod -R 755 '{}'", dir.path().display())));

        let mut pair = ["attic", "barn"].map(|name| device(dir, name, &SERVING));
        pair.iter_mut().for_each(|node| node.program.clone_from(&self.node.program));
        let [attic, barn] = &mut pair;
        attic.flags.extend(["--speed=200".to_owned(), format!("--software={programs}")]);
        attic.start();
        barn.join(&attic.ticket());
        barn.flags.push(format!("--peer={}", address(attic)));
        barn.prefix = rc_rig::sandbox_level::at_level(0);
        barn.start();

        until("both take commands", PATIENCE, || match attic.say(&["exec", "--all", "--", "echo", "up"]) {
            said if said.out.matches("up\n").count() == 2 => Ok(()),
            said => Err(format!("{said:?}")),
        });
        pair
    }

    fn run_line(&self, name: &str, line: &str) -> LineAnswer {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let pair = name.ends_with(" unequal").then(|| self.unequal_pair(&dir));
        let place = Workplace::new(pair.as_ref().map_or(&self.node, |[attic, _]| attic));
        let counter = WebhookReceiver::start();

        let bash = |line: &str| {
            let mut command = place.command("exec bash -c \"$0\"");
            command.arg(format!(". '{CASES}/prelude.sh'\n{line}")).env("PYTHONPATH", self.sources.join("node/python"));
            command.env("EFFECT", format!("answer=$(curl -sd 1 {})", counter.url()));
            command.env("RECEIVER", counter.url());
            command
        };
        assert_eq!(finish(bash("plant"), b"").code, 0);
        let answer = observe(&place, bash(line));
        LineAnswer { effects: counter.messages().len(), ..answer }
    }

    fn run_case(&self, case: &Case, verb: &str) -> LineAnswer {
        let place = Workplace::new(&self.node);
        case.plant(&place.here);
        let mut command = place.command("exec rc-node \"$0\" \"$@\"");
        command.args(verb.split(' '));
        if verb == "exec" {
            let file = case.files()[0].display().to_string();
            command.args(["--in", &format!("{file}:{file}"), "--out", "**", "--", "bash", "-c", &case.line_for(&file)]);
        } else {
            command.args(case.deletes.then_some("--delete")).arg(case.line()).args(case.files());
        }
        observe(&place, command)
    }
}

fn observe(place: &Workplace<'_>, command: Command) -> LineAnswer {
    let list = || BTreeSet::from_iter(place.ok(LIST_FILES).lines().map(|line| line.trim_end().to_owned()));
    let before = list();
    let said = finish(command, b"");
    let after = list();

    let removed = before.difference(&after).map(|entry| format!("-{entry}"));
    let files = removed.chain(after.difference(&before).map(|entry| format!("+{entry}"))).collect();
    LineAnswer { code: said.code, out: said.out, files, effects: 0, err: said.err }
}

/// An entry of `accepted.txt`.
#[derive(Default)]
struct AcceptedDifference {
    version: String,
    names: Vec<String>,
    why: String,
    says: String,
    gives: Option<String>,
}

fn accepted() -> Vec<AcceptedDifference> {
    let mut all: Vec<AcceptedDifference> = Vec::new();
    for (field, text) in entries("accepted.txt") {
        match (field.trim_start(), all.last_mut()) {
            ("why", Some(entry)) => entry.why = text,
            ("says", Some(entry)) => entry.says = text,
            ("gives", Some(entry)) => entry.gives = Some(text),
            _ => {
                let names = text.split(' ').map(str::to_owned).collect();
                all.push(AcceptedDifference { version: field, names, ..AcceptedDifference::default() });
            }
        }
    }
    all
}

/// The complaint about today's answer to a line, if any.
fn judge(name: &str, version: &str, then: &str, today: &LineAnswer) -> Option<String> {
    let name = name.split(' ').next().unwrap_or_default();
    let entry =
        accepted().into_iter().find(|entry| entry.version == version && entry.names.iter().any(|it| it == name));
    let now = today.text();
    let what = match entry {
        None if now != then => "differs".to_owned(),
        Some(_) if now == then => "is the same, so remove it from accepted.txt".to_owned(),
        Some(entry) if !today.err.contains(&entry.says) => format!("does not say {:?}", entry.says),
        Some(AcceptedDifference { gives: Some(gives), .. }) if gives != now => format!("does not give {gives}"),
        _ => return None,
    };
    Some(format!("{name} {what}\n  {version}: {then}\n  today: {now}\n  {:?}\n", today.err))
}

#[test]
fn each_accepted_difference_has_a_line_a_reason_and_an_expected_answer() {
    let all = accepted();
    for (entry, name) in all.iter().flat_map(|entry| entry.names.iter().map(move |name| (entry, name))) {
        let is_known = has_line(&entry.version, name);
        assert!(is_known && VERSIONS.contains(&&*entry.version) && !entry.why.is_empty(), "{name}");

        let compared = VERSIONS.iter().filter(|version| has_line(version, name)).count();
        let has_oracle = all.iter().filter(|other| other.names.contains(name)).count() < compared;
        assert!(has_oracle || entry.gives.is_some(), "{name} differs from all releases, so it needs `gives`");
    }

    for version in VERSIONS {
        let names: Vec<_> =
            lines_for(version).into_iter().map(|(name, _)| name).filter(|name| is_recorded(name)).collect();
        assert_eq!(Vec::from_iter(entries(&format!("{version}.txt")).into_iter().map(|(name, _)| name)), names);
    }
}

#[test]
fn each_step_of_an_upgrade_has_a_compared_line() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/docs/reference/devices/upgrading.md");
    let page = fs::read_to_string(page).expect("the page is there");
    let section = page.split("\n### ").find(|it| it.starts_with("To keep things working")).expect("the section");
    let steps = Vec::from_iter(section.split("\n- ").skip(1));

    let listed = entries("steps.txt");
    assert_eq!(steps.len(), listed.len(), "steps.txt has an entry for each step");
    for (step, (words, names)) in steps.iter().zip(&listed) {
        assert!(step.contains(words), "{words}\n{step}");
        assert!(names.split(' ').all(|name| has_line(VERSIONS[VERSIONS.len() - 1], name)), "{names}");
    }
}

#[test]
#[ignore = "needs Python, git, curl and sandbox level 2"]
fn a_sample_of_lines_gives_the_recorded_answers() {
    let today = VersionedNode::today();
    rc_rig::needs!(Python, Program("git"), Program("curl"), SandboxLevel(2, today.node.sandbox_level()));
    let recorded = VERSIONS.map(|version| (version, BTreeMap::from_iter(entries(&format!("{version}.txt")))));

    let mut complaints = String::new();
    let lines = lines_for(VERSIONS[VERSIONS.len() - 1]);
    for (name, line) in rc_rig::sample::sampled(lines.iter().filter(|(name, _)| is_recorded(name))) {
        let answer = today.run_line(name, line);
        complaints.extend(recorded.iter().filter_map(|(version, all)| judge(name, version, all.get(name)?, &answer)));
    }
    assert!(complaints.is_empty(), "{complaints}");
}

#[test]
#[ignore = "compares with a release"]
fn all_lines_give_the_answers_of_the_release() {
    let version = release().1;
    let [old, today] = [VersionedNode::released(), VersionedNode::today()];
    rc_rig::needs!(Python, Program("git"), Program("curl"), SandboxLevel(2, today.node.sandbox_level()));

    let mut complaints = String::new();
    let mut answers = Vec::new();
    let file = format!("{version}.txt");
    let chosen = env::var("RC_TEST_LINES");
    for (name, line) in lines_for(&version) {
        if chosen.as_ref().is_ok_and(|names| !names.split(' ').any(|it| name.split(' ').next() == Some(it))) {
            answers.extend(entries(&file).into_iter().find(|(recorded, _)| *recorded == name));
            continue;
        }

        let [mut then, mut now] = [&old, &today].map(|node| node.run_line(&name, &line));
        if name.ends_with(" grows") {
            assert!(!then.out.is_empty(), "{name}: {}", then.err);
            then.out = then
                .out
                .split_inclusive('\n')
                .filter(|line| !now.out.split_inclusive('\n').any(|own| own == *line))
                .collect();
            now.out.clear();
        }
        complaints.extend(judge(&name, &version, &then.text(), &now));
        answers.extend(is_recorded(&name).then(|| (name, then.text())));
    }

    if env::var_os("UPDATE_ANSWERS").is_some() {
        let lines: Vec<_> = answers.iter().map(|(name, text)| format!("{name}: {text}\n")).collect();
        fs::write(Path::new(CASES).join(&file), lines.concat()).expect("room");
    }
    let recorded = entries(&file);
    answers.retain(|answer| !recorded.contains(answer));
    assert!(complaints.is_empty() && answers.is_empty(), "{complaints}not recorded in {file}: {answers:#?}");
}

#[test]
#[ignore = "compares with a release"]
fn generated_lines_give_the_answers_of_the_release() {
    let version = release().1;
    let nodes = [VersionedNode::released(), VersionedNode::today()];
    let mut runner = TestRunner::deterministic();

    let mut complaints = String::new();
    let mut with_results = 0;
    for number in 0..GENERATED_CASES {
        let case = cases(3, true).new_tree(&mut runner).expect("a case").current();
        let verb = ["map -j1", "map -j1 --in .", "exec"][number % 3];
        let [then, now] = nodes.each_ref().map(|node| node.run_case(&case, verb));
        with_results += usize::from(!now.files.is_empty());
        let complaint = judge(&format!("generated-{number}"), &version, &then.text(), &now);
        complaints.extend(complaint.map(|text| format!("{text}  {verb} {}\n", case.line())));
    }
    assert!(with_results * 2 > GENERATED_CASES, "only {with_results} lines have changed a file");
    assert!(complaints.is_empty(), "{complaints}");
}
