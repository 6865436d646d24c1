//! Completes the advice for a program or a Python module that no device has: only this device knows the user's own files.

use crate::args::ExecArgs;
use crate::deliver::task_result::command_output;
use crate::prepare::local_view::would_help;
use rc_node_client::deliver::{OutputFiles, unfound_program};
use rc_node_client::describe::input_name;
use rc_node_client::describe::software_lists::find_program;
use rc_node_client::prepare::InputStager;
use rc_node_guess::errors::missing_program::lacked;
use rc_node_model::api::ResultView;
use rc_node_model::command::result::{MissingSoftware, ResultOutput};
use rc_node_model::command::software_request::MissingModule;
use rc_scheduler::shell_word;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};

/// Most directory entries that the search for a module looks at.
const ENTRIES_MAX: usize = 5_000;
const UNSENT: &str = "send it with --in, to where Python looks for it, or this directory with --here";
/// The advice about anything that this shell has and a device lacks.
const USE_SHELL: &str = "to run it with the software of this shell, use --with local";
/// The start of the error of a command whose program was not started, and of the line that its device prints for it.
const UNSTARTED: &str = "cannot start `";

/// The message of a command's error. For a module of the user, it says which file to send.
pub(crate) fn error_words(view: &ResultView, message: &str) -> String {
    if let Some(advice) = advice_for_shell(view, command_output(view).as_ref().map_or(&[], |output| output.stderr())) {
        return advice;
    }

    let has_folder = OutputFiles::of(view.result.as_deref()).withheld.is_some();
    // In `map`, the input of another command has stayed at home.
    let unsure = "Python does not look there, or it has not gone along; --in sends it to every command";
    with_own_module(message, missing(view), Vec::new(), |_| if has_folder { unsure } else { UNSENT })
}

/// The advice for a command of `exec` that has lacked something. Its output has only the words of the shell or of Python.
pub(crate) fn hint(view: &ResultView, args: &ExecArgs, stager: &InputStager) -> Option<String> {
    let message = &view.error.as_ref()?.message;
    let sent = args.files.ins.iter().filter_map(|flag| Some(input_name(flag, "--in").ok()?.0.parent()?.to_owned()));
    let advice =
        |path: &Path| if stager.sends(path) { "it went along, but Python does not look there" } else { UNSENT };
    Some(format!("rc-node: {}", with_own_module(message, Some(missing(view)?), sent.collect(), advice)))
}

/// A device's error about a missing program or module with `--with local` as its advice, if that would help. The device
/// cannot know that, and has advised packages.
pub(crate) fn with_shell_advice(message: &str) -> Option<String> {
    let (lack, _) = message.split_once(" (")?;
    let unstarted = || Some(MissingSoftware::Program(unstarted_program(message)?));
    match MissingSoftware::in_message(message).or_else(unstarted)? {
        MissingSoftware::Program(name) => {
            would_help(Some(&find_program(&name)?)).then(|| format!("{lack} ({USE_SHELL})"))
        }
        MissingSoftware::Module(name) => (would_help(None) && find(&name, Vec::new()).is_none())
            .then(|| format!("{lack} (if your shell's Python has it, use --with local)")),
        _ => None,
    }
}

/// The same for a piece of a command's error output, if that is its device's line about a program that it cannot start.
pub(crate) fn start_failure_for_shell(stderr: &[u8]) -> Option<String> {
    let message = str::from_utf8(stderr.strip_prefix(b"rc-node: ")?).ok()?.strip_suffix('\n')?;
    let is_of_device = message.starts_with(UNSTARTED) && !message.contains('\n');
    is_of_device.then(|| with_shell_advice(message))?.map(|advised| format!("rc-node: {advised}\n"))
}

/// The same for any failure for lack of software, also one that only this error output shows.
pub(crate) fn advice_for_shell(view: &ResultView, stderr: &[u8]) -> Option<String> {
    let message = &view.error.as_ref()?.message;
    if missing(view).is_some() || message.starts_with(UNSTARTED) {
        return with_shell_advice(message);
    }

    let stderr = String::from_utf8_lossy(stderr);
    if let Some(name) = unfound_program(&stderr) {
        return would_help(Some(&find_program(name)?))
            .then(|| format!("{message}, and cannot find `{name}` ({USE_SHELL})"));
    }
    let code = i32::try_from(command_output(view)?.return_code?).ok()?;
    (lacked(&[], "", code, &stderr).is_some() && would_help(None))
        .then(|| format!("{message}, and lacks a program or a library (if it works in this shell, use --with local)"))
}

/// A remark about a repeated attempt, whose device may have advised `local:PROGRAM`. If `--with local` would help, that is the
/// advice. The remarks of work that `has_failed` then have none, because its error has it.
pub(crate) fn remark_for_shell(remark: String, has_failed: bool) -> String {
    let Some((lack, advice)) = remark.split_once(" (") else { return remark };
    let Some((_, advised)) = advice.split_once("--with local:") else { return remark };
    let program = advised.split([' ', ';', ',', ')']).next().and_then(find_program);
    if !program.is_some_and(|program| would_help(Some(&program))) {
        return remark;
    }
    if has_failed { lack.to_owned() } else { format!("{lack} ({USE_SHELL})") }
}

/// The program that a failed command with this output has not found.
pub(crate) fn missed_program(view: &ResultView, output: &[u8]) -> Option<String> {
    match missing(view) {
        Some(MissingSoftware::Program(name)) => Some(name),
        _ => view
            .error
            .as_ref()
            .and_then(|error| unstarted_program(&error.message))
            .or_else(|| unfound_program(&String::from_utf8_lossy(output)).map(str::to_owned)),
    }
}

/// The first word of a command that its device could not start, from its error.
fn unstarted_program(message: &str) -> Option<String> {
    let (name, _) = message.strip_prefix(UNSTARTED)?.split_once('`')?;
    Some(name.to_owned())
}

fn missing(view: &ResultView) -> Option<MissingSoftware> {
    let output = view.result.as_ref().and_then(|result| serde_json::from_str::<ResultOutput>(result.get()).ok());
    output.and_then(|output| output.missing).or_else(|| MissingSoftware::in_message(&view.error.as_ref()?.message))
}

fn with_own_module(
    message: &str,
    missing: Option<MissingSoftware>,
    dirs: Vec<PathBuf>,
    advice: impl Fn(&Path) -> &'static str,
) -> String {
    let Some(MissingSoftware::Module(name)) = missing else { return message.to_owned() };
    let module = MissingModule::new(&name);
    let Some(path) = find(module.name(), dirs) else { return message.to_owned() };
    let path = path.strip_prefix(".").unwrap_or(&path).to_string_lossy().into_owned();
    module.message_with(&format!("it is your {}; {}", shell_word(&path), advice(path.as_ref())))
}

/// The file or directory of a module in one of `dirs`, or below the current directory, the nearest first.
fn find(module: &str, dirs: Vec<PathBuf>) -> Option<PathBuf> {
    let top = module.split('.').next().filter(|top| !top.is_empty() && !top.contains(['/', '\\']))?;
    let has_sources = |dir: &Path| {
        dir.read_dir().into_iter().flatten().flatten().any(|entry| entry.path().extension() == Some("py".as_ref()))
    };
    let inside = |dir: &Path| {
        let file = dir.join(format!("{top}.py"));
        let package = dir.join(top);
        file.is_file().then_some(file).or_else(|| has_sources(&package).then_some(package))
    };

    if let Some(found) = dirs.iter().find_map(|dir| inside(dir)) {
        return Some(found);
    }

    let mut open = VecDeque::from([PathBuf::from(".")]);
    let mut seen = 0;
    while let Some(dir) = open.pop_front() {
        // Environments have the modules of others, and those in a package have its name before their own.
        let is_foreign = ["pyvenv.cfg", "conda-meta", "__init__.py"].iter().any(|mark| dir.join(mark).exists());
        if is_foreign && seen > 0 {
            continue;
        }
        if let Some(found) = inside(&dir) {
            return Some(found);
        }

        for entry in dir.read_dir().into_iter().flatten().flatten().take(ENTRIES_MAX - seen) {
            seen += 1;
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_own = !name.starts_with('.') && !name.ends_with("-packages") && name != "node_modules";
            if is_own && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                open.push_back(entry.path());
            }
        }
    }
    None
}
