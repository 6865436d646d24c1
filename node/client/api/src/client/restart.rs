//! Lets waiting clients outlast a restart of the node, which then continues with its tasks. All clients of a process share
//! one notice and one deadline.

use super::{ApiClient, ClientError};
use crate::UserDialog;
use rc_node_base::locks::locked;
use rc_node_model::endpoint::ApiCall;
use rc_node_model::problem::ErrorCode;
use rc_node_model::routes::PEERS;
use serde::de::DeserializeOwned;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// Time for a node to be started again, and the pause between two looks.
const RESTART_TIME_MAX: Duration = Duration::from_secs(60);
const RESTART_PAUSE: Duration = Duration::from_millis(500);
/// A request that breaks so often in a row, right after the node has answered, breaks for another reason.
const RELAPSES_MAX: u32 = 5;
/// A node that is missed again within this time gets no further notice, although it has answered in between. A stopping
/// node still answers on some connections, and a client may learn of a failure after the return.
const SAME_ABSENCE_TIME: Duration = Duration::from_secs(2);

static USER: OnceLock<&'static (dyn UserDialog + Sync)> = OnceLock::new();
static ABSENCE: Mutex<NodeAbsence> = Mutex::new(NodeAbsence { since: None, last_missed_at: None });
/// This process has been connected to a node, so a missing one has stopped.
static WAS_CONNECTED: AtomicBool = AtomicBool::new(false);

/// The absence of the node, as the clients of this process see it.
struct NodeAbsence {
    /// The time at which the node was first missed, until it answers again.
    since: Option<Instant>,
    /// The time of the last request that has missed it.
    last_missed_at: Option<Instant>,
}

impl NodeAbsence {
    /// Notes that a client misses the node. Returns whether this is news for the user.
    fn miss(&mut self, now: Instant) -> bool {
        let was_just_missed = self.last_missed_at.replace(now).is_some_and(|at| now < at + SAME_ABSENCE_TIME);
        let is_news = self.since.is_none() && !was_just_missed;
        self.since.get_or_insert(now);
        is_news
    }
}

/// The returns of the node that one client has seen.
#[derive(Debug, Default)]
pub(super) struct NodeReturns {
    last_at: Option<Instant>,
    relapses: u32,
}

/// Tells this user once about each absence of the node.
pub fn report_restarts_to(user: &'static (dyn UserDialog + Sync)) {
    USER.get_or_init(|| user);
}

pub(super) fn note_connection() {
    WAS_CONNECTED.store(true, Ordering::Relaxed);
}

pub(super) fn note_answer() {
    locked(&ABSENCE).since = None;
}

/// Returns the end of the wait.
fn note_absence() -> Instant {
    let now = Instant::now();
    let mut absence = locked(&ABSENCE);
    if absence.miss(now)
        && let Some(user) = USER.get()
    {
        user.notice(ApiClient::RESTART_NOTICE);
    }
    absence.since.unwrap_or(now) + RESTART_TIME_MAX
}

impl ClientError {
    /// Whether the node has stopped, or is stopping.
    pub fn is_node_away(&self) -> bool {
        match self {
            Self::NoDaemon { .. } | Self::Broken(_) => true,
            Self::Problem(problem) => ErrorCode::from_word(&problem.code) == Some(ErrorCode::Stopping),
            Self::Nonsense(_) => false,
        }
    }
}

impl ApiClient {
    /// The notice of [`Self::wait_for_restart`].
    pub const RESTART_NOTICE: &str = "rc-node: the node on this device has stopped; waiting for it to start again";

    /// Waits up to a minute for a node that has stopped. Returns whether it runs again.
    pub async fn wait_for_restart(&mut self) -> bool {
        let is_relapse = self.returns.last_at.is_some_and(|at| at.elapsed() < RESTART_PAUSE);
        self.returns.relapses = if is_relapse { self.returns.relapses + 1 } else { 0 };
        if self.returns.relapses >= RELAPSES_MAX || !WAS_CONNECTED.load(Ordering::Relaxed) {
            return false;
        }

        let is_back = async {
            loop {
                tokio::time::sleep(RESTART_PAUSE).await;
                if self.call(PEERS.call()).await.is_ok() {
                    self.returns.last_at = Some(Instant::now());
                    return;
                }
                locked(&ABSENCE).last_missed_at = Some(Instant::now());
            }
        };
        tokio::time::timeout_at(note_absence(), is_back).await.is_ok()
    }

    /// Whether any client of this process has waited for the node.
    pub(crate) fn was_node_away() -> bool {
        locked(&ABSENCE).last_missed_at.is_some()
    }

    /// Connects before a request that must not be sent twice; waits if the node is being restarted.
    pub async fn connect_through_restart(&mut self) -> Result<(), ClientError> {
        match self.connect().await {
            Err(error) if !self.wait_for_restart().await => Err(error),
            _ => Ok(()),
        }
    }

    /// Calls a route that is safe to repeat, and calls it again after a restart of the node.
    pub async fn call_through_restart<A: DeserializeOwned, Q>(
        &mut self,
        call: ApiCall<A, Q>,
    ) -> Result<A, ClientError> {
        loop {
            let answer = self.request(call.method.clone(), &call.uri, call.body.clone()).await;
            if !answer.as_ref().is_err_and(ClientError::is_node_away) || !self.wait_for_restart().await {
                return answer?.json();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_absence_is_news_once_although_the_stopping_node_answers() {
        let begun = Instant::now();
        let at = |ms| begun + Duration::from_millis(ms);
        let mut absence = NodeAbsence { since: None, last_missed_at: None };
        assert!(absence.miss(at(0)));

        absence.since = None;
        assert!(!absence.miss(at(400)), "the answer came from the stopping node");
        assert!(!absence.miss(at(30_000)), "it is still away");

        absence.since = None;
        assert!(absence.miss(at(90_000)), "it has stopped again");
    }
}
