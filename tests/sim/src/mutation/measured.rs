//! Results of the mutation hunts, one line per mutation in `measured.txt`.

use super::{HuntTarget, SourceMutation};
use std::fmt::Write;

/// The run that caught a mutation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CatchingRun {
    /// The first seed that noticed it; the number of runs needed is one more.
    pub seed: u64,
    /// The invariant that it broke.
    pub broke: String,
}

const FILE: &str = include_str!("measured.txt");

impl CatchingRun {
    /// The kept result for a mutation, if it was measured at its present place.
    #[must_use]
    pub fn of(mutation: &SourceMutation) -> Option<Self> {
        FILE.lines().find_map(|line| {
            let mut parts = line.split(" | ");
            let same = parts.next()? == mutation.name && parts.next()? == mutation.place.to_string();
            let seed = parts.next()?.parse().ok()?;
            same.then_some(Self { seed, broke: parts.next()?.to_owned() })
        })
    }

    /// The line of `measured.txt`.
    #[must_use]
    pub fn line(&self, mutation: &SourceMutation) -> String {
        format!("{} | {} | {} | {}", mutation.name, mutation.place, self.seed, self.broke)
    }
}

/// The results as a Markdown table.
#[must_use]
pub fn table(found: &[(SourceMutation, Option<CatchingRun>)]) -> String {
    let mut out = "| broken on purpose | rule | caught by | where | seeds |\n|---|---|---|---|---|\n".to_owned();
    for (mutation, measured) in found {
        let place = match mutation.place {
            HuntTarget::Class(class) => format!("class {class}"),
            HuntTarget::Scene(name) | HuntTarget::Volume(name) => format!("scene {name}"),
        };
        let (broke, seeds) = measured.as_ref().map_or_else(
            || ("**nothing**".to_owned(), "–".to_owned()),
            |m| (m.broke.replace('_', " "), (m.seed + 1).to_string()),
        );
        writeln!(out, "| {} | {} | {broke} | {place} | {seeds} |", mutation.name, mutation.rules)
            .expect("writing to a string cannot fail");
    }
    out
}
