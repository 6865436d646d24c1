//! The statements that a device keeps and passes on. Their number is bounded, however many other devices sign.

use std::collections::{BTreeMap, BTreeSet};

use crate::rules::{MembershipView, ever_members};
use crate::statement::{
    CertifiedRights, InvalidStatement, MemberId, MembershipStatement, SIGNED_BYTES_MAX, SignedStatement,
    VerificationKey,
};

/// The maximum number of certificates that count for one member. The certificates with the smallest hashes are kept.
const CERTIFICATES_MAX: usize = 256;

type StatementHash = [u8; 32];

/// The hashes of the statements that a merge has added and dropped.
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

    /// The devices of the cluster according to these statements.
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
        for hash in self.all.keys() {
            hasher.update(hash);
        }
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

        let kept = self.hashes_to_keep();
        self.all.retain(|hash, _| kept.contains(hash));
        self.view = MembershipView::new(self.root, self.all.values().map(SignedStatement::statement));

        MergeDelta {
            added: self.all.keys().filter(|hash| !before.contains(*hash)).copied().collect(),
            dropped: before.into_iter().filter(|hash| !self.all.contains_key(hash)).collect(),
        }
    }

    /// Selects the statements that count, so that no key can fill a disk:
    ///
    /// - all statements of the root key,
    /// - for each member, 256 certificates and one revocation of each device,
    /// - a device's revocation of itself.
    ///
    /// Unless the root key signed it, a revocation is kept only together with a certificate of its device.
    fn hashes_to_keep(&self) -> BTreeSet<StatementHash> {
        let members = ever_members(self.root, self.statements());
        let mut kept = BTreeSet::new();

        let mut certified_devices = BTreeSet::new();
        let mut counts_by_signer: BTreeMap<VerificationKey, usize> = BTreeMap::new();
        for (hash, signed) in &self.all {
            let MembershipStatement::Certificate { device, by, rights } = signed.statement() else { continue };
            let count = counts_by_signer.entry(*by).or_default();
            let by_member = members.contains(by) && !rights.has(CertifiedRights::SIGN) && *count < CERTIFICATES_MAX;
            if *by == self.root || by_member {
                *count += 1;
                kept.insert(*hash);
                certified_devices.insert(*device);
            }
        }

        let mut seen_pairs = BTreeSet::new();
        for (hash, signed) in &self.all {
            let MembershipStatement::Revocation { device, by, .. } = signed.statement() else { continue };
            let may_revoke = members.contains(by) || by == device;
            if *by == self.root
                || (may_revoke && certified_devices.contains(device) && seen_pairs.insert((*by, *device)))
            {
                kept.insert(*hash);
            }
        }
        kept
    }

    /// The statements with which a device proves that it belongs to the cluster: its certificates, the certificates of
    /// their signers, and the root key's revocations.
    #[must_use]
    pub fn papers(&self, device: VerificationKey) -> Vec<SignedStatement> {
        let signers = self.certifiers_of(device);
        self.select(|statement| match statement {
            MembershipStatement::Certificate { device: subject, by, .. } => {
                *subject == device || (*by == self.root && signers.contains(subject))
            }
            MembershipStatement::Revocation { by, .. } => *by == self.root,
        })
    }

    /// The statements that show a refused device why it is refused: the revocations of the device and of the devices
    /// that admitted it, with the certificates that make these revocations count.
    #[must_use]
    pub fn reasons(&self, device: VerificationKey) -> Vec<SignedStatement> {
        // Revocations of these devices matter: this device, its certifiers, and the signers of revocations that
        // keep it.
        let mut involved = self.certifiers_of(device);
        for statement in self.statements() {
            if let MembershipStatement::Revocation { by, keeps, .. } = statement
                && keeps.contains(&device.device())
            {
                involved.insert(*by);
            }
        }
        involved.insert(device);

        let mut revokers = BTreeSet::new();
        for statement in self.statements() {
            if let MembershipStatement::Revocation { device: subject, by, .. } = statement
                && involved.contains(subject)
            {
                revokers.insert(*by);
            }
        }

        self.select(|statement| match statement {
            MembershipStatement::Certificate { device: subject, by, .. } => {
                *subject == device || (*by == self.root && (revokers.contains(subject) || involved.contains(subject)))
            }
            MembershipStatement::Revocation { device: subject, .. } => involved.contains(subject),
        })
    }

    /// All statements, without their signatures.
    pub(crate) fn statements(&self) -> impl Iterator<Item = &MembershipStatement> {
        self.all.values().map(SignedStatement::statement)
    }

    /// Clones the statements that match, with their signatures.
    fn select(&self, is_match: impl Fn(&MembershipStatement) -> bool) -> Vec<SignedStatement> {
        self.all.values().filter(|signed| is_match(signed.statement())).cloned().collect()
    }

    /// The signers of a device's certificates.
    fn certifiers_of(&self, device: VerificationKey) -> BTreeSet<VerificationKey> {
        self.statements()
            .filter_map(|statement| match statement {
                MembershipStatement::Certificate { device: subject, by, .. } if *subject == device => Some(*by),
                _ => None,
            })
            .collect()
    }

    /// The devices that belong to the cluster and that this device has admitted.
    pub fn let_in_by(&self, device: VerificationKey) -> impl Iterator<Item = VerificationKey> + '_ {
        let mut admitted = BTreeSet::new();
        for statement in self.statements() {
            if let MembershipStatement::Certificate { device: subject, by, .. } = statement
                && *by == device
                && *subject != device
            {
                admitted.insert(*subject);
            }
        }
        admitted.into_iter().filter(|subject| matches!(self.view.standing(*subject), crate::DeviceStanding::In(_)))
    }

    /// The device with this id, if a statement names its key.
    #[must_use]
    pub fn key_of(&self, device: MemberId) -> Option<VerificationKey> {
        self.all.values().map(|signed| signed.statement().device()).find(|key| key.device() == device)
    }

    /// Encodes statements as bytes, each with its length before it.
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
