//! Entry points for the fuzz targets: every parser of bytes from peers, by name. Parsers must neither panic nor
//! exceed their memory bounds.

use futures::FutureExt;

use crate::membership::fuzz;
pub use crate::membership::fuzz::{client, key, peer, statements};

/// Parses any bytes.
pub type NetworkFuzzTarget = fn(&[u8]);

/// All parsers of this crate, by name.
pub const ALL: &[(&str, NetworkFuzzTarget)] = &[
    ("link_frames", crate::link::frame::fuzz),
    ("membership", fuzz::secret_proof),
    ("certified_handshake", fuzz::certified),
    ("identify", crate::transport::release_check::fuzz),
    ("invitation", fuzz::invitation),
    ("statements", fuzz::signed_statements),
    ("typed_words", fuzz::typed_words),
    ("name_answer", multicast_dns),
    ("android_resolver", crate::paths::resolver::fuzz),
    ("relay", crate::relay::wire::fuzz),
    ("ticket", ticket),
];

fn multicast_dns(packet: &[u8]) {
    crate::paths::names::fuzz(packet);
    crate::discovery::multicast::packets::fuzz(packet);
}

fn ticket(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(ticket) = text.parse::<crate::JoinTicket>() {
        assert_eq!(
            ticket.to_string().parse::<crate::JoinTicket>().ok(),
            Some(ticket),
            "a parsed ticket must survive encoding"
        );
    }
    if let Ok(ticket) = text.parse::<crate::WordsTicket>() {
        assert_eq!(ticket.to_string().parse().ok(), Some(ticket), "a parsed ticket must survive encoding");
    }
}

/// Reads the given bytes and discards what is written; never waits.
pub(crate) struct FuzzStream<'a>(pub(crate) &'a [u8]);

impl futures::AsyncRead for FuzzStream<'_> {
    fn poll_read(
        mut self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
        buf: &mut [u8],
    ) -> std::task::Poll<std::io::Result<usize>> {
        let length = self.0.len().min(buf.len());
        let (head, rest) = self.0.split_at(length);
        buf[..length].copy_from_slice(head);
        self.0 = rest;
        std::task::Poll::Ready(Ok(length))
    }
}

impl futures::AsyncWrite for FuzzStream<'_> {
    fn poll_write(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
        buf: &[u8],
    ) -> std::task::Poll<std::io::Result<usize>> {
        std::task::Poll::Ready(Ok(buf.len()))
    }

    fn poll_flush(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<std::io::Result<()>> {
        std::task::Poll::Ready(Ok(()))
    }

    fn poll_close(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<std::io::Result<()>> {
        std::task::Poll::Ready(Ok(()))
    }
}

/// Runs a future that must finish without waiting.
pub(crate) fn finish_now<T>(future: impl Future<Output = T>) -> T {
    let done = future.now_or_never();
    assert!(done.is_some(), "the parser waits for input although all of it is there");
    done.unwrap_or_else(|| unreachable!("checked above"))
}

/// tokio's in-memory pipe with the traits of `futures`.
#[cfg(test)]
pub(crate) struct MemoryPipe(pub(crate) tokio::io::DuplexStream);

#[cfg(test)]
mod pipe {
    use super::MemoryPipe;
    use std::{
        io,
        pin::Pin,
        task::{Context, Poll, ready},
    };
    use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

    impl futures::AsyncRead for MemoryPipe {
        fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
            let mut buf = ReadBuf::new(buf);
            ready!(Pin::new(&mut self.0).poll_read(cx, &mut buf))?;
            Poll::Ready(Ok(buf.filled().len()))
        }
    }

    impl futures::AsyncWrite for MemoryPipe {
        fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
            Pin::new(&mut self.0).poll_write(cx, buf)
        }
        fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_flush(cx)
        }
        fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_shutdown(cx)
        }
    }
}
