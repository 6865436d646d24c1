//! The advice for a Python module that a command did not find.

use super::SoftwareRequest;
use rc_node_packages::further_packages::APT;

/// The advice for a program of a virtual environment.
pub const VIRTUAL_ENVIRONMENT_ADVICE: &str = "a virtual environment works only where it was made; activate it, add \
    --with local:python, and call its programs by name";

impl SoftwareRequest {
    /// Whether it has chosen a Python, as `local:python` does.
    pub fn has_chosen_python(&self) -> bool {
        let mut preferred = self.further.preferred.keys().map(|name| name.trim_start_matches(APT));
        self.conda.iter().any(|spec| spec.starts_with("python=")) || preferred.any(|name| name.starts_with("python"))
    }

    /// Whether it has a file or a package with the name of a program, as `local:PROGRAM` mostly does.
    pub fn names_program(&self, name: &str) -> bool {
        self.further.programs.iter().any(|file| file.name == name)
            || self.further.preferred.keys().any(|package| package.trim_start_matches(APT) == name)
    }
}

/// The advice for a program of a virtual environment, if the command [has its Python](SoftwareRequest::has_chosen_python).
pub const CALL_BY_NAME_ADVICE: &str = "a virtual environment works only where it was made; call its programs by name";

/// A Python module that a command did not find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissingModule<'a>(&'a str);

impl<'a> MissingModule<'a> {
    /// The module with this name.
    pub const fn new(name: &'a str) -> Self {
        Self(name)
    }

    /// Its name, with those of the packages above it.
    pub const fn name(self) -> &'a str {
        self.0
    }

    /// Says that it is missing, with this advice.
    pub fn message_with(self, advice: &str) -> String {
        format!("Python cannot find the module `{}` ({advice})", self.0)
    }

    /// The error of a command with this software. It names no flag that the command has.
    pub fn message_for(self, software: &SoftwareRequest) -> String {
        if software.view().is_some() {
            self.message_with("your shell's Python lacks it, too, or it is among your private files")
        } else if software.has_image() {
            self.message_with("the image lacks it")
        } else if software.has_chosen_python() {
            self.message_with("if it is your own, send it with --in; otherwise name its package with --with pip:NAME")
        } else {
            self.message()
        }
    }

    /// The error of the command. A device cannot know whether the module is the user's own.
    pub fn message(self) -> String {
        self.message_with(
            "if it is your own, send it with --in; if your shell's Python has it, add --with local:python3; otherwise \
             name its package with --with pip:NAME",
        )
    }
}
