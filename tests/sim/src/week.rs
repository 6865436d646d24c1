//! Measures a household's week with and without rules 27d to 27f: how much work is thrown away, and how long a small
//! task waits.

mod figures;
mod household;
mod phone;
mod terminal;

pub use figures::{LossCause, WeekFigures};

use crate::clock::SECOND;
use household::Household;

/// Lengths in seconds.
const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// The way in which the devices treat long commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommandRules {
    /// They follow rules 27d to 27f.
    Suspend,
    /// They stop their commands for heat and hours, and lend no slots.
    Stop,
}

/// The accidents of a household.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HouseholdMishaps {
    /// There are none.
    None,
    /// Terminals close, and phones lose their Wi-Fi.
    Usual,
}

/// Runs so many days from a Monday on, and up to three more until every task has ended. Adds the results to `figures`.
///
/// # Errors
/// A promise of the protocol was broken.
pub fn measure(
    seed: u64,
    days: u64,
    rules: CommandRules,
    mishaps: HouseholdMishaps,
    figures: &mut WeekFigures,
) -> Result<(), String> {
    let mut household = Household::new(seed, days, rules, mishaps);
    household.run();
    if let Some(failure) = &household.world.failure {
        return Err(format!("week {seed}, {rules:?}: {}: {}", failure.invariant, failure.text));
    }

    figures.add(&household);
    Ok(())
}

/// Prints the table for so many weeks. Returns whether every job has completed under the rules.
///
/// # Errors
/// A promise of the protocol was broken.
pub fn print(weeks: u64) -> Result<bool, String> {
    let mut with = WeekFigures::default();
    let mut without = WeekFigures::default();
    for seed in 0..weeks {
        measure(seed, 7, CommandRules::Suspend, HouseholdMishaps::Usual, &mut with)?;
        measure(seed, 7, CommandRules::Stop, HouseholdMishaps::Usual, &mut without)?;
    }

    let row = |name: &str, cell: &dyn Fn(&WeekFigures) -> String| {
        println!("| {name} | {} | {} |", cell(&with), cell(&without));
    };
    println!("| weeks: {weeks} | with suspension | without |\n|---|---|---|");
    row("jobs completed", &|it| format!("{} of {}", it.completed_jobs, it.jobs));
    row("work done, hours of the NAS", &|it| (it.work / SECOND / HOUR).to_string());
    row("thrown away, %", &|it| format!("{:.1}", it.lost_percent(&LossCause::ALL)));
    for cause in LossCause::ALL {
        row(&format!("… {}", cause.description()), &|it| format!("{:.1}", it.lost_percent(&[cause])));
    }

    row("small tasks", &|it| it.waits.len().to_string());
    row("… that waited for more than 5 s", &|it| {
        it.waits.iter().filter(|wait| **wait > 5 * SECOND).count().to_string()
    });
    for (name, percent) in [("median", 50), ("95th percentile", 95), ("longest", 100)] {
        row(&format!("… {name} wait, s"), &|it| format!("{:.2}", it.wait_seconds(percent)));
    }
    Ok(with.completed_jobs == with.jobs)
}
