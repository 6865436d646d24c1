//! Writes programs that a test then runs.

use std::path::Path;
use std::process::Command;

/// Writes an executable file from another process. If this one opened it, a child that another test starts at that
/// moment would hold it open for a while, and running it would fail with "Text file busy".
pub fn write(path: &Path, text: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"printf %s "$1" >"$0" && chmod 755 "$0""#]).arg(path).arg(text);
    assert!(shell.status().expect("a shell").success(), "cannot write {}", path.display());
}
