//! Encodes facts as `(kind, body)`, where the body is a CBOR array of the fields in order.

use super::cbor::{CborReader, CborWriter};
use super::{WireError, from_cbor};
use crate::bytes::Bytes;
use crate::id::{DeviceId, Epoch, Incarnation};
use crate::record::{
    AttemptOutcome, CancelAsked, ClosedFact, CommittedFact, DepDone, Fact, FactKind, LeaseEnd, LeasedFact,
    RefusalGrounds, ReleaseReason, ReopenedFact, SettledFact, SubmittedFact, TaskVerdict,
};
use crate::task::ErrorClass;
use crate::time::TimeSpan;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Deserialize;

/// A copy of another lease. It has its own kind so that versions without copies store it and pass it on, but do not act
/// on it.
const COPIED: u8 = 9;

#[derive(Deserialize)]
enum WireClose {
    #[serde(rename = "f")]
    Finished(Option<(ErrorClass, String)>, Bytes, u64, u64, TimeSpan),
    #[serde(rename = "r")]
    Released(u8, u64),
}

#[derive(Deserialize)]
enum WireVerdict {
    #[serde(rename = "r")]
    Result(Epoch),
    #[serde(rename = "f")]
    Failed(ErrorClass, String, Option<Epoch>),
    #[serde(rename = "c")]
    Cancelled,
    #[serde(rename = "t")]
    Timeout(Epoch),
}

/// Encodes a fact as kind and body.
#[must_use]
pub fn encode_fact(fact: &Fact) -> (u8, Vec<u8>) {
    let mut body = Vec::with_capacity(192);
    let kind = write_fact(fact, &mut body);
    (kind, body)
}

/// Appends the body of a fact and returns its kind.
pub fn write_fact(fact: &Fact, body: &mut Vec<u8>) -> u8 {
    let mut out = CborWriter(body);
    match fact {
        Fact::Submitted(f) => {
            inc(out.array(7).bytes(&f.by.0), f.by_inc).uint(f.number).uint(f.nonce).uint(f.wall_ms);
            out.bytes(&f.spec).bytes(&f.payload);
            FactKind::Submitted as u8
        }
        Fact::Leased(f) => {
            inc(out.array(if f.copy_of.is_some() { 9 } else { 8 }).uint(f.epoch.0).bytes(&f.to.0), f.to_inc);
            inc(out.bytes(&f.by.0), f.by_inc).uint(f.attempt).uint(f.losses).uint(f.score_ppm);
            match f.copy_of {
                Some(first) => {
                    out.uint(first.0);
                    COPIED
                }
                None => FactKind::Leased as u8,
            }
        }
        Fact::Closed(f) => {
            inc(out.array(4).uint(f.epoch.0).bytes(&f.by.0), f.by_inc);
            match &f.close {
                LeaseEnd::Finished(o) => {
                    out.variant("f").array(5);
                    match &o.error {
                        Some((class, message)) => out.array(2).uint(u8::from(*class)).text(message),
                        None => out.null(),
                    };
                    out.bytes(&o.body).uint(o.started_wall_ms).uint(o.finished_wall_ms).uint(o.run.0);
                }
                LeaseEnd::Released(why) => {
                    let (why, number) = match *why {
                        ReleaseReason::Superseded => (0u8, 0),
                        ReleaseReason::Stale => (1, 0),
                        ReleaseReason::Refused { record_sequence, grounds } => {
                            let why = match grounds {
                                RefusalGrounds::Busy => 2,
                                RefusalGrounds::TaskType => 5,
                                RefusalGrounds::Permissions => 6,
                                RefusalGrounds::Sandbox => 7,
                            };
                            (why, record_sequence)
                        }
                        ReleaseReason::Isolated => (3, 0),
                        ReleaseReason::Drained => (4, 0),
                        ReleaseReason::Died => (8, 0),
                    };
                    out.variant("r").array(2).uint(why).uint(number);
                }
            }
            FactKind::Closed as u8
        }
        Fact::CancelAsked(f) => {
            match f.round {
                0 => out.array(1).bytes(&f.by.0),
                round => out.array(2).bytes(&f.by.0).uint(round),
            };
            FactKind::CancelAsked as u8
        }
        Fact::Reopened(f) => {
            let parts = if f.epoch.0 == 0 { 3 } else { 4 };
            out.array(parts).uint(f.round).bytes(&f.by.0).uint(f.settled_term);
            if f.epoch.0 != 0 {
                out.uint(f.epoch.0);
            }
            FactKind::Reopened as u8
        }
        Fact::DepDone(f) => {
            out.array(4).bytes(&f.dep.0).bytes(&f.by.0).uint(u8::from(f.status)).bytes(&f.values);
            FactKind::DepDone as u8
        }
        Fact::Settled(f) => {
            inc(out.array(5).uint(f.round).uint(f.term).bytes(&f.by.0), f.by_inc);
            match &f.verdict {
                TaskVerdict::Result(epoch) => out.variant("r").uint(epoch.0),
                TaskVerdict::Failed { class, message, epoch } => {
                    out.variant("f").array(3).uint(u8::from(*class)).text(message);
                    match epoch {
                        Some(epoch) => out.uint(epoch.0),
                        None => out.null(),
                    }
                }
                TaskVerdict::Cancelled => out.text("c"),
                TaskVerdict::Timeout(epoch) => out.variant("t").uint(epoch.0),
            };
            FactKind::Settled as u8
        }
        Fact::Committed(f) => {
            out.array(4).uint(f.round).uint(f.term).bytes(&f.by.0).uint(f.disks);
            FactKind::Committed as u8
        }
        Fact::Unknown { kind, body: unknown } => {
            body.extend_from_slice(unknown);
            *kind
        }
    }
}

fn inc<'a, 'b>(out: &'a mut CborWriter<'b>, inc: Incarnation) -> &'a mut CborWriter<'b> {
    out.map(2).text("boots").uint(inc.boots).text("wakes").uint(inc.wakes)
}

fn read_inc(body: &mut CborReader<'_>) -> Option<Incarnation> {
    body.map(2)?;
    body.word("boots")?;
    let boots = body.uint()?;
    body.word("wakes")?;
    Some(Incarnation { boots, wakes: body.uint()? })
}

fn read_id(body: &mut CborReader<'_>) -> Option<DeviceId> {
    body.id().map(DeviceId)
}

/// Fast path for facts of successful tasks, which are nearly all, as this version writes them.
fn read_fact(kind: u8, body: &[u8]) -> Option<Fact> {
    let body = &mut CborReader(body);
    Some(match FactKind::of(kind)? {
        FactKind::Submitted => {
            body.array(7)?;
            Fact::Submitted(SubmittedFact {
                by: read_id(body)?,
                by_inc: read_inc(body)?,
                number: body.uint()?,
                nonce: body.uint()?,
                wall_ms: body.uint()?,
                spec: body.bytes()?.into(),
                payload: body.bytes()?.into(),
            })
        }
        FactKind::Leased => {
            body.array(8)?;
            Fact::Leased(LeasedFact {
                epoch: Epoch(body.uint()?),
                to: read_id(body)?,
                to_inc: read_inc(body)?,
                by: read_id(body)?,
                by_inc: read_inc(body)?,
                attempt: body.uint()?,
                losses: body.uint()?,
                score_ppm: body.uint()?,
                copy_of: None,
            })
        }
        FactKind::Closed => {
            body.array(4)?;
            let epoch = Epoch(body.uint()?);
            let by = read_id(body)?;
            let by_inc = read_inc(body)?;

            body.variant("f")?;
            body.array(5)?;
            body.null()?;
            let outcome = AttemptOutcome {
                error: None,
                body: body.bytes()?.into(),
                started_wall_ms: body.uint()?,
                finished_wall_ms: body.uint()?,
                run: TimeSpan(body.uint()?),
            };
            Fact::Closed(ClosedFact { epoch, by, by_inc, close: LeaseEnd::Finished(outcome) })
        }
        FactKind::Settled => {
            body.array(5)?;
            let round = body.uint()?;
            let term = body.uint()?;
            let by = read_id(body)?;
            let by_inc = read_inc(body)?;
            body.variant("r")?;
            Fact::Settled(SettledFact { round, term, by, by_inc, verdict: TaskVerdict::Result(Epoch(body.uint()?)) })
        }
        FactKind::Committed => {
            body.array(4)?;
            let round = body.uint()?;
            let term = body.uint()?;
            let by = read_id(body)?;
            let disks = body.uint()?;
            Fact::Committed(CommittedFact { round, term, by, disks })
        }
        FactKind::CancelAsked | FactKind::Reopened | FactKind::DepDone => return None,
    })
}

/// Decodes a fact.
///
/// # Errors
/// [`WireError::Malformed`] if a known kind has a body of another shape.
pub fn decode_fact(kind: u8, body: &[u8]) -> Result<Fact, WireError> {
    match read_fact(kind, body) {
        Some(fact) => Ok(fact),
        None => parse_fact(kind, body),
    }
}

/// Decodes any fact in any form of CBOR.
fn parse_fact(kind: u8, body: &[u8]) -> Result<Fact, WireError> {
    if kind == COPIED {
        let (epoch, to, to_inc, by, by_inc, attempt, losses, score_ppm, first) = from_cbor(body)?;
        let copy_of = Some(first);
        return Ok(Fact::Leased(LeasedFact { epoch, to, to_inc, by, by_inc, attempt, losses, score_ppm, copy_of }));
    }

    let Some(known) = FactKind::of(kind) else { return Ok(Fact::Unknown { kind, body: body.into() }) };
    Ok(match known {
        FactKind::Submitted => {
            let (by, by_inc, number, nonce, wall_ms, spec, payload) = from_cbor(body)?;
            Fact::Submitted(SubmittedFact { by, by_inc, number, nonce, wall_ms, spec, payload })
        }
        FactKind::Leased => {
            let (epoch, to, to_inc, by, by_inc, attempt, losses, score_ppm) = from_cbor(body)?;
            Fact::Leased(LeasedFact { epoch, to, to_inc, by, by_inc, attempt, losses, score_ppm, copy_of: None })
        }
        FactKind::Closed => {
            let (epoch, by, by_inc, close) = from_cbor(body)?;
            let close = match close {
                WireClose::Finished(error, body, started_wall_ms, finished_wall_ms, run) => {
                    LeaseEnd::Finished(AttemptOutcome { error, body, started_wall_ms, finished_wall_ms, run })
                }
                WireClose::Released(why, number) => LeaseEnd::Released(match why {
                    0 => ReleaseReason::Superseded,
                    1 => ReleaseReason::Stale,
                    2 => ReleaseReason::Refused { record_sequence: number, grounds: RefusalGrounds::Busy },
                    3 => ReleaseReason::Isolated,
                    5 => ReleaseReason::Refused { record_sequence: number, grounds: RefusalGrounds::TaskType },
                    6 => ReleaseReason::Refused { record_sequence: number, grounds: RefusalGrounds::Permissions },
                    7 => ReleaseReason::Refused { record_sequence: number, grounds: RefusalGrounds::Sandbox },
                    8 => ReleaseReason::Died,
                    _ => ReleaseReason::Drained,
                }),
            };
            Fact::Closed(ClosedFact { epoch, by, by_inc, close })
        }
        FactKind::CancelAsked => {
            // For the first round, the round is not written, as in versions without rounds.
            let (by, round) = match from_cbor(body) {
                Ok(both) => both,
                Err(_) => from_cbor(body).map(|(by,)| (by, 0))?,
            };
            Fact::CancelAsked(CancelAsked { by, round })
        }
        FactKind::Reopened => {
            // Without a lease, the epoch is not written.
            let (round, by, settled_term, epoch) = match from_cbor(body) {
                Ok(all) => all,
                Err(_) => from_cbor(body).map(|(round, by, term)| (round, by, term, Epoch(0)))?,
            };
            Fact::Reopened(ReopenedFact { round, by, settled_term, epoch })
        }
        FactKind::DepDone => {
            let (dep, by, status, values) = from_cbor(body)?;
            Fact::DepDone(DepDone { dep, by, status, values })
        }
        FactKind::Settled => {
            let (round, term, by, by_inc, verdict) = from_cbor(body)?;
            let verdict = match verdict {
                WireVerdict::Result(epoch) => TaskVerdict::Result(epoch),
                WireVerdict::Failed(class, message, epoch) => TaskVerdict::Failed { class, message, epoch },
                WireVerdict::Cancelled => TaskVerdict::Cancelled,
                WireVerdict::Timeout(epoch) => TaskVerdict::Timeout(epoch),
            };
            Fact::Settled(SettledFact { round, term, by, by_inc, verdict })
        }
        FactKind::Committed => {
            let (round, term, by, disks) = from_cbor(body)?;
            Fact::Committed(CommittedFact { round, term, by, disks })
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_readers_read_the_same() {
        let (by, inc) = (DeviceId([7; 16]), Incarnation { boots: 300, wakes: 2 });
        let epoch = Epoch::new(5, 2, 0xabc);
        let outcome = AttemptOutcome {
            error: None,
            body: alloc::vec![b'x'; 300].into(),
            started_wall_ms: 1,
            finished_wall_ms: u64::MAX,
            run: TimeSpan(70_000),
        };
        let failed = AttemptOutcome { error: Some((ErrorClass::Task, "no".into())), ..outcome.clone() };
        let closed = |outcome| Fact::Closed(ClosedFact { epoch, by, by_inc: inc, close: LeaseEnd::Finished(outcome) });
        let facts = [
            Fact::Submitted(SubmittedFact {
                by,
                by_inc: inc,
                number: 1 << 40,
                nonce: 24,
                wall_ms: 255,
                spec: alloc::vec![1; 30].into(),
                payload: Bytes::default(),
            }),
            Fact::Leased(LeasedFact {
                epoch,
                to: by,
                to_inc: inc,
                by,
                by_inc: inc,
                attempt: 1,
                losses: 0,
                score_ppm: 654_321,
                copy_of: None,
            }),
            Fact::Leased(LeasedFact {
                epoch: Epoch::new(5, 3, 0xabc),
                to: by,
                to_inc: inc,
                by,
                by_inc: inc,
                attempt: 1,
                losses: 0,
                score_ppm: 654_321,
                copy_of: Some(epoch),
            }),
            closed(outcome),
            closed(failed),
            Fact::Settled(SettledFact { round: 0, term: 9, by, by_inc: inc, verdict: TaskVerdict::Result(epoch) }),
            Fact::Settled(SettledFact { round: 0, term: 9, by, by_inc: inc, verdict: TaskVerdict::Cancelled }),
            Fact::Committed(CommittedFact { round: 0, term: 9, by, disks: 2 }),
        ];
        let mut by_hand = 0;
        for fact in facts {
            let (kind, body) = encode_fact(&fact);
            assert_eq!(parse_fact(kind, &body).as_ref(), Ok(&fact));
            let read = read_fact(kind, &body);
            by_hand += usize::from(read.is_some());
            assert!(read.is_none_or(|read| read == fact));
            for cut in 0..body.len() {
                assert_eq!(read_fact(kind, &body[..cut]), None);
                assert_eq!(decode_fact(kind, &body[..cut]), Err(WireError::Malformed));
            }
        }
        assert_eq!(by_hand, 5);
    }
}
