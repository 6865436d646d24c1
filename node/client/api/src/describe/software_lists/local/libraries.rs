//! Packs the shared libraries of a compiled program. A device unpacks only those that it lacks.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Command;

use rc_node_packages::further_packages::PROGRAM_BYTES_MAX;

use super::printed;

/// The parts of the C library, which work only with the loader of their own version.
const OF_C_LIBRARY: [&str; 11] = [
    "ld-linux",
    "ld-musl",
    "libanl.",
    "libc.",
    "libdl.",
    "libm.",
    "libmvec.",
    "libpthread.",
    "libresolv.",
    "librt.",
    "libutil.",
];

/// A tar archive; `None` if the program needs only the C library.
pub(super) fn archive(program: &Path) -> io::Result<Option<Vec<u8>>> {
    let listing = printed(Command::new("ldd").arg(program));
    let libraries = read_listing(&listing);
    if libraries.is_empty() {
        return Ok(None);
    }

    let mut archive = tar::Builder::new(Vec::new());
    for (name, path) in libraries {
        let file = std::fs::File::open(path)?;
        // Without dates and owners, the same libraries give the same request.
        let mut header = tar::Header::new_gnu();
        header.set_size(file.metadata()?.len());
        header.set_mode(0o755);
        if archive.get_ref().len() as u64 + header.size()? > PROGRAM_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        archive.append_data(&mut header, name, file)?;
    }
    archive.into_inner().map(Some)
}

/// Reads the lines `NAME => PATH (ADDRESS)` of `ldd`.
pub(super) fn read_listing(listing: &str) -> BTreeMap<&str, &str> {
    let found = listing.lines().filter_map(|line| line.trim().rsplit_once(" (")?.0.split_once(" => "));
    let is_wanted = |name: &str| !name.contains('/') && !OF_C_LIBRARY.iter().any(|start| name.starts_with(start));
    found.filter(|(name, path)| is_wanted(name) && path.starts_with('/')).collect()
}

#[test]
fn the_c_library_stays() {
    let listing = "linux-vdso.so.1 (0x7ffd)\n\tlibjq.so.1 => /opt/a (b)/libjq.so.1 (0x7f01)\n\tlibgone.so => not found
        libc.so.6 => /lib/libc.so.6 (0x7f02)\n\tlibmagic.so.1 => /lib/libmagic.so.1 (0x7f03)\n\t/lib64/ld-linux-x86-64.so.2 (0x7f04)";
    let expected = [("libjq.so.1", "/opt/a (b)/libjq.so.1"), ("libmagic.so.1", "/lib/libmagic.so.1")];
    assert_eq!(read_listing(listing), expected.into());
}
