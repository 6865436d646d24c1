//! Recognises that a command has failed because of the device's CPU or its sandbox, of which its own errors say nothing.

use rc_node_base::system::programs::is_listed_name;
use rc_node_sandbox::{SandboxTier, Signal};

/// The cause of a command that [`lacks_instruction`].
pub(super) const OLD_CPU: &str = "the device's CPU lacks an instruction that the program uses; \
    it needs a newer device, or a build for older CPUs";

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
/// The lines at the end of the output in which words count. Node.js prints a stack after its message.
pub(super) const LAST_LINES: usize = 25;

/// The advice for a command that [`has_missed_tmp`].
pub(super) const NO_TMP: &str = "commands have no /tmp on this device; use $TMPDIR, or `mktemp` without a path";

const OFFLINE_WORDS: [&str; 7] = [
    "Network is unreachable",
    "failure in name resolution",
    "Name or service not known",
    "Could not resolve host",
    "ENETUNREACH",
    "ENOTFOUND",
    "EAI_AGAIN",
];
const OFFLINE: &str = "the sandbox has no network without --allow-network";

const TRACING_WORDS: [&str; 3] = ["PTRACE_TRACEME", "ptrace: ", "under ptrace"];
const TRACING: &str = "the sandbox lets no debugger trace a process, and no flag allows that; \
    AddressSanitizer works with --env ASAN_OPTIONS=detect_leaks=0";

/// PHP loads its extensions as `/etc/php` says.
const PHP_WORDS: [&str; 3] = ["Call to undefined function", "Uncaught Error: Class", "could not find driver"];
const PHP: &str = "the sandbox may be the cause: it hides PHP's settings, which may hold passwords, \
    unless the list `software` in the device's settings has /etc/php (see `rc-node config set --help`)";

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
const LEVEL_1: &str = "the sandbox may be the cause: at level 1, TCP and UDP need --allow-network, the device's files \
    --allowed-path, and Unix sockets, System V IPC, terminals, `ps`, /tmp and /dev/shm need level 2; \
    `rc-node doctor` on the device says how to get that";

const INTERRUPTED_WORDS: [&str; 2] = ["Interrupted system call", "EINTR"];
const INTERRUPTED: &str = "the sandbox may be the cause: at level 1, a signal can interrupt the opening or removal of a \
    file, which level 2 avoids; `rc-node doctor` on the device says how to get that";

const LEVEL_2_WORDS: [&str; 4] = ["Read-only file system", "EROFS", "Operation not permitted", "EPERM"];
const LEVEL_2: &str = "the sandbox may be the cause: it allows no mounts or changes to --data, and writing to \
    the device's files needs --allowed-path and --required-permissions write_files";

/// Words with which programs report that they cannot create a file or directory, because something is in its place.
const TAKEN_WORDS: [&str; 5] =
    ["File exists", "already exists", "are the same file", "Read-only file system", "Device or resource busy"];
/// `make` and shells add their own lines to such a report.
const TAKEN_LINES: usize = 3;

/// The line in which a failed program has reported that a path is taken.
pub(super) fn report_of_taken_path(stderr: &str) -> Option<&str> {
    stderr.lines().rev().take(TAKEN_LINES).find(|line| TAKEN_WORDS.iter().any(|words| line.contains(words)))
}

/// Whether a failed command, or a program in it, has ended because the CPU is too old for it.
pub(super) fn lacks_instruction(code: i32, stderr: &str) -> bool {
    code == 128 + Signal::ILL.as_raw() || ends_with_any(stderr, &OLD_CPU_WORDS)
}

/// The reason why a command that has succeeded on Android may have a wrong result.
pub(super) fn android_hint(stderr: &str) -> Option<&'static str> {
    // Android refuses calls that other systems allow, such as that of `ln`.
    let is_refusal = |line: &str| {
        line.ends_with(": Permission denied") && line.split_once(": ").is_some_and(|(by, _)| is_listed_name(by))
    };
    let refused = || stderr.lines().any(is_refusal).then_some("Android has denied a program a permission");
    has_missed_tmp(stderr).then_some(NO_TMP).or_else(refused)
}

/// Whether a shell or `mktemp` could not make a file in `/tmp`. A script then goes on without that file.
fn has_missed_tmp(stderr: &str) -> bool {
    let is_report = |(before, after): (&str, &str)| {
        let is_of_bash = before.contains(": line ") && before.trim_end_matches(": ").ends_with(char::is_numeric);
        let is_of_others = before.ends_with("t create ")
            || after.contains(": create: ")
            || before.starts_with("mktemp: ") && !before.contains('/');
        after.starts_with('/') && (is_of_bash || is_of_others)
    };
    stderr.lines().filter_map(|line| line.split_once("/tmp")).any(is_report)
}

/// Whether commands can write to `/tmp`.
pub(super) fn has_tmp(tier: SandboxTier) -> bool {
    tier != SandboxTier::Filters && !rc_node_base::system::android::is_android()
}

/// Says what the sandbox refuses and what allows it, if a failed command has reported such an error.
pub(super) fn sandbox_hint(tier: SandboxTier, has_network: bool, output: &str) -> Option<&'static str> {
    match tier {
        SandboxTier::Limits => (!has_tmp(tier) && has_missed_tmp(output)).then_some(NO_TMP),
        _ if !has_network && ends_with_any(output, &OFFLINE_WORDS) => Some(OFFLINE),
        _ if ends_with_any(output, &TRACING_WORDS) => Some(TRACING),
        _ if ends_with_any(output, &PHP_WORDS) => Some(PHP),
        SandboxTier::Filters if ends_with_any(output, &INTERRUPTED_WORDS) => Some(INTERRUPTED),
        SandboxTier::Filters => ends_with_any(output, &LEVEL_1_WORDS).then_some(LEVEL_1),
        SandboxTier::Namespaces => ends_with_any(output, &LEVEL_2_WORDS).then_some(LEVEL_2),
    }
}

fn ends_with_any(output: &str, words: &[&str]) -> bool {
    output.lines().rev().take(LAST_LINES).any(|line| words.iter().any(|word| line.contains(word)))
}

/// The advice for the program of an image that has failed with these errors.
pub(super) fn image_hint(stderr: &str) -> Option<&'static str> {
    const OF_USERS: [&str; 8] =
        ["su: ", "sudo: ", "runuser: ", "superuser priv", "be root", "as root", "only root", "are you root"];
    let said = stderr.to_ascii_lowercase();
    OF_USERS.iter().any(|words| said.contains(words)).then_some(
        "an image runs as one ordinary user, and this one needs root or several users; write the command of its program after --",
    )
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

    #[test]
    fn the_sandbox_is_named_only_for_errors_that_it_causes() {
        for (tier, has_network, stderr, expected) in [
            (SandboxTier::Namespaces, false, "curl: (6) Could not resolve host: a", Some(OFFLINE)),
            (SandboxTier::Namespaces, true, "curl: (6) Could not resolve host: a", None),
            (SandboxTier::Namespaces, false, "mkdir: /a: Read-only file system", Some(LEVEL_2)),
            (SandboxTier::Namespaces, false, "sh: ./a: Permission denied", None),
            (SandboxTier::Filters, false, "sh: /tmp/a: Permission denied", Some(LEVEL_1)),
            (SandboxTier::Filters, false, "gpg: can't connect to the agent: General error", Some(LEVEL_1)),
            (SandboxTier::Filters, false, "open: Interrupted system call", Some(INTERRUPTED)),
            (SandboxTier::Namespaces, false, "read: Interrupted system call", None),
            (
                SandboxTier::Filters,
                false,
                "strace: ptrace(PTRACE_TRACEME, ...): Operation not permitted",
                Some(TRACING),
            ),
            (
                SandboxTier::Namespaces,
                false,
                "==8==HINT: LeakSanitizer does not work under ptrace (strace",
                Some(TRACING),
            ),
            (SandboxTier::Namespaces, false, "Uncaught Error: Call to undefined function ctype_digit()", Some(PHP)),
            (SandboxTier::Limits, false, "sh: /tmp/a: Permission denied", None),
        ] {
            assert_eq!(sandbox_hint(tier, has_network, stderr), expected, "{stderr}");
        }
    }
}
