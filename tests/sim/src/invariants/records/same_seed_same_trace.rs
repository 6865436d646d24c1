//! Two runs of one seed are identical; otherwise no failure could be reproduced.

use crate::invariants::CheckResult;
use crate::run::RunReport;

/// Compares two runs of the same seed.
pub fn check(first: &RunReport, second: &RunReport) -> CheckResult {
    if first.hash == second.hash {
        return Ok(());
    }
    Err(format!("the hashes are {:016x} and {:016x}", first.hash, second.hash))
}
