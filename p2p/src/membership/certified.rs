//! The statements of a certified cluster, from which follows who may connect. Shared by the handshakes and the network
//! task; `rc_membership` has the rules.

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
    /// The root key to which this device has agreed, before it has heard that the cluster is certified.
    promised: RwLock<Option<VerificationKey>>,
    changes: watch::Sender<u64>,
}

impl LocalMembership {
    /// Starts with what is on disk.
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

    fn read<T>(&self, look: impl FnOnce(&StatementSet) -> T) -> Option<T> {
        unpoisoned(self.certified.statements.read()).as_ref().map(look)
    }

    pub(super) fn is_certified(&self) -> bool {
        self.read(|_| ()).is_some()
    }

    /// Whether a device belongs to the certified cluster; always, if it is not certified.
    pub(super) fn belongs(&self, peer: &PeerId) -> bool {
        let is_in = |all: &StatementSet| {
            key_of(peer).is_some_and(|key| matches!(all.view().standing(key), DeviceStanding::In(_)))
        };
        self.read(is_in).unwrap_or(true)
    }

    /// Remembers that this device agrees to a cluster with this root key.
    pub(crate) fn promise(&self, root: VerificationKey) {
        *unpoisoned(self.certified.promised.write()) = Some(root);
        self.certified.changes.send_modify(|count| *count += 1);
    }

    pub(crate) fn promised(&self) -> Option<VerificationKey> {
        *unpoisoned(self.certified.promised.read())
    }

    /// Certifies the cluster, unless it is.
    pub(crate) fn certify(&self, statements: StatementSet) -> bool {
        let mut mine = unpoisoned(self.certified.statements.write());
        let is_new = mine.is_none();
        if is_new {
            *mine = Some(statements);
            drop(mine);
            self.certified.changes.send_modify(|count| *count += 1);
        }
        is_new
    }

    /// Adds statements of this device's user.
    pub(crate) fn learn(&self, statements: Vec<SignedStatement>) {
        let mut mine = unpoisoned(self.certified.statements.write());
        let changed = mine.as_mut().is_some_and(|mine| !mine.merge(statements).is_empty());
        drop(mine);
        if changed {
            self.certified.changes.send_modify(|count| *count += 1);
        }
    }

    /// Hears statements from a device, and returns whether it belongs to the cluster, judged with these statements. From a
    /// device that does not, only statements of the root key are taken, and that it leaves. Before this device has heard
    /// that the cluster is certified, it listens only to the root key that it has agreed to.
    pub(crate) fn hear(&self, peer: &PeerId, told: &[u8]) -> bool {
        let Some((root, told)) = told.split_first_chunk::<32>() else { return self.belongs(peer) };
        let root = VerificationKey(*root);
        let Some(key) = key_of(peer) else { return false };
        let Ok(told) = StatementSet::decode(root, told) else { return false };
        let Some(mut all) = self.statements().or_else(|| {
            let promised = self.promised() == Some(root);
            promised.then(|| StatementSet::new(root))
        }) else {
            return false;
        };
        if all.root() != root {
            return false;
        }

        let leaves = |of: &MembershipStatement| matches!(of, MembershipStatement::Revocation { device, by, .. } if device == by && *by == key);
        let counts = |of: &MembershipStatement| of.by() == root || leaves(of);
        let certain = told.iter().filter(|signed| counts(signed.statement())).cloned().collect();
        all.merge(told.iter().cloned());

        let is_in = matches!(all.view().standing(key), DeviceStanding::In(_));
        if is_in && self.certify(all) {
            return true;
        }

        self.learn(if is_in { told } else { certain });
        is_in
    }

    /// The root key and the given statements, as [`Self::hear`] reads them; nothing if the cluster is not certified.
    fn tell(&self, choose: impl FnOnce(&StatementSet) -> Vec<SignedStatement>) -> Vec<u8> {
        let told = |all: &StatementSet| [&all.root().0[..], &StatementSet::encode(&choose(all))].concat();
        self.read(told).unwrap_or_default()
    }

    /// All statements.
    pub(crate) fn tell_all(&self) -> Vec<u8> {
        self.tell(|all| all.iter().cloned().collect())
    }

    /// The proof that this device belongs to the cluster.
    pub(super) fn papers(&self) -> Vec<u8> {
        self.tell(|all| key_of(&self.me).map(|me| all.papers(me)).unwrap_or_default())
    }

    /// The reasons why a device is refused, with the proof that this one belongs to the cluster.
    pub(super) fn reasons(&self, peer: &PeerId) -> Vec<u8> {
        self.tell(|all| {
            let papers = key_of(&self.me).map(|me| all.papers(me)).unwrap_or_default();
            let reasons = key_of(peer).map(|peer| all.reasons(peer)).unwrap_or_default();
            papers.into_iter().chain(reasons).collect()
        })
    }

    /// A hash of the statements; zero if the cluster is not certified.
    pub(super) fn statements_hash(&self) -> [u8; 32] {
        self.read(StatementSet::hash).unwrap_or_default()
    }
}
