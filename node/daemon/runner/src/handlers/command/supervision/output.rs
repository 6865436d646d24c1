//! Feeds a process's stdin and reads its stdout and stderr at the same time, so that no full pipe can block either
//! side. Output beyond the cap is read and dropped.

use rc_node_base::boxed;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_sandbox::{PIPE_GRACE, SandboxedProcess};

use super::output_spill::{OutputSpill, StreamSpill};
use crate::handlers::command::system::{PipeEnd, unread_bytes};

/// Small, because up to a thousand chunks may wait for a live reader.
pub(super) const CHUNK_BYTES: usize = 8 * 1024;

/// Pause before checking again whether live readers have caught up.
const PAUSE: Duration = Duration::from_millis(2);

/// Pause before asking again whether held output may leave.
const HOLD_PAUSE: Duration = Duration::from_millis(20);

/// Where the system does not tell how much a pipe holds, it counts as empty after this time.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Data for a process's stdin.
#[derive(Debug)]
pub(crate) enum StdinFeed {
    Bytes(Vec<u8>),
    File(PathBuf),
}

async fn feed(path: &Path, pipe: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    let mut file = tokio::fs::File::open(path).await?;
    tokio::io::copy(&mut file, pipe).await.map(drop)
}

/// The tasks that move data through the pipes. Dropping this aborts them.
pub(crate) struct PipePumps {
    readers: Vec<JoinHandle<()>>,
    /// The process has ended.
    ended: CancellationToken,
    /// The pipes are not waited for any longer.
    done: CancellationToken,
    writer: Option<JoinHandle<()>>,
    whole: OutputSpill,
    ctx: TaskContext,
}

impl PipePumps {
    /// Takes the pipes of a process and moves data until they close. `whole` may have earlier output.
    pub(crate) fn start(
        ctx: &TaskContext,
        process: &mut SandboxedProcess,
        input: Option<StdinFeed>,
        whole: OutputSpill,
    ) -> Self {
        let mut pumps = Self::new(ctx, whole);
        if let Some(pipe) = process.stdout.take() {
            pumps.read(OutputStream::Stdout, pipe);
        }

        if let Some(pipe) = process.stderr.take() {
            pumps.read(OutputStream::Stderr, pipe);
        }

        pumps.writer = process.stdin.take().zip(input).map(|(mut pipe, input)| {
            boxed::spawn(async move {
                // An error means that the process closed its stdin early, which it may do.
                let _ = match input {
                    StdinFeed::Bytes(bytes) => pipe.write_all(&bytes).await,
                    StdinFeed::File(path) => feed(&path, &mut pipe).await,
                };
            })
        });
        pumps
    }

    fn new(ctx: &TaskContext, whole: OutputSpill) -> Self {
        let ended = CancellationToken::new();
        let done = CancellationToken::new();
        Self { readers: Vec::with_capacity(2), ended, done, writer: None, whole, ctx: ctx.clone() }
    }

    fn read(&mut self, stream: OutputStream, mut pipe: impl AsyncRead + PipeEnd + Send + Unpin + 'static) {
        let spill = if stream == OutputStream::Stdout { &self.whole.stdout } else { &self.whole.stderr }.clone();
        let ctx = self.ctx.clone();
        let ended = self.ended.clone();
        let done = self.done.clone();
        let reader = async move { collect(&ctx, (stream, &mut pipe), &spill, (&ended, &done), |_| {}).await };
        self.readers.push(boxed::spawn(reader));
    }

    /// Reads until the pipes close, or what they hold after [`PIPE_GRACE`]: a busy device may not have read anything
    /// by then. Returns whether they closed in time, and long output.
    pub(crate) async fn finish(mut self) -> (bool, OutputSpill) {
        self.ended.cancel();
        let until = Instant::now() + PIPE_GRACE;
        for reader in &mut self.readers {
            if timeout_at(until, &mut *reader).await.is_err() {
                self.done.cancel();
                // An error means that the runtime is shutting down.
                drop(reader.await);
            }
        }
        (!self.done.is_cancelled(), self.whole.clone())
    }
}

impl Drop for PipePumps {
    fn drop(&mut self) {
        self.readers.iter().chain(&self.writer).for_each(JoinHandle::abort);
    }
}

/// Passes on one stream until it closes; or until `done`, and then what is in the pipe at that moment. After `ended`,
/// little is left, so it is read without waiting for live readers.
pub(crate) async fn collect(
    ctx: &TaskContext,
    (stream, pipe): (OutputStream, &mut (impl AsyncRead + PipeEnd + Unpin)),
    spill: &Mutex<StreamSpill>,
    (ended, done): (&CancellationToken, &CancellationToken),
    mut note: impl FnMut(&[u8]),
) {
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut left: Option<usize> = None;
    let placeholders = spill.lock().await.placeholders.clone();
    while left != Some(0) {
        let room = left.map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES));
        let is_holding = spill.lock().await.is_holding();
        let read = tokio::select! {
            biased;
            () = done.cancelled(), if left.is_none() => None,
            read = pipe.read(&mut buffer[..room]) => Some(read),
            () = async { sleep(SILENCE_MAX).await }, if cfg!(windows) && left.is_some() => break,
            () = async { sleep(HOLD_PAUSE).await }, if is_holding => {
                spill.lock().await.judge_held(ctx, &[]).await;
                continue;
            }
        };

        let chunk = match read {
            Some(Ok(count @ 1..)) => &buffer[..count],
            Some(_) => break,
            None => {
                left = Some(unread_bytes(&*pipe).unwrap_or(usize::MAX));
                continue;
            }
        };

        left = left.map(|left| left - chunk.len());
        let turn = match &placeholders {
            Some(placeholders) => placeholders.before_output(stream, ended).await,
            None => None,
        };

        spill.lock().await.pass_on(ctx, stream, chunk).await;
        drop(turn);
        note(chunk);
        // Slows the process down to the speed of its live readers, so that slightly slow readers lose nothing.
        while !ended.is_cancelled() && !ctx.has_room() {
            sleep(PAUSE).await;
        }
    }

    spill.lock().await.pass_on(ctx, stream, &[]).await;
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::io::Write;
    use tokio::net::unix::pipe;

    #[tokio::test(start_paused = true)]
    async fn a_reader_that_is_late_loses_nothing_although_the_pipe_stays_open() {
        let ctx = TaskContext::detached("t");
        let whole = OutputSpill::default();
        let (reader, mut writer) = io::pipe().unwrap();
        let written = vec![b'x'; 2 * CHUNK_BYTES];
        writer.write_all(&written).unwrap();
        let mut pumps = PipePumps::new(&ctx, whole.clone());
        // The reader gets no further until the grace is over, as on a very busy device.
        let busy = whole.stdout.lock().await;
        pumps.read(OutputStream::Stdout, pipe::Receiver::from_owned_fd(reader.into()).unwrap());
        let free = async move {
            sleep(2 * PIPE_GRACE).await;
            drop(busy);
        };
        let ((closed, _), ()) = tokio::join!(pumps.finish(), free);
        assert_eq!((closed, ctx.captured().0.bytes.len()), (false, written.len()));
    }
}
