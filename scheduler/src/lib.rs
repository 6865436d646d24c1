//! Decides which devices of an rc-node cluster store, coordinate and run each task.
//!
//! The [`Scheduler`] is a deterministic state machine without I/O, so the same code runs in a node and in a simulator.
//! The caller passes each event as a [`SchedulerInput`] with the current time, and carries out each [`Effect`].
//!
//! This example submits a task to a cluster of one device, and pretends to be its disk:
//!
//! ```
//! use rc_scheduler::{
//!     ClockTimes, CommandReply, DeviceId, DurableState, Effect, MonoTime, NewTask, PollOutput, Scheduler,
//!     SchedulerConfig, SchedulerInput, TaskSpec, UserCommand,
//! };
//! use std::collections::VecDeque;
//!
//! let now = ClockTimes { mono: MonoTime(0), wall_ms: 1_700_000_000_000 };
//! let device = DeviceId([1; 16]);
//! let seed = [7; 32];
//! let mut disk = DurableState::default();
//! disk.incarnation.boots = 1;
//! let mut scheduler = Scheduler::restore(device, SchedulerConfig::default(), seed, disk, now)?;
//!
//! let spec = TaskSpec { task_type: "echo".to_owned(), ..TaskSpec::default() };
//! let command = UserCommand::Submit { tasks: vec![NewTask::new(spec, b"{}".to_vec().into())], disks: None };
//! let mut inputs = VecDeque::from([SchedulerInput::Command { id: 1, command }]);
//!
//! let mut replies = Vec::new();
//! loop {
//!     // Take all effects before passing the next input.
//!     while let PollOutput::Effect(effect) = scheduler.poll() {
//!         match effect {
//!             Effect::Persist { upto, .. } => inputs.push_back(SchedulerInput::Persisted { upto }),
//!             Effect::Reply { reply, .. } => replies.push(reply),
//!             _ => {} // A node also sends messages and starts tasks.
//!         }
//!     }
//!     let Some(input) = inputs.pop_front() else { break };
//!     scheduler.handle(now, input);
//! }
//! assert!(matches!(replies[..], [CommandReply::Accepted { .. }]));
//! # Ok::<(), rc_scheduler::RestoreError>(())
//! ```
//!
//! `PROTOCOL.md` beside this crate states the rules, and comments in the code cite them by number.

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
#[doc(hidden)]
pub mod suspension;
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
pub use coordinator::{DROPPED_FROM_JOB, DelayCause, FAILING_IN_JOB, WorkDelay};
pub use device::LISTED_BLOBS_MAX;
pub use device::{
    Blocked, CPU_WATCH_NOTE, Capacity, DEFAULT_SLOTS_NOTE, DeviceRecord, OVERLOAD_LOOKS, OVERLOAD_PPM, STOPPING,
    TEXT_BYTES_MAX, WhyNot,
};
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
pub use placement::fits_soon;
pub use placement::{
    ContentionTerms, ExplanationRow, FetchEstimate, FlagChange, GB_BYTES, PPM, PickedDevice, PlacementCandidate,
    PlacementRemedy, PreferredDevices, QUEUE_MAX, RequirementShortfall, Requirements, ResourceDemand, ResourceSupply,
    ScoreTerms, UnmetRequirement, contention, explain, fits, namesakes, nearest, nearest_row, pick, rank, refusal,
    score, unmet, view_hash,
};
pub use queue::WaitingTasks;
pub use record::RerunMark;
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
pub use task::{
    BlobSizes, DataReader, JobPlace, LARGE_DATA_BYTES, OutsideGrant, RerunCause, RerunRefusal, RunSandboxes,
    TaskTraits, may_rerun,
};
pub use time::{ClockTimes, MonoTime, TimeSpan};
pub use view::{EndedAsk, Liveness, PeerSnapshot, SchedulerView};
pub use why::{DeviceWait, PlacementExplanation, why_it_waits};
