//! Says how to get a program that a command lacks, and reads the scripts that may name the program.

use rc_node_base::system::programs::is_program_name;
use rc_node_guess::errors::missing_program;
use rc_node_model::command::software_request::{CALL_BY_NAME_ADVICE, SoftwareRequest, VIRTUAL_ENVIRONMENT_ADVICE};
use rc_node_sandbox::directory::OpenDirectory;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::results::search::open_parent;

/// Longest script that is read, in bytes.
const SCRIPT_BYTES_MAX: u64 = 256 * 1024;
/// Most scripts that are read at once.
pub(crate) const SCRIPTS_MAX: usize = 16;

/// The advice about a program in the work directory: most likely it is there, but not its interpreter.
const MISSING_HERE: &str = "the file is missing, or the program that its first line names; in a script that was saved on \
                            Windows, that line ends with a CR: convert it with `dos2unix`";

/// The remark about an image, to which no package can be added.
pub(crate) const NOT_IN_IMAGE: &str =
    "the image lacks it; arguments for the image's entrypoint follow the word {entrypoint}";
/// The remark under `--with local`, where no package would help.
const NOT_IN_SHELL: &str = "your shell lacks it, too, or it is among your private files";
/// The advice on Windows.
const ON_WINDOWS: &str = "the device runs Windows: put `cmd /c` before `dir`, `echo` and their like, write `.exe` after \
                          `sort` and `find`, or send the program with --in";

/// The advice about a program that a command cannot find, after a remark about its software.
pub(crate) fn hint(program: &str, software: &SoftwareRequest, remark: &str) -> String {
    let (dir, name) = program.rsplit_once('/').unwrap_or(("", program));
    match dir {
        _ if cfg!(windows) => ON_WINDOWS.to_owned(),
        _ if software.view().is_some() && (dir.is_empty() || program.starts_with('/')) => NOT_IN_SHELL.to_owned(),
        _ if software.view().is_some() && dir.ends_with("env/bin") => {
            "add --here, which brings the environments of this directory".to_owned()
        }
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

/// The error of a command that has not found a program.
pub(crate) fn not_found(program: &str, software: &SoftwareRequest, remark: &str) -> String {
    format!("the shell cannot find `{program}` ({})", hint(program, software, remark))
}

/// The error of a command that goes on to a device with its program.
pub(crate) fn elsewhere(program: &str) -> String {
    let advice = format!("to use all devices, name its package, or add --with local:{program} if your shell has it");
    format!("the shell cannot find `{program}`, which another device has ({advice})")
}

/// The texts of the inputs with these names, in any directory.
pub(crate) fn input_texts(inputs: &WorkDirSnapshot, names: &BTreeSet<String>) -> Vec<String> {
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
pub(crate) fn reporting_scripts(inputs: &WorkDirSnapshot, stderr: &str) -> String {
    input_texts(inputs, &missing_program::reporting_scripts(stderr)).join("\n")
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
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

        let module = rc_node_model::command::software_request::MissingModule::new("six");
        for (entry, is_advised) in [("jq", true), ("python=3.11", false), ("prefer:apt:python3-minimal=3.11", false)] {
            let message = module.message_for(&SoftwareRequest::parse([entry]).unwrap());
            assert_eq!(message.contains("local:python3"), is_advised, "{entry}");
        }
    }

    #[test]
    fn a_command_with_the_software_of_a_shell_gets_no_advice_about_packages() {
        let software = SoftwareRequest::parse(["local-view:x86_64:1:2"]).unwrap();
        let module = rc_node_model::command::software_request::MissingModule::new("six").message_for(&software);
        for words in ["tool", "/opt/tool", ".venv/bin/python"].map(|it| hint(it, &software, "")).iter().chain([&module])
        {
            assert!(!words.contains("--with"), "{words}");
        }
    }

    #[test]
    fn no_hint_names_a_path_of_the_sandbox() {
        assert!(hint("/rc-node/home/bin/tool", &SoftwareRequest::default(), "").contains("--with local:tool,"));
    }
}
