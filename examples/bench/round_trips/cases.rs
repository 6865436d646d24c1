//! Counts the round trips of `exec` on another device. Each command is timed twice: on a fast network, and after the first
//! host's link has been delayed. The difference, divided by the round-trip time of that link, is the count.

use crate::lan::Lan;
use crate::net::Link;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Longer than a credit (a device's consent to get a task) is valid, so that the next task has to ask for a new one.
const IDLE_TIME: Duration = Duration::from_millis(2_050);

/// A command for `exec`.
pub struct ExecJob {
    /// The arguments of `exec`.
    line: String,
    /// The shell line that checks the output, and prepares the next run.
    check_and_reset: String,
}

impl ExecJob {
    /// Writes to both streams, whose order must be kept.
    pub fn without_files() -> Self {
        let line = "-- sh -c 'echo a; sleep 0.01; echo b >&2' > said 2>&1".to_owned();
        Self { line, check_and_reset: r#"test "$(sort said | xargs)" = 'a b'"#.to_owned() }
    }

    /// Takes a new file of this length, and returns another one.
    pub fn with_files(lan: &Lan, bytes: u64) -> Self {
        // Each run gets new content, so that the other device never has the input already.
        let make_input = format!("head -c {bytes} /dev/urandom > in{bytes}");
        lan.hosts[0].run(&make_input);
        let line = format!("--in in{bytes}:in --out out -- sh -c 'tr a-z A-Z < in > out'");
        Self { line, check_and_reset: format!("tr a-z A-Z < in{bytes} | cmp - out && rm out && {make_input}") }
    }

    fn time(&self, lan: &Lan) -> Duration {
        let begun = Instant::now();
        lan.hosts[0].run(&format!("rc-node exec --only-device cellar {}", self.line));
        let time = begun.elapsed();
        lan.hosts[0].run(&self.check_and_reset);
        time
    }
}

/// The round trips of a job.
#[derive(Debug, Clone, Copy)]
pub struct RoundTrips {
    /// After a pause.
    pub first: f64,
    /// Right after another task on that device.
    pub next: f64,
}

/// A job with its shortest time without the delay.
struct CalibratedJob {
    job: ExecJob,
    undelayed: Duration,
}

/// A cluster whose first host has a delayed link, and the times of some jobs without the delay.
pub struct DelayedLan {
    lan: Lan,
    jobs: Vec<CalibratedJob>,
    round_trip: Duration,
}

impl DelayedLan {
    pub fn new(delay_ms: u32, jobs: impl FnOnce(&Lan) -> Vec<ExecJob>) -> Self {
        rc_rig::needs!(Program("ping"));
        let mut lan = Lan::cluster(3, &["--allow", "command"]);

        let mut calibrated = Vec::new();
        for job in jobs(&lan) {
            let undelayed = (0..5).map(|_| job.time(&lan)).min().unwrap_or_default();
            calibrated.push(CalibratedJob { job, undelayed });
        }

        lan.net.shape(0, Link { delay_ms, ..Link::default() });
        let pings = lan.hosts[0].run_as_root(&format!("ping -n -q -c 4 -i 0.1 {}", lan.net.address(2)));
        // The last line is `rtt min/avg/max/mdev = 200.1/…`.
        let least_ms = pings.rsplit_once("= ").and_then(|(_, times)| times.split('/').next()?.parse::<f64>().ok());
        Self {
            lan,
            jobs: calibrated,
            round_trip: Duration::from_secs_f64(least_ms.expect("ping prints its times") / 1e3),
        }
    }

    /// Runs a job twice. Other work on the machine can only raise the figures.
    pub fn measure(&self, job: usize) -> RoundTrips {
        let CalibratedJob { job, undelayed } = &self.jobs[job];
        sleep(IDLE_TIME);
        let count = || job.time(&self.lan).saturating_sub(*undelayed).div_duration_f64(self.round_trip);
        RoundTrips { first: count(), next: count() }
    }
}
