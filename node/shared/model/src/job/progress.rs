//! Estimates the time that a job still needs, or says that it cannot.
//!
//! The pace so far misleads while commands are long. Ten commands of 12 s start at once, and the first ends after 6 s: one
//! in 6 s would leave 54 s for nine, although those are half done. So [`JobSample::seconds_left`] looks at the commands:
//!
//! 1. The commands that have ended show how much work one is, which is its run time by the speed of its device.
//! 2. That gives each running command an expected length on its own device, and so a rest.
//! 3. Each running command stands for a slot, which then takes waiting commands at the pace of its device.
//!
//! Suspended time is no work, and a suspended command is no slot.

use rc_scheduler::DeviceId;

/// A command that is already longer than expected is taken to need this share of its run time more.
const OVERDUE_REST: f64 = 0.25;
/// Beyond this multiple of its expected length, the other commands say nothing about a command.
const OVERDUE_MAX: f64 = 1.5;
/// A job whose slots were in use for less than this share of the time has waited for something else, such as its files.
const BUSY_SHARE_MIN: f64 = 0.7;

/// The seconds that the work that is `left` takes, at the pace at which the work that is `done` took `elapsed_seconds`.
/// Both amounts have the same unit: tasks, files, or shares of one task. `None` while nothing is done.
#[must_use]
pub fn seconds_left(done: f64, left: f64, elapsed_seconds: f64) -> Option<f64> {
    (done > 0.0).then(|| elapsed_seconds * left / done)
}

/// The run of one command, to its end or until now.
#[derive(Clone, Copy, Debug)]
pub struct SampledRun {
    /// Its device.
    pub device: DeviceId,
    /// The speed of that device, in any unit.
    pub speed: f64,
    /// The seconds since its start.
    pub age_seconds: f64,
    /// The seconds for which it has had its slot.
    pub held_seconds: f64,
    /// The part of those in which it was suspended.
    pub suspended_seconds: f64,
}

impl SampledRun {
    fn run_seconds(&self) -> f64 {
        (self.held_seconds - self.suspended_seconds).max(0.0)
    }

    fn work(&self) -> f64 {
        self.run_seconds() * self.speed
    }
}

/// The commands of a job at one moment.
#[derive(Clone, Debug, Default)]
pub struct JobSample {
    /// The latest commands that have completed.
    pub completed: Vec<SampledRun>,
    /// All commands that run and are not suspended.
    pub running: Vec<SampledRun>,
    /// The number of suspended commands.
    pub suspended: usize,
    /// The number of commands that have not started.
    pub waiting: usize,
}

/// A running command, and the commands that will follow it.
struct SlotForecast {
    rest_seconds: f64,
    command_seconds: f64,
}

impl JobSample {
    /// The seconds until all commands have ended; `None` if too little is known.
    #[must_use]
    pub fn seconds_left(&self) -> Option<f64> {
        if self.completed.is_empty() || self.running.is_empty() || self.is_first_end_a_fluke() {
            return None;
        }

        let usual_work = self.usual_work();
        let mut slots = Vec::new();
        for run in &self.running {
            let command_seconds = self.expected_seconds(run, usual_work);
            if self.waiting == 0 && run.run_seconds() > OVERDUE_MAX * command_seconds {
                return None;
            }
            let rest_seconds = (command_seconds - run.run_seconds()).max(OVERDUE_REST * run.run_seconds());
            slots.push(SlotForecast { rest_seconds, command_seconds });
        }

        let last_rest = slots.iter().map(|slot| slot.rest_seconds).fold(0.0, f64::max);
        if self.waiting == 0 {
            // Nobody knows when a suspended command will go on.
            return (self.suspended == 0).then_some(last_rest);
        }

        let begun: f64 = slots.iter().map(|slot| slot.rest_seconds / slot.command_seconds).sum();
        let per_second: f64 = slots.iter().map(|slot| slot.command_seconds.recip()).sum();
        let unbegun = (self.waiting + self.suspended) as f64;
        let evenly_shared = (unbegun / self.busy_share() + begun) / per_second;
        // The slots do not end together. The last one needs about half a command more.
        let uneven_end = (slots.len() - 1) as f64 / per_second / 2.0;
        Some((evenly_shared + uneven_end).max(last_rest))
    }

    /// Whether most commands that are known at all are longer than each one that has ended.
    fn is_first_end_a_fluke(&self) -> bool {
        let most_work = self.completed.iter().map(SampledRun::work).fold(0.0, f64::max);
        self.running.iter().filter(|run| run.work() > most_work).count() > self.completed.len()
    }

    /// The mean work of a command. Short commands end first, so the running ones that have done more count, too.
    fn usual_work(&self) -> f64 {
        let completed = Vec::from_iter(self.completed.iter().map(SampledRun::work));
        let of_completed = mean(&completed);
        let overdue = self.running.iter().map(SampledRun::work).filter(|work| *work > of_completed);
        mean(&Vec::from_iter(completed.iter().copied().chain(overdue.map(|work| work * (1.0 + OVERDUE_REST)))))
    }

    /// The length of a command on the device of this run. Its own commands count for more than its speed does.
    fn expected_seconds(&self, run: &SampledRun, usual_work: f64) -> f64 {
        let own = self.completed.iter().filter(|other| other.device == run.device).map(SampledRun::run_seconds);
        mean(&Vec::from_iter(own.chain([usual_work / run.speed]))).max(f64::EPSILON)
    }

    /// The share of the recent time in which the slots had a command; 1 unless that is clearly less.
    fn busy_share(&self) -> f64 {
        let runs = || self.completed.iter().chain(&self.running);
        let span = runs().map(|run| run.age_seconds).fold(f64::EPSILON, f64::max);
        let share = runs().map(|run| run.held_seconds).sum::<f64>() / span / self.running.len() as f64;
        // A few commands show no pattern, and their devices may have joined late.
        let is_lasting = self.completed.len() >= 2 * self.running.len();
        if is_lasting && share < BUSY_SHARE_MIN { share.max(f64::EPSILON) } else { 1.0 }
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[cfg(test)]
mod tests;
