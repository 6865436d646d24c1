//! The user's side of a terminal: puts the terminal of standard input into raw mode, and passes on keys, output and the
//! size of the window.

use crate::frame::{DATA_BYTES_MAX, FrameReader, TerminalFrame};
use rc_node_sandbox::WindowSize;
use rc_node_streams::network::PeerStream;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};

/// Undoes the modes of a full-screen program that was cut off: alternate screen, hidden cursor, colours, reports of the
/// mouse, bracketed paste, and the application modes of the keys.
const RESET: &[u8] =
    b"\x1b[?1047l\x1b[?25h\x1b[0m\x1b[?1000l\x1b[?1002l\x1b[?1003l\x1b[?1006l\x1b[?2004l\x1b[?1l\x1b>\r\n";

/// The escape counts after this time without further input, and only in a short read. Otherwise it is part of a paste.
const ESCAPE_PAUSE: Duration = Duration::from_millis(200);
const TYPED_BYTES_MAX: usize = 64;

/// The answer to a request for a terminal.
pub enum SessionStart {
    /// The command runs.
    Started(TerminalClient),
    /// A device could not start it; another one may.
    Declined,
    /// The task has ended, or was cancelled.
    Closed,
}

/// How a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionEnd {
    /// The command has ended.
    Ended,
    /// Its device is stopping it.
    Stopped,
    /// The user has typed `~.`, or the terminal is gone.
    Closed,
    /// The connection is lost for good.
    Lost,
}

/// The connection to a command that runs on a terminal.
pub struct TerminalClient {
    frames: FrameReader<ReadHalf<Box<dyn PeerStream>>>,
    writer: WriteHalf<Box<dyn PeerStream>>,
    epoch: u64,
}

impl TerminalClient {
    /// Waits until the command at the other end of a stream starts. The terminal stays as it is.
    pub async fn start(stream: Box<dyn PeerStream>) -> SessionStart {
        let (reader, mut writer) = tokio::io::split(stream);
        let term = std::env::var("TERM").unwrap_or_else(|_| "dumb".to_owned());
        // An error shows when reading.
        let _ = writer.write_all(&TerminalFrame::Start(window(), term).encode()).await;
        let mut frames = FrameReader::new(reader);
        match frames.next().await {
            Ok(TerminalFrame::Started(epoch)) => SessionStart::Started(Self { frames, writer, epoch }),
            Ok(TerminalFrame::NotStarted) => {
                // The node cancels the task of a client that leaves first.
                while frames.next().await.is_ok() {}
                SessionStart::Declined
            }
            _ => SessionStart::Closed,
        }
    }

    /// The epoch of the lease under which the command has started.
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Connects the standard streams of this process to a command that has pipes.
    ///
    /// # Errors
    /// Standard input cannot be read, or standard output cannot be written.
    pub async fn run_with_pipes(self) -> io::Result<SessionEnd> {
        crate::pipes::converse(self.frames, self.writer).await
    }

    /// Gives the terminal to the command. It is restored on return, and when the future is dropped.
    ///
    /// # Errors
    /// The terminal cannot be set up, or standard output cannot be written.
    pub async fn run(self) -> io::Result<SessionEnd> {
        let Self { mut frames, mut writer, .. } = self;
        let mut resized = signal(SignalKind::window_change())?;
        let mut mode = RawMode::enter()?;
        let keyboard = Receiver::from_owned_fd_unchecked(io::stdin().as_fd().try_clone_to_owned()?)?;
        let input = async {
            let mut escape = EscapeDetector::default();
            let mut frame = TerminalFrame::Resize(window());
            loop {
                // An error shows when reading, after the rest of the output.
                let _ = writer.write_all(&frame.encode()).await;
                frame = tokio::select! {
                    biased;
                    _ = resized.recv() => TerminalFrame::Resize(window()),
                    keys = read_keys(&keyboard) => match keys {
                        Ok(keys) if !keys.is_empty() => {
                            escape.note(&keys);
                            TerminalFrame::Data(keys)
                        }
                        _ => return SessionEnd::Closed,
                    },
                    () = tokio::time::sleep(ESCAPE_PAUSE), if escape.is_typed() => return SessionEnd::Closed,
                };
            }
        };

        let output = async {
            let mut screen = tokio::io::stdout();
            let mut end = SessionEnd::Lost;
            while let Ok(frame) = frames.next().await {
                match frame {
                    TerminalFrame::Data(bytes) => {
                        screen.write_all(&bytes).await?;
                        screen.flush().await?;
                    }
                    TerminalFrame::Ended => end = SessionEnd::Ended,
                    TerminalFrame::Stopped => end = SessionEnd::Stopped,
                    _ => {}
                }
            }
            io::Result::Ok(end)
        };

        let end = tokio::select! { end = input => end, end = output => end? };
        mode.is_cut_off = end != SessionEnd::Ended;
        Ok(end)
    }
}

fn window() -> WindowSize {
    tcgetwinsize(io::stdin()).map_or(WindowSize::new(0, 0), |size| WindowSize::new(size.ws_row, size.ws_col))
}

/// Reads only what is there already. A waiting thread would take a key after the session, and a file that does not
/// block would be one for the user's shell, too.
async fn read_keys(keyboard: &Receiver) -> io::Result<Vec<u8>> {
    loop {
        keyboard.readable().await?;
        let read = keyboard.try_io(|| {
            if rustix::io::ioctl_fionread(keyboard)? == 0 {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let mut keys = vec![0; DATA_BYTES_MAX];
            let length = rustix::io::retry_on_intr(|| rustix::io::read(keyboard, &mut keys[..]))?;
            keys.truncate(length);
            Ok(keys)
        });
        if !read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            return read;
        }
    }
}

/// Finds `~.` at the beginning of a line. Holds no key back, so all other input arrives unchanged.
pub(crate) struct EscapeDetector([u8; 4]);

impl Default for EscapeDetector {
    fn default() -> Self {
        Self([b'\r'; 4])
    }
}

impl EscapeDetector {
    /// Notes keys that were read together.
    pub(crate) fn note(&mut self, keys: &[u8]) {
        keys.iter().for_each(|key| self.0 = [self.0[1], self.0[2], self.0[3], *key]);
        if keys.len() > TYPED_BYTES_MAX {
            self.0[..3].fill(0);
        }
    }

    /// Whether the last keys are the escape, with or without Enter.
    pub(crate) const fn is_typed(&self) -> bool {
        matches!(self.0, [_, b'\r' | b'\n', b'~', b'.'] | [b'\r' | b'\n', b'~', b'.', b'\r'])
    }
}

/// Restores the terminal when it is dropped.
struct RawMode {
    before: Termios,
    /// The command had no chance to undo its modes.
    is_cut_off: bool,
}

impl RawMode {
    fn enter() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        raw.make_raw();
        // Keeps the keys that were typed ahead.
        tcsetattr(io::stdin(), OptionalActions::Drain, &raw)?;
        Ok(Self { before, is_cut_off: true })
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        // Errors mean that the terminal is gone.
        let mut screen = io::stdout();
        if self.is_cut_off && screen.is_terminal() {
            let _ = screen.write_all(RESET).and_then(|()| screen.flush());
        }
        let _ = tcsetattr(io::stdin(), OptionalActions::Drain, &self.before);
    }
}
