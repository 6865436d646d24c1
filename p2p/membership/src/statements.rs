//! The statements that a device keeps and passes on: bounded, whatever others have signed.

use std::collections::{BTreeMap, BTreeSet};

use crate::rules::{MembershipView, ever_members};
use crate::statement::{
    CertifiedRights, InvalidStatement, MemberId, MembershipStatement, SIGNED_BYTES_MAX, SignedStatement,
    VerificationKey,
};

/// Certificates of one member that count: those with the smallest hashes.
const CERTIFICATES_MAX: usize = 256;

type StatementHash = [u8; 32];

/// The difference that a merge has made, by hashes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MergeDelta {
    /// Statements that are new.
    pub added: Vec<StatementHash>,
    /// Statements that are not needed any more.
    pub dropped: Vec<StatementHash>,
}

impl MergeDelta {
    /// Whether nothing has changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.added.is_empty() && self.dropped.is_empty()
    }
}

/// The statements of one cluster.
#[derive(Clone, Debug)]
pub struct StatementSet {
    root: VerificationKey,
    all: BTreeMap<StatementHash, SignedStatement>,
    view: MembershipView,
}

impl StatementSet {
    /// The cluster of a root key, without any device.
    #[must_use]
    pub fn new(root: VerificationKey) -> Self {
        Self { root, all: BTreeMap::new(), view: MembershipView::default() }
    }

    /// The public root key, which names the cluster.
    #[must_use]
    pub const fn root(&self) -> VerificationKey {
        self.root
    }

    /// The devices, as these statements say.
    #[must_use]
    pub const fn view(&self) -> &MembershipView {
        &self.view
    }

    /// All statements.
    pub fn iter(&self) -> impl Iterator<Item = &SignedStatement> {
        self.all.values()
    }

    /// A statement by its hash.
    #[must_use]
    pub fn get(&self, hash: &StatementHash) -> Option<&SignedStatement> {
        self.all.get(hash)
    }

    /// A hash of the set, equal for equal sets.
    #[must_use]
    pub fn hash(&self) -> StatementHash {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.root.0);
        self.all.keys().for_each(|hash| _ = hasher.update(hash));
        *hasher.finalize().as_bytes()
    }

    /// Adds statements; the result does not depend on their order or grouping.
    pub fn merge(&mut self, statements: impl IntoIterator<Item = SignedStatement>) -> MergeDelta {
        let before: BTreeSet<StatementHash> = self.all.keys().copied().collect();
        for signed in statements {
            self.all.entry(signed.hash()).or_insert(signed);
        }
        if self.all.len() == before.len() {
            return MergeDelta::default();
        }
        let kept = self.kept();
        self.all.retain(|hash, _| kept.contains(hash));
        self.view = MembershipView::new(self.root, self.all.values().map(SignedStatement::statement));
        MergeDelta {
            added: self.all.keys().filter(|hash| !before.contains(*hash)).copied().collect(),
            dropped: before.into_iter().filter(|hash| !self.all.contains_key(hash)).collect(),
        }
    }

    /// The statements that count, so that no key can fill a disk: those of the root key; of a member 256 certificates and
    /// one revocation of each device; and a device's own revocation. A revocation is not kept without a certificate of
    /// its device.
    fn kept(&self) -> BTreeSet<StatementHash> {
        let members = ever_members(self.root, self.all.values().map(SignedStatement::statement));
        let (mut kept, mut devices) = (BTreeSet::new(), BTreeSet::new());
        let mut counts: BTreeMap<VerificationKey, usize> = BTreeMap::new();
        for (hash, signed) in &self.all {
            let MembershipStatement::Certificate { device, by, rights } = signed.statement() else { continue };
            let count = counts.entry(*by).or_default();
            let by_member = members.contains(by) && !rights.has(CertifiedRights::SIGN) && *count < CERTIFICATES_MAX;
            if *by == self.root || by_member {
                *count += 1;
                kept.insert(*hash);
                devices.insert(*device);
            }
        }
        let mut pairs = BTreeSet::new();
        for (hash, signed) in &self.all {
            let MembershipStatement::Revocation { device, by, .. } = signed.statement() else { continue };
            let may = members.contains(by) || by == device;
            if *by == self.root || may && devices.contains(device) && pairs.insert((*by, *device)) {
                kept.insert(*hash);
            }
        }
        kept
    }

    /// The proof that a device shows of itself: its certificates, those of their signers, and what the root key has
    /// revoked.
    #[must_use]
    pub fn papers(&self, device: VerificationKey) -> Vec<SignedStatement> {
        let signers: BTreeSet<VerificationKey> = self.certificates(device).map(MembershipStatement::by).collect();
        let is_part = |statement: &MembershipStatement| match statement {
            MembershipStatement::Certificate { device: of, by, .. } => {
                *of == device || *by == self.root && signers.contains(of)
            }
            MembershipStatement::Revocation { by, .. } => *by == self.root,
        };
        self.all.values().filter(|signed| is_part(signed.statement())).cloned().collect()
    }

    /// The reason for a device that is refused: the revocations of it and of whoever let it in, with the certificates
    /// that make these count.
    #[must_use]
    pub fn reasons(&self, device: VerificationKey) -> Vec<SignedStatement> {
        let mut about: BTreeSet<VerificationKey> = self.certificates(device).map(MembershipStatement::by).collect();
        let names = |statement: &MembershipStatement| match statement {
            MembershipStatement::Revocation { by, keeps, .. } if keeps.contains(&device.device()) => Some(*by),
            _ => None,
        };
        about.extend(self.all.values().map(SignedStatement::statement).filter_map(names));
        about.insert(device);
        let revokes = |statement: &MembershipStatement| matches!(statement, MembershipStatement::Revocation { device: of, .. } if about.contains(of));
        let revocations: Vec<_> = self.all.values().filter(|signed| revokes(signed.statement())).collect();
        let signers: BTreeSet<VerificationKey> = revocations.iter().map(|signed| signed.statement().by()).collect();
        let proves = |statement: &MembershipStatement| match statement {
            MembershipStatement::Certificate { device: of, by, .. } => {
                *by == self.root && (signers.contains(of) || about.contains(of)) || *of == device
            }
            MembershipStatement::Revocation { .. } => revokes(statement),
        };
        self.all.values().filter(|signed| proves(signed.statement())).cloned().collect()
    }

    fn certificates(&self, device: VerificationKey) -> impl Iterator<Item = &MembershipStatement> {
        let all = self.all.values().map(SignedStatement::statement);
        all.filter(
            move |statement| matches!(statement, MembershipStatement::Certificate { device: of, .. } if *of == device),
        )
    }

    /// The devices that belong to the cluster and that this one has let in.
    pub fn let_in_by(&self, device: VerificationKey) -> impl Iterator<Item = VerificationKey> + '_ {
        let all = self.all.values().map(SignedStatement::statement);
        let let_in = all.filter_map(move |statement| match statement {
            MembershipStatement::Certificate { device: of, by, .. } if *by == device && *of != device => Some(*of),
            _ => None,
        });
        let let_in: BTreeSet<VerificationKey> = let_in.collect();
        let_in.into_iter().filter(|of| matches!(self.view.standing(*of), crate::DeviceStanding::In(_)))
    }

    /// The device with this id, if a statement names its key.
    #[must_use]
    pub fn key_of(&self, device: MemberId) -> Option<VerificationKey> {
        self.all.values().map(|signed| signed.statement().device()).find(|key| key.device() == device)
    }

    /// Statements as bytes, each with its length before it.
    #[must_use]
    pub fn encode<'a>(statements: impl IntoIterator<Item = &'a SignedStatement>) -> Vec<u8> {
        let mut bytes = Vec::new();
        for signed in statements {
            let signed = signed.to_bytes();
            bytes.extend_from_slice(&(signed.len() as u16).to_be_bytes());
            bytes.extend_from_slice(&signed);
        }
        bytes
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// See [`InvalidStatement`].
    pub fn decode(root: VerificationKey, mut bytes: &[u8]) -> Result<Vec<SignedStatement>, InvalidStatement> {
        const { assert!(SIGNED_BYTES_MAX <= u16::MAX as usize, "the length has two bytes") };
        let mut statements = Vec::new();
        while !bytes.is_empty() {
            let (length, rest) = bytes.split_first_chunk::<2>().ok_or(InvalidStatement::Malformed)?;
            let (signed, rest) =
                rest.split_at_checked(usize::from(u16::from_be_bytes(*length))).ok_or(InvalidStatement::Malformed)?;
            statements.push(SignedStatement::from_bytes(root, signed)?);
            bytes = rest;
        }
        Ok(statements)
    }
}
