//! Limits the bytes that all forwarded connections together have on the way to one device. Heartbeats share the link
//! with them, and must not wait behind seconds of data in the buffers of a slow network.

use rc_node_base::locks::locked;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// As many bytes may be on the way as have arrived in this time.
const PERIOD: Duration = Duration::from_millis(250);
const BYTES_MIN: usize = 16 << 10;
const BYTES_MAX: usize = 2 << 20;

#[derive(Debug)]
struct WindowState {
    in_flight: usize,
    limit: usize,
    /// The beginning of the present period, and the bytes that have arrived since.
    period: (Instant, usize),
}

/// The window of one link, in one direction.
#[derive(Debug)]
pub(crate) struct LinkWindow {
    state: Mutex<WindowState>,
    /// Senders get room in the order in which they came.
    turn: tokio::sync::Mutex<()>,
    freed: Notify,
}

impl Default for LinkWindow {
    fn default() -> Self {
        let state = WindowState { in_flight: 0, limit: BYTES_MIN, period: (Instant::now(), 0) };
        Self { state: Mutex::new(state), turn: tokio::sync::Mutex::default(), freed: Notify::new() }
    }
}

impl WindowState {
    fn begin_period_if_due(&mut self) {
        let (since, arrived) = self.period;
        if since.elapsed() >= PERIOD {
            let periods = since.elapsed().as_micros() * 16 / PERIOD.as_micros();
            let per_period = usize::try_from(arrived as u128 * 16 / periods).unwrap_or(BYTES_MAX);
            self.limit = per_period.clamp(BYTES_MIN, BYTES_MAX);
            self.period = (Instant::now(), 0);
        }
    }
}

impl LinkWindow {
    /// Waits until the link has room, and counts the bytes as on their way.
    pub(crate) async fn reserve(&self, bytes: usize) {
        let _turn = self.turn.lock().await;
        loop {
            {
                let mut state = locked(&self.state);
                state.begin_period_if_due();
                if state.in_flight < state.limit {
                    return state.in_flight += bytes;
                }
            }
            self.freed.notified().await;
        }
    }

    /// Bytes have reached the other device.
    pub(crate) fn arrived(&self, bytes: usize) {
        let mut state = locked(&self.state);
        state.period.1 = state.period.1.saturating_add(bytes);
        state.limit = state.limit.max(state.period.1.min(BYTES_MAX));
        drop(state);
        self.release(bytes);
    }

    /// Bytes no longer count as on their way.
    pub(crate) fn release(&self, bytes: usize) {
        locked(&self.state).in_flight -= bytes;
        self.freed.notify_one();
    }
}
