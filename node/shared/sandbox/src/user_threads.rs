//! Counts the threads of a user, as the kernel does for `RLIMIT_NPROC`. That means reading every process, so a count is
//! kept for as long as the device's total hardly changes.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use rc_node_base::system::processes::pids;

/// How long a count stays valid, and how long if the total is known and near the one at that time.
const AGE_MAX: Duration = Duration::from_secs(1);
const CALM_AGE_MAX: Duration = Duration::from_secs(60);
const TOTAL_CHANGE_MAX: u64 = 32;

/// One count.
#[derive(Clone, Copy, Debug)]
pub(super) struct UserThreads {
    count: u64,
    total: Option<u64>,
    counted_at: Instant,
}

/// The threads of all users. Android does not tell.
fn total_threads(proc: &Path) -> Option<u64> {
    fs::read_to_string(proc.join("loadavg")).ok()?.split([' ', '/']).nth(4)?.parse().ok()
}

/// The threads of a process, if it belongs to the user.
fn threads_in(status: &str, uid: u32) -> Option<u64> {
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
    let owner: u32 = field("Uid:")?.split_whitespace().next()?.parse().ok()?;
    if owner == uid { field("Threads:")?.trim().parse().ok() } else { None }
}

impl UserThreads {
    /// Blocks.
    pub(super) fn count(proc: &Path, uid: u32) -> Self {
        let statuses = pids(proc).flat_map(|pid| fs::read_to_string(proc.join(format!("{pid}/status"))));
        let count = statuses.filter_map(|status| threads_in(&status, uid)).sum();
        Self { count, total: total_threads(proc), counted_at: Instant::now() }
    }

    pub(super) const fn counted(self) -> u64 {
        self.count
    }

    /// The number now, if all new threads are the user's. `None` if it is time to count again.
    pub(super) fn estimate(self, proc: &Path) -> Option<u64> {
        let age = self.counted_at.elapsed();
        if age < AGE_MAX {
            return Some(self.count);
        }

        let before = self.total?;
        let now = total_threads(proc)?;
        let is_calm = age < CALM_AGE_MAX && before.abs_diff(now) <= TOTAL_CHANGE_MAX;
        is_calm.then_some(self.count + now.saturating_sub(before))
    }
}

#[test]
fn a_count_serves_until_the_total_has_moved() {
    let proc = tempfile::tempdir().unwrap();
    let set_total = |total| fs::write(proc.path().join("loadavg"), format!("0.10 0.20 0.30 2/{total} 77\n")).unwrap();
    let earlier = UserThreads { count: 50, total: Some(200), counted_at: Instant::now().checked_sub(AGE_MAX).unwrap() };

    assert_eq!(earlier.estimate(proc.path()), None);
    for (total, expected) in [(190, Some(50)), (210, Some(60)), (300, None), (100, None)] {
        set_total(total);
        assert_eq!(earlier.estimate(proc.path()), expected, "{total}");
    }
}
