//! Completes the advice for a program or a Python module that no device has: only this device knows the user's own files.

use crate::args::ExecArgs;
use rc_node_client::deliver::{OutputFiles, unfound_program};
use rc_node_client::describe::input_name;
use rc_node_client::prepare::InputStager;
use rc_node_model::api::ResultView;
use rc_node_model::command::result::{MissingSoftware, ResultOutput};
use rc_node_model::command::software_request::MissingModule;
use rc_node_model::compat;
use rc_scheduler::shell_word;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};

/// Most directory entries that the search for a module looks at.
const ENTRIES_MAX: usize = 5_000;
const UNSENT: &str = "send it with --in, to where Python looks for it, or this folder with --here";

/// The message of a command's error. For a module of the user, it says which file to send.
pub(crate) fn error_words(view: &ResultView, message: &str) -> String {
    if compat::refuses_software(message) {
        // The first release accepts a task with any payload.
        return format!("{}; restart it with this version of rc-node", crate::error::NO_SOFTWARE);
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

/// The program that a failed command with this output has not found.
pub(crate) fn missed_program(view: &ResultView, output: &[u8]) -> Option<String> {
    match missing(view) {
        Some(MissingSoftware::Program(name)) => Some(name),
        _ => unstarted_program(view).or_else(|| unfound_program(&String::from_utf8_lossy(output)).map(str::to_owned)),
    }
}

/// The first word of a command that its device could not start.
fn unstarted_program(view: &ResultView) -> Option<String> {
    let (name, _) = view.error.as_ref()?.message.strip_prefix("cannot start `")?.split_once('`')?;
    Some(name.to_owned())
}

fn missing(view: &ResultView) -> Option<MissingSoftware> {
    let output = view.result.as_ref().and_then(|result| serde_json::from_str::<ResultOutput>(result.get()).ok());
    output.and_then(|output| output.missing).or_else(|| compat::missing_software(&view.error.as_ref()?.message))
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
