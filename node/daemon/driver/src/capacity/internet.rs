//! Checks whether this device can reach the Internet: only while some task of the cluster requires it, and rarely.
//!
//! An existing route proves nothing, so the check makes a TCP handshake with a stable address, and sends no data. The
//! owner decides which addresses are used, or none. The result is valid for a while; after that it is unknown again.

use rc_scheduler::{MonoTime, TimeSpan};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

/// How long a result is valid.
const VALID_TIME: TimeSpan = TimeSpan::from_secs(300);
/// After success, the next check follows when the result expires. After a failure it follows after this pause, which
/// doubles each time up to [`PAUSE_MAX`].
const PAUSE_MIN: TimeSpan = TimeSpan::from_secs(60);
const PAUSE_MAX: TimeSpan = TimeSpan::from_secs(960);
/// Time limit for each address.
const DIAL_TIME_MAX: Duration = Duration::from_secs(4);

/// The last result, and a check in progress.
#[derive(Debug)]
pub struct InternetProbe {
    targets: Vec<SocketAddr>,
    running: Option<JoinHandle<bool>>,
    last_result: Option<ProbeResult>,
    next_check: MonoTime,
    /// The pause after the next failure.
    pause: TimeSpan,
}

#[derive(Debug, Clone, Copy)]
struct ProbeResult {
    reached: bool,
    valid_until: MonoTime,
}

impl InternetProbe {
    /// Dials these addresses one after the other until one answers. Without addresses, the result is always unknown.
    pub const fn new(targets: Vec<SocketAddr>) -> Self {
        Self { targets, running: None, last_result: None, next_check: MonoTime(0), pause: PAUSE_MIN }
    }

    /// Starts a check if one is wanted and due. `route` says whether the system has a default route; `None` if unknown.
    pub(crate) fn check(&mut self, wanted: bool, route: Option<bool>, now: MonoTime) {
        if route == Some(false) {
            // The next network may be another one, so earlier results and pauses no longer apply.
            self.last_result = None;
            self.next_check = now;
            self.pause = PAUSE_MIN;
            return;
        }

        if wanted && self.running.is_none() && now >= self.next_check && !self.targets.is_empty() {
            self.running = Some(tokio::spawn(dial(self.targets.clone())));
        }
    }

    /// Waits for the result of the check; never returns if none is running.
    pub(crate) async fn finished(&mut self) -> bool {
        match &mut self.running {
            // A failed check counts as "not reached".
            Some(running) => running.await.unwrap_or(false),
            None => std::future::pending().await,
        }
    }

    /// Stores the result.
    pub(crate) fn record(&mut self, reached: bool, now: MonoTime) {
        self.running = None;
        self.last_result = Some(ProbeResult { reached, valid_until: now + VALID_TIME });
        if reached {
            self.next_check = now + VALID_TIME;
            self.pause = PAUSE_MIN;
        } else {
            self.next_check = now + self.pause;
            self.pause = TimeSpan(self.pause.0 * 2).min(PAUSE_MAX);
        }
    }

    /// Whether the device reaches the Internet: certainly not without a route, and otherwise as the last check has found.
    /// `None` if there is no valid result.
    pub(crate) fn state(&self, route: Option<bool>, now: MonoTime) -> Option<bool> {
        if route == Some(false) {
            return Some(false);
        }
        self.last_result.filter(|result| now < result.valid_until).map(|result| result.reached)
    }
}

impl Drop for InternetProbe {
    fn drop(&mut self) {
        if let Some(running) = &self.running {
            running.abort();
        }
    }
}

/// Returns whether any of the addresses accepts a connection.
async fn dial(targets: Vec<SocketAddr>) -> bool {
    for target in targets {
        match tokio::time::timeout(DIAL_TIME_MAX, TcpStream::connect(target)).await {
            Ok(Ok(_)) => return true,
            Ok(Err(error)) => tracing::debug!(%target, %error, "cannot reach the Internet through this address"),
            Err(_) => tracing::debug!(%target, "no answer from this Internet address"),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    const fn at(seconds: u64) -> MonoTime {
        MonoTime(seconds * 1_000_000)
    }

    #[tokio::test]
    async fn the_internet_is_checked_only_when_needed_and_rarely() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut internet = InternetProbe::new(vec![listener.local_addr().unwrap()]);
        internet.check(false, Some(true), at(1));
        assert!(internet.running.is_none() && internet.state(Some(true), at(1)).is_none(), "no task requires it");
        internet.check(true, Some(true), at(2));
        let reached = internet.finished().await;
        internet.record(reached, at(3));
        assert_eq!((reached, internet.state(Some(true), at(4))), (true, Some(true)));
        assert_eq!(internet.state(Some(false), at(4)), Some(false), "a missing route is certain");
        internet.check(true, Some(true), at(5));
        assert!(internet.running.is_none(), "the result is still valid");
        assert_eq!(internet.state(Some(true), at(303)), None, "the result has expired");
        internet.check(true, Some(true), at(304));
        assert!(internet.running.is_some());
    }

    #[tokio::test]
    async fn failed_checks_become_less_frequent() {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = taken.local_addr().unwrap();
        drop(taken);
        let mut internet = InternetProbe::new(vec![target]);
        let mut now = 0;
        let mut asked = Vec::new();
        while now < 4_000 {
            internet.check(true, None, at(now));
            if internet.running.is_some() {
                asked.push(now);
                let reached = internet.finished().await;
                internet.record(reached, at(now));
                assert_eq!(internet.state(None, at(now)), Some(false));
            }
            now += 20;
        }
        assert_eq!(asked, [0, 60, 180, 420, 900, 1_860, 2_820, 3_780]);
        internet.check(true, Some(false), at(now));
        internet.check(true, Some(true), at(now));
        assert!(internet.running.is_some(), "a new network is checked at once");
    }

    #[tokio::test]
    async fn nothing_is_dialled_when_the_owner_switches_it_off() {
        let mut internet = InternetProbe::new(Vec::new());
        internet.check(true, Some(true), at(1));
        assert!(internet.running.is_none());
        assert_eq!(internet.state(Some(true), at(1)), None);
    }
}
