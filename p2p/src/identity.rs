//! The key pair that identifies a device on the network: creates, encodes and decodes it.
//!
//! Knows nothing about files or their permissions.

use libp2p::identity::{DecodingError, Keypair};
use rc_membership::SecretKey;

/// The bytes are not an Ed25519 key pair written by [`encode`].
#[derive(Debug, thiserror::Error)]
#[error("not an identity key: {0}")]
pub struct InvalidKeypair(#[from] DecodingError);

/// A new identity from the system's randomness.
#[must_use]
pub fn generate() -> Keypair {
    Keypair::generate_ed25519()
}

/// The key pair as bytes (libp2p's protobuf form). They contain the private key: store them with mode 0600.
///
/// # Errors
/// When this build cannot encode the key's type; never for a key made by [`generate`].
pub fn encode(keypair: &Keypair) -> Result<Vec<u8>, InvalidKeypair> {
    Ok(keypair.to_protobuf_encoding()?)
}

/// Reads what [`encode`] wrote.
///
/// # Errors
/// When [`encode`] did not write the bytes.
pub fn decode(bytes: &[u8]) -> Result<Keypair, InvalidKeypair> {
    Ok(Keypair::from_protobuf_encoding(bytes)?)
}

/// The key with which the device signs statements; `None` if it is no ed25519 key.
#[must_use]
pub fn signing_key(keypair: &Keypair) -> Option<SecretKey> {
    let secret = keypair.clone().try_into_ed25519().ok()?.secret();
    Some(SecretKey::new(secret.as_ref().try_into().ok()?))
}
