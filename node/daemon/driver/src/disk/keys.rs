//! The layout of facts and members in the log. Each fact has a short, unique key, by which it can be replaced and
//! removed. Values that belong to no task are stored in *cells*, which have names.

use ciborium::de::Error as CborError;
use rc_node_device::identity::MEMBER_CELL;
use rc_node_store::storage::TaskRecord;
use rc_scheduler::{ClusterMember, DeviceId, Fact, TaskId, Tombstone, wire};

/// Appends the value of a fact: the wire number of its kind, then its body.
pub(crate) fn write_value(fact: &Fact, out: &mut Vec<u8>) {
    // The first byte is reserved for the kind, which `write_fact` returns after it has appended the body.
    let start = out.len();
    out.push(0);
    out[start] = wire::write_fact(fact, out);
}

/// Decodes a value written by [`write_value`].
fn decode_fact(value: &[u8]) -> Result<Fact, wire::WireError> {
    let (kind, body) = value.split_first().ok_or(wire::WireError::Malformed)?;
    wire::decode_fact(*kind, body)
}

/// The sub key of a tombstone, which replaces all facts.
const TOMBSTONE_KEY: [u8; 1] = [10];
/// Bytes after the value of a `Committed` fact: the device's running time in seconds when it was written.
const ENDED_BYTES: usize = 4;

/// Appends the value of a fact that commits a task's end, followed by the time of the commit.
pub(crate) fn write_ended(fact: &Fact, ended_s: u32, out: &mut Vec<u8>) {
    write_value(fact, out);
    out.extend_from_slice(&ended_s.to_be_bytes());
}

/// The time when the end was committed, if the value has it. A stored value may end without it.
fn ended_of(fact: &Fact, value: &[u8]) -> Option<u32> {
    if !matches!(fact, Fact::Committed(_)) {
        return None;
    }

    // The time follows the fact, whose length is found by encoding it again.
    let mut encoded = Vec::new();
    write_value(fact, &mut encoded);
    let stamp = value.get(encoded.len()..)?;
    Some(u32::from_be_bytes(<[u8; ENDED_BYTES]>::try_from(stamp).ok()?))
}

/// The key and value of a tombstone.
pub(crate) fn tombstone_entry(tombstone: &Tombstone) -> (&'static [u8], Vec<u8>) {
    (&TOMBSTONE_KEY, to_cbor(&(tombstone.hash, tombstone.ended_s, &tombstone.numbers)))
}

/// The stored entries of a task.
#[derive(Debug, Default, PartialEq)]
pub struct StoredEntries {
    /// The facts of its record.
    pub facts: Vec<Fact>,
    /// When its end was committed on this device, in seconds of running time.
    pub ended: Option<u32>,
    /// The tombstone, if the task has been purged.
    pub tombstone: Option<Tombstone>,
}

/// Reads a task's entries as far as possible; unreadable ones are reported in the program's log.
pub fn decode_record(record: TaskRecord) -> StoredEntries {
    let task = TaskId(record.task);
    for damage in &record.damage {
        tracing::error!(%task, %damage, "part of a task's record is damaged");
    }

    let mut stored = StoredEntries { facts: Vec::with_capacity(record.entries.len()), ..StoredEntries::default() };
    for (key, value) in record.entries {
        if key == TOMBSTONE_KEY {
            match ciborium::from_reader(value.as_slice()) {
                Ok((hash, ended_s, numbers)) => stored.tombstone = Some(Tombstone { hash, ended_s, numbers }),
                Err(error) => tracing::error!(%task, %error, "cannot read the tombstone of a task"),
            }
            continue;
        }

        match decode_fact(&value) {
            Ok(fact) => {
                // If there are several commits, the earliest time counts.
                stored.ended = [stored.ended, ended_of(&fact, &value)].into_iter().flatten().min();
                stored.facts.push(fact);
            }
            Err(error) => tracing::error!(%task, key = %key.escape_ascii(), %error, "cannot read a fact of a task"),
        }
    }
    stored
}

/// Prefix of the cells with the purged task numbers of each acceptor.
pub const PURGED_CELL: &str = "graves/";
/// The cell with the device's total running time and its series: the upper half of the highest task number it has used.
pub const CLOCK_CELL: &str = "clock";

/// Name and value of the cell with an acceptor's purged task numbers.
pub(crate) fn purged_cell(by: DeviceId, intervals: &[(u64, u64)]) -> (String, Vec<u8>) {
    (format!("{PURGED_CELL}{by}"), to_cbor(&intervals))
}

/// Reads a cell that [`purged_cell`] wrote.
pub fn decode_purged(name: &str, value: &[u8]) -> Option<(DeviceId, Vec<(u64, u64)>)> {
    let by = name.strip_prefix(PURGED_CELL)?.parse().ok()?;
    Some((by, ciborium::from_reader(value).ok()?))
}

/// The value of the clock cell: seconds and series.
pub(crate) fn clock_value(ran_s: u64, series: u32) -> Vec<u8> {
    [ran_s.to_be_bytes().as_slice(), &series.to_be_bytes()].concat()
}

/// Decodes a value written by [`clock_value`].
pub fn decode_clock(value: &[u8]) -> Option<(u64, u32)> {
    let (ran_s, series) = value.split_at_checked(8)?;
    Some((u64::from_be_bytes(ran_s.try_into().ok()?), u32::from_be_bytes(series.try_into().ok()?)))
}

fn to_cbor<T: serde::Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written = ciborium::into_writer(value, &mut bytes);
    debug_assert!(written.is_ok(), "writing plain data to memory cannot fail");
    bytes
}

/// The name of a member's cell.
pub(crate) fn member_cell(device: DeviceId) -> String {
    format!("{MEMBER_CELL}{device}")
}

/// The value of a member's cell.
pub(crate) fn member_value(member: &ClusterMember) -> Vec<u8> {
    to_cbor(member)
}

/// Decodes a value written by [`member_value`].
pub fn decode_member(value: &[u8]) -> Result<ClusterMember, CborError<std::io::Error>> {
    ciborium::from_reader(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_store::storage::KEY_BYTES_MAX;
    use rc_scheduler::{Epoch, FactKey, Incarnation};

    fn written(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut out = Vec::new();
        write(&mut out);
        out
    }

    #[test]
    fn keys_are_distinct_and_short() {
        let a = DeviceId([1; 16]);
        let b = DeviceId([2; 16]);
        let inc = |boots, wakes| Incarnation { boots, wakes };
        let keys = [
            FactKey::Submitted(a),
            FactKey::Submitted(b),
            FactKey::Leased(Epoch(7)),
            FactKey::Leased(Epoch(8)),
            FactKey::Closed(Epoch(7), a, inc(1, 0)),
            FactKey::Closed(Epoch(7), a, inc(1, 1)),
            FactKey::Closed(Epoch(7), b, inc(1, 0)),
            FactKey::CancelAsked(a, 0),
            FactKey::CancelAsked(a, 1),
            FactKey::Reopened(1, a),
            FactKey::DepDone(TaskId([1; 16]), a),
            FactKey::Settled(0, 3, a, inc(1, 0)),
            FactKey::Settled(0, 3, a, inc(2, 0)),
            FactKey::Committed(0, 3, a),
            FactKey::Unknown(77, [3; 16]),
        ];
        let all: std::collections::BTreeSet<_> = keys.iter().map(|key| written(|out| key.write(out))).collect();
        assert_eq!(all.len(), keys.len());
        assert!(all.iter().all(|key| key.len() <= KEY_BYTES_MAX));
    }

    #[test]
    fn a_member_survives_the_disk() {
        let member = ClusterMember {
            device: DeviceId([5; 16]),
            version: 3,
            hosts_replicas: true,
            retired: false,
            revoked: true,
        };
        assert_eq!(decode_member(&member_value(&member)).unwrap(), member);
        assert!(decode_member(b"\xff").is_err());
    }

    /// Existing data must remain readable by every later version: a changed byte breaks compatibility.
    #[test]
    fn the_stored_format_of_purged_tasks_never_changes() {
        let by = DeviceId([1; 16]);
        let committed = Fact::Committed(rc_scheduler::CommittedFact { round: 0, term: 3, by, disks: 2 });
        let plain = written(|out| write_value(&committed, out));
        let value = written(|out| write_ended(&committed, 7, out));
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        assert_eq!(hex(&value), "0884000350010101010101010101010101010101010200000007");
        let tombstone = Tombstone { hash: u64::MAX, ended_s: 9, numbers: vec![(by, 1 << 33)] };
        let (key, entry) = tombstone_entry(&tombstone);
        assert_eq!(hex(&entry), "831bffffffffffffffff09818250010101010101010101010101010101011b0000000200000000");
        let (name, row) = purged_cell(by, &[(1, 7), (9, u64::MAX)]);
        assert_eq!(hex(&row), "82820107820 91bffffffffffffffff".replace(' ', ""));
        assert_eq!(hex(&clock_value(600, 5)), "000000000000025800000005");

        let read = |entries| decode_record(TaskRecord { task: [2; 16], entries, damage: Vec::new() });
        let kept = read(vec![(vec![8], value.clone()), (vec![8, 1], plain.clone())]);
        assert_eq!((kept.ended, kept.facts.len(), kept.tombstone), (Some(7), 2, None), "a value may have no time");
        assert_eq!(read(vec![(vec![8], plain)]).ended, None);
        assert_eq!(read(vec![(key.to_vec(), entry)]).tombstone, Some(tombstone));
        assert_eq!(decode_purged(&name, &row), Some((by, vec![(1, 7), (9, u64::MAX)])));
        assert_eq!(decode_purged("graves/x", &row), None);
        assert_eq!(decode_clock(&clock_value(600, 5)), Some((600, 5)));
        assert_eq!(decode_clock(&[0; 7]), None);
    }
}
