//! Runs the checks in `tests/packages`, which `.ci/package` partly repeats with the static program.
#![cfg(target_os = "linux")]

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

fn check(script: &str, argument: impl AsRef<OsStr>) {
    rc_rig::needs!(Python);
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("packages").join(script);
    let done = Command::new("python3").arg(script).arg(argument).output().expect("Python");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

#[test]
#[cfg(target_arch = "x86_64")]
#[ignore = "needs user namespaces, mksh and Python"]
fn a_program_for_linux_works_on_android() {
    rc_rig::needs!(UserNamespaces, Program("mksh"));
    check("android.py", rc_rig::device::tested_program());
}

#[test]
#[ignore = "needs busybox, curl, wget, openssl and Python"]
fn one_line_installs_the_archive_for_the_device() {
    rc_rig::needs!(Program("busybox"), Program("curl"), Program("wget"), Program("openssl"));
    check("scripts.py", "Install");
}

#[test]
#[ignore = "needs root and Python"]
fn the_deb_refuses_armv6_and_restarts_nodes() {
    rc_rig::needs!(Root);
    check("scripts.py", "Debian");
}
