//! Collects the programs that a command and its shell scripts name. The list is a guess, so a caller must check each name
//! against a device. Reads no files.

mod certainty;

use crate::shell::{ShellLine, ShellWord, WordPiece, WordRole, line_of, shebang, takes_line};
use certainty::StartCertainty;
use rc_node_base::system::programs::is_program_name;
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
    functions: BTreeSet<String>,
    /// The programs whose presence is tested.
    pub probed: BTreeSet<String>,
    /// The programs and the paths of scripts, each with the certainty of its most certain start.
    starts: BTreeMap<String, StartCertainty>,
    /// The absolute paths in the variables of a line that starts a variable.
    assigned_paths: BTreeSet<String>,
    /// The names of the files that a shell may run, without their directories.
    pub scripts: BTreeSet<String>,
    /// Error output is redirected somewhere, and with it the reports of the shell.
    pub hides_errors: bool,
    /// A line assigns the `PATH`, or includes a script that may do so.
    pub sets_path: bool,
}

impl ShellNeeds {
    /// Reads a command.
    pub fn of(argv: &[String]) -> Self {
        let mut needs = Self::default();
        needs.add_command(&Vec::from_iter(argv.iter().map(String::as_str)), 0, StartCertainty::Required);
        needs
    }

    /// Adds a file of [`scripts`](Self::scripts), unless its first line names another interpreter.
    pub fn add_script(&mut self, text: &str) {
        if shebang(text).is_none_or(|line| line.split_whitespace().any(|word| takes_line(word, "-c"))) {
            self.add_line(text, 0, StartCertainty::Required);
        }
    }

    /// The programs that the command expects on every device, and [`SHARED_TMP`] if it names a path there.
    pub fn programs(&self) -> impl Iterator<Item = &str> {
        self.programs.iter().map(String::as_str).filter(|name| self.is_expected(name))
    }

    /// Whether the command may start `timeout`, which can kill its whole process group.
    pub fn has_own_timeout(&self) -> bool {
        self.names_any(&["timeout", "gtimeout"])
    }

    /// Whether the command may send signals.
    pub fn sends_signals(&self) -> bool {
        self.names_any(&["kill", "killall", "pkill"])
    }

    /// Whether the command may start one of these programs or built-in commands.
    fn names_any(&self, names: &[&str]) -> bool {
        self.programs.iter().any(|program| names.contains(&file_name(program)))
    }

    /// The programs without which the command cannot work, and the paths of such scripts.
    pub fn certain(&self) -> impl Iterator<Item = &str> {
        self.starts_with_at_least(StartCertainty::Required)
    }

    /// The programs that the command starts, even if it deals with their failure, and the paths of such scripts.
    pub fn started(&self) -> impl Iterator<Item = &str> {
        self.starts_with_at_least(StartCertainty::Started)
    }

    /// The programs that the command starts only before `|| true`.
    pub fn optional(&self) -> impl Iterator<Item = &str> {
        self.programs().filter(|name| self.starts.get(*name) == Some(&StartCertainty::Optional))
    }

    /// The files that the command may start by an absolute path, such as `/opt/vc/bin/vcgencmd`.
    pub fn absolute_paths(&self) -> impl Iterator<Item = &str> {
        self.starts.keys().map(String::as_str).filter(|name| name.starts_with('/'))
    }

    /// The absolute paths that the command expects on every device, and those in variables that it may start.
    pub fn expected_paths(&self) -> impl Iterator<Item = &str> {
        let started = self.absolute_paths().filter(|path| self.starts[*path] != StartCertainty::Optional);
        started.chain(self.assigned_paths.iter().map(String::as_str)).filter(|path| self.is_expected(path))
    }

    fn starts_with_at_least(&self, least: StartCertainty) -> impl Iterator<Item = &str> {
        let names =
            self.starts.iter().filter(move |(_, certainty)| **certainty >= least).map(|(name, _)| name.as_str());
        names.filter(|name| self.is_expected(name) && (name.contains('/') || self.programs.contains(*name)))
    }

    fn is_expected(&self, name: &str) -> bool {
        !self.functions.contains(name) && !self.probed.contains(name) && !is_built_in(name)
    }

    fn add_start(&mut self, name: String, certainty: StartCertainty) {
        let known = self.starts.entry(name).or_insert(certainty);
        *known = certainty.max(*known);
    }

    fn add_line(&mut self, text: &str, depth: usize, certainty: StartCertainty) {
        self.hides_errors |= ["2>", "&>", "|&"].iter().any(|operator| text.contains(operator));
        let functions = text.rsplit("()").skip(1).filter_map(|before| before.split_whitespace().next_back());
        self.functions.extend(functions.map(str::to_owned));

        let line = ShellLine::plain(text);
        let mut commands = BTreeMap::<usize, Vec<&str>>::new();
        let mut values = Vec::new();
        for word in &line.words {
            let start = if let [WordPiece::Text(text), ..] = &word.pieces[..] { text.as_str() } else { "" };
            self.sets_path |= start.starts_with("PATH=");
            let value = start.rsplit('=').next().unwrap_or_default();
            self.programs.extend(Path::new(value).starts_with(SHARED_TMP).then(|| SHARED_TMP.to_owned()));
            if depth < DEPTH_MAX && commands.get(&word.command).is_some_and(|words| words[..] == ["trap"]) {
                self.add_line(start, depth + 1, StartCertainty::Possible);
            }
            match word.role {
                WordRole::Program | WordRole::Argument => commands.entry(word.command).or_default().push(ending(word)),
                WordRole::Assignment => values.extend(value.split(' ').next()),
                _ => {}
            }
        }
        // `TOOL=tac; $TOOL a`
        if commands.values().any(|words| words[0].is_empty()) {
            values.into_iter().for_each(|value| self.add_program(value));
            let assignments = line.words.iter().filter(|word| word.role == WordRole::Assignment);
            let values = assignments.filter_map(|word| ending(word).rsplit('=').next()?.split(' ').next());
            let paths = values.map(|value| value.trim_start_matches('~')).filter(|value| value.starts_with('/'));
            self.assigned_paths.extend(paths.map(str::to_owned));
        }

        let certainties = certainty::of_commands(&line);
        for (command, words) in &commands {
            self.add_command(words, depth, certainty.min(certainties[*command]));
        }
    }

    fn add_command(&mut self, words: &[&str], depth: usize, certainty: StartCertainty) {
        let starts = match words {
            ["command", "-v" | "-V", names @ ..] | ["which" | "type" | "hash", names @ ..] => {
                return self.probed.extend(names.iter().map(|name| (*name).to_owned()));
            }
            ["function", name, ..] => return self.functions.extend([(*name).to_owned()]),
            ["." | "source", script, ..] => {
                self.sets_path = true;
                self.scripts.insert(file_name(script).to_owned());
                return self.add_start(format!("./{script}"), certainty.min(StartCertainty::Started));
            }
            [first, ..] if STARTERS.contains(&file_name(first)) => words.len(),
            _ => 1,
        };
        let is_started = |word: &&&str| {
            let is_value = word.contains('=') || word.starts_with(|c: char| c == '-' || c.is_ascii_digit());
            starts == 1 || **word == "find" || !is_value && !STARTERS.contains(&file_name(word))
        };
        if let Some(word) = words.iter().find(is_started) {
            self.add_start((*word).to_owned(), certainty);
        }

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
                    self.add_line(line, depth + 1, certainty)
                }
                Some([_, script]) => {
                    self.scripts.insert(file_name(script).to_owned());
                    self.add_start(format!("./{script}"), certainty);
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

/// The first word of a command, or of a shell line that is one simple command.
pub fn sole_program(argv: &[String]) -> Option<String> {
    let Some(line) = line_of(argv).map(ShellLine::plain) else { return argv.first().cloned() };
    let [program] = Vec::from_iter(line.programs())[..] else { return None };
    line.operators.iter().all(|operator| operator.contains(['<', '>'])).then(|| program.to_owned())
}

/// Whether a word, an entry of `--env` or a script may change the `PATH`.
pub fn sets_path(text: &str) -> bool {
    text.contains("PATH=") || text.contains("/activate") || text == "PATH"
}

fn is_built_in(name: &str) -> bool {
    BUILT_IN.split(' ').any(|built_in| built_in == name)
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
    fn a_program_is_started_unless_it_is_in_a_branch_or_optional() {
        for (script, expected) in [
            ("a || exit 1; b | c || d; e", "a b c e"),
            ("a || true; b 2>&- || :; c | d || true", "c d"),
            ("[ -f x ] && a | b; c && d", "c d"),
            ("a ||\n  b\nc || (d; e)\nf || { g; h; }\ni", "a c f i"),
            ("x=$(a | b); c || y=$(d; e)", "a b c"),
            ("{ a; b; } > log 2>&1; (c; d) | e", "a b c d e"),
            ("a | while read x; do b; if c; then d; else e; fi; done", "a b c"),
            ("f() { a; }\ng()\n{\n b; f\n}\nh() { c; }\nd || h\ng", "a b d"),
            ("function f {\n a\n}\nfunction g {\n b\n}\nf", "a"),
            ("case $1 in x) a;; *) b;; esac; c", "c"),
            ("which a && a && b; . lib; c || sh other", "./lib c"),
        ] {
            let mut needs = ShellNeeds::default();
            needs.add_script(script);
            assert_eq!(Vec::from_iter(needs.started()).join(" "), expected, "{script}");
        }
    }

    #[test]
    fn a_path_is_expected_unless_it_is_optional_or_tested() {
        for (script, expected) in [
            ("/opt/a x | ~/bin/b", "/bin/b /opt/a"),
            ("t=~/bin/a; u=\"$HOME/bin/b -v\"; v=/opt/c; $t 2>/dev/null | wc -l", "/bin/a /bin/b /opt/c"),
            ("dir=/opt/a; ls $dir", ""),
            ("/opt/a || true; command -v /opt/b && /opt/b", ""),
        ] {
            let mut needs = ShellNeeds::default();
            needs.add_script(script);
            assert_eq!(Vec::from_iter(needs.expected_paths()).join(" "), expected, "{script}");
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
