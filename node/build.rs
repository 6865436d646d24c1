//! The build script: lets the linker fold identical functions in a release build, if it can.
//!
//! Each crate has its own copies of generic code. lld, the usual linker for `x86_64` Linux and for Android, removes them;
//! GNU ld refuses the option.

use std::env;
use std::path::Path;
use std::process::{Command, Stdio};

const FOLD: &str = "-Wl,--icf=all";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if env::var("PROFILE").is_ok_and(|profile| profile == "release") && linker_folds() == Some(true) {
        println!("cargo::rustc-link-arg-bins={FOLD}");
    }
}

/// Links an empty program as cargo will link ours, but with the option.
fn linker_folds() -> Option<bool> {
    let var = |name| env::var(name).ok();
    let dir = var("OUT_DIR")?;
    let source = Path::new(&dir).join("probe.rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.arg(source).args(["--out-dir", &dir, "--target", &var("TARGET")?, &format!("-Clink-arg={FOLD}")]);
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.args(var("CARGO_ENCODED_RUSTFLAGS")?.split('\x1f').filter(|flag| !flag.is_empty()));
    // The linker of MSVC ignores options that it does not know, and folds by itself.
    Some(var("CARGO_CFG_TARGET_ENV")? != "msvc" && rustc.stderr(Stdio::null()).status().ok()?.success())
}
