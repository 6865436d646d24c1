//! Reads the report of a missing program, such as `sh: 1: tool: not found`. The runner's placeholders notice all
//! other cases.

use super::paths::fields_of;
use crate::shell::{ShellLine, ShellWord, WordRole, line_of};
use crate::words::programs::ShellNeeds;
use rc_node_base::system::programs::is_listed_name;
use std::collections::BTreeSet;

/// The exit code of shells, `env`, `xargs` and the dynamic linker for a program that is not there.
const NOT_FOUND: i32 = 127;
/// Words of their messages.
const NOT_FOUND_WORDS: [&str; 3] = ["not found", "No such file or directory", "error while loading shared libraries"];
/// The exit code of `cmd` for a program that is not there, and of the placeholder that Windows has in place of Python.
const NOT_FOUND_ON_WINDOWS: i32 = 9009;

/// The program that `env` has not found, most often for the first line of a script.
pub fn reported_by_env(line: &str) -> Option<&str> {
    let (env, program) = line.strip_suffix(": No such file or directory")?.split_once(": ")?;
    let program = program.trim_matches(['\'', '‘', '’']);
    (env.rsplit('/').next() == Some("env") && !program.contains(['\\', '\r'])).then_some(program)
}

/// The absolute path that bash has not found. It may be a program, or the file of a redirection.
pub fn path_reported_by_bash(line: &str) -> Option<&str> {
    let (before, path) = line.strip_suffix(": No such file or directory")?.rsplit_once(": ")?;
    let (_, number) = before.rsplit_once(": line ")?;
    (number.parse::<u32>().is_ok() && path.starts_with('/')).then_some(path)
}

/// The program that a line of a shell's error output names as missing.
pub fn reported(line: &str) -> Option<&str> {
    if let Some((_, program)) = line.split_once(": command not found: ") {
        return Some(program);
    }
    // The reports of two programs in a pipeline may run into each other.
    let line = if line.ends_with(": not found") { line.split_inclusive(": not found").next()? } else { line };
    let mut fields = line.rsplit(": ");
    let why = fields.next()?;
    let program = fields.next()?;
    let before = fields.next()?;
    // Other programs write `NAME: not found`, too. A shell puts its name or the number of a line before that.
    let is_shell = before.ends_with("sh") || before.trim_start_matches("line ").parse::<u32>().is_ok();
    let is_missing =
        ["command not found", "inaccessible or not found"].contains(&why) || (why == "not found" && is_shell);
    is_missing.then_some(program)
}

/// The names in the reports of missing files, without their directories.
pub fn unfound_names(stderr: &str) -> impl Iterator<Item = &str> {
    let phrases = ["No such file or directory", "executable file not found", "ENOENT"];
    let reports = stderr.lines().filter_map(move |line| phrases.iter().find_map(|phrase| line.split_once(phrase)));
    let neighbours =
        reports.flat_map(<[&str; 2]>::from).map(|text| last_path(text.trim_end_matches([':', ' ', '\'', '"'])));
    neighbours.filter_map(|path| path.rsplit('/').next())
}

/// The path with which a text ends.
fn last_path(text: &str) -> &str {
    text.rsplit(|c: char| !c.is_alphanumeric() && !"/._+-".contains(c)).next().unwrap_or_default()
}

/// The script and the program of each report that dash may have made. It writes `SCRIPT: LINE: `, `PROGRAM: not found` and
/// the line break one by one, so the output of other commands in a pipeline can come between them.
fn torn_reports(stderr: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut script = None;
    stderr.split(": ").zip(stderr.split(": ").skip(1)).filter_map(move |(field, next)| {
        if next.parse::<u32>().is_ok() {
            script = Some(last_path(field.trim_start_matches("not found")));
        }
        let program = last_path(field.trim_start_matches("not found"));
        script.zip(next.starts_with("not found").then_some(program))
    })
}

/// Whether a line starts a program and tests no exit code, by which it could do without the program.
fn relies_on(line: &str, program: &str) -> bool {
    if !line.contains(program) {
        return false;
    }
    let line = ShellLine::plain(line);
    let is_if = |word: &ShellWord<()>| word.role == WordRole::Keyword && word.text() == Some("if");
    line.runs(program) && !line.operators.contains("||") && !line.words.iter().any(is_if)
}

/// Whether one of these texts has `||` after the program in the same line, and so may do without the program.
pub fn has_alternative<'a>(texts: impl Iterator<Item = &'a String>, program: &str) -> bool {
    texts
        .flat_map(|text| text.lines())
        .any(|line| line.split_once(program).is_some_and(|(_, rest)| rest.contains("||")))
}

/// The file names that a shell has put before its reports of missing programs.
pub fn reporting_scripts(stderr: &str) -> BTreeSet<String> {
    let reports = stderr.lines().filter(|line| reported(line).is_some());
    let paths = reports.filter_map(|line| line.split(':').next()).chain(torn_reports(stderr).map(|(script, _)| script));
    paths.filter_map(|path| path.rsplit('/').next().map(str::to_owned)).collect()
}

/// The names that may be programs which `make` or Python has not found. Skips the messages of shells and `env`, which
/// [`lacked`] recognises.
pub fn unfound_by_other_programs(output: &str) -> impl Iterator<Item = &str> {
    let is_from_other_program = |line: &&str| !line.starts_with("rc-node") && !line.contains("env: ");
    let lines = output.lines().filter(is_from_other_program).filter(|line| line.contains("No such file or directory"));
    lines.flat_map(fields_of).map(str::trim).filter(|name| is_listed_name(name))
}

/// `Some` if the command lacked something here, with the name of the program if a shell has reported it. `scripts` are
/// the texts of the [`reporting_scripts`].
pub fn lacked<'a>(argv: &[String], scripts: &str, code: i32, stderr: &'a str) -> Option<Option<&'a str>> {
    // A missing DLL ends a program without a word.
    if cfg!(windows) && (code == NOT_FOUND_ON_WINDOWS || code == NOT_FOUND && stderr.is_empty()) {
        return Some(None);
    }
    let mut programs = stderr.lines().filter_map(reported);
    let mut torn = torn_reports(stderr).map(|(_, program)| program);
    let lines = || line_of(argv).unwrap_or_default().lines().chain(scripts.lines());
    let is_needed = |program: &&str| lines().any(|line| relies_on(line, program));
    if code == 0 {
        // A pipeline and a list end with the code of their last command, whatever became of the others.
        return programs.chain(torn).find(is_needed).map(Some);
    }

    let is_told = || NOT_FOUND_WORDS.iter().any(|words| stderr.contains(words));
    let program = programs.next().or_else(|| torn.find(is_needed));
    let is_missing = || code == NOT_FOUND && (is_told() || ShellNeeds::of(argv).hides_errors);
    program.map(Some).or_else(|| is_missing().then(|| stderr.lines().find_map(reported_by_env)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All orders in which the writes of some processes can reach one pipe.
    fn interleavings(writers: &[&[&str]]) -> Vec<String> {
        let mut all = Vec::new();
        for (at, writes) in writers.iter().enumerate() {
            let Some((first, later)) = writes.split_first() else { continue };
            let mut rest = writers.to_vec();
            rest[at] = later;
            all.extend(interleavings(&rest).iter().map(|rest| format!("{first}{rest}")));
        }
        if all.is_empty() { vec![String::new()] } else { all }
    }

    #[test]
    fn a_report_is_recognised_between_the_writes_of_other_commands() {
        let argv = ["sh", "solve"].map(String::from);
        let report = ["solve: 2: ", "gzip: not found", "\n"];
        for stderr in interleavings(&[&report, &report, &["cat: x: Is a directory\n", "50 %"]]) {
            assert_eq!(torn_reports(&stderr).next(), Some(("solve", "gzip")), "{stderr:?}");
            assert_eq!(lacked(&argv, "cat x | gzip | gzip -d | cksum", 0, &stderr), Some(Some("gzip")), "{stderr:?}");
            assert_eq!(lacked(&argv, "gzip x || zip x", 0, &stderr), None, "{stderr:?}");
        }
    }

    #[test]
    fn the_reports_of_all_shells_are_recognised() {
        let argv = ["sh", "-c", "cd d || exit\ntool a | sort"].map(String::from);
        for stderr in [
            "/bin/sh: 1: tool: not found",
            "bash: line 1: tool: command not found",
            "sh: tool: not found",
            "sh: 1: sh: 1: tool: not foundsort: not found",
            "run.sh: line 3: tool: not found",
            "/system/bin/sh: tool: inaccessible or not found",
            "zsh:1: command not found: tool",
        ] {
            for code in [0, 1, 127] {
                assert_eq!(
                    lacked(&argv, "", code, &format!("before\n{stderr}\n")),
                    Some(Some("tool")),
                    "{stderr} {code}"
                );
            }
        }
        assert_eq!(lacked(&argv, "", 127, "env: 'python': No such file or directory"), Some(Some("python")));
        for (code, stderr) in [
            (1, "tool: key: not found"),
            (1, "cat: x: No such file or directory"),
            (127, ""),
            (0, "build.log: 7: gcc: not found"),
        ] {
            assert_eq!(lacked(&argv, "", code, stderr), None, "{stderr} {code}");
        }
    }
}
