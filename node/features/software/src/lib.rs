//! The software that tasks name. A [`SoftwareLock`] fixes the packages of a request for each [`SoftwarePlatform`], and
//! a pack is a directory with all that an installation without network needs. Does not know tasks, nor how packs travel.

#![forbid(unsafe_code)]

mod compression;
#[cfg(unix)]
mod environments;
mod error;
mod image;
mod lock;
mod npm_lock;
mod platform;
mod progress;
mod python_version;
mod sources;
mod versions;

#[cfg(unix)]
pub use environments::{
    EnvironmentGuard, EnvironmentSettings, EnvironmentStore, InstallError, InstalledEnvironment, InstalledImage,
    fuzz_activation, fuzz_layer,
};
pub use error::SoftwareError;
pub use image::{ImageSettings, LockedImage};
pub use lock::{LockSection, LockedPackage, PACK_MICROMAMBA, SoftwareLock, provided_name};
pub use platform::{MinorVersion, SoftwarePlatform};
pub use progress::{ProgressSink, SoftwareProgress, SoftwareStep};
#[cfg(unix)]
pub use sources::PinnedMicromamba;
pub use sources::{PackageSources, absent_from_conda, fuzz_sources};
