//! Runs a test in a process of its own. `cargo test` runs the tests of a program as threads of one process, which is
//! wrong for a test that measures or limits its process, or forks it.

use std::process::Command;

/// Set in the process that runs one test.
const MARK: &str = "RC_TEST_OWN_PROCESS";

/// Runs the calling test in a new process, and returns true if it passed there. In that process it returns false, and
/// the test goes on: `if own_process::ran() { return; }`.
pub fn ran() -> bool {
    if std::env::var_os(MARK).is_some() {
        return false;
    }
    let thread = std::thread::current();
    let test = thread.name().expect("the thread of a test has its name");
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(std::env::args().filter(|flag| flag.ends_with("-ignored")));
    let output = command.args(["--exact", test, "--nocapture"]).env(MARK, "1").output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stdout);
    // Without its summary, which would be taken for that of this process.
    said.lines().filter(|line| !line.starts_with("test ")).for_each(|line| println!("{line}"));
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "it failed in its own process: {}", output.status);
    assert!(said.contains("ok. 1 passed"), "no test is named {test}");
    true
}
