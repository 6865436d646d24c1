//! The pure core of rc-node: a deterministic state machine that decides which devices store, coordinate and run each
//! task.
//!
//! It reads no clock, no disk and no network, and has no randomness but a seed: everything comes in as a
//! [`SchedulerInput`] with its time, and goes out as an [`Effect`]. `PROTOCOL.md` beside this crate states the rules;
//! the code names them by number.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod blob;
mod bytes;
#[doc(hidden)]
pub mod catalog;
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
#[doc(hidden)]
pub mod reservation;
#[doc(hidden)]
pub mod retention;
mod rng;
pub mod schedule;
#[doc(hidden)]
pub mod service;
mod session;
mod shell;
mod store;
mod task;
mod time;
mod timers;
mod view;
#[doc(hidden)]
pub mod volume;
mod why;
pub mod wire;

pub use crate::core::{DropCounters, Scheduler};
pub use blob::{BLOBS_PER_TASK_MAX, BlobHash, BlobRef, ParseHashError};
pub use bytes::Bytes;
pub use config::SchedulerConfig;
#[doc(hidden)]
pub use coordinator::DROPPED_FROM_JOB;
pub use deprecated::*;
#[doc(hidden)]
pub use device::LISTED_BLOBS_MAX;
pub use device::{Blocked, Capacity, DeviceRecord, OVERLOAD_LOOKS, OVERLOAD_PPM, STOPPING, TEXT_BYTES_MAX, WhyNot};
pub use effect::{
    BatchFound, CONFLICTING_FACTS, CommandRefusal, CommandReply, DiskEntry, Effect, FoundTask, PollOutput,
    SchedulerEvent, StartAttempt, StopReason, Tombstone,
};
pub use handler::{FOUND_MAX, RestoreError, SchedulerRestore};
pub use id::{BatchId, DeviceId, Epoch, ID_CHARS, Incarnation, ParseIdError, TaskId, Term};
pub use input::{AttemptEvent, CommandId, DurableState, NewTask, SchedulerInput, UserCommand};
pub use invariant::InvariantViolation;
pub use member::{ClusterMember, MemberRights, MemberSet};
pub use message::*;
pub use placement::{
    ContentionTerms, ExplanationRow, FetchEstimate, FlagChange, GB_BYTES, PPM, PickedDevice, PlacementCandidate,
    PlacementRemedy, QUEUE_MAX, RequirementShortfall, Requirements, ResourceDemand, ResourceSupply, ScoreTerms,
    UnmetRequirement, contention, explain, fits, namesakes, nearest, nearest_row, pick, rank, refusal, score, unmet,
    view_hash,
};
pub use queue::WaitingTasks;
pub use record::{
    AttemptOutcome, CancelAsked, ClosedFact, CommittedFact, DepDone, DeviceFault, Fact, FactKey, FactRecord, LeaseEnd,
    LeasedFact, MergeOutcome, RefusalGrounds, ReleaseReason, ReopenedFact, ResolvedState, SettledFact, SubmittedFact,
    TaskVerdict,
};
pub use shell::shell_word;
pub use store::LiveState;
pub use task::{
    AFTER_MAX, BATCH_TASKS_MAX, Backoff, BatchPlace, CRASH_LIMIT_MAX, DependencyGroup, ErrorClass, PAYLOAD_BYTES_MAX,
    Priority, ReadNeeds, Reason, RetryPolicy, Role, SPEC_BYTES_MAX, SpecError, Status, TaskNeeds, TaskSpec, USES_MAX,
    dependency_groups,
};
#[doc(hidden)]
pub use task::{BlobSizes, DataReader, JobPlace, LARGE_DATA_BYTES};
pub use time::{ClockTimes, MonoTime, TimeSpan};
pub use view::{EndedAsk, Liveness, PeerSnapshot, SchedulerView};
pub use why::{DeviceWait, PlacementExplanation, why_it_waits};
