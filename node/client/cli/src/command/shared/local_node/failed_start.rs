//! Tells a command that waits for a service's node that the node has failed to start. Managers that start it again call it
//! running meanwhile.

use crate::error::CliError;
use std::path::Path;
use std::time::Duration;

/// An empty file in the data directory, with the date of the last failure.
const FILE: &str = "failed-start";

/// The error with which a node has ended.
pub(crate) enum StartFailure {
    /// Another node has the data directory. That passes if it is only closing its files.
    DirectoryInUse(CliError),
    Lasting(CliError),
}

impl From<CliError> for StartFailure {
    fn from(error: CliError) -> Self {
        Self::Lasting(error)
    }
}

impl StartFailure {
    pub(crate) const fn error(&self) -> &CliError {
        let (Self::DirectoryInUse(error) | Self::Lasting(error)) = self;
        error
    }

    /// Notes a lasting failure in the data directory.
    pub(crate) fn recorded_in(self, data_dir: &Path) -> CliError {
        if matches!(self, Self::Lasting(_)) {
            // Without it, the wait only takes longer.
            drop(std::fs::File::create(data_dir.join(FILE)));
        }
        self.error().clone()
    }
}

/// Whether a node has failed in this directory so recently.
pub(crate) fn has_failed_within(data_dir: &Path, time: Duration) -> bool {
    let failed_at = data_dir.join(FILE).metadata().and_then(|metadata| metadata.modified());
    failed_at.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_failure_ends_the_wait() {
        let dir = tempfile::tempdir().unwrap();
        let has_failed = || has_failed_within(dir.path(), Duration::from_secs(60));

        StartFailure::DirectoryInUse(CliError::usage("any words", "")).recorded_in(dir.path());
        assert!(!has_failed());
        StartFailure::Lasting(CliError::usage("already running", "")).recorded_in(dir.path());
        assert!(has_failed() && !has_failed_within(dir.path(), Duration::ZERO));
    }
}
