//! Holds the statements of a certified cluster: the signed certificates and revocations that determine the devices that
//! may connect. The handshakes and the network task share them. The rules are in `rc_membership`.

use crate::locks::unpoisoned;
use std::sync::RwLock;

use libp2p::PeerId;
use rc_membership::{DeviceStanding, MembershipStatement, SignedStatement, StatementSet, VerificationKey};
use tokio::sync::watch;

use super::LocalMembership;

/// The bytes before the key in the peer id of an ed25519 key.
const PEER_ID_HEAD: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// The public key in a peer id; `None` if it is no ed25519 key.
#[must_use]
pub fn key_of(peer: &PeerId) -> Option<VerificationKey> {
    let bytes = peer.to_bytes();
    bytes.strip_prefix(&PEER_ID_HEAD)?.try_into().map(VerificationKey).ok()
}

/// The peer id of a device with this key.
#[must_use]
pub fn peer_of(key: &VerificationKey) -> Option<PeerId> {
    PeerId::from_bytes(&[&PEER_ID_HEAD[..], &key.0].concat()).ok()
}

/// The statements, once the cluster is certified.
#[derive(Default)]
pub(super) struct CertifiedState {
    statements: RwLock<Option<StatementSet>>,
    /// The root key with which this device has agreed to have its cluster certified. While `statements` is `None`, the
    /// device accepts statements from a peer only under this key.
    promised: RwLock<Option<VerificationKey>>,
    changes: watch::Sender<u64>,
}

impl LocalMembership {
    /// Sets the statements and the promised root key that the caller has saved.
    pub(crate) fn with_statements(self, statements: Option<StatementSet>, promised: Option<VerificationKey>) -> Self {
        let certified = CertifiedState {
            statements: RwLock::new(statements),
            promised: RwLock::new(promised),
            changes: watch::Sender::default(),
        };
        Self { certified, ..self }
    }

    /// Counts the changes to the statements.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.certified.changes.subscribe()
    }

    /// The statements; `None` if the cluster is not certified.
    pub(crate) fn statements(&self) -> Option<StatementSet> {
        self.read(Clone::clone)
    }

    fn read<T>(&self, inspect: impl FnOnce(&StatementSet) -> T) -> Option<T> {
        unpoisoned(self.certified.statements.read()).as_ref().map(inspect)
    }

    fn notify_change(&self) {
        self.certified.changes.send_modify(|count| *count += 1);
    }

    pub(super) fn is_certified(&self) -> bool {
        self.read(|_| ()).is_some()
    }

    /// Whether a device belongs to the certified cluster; always, if it is not certified.
    pub(super) fn belongs(&self, peer: &PeerId) -> bool {
        self.read(|statements| key_of(peer).is_some_and(|key| is_member(statements, key))).unwrap_or(true)
    }

    /// Remembers that this device agrees to a cluster with this root key.
    pub(crate) fn promise(&self, root: VerificationKey) {
        *unpoisoned(self.certified.promised.write()) = Some(root);
        self.notify_change();
    }

    pub(crate) fn promised(&self) -> Option<VerificationKey> {
        *unpoisoned(self.certified.promised.read())
    }

    /// Certifies the cluster. Returns false, and changes nothing, if it is certified already.
    pub(crate) fn certify(&self, statements: StatementSet) -> bool {
        let mut current = unpoisoned(self.certified.statements.write());
        let is_new = current.is_none();
        if is_new {
            *current = Some(statements);
            drop(current);
            self.notify_change();
        }
        is_new
    }

    /// Merges statements without checking who sent them. Does nothing if the cluster is not certified.
    pub(crate) fn merge_statements(&self, statements: Vec<SignedStatement>) {
        let mut current = unpoisoned(self.certified.statements.write());
        let changed = current.as_mut().is_some_and(|current| !current.merge(statements).is_empty());
        drop(current);
        if changed {
            self.notify_change();
        }
    }

    /// Merges encoded statements from a device. Returns whether that device belongs to the cluster, given both the
    /// known and the received statements.
    ///
    /// A device that does not belong can only pass on statements signed by the root key, and its own revocation. Until
    /// this device has learned that the cluster is certified, it accepts only the root key that it has promised.
    pub(crate) fn merge_received(&self, peer: &PeerId, encoded: &[u8]) -> bool {
        // The input is empty if the sender's cluster is not certified, or if the handshake has found that both ends have
        // the same statements. There is nothing to merge then, and the known statements decide.
        let Some((root, encoded)) = encoded.split_first_chunk::<32>() else { return self.belongs(peer) };
        let root = VerificationKey(*root);
        let Some(sender) = key_of(peer) else { return false };
        let Ok(received) = StatementSet::decode(root, encoded) else { return false };

        // The sender is judged on a copy, so that an outsider's statements do not reach the shared ones unfiltered.
        let mut merged = match self.statements() {
            Some(statements) => statements,
            None if self.promised() == Some(root) => StatementSet::new(root),
            None => return false,
        };
        if merged.root() != root {
            return false;
        }
        merged.merge(received.iter().cloned());

        if !is_member(&merged, sender) {
            let trusted = received.iter().filter(|signed| is_trusted_from_outsider(signed.statement(), root, sender));
            self.merge_statements(trusted.cloned().collect());
            return false;
        }

        // If this device learns only now that the cluster is certified, the copy becomes its statements. Usually it has
        // statements already. They may have changed since the copy was taken, so `received` is merged into them instead.
        let is_newly_certified = self.certify(merged);
        if !is_newly_certified {
            self.merge_statements(received);
        }
        true
    }

    /// Encodes the root key and the selected statements for [`Self::merge_received`]. Empty if the cluster is not
    /// certified.
    fn encode(&self, select: impl FnOnce(&StatementSet) -> Vec<SignedStatement>) -> Vec<u8> {
        let encoded =
            self.read(|statements| [&statements.root().0[..], &StatementSet::encode(&select(statements))].concat());
        encoded.unwrap_or_default()
    }

    /// Encodes all statements.
    pub(crate) fn encode_statements(&self) -> Vec<u8> {
        self.encode(|statements| statements.iter().cloned().collect())
    }

    /// Encodes the certificates which prove that this device belongs to the cluster.
    pub(super) fn encode_certificates(&self) -> Vec<u8> {
        self.encode(|statements| self.own_certificates(statements))
    }

    /// Encodes the reasons why a device is refused, after the proof that this device belongs to the cluster.
    pub(super) fn encode_refusal(&self, peer: &PeerId) -> Vec<u8> {
        self.encode(|statements| {
            let certificates = self.own_certificates(statements);
            let reasons = key_of(peer).map(|peer| statements.reasons(peer)).unwrap_or_default();
            certificates.into_iter().chain(reasons).collect()
        })
    }

    fn own_certificates(&self, statements: &StatementSet) -> Vec<SignedStatement> {
        key_of(&self.me).map(|me| statements.papers(me)).unwrap_or_default()
    }

    /// A hash of the statements; zero if the cluster is not certified.
    pub(super) fn statements_hash(&self) -> [u8; 32] {
        self.read(StatementSet::hash).unwrap_or_default()
    }
}

fn is_member(statements: &StatementSet, device: VerificationKey) -> bool {
    matches!(statements.view().standing(device), DeviceStanding::In(_))
}

/// Whether a statement is accepted from a sender that is no member: the root key signed it, or the sender revokes
/// itself.
fn is_trusted_from_outsider(statement: &MembershipStatement, root: VerificationKey, sender: VerificationKey) -> bool {
    let revokes_itself =
        matches!(statement, MembershipStatement::Revocation { device, by, .. } if device == by && *by == sender);
    statement.by() == root || revokes_itself
}
