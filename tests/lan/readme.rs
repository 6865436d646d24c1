//! Tests the commands of README.md: reads them from the file and runs them, in order, as the users of three fresh hosts.

use crate::lan::{Lan, NAMES};
use crate::net::Family;
use crate::wait::until;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

const HOSTS: usize = 3;
/// No time is promised here: reached only when something is broken, however busy the machine is.
const PATIENCE: Duration = Duration::from_secs(100);

/// The lines of each shell block of a section.
fn blocks(heading: &str) -> Vec<Vec<String>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a crate lies in the repository");
    let text = fs::read_to_string(path.join("README.md")).expect("the README");
    let (_, rest) = text.split_once(&format!("\n## {heading}\n")).unwrap_or_else(|| panic!("no section {heading:?}"));
    let section = rest.split("\n## ").next().unwrap_or_default();
    let fenced = section.split("```").skip(1).step_by(2);
    let shell = fenced.filter_map(|block| block.strip_prefix("sh\n"));
    shell.map(|block| block.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()).collect()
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
    /// Starts a node; returns when it has printed a ticket.
    fn open(lan: &Lan, host: usize, line: &str) -> (Self, String) {
        let path = lan.dir.path().join(NAMES[host]).with_extension("log");
        let log = File::create(&path).expect("room");
        // Without the shell between, killing the child kills the node.
        let mut command = lan.hosts[host].shell(&format!("exec {line}"));
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a file")).stderr(log);
        let mut terminal = Self(command.spawn().expect("it starts"));
        let (ticket, _) = until("the node prints a ticket", PATIENCE, || {
            let text = fs::read_to_string(&path).expect("a file");
            let ended = terminal.0.try_wait().expect("a child");
            assert!(ended.is_none(), "{line}: {ended:?}\n{text}");
            let ticket = text.split_whitespace().find(|word| word.starts_with("rc1"));
            ticket.map(str::to_owned).ok_or(text.clone())
        });
        (terminal, ticket)
    }
}

/// `rc-node` without a verb.
fn starts_a_node(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next() == Some("rc-node") && words.next().is_none_or(|word| word.starts_with('-'))
}

#[test]
fn a_newcomer_types_what_the_readme_says_and_it_works() {
    let (start, using) = (blocks("Start a cluster"), blocks("Use it"));
    let [first, others] = &start[..] else { panic!("one block for the first device, one for the others: {start:?}") };
    assert!(using.iter().flatten().count() > 3, "{using:?}");
    let Some(lan) = Lan::new(HOSTS, Family::Both) else { return };
    let (mut terminals, mut ticket) = (Vec::new(), None);
    for host in 0..HOSTS {
        for line in if host == 0 { first } else { others } {
            let line = line.replace("TICKET", ticket.as_deref().unwrap_or("TICKET"));
            if starts_a_node(&line) {
                let (terminal, printed) = Terminal::open(&lan, host, &line);
                terminals.push(terminal);
                ticket.get_or_insert(printed);
            } else {
                lan.hosts[host].run(&line);
            }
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
