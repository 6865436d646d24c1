//! Tests the commands of README.md: reads them from the file and runs them, in order, as the users of three fresh hosts.

use crate::cookbook::read;
use crate::lan::{Lan, NAMES};
use crate::net::Family;
use rc_rig::wait::until;
use std::fs::{self, File};
use std::process::{Child, Stdio};
use std::time::Duration;

const HOSTS: usize = 3;
/// No time is promised here: reached only when something is broken, however busy the machine is.
const PATIENCE: Duration = Duration::from_secs(100);

/// The lines of each shell block of a section.
fn blocks(heading: &str) -> Vec<Vec<String>> {
    let text = read("README.md");
    let (_, rest) = text.split_once(&format!("\n## {heading}\n")).unwrap_or_else(|| panic!("no section {heading:?}"));
    let section = rest.split("\n## ").next().unwrap_or_default();
    let fenced = section.split("```").skip(1).step_by(2);
    let shell = fenced.filter_map(|block| block.strip_prefix("sh\n"));
    shell.map(|block| block.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()).collect()
}

/// The commands of the session with which the README opens, apart from the start of the node.
fn first_session() -> Vec<String> {
    let text = read("README.md");
    let block = text.split("```").find_map(|block| block.strip_prefix("console\n")).expect("a session");
    let typed = block.lines().filter_map(|line| line.strip_prefix("$ "));
    typed.filter(|line| !starts_a_node(line)).map(str::to_owned).collect()
}

/// A node in a terminal of its own, closed at the end.
struct Terminal(Child);

impl Drop for Terminal {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Terminal {
    /// Starts a node; returns when it says that it runs.
    fn open(lan: &Lan, host: usize, line: &str) -> Self {
        let path = lan.dir.path().join(NAMES[host]).with_extension("log");
        let log = File::create(&path).expect("room");
        // Without the shell between, killing the child kills the node.
        let mut command = lan.hosts[host].shell(&format!("exec {line}"));
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a file")).stderr(log);
        let mut terminal = Self(command.spawn().expect("it starts"));
        until("the node runs", PATIENCE, || {
            let text = fs::read_to_string(&path).expect("a file");
            let ended = terminal.0.try_wait().expect("a child");
            assert!(ended.is_none(), "{line}: {ended:?}\n{text}");
            if text.contains("Ctrl-C stops the node") { Ok(()) } else { Err(text) }
        });
        terminal
    }
}

/// `rc-node` without a verb.
fn starts_a_node(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next() == Some("rc-node") && words.next().is_none_or(|word| word.starts_with('-'))
}

#[test]
fn the_readme_is_short_and_its_job_is_a_tested_recipe() {
    let (readme, recipe) = (read("README.md"), read("node/docs/recipe-photos.md"));
    assert!(readme.lines().count() <= 120, "{} lines", readme.lines().count());
    let job = readme.split("```").filter_map(|block| block.strip_prefix("console\n")).nth(1).expect("a job");
    assert!(job.contains("--with") && recipe.contains(job), "{job}");
}

#[test]
fn a_newcomer_types_what_the_readme_says_and_it_works() {
    let start = blocks("Start a cluster");
    let using = [first_session(), blocks("Use it").concat()];
    let [first, others] = &start[..] else { panic!("one block for the first device, one for the others: {start:?}") };
    assert!(using.iter().flatten().count() > 3, "{using:?}");
    let Some(lan) = Lan::new(HOSTS, Family::Both) else { return };
    let (mut terminals, mut words) = (Vec::new(), String::new());
    for host in 0..HOSTS {
        for line in if host == 0 { first } else { others } {
            let line = line.replace("canal ozone lizard", &words);
            if starts_a_node(&line) {
                terminals.push(Terminal::open(&lan, host, &line));
            } else {
                lan.hosts[host].run(&line);
            }
        }
        if host == 0 {
            // It repeats the words of the open invitation.
            words = lan.hosts[0].run("rc-node invite --words");
        }
    }
    assert_eq!(terminals.len(), HOSTS, "each device runs a node");
    for host in 0..HOSTS {
        until("it sees all devices", PATIENCE, || {
            let peers = lan.hosts[host].say("rc-node peers -o json").json();
            let up = |peer: &&serde_json::Value| !matches!(peer["state"].as_str(), Some("suspect" | "dead") | None);
            let seen = peers.as_array().into_iter().flatten().filter(up).count();
            if seen == HOSTS { Ok(()) } else { Err(format!("{peers:#}")) }
        });
    }
    for host in 0..HOSTS {
        for line in using.iter().flatten() {
            assert!(!lan.hosts[host].run(line).trim().is_empty(), "{line} prints nothing");
        }
    }
}
