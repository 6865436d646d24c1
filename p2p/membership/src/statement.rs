//! Statements and their bytes. Each has exactly one encoding (CBOR), so that equal statements have equal hashes.

use std::collections::BTreeSet;
use std::fmt;

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};

/// The maximum number of devices that a revocation may name.
const KEEPS_MAX: usize = 1_024;
const SIGNATURE_BYTES: usize = 64;
/// The maximum length of a signed statement.
pub const SIGNED_BYTES_MAX: usize = 80 + 17 * KEEPS_MAX + SIGNATURE_BYTES;
/// The signed bytes start with this prefix and the public root key, so that a signature is valid for no other purpose
/// and in no other cluster.
const DOMAIN: &[u8] = b"rcnode membership 1";
/// The bytes that precede an ed25519 key in its peer id. A device's id is a hash of the peer id.
const PEER_ID_HEAD: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// The public ed25519 key of a device, or the root key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VerificationKey(pub [u8; 32]);

impl VerificationKey {
    /// The id of the device with this key.
    #[must_use]
    pub fn device(&self) -> MemberId {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&PEER_ID_HEAD).update(&self.0);
        let mut id = [0; 16];
        id.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        MemberId(id)
    }
}

impl fmt::Debug for VerificationKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// A device's id: the first 16 bytes of the hash of its peer id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MemberId(pub [u8; 16]);

/// A private ed25519 key.
#[derive(Clone)]
pub struct SecretKey(SigningKey);

impl SecretKey {
    /// The key with this secret.
    #[must_use]
    pub fn new(secret: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(secret))
    }

    /// The public key that belongs to this key.
    #[must_use]
    pub fn public(&self) -> VerificationKey {
        VerificationKey(self.0.verifying_key().to_bytes())
    }
}

/// Never shows the bytes.
impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey({:?})", self.public())
    }
}

/// The rights of a device. They add up over its certificates.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct CertifiedRights(u8);

impl CertifiedRights {
    /// It may submit tasks.
    pub const SUBMIT: Self = Self(1);
    /// It may run tasks.
    pub const RUN: Self = Self(2);
    /// It may invite and revoke devices.
    pub const SIGN: Self = Self(4);
    /// A device that may do everything.
    pub const MEMBER: Self = Self(7);
    /// A device that works for the cluster and uses it.
    pub const WORKER: Self = Self(3);

    /// The union of both sets of rights.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether these rights include all of `other`.
    #[must_use]
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// Something that a key has signed about a device.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MembershipStatement {
    /// The device belongs to the cluster, with these rights.
    Certificate {
        /// The device.
        device: VerificationKey,
        /// The signer.
        by: VerificationKey,
        /// The rights.
        rights: CertifiedRights,
    },
    /// The device does not belong to the cluster any more.
    Revocation {
        /// The device.
        device: VerificationKey,
        /// The signer.
        by: VerificationKey,
        /// The devices that stay in the cluster although the revoked device had admitted them.
        keeps: BTreeSet<MemberId>,
    },
}

/// The reason why some bytes are not a signed statement of this cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InvalidStatement {
    /// The bytes are not a statement in its canonical encoding.
    Malformed,
    /// The signature is wrong, or was made for another cluster.
    Signature,
}

impl fmt::Display for InvalidStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "malformed statement",
            Self::Signature => "wrong signature of a statement",
        })
    }
}

impl std::error::Error for InvalidStatement {}

/// Takes `count` bytes from the front of `rest`.
fn take<'a>(rest: &mut &'a [u8], count: usize) -> Result<&'a [u8], InvalidStatement> {
    let (taken, left) = rest.split_at_checked(count).ok_or(InvalidStatement::Malformed)?;
    *rest = left;
    Ok(taken)
}

fn take_byte(rest: &mut &[u8]) -> Result<u8, InvalidStatement> {
    Ok(take(rest, 1)?[0])
}

fn take_key(rest: &mut &[u8]) -> Result<VerificationKey, InvalidStatement> {
    if take(rest, 2)? != [0x58, 32] {
        return Err(InvalidStatement::Malformed);
    }
    take(rest, 32)?.try_into().map(VerificationKey).map_err(|_| InvalidStatement::Malformed)
}

fn take_rights(rest: &mut &[u8]) -> Result<CertifiedRights, InvalidStatement> {
    let rights = CertifiedRights(take_byte(rest)?);
    if rights.0 == 0 || !CertifiedRights::MEMBER.has(rights) {
        return Err(InvalidStatement::Malformed);
    }
    Ok(rights)
}

/// Reads the array that [`write_keeps`] wrote.
fn take_keeps(rest: &mut &[u8]) -> Result<BTreeSet<MemberId>, InvalidStatement> {
    let count = match take_byte(rest)? {
        small @ 0x80..0x98 => usize::from(small & 0x1f),
        0x98 => usize::from(take_byte(rest)?),
        0x99 => usize::from(take_byte(rest)?) << 8 | usize::from(take_byte(rest)?),
        _ => return Err(InvalidStatement::Malformed),
    };
    if count > KEEPS_MAX {
        return Err(InvalidStatement::Malformed);
    }

    let mut keeps = BTreeSet::new();
    for _ in 0..count {
        let bytes = take(rest, 17)?;
        let id = bytes[1..].try_into().map_err(|_| InvalidStatement::Malformed)?;
        keeps.insert(MemberId(id));
    }
    Ok(keeps)
}

/// Appends the ids as a CBOR array of byte strings.
fn write_keeps(bytes: &mut Vec<u8>, keeps: &BTreeSet<MemberId>) {
    match u8::try_from(keeps.len()) {
        Ok(count @ 0..24) => bytes.push(0x80 | count),
        Ok(count) => bytes.extend_from_slice(&[0x98, count]),
        Err(_) => {
            bytes.push(0x99);
            bytes.extend_from_slice(&(keeps.len() as u16).to_be_bytes());
        }
    }

    for device in keeps {
        bytes.push(0x50);
        bytes.extend_from_slice(&device.0);
    }
}

impl MembershipStatement {
    /// The device that the statement is about.
    #[must_use]
    pub const fn device(&self) -> VerificationKey {
        match self {
            Self::Certificate { device, .. } | Self::Revocation { device, .. } => *device,
        }
    }

    /// The signer.
    #[must_use]
    pub const fn by(&self) -> VerificationKey {
        match self {
            Self::Certificate { by, .. } | Self::Revocation { by, .. } => *by,
        }
    }

    /// Encodes a certificate as `[1, device, by, rights]`, and a revocation as `[2, device, by, [id, …]]` with
    /// ascending ids.
    fn encode(&self) -> Vec<u8> {
        let kind = if matches!(self, Self::Certificate { .. }) { 1 } else { 2 };
        let mut bytes = vec![0x84, kind];
        for key in [self.device(), self.by()] {
            bytes.extend_from_slice(&[0x58, 32]);
            bytes.extend_from_slice(&key.0);
        }

        match self {
            Self::Certificate { rights, .. } => bytes.push(rights.0),
            Self::Revocation { keeps, .. } => write_keeps(&mut bytes, keeps),
        }
        bytes
    }

    fn decode(encoded: &[u8]) -> Result<Self, InvalidStatement> {
        let mut rest = encoded;
        let kind = match take(&mut rest, 2)? {
            [0x84, kind @ (1 | 2)] => *kind,
            _ => return Err(InvalidStatement::Malformed),
        };
        let device = take_key(&mut rest)?;
        let by = take_key(&mut rest)?;

        let statement = if kind == 1 {
            Self::Certificate { device, by, rights: take_rights(&mut rest)? }
        } else {
            Self::Revocation { device, by, keeps: take_keeps(&mut rest)? }
        };

        // Any other encoding of the same statement would have another hash.
        if rest.is_empty() && statement.encode() == encoded { Ok(statement) } else { Err(InvalidStatement::Malformed) }
    }
}

/// A statement with its signature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedStatement {
    statement: MembershipStatement,
    signature: [u8; SIGNATURE_BYTES],
}

fn signed_bytes(root: VerificationKey, encoded: &[u8]) -> Vec<u8> {
    [DOMAIN, &root.0, encoded].concat()
}

impl SignedStatement {
    /// Signs that a device belongs to the cluster of the root key.
    #[must_use]
    pub fn certificate(
        root: VerificationKey,
        by: &SecretKey,
        device: VerificationKey,
        rights: CertifiedRights,
    ) -> Self {
        Self::sign(root, by, MembershipStatement::Certificate { device, by: by.public(), rights })
    }

    /// Signs that a device does not belong to the cluster any more. At most 1,024 devices can be named in `keeps`; the
    /// others wait for approval.
    #[must_use]
    pub fn revocation(
        root: VerificationKey,
        by: &SecretKey,
        device: VerificationKey,
        keeps: impl IntoIterator<Item = MemberId>,
    ) -> Self {
        let keeps = keeps.into_iter().take(KEEPS_MAX).collect();
        Self::sign(root, by, MembershipStatement::Revocation { device, by: by.public(), keeps })
    }

    fn sign(root: VerificationKey, by: &SecretKey, statement: MembershipStatement) -> Self {
        let signature = by.0.sign(&signed_bytes(root, &statement.encode())).to_bytes();
        Self { statement, signature }
    }

    /// The statement.
    #[must_use]
    pub const fn statement(&self) -> &MembershipStatement {
        &self.statement
    }

    /// The hash of the statement, whatever its signature.
    #[must_use]
    pub fn hash(&self) -> [u8; 32] {
        *blake3::hash(&self.statement.encode()).as_bytes()
    }

    /// The statement's encoding, then the signature.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.statement.encode();
        bytes.extend_from_slice(&self.signature);
        bytes
    }

    /// Reads what [`Self::to_bytes`] wrote, and checks the signature.
    ///
    /// # Errors
    /// See [`InvalidStatement`].
    pub fn from_bytes(root: VerificationKey, bytes: &[u8]) -> Result<Self, InvalidStatement> {
        if bytes.len() > SIGNED_BYTES_MAX {
            return Err(InvalidStatement::Malformed);
        }
        let (encoded, signature) = bytes.split_last_chunk::<SIGNATURE_BYTES>().ok_or(InvalidStatement::Malformed)?;
        let statement = MembershipStatement::decode(encoded)?;

        let signer = VerifyingKey::from_bytes(&statement.by().0).map_err(|_| InvalidStatement::Signature)?;
        signer
            .verify_strict(&signed_bytes(root, encoded), &Signature::from_bytes(signature))
            .map_err(|_| InvalidStatement::Signature)?;
        Ok(Self { statement, signature: *signature })
    }
}
