//! Reads from a command which programs of the user's shell it needs. Asks no device.

use super::local_view;
use super::python_imports::{self, PythonImports};
use crate::args::CommandFlags;
use crate::error::CliError;
use crate::session::NodePaths;
use crate::software::{expand_projects, tell};
use rc_node_base::system::programs::is_listed_name;
use rc_node_client::describe::software_lists::{find_program, is_in_every_system};
use rc_node_guess::shell::shebang;
use rc_node_guess::words::programs::{ShellNeeds, sets_path, sole_program};
use rc_node_guess::words::python;
use rc_node_packages::further_packages::{APT, LOCAL};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Longest script that is read, in bytes.
const SCRIPT_BYTES_MAX: u64 = 256 << 10;
/// Most scripts that are read.
const SCRIPTS_MAX: usize = 16;

/// The programs that a command and its scripts in this folder name.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NamedPrograms {
    pub(super) all: BTreeSet<String>,
    /// The program, if the command consists of nothing else.
    pub(super) sole: Option<String>,
    /// The programs without which it cannot work.
    pub(super) certain: BTreeSet<String>,
    /// The arguments of each start of the active environment's Python, beginning with its name.
    python_starts: Vec<Vec<String>>,
    /// It may look for its programs elsewhere than the shell does.
    pub(super) has_own_path: bool,
}

/// The directory of the shell's virtual environment or conda environment.
fn active_environment() -> Option<PathBuf> {
    let mut dirs = ["VIRTUAL_ENV", "CONDA_PREFIX"].iter().filter_map(std::env::var_os);
    dirs.find(|dir| !dir.is_empty()).map(PathBuf::from)
}

fn is_inside(name: &str, environment: &Path) -> bool {
    find_program(name).is_some_and(|path| path.starts_with(environment))
}

fn is_small_file(path: &str) -> bool {
    Path::new(path).metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() <= SCRIPT_BYTES_MAX)
}

impl NamedPrograms {
    /// A command that sets its own `PATH` is certain of none.
    pub(super) fn of(argv: &[String], variables: &[String]) -> Self {
        let mut needs = ShellNeeds::of(argv);
        let mut paths = Vec::<String>::new();
        let mut scripts = Vec::new();
        while paths.len() < SCRIPTS_MAX {
            let is_new = |path: &&str| path.contains('/') && !paths.iter().any(|known| known == path);
            let Some(path) = needs.certain().filter(is_new).find(|path| is_small_file(path)) else { break };
            let text = std::fs::read_to_string(path).unwrap_or_default();
            paths.push(path.to_owned());

            needs.add_script(&text);
            needs.add_script(shebang(&text).unwrap_or_default());
            scripts.push((paths[paths.len() - 1].clone(), text));
        }

        let all = needs.programs().filter(|name| is_listed_name(name)).map(str::to_owned).collect();
        let named = Self { all, sole: sole_program(argv), ..Self::default() };
        if argv.iter().chain(variables).chain(scripts.iter().map(|(_, text)| text)).any(|text| sets_path(text)) {
            return Self { has_own_path: true, ..named };
        }

        let certain = BTreeSet::from_iter(needs.certain().filter(|name| is_listed_name(name)).map(str::to_owned));
        let mut python_starts = Vec::new();
        if let Some(environment) = active_environment() {
            python_starts = python::starts(argv, &scripts);
            python_starts.retain(|words| certain.contains(&words[0]) && is_inside(&words[0], &environment));
        }
        Self { certain, python_starts, ..named }
    }

    /// `None` for a command that does not take its programs from its device.
    pub(super) fn of_payload(payload: &serde_json::Value) -> Option<Self> {
        let has_software = !payload["with"][0].is_null() || payload["with"].is_string();
        if has_software || !payload["map"].is_null() || !payload["env"]["PATH"].is_null() {
            return None;
        }

        let line = payload["command"].as_str().map(|line| ["sh", "-c", line].map(String::from).to_vec());
        let argv = line.or_else(|| serde_json::from_value(payload["argv"].clone()).ok()).unwrap_or_default();
        Some(Self::of(&argv, &[]))
    }

    /// Expands `--with`. Debian's system hides the device's programs, so where `local:` has led to it, the other programs
    /// of the command come along.
    pub(super) fn expand(&self, flags: &mut CommandFlags, paths: Option<&NodePaths>) -> Result<(), CliError> {
        local_view::check_flags(flags, &Vec::from_iter(self.all.iter().map(String::as_str)), paths)?;

        let typed = flags.with.clone();
        let is_all_local = !flags.project && typed.iter().all(|value| value.starts_with(LOCAL));
        expand_projects(flags, paths)?;
        if is_all_local && flags.with.iter().any(|entry| entry.starts_with(APT)) {
            let is_hidden = |name: &&String| find_program(name).is_some_and(|path| !is_in_every_system(&path));
            let others = self.all.iter().filter(|name| !typed.contains(&[LOCAL, name].concat())).filter(is_hidden);
            for name in others {
                let mut more = flags.clone();
                more.with.push([LOCAL, name].concat());
                match expand_projects(&mut more, paths) {
                    Ok(()) => *flags = more,
                    Err(error) => tell(&[format!("the command goes without {}", error.why)]),
                }
            }
        }
        Ok(())
    }

    /// The modules that the command imports from the active environment.
    pub(super) fn imports(&self) -> Option<PythonImports> {
        python_imports::find(&self.python_starts)
    }

    /// Says so if the shell would take a program from an active environment, and the command does not.
    pub(super) fn mention_environment(&self, with: &[String]) {
        let Some(environment) = active_environment() else { return };
        if with.iter().any(|entry| entry.starts_with("pip") || entry.starts_with("python")) {
            return;
        }

        let mut open = self.all.iter().filter(|name| with.is_empty() || name.starts_with("python"));
        if let Some(name) = open.find(|name| is_inside(name, &environment)) {
            let advice =
                format!("for its packages, add --with {LOCAL}{name}, or --project for those that this directory lists");
            tell(&[format!("the active environment {} is not used; {advice}", environment.display())]);
        }
    }
}
