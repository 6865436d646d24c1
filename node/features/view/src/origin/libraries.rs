//! Finds the files that the loader will open for a program. They come with the program, which saves a round trip for each.
//! A mistake here only costs time.

use std::io::{Read, Seek};
use std::path::{Path, PathBuf};

use elf::ElfStream;
use elf::abi::{DT_NEEDED, DT_RPATH, DT_RUNPATH, SHT_DYNAMIC};
use elf::endian::AnyEndian;

/// The usual places of libraries, after the directory of Debian's architecture.
const LIBRARY_DIRS: [&str; 4] = ["/usr/lib64", "/usr/lib", "/lib", "/usr/local/lib"];
/// A larger table of names is not read.
const TABLE_BYTES_MAX: u64 = 16 << 20;

/// The dynamic section of an ELF file.
#[derive(Debug, Default)]
pub(super) struct NeededLibraries {
    names: Vec<String>,
    /// The file's own search path.
    dirs: Vec<String>,
}

impl NeededLibraries {
    /// `None` unless the file is a dynamically linked program or library.
    pub(super) fn read(file: impl Read + Seek) -> Option<Self> {
        let mut file = ElfStream::<AnyEndian, _>::open_stream(file).ok()?;
        let sections = file.section_headers();
        let dynamic = sections.iter().find(|section| section.sh_type == SHT_DYNAMIC)?;
        let strings = *sections.get(usize::try_from(dynamic.sh_link).ok()?)?;
        if dynamic.sh_size.max(strings.sh_size) > TABLE_BYTES_MAX {
            return None;
        }

        let tags = Vec::from_iter(file.dynamic().ok()??.iter().map(|entry| (entry.d_tag, entry.d_val())));
        let strings = file.section_data_as_strtab(&strings).ok()?;
        let text = |offset: u64| strings.get(usize::try_from(offset).ok()?).ok();

        let mut needed = Self::default();
        for (tag, offset) in tags {
            match tag {
                DT_NEEDED => needed.names.push(text(offset)?.to_owned()),
                DT_RPATH | DT_RUNPATH => needed.dirs.extend(text(offset)?.split(':').map(str::to_owned)),
                _ => {}
            }
        }
        Some(needed)
    }

    /// The paths of the libraries, for a file in the directory `dir`. They may have links.
    pub(super) fn paths(&self, dir: &Path, library_path: &str) -> Vec<PathBuf> {
        let dir = dir.to_string_lossy();
        let own = self.dirs.iter().map(|own| own.replace("${ORIGIN}", &dir).replace("$ORIGIN", &dir));
        let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
        let others = library_path.split(':').chain([multiarch.as_str()]).chain(LIBRARY_DIRS).map(str::to_owned);
        let dirs = Vec::from_iter(own.chain(others).map(PathBuf::from).filter(|dir| dir.is_absolute()));

        let find = |name: &String| dirs.iter().map(|dir| dir.join(name)).find(|path| path.is_file());
        self.names.iter().filter_map(find).collect()
    }
}

/// Entry point for the fuzz targets.
pub fn fuzz_libraries(bytes: &[u8]) {
    drop(NeededLibraries::read(std::io::Cursor::new(bytes)));
}

#[test]
fn a_program_names_the_c_library() {
    let shell = std::fs::File::open("/bin/sh").unwrap();
    let paths = NeededLibraries::read(shell).unwrap().paths("/bin".as_ref(), "");
    assert!(paths.iter().any(|path| path.to_string_lossy().contains("libc.")), "{paths:?}");
    assert!(NeededLibraries::read(std::io::Cursor::new(b"#!/bin/sh\n")).is_none());
}
