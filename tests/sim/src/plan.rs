//! Defines the parameters of a run: a seed and a few sizes. Equal plans give equal runs.

use crate::class::FaultClass;
use std::fmt;

/// One run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunPlan {
    /// The source of everything random.
    pub seed: u64,
    /// The kinds of faults.
    pub class: FaultClass,
    /// Number of devices; `None`: it follows from the seed.
    pub devices: Option<usize>,
    /// Number of tasks; `None`: it follows from the seed.
    pub tasks: Option<usize>,
    /// Virtual seconds of work and faults, before everything is healed.
    pub seconds: u64,
    /// Devices exchange heartbeats as in a large cluster: with one neighbour on each side, and with those that they have
    /// business with.
    pub large: bool,
    /// The number of steps between two checks of the scheduler's internal invariants and of the costly ones of the
    /// simulator.
    pub check_every: u64,
}

impl RunPlan {
    /// The plan of a seed; consecutive seeds go through the classes in turn.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        let class = FaultClass::OF_SEEDS[(seed % FaultClass::OF_SEEDS.len() as u64) as usize];
        Self { seed, class, devices: None, tasks: None, seconds: 60, large: false, check_every: 16 }
    }

    /// The same plan with another class.
    #[must_use]
    pub fn with_class(self, class: FaultClass) -> Self {
        Self { class, ..self }
    }
}

impl fmt::Display for RunPlan {
    /// Writes the arguments that repeat this run.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--seed {} --class {} --seconds {}", self.seed, self.class, self.seconds)?;
        if let Some(devices) = self.devices {
            write!(f, " --devices {devices}")?;
        }
        if let Some(tasks) = self.tasks {
            write!(f, " --tasks {tasks}")?;
        }
        if self.large {
            write!(f, " --large")?;
        }
        Ok(())
    }
}
