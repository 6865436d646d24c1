//! Builds and starts the node's network: transport, protocols, listeners and event loop.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, StreamProtocol, Swarm, TransportError,
    connection_limits::{self, ConnectionLimits},
    swarm,
};
use tokio::sync::mpsc;

use crate::behaviour::NodeBehaviour;
use crate::config::{NetworkConfig, NetworkLimits};
use crate::error::StartError;
use crate::event::NetworkEvent;
use crate::event_loop::EventLoop;
use crate::listeners::ListenerSet;
use crate::reachability::outcome::is_taken;
use crate::{
    client::{NetworkClient, NetworkShared},
    discovery::{MulticastState, addresses, protocols},
    exchange, gossip,
    inbox::{EventReceiver, EventSender},
    link,
    membership::{self, LocalMembership},
    paths::{DialTarget, LocalPaths, new_socket},
    relay, transport,
};

/// Commands waiting for the network task.
const COMMANDS_MAX: usize = 256;
/// Connections without a stream are closed after this time. The link's stream keeps a used connection open.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// Connections to one peer, including those that are closing.
const CONNECTIONS_PER_PEER_MAX: u32 = 8;
/// How many times to try a port that is taken: a process that was just killed may hold it for a moment.
const PORT_TRIES: u32 = 20;
const PORT_PAUSE: Duration = Duration::from_millis(100);

/// Starts the network: one task that runs until [`NetworkClient::shutdown`], or until the [`NetworkClient`] or the
/// [`EventReceiver`] are dropped.
///
/// Must be called within a tokio runtime with time and I/O enabled. Takes up to 2 s when a port is taken.
///
/// # Errors
/// When the node cannot listen anywhere, or another program uses one of its ports; nothing is left running then.
pub async fn start(config: NetworkConfig) -> Result<(NetworkClient, EventReceiver), StartError> {
    let (queries, relay_queries) = relay::channel();
    start_with_relays(config, queries, relay_queries).await
}

/// Like [`start`], with the channel through which relays and lists of members reach the event loop.
pub(crate) async fn start_with_relays(
    config: NetworkConfig,
    queries: relay::RelayQuerySender,
    relay_queries: mpsc::Receiver<relay::RelayQuery>,
) -> Result<(NetworkClient, EventReceiver), StartError> {
    let limits = &config.limits;
    if limits.frame_bytes_max > u32::MAX as usize {
        return Err(StartError::Limits("the largest frame must be below 4 GiB".to_owned()));
    }

    let me = config.keypair.public().to_peer_id();
    let revoked = config.revoked.iter().copied();
    let membership = LocalMembership::new(&config.secret, me, revoked, limits.revoked_max);
    let membership = Arc::new(membership.with_statements(config.statements.clone(), config.promised));

    let (relay_transport, arrivals) = relay::transport::RelayTransport::new(queries.clone());
    let relays = relay::server::RelayServer::new(me, queries, arrivals);
    let paths = Arc::new(LocalPaths::default());
    let mut swarm = build(&config, &membership, relay_transport, Arc::clone(&paths))?;

    for address in config.peers.iter().filter(|address| DialTarget::parse(address).is_none()) {
        tracing::warn!(%address, "this --peer address has no effect: only a host with a TCP port can be dialled");
    }
    for address in &config.listen {
        wait_for_port(address).await?;
    }

    let now = Instant::now();
    let (listeners, first_events) = listen(&mut swarm, &config.listen, now)?;
    let multicast = MulticastState { is_on: config.mdns, ..MulticastState::default() };

    let bytes_max = limits.inbox_bytes_max.max(limits.frame_bytes_max);
    let (inbox, events) = EventSender::new(limits.inbox_events_max, bytes_max);
    let (commands, commands_receiver) = mpsc::channel(COMMANDS_MAX);
    let shared = Arc::new(NetworkShared::new(limits, multicast, paths));
    let (incoming, incoming_slot) = exchange::channel();
    let client = NetworkClient::new(me, commands, Arc::clone(&shared), incoming_slot, Arc::clone(&membership));

    let mut event_loop = EventLoop::new(
        swarm,
        membership,
        listeners,
        inbox,
        commands_receiver,
        shared,
        incoming,
        relays,
        relay_queries,
        &config,
        now,
    );
    event_loop.report(first_events);
    tokio::spawn(event_loop.run());
    Ok((client, events))
}

/// Builds the swarm, not yet listening.
fn build(
    config: &NetworkConfig,
    membership: &Arc<LocalMembership>,
    relays: relay::transport::RelayTransport,
    paths: Arc<LocalPaths>,
) -> Result<Swarm<NodeBehaviour>, StartError> {
    let transport = transport::build(&config.keypair, Arc::clone(membership), &config.limits, relays, paths)?;
    let behaviour = behaviour(config)?;
    let swarm_config = swarm::Config::with_tokio_executor().with_idle_connection_timeout(IDLE_TIMEOUT);
    Ok(Swarm::new(transport, behaviour, config.keypair.public().to_peer_id(), swarm_config))
}

fn behaviour(config: &NetworkConfig) -> Result<NodeBehaviour, StartError> {
    let limits = &config.limits;
    let me = config.keypair.public().to_peer_id();
    let prefix = membership::protocol_prefix(&config.secret);

    Ok(NodeBehaviour {
        limits: connection_limits::Behaviour::new(connection_limits(limits)),
        links: link::streams::StreamBehaviour::new(stream_protocol(&prefix, "link")?, link::streams::WAITING_MAX),
        exchanges: link::streams::StreamBehaviour::new(stream_protocol(&prefix, "exchange")?, exchange::WAITING_MAX)
            .with_open_time_max(exchange::OPEN_TIME_MAX),
        relays: link::streams::StreamBehaviour::new(stream_protocol(&prefix, "relay")?, relay::WAITING_MAX),
        gossip: gossip::build(&prefix, limits.gossip_bytes_max).map_err(StartError::Limits)?,
        identify: protocols::identify(&config.keypair, &prefix),
        kademlia: protocols::kademlia(me, stream_protocol(&prefix, "kad")?),
        // The event loop starts multicast DNS, because its kind depends on the interfaces.
        mdns_ipv4: None.into(),
        mdns_ipv6: None.into(),
    })
}

fn stream_protocol(prefix: &str, name: &str) -> Result<StreamProtocol, StartError> {
    StreamProtocol::try_from_owned(format!("{prefix}/{name}/1")).map_err(|error| StartError::Limits(error.to_string()))
}

fn connection_limits(limits: &NetworkLimits) -> ConnectionLimits {
    // This node dials up to `connections_max` members, and half as many again may connect to it.
    let connections = u32::try_from(limits.connections_max.saturating_mul(3) / 2).unwrap_or(u32::MAX).max(1);
    let pending = u32::try_from(limits.pending_inbound_max).unwrap_or(u32::MAX);
    ConnectionLimits::default()
        .with_max_pending_incoming(Some(pending))
        // Twice the limit, because a peer has two connections while it moves from one to the other.
        .with_max_established(Some(connections.saturating_mul(2)))
        .with_max_established_per_peer(Some(CONNECTIONS_PER_PEER_MAX))
}

/// Opens all listeners. One that works is enough; the others are retried later.
fn listen(
    swarm: &mut Swarm<NodeBehaviour>,
    addresses: &[Multiaddr],
    now: Instant,
) -> Result<(ListenerSet, Vec<NetworkEvent>), StartError> {
    let mut listeners = ListenerSet::default();
    let mut events = Vec::new();
    let mut first_problem = None;
    for address in addresses {
        match swarm.listen_on(address.clone()) {
            Ok(id) => listeners.opened(address.clone(), id),
            Err(error) => {
                listeners.failed(address.clone(), now);
                events.push(NetworkEvent::NotListening { address: address.clone(), reason: error.to_string() });
                first_problem.get_or_insert((address.clone(), into_io(error)));
            }
        }
    }

    // There is one event for each listener that failed.
    let have_all_failed = events.len() == addresses.len();
    match first_problem {
        Some((address, reason)) if have_all_failed => Err(if is_taken(&reason) {
            StartError::AddressInUse(address)
        } else {
            StartError::Listen { address, reason }
        }),
        None if addresses.is_empty() => Err(StartError::NoListenAddress),
        _ => Ok((listeners, events)),
    }
}

fn into_io(error: TransportError<io::Error>) -> io::Error {
    match error {
        TransportError::Other(error) => error,
        TransportError::MultiaddrNotSupported(_) => {
            io::Error::new(io::ErrorKind::Unsupported, "only addresses like /ip4/…/tcp/… or /ip6/…/tcp/… are supported")
        }
    }
}

/// Waits until no other program listens on the port.
async fn wait_for_port(address: &Multiaddr) -> Result<(), StartError> {
    let Some(socket) = addresses::to_socket(address) else {
        return Ok(());
    };
    if socket.port() == 0 {
        return Ok(());
    }

    for _ in 0..PORT_TRIES {
        match probe(socket) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => tokio::time::sleep(PORT_PAUSE).await,
            // The real listener reports any other problem (no IPv6, no such interface).
            Ok(()) | Err(_) => return Ok(()),
        }
    }
    Err(StartError::AddressInUse(address.clone()))
}

fn probe(address: SocketAddr) -> io::Result<()> {
    let socket = new_socket(address)?;
    socket.bind(address)?;
    socket.listen(1).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_that_is_taken_after_the_look_is_called_taken() {
        let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{}", other.local_addr().unwrap().port()).parse().unwrap();
        let mut config = NetworkConfig::new(libp2p::identity::Keypair::generate_ed25519(), [1; 32].into());
        config.mdns = false;
        let me = config.keypair.public().to_peer_id();
        let membership = Arc::new(LocalMembership::new(&config.secret, me, [], config.limits.revoked_max));
        let (relay_transport, _arrivals) = relay::transport::RelayTransport::new(relay::channel().0);
        let mut swarm = build(&config, &membership, relay_transport, Arc::default()).unwrap();
        let error = listen(&mut swarm, std::slice::from_ref(&address), Instant::now()).err();
        assert!(matches!(&error, Some(StartError::AddressInUse(taken)) if *taken == address), "{error:?}");
    }
}
