//! Keeps the open invitation in a private file.

use super::OpenInvitation;
use rc_node_base::clock;
use rc_node_device::identity::{read_private, write_private};
use rc_node_model::member_role::MembershipRole;
use rc_p2p::ClusterSecret;
use rc_scheduler::TimeSpan;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Enough for the ids of 1,000 devices.
const FILE_BYTES_MAX: u64 = 128 << 10;

#[derive(Serialize, Deserialize)]
struct StoredInvitation {
    /// The words must not open a cluster that this device joins later.
    cluster: String,
    words: String,
    role: String,
    devices: u32,
    joined: Vec<String>,
    saved_wall_ms: u64,
    left_ms: u64,
}

fn fingerprint(secret: &ClusterSecret) -> String {
    blake3::keyed_hash(secret.as_bytes(), b"stored invitation").to_string()
}

/// Replaces the file. If that fails, the file is removed, so that a restart never lets more devices in.
pub(super) fn save(file: &Path, secret: &ClusterSecret, open: Option<&OpenInvitation>) {
    let now = clock::now();
    let stored = open.filter(|open| !open.needs_phrase).map(|open| StoredInvitation {
        cluster: fingerprint(secret),
        words: open.words.clone(),
        role: open.role.word().to_owned(),
        devices: open.devices,
        joined: open.joined.iter().map(ToString::to_string).collect(),
        saved_wall_ms: now.wall_ms,
        left_ms: open.until.since(now.mono).as_ms(),
    });

    if let Err(error) = write_private(file, &serde_json::to_vec(&stored).unwrap_or_default()) {
        tracing::warn!(%error, "cannot save the invitation, so it ends when the node stops");
        drop(std::fs::remove_file(file));
    }
}

/// The invitation of an earlier run, if it has time left.
pub(super) fn load(file: &Path, secret: &ClusterSecret) -> Option<OpenInvitation> {
    let stored: StoredInvitation = serde_json::from_slice(&read_private(file, FILE_BYTES_MAX).ok()??).ok()?;
    if stored.cluster != fingerprint(secret) {
        return None;
    }

    let now = clock::now();
    let left_ms = stored.left_ms.checked_sub(now.wall_ms.saturating_sub(stored.saved_wall_ms))?;
    Some(OpenInvitation {
        words: stored.words,
        role: MembershipRole::from_word(&stored.role)?,
        devices: stored.devices,
        joined: stored.joined.iter().map(|peer| peer.parse().ok()).collect::<Option<_>>()?,
        until: now.mono + TimeSpan(left_ms.checked_mul(1_000)?),
        needs_phrase: false,
    })
}
