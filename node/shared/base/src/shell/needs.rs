//! Collects the programs that a command and its shell scripts name. The list is a guess, so a caller must check each name
//! against a device. Reads no files.

use super::{ShellLine, ShellWord, WordPiece, WordRole, takes_line};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The name under which the use of this directory is listed among the programs.
pub const SHARED_TMP: &str = "/tmp";

/// Any argument of these may be a program.
const STARTERS: [&str; 12] =
    ["command", "env", "exec", "find", "flock", "ionice", "nice", "nohup", "parallel", "stdbuf", "timeout", "xargs"];
/// Shells have these built in. Some systems have them as programs, too.
const BUILT_IN: &str = "alias bg break case cd command continue declare done echo esac eval exec exit export false fc fg \
    fi for getopts hash jobs kill let local mapfile popd printf pushd pwd read readonly return set shift shopt test \
    trap true type ulimit umask unalias unset wait";
/// Most shells within each other whose lines are read.
const DEPTH_MAX: usize = 4;

/// The names in a command and in the scripts that were added.
#[derive(Debug, Default)]
pub struct ShellNeeds {
    programs: BTreeSet<String>,
    /// Functions, and programs whose presence is tested.
    optional: BTreeSet<String>,
    /// The programs and scripts that are started outside of any condition or function.
    certain: BTreeSet<String>,
    /// The names of the files that a shell may run, without their directories.
    pub scripts: BTreeSet<String>,
    /// Error output is redirected somewhere, and with it the reports of the shell.
    pub hides_errors: bool,
}

impl ShellNeeds {
    /// Reads a command.
    pub fn of(argv: &[String]) -> Self {
        let mut needs = Self::default();
        needs.add_command(&Vec::from_iter(argv.iter().map(String::as_str)), 0, true);
        needs
    }

    /// Adds a file of [`scripts`](Self::scripts), unless its first line names another interpreter.
    pub fn add_script(&mut self, text: &str) {
        let first_line = text.lines().next().and_then(|line| line.strip_prefix("#!"));
        if first_line.is_none_or(|line| line.split_whitespace().any(|word| takes_line(word, "-c"))) {
            self.add_line(text, 0, true);
        }
    }

    /// The programs that the command expects on every device, and [`SHARED_TMP`] if it names a path there.
    pub fn programs(&self) -> impl Iterator<Item = &str> {
        let expected = self.programs.difference(&self.optional).map(String::as_str);
        expected.filter(|name| !is_built_in(name))
    }

    /// The programs without which the command cannot work, and the paths of such scripts.
    pub fn certain(&self) -> impl Iterator<Item = &str> {
        let certain = self.certain.difference(&self.optional).map(String::as_str);
        certain.filter(|name| name.contains('/') || self.programs.contains(*name) && !is_built_in(name))
    }

    fn add_line(&mut self, text: &str, depth: usize, is_certain: bool) {
        self.hides_errors |= ["2>", "&>", "|&"].iter().any(|operator| text.contains(operator));
        let functions = text.rsplit("()").skip(1).filter_map(|before| before.split_whitespace().next_back());
        self.optional.extend(functions.map(str::to_owned));

        let line = ShellLine::plain(text);
        let (mut commands, mut values) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        let (mut open_blocks, mut conditional) = (Vec::new(), BTreeSet::new());
        for word in &line.words {
            match word.text().filter(|_| word.role != WordRole::Argument) {
                Some("if" | "case" | "{" | "while" | "until") => open_blocks.push(true),
                Some("for") => open_blocks.push(open_blocks.last() == Some(&true)),
                Some("fi" | "esac" | "}" | "done") => _ = open_blocks.pop(),
                _ => conditional.extend((open_blocks.last() == Some(&true)).then_some(word.command)),
            }
            let start = if let [WordPiece::Text(text), ..] = &word.pieces[..] { text.as_str() } else { "" };
            let value = start.rsplit('=').next().unwrap_or_default();
            self.programs.extend(Path::new(value).starts_with(SHARED_TMP).then(|| SHARED_TMP.to_owned()));
            match word.role {
                WordRole::Program | WordRole::Argument => commands.entry(word.command).or_default().push(ending(word)),
                WordRole::Assignment => values.extend(value.split(' ').next()),
                _ => {}
            }
        }
        // `TOOL=tac; $TOOL a`
        if commands.values().any(|words| words[0].is_empty()) {
            values.into_iter().for_each(|value| self.add_program(value));
        }
        let tested = tested_words(text);
        for (command, words) in &commands {
            let is_tested = conditional.contains(command) || tested.contains(words[0]);
            self.add_command(words, depth, is_certain && !is_tested);
        }
    }

    fn add_command(&mut self, words: &[&str], depth: usize, is_certain: bool) {
        let starts = match words {
            ["command", "-v" | "-V", names @ ..] | ["which" | "type" | "hash", names @ ..] => {
                return self.optional.extend(names.iter().map(|name| (*name).to_owned()));
            }
            ["function", name, ..] => return self.optional.extend([(*name).to_owned()]),
            ["." | "source", script, ..] => return self.scripts.extend([file_name(script).to_owned()]),
            [first, ..] if STARTERS.contains(&file_name(first)) => words.len(),
            _ => 1,
        };
        let is_started = |word: &&&str| {
            let is_value = word.contains('=') || word.starts_with(|c: char| c == '-' || c.is_ascii_digit());
            starts == 1 || **word == "find" || !is_value && !STARTERS.contains(&file_name(word))
        };
        self.certain.extend(words.iter().find(is_started).filter(|_| is_certain).map(|word| (*word).to_owned()));
        for (at, word) in words.iter().enumerate().take(starts) {
            self.add_program(word);
            if !takes_line(word, "-c") {
                continue;
            }
            // The options of a shell end with its line or its script. `-o` takes a value.
            let is_option =
                |pair: &&[&str]| pair[1].starts_with('-') || pair[0].starts_with('-') && pair[0].ends_with('o');
            match words[at..].windows(2).find(|pair| !is_option(pair)) {
                Some([option, line]) if takes_line(word, option) && depth < DEPTH_MAX => {
                    self.add_line(line, depth + 1, is_certain)
                }
                Some([_, script]) => {
                    self.scripts.insert(file_name(script).to_owned());
                    self.certain.extend(is_certain.then(|| format!("./{script}")));
                }
                _ => {}
            }
        }
    }

    fn add_program(&mut self, name: &str) {
        if is_program_name(name) {
            self.programs.insert(name.to_owned());
        } else if name.contains('/') {
            self.scripts.insert(file_name(name).to_owned());
        }
    }
}

fn is_built_in(name: &str) -> bool {
    BUILT_IN.split(' ').any(|built_in| built_in == name)
}

/// The words of the lines in which the success of one command decides about another.
fn tested_words(text: &str) -> BTreeSet<&str> {
    let has_test = |line: &str| line.split([' ', ';']).any(|word| ["[", "[[", "test", "grep", "cmp"].contains(&word));
    let lines = text.lines().filter(|line| line.contains("||") || line.contains("&&") && has_test(line));
    lines.flat_map(|line| line.split(|c: char| c.is_whitespace() || ";&|()'\"`".contains(c))).collect()
}

/// Whether a word could be found in the `PATH`, or is a path in one of its usual directories.
pub fn is_program_name(word: &str) -> bool {
    let word = ["/bin/", "/usr/bin/", "/usr/local/bin/"].iter().find_map(|dir| word.strip_prefix(dir)).unwrap_or(word);
    let is_usual = |c: char| c.is_ascii_alphanumeric() || "._+-".contains(c);
    word.len() <= 64 && word.starts_with(char::is_alphanumeric) && word.chars().all(is_usual)
}

/// The text after the last variable of a word, such as `/lib.sh` of `$dir/lib.sh`.
fn ending(word: &ShellWord<()>) -> &str {
    if let [.., WordPiece::Text(text)] = &word.pieces[..] { text } else { "" }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_certain_only_outside_of_conditions() {
        for (line, expected) in [
            ("a x | b && timeout 5 env X=1 c d", "a b c sh"),
            ("a || b\nif c; then d; fi; e\n[ -f x ] && g", "e sh"),
            ("f() { a; }; case $1 in x) b;; esac; sh s.sh; find . -name code", "./s.sh find sh"),
            ("test -f x && a\nwhile b; do for x in 1; do c; done; d; done; e", "e sh"),
            ("command -v a && a; for x in 1; do b; done", "b sh"),
        ] {
            let needs = ShellNeeds::of(&["sh", "-c", line].map(String::from));
            assert_eq!(Vec::from_iter(needs.certain()).join(" "), expected, "{line}");
        }
    }

    #[test]
    fn programs_and_scripts_are_found_wherever_a_shell_starts_them() {
        for (script, programs, scripts) in [
            ("cd d; a x | /usr/bin/b \"$(c)\" || echo file", "/usr/bin/b a c", ""),
            ("xargs -n1 a; bash -o pipefail -ec 'b x'", "a b bash xargs", ""),
            ("T='a -v'; \"$T\" x", "a", ""),
            ("set -e; for f in *; do if a; then exit; fi; done", "a", ""),
            ("level=info; a -v $level", "a", ""),
            ("command -v a && a || b; log() { c; }; log x", "b c", ""),
            ("sh -e d/one x; ./two; . \"$here/three\"", "sh", "one three two"),
            ("t=/tmp/x$$; a", "/tmp a", ""),
            ("a >/tmp/x", "/tmp a", ""),
            ("a >${TMPDIR:-/tmp}/x $HOME/tmp/x", "a", ""),
            ("#!/usr/bin/env bash\n# convert\na", "a", ""),
            ("#!/usr/bin/env python3\nimport os", "", ""),
        ] {
            let mut needs = ShellNeeds::default();
            needs.add_script(script);
            assert_eq!(Vec::from_iter(needs.programs()).join(" "), programs, "{script}");
            assert_eq!(Vec::from_iter(needs.scripts).join(" "), scripts, "{script}");
        }
    }
}
