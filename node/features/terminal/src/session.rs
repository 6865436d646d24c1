//! The command's side of a terminal: moves bytes between the client and a pseudo-terminal.

use crate::TerminalHub;
use crate::frame::{DATA_BYTES_MAX, FrameReader, TerminalFrame};
use rc_node_base::boxed;
use rc_node_sandbox::{PIPE_GRACE, WindowSize};
use rustix::termios::{Winsize, tcsetwinsize};
use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Time that a command has to end after its terminal has hung up.
const HANGUP_GRACE: Duration = Duration::from_secs(2);

/// A client that waits for its command to start.
pub struct TerminalSession {
    input: FrameReader<ReadHalf<DuplexStream>>,
    output: mpsc::Sender<TerminalFrame>,
    link: JoinHandle<()>,
    size: WindowSize,
    term: String,
}

impl TerminalSession {
    /// Waits for the client that has the key with this hash; `None` if it does not come in time.
    pub async fn accept(hub: &TerminalHub, task: &str, hash: &str) -> Option<Self> {
        let (stream, link) = hub.offer(task, hash);
        let (reader, mut writer) = tokio::io::split(stream);
        let mut input = FrameReader::new(reader);
        let TerminalFrame::Start(size, term) = input.next().await.ok()? else { return None };
        hub.mark_used(task, hash);
        // A task of its own writes, so that no frame is cut off when another one is abandoned.
        let (output, mut frames) = mpsc::channel::<TerminalFrame>(1);
        boxed::spawn(async move {
            while let Some(frame) = frames.recv().await
                && writer.write_all(&frame.encode()).await.is_ok()
            {}
        });
        Some(Self { input, output, link, size, term })
    }

    /// The size of the client's window.
    pub const fn size(&self) -> WindowSize {
        self.size
    }

    /// The client's `TERM`.
    pub fn term(&self) -> &str {
        &self.term
    }

    /// Tells the client that the command has not started.
    pub fn decline(&self) {
        // It is the first frame, so there is room.
        let _ = self.output.try_send(TerminalFrame::NotStarted);
    }

    /// Connects the client to the `master` of a command's pseudo-terminal until `command` returns. The terminal hangs up
    /// on `stop` and when the client is gone; in that case, `kill` is called if the command goes on.
    pub async fn serve<T>(
        self,
        (master, epoch): (OwnedFd, u64),
        stop: impl Future<Output = ()>,
        kill: impl FnOnce(),
        command: impl Future<Output = T>,
    ) -> T {
        let (end, ended) = oneshot::channel();
        let pump = boxed::spawn(async move {
            if let Err(error) = self.pump(master, epoch, ended).await {
                tracing::warn!(%error, "cannot use the terminal of a command");
            }
        });
        let mut command = pin!(command);
        // An error of `end` means that the client is gone.
        tokio::select! {
            biased;
            () = stop => drop(end.send(TerminalFrame::Stopped)),
            done = &mut command => {
                drop(end.send(TerminalFrame::Ended));
                return done;
            }
            _ = pump => match timeout(HANGUP_GRACE, &mut command).await {
                Ok(done) => return done,
                Err(_) => kill(),
            },
        }
        command.await
    }

    async fn pump(mut self, master: OwnedFd, epoch: u64, ended: oneshot::Receiver<TerminalFrame>) -> io::Result<()> {
        rustix::io::ioctl_fionbio(&master, true)?;
        let mut keys = Sender::from_owned_fd_unchecked(master.try_clone()?)?;
        let mut screen = Receiver::from_owned_fd_unchecked(master)?;
        let _ = self.output.try_send(TerminalFrame::Started(epoch));
        let input = async {
            // Errors mean that the command has closed its terminal.
            while let Ok(frame) = self.input.next().await {
                match frame {
                    TerminalFrame::Data(bytes) => drop(keys.write_all(&bytes).await),
                    TerminalFrame::Resize(size) => {
                        let size = Winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 };
                        let _ = tcsetwinsize(&keys, size);
                    }
                    _ => {}
                }
            }
        };
        let output = async {
            copy_output(&mut screen, &self.output, Duration::MAX).await;
            std::future::pending::<()>().await;
        };
        let last = tokio::select! {
            last = ended => last.unwrap_or(TerminalFrame::Stopped),
            () = input => return Ok(()),
            () = output => return Ok(()),
            // The input may wait for a command that does not read.
            _ = &mut self.link => return Ok(()),
        };
        if last == TerminalFrame::Ended {
            copy_output(&mut screen, &self.output, PIPE_GRACE).await;
        }
        drop((keys, screen));
        drop(self.output.send(last).await);
        Ok(())
    }
}

/// Sends output until all processes have closed the terminal, or it is silent for `pause_max`. Nothing is lost if the
/// future is dropped.
async fn copy_output(screen: &mut Receiver, output: &mpsc::Sender<TerminalFrame>, pause_max: Duration) {
    let mut chunk = vec![0; DATA_BYTES_MAX];
    while let Ok(room) = output.reserve().await
        && let Ok(Ok(length @ 1..)) = timeout(pause_max, screen.read(&mut chunk)).await
    {
        room.send(TerminalFrame::Data(chunk[..length].to_vec()));
    }
}
