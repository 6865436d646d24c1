//! Keeps the work directories of failed commands for a while, and shows their files to any member. [`KeptDirs`] is the
//! store of a device, [`ask`] and [`serve`] are the protocol, and [`unpack`] writes fetched files. Does not decide which
//! commands have failed.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), expect(dead_code, reason = "only Unix keeps work directories"))]

#[cfg(unix)]
mod answer;
mod kept;
#[cfg(test)]
#[cfg(unix)]
mod tests;
mod unpack;
#[cfg(unix)]
mod walk;
mod wire;

pub use kept::{KEPT_DIR, KeptDirs, KeptLimits, KeptReason};
pub use unpack::unpack;
pub use wire::{WorkDirContent, WorkDirPart, WorkDirRefusal, WorkDirRequest, ask, fuzz_decode, serve};
