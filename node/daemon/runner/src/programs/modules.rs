//! Asks the Python of this device which modules it has. None of them is imported.

use rc_node_model::routes::MODULE_PREFIX;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Prints its arguments that are modules. For a name without a dot, `find_spec` only searches directories.
const SEARCH: &str = "import sys, importlib.util; print(*filter(importlib.util.find_spec, sys.argv[1:]))";

/// The names that stand for modules of the first `python3` in these directories.
pub(super) fn found(dirs: &[PathBuf], names: &[String]) -> Vec<String> {
    let modules = names.iter().filter_map(|name| name.strip_prefix(MODULE_PREFIX));
    let modules = Vec::from_iter(modules.filter(|name| is_top_level(name)));
    if modules.is_empty() {
        return Vec::new();
    }
    let program = ["python3", std::env::consts::EXE_SUFFIX].concat();
    let Some(python) = dirs.iter().map(|dir| dir.join(&program)).find(|path| path.is_file()) else { return Vec::new() };

    // `-I` leaves out the owner's own packages, which commands do not see either.
    let search = Command::new(python).args(["-I", "-c", SEARCH]).args(&modules).stdin(Stdio::null()).output();
    let found = match &search {
        Ok(output) if output.status.success() => {
            str::from_utf8(&output.stdout).unwrap_or_default().split_whitespace().collect()
        }
        // A module that is called missing would change the software of a command.
        _ => modules,
    };
    found.into_iter().map(|module| [MODULE_PREFIX, module].concat()).collect()
}

fn is_top_level(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_')
}
