//! Checks what a test needs beyond Rust and a C compiler. Such a test is ignored, with its needs as the reason, and
//! fails if it is run without them. So a product that loses a sandbox level cannot switch off its own tests.

use std::env;
use std::process::{Command, Stdio};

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

/// Fails the calling test or benchmark if the machine lacks something. Also fails a test that is not ignored, even on a
/// machine that has everything.
#[track_caller]
pub fn require(prerequisite: Prerequisite<'_>) {
    let is_test = crate::program::profile_dir_of_test().is_some();
    let is_asked_for = env::args().any(|flag| flag == "--ignored" || flag == "--include-ignored");
    assert!(is_asked_for || !is_test, "a test that needs {prerequisite:?} must be ignored, with that reason");

    if let Some(name) = prerequisite.missing() {
        panic!("this needs {name}; as root on Debian, `.ci/run root` installs all programs");
    }
}

/// Calls [`require`] for each of these [`Prerequisite`]s.
#[macro_export]
macro_rules! needs {
    ($($variant:ident $(($($value:expr),+))?),+ $(,)?) => {
        $($crate::require($crate::Prerequisite::$variant $(($($value),+))?);)+
    };
}

/// Whether a shell line succeeds, for [`Prerequisite::Found`].
pub fn succeeds(line: &str) -> bool {
    Command::new("/bin/sh").args(["-c", line]).stdin(Stdio::null()).output().is_ok_and(|said| said.status.success())
}

fn is_installed(program: &str) -> bool {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(program).is_file())
}

#[cfg(test)]
mod tests {
    #[test]
    #[ignore = "needs a shell"]
    #[should_panic = "this needs sandbox level 2"]
    fn a_missing_prerequisite_fails_the_test() {
        needs!(Program("/bin/sh"), SandboxLevel(1, 1), SandboxLevel(2, 1));
    }

    #[test]
    fn a_test_with_a_prerequisite_must_be_ignored() {
        let has_passed = std::panic::catch_unwind(|| super::require(super::Prerequisite::Found("it", true))).is_ok();
        assert_eq!(has_passed, std::env::args().any(|flag| flag == "--include-ignored"));
    }
}
