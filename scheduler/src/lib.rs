//! The pure core of rc-node: a deterministic state machine that decides which devices store, coordinate and run each
//! task.
//!
//! It reads no clock, no disk and no network, and has no randomness but a seed: everything comes in as an [`Input`]
//! with its time, and goes out as an [`Effect`]. `PROTOCOL.md` beside this crate states the rules; the code names them
//! by number.
#![no_std]

extern crate alloc;

mod blob;
mod bytes;
mod config;
mod coordinator;
mod core;
mod deprecated;
mod device;
mod disk;
mod effect;
mod handler;
mod holder;
mod id;
mod input;
mod invariant;
mod member;
mod message;
mod placement;
mod queue;
mod record;
mod replication;
mod rng;
pub mod schedule;
mod session;
mod shell;
mod store;
mod task;
mod time;
mod timers;
mod view;
mod why;
pub mod wire;

pub use crate::core::{Counters, Scheduler};
pub use blob::{BLOBS_PER_TASK_MAX, BlobHash, BlobRef, ParseHashError};
pub use bytes::Bytes;
pub use config::Config;
#[expect(deprecated, reason = "the names of the first release")]
pub use deprecated::{Buried, Kept, Stable, Tomb};
pub use device::{Blocked, Capacity, DeviceRecord, OVERLOAD_LOOKS, OVERLOAD_PPM, STOPPING, TEXT_BYTES_MAX, WhyNot};
pub use effect::{
    BatchFound, CONFLICTING_FACTS, Effect, Entry, Event, Found, Output, Refusal, Reply, Start, StopReason, Tombstone,
};
pub use handler::{FOUND_MAX, Restore, RestoreError};
pub use id::{BatchId, DeviceId, Epoch, ID_CHARS, Incarnation, ParseIdError, TaskId, Term};
pub use input::{AttemptEvent, Command, CommandId, Durable, Input, NewTask};
pub use invariant::Violation;
pub use member::{Member, Members, Rights};
pub use message::*;
pub use placement::{
    Candidate, Contention, Demand, GB_BYTES, PPM, Pick, QUEUE_MAX, Remedy, Requirements, Row, Shortfall, Supply, Terms,
    Unmet, contention, explain, fits, namesakes, nearest, nearest_row, pick, rank, refusal, score, unmet, view_hash,
};
pub use queue::Waiting;
pub use record::{
    CancelAsked, Close, Closed, Committed, DepDone, DeviceFault, Fact, FactKey, Grounds, Leased, Merged, Outcome,
    Record, Released, Reopened, Settled, State, Submitted, Verdict,
};
pub use shell::shell_word;
pub use store::LiveState;
pub use task::{
    AFTER_MAX, BATCH_TASKS_MAX, Backoff, BatchPlace, CRASH_LIMIT_MAX, DependencyGroup, ErrorClass, Needs,
    PAYLOAD_BYTES_MAX, Priority, ReadNeeds, Reason, RetryPolicy, Role, SPEC_BYTES_MAX, SpecError, Status, TaskSpec,
    USES_MAX, dependency_groups,
};
pub use time::{Mono, Now, Span};
pub use view::{EndedAsk, Liveness, PeerView, View};
pub use why::{DeviceWait, Explained, why_it_waits};
