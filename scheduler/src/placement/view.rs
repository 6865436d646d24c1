//! A fingerprint of the device records behind a placement. Two placements with different fingerprints were made from
//! different records.

use crate::device::DeviceRecord;
use alloc::vec::Vec;

/// A hash of device records, the same in any order and on any device. Detects accidental differences, not deliberate
/// collisions.
///
/// It is the wrapping sum of the first eight bytes (little-endian) of the blake3 hash of each record's CBOR form.
#[must_use]
pub fn view_hash<'a>(records: impl IntoIterator<Item = &'a DeviceRecord>) -> u64 {
    let mut encoded = Vec::new();
    let mut sum = 0_u64;
    for record in records {
        encoded.clear();
        ciborium::into_writer(record, &mut encoded).expect("a vector takes every record's bytes");
        let mut head = [0; 8];
        head.copy_from_slice(&blake3::hash(&encoded).as_bytes()[..8]);
        sum = sum.wrapping_add(u64::from_le_bytes(head));
    }
    sum
}
