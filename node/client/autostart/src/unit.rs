//! A unit as data: its file, the commands that start and stop it, and where its log is. Each service manager has a
//! module that makes one; nothing here reads or runs anything.

use super::host::AutostartHost;
use super::{launchd, openrc, systemd, task_scheduler, termux};
use rc_scheduler::shell_word;
use std::path::PathBuf;

/// The unit's name with every service manager.
pub const NAME: &str = "rc-node";

/// How the unit starts the node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitLaunch {
    /// The program's path.
    pub program: String,
    /// Its arguments.
    pub args: Vec<String>,
    /// The user that a unit of the system runs as, if not root.
    pub user: Option<String>,
    /// `HOME`, for a unit of the system that runs as root: service managers set it only for other users.
    pub home: Option<String>,
    /// The file for its output, where the service manager keeps none.
    pub log: String,
}

/// A command of a service manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManagerCommand {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Whether the operation fails with it.
    pub must_succeed: bool,
}

/// Where the node's output goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnitLog {
    /// A command prints it. It takes the options `-n` and `-f`.
    Command(Vec<String>),
    /// To this file; `None` is the unit's own in the data directory.
    File(Option<PathBuf>),
}

/// The step that is left to the owner so that the unit starts at boot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootPrerequisite {
    /// Nothing.
    Nothing,
    /// This one, unless the command prints `yes`.
    Unless(Vec<String>, &'static str),
    /// This one; the system does not tell whether it is done.
    Always(&'static str),
}

/// The unit with one service manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AutostartUnit {
    /// The service manager's name.
    pub manager: &'static str,
    /// The only file that `install` writes.
    pub file: PathBuf,
    /// Whether that file is a program.
    pub is_executable: bool,
    /// How a comment begins and ends in the file.
    pub comment: (&'static str, &'static str),
    /// The text of the file.
    pub text: String,
    /// Run after the file is written.
    pub start: Vec<ManagerCommand>,
    /// Run when the node has answered.
    pub settle: Vec<ManagerCommand>,
    /// Restarts the node; if it is empty, `stop` and `start` do.
    pub restart: Vec<ManagerCommand>,
    /// Run before the file is removed.
    pub stop: Vec<ManagerCommand>,
    /// Succeeds as long as a unit that was stopped cannot be started again, where `stop` does not wait for that.
    pub is_loaded: Option<Vec<String>>,
    /// Run after the file is removed.
    pub forget: Vec<ManagerCommand>,
    /// Succeeds while the unit runs; `None` if only the node can tell.
    pub is_running: Option<Vec<String>>,
    /// Where the output goes.
    pub log: UnitLog,
    /// The step that is left to the owner.
    pub needs: BootPrerequisite,
}

/// Makes the unit of one service manager, for the system or for the user.
type UnitFactory = fn(&AutostartHost, system: bool, &UnitLaunch) -> AutostartUnit;

/// Service managers, each with a program that only its systems have. Termux comes first, because it can also have
/// programs of the others.
const MANAGERS: [(&str, UnitFactory); 4] = [
    ("termux-wake-lock", termux::unit),
    ("launchctl", launchd::unit),
    ("systemctl", systemd::unit),
    ("rc-update", openrc::unit),
];

/// The unit on this device; `None` without a known service manager.
pub fn unit(host: &AutostartHost, system: bool, start: &UnitLaunch) -> Option<AutostartUnit> {
    // Not by its program, which Linux under WSL finds, too.
    if cfg!(windows) {
        return Some(task_scheduler::unit(host, system, start));
    }
    let (_, make) = MANAGERS.iter().find(|(program, _)| host.program(program).is_some())?;
    Some(make(host, system, start))
}

/// A command as its words.
pub(super) fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(ToString::to_string).collect()
}

/// A command that must succeed.
pub(super) fn must(command: &[&str]) -> ManagerCommand {
    ManagerCommand { words: words(command), must_succeed: true }
}

/// A command that may fail.
pub(super) fn may(command: &[&str]) -> ManagerCommand {
    ManagerCommand { words: words(command), must_succeed: false }
}

/// A command line as a shell reads it back.
pub(super) fn shell_line(start: &UnitLaunch) -> String {
    let words = std::iter::once(&start.program).chain(&start.args);
    words.map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}
