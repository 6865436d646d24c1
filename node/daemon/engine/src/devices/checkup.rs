//! Finds out how the other devices see this one: whether they can connect to it, whether they hear its announcements,
//! what time they have, and which version they run.
//!
//! A request is a [`CheckupRequest`], and the answer a [`CheckupReply`]. The asked
//! device connects only to the host that asks, so that no device can make another one connect to a third.

mod dials;

use futures_util::future::join_all;
use rc_node_base::locks::locked;
use rc_node_base::text::strip_os_error_code;
use rc_node_base::{boxed, clock};
use rc_node_driver::handle::answer::answer;
use rc_node_driver::handle::weak_handle::WeakHandle;
use rc_node_model::routes::FailedDialView;
use rc_node_model::routes::NearbyView;
use rc_node_model::routes::PortReachability;
use rc_node_streams::network::{self, PeerStream, device_id};
use rc_node_streams::side_protocol::{JsonProtocol, StreamKind};
use rc_p2p::multiaddr::Protocol;
use rc_p2p::{Multiaddr, MulticastStatus, NetworkClient, PeerId, UnreachedNode, claimed_routes};
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::Checkup, Duration::from_secs(8));
/// Time for a connection on a LAN. A firewall that drops packets lets it pass.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(3);
/// Ports that are tried; a node listens on one, or on a few that its owner chose.
const PORTS_MAX: usize = 4;
/// Most devices that are asked: enough to tell a fault here from one there.
const ASKED_MAX: usize = 16;
/// Two hosts with one identity take the link from each other all the time, so neither can count on asking when its user
/// does. A device that is linked again within this time is asked at once, and its answer counts for as long.
const TWINS_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct CheckupRequest {
    /// The ports on which the asking device listens.
    ports: Vec<u16>,
}

/// The view of another device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct CheckupReply {
    version: String,
    /// Its time in milliseconds since 1970, if its clock is set.
    wall_ms: Option<u64>,
    /// Whether it hears the announcements of the asking device; `None` if it does not listen for any.
    hears: Option<bool>,
    ports: BTreeMap<u16, PortReachability>,
    /// The host at which it has tried the ports.
    seen_as: Option<IpAddr>,
    twins: bool,
}

/// The answer of another device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerCheckup {
    /// The device.
    pub device: DeviceId,
    /// The version of its program.
    pub version: String,
    /// How far its clock is ahead of this device's, in milliseconds.
    pub clock_ahead_ms: Option<i64>,
    /// Whether it hears this device's announcements; `None` if it does not listen for any.
    pub hears: Option<bool>,
    /// Whether it could connect to the ports of this device.
    pub ports: BTreeMap<u16, PortReachability>,
    /// The address at which it sees this device, if it says so.
    pub seen_as: Option<IpAddr>,
    /// Whether `seen_as` is not an address of this device.
    pub translated: bool,
    /// Whether it sees two hosts with the identity of this device, which neither of them can.
    pub twins: bool,
}

/// The result of a check-up.
#[derive(Debug, Clone, Default)]
pub struct CheckupReport {
    /// Whether this device looks for others by multicast DNS.
    pub multicast: bool,
    /// The system's error, if that does not work.
    pub multicast_problem: Option<String>,
    /// The devices whose announcements arrive, of any cluster, with their addresses.
    pub heard: BTreeMap<DeviceId, BTreeSet<String>>,
    /// Addresses of devices that do not let this one in.
    pub rejected_by: BTreeSet<String>,
    /// The devices that are known not to be in one cluster with this one.
    pub outsiders: BTreeSet<DeviceId>,
    /// The heard devices that are linked or, if none is, at whose address a connection was accepted.
    pub accepting: BTreeSet<DeviceId>,
    /// The addresses of members and of nodes nearby that accept no connection, as long as no device is linked.
    pub failed_dials: Vec<FailedDialView>,
    /// The addresses that this device was given, and what happens there, as long as it has met no member.
    pub unreached: Option<BTreeMap<String, String>>,
    /// Another device has lately seen two hosts with the identity of this one.
    pub twins: bool,
    /// The devices that are connected only through another one.
    pub relayed: BTreeSet<DeviceId>,
    /// The devices that were asked and gave no answer.
    pub silent: BTreeSet<DeviceId>,
    /// The other answers.
    pub checked: Vec<PeerCheckup>,
}

/// The scheduler's view of the other devices.
#[async_trait::async_trait]
pub(crate) trait MemberLookup: Send + Sync {
    /// Whether two hosts use the identity of a device; `None` if the node is stopping.
    async fn is_duplicate(&self, device: DeviceId) -> Option<bool>;
    /// Whether this device has ever met another member.
    async fn has_met_member(&self) -> bool;
}

/// The recent past of the links.
#[derive(Default)]
struct LinkHistory {
    linked_at: BTreeMap<PeerId, Instant>,
    told_of_twins_at: Option<Instant>,
}

/// Asks the connected devices.
#[derive(Clone)]
pub struct Checkup {
    client: NetworkClient,
    listening: watch::Receiver<Vec<Multiaddr>>,
    driver: Arc<OnceLock<Box<dyn MemberLookup>>>,
    /// The addresses of the ticket and of `--peer`; `None` without either.
    given: Option<Arc<[Multiaddr]>>,
    history: Arc<Mutex<LinkHistory>>,
}

impl std::fmt::Debug for Checkup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Checkup")
    }
}

impl Checkup {
    pub(crate) fn new(
        client: NetworkClient,
        listening: watch::Receiver<Vec<Multiaddr>>,
        given: Option<Arc<[Multiaddr]>>,
    ) -> Self {
        Self { client, listening, driver: Arc::default(), given, history: Arc::default() }
    }

    fn history(&self) -> MutexGuard<'_, LinkHistory> {
        locked(&self.history)
    }

    /// A link is up; see [`TWINS_TIME`].
    pub(crate) fn peer_up(&self, peer: PeerId) {
        let before = self.history().linked_at.insert(peer, Instant::now());
        if before.is_some_and(|at| at.elapsed() < TWINS_TIME) {
            let this = self.clone();
            boxed::spawn(async move { drop(this.ask(peer, &CheckupRequest::default()).await) });
        }
    }

    /// Tries the addresses that this device was given, unless it has met a member.
    async fn try_given(&self) -> Option<BTreeMap<String, String>> {
        let given = self.given.as_ref()?;
        if self.driver.get()?.has_met_member().await {
            return None;
        }

        let own: Vec<_> = self.listening.borrow().iter().filter_map(host_and_port).collect();
        let others: Vec<_> = given.iter().filter_map(host_and_port).filter(|at| !own.contains(at)).collect();
        // All devices may have the same settings, which name this one.
        if others.is_empty() && given.iter().any(|at| host_and_port(at).is_some()) {
            return None;
        }

        let attempt = |address: String| async move {
            let result = match timeout(CONNECT_TIME_MAX, network::connect(&address)).await {
                Ok(Ok(_)) => "it accepts connections, but no member has answered".to_owned(),
                Ok(Err(error)) => strip_os_error_code(&error).to_lowercase(),
                Err(_) => "nothing came back".to_owned(),
            };
            (address, result)
        };
        Some(join_all(others.into_iter().map(attempt)).await.into_iter().collect())
    }

    /// The nodes that a device which is alone could join. Of their announcements, only parsed addresses are passed on.
    pub async fn nearby(&self) -> NearbyView {
        let mut view = NearbyView::default();
        view.expects_members = self.given.is_some();
        if let Some(driver) = self.driver.get()
            && !driver.has_met_member().await
        {
            let heard = self.client.multicast().heard;
            view.alone = true;
            view.nodes =
                heard.values().filter_map(|all| Some(all.iter().filter_map(socket).min()?.to_string())).collect();
        }
        view
    }

    /// Connects the driver, which is built later.
    pub(crate) fn set_driver(&self, driver: Box<dyn MemberLookup>) {
        self.driver.get_or_init(|| driver);
    }

    /// Asks all connected devices at the same time; takes some seconds if one of them cannot connect to this one.
    pub async fn run(&self) -> CheckupReport {
        let ports: BTreeSet<u16> = self.listening.borrow().iter().filter_map(socket).map(|own| own.port()).collect();
        let question = CheckupRequest { ports: ports.into_iter().take(PORTS_MAX).collect() };
        let linked = self.client.linked();
        let asked =
            linked.iter().take(ASKED_MAX).map(|peer| async { (device_id(peer), self.ask(*peer, &question).await) });
        let MulticastStatus { is_on, problem, heard } = self.client.multicast();

        let mut report = CheckupReport {
            multicast: is_on,
            multicast_problem: problem,
            heard: heard
                .iter()
                .map(|(peer, at)| (device_id(peer), at.iter().filter_map(socket).map(|at| at.to_string()).collect()))
                .collect(),
            rejected_by: self.client.rejected_by().iter().filter_map(host_and_port).collect(),
            outsiders: self.client.outsiders().iter().map(device_id).collect(),
            relayed: linked.iter().filter(|peer| self.client.address(peer).is_none()).map(device_id).collect(),
            ..CheckupReport::default()
        };

        let dials =
            async { if linked.is_empty() { self.try_others(&heard).await } else { dials::DialResults::default() } };
        let (answers, dials, unreached) = tokio::join!(join_all(asked), dials, self.try_given());
        let accepting = heard.iter().filter(|(peer, addresses)| {
            let is_open = addresses.iter().filter_map(socket).any(|at| dials.open.contains(&at));
            linked.contains(peer) || (is_open && !report.outsiders.contains(&device_id(peer)))
        });
        report.accepting = accepting.map(|(peer, _)| device_id(peer)).collect();
        report.failed_dials = dials.failed;
        report.unreached = unreached;
        report.twins = self.history().told_of_twins_at.is_some_and(|at| at.elapsed() < TWINS_TIME);

        for (device, answer) in answers {
            match answer {
                Some(answer) => report.checked.push(answer),
                None => drop(report.silent.insert(device)),
            }
        }
        report
    }

    /// Tries the nodes that may be members: those that are heard, those that are known, and the given addresses.
    async fn try_others(&self, heard: &BTreeMap<PeerId, BTreeSet<Multiaddr>>) -> dials::DialResults {
        let outsiders = self.client.outsiders();
        let members = self.client.member_addresses().await;
        let mut peers: Vec<(_, Vec<_>)> =
            heard.iter().map(|(peer, all)| (*peer, all.iter().cloned().collect())).collect();
        peers.extend(members);
        peers.retain(|(peer, _)| !outsiders.contains(peer));

        let mut targets = Vec::new();
        for (peer, addresses) in peers.into_iter().take(ASKED_MAX) {
            targets.extend(addresses.iter().filter_map(socket).map(|at| (at, Some(peer))));
        }
        if let (Some(given), Some(driver)) = (&self.given, self.driver.get())
            && !driver.has_met_member().await
        {
            targets.extend(given.iter().filter_map(socket).map(|at| (at, None)));
        }
        dials::try_all(targets).await
    }

    /// The hosts to which large packets are lost.
    pub(crate) async fn probe_paths(&self) -> BTreeSet<String> {
        self.client.probe_paths().await.iter().map(ToString::to_string).collect()
    }

    async fn ask(&self, peer: PeerId, question: &CheckupRequest) -> Option<PeerCheckup> {
        match PROTOCOL.ask(&self.client, device_id(&peer), question).await {
            Ok(CheckupReply { version, wall_ms, hears, ports, seen_as, twins }) => {
                if twins {
                    self.history().told_of_twins_at = Some(Instant::now());
                }

                let ahead = |ms: u64| i64::try_from(ms).ok()?.checked_sub_unsigned(clock::system_ms());
                Some(PeerCheckup {
                    device: device_id(&peer),
                    version,
                    clock_ahead_ms: wall_ms.and_then(ahead),
                    hears,
                    ports,
                    seen_as,
                    translated: seen_as.is_some_and(is_foreign),
                    twins,
                })
            }
            Err(error) => {
                tracing::debug!(%peer, %error, "a device did not answer a check-up");
                None
            }
        }
    }

    /// Answers a request; its kind has already been read.
    pub(crate) async fn serve(self, peer: PeerId, stream: Box<dyn PeerStream>) {
        let answer = |question| async move { Ok(self.answer(peer, question).await) };
        PROTOCOL.serve(device_id(&peer), stream, answer).await;
    }

    async fn answer(&self, peer: PeerId, question: CheckupRequest) -> CheckupReply {
        // Without a direct connection, the address of its host is not certain, so nothing is tried.
        let host = self.client.address(&peer).as_ref().and_then(socket).map(|address| address.ip());
        // A link-local address does not name its interface.
        let host = host.filter(|host| !matches!(host, IpAddr::V6(host) if host.is_unicast_link_local()));
        let tried =
            host.into_iter().flat_map(|host| question.ports.iter().take(PORTS_MAX).map(move |port| (host, *port)));
        // An attempt that disappears in this device's VPN says nothing about the ports of the other one.
        let tried = tried.filter(|at| !is_route_claimed((*at).into()));
        let ports = join_all(tried.map(|(host, port)| async move { (port, connect(host, port).await) })).await;
        let multicast = self.client.multicast();

        CheckupReply {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            wall_ms: clock::known_ms(),
            hears: (multicast.is_on && multicast.problem.is_none()).then(|| multicast.heard.contains_key(&peer)),
            ports: ports.into_iter().collect(),
            seen_as: host,
            twins: match self.driver.get() {
                Some(driver) => driver.is_duplicate(device_id(&peer)).await == Some(true),
                None => false,
            },
        }
    }
}

/// Connects, and closes the connection at once.
async fn connect(host: IpAddr, port: u16) -> PortReachability {
    let began = Instant::now();
    match timeout(CONNECT_TIME_MAX, TcpStream::connect((host, port))).await {
        Ok(Ok(_)) => PortReachability::Open,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => PortReachability::Refused,
        // A firewall may also reject with "unreachable", which comes at once.
        Ok(Err(_)) if began.elapsed() < CONNECT_TIME_MAX / 2 => PortReachability::Refused,
        _ => PortReachability::Silent,
    }
}

fn is_route_claimed(address: SocketAddr) -> bool {
    claimed_routes(&[UnreachedNode { address, is_heard: false }]).iter().any(|route| route.hides_node)
}

/// Whether no interface of this device has an address.
fn is_foreign(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}

/// An address as `--peer` takes it.
fn host_and_port(address: &Multiaddr) -> Option<String> {
    match (address.iter().next()?, address.iter().nth(1)?) {
        (Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name), Protocol::Tcp(port)) => {
            Some(format!("{name}:{port}"))
        }
        _ => socket(address).map(|socket| socket.to_string()),
    }
}

/// The address of a TCP port.
fn socket(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    let host = match parts.next()? {
        Protocol::Ip4(host) => IpAddr::V4(host),
        Protocol::Ip6(host) => IpAddr::V6(host),
        _ => return None,
    };
    match parts.next()? {
        Protocol::Tcp(port) => Some(SocketAddr::new(host, port)),
        _ => None,
    }
}

/// Fuzz target: reads a question and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    PROTOCOL.request.read_json::<CheckupRequest, _>(stream).await?;
    PROTOCOL.answer.read_json::<CheckupReply, _>(stream).await.map(drop)
}

#[async_trait::async_trait]
impl MemberLookup for WeakHandle {
    async fn is_duplicate(&self, device: DeviceId) -> Option<bool> {
        let peers = self.call(|driver, to| answer(to, Ok(driver.peers()))).await.ok()?;
        Some(peers.iter().any(|peer| peer.id == device && peer.twins))
    }

    async fn has_met_member(&self) -> bool {
        self.read(|view| view.members().iter().any(|member| member.device != view.me())).await.unwrap_or(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_open_port_and_a_closed_one_are_told_apart() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(connect(address.ip(), address.port()).await, PortReachability::Open);
        drop(listener);
        assert_eq!(connect(address.ip(), address.port()).await, PortReachability::Refused);
    }

    #[test]
    fn later_versions_may_ask_and_tell_more() {
        let question: CheckupRequest = serde_json::from_str(r#"{"ports": [4001], "mood": "good"}"#).unwrap();
        assert_eq!(question.ports, [4001]);
        let answer: CheckupReply = serde_json::from_str(r#"{"version": "9", "mood": "good"}"#).unwrap();
        assert_eq!((answer.version.as_str(), answer.wall_ms), ("9", None));
    }
}
