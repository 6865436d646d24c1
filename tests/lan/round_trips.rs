//! `exec` waits for the network twice: for a credit, and for the result. Small files add nothing to that. The link is so
//! slow that a round trip stands out from all computing.

mod cases;

use crate::lan::PATIENCE;
use crate::wait::until;
use cases::{DelayedLan, ExecJob};

#[test]
fn exec_takes_two_round_trips_with_and_without_small_files_and_one_with_a_credit() {
    let jobs = |lan: &_| vec![ExecJob::without_files(), ExecJob::with_files(lan, 1_000)];
    let Some(lan) = DelayedLan::new(150, jobs) else { return };
    for job in 0..2 {
        let run = || match lan.measure(job) {
            counted if counted.first < 2.5 && counted.next < 1.5 => Ok(()),
            counted => Err(format!("job {job}: {counted:?}")),
        };
        // One good run may have won a race.
        until("two runs in a row need no more", PATIENCE, || run().and_then(|()| run()));
    }
}
