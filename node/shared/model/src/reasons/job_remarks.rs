//! The remarks at the end of a job: which commands ran again or were suspended, and which device seems to differ from the others.

use super::{PastSuspension, Repetition};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The facts about the commands that have ended.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct JobRemarks {
    /// The attempts that do not count.
    pub repeated: Vec<Repetition>,
    /// The suspensions of the commands.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspensions: Vec<PastSuspension>,
    /// For each device, the number of its successful commands, and of those among them that printed errors.
    pub successes: BTreeMap<String, [u32; 2]>,
}

impl JobRemarks {
    /// `success` is the device of a command that has succeeded, and whether it has printed errors.
    pub fn add(&mut self, repeated: &[Repetition], success: Option<(&String, bool)>) {
        repeated.iter().for_each(|it| it.clone().add_to(&mut self.repeated));
        if let Some((device, has_errors)) = success {
            let [all, with_errors] = self.successes.entry(device.clone()).or_default();
            *all += 1;
            *with_errors += u32::from(has_errors);
        }
    }

    /// Adds the suspensions of some commands.
    pub fn add_suspensions(&mut self, suspensions: &[PastSuspension]) {
        suspensions.iter().for_each(|it| it.clone().add_to(&mut self.suspensions));
    }

    /// The remarks in plain words.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let odd = match Vec::from_iter(self.successes.iter().filter(|(_, [_, with_errors])| *with_errors > 0))[..] {
            // One command among several has more likely met a bad file.
            [(device, [all, with_errors])] if self.successes.len() > 1 && *with_errors >= 2.min(*all) => Some(format!(
                "only {device} printed errors, in {with_errors} of its {all} commands; check those results, and use --with \
                 if its programs differ"
            )),
            _ => None,
        };
        let suspended = self.suspensions.iter().map(|it| format!("a command {}", it.words()));
        self.repeated_by_message().iter().map(Repetition::words).chain(suspended).chain(odd).collect()
    }

    /// One entry for all devices on which attempts have ended alike.
    fn repeated_by_message(&self) -> Vec<Repetition> {
        let mut merged: Vec<Repetition> = Vec::new();
        for attempts in &self.repeated {
            match merged.iter_mut().find(|known| known.message == attempts.message && !known.device.is_empty()) {
                Some(known) if !attempts.device.is_empty() && known.cause == attempts.cause => {
                    known.count = known.count.saturating_add(attempts.count);
                    known.device = format!("{}, {}", known.device, attempts.device);
                }
                _ => merged.push(attempts.clone()),
            }
        }
        merged
    }
}
