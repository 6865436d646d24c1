//! Chooses the device for a task: filter, score, pick, and an explanation of all three.
//!
//! All functions are pure functions of the task and of gossiped device records. They use integer arithmetic, so that
//! peers with the same records reach the same answer. The module knows nothing about queues, credits, leases or
//! liveness: the caller puts that knowledge into a [`PlacementCandidate`].

mod candidate;
mod contention;
mod explain;
mod fetch;
mod filter;
mod names;
mod occupant;
mod pick;
mod remedy;
mod score;
mod speed;
mod tie_break;
mod unmet;
mod view;

pub use candidate::PlacementCandidate;
pub use contention::{ContentionTerms, ResourceDemand, ResourceSupply, contention};
pub(crate) use explain::explain_fetching;
pub use explain::{ExplanationRow, explain, nearest, nearest_row};
pub(crate) use fetch::FetchEstimates;
pub use fetch::{FetchEstimate, PreferredDevices};
pub use filter::{QUEUE_MAX, Requirements, fits, fits_soon, refusal, unmet};
pub use names::namesakes;
pub use pick::{PickedDevice, pick, rank};
pub(crate) use pick::{ScoreAdjustments, pick_adjusted};
pub use remedy::{FlagChange, PlacementRemedy};
pub use score::{PPM, ScoreTerms, score};
pub(crate) use speed::{DeviceSpeeds, SPEED_ORDINARY};
pub use unmet::{GB_BYTES, RequirementShortfall, UnmetRequirement};
pub use view::view_hash;
