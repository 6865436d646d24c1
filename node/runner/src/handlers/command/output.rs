//! Feeds a process's stdin and reads its stdout and stderr at the same time, so that no full pipe can block either
//! side. Output beyond the cap is read and dropped.

use rc_node_base::boxed;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

use super::output_spill::{OutputSpill, StreamSpill};
use rc_node_model::handler::{OutputStream, TaskContext};
use rc_node_sandbox::{PIPE_GRACE, SandboxedProcess};

/// Small, because up to a thousand chunks may wait for a live reader.
pub(super) const CHUNK_BYTES: usize = 8 * 1024;

/// Pause before checking again whether live readers have caught up.
pub(super) const PAUSE: Duration = Duration::from_millis(2);

/// Data for a process's stdin.
#[derive(Debug)]
pub(super) enum StdinFeed {
    Bytes(Vec<u8>),
    File(PathBuf),
}

async fn feed(path: &Path, pipe: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    let mut file = tokio::fs::File::open(path).await?;
    tokio::io::copy(&mut file, pipe).await.map(drop)
}

/// The tasks that move data through the pipes. Dropping this aborts them.
pub(super) struct PipePumps {
    readers: Vec<JoinHandle<()>>,
    /// Set when the process has ended. What is left in the pipes is little, so it is read without waiting for live
    /// readers.
    ended: Arc<AtomicBool>,
    writer: Option<JoinHandle<()>>,
    whole: OutputSpill,
    ctx: TaskContext,
}

impl PipePumps {
    /// Takes the pipes of a process and moves data until they close. `whole` may have earlier output.
    pub(super) fn start(
        ctx: &TaskContext,
        process: &mut SandboxedProcess,
        input: Option<StdinFeed>,
        whole: OutputSpill,
    ) -> Self {
        let mut readers = Vec::with_capacity(2);
        let ended = Arc::new(AtomicBool::new(false));
        let (out, err) = (process.stdout.take(), process.stderr.take());
        let (ctx, last) = (|| ctx.clone(), || Arc::clone(&ended));
        readers.extend(
            out.map(|pipe| boxed::spawn(read(ctx(), OutputStream::Stdout, pipe, last(), whole.stdout.clone()))),
        );
        readers.extend(
            err.map(|pipe| boxed::spawn(read(ctx(), OutputStream::Stderr, pipe, last(), whole.stderr.clone()))),
        );
        let writer = process.stdin.take().zip(input).map(|(mut pipe, input)| {
            boxed::spawn(async move {
                // An error means that the process closed its stdin early, which it may do.
                let _ = match input {
                    StdinFeed::Bytes(bytes) => pipe.write_all(&bytes).await,
                    StdinFeed::File(path) => feed(&path, &mut pipe).await,
                };
            })
        });
        Self { readers, ended, writer, whole, ctx: ctx() }
    }

    /// Reads until the pipes close, for at most [`PIPE_GRACE`]. Returns whether they closed, and long output.
    pub(super) async fn finish(mut self) -> (bool, OutputSpill) {
        self.ended.store(true, Ordering::Relaxed);
        let until = Instant::now() + PIPE_GRACE;
        let mut closed = true;
        for reader in &mut self.readers {
            closed &= timeout_at(until, reader).await.is_ok();
        }
        if !closed && self.ctx.hidden_values().is_some() {
            // The masks hold back output that might begin a secret.
            self.readers.iter().for_each(JoinHandle::abort);
            self.whole.stdout.lock().await.pass_on(&self.ctx, OutputStream::Stdout, &[]).await;
            self.whole.stderr.lock().await.pass_on(&self.ctx, OutputStream::Stderr, &[]).await;
        }
        (closed, self.whole.clone())
    }
}

impl Drop for PipePumps {
    fn drop(&mut self) {
        self.readers.iter().chain(&self.writer).for_each(JoinHandle::abort);
    }
}

async fn read(
    ctx: TaskContext,
    stream: OutputStream,
    mut pipe: impl AsyncRead + Unpin,
    ended: Arc<AtomicBool>,
    spill: Arc<Mutex<StreamSpill>>,
) {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let Ok(n @ 1..) = pipe.read(&mut chunk).await {
        spill.lock().await.pass_on(&ctx, stream, &chunk[..n]).await;
        // Slows the process down to the speed of its live readers, so that slightly slow readers lose nothing.
        while !ended.load(Ordering::Relaxed) && !ctx.has_room() {
            sleep(PAUSE).await;
        }
    }
    spill.lock().await.pass_on(&ctx, stream, &[]).await;
}
