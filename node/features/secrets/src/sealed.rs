//! Encrypts a value under a random key, and seals that key to each of several devices. Does not tell who sealed it.

use crate::hpke;
use crate::keys::{Base64Bytes, DeviceIdentity, DeviceKey};
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Keeps these ciphertexts apart from every other use of the devices' keys.
const INFO: &[u8] = b"rc-node sealed value 1";
/// Each key encrypts one value.
const NONCE: [u8; 12] = [0; 12];

/// Why a value was not sealed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// The system has no random numbers.
    #[error("the system has no random numbers")]
    Randomness,
    /// Sealing to this key would let everybody read the value.
    #[error("the key of the device {0} cannot be used for encryption")]
    WeakKey(DeviceId),
    /// The cipher refuses more than 256 GiB.
    #[error("the value is too long")]
    TooLong,
}

/// A value that only some devices can read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedValue {
    keys: BTreeMap<DeviceId, Base64Bytes>,
    value: Base64Bytes,
}

pub(crate) fn random_key() -> Result<[u8; 32], SealError> {
    let mut key = [0; 32];
    getrandom::fill(&mut key).map_err(|_| SealError::Randomness)?;
    Ok(key)
}

impl SealedValue {
    /// Seals a value. It opens only with the same `context`, which says what it is for.
    pub fn seal(value: &[u8], context: &[u8], to: &[DeviceKey]) -> Result<Self, SealError> {
        let key = random_key()?;
        let mut keys = BTreeMap::new();
        for device in to {
            let ephemeral = random_key()?;
            let sealed = device.x25519().and_then(|public| hpke::seal(public, ephemeral, INFO, context, &key));
            keys.insert(device.id(), Base64Bytes(sealed.ok_or_else(|| SealError::WeakKey(device.id()))?));
        }
        Ok(Self { keys, value: Base64Bytes(hpke::encrypt(&key, NONCE, context, value).ok_or(SealError::TooLong)?) })
    }

    /// The value; `None` if it was sealed to other devices or in another context, or was changed.
    #[must_use]
    pub fn open(&self, context: &[u8], identity: &DeviceIdentity) -> Option<Vec<u8>> {
        let key = hpke::open(identity.x25519(), INFO, context, &self.keys.get(&identity.key().id())?.0)?;
        hpke::decrypt(&key, NONCE, context, &self.value.0)
    }

    /// The devices that it is sealed to.
    pub fn devices(&self) -> impl Iterator<Item = DeviceId> + '_ {
        self.keys.keys().copied()
    }
}
