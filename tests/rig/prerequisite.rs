//! The one way to leave a test out: [`require`] what it needs beyond Rust and a C compiler.
//!
//! A missing prerequisite gives a note. Where `CI` is set, it fails the test, unless `RC_TEST_LACKS` lists its name. So
//! in CI the machine's owner states what works, and a product that loses a sandbox level cannot switch off its own tests.

use std::env;
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Once;

/// The beginning of each line of a note.
pub(crate) const NOTE: &str = "left out: ";

/// Something that a test needs of the machine.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Prerequisite<'a> {
    /// A program on the `PATH`, or at this absolute path.
    Program(&'a str),
    /// `/usr/bin/python3`. The sandbox hides an interpreter in a home directory.
    Python,
    /// The wheel of pip that Debian has in `/usr/share/python-wheels`.
    PipWheel,
    /// Python with a wheel of pip, micromamba, uv and bzip2, to build and install packages.
    PackageManagers,
    /// Being root, with the right to mount in a namespace. Most containers lack that right.
    Root,
    /// The right to become root of a new user namespace, and to mount there.
    UserNamespaces,
    /// The sandbox level that the test needs, and the one that the product has started.
    SandboxLevel(u8, u8),
    /// Whether the product can make control groups.
    ControlGroups(bool),
    /// Anything else: its name, and whether the test has found it.
    Found(&'a str, bool),
}

impl Prerequisite<'_> {
    /// The name of the first part that this machine lacks.
    fn missing(self) -> Option<String> {
        let unless = |is_there: bool, name: &str| (!is_there).then(|| name.to_owned());
        match self {
            Self::Program(name) => unless(is_installed(name), name),
            Self::Python => Self::Program("/usr/bin/python3").missing(),
            Self::PipWheel => unless(succeeds("ls /usr/share/python-wheels/pip-*.whl"), "python3-pip-whl"),
            Self::PackageManagers => {
                let programs = ["micromamba", "uv", "bzip2"].map(Self::Program);
                programs.into_iter().chain([Self::Python, Self::PipWheel]).find_map(Self::missing)
            }
            Self::Root => unless(succeeds("unshare --mount mount -t tmpfs none /tmp"), "root"),
            Self::UserNamespaces => {
                unless(succeeds("unshare --mount --map-root-user mount -t tmpfs none /tmp"), "user namespaces")
            }
            Self::SandboxLevel(needed, started) => unless(started >= needed, &format!("sandbox level {needed}")),
            Self::ControlGroups(is_there) => unless(is_there, "control groups"),
            Self::Found(name, is_there) => unless(is_there, name),
        }
    }
}

/// Whether the calling test can go on. If not, a note says so, which the test harness does not hide.
///
/// # Panics
/// In CI, if something is missing that `RC_TEST_LACKS` does not list.
#[must_use]
#[track_caller]
pub fn require(prerequisite: Prerequisite<'_>) -> bool {
    let Some(name) = prerequisite.missing() else { return true };

    let is_ci = env::var("CI").is_ok_and(|value| !matches!(&*value, "" | "false" | "0"));
    let is_excused = env::var("RC_TEST_LACKS").is_ok_and(|names| names.split(',').any(|lack| lack.trim() == name));
    assert!(!is_ci || is_excused, "CI must have {name}, but it is missing or does not start");

    static ADVICE: Once = Once::new();
    ADVICE.call_once(|| note(&format!("{NOTE}to install and run these, type as root on Debian: {}", full_command())));
    note(&format!("{NOTE}{} needs {name}", std::thread::current().name().unwrap_or("a test")));
    false
}

/// Returns from a test, or with `None` from its set-up, unless [`require`] finds each of these [`Prerequisite`]s.
#[macro_export]
macro_rules! needs {
    ($($variant:ident $(($($value:expr),+))?),+ $(,)?) => {
        $(if !$crate::require($crate::Prerequisite::$variant $(($($value),+))?) {
            return Default::default();
        })+
    };
}

/// Whether a shell line succeeds, for [`Prerequisite::Found`].
pub fn succeeds(line: &str) -> bool {
    Command::new("/bin/sh").args(["-c", line]).stdin(Stdio::null()).output().is_ok_and(|said| said.status.success())
}

/// Debian has no package of micromamba, so that comes from the installer of its makers.
fn full_command() -> &'static str {
    if is_installed("micromamba") {
        ".ci/run tests"
    } else {
        "apt-get install -y curl && curl -fsSL https://micro.mamba.pm/install.sh | bash && .ci/run tests"
    }
}

/// Prints a line past the test harness, in one write, so that other output does not split it.
pub(crate) fn note(line: &str) {
    // A closed stderr is no reason to fail.
    let _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
}

fn is_installed(program: &str) -> bool {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(program).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the test below with these variables. Returns whether it passed, and what a user would see.
    fn outcome(variables: &[(&str, &str)]) -> (bool, String) {
        let mut test = Command::new(env::current_exe().unwrap());
        test.args(["--ignored", "at_level_1"]).env_clear().envs(variables.iter().copied());
        let said = test.output().unwrap();
        (said.status.success(), String::from_utf8([said.stdout, said.stderr].concat()).unwrap())
    }

    #[test]
    #[ignore = "run by a_missing_prerequisite_is_named_and_fails_ci"]
    fn at_level_1() {
        needs!(Program("/bin/sh"), SandboxLevel(1, 1), SandboxLevel(2, 1));
        panic!("the test went on");
    }

    #[test]
    fn a_missing_prerequisite_is_named_and_fails_ci() {
        for variables in [&[][..], &[("CI", "true"), ("RC_TEST_LACKS", "root, sandbox level 2")]] {
            let (has_passed, said) = outcome(variables);
            assert!(has_passed && said.contains("at_level_1 needs sandbox level 2\n"), "{said}");
            assert!(said.contains(".ci/run tests\n"), "{said}");
        }

        let (has_passed, said) = outcome(&[("CI", "true"), ("RC_TEST_LACKS", "root")]);
        assert!(!has_passed && said.contains("CI must have sandbox level 2"), "{said}");
    }
}
