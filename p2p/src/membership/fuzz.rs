//! Fuzz targets for the handshakes, and a certified cluster that the node's fuzz targets use, too.

use std::sync::Arc;

use libp2p::PeerId;
use rc_membership::{CertifiedRights, SecretKey, SignedStatement, StatementSet};
use tokio::sync::mpsc;

use super::{
    ClusterSecret, LocalMembership, RecoveryPhrase, certificate_exchange, key_of, peer_of, proof, read_words, words,
};
use crate::client::NetworkShared;
use crate::discovery::MulticastState;
use crate::{
    NetworkClient, NetworkLimits, exchange,
    parsers::{FuzzStream, finish_now},
};

/// The key of the device with this number. Number 0 is the root key, which the recovery phrase yields.
#[must_use]
pub fn key(device: u8) -> SecretKey {
    SecretKey::new(&[device; 32])
}

/// The peer id of the device with this number.
#[must_use]
pub fn peer(device: u8) -> PeerId {
    peer_of(&key(device).public()).unwrap_or_else(PeerId::random)
}

/// A cluster in which device 1 is a member and has certified device 2 as a worker.
#[must_use]
pub fn statements() -> StatementSet {
    let root = key(0).public();
    let mut all = StatementSet::new(root);
    all.merge([
        SignedStatement::certificate(root, &key(0), key(1).public(), CertifiedRights::MEMBER),
        SignedStatement::certificate(root, &key(1), key(2).public(), CertifiedRights::WORKER),
    ]);
    all
}

/// The membership of device 1. The cluster is certified if there are statements.
fn member(statements: Option<StatementSet>) -> LocalMembership {
    LocalMembership::new(&ClusterSecret::from([7; 32]), peer(1), [], 1).with_statements(statements, None)
}

/// The handle of device 1 in that cluster, without any network.
#[must_use]
pub fn client() -> NetworkClient {
    let shared = NetworkShared::new(&NetworkLimits::default(), MulticastState::default(), Arc::default());
    let (_, incoming) = exchange::channel();
    NetworkClient::new(peer(1), mpsc::channel(1).0, Arc::new(shared), incoming, Arc::new(member(Some(statements()))))
}

/// Fuzz target: runs the proof against a peer that sends these bytes, in both roles. A peer without the secret must be
/// refused.
pub(crate) fn secret_proof(bytes: &[u8]) {
    for membership in [member(None), member(Some(statements()))] {
        let peer = PeerId::random();
        assert!(
            finish_now(proof::respond(&mut FuzzStream(bytes), &membership, &peer)).is_err(),
            "the responder admitted a peer without the secret"
        );
        assert!(
            finish_now(proof::initiate(&mut FuzzStream(bytes), &membership, &peer)).is_err(),
            "the initiator admitted a peer without the secret"
        );
    }
}

/// Fuzz target: the part of the handshake that follows the proof in a certified cluster. A device without a
/// certificate must be refused.
pub(crate) fn certified(bytes: &[u8]) {
    let peer = peer(9);
    for initiates in [false, true] {
        let membership = member(Some(statements()));
        let mut stream = FuzzStream(bytes);
        let admitted = if initiates {
            finish_now(certificate_exchange::initiate(&mut stream, &membership, &peer))
        } else {
            finish_now(certificate_exchange::respond(&mut stream, &membership, &peer))
        };
        assert!(admitted.is_err() && membership.is_refused(&peer), "a device without a certificate was admitted");
    }
}

/// Fuzz target: the invitation handshake, in both roles. A device without the words must be refused.
pub(crate) fn invitation(bytes: &[u8]) {
    const WORDS: &str = "canal ozone lizard";
    let membership = member(Some(statements()));
    let peer = peer(9);
    let mut requests = membership.invite(WORDS.to_owned());
    // An error means that the bytes were too few.
    let _ = finish_now(words::answer(&mut FuzzStream(bytes), &membership, &peer));
    // Ends the invitation, so that `next` returns at once instead of waiting for a request.
    drop(membership);
    assert!(finish_now(requests.next()).is_none(), "a device without the words was let in");

    let credentials = finish_now(words::ask(&mut FuzzStream(bytes), &peer, &self::peer(1), WORDS));
    assert!(!matches!(credentials, Ok(Some(_))), "a device without the words has let this one in");
}

/// Fuzz target: statements from another device or from the disk.
pub(crate) fn signed_statements(bytes: &[u8]) {
    let root = key(0).public();
    let Ok(decoded) = StatementSet::decode(root, bytes) else { return };
    assert_eq!(StatementSet::encode(&decoded), bytes, "statements must survive encoding");

    let mut all = statements();
    all.merge(decoded);
    assert!(all.view().devices().count() <= all.iter().count());
    for device in [1, 2, 9].map(|device| key(device).public()) {
        // Only checks that neither call panics.
        let _ = (all.papers(device), all.reasons(device));
    }
}

/// Fuzz target: the words of an invitation or of the recovery phrase, as a user types them.
pub(crate) fn typed_words(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Some(words) = read_words(&text) {
        assert_eq!(read_words(&words).as_ref(), Some(&words), "words must be read as they are shown");
        let inviter = peer(1);
        assert!(key_of(&inviter).is_some() && crate::WordsTicket::new(&words, inviter, []).is_some());
    }
    if let Ok(phrase) = text.parse::<RecoveryPhrase>() {
        assert_eq!(phrase.to_string().parse().as_ref(), Ok(&phrase), "a phrase must be read as it is shown");
    }
}
