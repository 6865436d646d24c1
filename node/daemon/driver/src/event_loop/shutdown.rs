//! The stop of the driver: its time limit, the callers that wait for it, and the closing of network and log.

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

/// The progress of a stop, and the callers that wait for its end.
#[derive(Debug, Default)]
pub struct ShutdownState {
    /// Set when the stop begins.
    deadline: Option<MonoTime>,
    callers: Vec<ReplySender<()>>,
    /// The number of requests to drain for a restart that have not expired.
    pub(crate) restart_drains: usize,
}

impl ShutdownState {
    /// Begins the stop; `false` if it has begun before. Either way, `caller` is answered when the stop is complete.
    /// `is_saving` means that a running attempt may have to save its state, and selects the longer time limit.
    pub(crate) fn begin(&mut self, caller: Option<ReplySender<()>>, is_saving: bool) -> bool {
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
            answer(caller, Ok(()));
        }
    }
}
