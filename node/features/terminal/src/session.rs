//! The command's side of a terminal: moves bytes between the client and a pseudo-terminal, or three pipes.

use crate::TerminalHub;
use crate::frame::{DATA_BYTES_MAX, FrameReader, TerminalFrame};
use rc_node_base::boxed;
use rc_node_sandbox::{PIPE_GRACE, SandboxedProcess, WindowSize};
use rustix::termios::{Winsize, tcsetwinsize};
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Time that a command has to end after its terminal has hung up.
const HANGUP_GRACE: Duration = Duration::from_secs(2);
/// Each of two streams reserves the room for a frame while it waits for output, and a probe needs the third.
const QUEUED_FRAMES: usize = 3;
/// The pause between two probes of a client whose input is not read.
const PROBE_PAUSE: Duration = Duration::from_secs(1);

/// The node's ends of a command's standard streams.
pub struct CommandStreams {
    input: Sender,
    output: Receiver,
    /// `None` for a pseudo-terminal.
    errors: Option<Receiver>,
}

impl CommandStreams {
    /// Takes the pseudo-terminal of a process, or else its pipes.
    ///
    /// # Errors
    /// The process has neither, or the node has too many open files.
    pub fn take(process: &mut SandboxedProcess) -> io::Result<Self> {
        if let Some(master) = process.take_terminal() {
            rustix::io::ioctl_fionbio(&master, true)?;
            let input = Sender::from_owned_fd_unchecked(master.try_clone()?)?;
            return Ok(Self { input, output: Receiver::from_owned_fd_unchecked(master)?, errors: None });
        }

        let missing = io::ErrorKind::NotConnected;
        Ok(Self {
            input: Sender::from_owned_fd(process.stdin.take().ok_or(missing)?.into_owned_fd()?)?,
            output: Receiver::from_owned_fd(process.stdout.take().ok_or(missing)?.into_owned_fd()?)?,
            errors: Some(Receiver::from_owned_fd(process.stderr.take().ok_or(missing)?.into_owned_fd()?)?),
        })
    }
}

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
        let (output, mut frames) = mpsc::channel::<TerminalFrame>(QUEUED_FRAMES);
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

    /// Connects the client to the streams of a command until `command` returns. The terminal hangs up
    /// on `stop` and when the client is gone; in that case, `kill` is called if the command goes on.
    pub async fn serve<T>(
        self,
        (streams, epoch): (io::Result<CommandStreams>, u64),
        stop: impl Future<Output = ()>,
        kill: impl FnOnce(),
        command: impl Future<Output = T>,
    ) -> T {
        let (end, ended) = oneshot::channel();
        let pump = boxed::spawn(async move {
            match streams {
                Ok(streams) => self.pump(streams, epoch, ended).await,
                Err(error) => tracing::warn!(%error, "cannot use the terminal of a command"),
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

    async fn pump(mut self, streams: CommandStreams, epoch: u64, ended: oneshot::Receiver<TerminalFrame>) {
        let CommandStreams { input: keys, output: mut screen, mut errors } = streams;
        let mut keys = Some(keys);
        let _ = self.output.try_send(TerminalFrame::Started(epoch));
        let input = async {
            // Errors mean that the command has closed its terminal.
            while let Ok(frame) = self.input.next().await {
                let Some(open) = &mut keys else { continue };
                match frame {
                    TerminalFrame::Data(bytes) => tokio::select! {
                        _ = open.write_all(&bytes) => {}
                        () = probe_client(&self.output) => {}
                    },
                    TerminalFrame::InputEnd => keys = None,
                    TerminalFrame::Resize(size) => {
                        let size = Winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 };
                        let _ = tcsetwinsize(&*open, size);
                    }
                    _ => {}
                }
            }
        };

        let output = async {
            copy_outputs(&mut screen, errors.as_mut(), &self.output, Duration::MAX).await;
            std::future::pending::<()>().await;
        };
        let last = tokio::select! {
            last = ended => last.unwrap_or(TerminalFrame::Stopped),
            () = input => return,
            () = output => return,
            // The input may wait for a command that does not read.
            _ = &mut self.link => return,
        };

        if last == TerminalFrame::Ended {
            copy_outputs(&mut screen, errors.as_mut(), &self.output, PIPE_GRACE).await;
        }

        drop((keys, screen, errors));
        drop(self.output.send(last).await);
    }
}

/// Sends empty frames for ever. Behind unread input, the client's node notices only by writing that the client is gone.
async fn probe_client(output: &mpsc::Sender<TerminalFrame>) {
    loop {
        tokio::time::sleep(PROBE_PAUSE).await;
        drop(output.try_send(TerminalFrame::Data(Vec::new())));
    }
}

async fn copy_outputs(
    screen: &mut Receiver,
    errors: Option<&mut Receiver>,
    output: &mpsc::Sender<TerminalFrame>,
    pause_max: Duration,
) {
    let errors = async {
        if let Some(errors) = errors {
            copy_output(errors, TerminalFrame::Errors, output, pause_max).await;
        }
    };
    tokio::join!(copy_output(screen, TerminalFrame::Data, output, pause_max), errors);
}

/// Sends output until all processes have closed the terminal, or it is silent for `pause_max`. Nothing is lost if the
/// future is dropped.
async fn copy_output(
    screen: &mut Receiver,
    frame: fn(Vec<u8>) -> TerminalFrame,
    output: &mpsc::Sender<TerminalFrame>,
    pause_max: Duration,
) {
    let mut chunk = vec![0; DATA_BYTES_MAX];
    while let Ok(room) = output.reserve().await
        && let Ok(Ok(length @ 1..)) = timeout(pause_max, screen.read(&mut chunk)).await
    {
        room.send(frame(chunk[..length].to_vec()));
    }
}
