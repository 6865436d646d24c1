//! Finds the places at which a command and its scripts start Python.

use crate::shell::{ShellLine, WordRole, line_of, shebang};
use std::collections::BTreeMap;

/// Most starts of Python in one command that are examined.
const STARTS_MAX: usize = 16;

fn is_python(name: &str) -> bool {
    name.strip_prefix("python").is_some_and(|version| version.chars().all(|c| c.is_ascii_digit() || c == '.'))
}

/// The words of each command in a line for the shell. A word that the shell has yet to expand is empty.
fn commands_of(line: &str) -> Vec<Vec<String>> {
    let mut commands = BTreeMap::<usize, Vec<String>>::new();
    for word in &ShellLine::plain(line).words {
        if matches!(word.role, WordRole::Program | WordRole::Argument) {
            commands.entry(word.command).or_default().push(word.text().unwrap_or_default().to_owned());
        }
    }
    commands.into_values().collect()
}

/// The words with which a command and its scripts, each a path with its text, start Python.
pub fn starts(argv: &[String], scripts: &[(String, String)]) -> Vec<Vec<String>> {
    let mut commands = line_of(argv).map_or_else(|| vec![argv.to_vec()], commands_of);
    for (path, text) in scripts {
        let first_line = shebang(text).unwrap_or_default();
        match first_line.split_whitespace().find(|word| is_python(word)) {
            Some(python) => commands.push(vec![python.to_owned(), path.clone()]),
            None => commands.extend(commands_of(text)),
        }
    }

    // Programs such as `nice` and `timeout` may stand before it.
    let from_python = |words: Vec<String>| Vec::from_iter(words.into_iter().skip_while(|word| !is_python(word)));
    commands.into_iter().map(from_python).filter(|words| words.len() > 1).take(STARTS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn python_is_found_in_lines_and_scripts() {
        let found = |argv: &[&str], script: &str| {
            let argv = Vec::from_iter(argv.iter().map(|word| (*word).to_owned()));
            let starts = starts(&argv, &[("./job".to_owned(), script.to_owned())]);
            Vec::from_iter(starts.iter().map(|words| words.join("|")))
        };
        assert_eq!(found(&["nice", "python3.12", "a.py", "1"], ""), ["python3.12|a.py|1"]);
        assert_eq!(found(&["sh", "-c", "cd d && python -c 'import x' >out; pythonic a"], ""), ["python|-c|import x"]);
        assert_eq!(found(&["./job"], "#!/usr/bin/env python3\nimport x\n"), ["python3|./job"]);
        assert_eq!(found(&["sh", "job"], "python -m x\npython\n"), ["python|-m|x"]);
    }
}
