//! Cluster membership: the shared secret, the keys derived from it, and the revoked members.
//!
//! The secret itself never travels: protocol names and proofs use separate derived keys. Knows nothing about
//! connections; [`admission`] adds the proof to the transport.

use crate::locks::{locked, unpoisoned};
use std::{
    collections::BTreeSet,
    fmt,
    sync::{Mutex, MutexGuard, RwLock},
};

use libp2p::PeerId;

pub(crate) mod admission;
mod certificate_exchange;
mod certified;
pub(crate) mod fuzz;
mod phrase;
mod proof;
pub(crate) mod words;

pub(crate) use admission::{AdmissionError, AdmissionUpgrade};
pub use certified::{key_of, peer_of};
pub use phrase::{PhraseError, RecoveryPhrase};
pub use words::{JoinCredentials, JoinRequest, JoinRequests, is_word, random_words, read_words};

/// The secret shared by the members of one cluster: 32 random bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterSecret([u8; 32]);

impl ClusterSecret {
    /// A new cluster's secret from the system's randomness.
    ///
    /// # Errors
    /// When the system cannot provide randomness.
    pub fn generate() -> Result<Self, std::io::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(std::io::Error::other)?;
        Ok(Self(bytes))
    }

    /// The bytes; store them with mode 0600.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl From<[u8; 32]> for ClusterSecret {
    fn from(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }
}

/// Never shows the bytes.
impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The membership of this node: the key of its cluster, and the members it refuses.
pub(crate) struct LocalMembership {
    key: [u8; 32],
    me: PeerId,
    revoked: RwLock<BTreeSet<PeerId>>,
    revoked_max: usize,
    invitation: Mutex<Option<words::ActiveInvitation>>,
    certified: certified::CertifiedState,
}

impl LocalMembership {
    pub(crate) fn new(
        secret: &ClusterSecret,
        me: PeerId,
        revoked: impl IntoIterator<Item = PeerId>,
        revoked_max: usize,
    ) -> Self {
        Self {
            key: blake3::derive_key("rcnode 2026-11 membership proof v1", &secret.0),
            me,
            revoked: RwLock::new(revoked.into_iter().take(revoked_max).collect()),
            revoked_max,
            invitation: Mutex::default(),
            certified: certified::CertifiedState::default(),
        }
    }

    fn invitation(&self) -> MutexGuard<'_, Option<words::ActiveInvitation>> {
        locked(&self.invitation)
    }

    /// Opens an invitation with these words, and ends the previous one.
    pub(crate) fn invite(&self, words: String) -> JoinRequests {
        let (invitation, requests) = words::ActiveInvitation::new(words);
        *self.invitation() = Some(invitation);
        requests
    }

    pub(crate) fn me(&self) -> PeerId {
        self.me
    }

    pub(crate) fn is_revoked(&self, peer: &PeerId) -> bool {
        unpoisoned(self.revoked.read()).contains(peer)
    }

    /// Whether a peer was expelled, or does not belong to the certified cluster.
    pub(crate) fn is_refused(&self, peer: &PeerId) -> bool {
        self.is_revoked(peer) || !self.belongs(peer)
    }

    /// Revokes a peer. Returns false if the list of revoked peers is full.
    pub(crate) fn revoke(&self, peer: PeerId) -> bool {
        let mut revoked = unpoisoned(self.revoked.write());
        let has_room = revoked.len() < self.revoked_max;
        if has_room {
            revoked.insert(peer);
        }
        has_room
    }

    pub(crate) fn allow(&self, peer: &PeerId) {
        unpoisoned(self.revoked.write()).remove(peer);
    }
}

/// The cluster's part of protocol names, `/rcnode/<8 hex>`: members of two clusters have no protocol in common.
pub(crate) fn protocol_prefix(secret: &ClusterSecret) -> String {
    let name = blake3::Hash::from(blake3::derive_key("rcnode 2026-11 cluster name v1", &secret.0)).to_hex();
    format!("/rcnode/{}", &name[..8])
}
