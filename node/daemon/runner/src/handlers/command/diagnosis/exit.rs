//! Says why a command has ended that ended by itself. Pure: [`diagnose`] gets all facts as values.
//!
//! Exit codes, signals and the kernel's counters are observed. Words in the output only give a hint and a suspected cause,
//! and fail no command, except for a shell's own report of a missing program, and the report of a killed program if
//! one of the command's processes has ended during a kill for memory.

use rc_node_guess::errors::memory::{ends_with_failed_allocation, has_shell_reported_kill, mentions_kill};
use rc_node_guess::errors::{missing_program, python};
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_model::command::result::MissingSoftware;
use rc_node_model::command::software_request::{MissingModule, SoftwareRequest};
use rc_node_sandbox::{Signal, VICTIM_BYTES_MIN};
use rc_scheduler::{AttemptOutcome, RerunCause};

use super::kill_watch::KillFinding;
use super::{missing, surroundings};

/// The exit code of a process that got `SIGKILL`, and of a shell whose last program did.
pub(crate) const KILLED_CODE: i32 = 128 + 9;

/// The facts about the end of a command.
#[derive(Clone, Copy)]
pub(crate) struct ExitFacts<'a> {
    pub(crate) argv: &'a [String],
    pub(crate) software: &'a SoftwareRequest,
    /// Begins the advice about a missing program.
    pub(crate) software_remark: &'a str,
    pub(crate) code: i32,
    pub(crate) signal: Option<i32>,
    pub(crate) stdout: &'a str,
    pub(crate) stderr: &'a str,
    /// The text of the scripts for which a shell has reported a missing program.
    pub(crate) scripts: &'a str,
    /// Whether the system has killed any process for memory meanwhile; `None` if it does not say.
    pub(crate) has_system_killed: Option<bool>,
    /// Whether it has killed one of the command.
    pub(crate) memory_kill: KillFinding,
    /// A second run may show whether such a kill has hit the command.
    pub(crate) may_test_kill: bool,
    /// It has the device to itself, so a lack of memory rules the device out.
    pub(crate) is_alone: bool,
    pub(crate) peak_bytes: u64,
    pub(crate) has_memory_limit: bool,
    pub(crate) is_android: bool,
    /// The names in the command and its scripts, if a signal may have ended it.
    pub(crate) needs: &'a ShellNeeds,
    pub(crate) has_outside_effects: bool,
}

impl ExitFacts<'_> {
    /// Whether the command may have sent itself the signal that ended it. No system names the sender, and
    /// `timeout -s KILL` kills its whole process group.
    fn may_be_own_kill(&self) -> bool {
        let has_none_killed = self.has_system_killed == Some(false) && self.memory_kill != KillFinding::Certain;
        let is_unexplained = self.code == KILLED_CODE && has_none_killed;
        self.needs.has_own_timeout() || self.has_outside_effects && (is_unexplained || self.needs.sends_signals())
    }

    /// Whether the command itself reports the kill of one of its processes, and the system does not contradict.
    fn reports_kill(&self) -> bool {
        let is_killed = self.code == KILLED_CODE;
        match self.memory_kill {
            KillFinding::Spared => false,
            KillFinding::Uncounted => is_killed,
            _ => is_killed || mentions_kill(self.stderr),
        }
    }
}

/// The reason for the end of a command that has failed, or may have a wrong result.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ExitDiagnosis {
    pub(crate) message: String,
    pub(crate) hint: Option<&'static str>,
    pub(crate) cause: Option<RerunCause>,
    pub(crate) missing: Option<MissingSoftware>,
    /// The command has succeeded, unless another device runs it again.
    pub(crate) is_doubt: bool,
}

/// `None` for a success.
pub(crate) fn diagnose(facts: ExitFacts<'_>) -> Option<ExitDiagnosis> {
    use RerunCause::{Kill, OutOfMemory, SuspectedDevice, SuspectedKill, SuspectedMemory};
    let ExitFacts { code, stderr, software, has_system_killed, .. } = facts;
    let exited = || format!("the command exited with code {code}");
    let failure = |cause, message| Some(ExitDiagnosis { message, cause, ..ExitDiagnosis::default() });
    let no_memory = |cause, how: String| failure(Some(cause), format!("{}: {how}", AttemptOutcome::OUT_OF_MEMORY));
    let suspicion = |hint| {
        let message = exited();
        let cause = Some(SuspectedDevice);
        Some(ExitDiagnosis { message, hint: Some(hint), cause, missing: None, is_doubt: code == 0 })
    };

    let kill = if facts.may_be_own_kill() { SuspectedKill } else { Kill };

    // A shell goes on without a killed child, and may even succeed.
    let is_killed = code == KILLED_CODE;
    let is_large = facts.peak_bytes >= VICTIM_BYTES_MIN;
    let was_hit = facts.memory_kill >= KillFinding::Likely;
    if was_hit && !is_large && !is_killed {
        // Other programs have filled the memory, so the device is not too small.
        return failure(Some(Kill), "the system killed a part of the command, because memory ran out".to_owned());
    }
    if is_large && (was_hit || facts.reports_kill()) {
        let megabytes = facts.peak_bytes / 1_000_000;
        let is_certain = facts.memory_kill == KillFinding::Certain;
        if code == 0 && is_certain {
            return no_memory(OutOfMemory, format!("the system killed a part of it at {megabytes} MB"));
        }
        if !is_certain && (code == 0 || !facts.reports_kill()) {
            // The killed process may have been another program's.
            let cause = if facts.is_alone && facts.may_test_kill { SuspectedKill } else { OutOfMemory };
            return no_memory(cause, format!("the system seems to have killed a part of it at {megabytes} MB"));
        }
        let cause = if has_system_killed.is_some() || kill == Kill { OutOfMemory } else { SuspectedMemory };
        return no_memory(cause, format!("the system killed it at {megabytes} MB"));
    }
    // A program that fails ends itself by other signals.
    if let Some(signal) = facts.signal.filter(|signal| *signal != Signal::ILL.as_raw()) {
        let is_sent = [Signal::KILL, Signal::TERM].iter().any(|sent| sent.as_raw() == signal);
        let is_abort_for_memory = !is_sent && !facts.has_memory_limit && ends_with_failed_allocation(stderr);
        if !is_abort_for_memory {
            return failure(is_sent.then_some(kill), format!("the command was killed by signal {signal}"));
        }
    }
    if is_killed {
        // Where the system counts its kills, this one was more likely the script's own.
        return failure(Some(if has_system_killed.is_some() { SuspectedKill } else { kill }), exited());
    }

    if code != 0 && !facts.has_memory_limit && ends_with_failed_allocation(stderr) {
        return no_memory(SuspectedMemory, format!("it exited with code {code}"));
    }
    if facts.memory_kill == KillFinding::Possible && facts.may_test_kill {
        let message = "the system killed a process for lack of memory, maybe one of the command's".to_owned();
        return Some(ExitDiagnosis { is_doubt: code == 0, ..failure(Some(SuspectedKill), message)? });
    }
    if code != 0 && surroundings::lacks_instruction(code, stderr) {
        return suspicion(surroundings::OLD_CPU);
    }
    // With `--with local`, the user's shell lacks the same programs, and the command ends as it would there.
    if facts.software.view().is_none()
        && let Some(program) = missing_program::lacked(facts.argv, facts.scripts, code, stderr)
    {
        let cause = Some(if code == 0 { RerunCause::MissingInPipeline } else { RerunCause::MissingProgram });
        let Some(program) = program.map(|it| String::from_iter(it.chars().take(64))) else {
            return failure(cause, exited());
        };
        let message = missing::not_found(&program, software, facts.software_remark);
        return Some(ExitDiagnosis { missing: Some(MissingSoftware::Program(program)), ..failure(cause, message)? });
    }
    // Android also kills programs that need little memory, when an app has too many.
    if (facts.is_android || is_large && has_system_killed.is_none()) && has_shell_reported_kill(stderr) {
        return suspicion("the system may have killed one of the command's programs");
    }
    if code == 0 {
        return surroundings::android_hint(stderr).filter(|_| facts.is_android).and_then(suspicion);
    }

    let fatal = python::fatal_missing_module(stderr);
    // With software, all devices have the same modules.
    let cause = (fatal.is_some() && software.is_empty() && software.view().is_none()).then_some(SuspectedDevice);
    let of_test = || python::missing_module_of_test(facts.stdout).or_else(|| python::missing_module_of_test(stderr));
    let Some(module) = fatal.or_else(of_test).map(MissingModule::new) else {
        return failure(None, exited());
    };
    let missing = Some(MissingSoftware::Module(module.name().to_owned()));
    Some(ExitDiagnosis { missing, ..failure(cause, module.message_for(software))? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use RerunCause::*;

    /// The cause and whether it fails, for a large command with a grant whose facts `adjust` has changed.
    fn cause(line: &str, adjust: impl FnOnce(&mut ExitFacts<'_>)) -> Option<(Option<RerunCause>, bool)> {
        let argv = ["sh", "-c", line].map(String::from);
        let mut facts = ExitFacts {
            argv: &argv,
            software: &SoftwareRequest::default(),
            software_remark: "",
            code: 0,
            signal: None,
            stdout: "",
            stderr: "",
            scripts: "",
            has_system_killed: Some(false),
            memory_kill: KillFinding::Spared,
            may_test_kill: false,
            is_alone: false,
            peak_bytes: VICTIM_BYTES_MIN,
            has_memory_limit: false,
            is_android: false,
            needs: &ShellNeeds::of(&argv),
            has_outside_effects: true,
        };
        adjust(&mut facts);
        diagnose(facts).map(|found| (found.cause, !found.is_doubt))
    }

    /// The same on Linux without a kill, after one, on a Mac and on Android.
    fn causes(
        line: &str,
        code: i32,
        signal: Option<i32>,
        stderr: &'static str,
    ) -> [Option<(Option<RerunCause>, bool)>; 4] {
        [
            (Some(false), KillFinding::Spared, false),
            (Some(true), KillFinding::Possible, false),
            (None, KillFinding::Uncounted, false),
            (None, KillFinding::Uncounted, true),
        ]
        .map(|(has_system_killed, memory_kill, is_android)| {
            cause(line, |facts| {
                *facts = ExitFacts { code, signal, stderr, has_system_killed, memory_kill, is_android, ..*facts }
            })
        })
    }

    #[test]
    fn without_a_group_a_doubt_calls_for_a_second_run_and_only_a_sign_fails_the_command() {
        use KillFinding::{Explained, Likely, Possible, Spared};
        let fails = |cause| Some((Some(cause), true));
        for (memory_kill, code, stderr, if_repeatable, otherwise) in [
            (Spared, 0, "Killed\n", None, None),
            (Spared, 1, "Killed\n", Some((None, true)), Some((None, true))),
            (Explained, 0, "", None, None),
            (Explained, 0, "Killed\n", fails(SuspectedKill), fails(OutOfMemory)),
            (Possible, 0, "", Some((Some(SuspectedKill), false)), None),
            (Possible, 1, "", fails(SuspectedKill), Some((None, true))),
            (Possible, 0, "Killed\n", fails(SuspectedKill), fails(OutOfMemory)),
            (Possible, 0, "make: *** [all] Killed\n", fails(SuspectedKill), fails(OutOfMemory)),
            (Possible, 2, "make: *** [all] Killed\n", fails(OutOfMemory), fails(OutOfMemory)),
            (Likely, 0, "", fails(SuspectedKill), fails(OutOfMemory)),
            (Likely, 1, "", fails(SuspectedKill), fails(OutOfMemory)),
        ] {
            let found = [true, false].map(|may_test_kill| {
                cause("a | b", |facts| {
                    let after_kill = ExitFacts { has_system_killed: Some(true), is_alone: true, ..*facts };
                    *facts = ExitFacts { code, stderr, memory_kill, may_test_kill, ..after_kill };
                })
            });
            assert_eq!(found, [if_repeatable, otherwise], "{memory_kill:?} {code} {stderr}");
        }
    }

    #[test]
    fn the_count_of_the_commands_group_decides() {
        const LARGE: u64 = VICTIM_BYTES_MIN;
        for (code, peak_bytes, has_lost, has_others_killed, expected) in [
            (0, LARGE, false, true, None),
            (0, LARGE, true, false, Some(OutOfMemory)),
            (1, LARGE, true, false, Some(OutOfMemory)),
            (0, LARGE - 1, true, false, Some(Kill)),
            (137, LARGE - 1, true, false, Some(Kill)),
            // The first process of the sandbox is outside of the group.
            (137, LARGE, false, true, Some(Kill)),
            (137, LARGE, false, false, Some(SuspectedKill)),
        ] {
            let found = cause("a | b", |facts| {
                *facts = ExitFacts {
                    code,
                    signal: (code == KILLED_CODE).then_some(9),
                    stderr: "Killed\n",
                    has_system_killed: Some(has_others_killed),
                    memory_kill: KillFinding::of_group(has_lost),
                    peak_bytes,
                    ..*facts
                };
            });
            assert_eq!(found, expected.map(|cause| (Some(cause), true)), "{code} {peak_bytes} {has_lost}");
        }
    }

    #[test]
    fn a_kill_that_may_be_the_commands_own_is_only_suspected() {
        for (line, signal, expected) in [
            ("/usr/bin/timeout -s KILL 4 a", 9, [SuspectedKill, OutOfMemory, SuspectedMemory, SuspectedMemory]),
            ("a", 9, [SuspectedKill, OutOfMemory, OutOfMemory, OutOfMemory]),
            ("a; kill 0", 15, [SuspectedKill; 4]),
            ("a", 15, [Kill; 4]),
        ] {
            let expected = expected.map(|cause| Some((Some(cause), true)));
            assert_eq!(causes(line, 128 + signal, Some(signal), ""), expected, "{line} {signal}");
        }
    }

    #[test]
    fn words_give_only_suspected_causes() {
        let fails = |cause| Some((Some(cause), true));
        let doubt = Some((Some(SuspectedDevice), false));
        let plain = Some((None, true));
        let killed = fails(OutOfMemory);
        for (code, stderr, expected) in [
            (137, "", [fails(SuspectedKill), killed, killed, killed]),
            (0, "Killed\n", [None, killed, doubt, doubt]),
            (0, "sh: line 1: 47 Killed: 9      sort", [None, killed, doubt, doubt]),
            (0, "Killed 3 mutants\n12:00 Killed it", [None; 4]),
            (0, "./a: 2: cannot create /tmp/s: Directory nonexistent", [None, None, None, doubt]),
            (0, "ln: a: Permission denied", [None, None, None, doubt]),
            (0, "Illegal instruction\n", [None; 4]),
            (0, "ModuleNotFoundError: No module named 'a'", [None; 4]),
            (0, "a: error while loading shared libraries: b.so", [None; 4]),
            (0, "MemoryError", [None; 4]),
            (0, "sh: 1: other: not found", [None; 4]),
            (0, "sh: 1: tool: not found", [fails(MissingInPipeline); 4]),
            (12, "bash: line 1: rsync: command not found", [fails(MissingProgram); 4]),
            (127, "env: 'python': No such file or directory", [fails(MissingProgram); 4]),
            (1, "ModuleNotFoundError: No module named 'a'", [fails(SuspectedDevice); 4]),
            (1, "Traceback\nMemoryError\n", [fails(SuspectedMemory); 4]),
            (1, "ERROR:  out of memory", [fails(SuspectedMemory); 4]),
            (1, "test of MemoryError\nok\nok\n1 failed\n", [plain; 4]),
            (1, "cannot allocate port 80\nFAILED test_MemoryError\n", [plain; 4]),
            (132, "", [fails(SuspectedDevice); 4]),
            (2, "make: *** [Makefile:2: all] Illegal instruction\n", [fails(SuspectedDevice); 4]),
            (127, "./a: CPU ISA level is lower than required\n", [fails(SuspectedDevice); 4]),
            (1, "RuntimeError: NumPy was built with baseline optimizations: \n(X86_V2)\n", [fails(SuspectedDevice); 4]),
            (139, "Segmentation fault\n", [plain; 4]),
            (1, "no such file", [plain; 4]),
        ] {
            assert_eq!(causes("tool a | sort", code, None, stderr), expected, "{code} {stderr}");
        }
    }
}
