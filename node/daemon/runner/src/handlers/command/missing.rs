//! Reads a shell's report of a missing program, and says how to get the program. Released command lines rely on these
//! rules, so they stay as they are; placeholders notice all other cases.

use super::files::WorkDirSnapshot;
use super::search::open_parent;
use rc_node_base::system::programs::is_program_name;
use rc_node_guess::shell::{ShellLine, ShellWord, WordRole, line_of};
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_model::software_request::{CALL_BY_NAME_ADVICE, SoftwareRequest, VIRTUAL_ENVIRONMENT_ADVICE};
use rc_node_sandbox::directory::OpenDirectory;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

/// The exit code of shells, `env`, `xargs` and the dynamic linker for a program that is not there.
const NOT_FOUND: i32 = 127;
/// Words of their messages.
const NOT_FOUND_WORDS: [&str; 3] = ["not found", "No such file or directory", "error while loading shared libraries"];

/// Longest script that is read, in bytes.
const SCRIPT_BYTES_MAX: u64 = 256 * 1024;
/// Most scripts that are read at once.
pub(super) const SCRIPTS_MAX: usize = 16;

/// The advice about a program in the work directory: most likely it is there, but not its interpreter.
const MISSING_HERE: &str = "the file is missing, or the program that its first line names; in a script that was saved on \
                            Windows, that line ends with a CR: convert it with `dos2unix`";

/// The remark about an image, to which no package can be added.
pub(super) const NOT_IN_IMAGE: &str =
    "the image lacks it; arguments for the image's entrypoint follow the word {entrypoint}";
/// The advice on Windows.
const ON_WINDOWS: &str = "the device runs Windows: put `cmd /c` before `dir`, `echo` and their like, write `.exe` after \
                          `sort` and `find`, or send the program with --in";
/// The exit code of `cmd` for a program that is not there, and of the placeholder that Windows has in place of Python.
const NOT_FOUND_ON_WINDOWS: i32 = 9009;

/// The advice about a program that a command cannot find, after a remark about its software.
pub(super) fn hint(program: &str, software: &SoftwareRequest, remark: &str) -> String {
    let (dir, name) = program.rsplit_once('/').unwrap_or(("", program));
    match dir {
        _ if cfg!(windows) => ON_WINDOWS.to_owned(),
        _ if dir.ends_with("env/bin") && software.has_chosen_python() => CALL_BY_NAME_ADVICE.to_owned(),
        _ if dir.ends_with("env/bin") => VIRTUAL_ENVIRONMENT_ADVICE.to_owned(),
        _ if program.starts_with('.') => MISSING_HERE.to_owned(),
        _ if !is_program_name(name) || !dir.is_empty() && !dir.starts_with('/') => "send it with --in".to_owned(),
        _ if remark == NOT_IN_IMAGE => remark.to_owned(),
        "" if software.names_program(name) => format!("{remark}name another package that has it with --with"),
        _ if software.names_program(name) => "call it without its directory".to_owned(),
        "" => format!("{remark}if your shell has it, add --with local:{name}; if not, name its package with --with"),
        // The user's `~` has become a directory of the sandbox.
        _ if std::path::Path::new(dir).starts_with(rc_node_sandbox::NESTED_WORK) => {
            format!("{remark}if your shell has it, add --with local:{name}, and call it without its directory")
        }
        _ => format!("{remark}if your device has it, add --with local:{program}, and call it without its directory"),
    }
}

/// The error of a command that goes on to a device with its program.
pub(super) fn elsewhere(program: &str) -> String {
    let advice = format!("to use all devices, name its package, or add --with local:{program} if your shell has it");
    format!("the shell cannot find `{program}`, which another device has ({advice})")
}

/// The program that `env` has not found, most often for the first line of a script.
fn reported_by_env(line: &str) -> Option<&str> {
    let (env, program) = line.strip_suffix(": No such file or directory")?.split_once(": ")?;
    let program = program.trim_matches(['\'', '‘', '’']);
    (env.rsplit('/').next() == Some("env") && !program.contains(['\\', '\r'])).then_some(program)
}

/// The program that a line of a shell's error output names as missing.
pub(super) fn reported(line: &str) -> Option<&str> {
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
pub(super) fn unfound_names(stderr: &str) -> impl Iterator<Item = &str> {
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
    line.programs().any(|named| named == program) && !line.operators.contains("||") && !line.words.iter().any(is_if)
}

/// The texts of the inputs with these names, in any directory.
pub(super) fn input_texts(inputs: &WorkDirSnapshot, names: &BTreeSet<String>) -> Vec<String> {
    if names.is_empty() {
        return Vec::new();
    }

    let read = |(dir, path): (&Path, &Path)| {
        let name = path.file_name().filter(|name| name.to_str().is_some_and(|name| names.contains(name)))?;
        let work = OpenDirectory::open(&inputs.dirs.work).ok()?;
        let file = open_parent(&work, &dir.join(path)).ok()?.unwrap_or(work).file(name).ok()?;
        file.metadata().ok().filter(|about| about.is_file() && about.len() <= SCRIPT_BYTES_MAX)?;
        let mut bytes = Vec::new();
        file.take(SCRIPT_BYTES_MAX).read_to_end(&mut bytes).ok()?;
        (!bytes.contains(&0)).then(|| String::from_utf8_lossy(&bytes).into_owned())
    };

    let given = inputs.files.keys().map(|path| (Path::new(""), path.as_path()));
    given
        .chain(inputs.lent_folder.iter().flat_map(|folder| folder.paths()))
        .filter_map(read)
        .take(SCRIPTS_MAX)
        .collect()
}

/// The text of the inputs whose names a shell has put before its report of a missing program.
pub(super) fn reporting_scripts(inputs: &WorkDirSnapshot, stderr: &str) -> String {
    let reports = stderr.lines().filter(|line| reported(line).is_some());
    let paths = reports.filter_map(|line| line.split(':').next()).chain(torn_reports(stderr).map(|(script, _)| script));
    input_texts(inputs, &paths.filter_map(|path| path.rsplit('/').next().map(str::to_owned)).collect()).join("\n")
}

/// `Some` if the command lacked something here, with the name of the program if a shell has reported it. `scripts` are
/// the [`reporting_scripts`].
pub(super) fn lacked<'a>(argv: &[String], scripts: &str, code: i32, stderr: &'a str) -> Option<Option<&'a str>> {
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
    #[cfg(unix)]
    fn no_hint_names_a_flag_that_the_line_has() {
        let file = format!("program:tool:script:{}", "0f".repeat(32));
        for (program, entries) in [
            ("/usr/local/bin/tool", [&*file, "jq"]),
            ("tool", ["apt:tool", "prefer:apt:tool=1"]),
            ("/srv/app/.venv/bin/python", ["python=3.11", "pip:six"]),
        ] {
            assert!(hint(program, &SoftwareRequest::default(), "").contains("--with local:"), "{program}");
            assert!(!hint(program, &SoftwareRequest::parse(entries).unwrap(), "").contains("local:"), "{program}");
        }

        let module = rc_node_model::software_request::MissingModule::new("six");
        for (entry, is_advised) in [("jq", true), ("python=3.11", false), ("prefer:apt:python3-minimal=3.11", false)] {
            let message = module.message_for(&SoftwareRequest::parse([entry]).unwrap());
            assert_eq!(message.contains("local:python3"), is_advised, "{entry}");
        }
    }

    #[test]
    #[cfg(unix)]
    fn no_hint_names_a_path_of_the_sandbox() {
        assert!(hint("/rc-node/home/bin/tool", &SoftwareRequest::default(), "").contains("--with local:tool,"));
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
