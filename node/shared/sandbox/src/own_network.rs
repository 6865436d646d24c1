//! Lets the node reach a program that has a network of its own. The init process of the program's cell makes sockets
//! there, and sends them to the node.

use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;

use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, UnixStream};
use tokio::sync::Mutex;

/// Makes TCP sockets in the network of one program.
#[derive(Debug)]
pub struct SocketSource(Mutex<SourceChannel>);

#[derive(Debug)]
struct SourceChannel {
    stream: UnixStream,
    /// A caller has left before its answer came.
    is_answer_due: bool,
}

impl SocketSource {
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has cells"))]
    pub(crate) fn new(stream: std::os::unix::net::UnixStream) -> io::Result<Self> {
        stream.set_nonblocking(true)?;
        Ok(Self(Mutex::new(SourceChannel { stream: UnixStream::from_std(stream)?, is_answer_due: false })))
    }

    /// A socket that is not connected yet.
    ///
    /// # Errors
    /// The program has ended, or its network has no such sockets.
    pub async fn socket(&self, is_v6: bool) -> io::Result<TcpSocket> {
        let mut channel = self.0.lock().await;
        if channel.is_answer_due {
            channel.receive().await?;
        }
        channel.stream.write_u8(is_v6.into()).await?;
        channel.is_answer_due = true;
        let socket = channel.receive().await?.ok_or(io::ErrorKind::Unsupported)?;
        Ok(TcpSocket::from_std_stream(socket.into()))
    }

    /// The next socket for [`listeners`](crate::ProgramChannels::listeners). They come before all others.
    ///
    /// # Errors
    /// There is no further one.
    pub async fn listener(&self) -> io::Result<TcpListener> {
        let socket = self.0.lock().await.receive().await?.ok_or(io::ErrorKind::Unsupported)?;
        let listener = std::net::TcpListener::from(socket);
        listener.set_nonblocking(true)?;
        TcpListener::from_std(listener)
    }
}

impl SourceChannel {
    /// An answer is one byte, with the socket if there is one.
    async fn receive(&mut self) -> io::Result<Option<OwnedFd>> {
        #[cfg(target_os = "linux")]
        let flags = RecvFlags::CMSG_CLOEXEC;
        #[cfg(not(target_os = "linux"))]
        let flags = RecvFlags::empty();
        let read = || {
            let mut room = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let mut beside = RecvAncillaryBuffer::new(&mut room);
            if recvmsg(&self.stream, &mut [IoSliceMut::new(&mut [0])], &mut beside, flags)?.bytes == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok(beside.drain().find_map(|message| match message {
                RecvAncillaryMessage::ScmRights(mut files) => files.next(),
                _ => None,
            }))
        };

        let socket = self.stream.async_io(Interest::READABLE, read).await?;
        self.is_answer_due = false;
        Ok(socket)
    }
}
