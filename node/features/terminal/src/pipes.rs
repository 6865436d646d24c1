//! The user's side of a command with pipes: passes on every byte as it comes, and the end of the input.
//!
//! The standard streams may be files, which cannot be polled. Threads serve them, and end with the process.

use crate::client::SessionEnd;
use crate::frame::{DATA_BYTES_MAX, FrameReader, TerminalFrame};
use rustix::io::Errno;
use std::io;
use std::os::fd::AsFd;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};

/// Frames that wait in each direction; then their source is no longer read.
const QUEUED_FRAMES: usize = 8;

/// Makes a call that blocks. rsync gives its remote shell sockets that do not.
fn blocking(file: impl AsFd, mut call: impl FnMut() -> Result<usize, Errno>) -> io::Result<usize> {
    loop {
        match call() {
            Err(Errno::AGAIN) => rustix::io::ioctl_fionbio(&file, false)?,
            Err(Errno::INTR) => {}
            done => return Ok(done?),
        }
    }
}

fn read_input(frames: &mpsc::Sender<io::Result<TerminalFrame>>) {
    let mut chunk = [0; DATA_BYTES_MAX];
    loop {
        let frame = match blocking(io::stdin(), || rustix::io::read(io::stdin(), &mut chunk[..])) {
            Ok(0) => Ok(TerminalFrame::InputEnd),
            read => read.map(|length| TerminalFrame::Data(chunk[..length].to_vec())),
        };
        let is_last = !matches!(frame, Ok(TerminalFrame::Data(_)));
        if frames.blocking_send(frame).is_err() || is_last {
            return;
        }
    }
}

fn write_all(file: impl AsFd, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        bytes = &bytes[blocking(&file, || rustix::io::write(&file, bytes))?..];
    }
    Ok(())
}

fn write_output(mut frames: mpsc::Receiver<TerminalFrame>) -> io::Result<SessionEnd> {
    let mut end = SessionEnd::Lost;
    while let Some(frame) = frames.blocking_recv() {
        match frame {
            TerminalFrame::Data(bytes) => write_all(io::stdout(), &bytes)?,
            // There is no place to report this error.
            TerminalFrame::Errors(bytes) => drop(write_all(io::stderr(), &bytes)),
            TerminalFrame::Ended => end = SessionEnd::Ended,
            TerminalFrame::Stopped => end = SessionEnd::Stopped,
            _ => {}
        }
    }
    Ok(end)
}

pub(crate) async fn converse(
    mut frames: FrameReader<impl AsyncRead + Unpin>,
    mut writer: impl AsyncWrite + Unpin,
) -> io::Result<SessionEnd> {
    let (input_sender, mut input) = mpsc::channel(QUEUED_FRAMES);
    let (output, output_receiver) = mpsc::channel(QUEUED_FRAMES);
    let (end_sender, end) = oneshot::channel();
    std::thread::spawn(move || read_input(&input_sender));
    std::thread::spawn(move || drop(end_sender.send(write_output(output_receiver))));

    let send = async {
        // An error of the connection shows when reading, after the rest of the output.
        while let Some(frame) = input.recv().await
            && writer.write_all(&frame?.encode()).await.is_ok()
        {}
        std::future::pending().await
    };
    let receive = async {
        while let Ok(frame) = frames.next().await
            && output.send(frame).await.is_ok()
        {}
        drop(output);
        std::future::pending().await
    };
    tokio::select! {
        failed = send => failed,
        never = receive => never,
        end = end => end.map_err(io::Error::other)?,
    }
}
