//! The secrets that this device is named for: sealed on its disk, and open in memory.
//!
//! Any member can add an entry to the catalog or cancel one. So a device keeps its own copy of the last version that it
//! has accepted, and replaces it only by one from a device that this version names.

use crate::audience::{AudienceStamps, SecretAudience};
use crate::hpke::{is_mac, mac};
use crate::keys::{Base64Bytes, DeviceIdentity};
use crate::sealed::{SealError, SealedValue, random_key};
use crate::version::{ApprovalKey, SecretContent, SecretHead, SecretVersion};
use data_encoding::HEXLOWER;
use rc_node_base::locks::locked;
use rc_node_device::identity::{make_dir, read_private, write_private};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

/// Far more than a version has.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Why a task does not get a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseError {
    /// This device does not have it.
    Missing,
    /// No device of the secret's audience has approved the task.
    NotApproved,
}

/// A version to make.
pub struct NewVersion<'a> {
    /// The secret's name.
    pub name: &'a str,
    /// A number above those of the versions that it replaces.
    pub number: u64,
    /// The devices that it is for; none for a removal.
    pub audience: SecretAudience,
    /// The value.
    pub value: &'a [u8],
    /// `None` keeps the approval key. Otherwise there is a new key, and only the tasks with these digests stay approved.
    pub still_approved: Option<BTreeSet<String>>,
}

/// The accepted version of a secret. It has no key once the secret was removed, or no longer names this device.
struct HeldSecret {
    head: SecretHead,
    key: Option<ApprovalKey>,
    value: Option<Vec<u8>>,
}

impl HeldSecret {
    fn stamps(&self) -> AudienceStamps {
        self.key.as_ref().and_then(|key| key.stamps.clone()).unwrap_or(AudienceStamps::named_at(self.head.number))
    }

    fn approves(&self, digest: &str, proof: &str) -> bool {
        let proof = HEXLOWER.decode(proof.as_bytes()).unwrap_or_default();
        let approves = |key: &ApprovalKey| key.kept.contains(digest) || is_mac(&key.bytes.0, &of_task(digest), &proof);
        self.key.as_ref().is_some_and(approves)
    }
}

/// The message of an approval, which differs from that of every head.
fn of_task(digest: &str) -> Vec<u8> {
    format!("rc-node task {digest}").into_bytes()
}

/// The secrets of this device.
pub struct SecretVault {
    identity: DeviceIdentity,
    dir: PathBuf,
    accepts_values: bool,
    held: Mutex<BTreeMap<String, Arc<HeldSecret>>>,
    /// Held during a write to the disk, which must not hold up readers.
    writing: Mutex<()>,
}

impl SecretVault {
    /// Reads the versions in `dir`, which is made when it is needed. Without `accepts_values`, no value is opened.
    #[must_use]
    pub fn open(dir: PathBuf, identity: DeviceIdentity, accepts_values: bool) -> Self {
        let vault = Self { identity, dir, accepts_values, held: Mutex::default(), writing: Mutex::default() };
        let paths = std::fs::read_dir(&vault.dir).into_iter().flatten().flatten().map(|entry| entry.path());
        for path in paths.filter(|path| path.extension().is_none()) {
            let json = read_private(&path, FILE_BYTES_MAX).ok().flatten().unwrap_or_default();
            match serde_json::from_slice(&json).ok().and_then(|version| vault.opened(&version)) {
                Some(held) => drop(vault.all().insert(held.head.name.clone(), Arc::new(held))),
                None => {
                    tracing::warn!(path = %path.display(), "a secret is damaged; getting it from the cluster again")
                }
            }
        }
        vault
    }

    /// This device's private key.
    pub const fn identity(&self) -> &DeviceIdentity {
        &self.identity
    }

    /// Whether the owner lets this device have values.
    pub const fn accepts_values(&self) -> bool {
        self.accepts_values
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Arc<HeldSecret>>> {
        locked(&self.held)
    }

    fn held(&self, name: &str) -> Option<Arc<HeldSecret>> {
        self.all().get(name).cloned()
    }

    fn opened(&self, SecretVersion { head, content }: &SecretVersion) -> Option<HeldSecret> {
        let me = self.identity.key();
        let mut held = HeldSecret { head: head.clone(), key: None, value: None };
        if head.audience.includes(me) {
            held.key = Some(serde_json::from_slice(&content.key.open(&head.context("key"), &self.identity)?).ok()?);
        }
        if head.audience.readers.contains(&me) && self.accepts_values {
            held.value = Some(content.value.open(&head.context("value"), &self.identity)?);
        }
        (head.is_signed() && head.content == content.hash()).then_some(held)
    }

    /// Entry point for the fuzz targets: reads and opens a version.
    pub fn fuzz_open(&self, json: &[u8]) {
        if let Ok(version) = serde_json::from_slice::<SecretVersion>(json) {
            drop((self.newest(&version.head.name, [&version.head]), self.opened(&version)));
        }
    }

    /// The accepted versions of the secrets that this device may use.
    pub fn heads(&self) -> Vec<SecretHead> {
        self.all().values().filter(|held| held.key.is_some()).map(|held| held.head.clone()).collect()
    }

    /// The accepted version of a secret that this device may use.
    pub fn head(&self, name: &str) -> Option<SecretHead> {
        self.held(name).filter(|held| held.key.is_some()).map(|held| held.head.clone())
    }

    /// The names of the secrets whose values this device has.
    pub fn readable(&self) -> Vec<String> {
        self.all().iter().filter(|(_, held)| held.value.is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// The version of a secret that counts, among the accepted one and those `found` in the cluster.
    pub fn newest<'a>(&self, name: &str, found: impl IntoIterator<Item = &'a SecretHead>) -> Option<SecretHead> {
        let held = self.held(name);
        let mut found: Vec<_> = found.into_iter().filter(|head| head.name == name).collect();
        found.sort_by(|a, b| a.order().cmp(&b.order()));
        let key = held.as_ref().and_then(|held| held.key.as_ref());
        let mut newest = held.as_ref().map(|held| &held.head);
        // A device that is not named any more misses changes of the audience.
        let mut knows_audience = key.is_some();

        for head in found {
            let may_replace = |older: &SecretHead| {
                let has_key = || key.is_some_and(|key| is_mac(&key.bytes.0, &head.signed(), &head.continuity.0));
                !knows_audience || older.is_removal() || older.audience.includes(head.author) || has_key()
            };
            if newest.is_none_or(|older| older.order() < head.order() && may_replace(older)) && head.is_signed() {
                newest = Some(head);
                knows_audience = true;
            }
        }
        newest.cloned()
    }

    /// Whether a version that [counts](Self::newest) is news that concerns this device.
    pub fn wants(&self, head: &SecretHead) -> bool {
        let is_named = head.audience.includes(self.identity.key());
        self.held(&head.name).map_or(is_named, |held| held.head.order() < head.order())
    }

    /// Accepts a version that [counts](Self::newest), and writes it to the disk. `false` if it is damaged or no news.
    pub fn adopt(&self, version: &SecretVersion) -> bool {
        let _writing = locked(&self.writing);
        let Some(held) = self.opened(version) else { return false };
        if !self.wants(&version.head) {
            return false;
        }
        let name = &version.head.name;
        // Some file systems ignore case.
        let path = self.dir.join(&blake3::hash(name.as_bytes()).to_hex()[..32]);
        let json = serde_json::to_vec(version).unwrap_or_default();
        if let Err(error) = make_dir(&self.dir).and_then(|()| write_private(&path, &json)) {
            tracing::warn!(secret = name, %error, "cannot save a secret; it is fetched again after a restart");
        }
        self.all().insert(name.clone(), Arc::new(held));
        true
    }

    /// When the devices of the accepted version were chosen.
    pub fn stamps(&self, name: &str) -> Option<AudienceStamps> {
        self.held(name).map(|held| held.stamps())
    }

    /// The devices of a secret, if a version that has lost to the accepted one has changed them later. Each of the two
    /// versions must come from a device that the other one names.
    pub fn merged_audience(&self, rival: &SecretVersion) -> Option<(SecretAudience, AudienceStamps)> {
        let held = self.held(&rival.head.name).filter(|held| held.key.is_some())?;
        let rival = self.opened(rival).filter(|rival| rival.key.is_some())?;
        if !held.head.audience.includes(rival.head.author) || !rival.head.audience.includes(held.head.author) {
            return None;
        }

        let (base, other) =
            if rival.stamps().named > held.stamps().named { (&rival, &*held) } else { (&*held, &rival) };
        let mut audience = base.head.audience.clone();
        let mut stamps = base.stamps();
        other.stamps().shared.into_iter().for_each(|(device, at)| stamps.share(device, at));
        audience.readers.extend(stamps.shared.iter().map(|(device, _)| *device));
        audience.submitters.retain(|key| !audience.readers.contains(key));
        (stamps != held.stamps()).then_some((audience, stamps))
    }

    /// Makes a version by this device, whose devices a user has named. It counts once it was [adopted](Self::adopt).
    pub fn make(&self, new: NewVersion<'_>) -> Result<SecretVersion, SealError> {
        let stamps = AudienceStamps::named_at(new.number);
        self.make_with(new, stamps)
    }

    /// The same for devices that were chosen at these times.
    pub fn make_with(&self, new: NewVersion<'_>, stamps: AudienceStamps) -> Result<SecretVersion, SealError> {
        let stamps = Some(stamps);
        let older = self.held(new.name).and_then(|held| held.key.clone());
        let key = match (&older, new.still_approved) {
            (Some(older), None) => ApprovalKey { stamps, ..older.clone() },
            (_, kept) => {
                ApprovalKey { bytes: Base64Bytes(random_key()?.to_vec()), kept: kept.unwrap_or_default(), stamps }
            }
        };

        let name = new.name.to_owned();
        let author = self.identity.key();
        let (content, continuity, signature) = Default::default();
        let mut head =
            SecretHead { name, number: new.number, author, audience: new.audience, content, continuity, signature };
        let all: Vec<_> = head.audience.all().collect();
        let readers: Vec<_> = head.audience.readers.iter().copied().collect();
        let content = SecretContent {
            key: SealedValue::seal(&serde_json::to_vec(&key).unwrap_or_default(), &head.context("key"), &all)?,
            value: SealedValue::seal(new.value, &head.context("value"), &readers)?,
        };
        head.content = content.hash();
        head.continuity = Base64Bytes(older.map(|older| mac(&older.bytes.0, &head.signed())).unwrap_or_default());
        head.signature = self.identity.sign(&head.signed());
        Ok(SecretVersion { head, content })
    }

    /// The value, for sealing it to further devices.
    pub fn value(&self, name: &str) -> Option<Vec<u8>> {
        self.held(name)?.value.clone()
    }

    /// Approves the task with this digest; `None` if this device may not use the secret.
    pub fn approve(&self, name: &str, digest: &str) -> Option<String> {
        Some(HEXLOWER.encode(&mac(&self.held(name)?.key.as_ref()?.bytes.0, &of_task(digest))))
    }

    /// Whether the task with this digest may use the secret.
    pub fn approves(&self, name: &str, digest: &str, proof: &str) -> bool {
        self.held(name).is_some_and(|held| held.approves(digest, proof))
    }

    /// The value for a task, from the same version whose key has approved it.
    pub fn release(&self, name: &str, digest: &str, proof: &str) -> Result<Vec<u8>, ReleaseError> {
        let held = self.held(name).ok_or(ReleaseError::Missing)?;
        let value = held.value.as_ref().ok_or(ReleaseError::Missing)?;
        held.approves(digest, proof).then(|| value.clone()).ok_or(ReleaseError::NotApproved)
    }
}

impl std::fmt::Debug for SecretVault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SecretVault")
    }
}
