//! Reports on work that takes a while.

use std::fmt;

use rc_node_base::units::show_size;
use serde::{Deserialize, Serialize};

/// Receives each change of the progress. It must return quickly.
pub type ProgressSink<'a> = dyn Fn(SoftwareProgress) + Send + Sync + 'a;

/// A step on the way from a request to an environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SoftwareStep {
    /// Installing uv and pip, or npm, before the first request that needs them.
    Tools,
    /// Choosing versions.
    Resolving,
    /// Building a source package.
    Building,
    /// Downloading packages.
    Downloading,
    /// Installing a pack.
    Installing,
}

/// The current step, and how much of it is done. A total is 0 while it is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct SoftwareProgress {
    pub step: SoftwareStep,
    pub packages_done: u64,
    pub packages_total: u64,
    pub bytes_done: u64,
    pub bytes_total: u64,
}

impl SoftwareProgress {
    /// The start of a step.
    pub const fn new(step: SoftwareStep) -> Self {
        Self { step, packages_done: 0, packages_total: 0, bytes_done: 0, bytes_total: 0 }
    }
}

impl fmt::Display for SoftwareProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.step {
            SoftwareStep::Tools => "getting the resolver",
            SoftwareStep::Resolving => "resolving",
            SoftwareStep::Building => "building a source package",
            SoftwareStep::Downloading => "downloading",
            SoftwareStep::Installing => "installing",
        })?;
        if self.packages_total > 0 {
            write!(f, " {} of {} packages", self.packages_done, self.packages_total)?;
        }
        if self.bytes_total > 0 {
            write!(f, ", {} of {}", show_size(self.bytes_done), show_size(self.bytes_total))?;
        }
        Ok(())
    }
}
