//! Seals values to devices, decides which version of a secret counts, and hides values in output. Knows nothing about
//! tasks, or about how a version reaches other devices.

#![forbid(unsafe_code)]

mod audience;
pub mod hpke;
mod keys;
mod mask;
mod sealed;
mod vault;
mod version;

pub use audience::{AudienceStamps, DeviceFacts, SecretAudience};
pub use keys::{DeviceIdentity, DeviceKey};
pub use mask::OutputMask;
pub use sealed::{SealError, SealedValue};
pub use vault::{NewVersion, ReleaseError, SecretVault};
pub use version::{SecretContent, SecretHead, SecretVersion};
