//! Finds the file of the running program. The Termux of Google Play starts every program through the dynamic linker, and
//! the system then names the linker in its place.

use std::io;
use std::path::PathBuf;
use std::sync::LazyLock;

/// The file that holds this code, if the system has started another one.
static BEHIND_LINKER: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let code = (path as *const ()).addr();
    let holds_code = |line: &&str| {
        let mut bounds = line.split(['-', ' ']).map(|hex| usize::from_str_radix(hex, 16).unwrap_or(0));
        bounds.next().zip(bounds.next()).is_some_and(|(start, end)| (start..end).contains(&code))
    };
    let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
    let line = maps.lines().find(holds_code)?;
    let file = PathBuf::from(&line[line.find('/')?..]);
    (file.file_name() != std::env::current_exe().ok()?.file_name() && file.exists()).then_some(file)
});

/// The place at which the program is installed.
pub fn path() -> io::Result<PathBuf> {
    BEHIND_LINKER.clone().map_or_else(std::env::current_exe, Ok)
}

/// A path that leads to this version even after an update, if the system has one.
pub fn running_version() -> io::Result<PathBuf> {
    let link = PathBuf::from("/proc/self/exe");
    if cfg!(unix) && link.exists() && BEHIND_LINKER.is_none() { Ok(link) } else { path() }
}
