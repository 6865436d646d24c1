//! Keeps the work directories of failed commands for a while, and shows their files to any member. [`KeptDirs`] is the
//! store of a device, [`ask`] and [`serve`] are the protocol, and [`unpack`] writes fetched files. Does not decide which
//! commands have failed. The directories of `--cache` lie beside them, and give way to other data in the same calls.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), expect(dead_code, reason = "only Unix keeps work directories"))]

#[cfg(unix)]
mod answer;
#[cfg(unix)]
mod caches;
mod kept;
#[cfg(test)]
#[cfg(unix)]
mod tests;
mod unpack;
#[cfg(unix)]
mod walk;
mod wire;

#[cfg(unix)]
pub use caches::{CacheDirs, CacheListing, CacheTurn};
pub use kept::{CACHES_DIR, KEPT_DIR, KeptDirs, KeptLimits, KeptReason, RoomUser};
pub use unpack::unpack;
pub use wire::{WorkDirContent, WorkDirPart, WorkDirRefusal, WorkDirRequest, ask, fuzz_decode, serve};
