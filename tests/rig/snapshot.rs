//! The text of a finished command for `insta::assert_snapshot!`: exit code, standard output and standard error.
//!
//! [`FILTERS`] hide the values that vary wherever they are printed. Any other duration, size or device name may be the
//! subject of a test, so a test in which one varies hides it itself, with [`CliOutput::masking`].

use crate::device::CliOutput;
use regex::{Captures, Regex};
use std::fmt;
use std::sync::LazyLock;

/// Patterns for text that differs between runs or machines, with their replacements, in the order of their use.
static FILTERS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
    let temporary = std::env::temp_dir();
    let roots = [temporary.canonicalize().expect("a temporary directory"), temporary];
    let [real, given] = roots.map(|root| regex::escape(root.to_string_lossy().trim_end_matches('/')));
    let filters = [
        (&*format!(r"({real}|{given})/\.tmp[0-9A-Za-z]{{6}}"), "[TMP]"),
        (r"\b[0-9a-f]{64}\b", "[HASH]"),
        (r"\b[0-7][0-9a-hjkmnp-tv-z]{25}\b", "[ID]"),
        (r"\b127\.0\.0\.1:[1-9][0-9]{4}\b", "127.0.0.1:[PORT]"),
        (r"\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z", "[TIMESTAMP]"),
        (r"(?m)^(age +).*", "${1}[AGE]"),
        (r"(files? done in) [\d. hms]*[ms]( \([\d.]+/(s|min)\))?", "${1} [DURATION]"),
        (r"has [\d.]+ CPU cores?", "has [N] CPU cores"),
        (r"has [\d.]+ \w+ of free memory", "has [SIZE] of free memory"),
        // A command that waits reports the states that it happens to see.
        (r"(?m)^(\[ID\] (pending|queued|assigned|running)\b|rc-node: waiting: ).*\n", ""),
    ]
    .map(|(pattern, placeholder)| (compile(pattern), placeholder));
    filters.into()
});

fn compile(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a regular expression")
}

/// Replaces each match. In a column of a table, the replacement is padded so that the next columns stay aligned.
fn replace(text: &str, pattern: &Regex, replacement: &str) -> String {
    let aligned = |groups: &Captures<'_>| {
        let (found, mut new) = (groups.get_match(), String::new());
        groups.expand(replacement, &mut new);
        let is_cell = !new.is_empty() && text[found.end()..].starts_with("  ");
        format!("{new:width$}", width = if is_cell { found.len() } else { 0 })
    };
    pattern.replace_all(text, aligned).into()
}

/// Applies [`FILTERS`] to a text.
pub fn normalise(text: &str) -> String {
    FILTERS.iter().fold(text.to_owned(), |text, (pattern, replacement)| replace(&text, pattern, replacement))
}

impl CliOutput {
    fn edited(&self, edit: impl Fn(&str) -> String) -> Self {
        Self { code: self.code, out: edit(&self.out), err: edit(&self.err) }
    }

    /// Gives a known value a placeholder of its own, so that the snapshot shows which id or path was printed.
    pub fn naming(&self, value: &str, placeholder: &str) -> Self {
        let pattern = compile(&regex::escape(value));
        self.edited(|text| replace(text, &pattern, placeholder))
    }

    /// Replaces each match of a regular expression. `${1}` in `replacement` is its first group.
    pub fn masking(&self, pattern: &str, replacement: &str) -> Self {
        let pattern = compile(pattern);
        self.edited(|text| pattern.replace_all(text, replacement).into())
    }

    /// Keeps only the lines that match a regular expression, where the others depend on a race or on the machine.
    /// Columns lose their padding, which depends on the other lines.
    pub fn lines_with(&self, pattern: &str) -> Self {
        let pattern = compile(pattern);
        self.edited(|text| text.split_inclusive('\n').filter(|line| pattern.is_match(line.trim_end())).collect())
            .masking(r"(\S) {3,}", "${1}  ")
    }

    /// The text under a heading, as one of several cases in a snapshot.
    pub fn titled(&self, title: &str) -> String {
        format!("=== {}\n{self}\n", normalise(title))
    }

    /// The text under the command that printed it.
    pub fn titled_with_command(&self, args: &[&str]) -> String {
        let is_plain = |arg: &str| !arg.is_empty() && !arg.contains([' ', '"', '*', '$', ';', '{', '|']);
        let quote = |arg: &&str| if is_plain(arg) { format!(" {arg}") } else { format!(" '{arg}'") };
        self.titled(&format!("rc-node{}", String::from_iter(args.iter().map(quote))))
    }
}

impl fmt::Display for CliOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "exit code {}", self.code)?;
        for (name, text) in [("stdout", normalise(&self.out)), ("stderr", normalise(&self.err))] {
            if !text.is_empty() {
                let end = if text.ends_with('\n') { "" } else { "[no newline]\n" };
                write!(f, "--- {name}\n{text}{end}")?;
            }
        }
        Ok(())
    }
}
