//! Reads the errors that a device's CPU, its sandbox or its operating system may have caused.

use super::{contains_any, last_lines_with};
use rc_node_base::system::programs::is_listed_name;

/// Words with which shells, `make`, `xargs` and process pools report SIGILL, and with which glibc, NumPy and TensorFlow
/// refuse a CPU.
const OLD_CPU_WORDS: [&str; 7] = [
    "Illegal instruction",
    "SIGILL",
    "terminated by signal 4",
    "CPU ISA level is lower than required",
    "CPU does not support x86-64-v",
    "NumPy was built with baseline optimizations",
    "but these aren't available on your machine",
];

const OFFLINE_WORDS: [&str; 7] = [
    "Network is unreachable",
    "failure in name resolution",
    "Name or service not known",
    "Could not resolve host",
    "ENETUNREACH",
    "ENOTFOUND",
    "EAI_AGAIN",
];
const TRACING_WORDS: [&str; 3] = ["PTRACE_TRACEME", "ptrace: ", "under ptrace"];
const PHP_WORDS: [&str; 3] = ["Call to undefined function", "Uncaught Error: Class", "could not find driver"];
const LEVEL_1_WORDS: [&str; 10] = [
    "Permission denied",
    "Operation not permitted",
    "EACCES",
    "EPERM",
    "out of pty devices",
    // From `ps`, which cannot list `/proc`.
    "mount -t proc",
    "fatal library error",
    // GnuPG, R and Node.js get no socket.
    "connect to the agent",
    "creation of server socket failed",
    "uv_interface_addresses",
];
const INTERRUPTED_WORDS: [&str; 2] = ["Interrupted system call", "EINTR"];
const LEVEL_2_WORDS: [&str; 4] = ["Read-only file system", "EROFS", "Operation not permitted", "EPERM"];

/// A kind of error that a sandbox can cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SandboxRefusal {
    /// A host cannot be resolved or reached.
    Network,
    /// A debugger cannot trace a process.
    Tracing,
    /// PHP lacks an extension, because its settings are hidden.
    PhpSettings,
    /// A signal has interrupted a system call.
    Interruption,
    /// Any other refusal of a sandbox with filters.
    AtLevel1,
    /// Any other refusal of a sandbox with namespaces.
    AtLevel2,
}

impl SandboxRefusal {
    /// Whether one of the last lines of the output looks like such an error.
    pub fn is_reported_in(self, output: &str) -> bool {
        let phrases: &[&str] = match self {
            Self::Network => &OFFLINE_WORDS,
            Self::Tracing => &TRACING_WORDS,
            Self::PhpSettings => &PHP_WORDS,
            Self::Interruption => &INTERRUPTED_WORDS,
            Self::AtLevel1 => &LEVEL_1_WORDS,
            Self::AtLevel2 => &LEVEL_2_WORDS,
        };
        last_lines_with(output, phrases).next().is_some()
    }
}

/// Whether a program seems to have ended because the CPU lacks an instruction.
pub fn reports_old_cpu(stderr: &str) -> bool {
    last_lines_with(stderr, &OLD_CPU_WORDS).next().is_some()
}

/// Whether a program has reported a denied permission under its own name. Android refuses calls that other systems allow,
/// such as that of `ln`.
pub fn reports_denied_program(stderr: &str) -> bool {
    stderr.lines().any(|line| {
        line.ends_with(": Permission denied") && line.split_once(": ").is_some_and(|(by, _)| is_listed_name(by))
    })
}

/// Whether a shell or `mktemp` could not make a file in `/tmp`. A script then goes on without that file.
pub fn has_missed_tmp(stderr: &str) -> bool {
    let is_report = |(before, after): (&str, &str)| {
        let is_of_bash = before.contains(": line ") && before.trim_end_matches(": ").ends_with(char::is_numeric);
        let is_of_others = before.ends_with("t create ")
            || after.contains(": create: ")
            || before.starts_with("mktemp: ") && !before.contains('/');
        after.starts_with('/') && (is_of_bash || is_of_others)
    };
    stderr.lines().filter_map(|line| line.split_once("/tmp")).any(is_report)
}

/// Whether a program seems to have failed because it is not root, or cannot switch to another user.
pub fn needs_root(stderr: &str) -> bool {
    const OF_USERS: [&str; 8] =
        ["su: ", "sudo: ", "runuser: ", "superuser priv", "be root", "as root", "only root", "are you root"];
    contains_any(&stderr.to_ascii_lowercase(), &OF_USERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_reports_of_shells_show_that_tmp_was_missed() {
        for (stderr, expected) in [
            ("./a: 2: cannot create /tmp/s: Directory nonexistent", true),
            ("./a: line 2: /tmp/s: Permission denied", true),
            ("W: ./a[2]: /tmp/s: create: No such file or directory", true),
            ("mktemp: failed to create file via template '/tmp/s.XXX': Permission denied", true),
            ("./a: 2: cannot create out/tmp/s: Directory nonexistent", false),
            ("warning: no cache in /tmp/s: Permission denied", false),
        ] {
            assert_eq!(has_missed_tmp(stderr), expected, "{stderr}");
        }
    }
}
