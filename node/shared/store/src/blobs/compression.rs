//! Compresses the groups of a blob for a slow link. Each group is deflated alone and only on the wire, so hashes, files
//! and resumed transfers know nothing of it.
//!
//! The fetcher knows the rate of the link, and sends it with its request. The source knows its own CPU, and compresses
//! if that takes less time than the link would need for the saved bytes.

use super::repository::BlobRepository;
use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_slice_iter_to_slice;
use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The fastest level of deflate.
const LEVEL: u8 = 1;
/// Shorter data takes a few packets either way.
const BYTES_MIN: usize = 4 << 10;
/// Bytes per second from which a link is faster than deflate on most devices.
const LINK_RATE_MAX: u64 = 64 << 20;
/// The rate of a link that is not measured: a poor Wi-Fi.
const LINK_RATE_ASSUMED: u64 = 5_000_000;
/// The number of places that are read for an estimate, and the bytes at each.
const SAMPLES: u64 = 3;
const SAMPLE_BYTES: u64 = 8 << 10;
/// No estimate is below this part of a blob: the CPUs and disks still handle all of it.
const PERCENT_MIN: u64 = 12;
const ESTIMATES_MAX: usize = 256;

/// The knowledge about compression on one device.
#[derive(Debug, Default)]
pub(super) struct WireCompression {
    /// Bytes that deflate has lately saved in a second; 0 before the first group.
    saving_rate: AtomicU64,
    /// The compressed lengths of blobs, in percent.
    estimates: Mutex<HashMap<BlobHash, u64>>,
}

impl WireCompression {
    /// The rate to send with a request; `None` asks for plain bytes. `could_measure`: a plain group would tell the rate.
    pub(super) fn rate_to_ask(measured: Option<u64>, could_measure: bool) -> Option<u64> {
        let rate = measured.or((!could_measure).then_some(LINK_RATE_ASSUMED))?;
        (rate < LINK_RATE_MAX).then_some(rate)
    }

    /// The compressed form of a group, if it gets across a link of this rate sooner. Blocks.
    pub(super) fn deflate(&self, group: &[u8], link_rate: u64) -> Option<Vec<u8>> {
        if group.len() < BYTES_MIN || looks_random(group) {
            return None;
        }
        let known = self.saving_rate.load(Ordering::Relaxed);
        if (1..link_rate).contains(&known) {
            // The CPU may have been busy, or the data different, so a later group is tried again.
            self.saving_rate.store(known + link_rate / 32, Ordering::Relaxed);
            return None;
        }

        let began = Instant::now();
        let deflated = compress_to_vec(group, LEVEL);
        let saved = group.len().saturating_sub(deflated.len());
        let rate = (saved as f64 / began.elapsed().as_secs_f64().max(1e-6)) as u64;
        self.saving_rate.store(if known == 0 { rate } else { known.midpoint(rate) }.max(1), Ordering::Relaxed);
        (saved > 0).then_some(deflated)
    }
}

/// Whether all values of a byte are about equally frequent in a sample, as in photos, films and archives.
fn looks_random(data: &[u8]) -> bool {
    let mut counts = [0_usize; 256];
    // An odd step meets every column of a table of numbers.
    let sample = data.iter().step_by((data.len() / 2048) | 1);
    let length = sample.len();
    sample.for_each(|byte| counts[usize::from(*byte)] += 1);

    // Two random bytes are equal once in 256 times.
    counts.iter().map(|count| count * count).sum::<usize>() < length * length / 160
}

/// A group of exactly this length; `None` for anything else.
pub(super) fn inflate(deflated: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut group = vec![0; length];
    let filled = decompress_slice_iter_to_slice(&mut group, std::iter::once(deflated), false, true);
    (filled == Ok(length)).then_some(group)
}

/// The compressed length in percent of some bytes from `offset` on.
fn sampled_percent(path: &Path, offset: u64) -> io::Result<u64> {
    let mut file = File::open(path)?;
    let mut sample = Vec::new();
    file.seek(SeekFrom::Start(offset))?;
    file.take(SAMPLE_BYTES).read_to_end(&mut sample)?;
    if sample.is_empty() || looks_random(&sample) {
        return Ok(100);
    }
    Ok((100 * compress_to_vec(&sample, LEVEL).len() / sample.len()) as u64)
}

impl BlobRepository {
    /// Estimates the bytes that a local blob and its members take on a slow link; `None` unless they shrink, and
    /// there is a peer to send them to.
    pub async fn compressed_bytes(&self, hash: BlobHash) -> Option<u64> {
        let compression = &self.inner().compression;
        if self.inner().network.linked().is_empty() {
            return None;
        }

        let total = self.total_bytes(&hash)?;
        let known = locked(&compression.estimates).get(&hash).copied();
        let percent = match known {
            Some(percent) => percent,
            None => self.estimate_percent(hash, total).await?,
        };
        let mut estimates = locked(&compression.estimates);
        if estimates.len() >= ESTIMATES_MAX {
            estimates.clear();
        }
        estimates.insert(hash, percent);
        (percent < 100).then_some(total / 100 * percent.max(PERCENT_MIN))
    }

    async fn estimate_percent(&self, hash: BlobHash, total: u64) -> Option<u64> {
        let mut parts = vec![self.here(&hash)?];
        if self.is_list(parts[0]) {
            parts.extend(self.members(hash).await.ok()?);
        }

        self.with_store(move |store| {
            let sample = |number: u64| {
                let mut offset = total / (2 * SAMPLES) * (2 * number + 1);
                let part =
                    parts.iter().find(|part| offset.checked_sub(part.bytes).map(|rest| offset = rest).is_none())?;
                sampled_percent(&store.path(&part.hash), offset).ok()
            };
            Some((0..SAMPLES).map(sample).sum::<Option<u64>>()? / SAMPLES)
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_inflates_only_to_its_own_length() {
        let deflated = compress_to_vec(&[7; 9_000], LEVEL);
        assert_eq!(inflate(&deflated, 9_000), Some(vec![7; 9_000]));
        assert_eq!([8_999, 9_001, 0].map(|length| inflate(&deflated, length)), [None, None, None]);
        assert_eq!(inflate(&deflated[..deflated.len() / 2], 9_000), None);
    }

    #[test]
    fn random_bytes_are_not_tried_and_a_link_faster_than_the_cpu_rarely() {
        let compression = WireCompression::default();
        for length in [BYTES_MIN, 100_000, 256 << 10] {
            let mut photo = vec![0; length];
            blake3::Hasher::new().finalize_xof().fill(&mut photo);
            assert!(looks_random(&photo) && compression.deflate(&photo, 1).is_none());
        }

        let deflated = |link_rate| (0..100).filter_map(|_| compression.deflate(&[7; 9_000], link_rate)).count();
        assert_eq!(deflated(10), 100);
        assert!((1..10).contains(&deflated(1 << 50)));
    }
}
