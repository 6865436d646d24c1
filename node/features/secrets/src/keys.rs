//! The Ed25519 identities of devices, for signing and, converted to X25519 as libsodium and age do, for sealing.

use data_encoding::BASE64_NOPAD;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use rc_p2p::statements::VerificationKey;
use rc_p2p::{Keypair, PeerId};
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};

/// The bytes before the key in the id of a peer: an identity multihash of libp2p's protobuf form of an Ed25519 key.
const PEER_PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// Bytes that are base64 in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Base64Bytes(pub(crate) Vec<u8>);

impl TryFrom<String> for Base64Bytes {
    type Error = data_encoding::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        BASE64_NOPAD.decode(text.as_bytes()).map(Self)
    }
}

impl From<Base64Bytes> for String {
    fn from(bytes: Base64Bytes) -> Self {
        BASE64_NOPAD.encode(&bytes.0)
    }
}

/// The public key of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Base64Bytes", into = "Base64Bytes")]
pub struct DeviceKey(pub(crate) [u8; 32]);

impl TryFrom<Base64Bytes> for DeviceKey {
    type Error = &'static str;

    fn try_from(bytes: Base64Bytes) -> Result<Self, Self::Error> {
        bytes.0.try_into().map(Self).map_err(|_| "a key has 32 bytes")
    }
}

impl From<DeviceKey> for Base64Bytes {
    fn from(key: DeviceKey) -> Self {
        Self(key.0.to_vec())
    }
}

impl DeviceKey {
    /// The key that the id of a peer contains.
    #[must_use]
    pub fn of_peer(peer: &PeerId) -> Option<Self> {
        peer.to_bytes().strip_prefix(&PEER_PREFIX)?.try_into().ok().map(Self)
    }

    /// The id of its device.
    #[must_use]
    pub fn id(&self) -> DeviceId {
        DeviceId(VerificationKey(self.0).device().0)
    }

    pub(crate) fn x25519(&self) -> Option<[u8; 32]> {
        Some(VerifyingKey::from_bytes(&self.0).ok()?.to_montgomery().to_bytes())
    }

    pub(crate) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let parsed = VerifyingKey::from_bytes(&self.0).ok().zip(Signature::from_slice(signature).ok());
        parsed.is_some_and(|(key, signature)| key.verify_strict(message, &signature).is_ok())
    }
}

/// The private key of this device.
#[derive(Clone)]
pub struct DeviceIdentity(SigningKey);

impl DeviceIdentity {
    /// The identity with this Ed25519 seed.
    #[must_use]
    pub fn new(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// The identity that a node uses on the network; `None` if it is no Ed25519 key.
    #[must_use]
    pub fn of_keypair(keypair: &Keypair) -> Option<Self> {
        let secret = keypair.clone().try_into_ed25519().ok()?.secret();
        Some(Self::new(secret.as_ref().try_into().ok()?))
    }

    /// The public half.
    #[must_use]
    pub fn key(&self) -> DeviceKey {
        DeviceKey(self.0.verifying_key().to_bytes())
    }

    pub(crate) fn x25519(&self) -> [u8; 32] {
        self.0.to_scalar_bytes()
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Base64Bytes {
        Base64Bytes(self.0.sign(message).to_bytes().to_vec())
    }
}

impl std::fmt::Debug for DeviceIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DeviceIdentity({})", self.key().id())
    }
}
