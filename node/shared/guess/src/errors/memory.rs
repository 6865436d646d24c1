//! Reads the reports of a killed process and of a failed allocation.

/// Words with which compilers, `xargs` and process pools report a killed child.
const CHILD_KILLED: [&str; 5] = ["Killed signal", "Killed by", "SIGKILL", "signal 9", "terminated abruptly"];
/// Words with which programs end when they get no more memory, in lower case. Python has `MemoryError`.
const ALLOCATION_FAILED: [&str; 7] = [
    "out of memory",
    "outofmemoryerror",
    "cannot allocate memory",
    "cannot allocate vector",
    "std::bad_alloc",
    "memory exhausted",
    "memory allocation of",
];
/// The lines at the end of the standard error in which a failed allocation counts.
const LAST_LINES: usize = 3;

/// Whether any program seems to have reported a killed child. Shells and `make` write `Killed`, but not at the
/// beginning of a phrase such as `Killed 3 mutants`.
pub fn mentions_kill(stderr: &str) -> bool {
    let goes_on = |after: &str| after.strip_prefix(' ').is_some_and(|next| next.starts_with(char::is_alphanumeric));
    CHILD_KILLED.iter().any(|word| stderr.contains(word)) || !stderr.split("Killed").skip(1).all(goes_on)
}

/// Whether a shell has reported a killed child.
///
/// Dash writes only `Killed`. Bash writes `bash: line 1: 4711 Killed   sort`, with `Killed: 9` on a Mac.
pub fn has_shell_reported_kill(stderr: &str) -> bool {
    stderr.lines().filter_map(|line| line.split_once("Killed")).any(|(before, after)| {
        let after = after.trim_start_matches(": 9");
        let follows_pid = before.trim_end().ends_with(|last: char| last.is_ascii_digit());
        before.is_empty() && after.trim().is_empty() || follows_pid && after.starts_with("  ")
    })
}

/// Whether a program seems to have ended because it got no more memory.
pub fn ends_with_failed_allocation(stderr: &str) -> bool {
    let mut last = stderr.lines().rev().take(LAST_LINES).map(str::to_lowercase);
    let is_of_python = |line: &str| line.split([':', ' ']).next().is_some_and(|word| word.ends_with("memoryerror"));
    last.any(|line| is_of_python(&line) || ALLOCATION_FAILED.iter().any(|word| line.contains(word)))
}
