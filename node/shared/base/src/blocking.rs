//! Runs long computations without holding up the node, whose scheduler shares one thread with all requests.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Work on less data takes at most a few milliseconds, which is not worth a second thread.
const QUICK_BYTES_MAX: usize = 64 * 1024;

/// Does work on this many bytes. If they are many, another thread takes over the runtime's other tasks meanwhile.
pub fn compute<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    let has_threads =
        || Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if bytes > QUICK_BYTES_MAX && has_threads() { tokio::task::block_in_place(work) } else { work() }
}

/// The time in which the next command gets going after one has ended. Commands have a low priority, so that copying or
/// freeing large files meanwhile would leave the slot idle three times as long.
pub const COMMAND_START_TIME: std::time::Duration = std::time::Duration::from_millis(80);

/// Does heavy work in the background, after [`COMMAND_START_TIME`].
pub fn after_starts(work: impl FnOnce() + Send + 'static) {
    crate::boxed::spawn(async move {
        tokio::time::sleep(COMMAND_START_TIME).await;
        tokio::task::spawn_blocking(work);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_go_on_during_long_work() {
        let (beat, beats) = std::sync::mpsc::channel();
        let request = tokio::spawn(async move {
            tokio::spawn(async move { beat.send(()) });
            compute(usize::MAX, || beats.recv_timeout(std::time::Duration::from_secs(60)))
        });
        assert_eq!(request.await.unwrap(), Ok(()));
    }
}
