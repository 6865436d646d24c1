//! Finds the program that is tested, and keeps it current.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;

/// The `rc-node` that is tested, unless `RC_TEST_PROGRAM` names another. For the benchmark, it is the one beside its own
/// program.
pub fn tested_program() -> PathBuf {
    if let Some(named) = ["RC_TEST_PROGRAM", "CARGO_BIN_EXE_rc-node"].into_iter().find_map(env::var_os) {
        return named.into();
    }

    let Some(dir) = profile_dir_of_test() else {
        return env::current_exe().expect("a program has a path").with_file_name("rc-node");
    };
    static BUILD: Once = Once::new();
    BUILD.call_once(|| build_into(&dir));
    dir.join("rc-node")
}

/// `TARGET/PROFILE` if this program is a test, which cargo puts into `TARGET/PROFILE/build/PACKAGE/HASH/out`.
pub(crate) fn profile_dir_of_test() -> Option<PathBuf> {
    let program = env::current_exe().ok()?;
    let out = program.parent().filter(|dir| dir.ends_with("out"))?;
    let build = out.ancestors().nth(3).filter(|dir| dir.ends_with("build"))?;
    build.parent().map(Path::to_owned)
}

/// Builds `TARGET/PROFILE/rc-node`. Cargo cannot make a test depend on the program of another package, and would leave
/// one that is older than its sources.
fn build_into(dir: &Path) {
    let target = dir.parent().expect("a target directory");
    let profile = dir.file_name().filter(|name| *name != "debug").unwrap_or("dev".as_ref());

    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--package", "rc-node", "--profile"]).arg(profile).arg("--target-dir").arg(target);
    // These were set for the test. Build scripts watch them, and would run again.
    let is_for_test =
        |name: &str| ["CARGO_PKG_", "CARGO_MANIFEST_", "RUSTC_BOOTSTRAP"].iter().any(|start| name.starts_with(start));
    for (name, _) in env::vars_os().filter(|(name, _)| is_for_test(&name.to_string_lossy())) {
        cargo.env_remove(name);
    }

    let built = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("cargo starts");
    assert!(built.status.success(), "cannot build rc-node:\n{}", String::from_utf8_lossy(&built.stderr));
}
