//! The build script: renders each page of `docs` as compressed HTML, so that the program needs no parser of Markdown.

#[path = "src/html.rs"]
mod html;

use miniz_oxide::deflate::compress_to_vec;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

const BEST_COMPRESSION: u8 = 9;

fn main() -> Result<(), Box<dyn Error>> {
    let package = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").ok_or("cargo names no package")?);
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo names no directory for the output")?);
    // Relative, so that a build directory that several clones share follows the clone that is built.
    let docs = "../../docs";
    println!("cargo::rerun-if-changed={docs}");
    for entry in fs::read_dir(package.join(docs))? {
        let path = entry?.path();
        if let Some(name) = path.file_name().filter(|_| path.extension().is_some_and(|ending| ending == "md")) {
            let html = html::render(&fs::read_to_string(&path)?);
            let target = out.join(Path::new(name).with_extension("html.deflate"));
            fs::write(target, compress_to_vec(html.as_bytes(), BEST_COMPRESSION))?;
        }
    }
    Ok(())
}
