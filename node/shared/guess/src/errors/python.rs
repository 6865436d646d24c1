//! Reads the errors of Python and pytest.

/// Longest name of a module that is recognised, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The module that a line reports as missing.
pub fn missing_module(line: &str) -> Option<&str> {
    let (before, name) = line.trim_end().split_once(": No module named ")?;
    let reporter = before.rsplit([' ', '/', '(']).next()?;
    let name = name.trim_end_matches(')').trim_matches('\'');

    let is_python = ["ModuleNotFoundError", "ImportError"].contains(&reporter) || reporter.starts_with("python");
    let is_usual = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_usual);
    (is_python && is_name).then_some(name)
}

/// The missing module with whose report the error output ends.
pub fn fatal_missing_module(stderr: &str) -> Option<&str> {
    stderr.trim_end().lines().next_back().and_then(missing_module)
}

/// The first module that a test has missed. Pytest prints the errors of tests after an `E`.
pub fn missing_module_of_test(output: &str) -> Option<&str> {
    output.lines().filter(|line| line.starts_with("E ")).find_map(missing_module)
}

/// The line with the exception, if a message is a traceback.
pub fn exception(message: &str) -> Option<&str> {
    message.strip_prefix("Traceback (most recent call last):\n")?.lines().find(|line| !line.starts_with(' '))
}
