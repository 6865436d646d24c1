//! Guesses from the output of a command why it has failed. A command can print anything, so a caller trusts exit codes,
//! signals and the kernel's counters more than these functions.

pub mod memory;
pub mod missing_program;
pub mod paths;
pub mod python;
pub mod surroundings;

/// The lines at the end of the output in which words count. Node.js prints a stack after its message.
const LAST_LINES: usize = 25;

fn contains_any(text: &str, phrases: &[&str]) -> bool {
    phrases.iter().any(|phrase| text.contains(phrase))
}

/// The lines near the end of the output that contain one of these phrases, the last one first.
fn last_lines_with<'a>(output: &'a str, phrases: &[&str]) -> impl Iterator<Item = &'a str> {
    output.lines().rev().take(LAST_LINES).filter(|line| contains_any(line, phrases))
}
