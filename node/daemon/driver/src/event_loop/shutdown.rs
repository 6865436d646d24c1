//! The stop of the driver: its time limit, the callers that wait for it, and the closing of network and log.
//!
//! Nothing can end the thread of a Rust handler. If one with side effects still blocks at the time limit, closing the network
//! would let another device run its task beside it. So the callers are answered, and the driver *lingers*: it keeps the lease
//! until the handler returns or the process ends.

use crate::disk::DiskWriter;
use crate::handle::answer::{ReplySender, answer};
use rc_node_base::clock;
use rc_p2p::{EventReceiver, NetworkClient};
use rc_scheduler::{MonoTime, TimeSpan};

/// Time limit for stopping. Attempts that do not end by then, and writes that a full disk refuses, are abandoned.
const STOP_TIME_MAX: TimeSpan = TimeSpan::from_secs(6);

/// Time limit for stopping while a service's replica or a task with checkpoints runs, which may have to save its state.
/// It is below the 90 s after which systemd kills a unit.
const SAVING_STOP_TIME_MAX: TimeSpan = TimeSpan::from_secs(80);

/// The state in which a stop has left the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopOutcome {
    /// The log and the network are closed.
    Closed,
    /// It keeps the lease of a handler that blocks, and closes when that handler returns.
    Lingering,
}

/// The progress of a stop, and the callers that wait for its end.
#[derive(Debug, Default)]
pub struct ShutdownState {
    /// Set when the stop begins.
    deadline: Option<MonoTime>,
    callers: Vec<ReplySender<StopOutcome>>,
    is_lingering: bool,
    /// The number of requests to drain for a restart that have not expired.
    pub(crate) restart_drains: usize,
}

impl ShutdownState {
    /// Begins the stop; `false` if it has begun before. Either way, `caller` is answered when the stop is complete.
    /// `is_saving` means that a running attempt may have to save its state, and selects the longer time limit.
    pub(crate) fn begin(&mut self, caller: Option<ReplySender<StopOutcome>>, is_saving: bool) -> bool {
        self.callers.extend(caller);
        if self.has_begun() {
            return false;
        }

        tracing::debug!("stopping");
        self.deadline = Some(clock::now().mono + if is_saving { SAVING_STOP_TIME_MAX } else { STOP_TIME_MAX });
        true
    }

    pub(crate) const fn has_begun(&self) -> bool {
        self.deadline.is_some()
    }

    pub(crate) const fn deadline(&self) -> Option<MonoTime> {
        self.deadline
    }

    /// The time at which the driver has to look at the stop again. A lingering one waits for the end of an attempt.
    pub(crate) const fn wake(&self) -> Option<MonoTime> {
        if self.is_lingering { None } else { self.deadline }
    }

    /// Answers the callers although the driver goes on.
    pub(crate) fn linger(&mut self) {
        if !std::mem::replace(&mut self.is_lingering, true) {
            tracing::warn!("a handler does not stop; its task stays here until it returns or the process ends");
        }
        for caller in self.callers.drain(..) {
            answer(caller, Ok(StopOutcome::Lingering));
        }
    }

    /// Begins a new time limit after the last blocked handler, so that the end of its attempt reaches the other devices.
    pub(crate) fn end_lingering(&mut self) {
        if std::mem::take(&mut self.is_lingering) {
            self.deadline = Some(clock::now().mono + STOP_TIME_MAX);
        }
    }

    /// Sends queued messages, disconnects, and closes the log.
    pub(crate) async fn close(self, client: NetworkClient, mut events: EventReceiver, disk: DiskWriter) {
        if !disk.is_idle() {
            tracing::error!(writes = disk.unsafe_writes(), "stopping with records that could not be written to disk");
        }

        // The network can only end after its last events have been read.
        tokio::join!(client.shutdown(), async { while events.next().await.is_some() {} });

        // Dropping the writer waits for its thread, so that must not happen on a thread of the runtime.
        let writer = disk.into_writer();
        // Only a panic is reported: the blocking task may also be cancelled because the process ends.
        if tokio::task::spawn_blocking(move || drop(writer)).await.is_err_and(|error| error.is_panic()) {
            tracing::error!("the thread that writes to disk failed");
        }

        tracing::info!("stopped");
        for caller in self.callers {
            answer(caller, Ok(StopOutcome::Closed));
        }
    }
}
