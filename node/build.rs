//! The build script: chooses the linker's options for the program.

use std::env;
use std::path::Path;
use std::process::{Command, Stdio};

/// Folds identical functions in a release build. Each crate has its own copies of generic code. lld, the usual linker for
/// `x86_64` Linux and for Android, removes them; GNU ld refuses the option.
const FOLD: &str = "-Wl,--icf=all";
/// Gives a debug build a fixed address. The loader would otherwise rewrite megabytes of pointers at each start, and the
/// tests start the program many thousands of times. A release keeps its random address.
const FIXED_ADDRESS: &str = "-no-pie";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let option = match env::var("PROFILE").as_deref() {
        Ok("release") => FOLD,
        Ok("debug") if is_dynamic_x86_linux() => FIXED_ADDRESS,
        _ => return,
    };
    if linker_accepts(option) == Some(true) {
        println!("cargo::rustc-link-arg-bins={option}");
    }
}

fn is_dynamic_x86_linux() -> bool {
    let is_static = env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|features| features.contains("crt-static"));
    env::var("TARGET").is_ok_and(|target| target == "x86_64-unknown-linux-gnu") && !is_static
}

/// Links an empty program as cargo will link ours, but with the option.
fn linker_accepts(option: &str) -> Option<bool> {
    let var = |name| env::var(name).ok();
    let dir = var("OUT_DIR")?;
    let source = Path::new(&dir).join("probe.rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(var("RUSTC")?);
    rustc.arg(source).args(["--out-dir", &dir, "--target", &var("TARGET")?, &format!("-Clink-arg={option}")]);
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.args(var("CARGO_ENCODED_RUSTFLAGS")?.split('\x1f').filter(|flag| !flag.is_empty()));
    // The linker of MSVC ignores options that it does not know, and folds by itself.
    Some(var("CARGO_CFG_TARGET_ENV")? != "msvc" && rustc.stderr(Stdio::null()).status().ok()?.success())
}
