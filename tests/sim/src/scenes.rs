//! Defines scenes: runs built around one situation that the classes draw too rarely. The details are drawn from a seed.

mod absences;
mod away;
mod commands;
mod crashes;
mod data;
mod faults;
mod flows;
mod gaps;
mod jobs;
mod large;
mod list;
mod loans;
mod long;
mod losses;
mod order;
mod owners;
mod rests;
mod room;
mod rough;
mod schedules;
mod services;
mod slow;
mod speed;
mod staging;
mod stragglers;
mod year;

pub(crate) use away::LAPTOP;
pub(crate) use commands::CommandScene;
pub use list::ALL;
pub(crate) use services::{FOR_EVER, SOFTWARE, VOLUME, replica};
pub(crate) use year::{DUE, EVENING, NAS};

use crate::scenario::Scenario;
use long::lengthen;
use staging::{brief, crowd, jump_ahead, put, stage, stage_with};

/// A named situation and the function that draws its runs.
pub struct Scene {
    /// Its name.
    pub name: &'static str,
    /// A description for `--help`.
    pub about: &'static str,
    draw: fn(u64) -> Scenario,
}

/// The run that a scene draws from a seed.
#[must_use]
pub fn draw(name: &str, seed: u64) -> Option<Scenario> {
    ALL.iter().find(|scene| scene.name == name).map(|scene| (scene.draw)(seed))
}
