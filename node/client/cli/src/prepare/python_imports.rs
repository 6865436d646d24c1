//! Finds the modules of the active environment without which a command's Python cannot start its work. That Python reads
//! the code, by `python_imports.py`, and runs none of it.

use std::process::{Command, Stdio};

/// The modules that a command imports at once.
pub(super) struct PythonImports {
    /// The name by which it starts Python.
    pub(super) program: String,
    pub(super) modules: Vec<String>,
}

/// `None` if these starts import nothing of the environment, or its Python cannot tell.
pub(super) fn find(starts: &[Vec<String>]) -> Option<PythonImports> {
    let program = starts.first()?.first()?.clone();
    let arguments = serde_json::to_string(&Vec::from_iter(starts.iter().map(|words| &words[1..]))).ok()?;

    let mut python = Command::new(&program);
    let output = python.args(["-I", "-c", include_str!("python_imports.py"), &arguments]).stdin(Stdio::null()).output();
    let modules: Vec<String> = serde_json::from_slice(&output.ok()?.stdout).ok()?;
    (!modules.is_empty()).then_some(PythonImports { program, modules })
}
