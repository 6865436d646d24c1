//! Fuzz targets for the handshakes, and the certified cluster that they and those of the node use.

use std::sync::Arc;

use libp2p::PeerId;
use rc_membership::{CertifiedRights, SecretKey, SignedStatement, StatementSet};
use tokio::sync::mpsc;

use super::{
    ClusterSecret, LocalMembership, RecoveryPhrase, certificate_exchange, key_of, peer_of, proof, read_words, words,
};
use crate::client::NetworkShared;
use crate::discovery::MulticastStatus;
use crate::{
    NetworkClient, NetworkLimits, exchange,
    parsers::{FuzzStream, finish_now},
};

/// The key of a device, which is called by a number; 0 is the recovery phrase.
#[must_use]
pub fn key(device: u8) -> SecretKey {
    SecretKey::new(&[device; 32])
}

/// The peer id of such a device.
#[must_use]
pub fn peer(device: u8) -> PeerId {
    peer_of(&key(device).public()).unwrap_or_else(PeerId::random)
}

/// A cluster of a member, 1, that has let in a worker, 2.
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

fn member(certified: bool) -> LocalMembership {
    LocalMembership::new(&ClusterSecret::from([7; 32]), peer(1), [], 1)
        .with_statements(certified.then(statements), None)
}

/// The handle of device 1 in that cluster, without any network.
#[must_use]
pub fn client() -> NetworkClient {
    let shared = NetworkShared::new(&NetworkLimits::default(), MulticastStatus::default(), Arc::default());
    let (_, incoming) = exchange::channel();
    NetworkClient::new(peer(1), mpsc::channel(1).0, Arc::new(shared), incoming, Arc::new(member(true)))
}

/// The proof against a peer that sends these bytes, in both roles. A peer without the secret must be refused.
pub(crate) fn secret_proof(bytes: &[u8]) {
    for membership in [member(false), member(true)] {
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

/// Fuzz target: the part of the handshake that follows the proof in a certified cluster. A device that nobody has let in
/// must be refused.
pub(crate) fn certified(bytes: &[u8]) {
    let peer = peer(9);
    for initiates in [false, true] {
        let membership = member(true);
        let mut stream = FuzzStream(bytes);
        let admitted = if initiates {
            finish_now(certificate_exchange::initiate(&mut stream, &membership, &peer))
        } else {
            finish_now(certificate_exchange::respond(&mut stream, &membership, &peer))
        };
        assert!(admitted.is_err() && membership.is_refused(&peer), "a device without a certificate was admitted");
    }
}

/// The handshake of an invitation, in both roles. Only the words must let a device in.
pub(crate) fn invitation(bytes: &[u8]) {
    const WORDS: &str = "canal ozone lizard";
    let membership = member(true);
    let peer = peer(9);
    let mut guests = membership.invite(WORDS.to_owned());
    // An error means that the bytes were too few.
    let _ = finish_now(words::answer(&mut FuzzStream(bytes), &membership, &peer));
    drop(membership);
    assert!(finish_now(guests.next()).is_none(), "a device without the words was let in");
    let given = finish_now(words::ask(&mut FuzzStream(bytes), &peer, &self::peer(1), WORDS));
    assert!(!matches!(given, Ok(Some(_))), "a device without the words has let this one in");
}

/// Statements from another device or from the disk.
pub(crate) fn signed_statements(bytes: &[u8]) {
    let root = key(0).public();
    let Ok(told) = StatementSet::decode(root, bytes) else { return };
    assert_eq!(StatementSet::encode(&told), bytes, "statements must survive encoding");
    let mut all = statements();
    all.merge(told);
    assert!(all.view().devices().count() <= all.iter().count());
    for device in [1, 2, 9].map(|device| key(device).public()) {
        let _ = (all.papers(device), all.reasons(device));
    }
}

/// The words of an invitation, or of the recovery phrase, as somebody types them.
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
