//! Writes the output of tasks in a thread of its own. The device that runs a task waits at most 30 s for its readers,
//! so a pager that pauses must not keep this program from reading.

use super::error::CliError;
use rc_node_base::locks::{locked, unpoisoned};
use std::collections::VecDeque;
use std::io::{ErrorKind, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Notify;

/// Most bytes that wait for their reader.
const WAITING_BYTES_MAX: usize = 32 << 20;
/// Time for which the caller waits until its output is written. In this time almost any reader takes it, so that errors
/// are known at once and notices come in order.
const PATIENCE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct OutputQueue {
    /// Output with the name of its stream: standard error if `true`.
    waiting: VecDeque<(bool, Vec<u8>)>,
    /// Bytes that are not written yet.
    bytes: usize,
    /// Why no more can be written.
    broken: Option<CliError>,
}

#[derive(Debug, Default)]
struct OutputWriterInner {
    state: Mutex<OutputQueue>,
    changed: Condvar,
    news: Notify,
}

/// Standard output and standard error.
#[derive(Debug, Clone, Default)]
pub(super) struct OutputWriter {
    shared: Arc<OutputWriterInner>,
    has_thread: bool,
}

impl OutputWriterInner {
    fn lock(&self) -> MutexGuard<'_, OutputQueue> {
        // Nothing panics while it is locked.
        locked(&self.state)
    }

    /// Writes what comes, until this process ends or nothing can be written any more.
    fn serve(&self) {
        loop {
            let empty = |state: &mut OutputQueue| state.waiting.is_empty();
            let mut state = unpoisoned(self.changed.wait_while(self.lock(), empty));
            let Some((is_error, bytes)) = state.waiting.pop_front() else { continue };
            drop(state);

            let written = write(is_error, &bytes);
            let mut state = self.lock();
            state.bytes -= bytes.len();
            state.broken = state.broken.take().or(written.err());

            let is_broken = state.broken.is_some();
            drop(state);
            self.changed.notify_all();
            self.news.notify_waiters();
            if is_broken {
                return;
            }
        }
    }

    async fn until(&self, reached: impl Fn(&OutputQueue) -> bool) {
        loop {
            let news = self.news.notified();
            tokio::pin!(news);
            // Registered before the check, so that no change in between is missed.
            news.as_mut().enable();
            if reached(&self.lock()) {
                return;
            }
            news.await;
        }
    }
}

fn write(is_error: bool, bytes: &[u8]) -> Result<(), CliError> {
    if is_error {
        return match std::io::stderr().write_all(bytes) {
            // If stderr is closed, there is no other place to report to.
            Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(CliError::output("standard error", &error)),
            _ => Ok(()),
        };
    }
    let mut stdout = std::io::stdout().lock();
    let written = stdout.write_all(bytes).and_then(|()| stdout.flush());
    written.map_err(|error| CliError::output("standard output", &error))
}

impl OutputWriter {
    /// Ends the output, because a part of it is lost.
    pub(super) fn fail(&self, error: CliError) {
        self.shared.lock().broken = Some(error);
        self.shared.news.notify_waiters();
    }

    /// Writes to one of the streams. Returns why nothing can be written any more.
    pub(super) fn write(&mut self, is_error: bool, bytes: &[u8]) -> Option<CliError> {
        if bytes.is_empty() {
            return self.broken();
        }

        if !std::mem::replace(&mut self.has_thread, true) {
            let shared = Arc::clone(&self.shared);
            std::thread::spawn(move || shared.serve());
        }

        let OutputWriterInner { changed, .. } = &*self.shared;
        let full = |state: &mut OutputQueue| state.broken.is_none() && state.bytes > WAITING_BYTES_MAX;
        let mut state = unpoisoned(changed.wait_while(self.shared.lock(), full));
        let is_behind = state.bytes > 0;
        if state.broken.is_none() {
            state.bytes += bytes.len();
            state.waiting.push_back((is_error, bytes.to_vec()));
            changed.notify_all();
        }

        if !is_behind {
            let busy = |state: &mut OutputQueue| state.broken.is_none() && state.bytes > 0;
            let waited = changed.wait_timeout_while(state, PATIENCE, busy);
            state = unpoisoned(waited).0;
        }
        state.broken.clone()
    }

    /// Why nothing can be written any more; an error with [`ExitKind::Ok`](super::error::ExitKind::Ok) means that the
    /// reader of standard output is gone.
    pub(super) fn broken(&self) -> Option<CliError> {
        self.shared.lock().broken.clone()
    }

    /// Returns when nothing can be written any more.
    pub(super) async fn until_broken(&self) {
        self.shared.until(|state| state.broken.is_some()).await;
    }

    /// Returns when everything is written, or nothing can be.
    pub(super) async fn until_written(&self) {
        self.shared.until(|state| state.bytes == 0 || state.broken.is_some()).await;
    }
}
