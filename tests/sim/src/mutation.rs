//! Mutation tests of the protocol: each mutation breaks one rule on purpose, and some simulated run must notice it.
//!
//! A mutation is a change of the scheduler's source text. The sources themselves stay unchanged: [`weave`] makes a copy
//! that contains all mutations, each behind a switch, and builds it once; [`hunt`], running in that copy, turns them on
//! one after the other and looks for the first run that notices. The results are kept in `measured.txt`.
//!
//! Some changes are missing here, because no run notices them. Other rules do the same work for these:
//!
//! - Attempts go on in a new incarnation: a higher lease stops them (rule 26).
//! - Counts of leases are not compared, or heartbeats are dropped now and then: acknowledgements and the other side's
//!   heartbeats make up for it (rule 15).
//! - Of a task without side effects, the highest lease's result counts: the end is decided once anyway (rule 24).
//! - A device that may not store tasks of others coordinates them: it has none. A revoked device stays a peer: its links
//!   close (rule 13b).
//! - Full devices do not learn that a more urgent task waits: they are asked again within a second (rule 28d).
//! - A replica that takes over does not wait for a heartbeat: it considers the devices that it is about to send the
//!   task to (rule 22).
//!
//! Five others need coincidences too rare for a test: a device acts in place of one of which it was only told that it is
//! gone (rule 19a), a continued attempt is ordered by its later lease (rule 24), incarnations that show only in the
//! answer to a question are ignored (rule 20), a coordinator is chosen before the record is being sent to others, and
//! facts that come through others are not waited for (both rule 22).
//!
//! Where a later rule would repair most of the harm, a mutation switches that rule off, too.

mod acting;
mod away;
mod crashes;
mod data;
mod facts;
mod flows;
mod hearing;
pub mod hunt;
mod jobs;
pub mod measured;
mod model;
mod neighbours;
mod order;
mod owners;
mod rights;
mod schedules;
mod services;
mod speed;
mod stragglers;
mod suspension;
mod switch;
mod volumes;
pub mod weave;

pub use measured::CatchingRun;

use crate::class::FaultClass;
use std::fmt;

/// A change of the scheduler that breaks a rule.
#[derive(Clone, Copy, Debug)]
pub struct SourceMutation {
    /// The wrong behaviour, in words.
    pub name: &'static str,
    /// The rules of PROTOCOL.md that it breaks, by number.
    pub rules: &'static str,
    /// The runs that must notice it.
    pub place: HuntTarget,
    /// The changes.
    pub edits: &'static [SourceEdit],
}

/// One change of one file.
#[derive(Clone, Copy, Debug)]
pub struct SourceEdit {
    /// The file, below `scheduler/src`.
    pub file: &'static str,
    /// Text that occurs exactly once in the file.
    pub find: &'static str,
    /// The text that replaces it. [`weave::SWITCH`] is true while the mutation is on; while it is off, the replacement
    /// means the same as the original.
    pub with: &'static str,
}

/// The runs in which a mutation is hunted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HuntTarget {
    /// Seeds of a class.
    Class(FaultClass),
    /// Seeds of a scene.
    Scene(&'static str),
    /// Seeds of a scene with a volume.
    Volume(&'static str),
}

impl fmt::Display for HuntTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Class(class) => f.pad(class.word()),
            Self::Scene(name) | Self::Volume(name) => f.pad(name),
        }
    }
}

/// All mutations, those of the model first. The position in this list is the mutation's number.
#[must_use]
pub fn all() -> Vec<SourceMutation> {
    [
        model::ALL,
        hearing::ALL,
        facts::ALL,
        acting::ALL,
        owners::ALL,
        flows::ALL,
        crashes::ALL,
        order::ALL,
        stragglers::ALL,
        rights::ALL,
        schedules::ALL,
        neighbours::ALL,
        data::ALL,
        speed::ALL,
        jobs::ALL,
        services::ALL,
        away::ALL,
        volumes::ALL,
        suspension::ALL,
    ]
    .concat()
}

/// Builds a table of mutations: name, rules, place and changes.
macro_rules! mutations {
    ($($name:literal breaks $rules:literal in $place:expr => { $($file:literal: $find:literal => $with:literal;)+ })+) => {
        pub(super) const ALL: &[crate::mutation::SourceMutation] = &[$(
            crate::mutation::SourceMutation {
                name: $name,
                rules: $rules,
                place: $place,
                edits: &[$(crate::mutation::SourceEdit { file: $file, find: $find, with: $with },)+],
            },
        )+];
    };
}
use mutations;
