//! Accepts connections for a service, and chooses a replica for each. The stream to another device begins with the
//! service's name, and that device answers with one byte when its program has accepted the connection.

use rc_node_base::locks::locked;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{FrameFormat, StreamKind, within};
use rc_scheduler::DeviceId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, tcp};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::balance::{ListedReplica, ReplicaKey, ReplicaLoads};
use crate::connections::{ConnectionPlace, ConnectionSet, ConnectionSide, WatchedConnection};
use crate::device_port::ServiceListener;
use crate::hub::{CountedConnection, ReplicaHub};
use crate::link_window::LinkWindow;
use crate::origin::ClientOrigin;
use crate::tunnel;

/// Longest wait of a connection for a replica.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A replica that has not accepted after this time no longer keeps the next one from being asked.
const HEDGE_AFTER: Duration = Duration::from_millis(500);
/// Pause before a replica that has refused is asked again, and after a failed accept.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Connections to one other device. The other half of the streams of a link is for the cluster's own work.
const STREAMS_MAX: usize = 128;
/// Connections of one port; further ones wait in the system's queue.
const CONNECTIONS_MAX: usize = 1024;
const COPY_BYTES: usize = 32 * 1024;
const ACCEPTED: u8 = 1;

/// Knows where the replicas of services are.
#[async_trait]
pub trait ServiceDirectory: Send + Sync {
    /// The replicas on online devices that take connections; `None` if the node is stopping.
    async fn replicas(&self, service: &str) -> Option<Vec<ListedReplica>>;
}

/// The connections between this device and another one.
#[derive(Debug)]
struct PeerLane {
    window: LinkWindow,
    streams: Arc<ConnectionSet>,
}

struct SharedForwarder {
    me: DeviceId,
    network: Arc<dyn PeerNetwork>,
    hub: ReplicaHub,
    changes: watch::Sender<()>,
    lanes: Mutex<BTreeMap<DeviceId, Arc<PeerLane>>>,
    loads: Mutex<ReplicaLoads>,
}

/// Carries connections to and from this device; cheap to clone.
#[derive(Clone)]
pub struct ServiceForwarder(Arc<SharedForwarder>);

impl std::fmt::Debug for ServiceForwarder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ServiceForwarder")
    }
}

/// Counts a connection in [`ReplicaLoads`] until it is dropped.
struct ChosenReplica(ServiceForwarder, ReplicaKey);

impl Drop for ChosenReplica {
    fn drop(&mut self) {
        locked(&self.0.0.loads).close(&self.1);
    }
}

/// A connection that a program has accepted.
enum UpstreamEnd {
    Here(TcpStream, CountedConnection),
    There(Box<dyn PeerStream>, Arc<PeerLane>, ConnectionPlace),
}

/// Opens a port for [`ServiceForwarder::forward`].
///
/// # Errors
/// The system refuses.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // On Windows this would share the port with another program.
    socket.set_reuseaddr(cfg!(unix))?;
    socket.set_keepalive(true)?;
    socket.bind(address)?;
    socket.listen(1024)
}

/// Copies what one side sends to the other side on this device, and then its end.
async fn copy(
    mut from: tcp::ReadHalf<'_>,
    mut to: tcp::WriteHalf<'_>,
    side: ConnectionSide,
    connection: &WatchedConnection,
) -> io::Result<()> {
    let mut buffer = vec![0; COPY_BYTES];
    loop {
        let length = from.read(&mut buffer).await?;
        connection.sent(side, length);
        if length == 0 {
            // The other side may have closed already.
            return to.shutdown().await.or(Ok(()));
        }
        to.write_all(&buffer[..length]).await?;
    }
}

impl ServiceForwarder {
    /// The forwarder of the device `me`, which has the replicas in `hub`.
    pub fn new(me: DeviceId, network: Arc<dyn PeerNetwork>, hub: ReplicaHub) -> Self {
        let (changes, lanes, loads) = Default::default();
        Self(Arc::new(SharedForwarder { me, network, hub, changes, lanes, loads }))
    }

    /// The replicas on this device.
    pub fn hub(&self) -> &ReplicaHub {
        &self.0.hub
    }

    /// The signal that the [`ServiceDirectory`] may have other answers now.
    pub fn changes(&self) -> &watch::Sender<()> {
        &self.0.changes
    }

    fn lane(&self, device: DeviceId) -> Arc<PeerLane> {
        let new = || Arc::new(PeerLane { window: LinkWindow::default(), streams: ConnectionSet::new(STREAMS_MAX) });
        Arc::clone(locked(&self.0.lanes).entry(device).or_insert_with(new))
    }

    /// Serves a stream that another device has opened, after its first byte.
    pub async fn serve(&self, peer: DeviceId, origin: ClientOrigin, mut link: Box<dyn PeerStream>) {
        let connection = WatchedConnection::new(origin);
        let connect = async {
            let service = String::from_utf8(FrameFormat::Short.read(&mut link).await?).map_err(io::Error::other)?;
            let connected = self.0.hub.connect(&service, &connection).await.ok_or(io::ErrorKind::NotFound)?;
            link.write_u8(ACCEPTED).await?;
            link.flush().await.map(|()| connected)
        };
        if let Ok((socket, _counted)) = within(WAIT_MAX, connect).await {
            tunnel::carry((ConnectionSide::Program, socket), link, &self.lane(peer).window, &connection).await;
        }
    }

    /// Carries the connections of a port to a service. Dropping the future closes the port and these connections.
    /// Returns if the port is lost.
    pub async fn forward(self, listener: ServiceListener, service: Arc<str>, directory: Arc<dyn ServiceDirectory>) {
        self.forward_until(listener, service, directory, std::future::pending()).await;
    }

    /// The same until the program that uses the port has `ended`. What it has sent by then is still delivered.
    pub async fn forward_until(
        self,
        mut listener: ServiceListener,
        service: Arc<str>,
        directory: Arc<dyn ServiceDirectory>,
        ended: impl Future<Output = ()>,
    ) {
        let mut tasks = JoinSet::new();
        let open = ConnectionSet::new(CONNECTIONS_MAX);
        // Its last connection may still be in the system's queue.
        let mut closing = std::pin::pin!(ended.then(|()| sleep(RETRY_PAUSE)));
        loop {
            tokio::select! {
                () = &mut closing => break,
                Some(_) = tasks.join_next() => {}
                accepted = listener.accept() => match accepted {
                    Some(Ok((client, origin))) => {
                        let connection = WatchedConnection::new(origin);
                        let place = open.admit(&connection).await;
                        let carry = self.clone().carry(client, connection, Arc::clone(&service), Arc::clone(&directory));
                        tasks.spawn(carry.map(|()| drop(place)));
                    }
                    Some(Err(_)) => sleep(RETRY_PAUSE).await,
                    None => break,
                },
            }
        }

        drop(listener);
        drop(timeout(WAIT_MAX, tasks.join_all()).await);
    }

    async fn carry(
        self,
        mut client: TcpStream,
        connection: Arc<WatchedConnection>,
        service: Arc<str>,
        directory: Arc<dyn ServiceDirectory>,
    ) {
        drop(client.set_nodelay(true));
        match timeout(WAIT_MAX, self.reach(&service, &connection, &*directory)).await.ok().flatten() {
            Some((UpstreamEnd::There(link, lane, _place), _chosen)) => {
                tunnel::carry((ConnectionSide::Client, client), link, &lane.window, &connection).await;
            }
            Some((UpstreamEnd::Here(mut program, _counted), _chosen)) => {
                connection.accepted();
                let (from_client, to_client) = client.split();
                let (from_program, to_program) = program.split();
                let requests = copy(from_client, to_program, ConnectionSide::Client, &connection);
                let answers = copy(from_program, to_client, ConnectionSide::Program, &connection);
                let copied = connection.displaced.run_until_cancelled(async { tokio::try_join!(requests, answers) });
                if !matches!(copied.await, Some(Ok(_))) {
                    drop((client.set_zero_linger(), program.set_zero_linger()));
                }
            }
            None => {
                tracing::debug!(%service, "closed a connection for which no replica became ready");
                drop(client.set_zero_linger());
            }
        }
    }

    /// Asks replicas until one accepts. No byte of the client has been read by then, so nothing is repeated.
    async fn reach(
        &self,
        service: &Arc<str>,
        connection: &Arc<WatchedConnection>,
        directory: &dyn ServiceDirectory,
    ) -> Option<(UpstreamEnd, ChosenReplica)> {
        let mut asked = BTreeSet::new();
        let mut refused = BTreeSet::new();
        let mut answers = FuturesUnordered::new();
        let mut changes = self.0.changes.subscribe();
        let mut hedge_at = Instant::now();
        loop {
            let mut listed = directory.replicas(service).await?;
            let is_waiting = listed.iter().any(|replica| asked.contains(&replica.device));
            listed.retain(|it| !asked.contains(&it.device) && !refused.contains(&it.device));
            // One connection starts one idle program, however long that takes.
            listed.retain(|it| !is_waiting || (!it.is_idle && Instant::now() >= hedge_at));
            if let Some(chosen) = self.choose(service, &listed) {
                let device = chosen.1.1;
                let kind = match connection.origin {
                    ClientOrigin::Member => StreamKind::MemberForward,
                    _ => StreamKind::Forward,
                };

                asked.insert(device);
                answers.push(async move {
                    (device, self.ask(device, kind, service, connection).await.map(|end| (end, chosen)))
                });
                hedge_at = Instant::now() + HEDGE_AFTER;
            }

            tokio::select! {
                Some((device, answer)) = answers.next() => {
                    if answer.is_some() {
                        return answer;
                    }
                    asked.remove(&device);
                    refused.insert(device);
                }
                () = sleep_until(hedge_at), if !asked.is_empty() && Instant::now() < hedge_at => {}
                () = sleep(RETRY_PAUSE), if !refused.is_empty() => refused.clear(),
                _ = changes.changed() => refused.clear(),
            }
        }
    }

    fn choose(&self, service: &Arc<str>, listed: &[ListedReplica]) -> Option<ChosenReplica> {
        let key = locked(&self.0.loads).open(service, listed)?;
        Some(ChosenReplica(self.clone(), key))
    }

    async fn ask(
        &self,
        device: DeviceId,
        kind: StreamKind,
        service: &str,
        connection: &Arc<WatchedConnection>,
    ) -> Option<UpstreamEnd> {
        if device == self.0.me {
            let (program, counted) = self.0.hub.connect(service, connection).await?;
            return Some(UpstreamEnd::Here(program, counted));
        }
        let lane = self.lane(device);
        let mut request = Vec::new();
        let place = lane.streams.admit(connection).await;
        let mut link = self.0.network.open(device).await.ok()?;
        FrameFormat::Short.append(&mut request, service.as_bytes()).ok()?;
        kind.begin(&mut link, &request).await.ok()?;
        (link.read_u8().await.ok()? == ACCEPTED).then(|| UpstreamEnd::There(link, lane, place))
    }
}
