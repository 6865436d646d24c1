//! Recognises that a command has failed because of the device's CPU or its sandbox, of which its own errors say nothing.

use rc_node_guess::errors::surroundings::{
    SandboxRefusal, has_missed_tmp, needs_root, reports_denied_program, reports_old_cpu,
};
use rc_node_sandbox::{SandboxTier, Signal};

/// The cause of a command that [`lacks_instruction`].
pub(crate) const OLD_CPU: &str = "the device's CPU lacks an instruction that the program uses; \
    it needs a newer device, or a build for older CPUs";

/// The advice for a command that [`has_missed_tmp`].
pub(crate) const NO_TMP: &str = "commands have no /tmp on this device; use $TMPDIR, or `mktemp` without a path";

const OFFLINE: &str = "the sandbox has no network without --allow-network";

const TRACING: &str = "the sandbox lets no debugger trace a process, and no flag allows that; \
    AddressSanitizer works with --env ASAN_OPTIONS=detect_leaks=0";

/// PHP loads its extensions as `/etc/php` says.
const PHP: &str = "the sandbox may be the cause: it hides PHP's settings, which may hold passwords, \
    unless the list `software` in the device's settings has /etc/php (see `rc-node config set --help`)";

const LEVEL_1: &str = "the sandbox may be the cause: at level 1, TCP and UDP need --allow-network, the device's files \
    --allowed-path, and Unix sockets, System V IPC, terminals, `ps`, /tmp and /dev/shm need level 2; \
    `rc-node doctor` on the device says how to get that";

const INTERRUPTED: &str = "the sandbox may be the cause: at level 1, a signal can interrupt the opening or removal of a \
    file, which level 2 avoids; `rc-node doctor` on the device says how to get that";

const LEVEL_2: &str = "the sandbox may be the cause: it allows no mounts or changes to --data, and writing to \
    the device's files needs --allowed-path and --required-permissions write_files";

/// Whether a failed command, or a program in it, has ended because the CPU is too old for it.
pub(crate) fn lacks_instruction(code: i32, stderr: &str) -> bool {
    code == 128 + Signal::ILL.as_raw() || reports_old_cpu(stderr)
}

/// The reason why a command that has succeeded on Android may have a wrong result.
pub(crate) fn android_hint(stderr: &str) -> Option<&'static str> {
    let refused = || reports_denied_program(stderr).then_some("Android has denied a program a permission");
    has_missed_tmp(stderr).then_some(NO_TMP).or_else(refused)
}

/// Whether commands can write to `/tmp`.
pub(crate) fn has_tmp(tier: SandboxTier) -> bool {
    tier != SandboxTier::Filters && !rc_node_base::system::android::is_android()
}

/// Says what the sandbox refuses and what allows it, if a failed command has reported such an error.
pub(crate) fn sandbox_hint(tier: SandboxTier, has_network: bool, output: &str) -> Option<&'static str> {
    match tier {
        SandboxTier::Limits => (!has_tmp(tier) && has_missed_tmp(output)).then_some(NO_TMP),
        _ if !has_network && SandboxRefusal::Network.is_reported_in(output) => Some(OFFLINE),
        _ if SandboxRefusal::Tracing.is_reported_in(output) => Some(TRACING),
        _ if SandboxRefusal::PhpSettings.is_reported_in(output) => Some(PHP),
        SandboxTier::Filters if SandboxRefusal::Interruption.is_reported_in(output) => Some(INTERRUPTED),
        SandboxTier::Filters => SandboxRefusal::AtLevel1.is_reported_in(output).then_some(LEVEL_1),
        SandboxTier::Namespaces => SandboxRefusal::AtLevel2.is_reported_in(output).then_some(LEVEL_2),
    }
}

/// The advice for the program of an image that has failed with these errors.
pub(crate) fn image_hint(stderr: &str) -> Option<&'static str> {
    needs_root(stderr).then_some(
        "an image runs as one ordinary user, and this one needs root or several users; write the command of its program after --",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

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
