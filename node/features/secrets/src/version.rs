//! One version of a secret as the cluster stores it: a signed head that everybody can read, and the sealed content.

use crate::audience::{AudienceStamps, SecretAudience};
use crate::keys::{Base64Bytes, DeviceKey};
use crate::sealed::SealedValue;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The public part of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SecretHead {
    /// The secret's name.
    pub name: String,
    /// The time of the change in milliseconds since 1970, or more if the previous version has a later one.
    pub number: u64,
    /// The device that made it.
    pub author: DeviceKey,
    /// The devices that it is for.
    pub audience: SecretAudience,
    /// The hash of the content.
    pub(crate) content: Base64Bytes,
    /// An HMAC under the previous approval key. It convinces a device that has missed the version which named the author.
    pub(crate) continuity: Base64Bytes,
    pub(crate) signature: Base64Bytes,
}

/// The sealed part of a version.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SecretContent {
    /// The [`ApprovalKey`], for all devices of the audience.
    pub(crate) key: SealedValue,
    /// The value, for its readers.
    pub(crate) value: SealedValue,
}

/// A whole version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SecretVersion {
    /// The public part.
    pub head: SecretHead,
    /// The sealed part.
    pub content: SecretContent,
}

/// The key under which devices approve the tasks that may use a secret.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ApprovalKey {
    pub(crate) bytes: Base64Bytes,
    /// The digests of the tasks of schedules that were approved under an earlier key.
    pub(crate) kept: BTreeSet<String>,
    /// They are here because the signature covers this part in every release. Earlier ones leave them out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stamps: Option<AudienceStamps>,
}

impl SecretContent {
    pub(crate) fn hash(&self) -> Base64Bytes {
        Base64Bytes(blake3::hash(&serde_json::to_vec(self).unwrap_or_default()).as_bytes().to_vec())
    }
}

impl SecretHead {
    /// Whether this version says that the secret was removed.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        self.audience.readers.is_empty()
    }

    /// Later versions are greater. The signature breaks a tie alike on every device.
    #[must_use]
    pub fn order(&self) -> (u64, &[u8]) {
        (self.number, &self.signature.0)
    }

    /// The context of a sealed part. It has the author, so nobody else can put that part into a version of their own.
    pub(crate) fn context(&self, part: &str) -> Vec<u8> {
        serde_json::json!(["rc-node secret 1", part, self.name, self.number, self.author]).to_string().into_bytes()
    }

    /// The message of the signature and of `continuity`.
    pub(crate) fn signed(&self) -> Vec<u8> {
        let rest = serde_json::json!([self.audience.readers, self.audience.submitters, self.content]);
        [self.context("head"), rest.to_string().into_bytes()].concat()
    }

    /// The author knows the approval key, so it must be among the devices that users see.
    pub(crate) fn is_signed(&self) -> bool {
        (self.is_removal() || self.audience.includes(self.author))
            && self.author.has_signed(&self.signed(), &self.signature.0)
    }
}
