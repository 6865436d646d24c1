//! Carries many connections over one pair of pipes, for a program of ours whose sandbox allows it no socket.

use rc_node_base::boxed::{self, DuplexIo};
use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};
use yamux::{Config, Connection, Mode, Stream};

/// Several for each of the 1,000 commands that a `map` may have under way, and the most that yamux's window allows.
const CONNECTIONS_MAX: usize = 4_096;

type Connections = mpsc::UnboundedReceiver<Box<dyn DuplexIo>>;

fn multiplexer(pipes: Box<dyn DuplexIo>, mode: Mode) -> Connection<Compat<Box<dyn DuplexIo>>> {
    let mut config = Config::default();
    config.set_max_num_streams(CONNECTIONS_MAX);
    Connection::new(pipes.compat(), config, mode)
}

/// Exchanges a byte. yamux opens no further stream while 256 have had no answer, and some requests take hours.
async fn greeted(stream: Stream) -> io::Result<Box<dyn DuplexIo>> {
    let mut stream = stream.compat();
    stream.write_u8(0).await?;
    stream.read_u8().await?;
    Ok(Box::new(stream))
}

/// The program's end of a tunnel.
#[derive(Debug)]
pub struct TunnelClient(mpsc::UnboundedSender<oneshot::Sender<Stream>>);

impl TunnelClient {
    /// Uses the pipes until they close.
    #[must_use]
    pub fn new(pipes: Box<dyn DuplexIo>) -> Self {
        let (sender, mut requests) = mpsc::unbounded_channel::<oneshot::Sender<Stream>>();
        let mut connection = multiplexer(pipes, Mode::Client);
        let mut waiting = None;
        boxed::spawn(poll_fn(move |cx| {
            loop {
                if waiting.is_none()
                    && let Poll::Ready(request) = requests.poll_recv(cx)
                {
                    waiting = request;
                }

                if waiting.is_some()
                    && let Poll::Ready(stream) = connection.poll_new_outbound(cx)
                {
                    waiting.take().zip(stream.ok()).into_iter().for_each(|(caller, stream)| drop(caller.send(stream)));
                    continue;
                }

                // This moves the bytes of all streams. The node opens none.
                return connection.poll_next_inbound(cx).map(drop);
            }
        }));
        Self(sender)
    }

    /// Opens a connection.
    ///
    /// # Errors
    /// The pipes are closed.
    pub async fn connect(&self) -> io::Result<Box<dyn DuplexIo>> {
        let (caller, stream) = oneshot::channel();
        drop(self.0.send(caller));
        greeted(stream.await.map_err(|_| io::ErrorKind::BrokenPipe)?).await
    }
}

/// The node's end of all tunnels. Their connections wait here for the server.
#[derive(Clone, Debug)]
pub struct TunnelHub {
    sender: mpsc::UnboundedSender<Box<dyn DuplexIo>>,
    connections: Arc<Mutex<Option<Connections>>>,
}

impl Default for TunnelHub {
    fn default() -> Self {
        let (sender, connections) = mpsc::unbounded_channel();
        Self { sender, connections: Arc::new(Mutex::new(Some(connections))) }
    }
}

impl TunnelHub {
    /// All connections from now on; only the first caller gets them.
    #[must_use]
    pub fn connections(&self) -> Option<Connections> {
        self.connections.lock().ok()?.take()
    }

    /// Accepts the connections of one tunnel until its pipes close.
    pub async fn accept(self, pipes: Box<dyn DuplexIo>) {
        let mut connection = multiplexer(pipes, Mode::Server);
        while let Some(Ok(stream)) = poll_fn(|cx| connection.poll_next_inbound(cx)).await {
            let sender = self.sender.clone();
            boxed::spawn(async move { drop(greeted(stream).await.map(|stream| sender.send(stream))) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_thousand_connections_may_wait_for_their_answers() {
        let (program, node) = tokio::io::duplex(4_096);
        let hub = TunnelHub::default();
        let mut accepted = hub.connections().unwrap();
        let served = boxed::spawn(hub.accept(Box::new(node)));
        let client = TunnelClient::new(Box::new(program));

        let mut open = Vec::new();
        for number in 0..1_000 {
            let mut near = client.connect().await.unwrap();
            near.write_u32(number).await.unwrap();
            open.push((near, accepted.recv().await.unwrap()));
        }
        for (number, (_, far)) in (0..).zip(&mut open) {
            assert_eq!(far.read_u32().await.unwrap(), number);
        }

        served.abort();
        assert!(open[0].0.read_u8().await.is_err() && client.connect().await.is_err());
    }
}
