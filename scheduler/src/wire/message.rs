//! Encodes messages as a byte for the kind and the CBOR array of the fields.

use super::cbor::{CborReader, CborWriter};
use super::{WireError, decode_fact, encode_fact, from_cbor, to_cbor, write_fact};
use crate::bytes::Bytes;
use crate::device::DeviceRecord;
use crate::effect::Tombstone;
use crate::id::{BatchId, DeviceId, TaskId};
use crate::member::{ClusterMember, MEMBERS_MAX};
use crate::message::{
    AWAIT_MAX, BATCHES_MAX, BatchReply, BucketDigest, BucketSummary, CreditGrant, CreditRequest, DependencyQuery,
    DependencyReply, FactsFrame, GoneDevices, Heartbeat, MissingRecords, MoveOffer, PeerMessage, ProgressUpdate,
    QueryReply, QuerySubject, RecordAnnouncement, RecordQuery, ResendRequest, SUMMARY_MAX, SessionHello, StoredAck,
    StrayRecords, StraysReply, SyncReply, SyncRequest, TombstoneList,
};
use crate::record::{Fact, SLOTS_MAX};
use crate::replication::{INTERVALS_MAX, TOMBSTONES_PER_MESSAGE};
use crate::task::{BATCH_TASKS_MAX, Status};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

const HELLO: u8 = 1;
const BEAT: u8 = 2;
const FACTS: u8 = 3;
const STORED: u8 = 4;
const MEMBERS: u8 = 5;
const ASK: u8 = 6;
const ANSWER: u8 = 7;
const WANT: u8 = 8;
const GRANT: u8 = 9;
const DIGEST: u8 = 10;
const RESEND: u8 = 11;
const QUERY: u8 = 12;
const REPLY: u8 = 13;
const LIVE: u8 = 14;
const RECORD: u8 = 15;
const SUMMARY: u8 = 16;
const LACK: u8 = 17;
const PURGED_NUMBERS: u8 = 18;
const TOMBSTONES: u8 = 19;
const STRAYS: u8 = 20;
const STRAYED: u8 = 21;
const AWAIT: u8 = 22;
const AWAITED: u8 = 23;
const BATCH_REPLY: u8 = 24;
const MOVE: u8 = 25;
const ANNOUNCE: u8 = 26;
const GONE: u8 = 27;
const LOOK: u8 = 28;

/// Most devices named in an ask or answer, and most buckets of a digest.
const LIST_MAX: usize = 4_096;
/// Longest free text in a message, bytes.
const TEXT_MAX: usize = 4_096;

type WireFacts = Vec<(TaskId, u8, Bytes)>;
/// Task, hash of its record, and the acceptors with their numbers for it.
type WireTombstones = Vec<(TaskId, u64, Vec<(DeviceId, u64)>)>;

fn pack(facts: &[(TaskId, Fact)]) -> WireFacts {
    facts
        .iter()
        .map(|(task, fact)| {
            let (kind, body) = encode_fact(fact);
            (*task, kind, body.into())
        })
        .collect()
}

fn unpack(facts: WireFacts) -> Result<Vec<(TaskId, Fact)>, WireError> {
    facts.into_iter().map(|(task, kind, body)| Ok((task, decode_fact(kind, &body)?))).collect()
}

/// Encodes a frame of facts. Frames are most of the traffic, so each fact is written once and copied once.
fn frame_of_facts(frame: &FactsFrame) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64 + frame.facts.len() * 192);
    bytes.push(FACTS);
    CborWriter(&mut bytes).array(3).uint(frame.frame).uint(frame.first).array(frame.facts.len());
    let mut body = Vec::with_capacity(256);
    for (task, fact) in &frame.facts {
        body.clear();
        let kind = write_fact(fact, &mut body);
        CborWriter(&mut bytes).array(3).bytes(&task.0).uint(kind).bytes(&body);
    }
    bytes
}

/// Decodes what [`frame_of_facts`] wrote; `None` if it has another form.
fn read_facts(body: &[u8]) -> Option<Result<FactsFrame, WireError>> {
    /// A fact in a frame has at least this many bytes.
    const FACT_BYTES_MIN: usize = 20;
    let body = &mut CborReader(body);
    body.array(3)?;
    let frame = body.uint()?;
    let first = body.uint()?;
    let count = body.items()?;
    let mut facts = Vec::with_capacity(count.min(body.0.len() / FACT_BYTES_MIN));
    for _ in 0..count {
        body.array(3)?;
        let task = TaskId(body.id()?);
        let kind = body.uint()?;
        let fact = body.bytes()?;
        match decode_fact(kind, fact) {
            Ok(fact) => facts.push((task, fact)),
            Err(error) => return Some(Err(error)),
        }
    }
    Some(Ok(FactsFrame { frame, first, facts }))
}

fn framed<T: serde::Serialize>(kind: u8, body: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(128);
    bytes.push(kind);
    let written = ciborium::into_writer(body, &mut bytes);
    debug_assert!(written.is_ok(), "writing plain data to memory cannot fail");
    bytes
}

/// Encodes an announcement to the same bytes as the general writer, but faster: nearly every task is announced.
fn announcement(RecordAnnouncement { entries, reply }: &RecordAnnouncement) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(8 + 27 * entries.len());
    bytes.push(ANNOUNCE);
    let mut writer = CborWriter(&mut bytes);
    writer.array(2).array(entries.len());
    for (task, hash) in entries {
        writer.array(2).bytes(&task.0).uint(*hash);
    }
    writer.bool(*reply);
    bytes
}

/// Reads what [`announcement`] writes; `None` for any other form.
fn read_announcement(body: &[u8]) -> Option<(Vec<(TaskId, u64)>, bool)> {
    let mut reader = CborReader(body);
    reader.array(2)?;
    let count = reader.items().filter(|count| *count <= SUMMARY_MAX)?;
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        reader.array(2)?;
        entries.push((TaskId(reader.id()?), reader.uint()?));
    }
    let reply = reader.bool()?;
    reader.0.is_empty().then_some((entries, reply))
}

/// Encodes a message.
#[must_use]
pub fn encode(message: &PeerMessage) -> Vec<u8> {
    match message {
        PeerMessage::Hello(m) => {
            framed(HELLO, &(m.incarnation, m.protocol, m.members_hash, m.declared_dead, m.known, m.reply))
        }
        PeerMessage::Beat(m) => framed(
            BEAT,
            &(m.incarnation, m.number, m.echo, m.reply, m.can_coordinate, m.take, m.synced, m.held, m.held_hash),
        ),
        PeerMessage::Facts(m) => frame_of_facts(m),
        PeerMessage::Stored(m) => framed(STORED, &(m.upto,)),
        PeerMessage::Members(members) => framed(MEMBERS, members),
        PeerMessage::Ask(m) => framed(ASK, &(m.round, &m.lost, m.term)),
        PeerMessage::Answer(m) => framed(ANSWER, &(m.round, &m.heard, m.term)),
        PeerMessage::Want(m) => framed(WANT, &(m.count, m.priority)),
        PeerMessage::Grant(m) => framed(GRANT, &(m.limit,)),
        PeerMessage::Move(m) => framed(MOVE, &(m.count, m.to)),
        PeerMessage::Announce(m) => announcement(m),
        PeerMessage::Digest(m) => framed(DIGEST, &(m.members_hash, &m.buckets, m.reply)),
        PeerMessage::Summary(m) => framed(SUMMARY, &(Bytes::from(m.buckets.clone()), m.from, m.upto, &m.entries)),
        PeerMessage::Lack(m) => framed(LACK, &(&m.tasks,)),
        PeerMessage::Strays(m) => framed(STRAYS, &(&m.entries,)),
        PeerMessage::Strayed(m) => framed(STRAYED, &(m.upto, &m.lack)),
        PeerMessage::PurgedNumbers(rows) => framed(PURGED_NUMBERS, rows),
        PeerMessage::Tombstones(m) => {
            let tasks: Vec<_> =
                m.tasks.iter().map(|(task, tombstone)| (*task, tombstone.hash, &tombstone.numbers)).collect();
            framed(TOMBSTONES, &tasks)
        }
        PeerMessage::Resend(ResendRequest) => Vec::from([RESEND]),
        PeerMessage::Query(m) => {
            let (kind, task, prefix, limit) = match &m.about {
                QuerySubject::Task(task) => (0u8, Some(*task), None, 0),
                QuerySubject::Prefix(prefix) => (1, None, Some(prefix.clone()), 0),
                QuerySubject::List(limit, which) => (2, None, None, u32::from(*which) << 16 | u32::from(*limit)),
                QuerySubject::OpenOf(task_type) => (3, None, Some(task_type.clone()), 0),
                QuerySubject::Batch(batch, which) => (4, Some(TaskId(batch.0)), None, u32::from(*which)),
                QuerySubject::Batches(limit) => (5, None, None, *limit),
            };
            framed(QUERY, &(m.id, kind, task, prefix, limit))
        }
        PeerMessage::Reply(m) => framed(REPLY, &(m.id, pack(&m.facts), m.more)),
        PeerMessage::BatchReply(m) => framed(BATCH_REPLY, &(m.id, &m.batches, &m.status_bytes, &m.tasks, m.more)),
        PeerMessage::Live(m) => framed(LIVE, &(m.task, m.epoch, m.started_wall_ms, m.percent, &m.text)),
        PeerMessage::Record(record) => framed(RECORD, record),
        PeerMessage::Await(m) => framed(AWAIT, &(&m.tasks,)),
        PeerMessage::Awaited(m) => framed(AWAITED, &(&m.ended, &m.lacking)),
        PeerMessage::Gone(m) => framed(GONE, &(&m.devices, m.proven)),
        PeerMessage::Look => Vec::from([LOOK]),
    }
}

/// Decodes a message.
///
/// # Errors
/// Any [`WireError`]; the bytes came from a peer and are to be counted and dropped.
pub fn decode(bytes: &[u8]) -> Result<PeerMessage, WireError> {
    let (kind, body) = bytes.split_first().ok_or(WireError::Malformed)?;
    let bounded = |length: usize, max: usize| if length > max { Err(WireError::TooLarge) } else { Ok(()) };
    Ok(match *kind {
        HELLO => {
            let (incarnation, protocol, members_hash, declared_dead, known, reply) = from_cbor(body)?;
            PeerMessage::Hello(SessionHello { incarnation, protocol, members_hash, declared_dead, known, reply })
        }
        BEAT => {
            let (incarnation, number, echo, reply, can_coordinate, take, synced, held, held_hash) = from_cbor(body)?;
            PeerMessage::Beat(Heartbeat {
                incarnation,
                number,
                echo,
                reply,
                can_coordinate,
                take,
                synced,
                held,
                held_hash,
            })
        }
        FACTS => {
            if let Some(facts) = read_facts(body) {
                return facts.map(PeerMessage::Facts);
            }
            let (frame, first, facts): (_, _, WireFacts) = from_cbor(body)?;
            PeerMessage::Facts(FactsFrame { frame, first, facts: unpack(facts)? })
        }
        STORED => {
            let (upto,) = from_cbor(body)?;
            PeerMessage::Stored(StoredAck { upto })
        }
        MEMBERS => {
            let members: Vec<ClusterMember> = from_cbor(body)?;
            bounded(members.len(), MEMBERS_MAX)?;
            PeerMessage::Members(members)
        }
        ASK => {
            let (round, lost, term): (_, Vec<_>, _) = from_cbor(body)?;
            bounded(lost.len(), LIST_MAX)?;
            PeerMessage::Ask(SyncRequest { round, lost, term })
        }
        ANSWER => {
            let (round, heard, term): (_, Vec<_>, _) = from_cbor(body)?;
            bounded(heard.len(), LIST_MAX)?;
            PeerMessage::Answer(SyncReply { round, heard, term })
        }
        WANT => {
            let (count, priority) = from_cbor(body)?;
            PeerMessage::Want(CreditRequest { count, priority })
        }
        GRANT => {
            let (limit,) = from_cbor(body)?;
            PeerMessage::Grant(CreditGrant { limit })
        }
        MOVE => {
            let (count, to) = from_cbor(body)?;
            PeerMessage::Move(MoveOffer { count, to })
        }
        ANNOUNCE => {
            let (entries, reply) = read_announcement(body).map_or_else(|| from_cbor(body), Ok)?;
            bounded(entries.len(), SUMMARY_MAX)?;
            PeerMessage::Announce(RecordAnnouncement { entries, reply })
        }
        DIGEST => {
            let (members_hash, buckets, reply): (_, Vec<_>, _) = from_cbor(body)?;
            bounded(buckets.len(), LIST_MAX)?;
            PeerMessage::Digest(BucketDigest { members_hash, buckets, reply })
        }
        SUMMARY => {
            let (buckets, from, upto, entries): (Bytes, _, _, Vec<_>) = from_cbor(body)?;
            bounded(buckets.len(), 256)?;
            bounded(entries.len(), SUMMARY_MAX)?;
            PeerMessage::Summary(BucketSummary { buckets: buckets.to_vec(), from, upto, entries })
        }
        LACK => {
            let (tasks,): (Vec<_>,) = from_cbor(body)?;
            bounded(tasks.len(), SUMMARY_MAX)?;
            PeerMessage::Lack(MissingRecords { tasks })
        }
        STRAYS => {
            let (entries,): (Vec<_>,) = from_cbor(body)?;
            bounded(entries.len(), SUMMARY_MAX)?;
            PeerMessage::Strays(StrayRecords { entries })
        }
        STRAYED => {
            let (upto, lack): (_, Vec<_>) = from_cbor(body)?;
            bounded(lack.len(), SUMMARY_MAX)?;
            PeerMessage::Strayed(StraysReply { upto, lack })
        }
        PURGED_NUMBERS => {
            let rows: Vec<(_, Vec<_>)> = from_cbor(body)?;
            bounded(rows.len(), MEMBERS_MAX)?;
            for (_, row) in &rows {
                bounded(row.len(), INTERVALS_MAX)?;
            }
            PeerMessage::PurgedNumbers(rows)
        }
        TOMBSTONES => {
            let tasks: WireTombstones = from_cbor(body)?;
            bounded(tasks.len(), TOMBSTONES_PER_MESSAGE)?;
            for (.., numbers) in &tasks {
                bounded(numbers.len(), SLOTS_MAX)?;
            }
            let tasks = tasks.into_iter().map(|(task, hash, numbers)| (task, Tombstone { hash, ended_s: 0, numbers }));
            PeerMessage::Tombstones(TombstoneList { tasks: tasks.collect() })
        }
        RESEND => PeerMessage::Resend(ResendRequest),
        QUERY => {
            let (id, kind, task, prefix, limit): (u64, u8, Option<TaskId>, Option<String>, u32) = from_cbor(body)?;
            let about = match (kind, task, prefix) {
                (0, Some(task), None) => QuerySubject::Task(task),
                (1, None, Some(prefix)) => {
                    bounded(prefix.len(), crate::id::ID_CHARS)?;
                    QuerySubject::Prefix(prefix)
                }
                (2, None, None) => QuerySubject::List(limit as u16, (limit >> 16) as u16),
                (3, None, Some(task_type)) => {
                    bounded(task_type.len(), TEXT_MAX)?;
                    QuerySubject::OpenOf(task_type)
                }
                (4, Some(TaskId(batch)), None) => {
                    QuerySubject::Batch(BatchId(batch), u16::try_from(limit).map_err(|_| WireError::Malformed)?)
                }
                (5, None, None) => QuerySubject::Batches(limit),
                _ => return Err(WireError::Malformed),
            };
            PeerMessage::Query(RecordQuery { id, about })
        }
        REPLY => {
            let (id, facts, more): (_, WireFacts, _) = from_cbor(body)?;
            PeerMessage::Reply(QueryReply { id, facts: unpack(facts)?, more })
        }
        BATCH_REPLY => {
            let (id, batches, status_bytes, tasks, more): (_, Vec<_>, Bytes, Vec<_>, _) = from_cbor(body)?;
            bounded(batches.len(), BATCHES_MAX)?;
            bounded(status_bytes.len(), BATCH_TASKS_MAX as usize)?;
            bounded(tasks.len(), BATCH_TASKS_MAX as usize)?;
            PeerMessage::BatchReply(BatchReply { id, batches, status_bytes, tasks, more })
        }
        LIVE => {
            let (task, epoch, started_wall_ms, percent, text): (_, _, _, Option<u8>, String) = from_cbor(body)?;
            bounded(text.len(), TEXT_MAX)?;
            PeerMessage::Live(ProgressUpdate {
                task,
                epoch,
                started_wall_ms,
                percent: percent.map(|p| p.min(100)),
                text,
            })
        }
        RECORD => PeerMessage::Record(Box::new(decode_record(body)?)),
        AWAIT => {
            let (tasks,): (Vec<_>,) = from_cbor(body)?;
            bounded(tasks.len(), AWAIT_MAX)?;
            PeerMessage::Await(DependencyQuery { tasks })
        }
        AWAITED => {
            let (ended, lacking): (Vec<(TaskId, Status, Bytes)>, Vec<_>) = from_cbor(body)?;
            bounded(ended.len(), AWAIT_MAX)?;
            bounded(lacking.len(), AWAIT_MAX)?;
            PeerMessage::Awaited(DependencyReply { ended, lacking })
        }
        GONE => {
            let (devices, proven): (Vec<_>, _) = from_cbor(body)?;
            bounded(devices.len(), LIST_MAX)?;
            PeerMessage::Gone(GoneDevices { devices, proven })
        }
        LOOK => PeerMessage::Look,
        kind => return Err(WireError::UnknownMessage(kind)),
    })
}

/// Encodes a device record for gossip.
#[must_use]
pub fn encode_record(record: &DeviceRecord) -> Vec<u8> {
    to_cbor(record)
}

/// Decodes a gossiped device record.
///
/// # Errors
/// [`WireError::TooLarge`] if a text or list is longer than a peer may send, else [`WireError::Malformed`].
pub fn decode_record(bytes: &[u8]) -> Result<DeviceRecord, WireError> {
    let record: DeviceRecord = from_cbor(bytes)?;
    if record.is_bounded() { Ok(record) } else { Err(WireError::TooLarge) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_announcement_is_what_the_general_writer_and_reader_make_of_it() {
        for (count, reply) in [(0, true), (1, false), (24, true), (300, false), (SUMMARY_MAX, true)] {
            let entries: Vec<_> = (0..count).map(|n| (TaskId([n as u8; 16]), u64::MAX >> (n % 64))).collect();
            let general = framed(ANNOUNCE, &(&entries, reply));
            assert_eq!(read_announcement(&general[1..]), Some((entries.clone(), reply)));
            assert_eq!(announcement(&RecordAnnouncement { entries, reply }), general);
            assert_eq!(decode(&general[..general.len() - 1]), Err(WireError::Malformed));
        }
    }
}
