//! Looks for the device that has invited this one, and asks it for a ticket. Used before this device is a member, so
//! without the network of a cluster.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    time::{Duration, Instant},
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use libp2p::{
    Multiaddr, PeerId, Swarm, Transport as _,
    core::{
        UpgradeInfo,
        transport::dummy::DummyTransport,
        upgrade::{OutboundConnectionUpgrade, Version},
    },
    identity::Keypair,
    mdns, noise,
    swarm::{self, NetworkBehaviour, SwarmEvent},
    tcp,
};
use tokio::time::timeout;

use crate::config::NetworkLimits;
use crate::paths::LocalPaths;
use crate::{
    discovery,
    membership::{JoinCredentials, words},
};

/// Most devices that are asked.
const DEVICES_MAX: usize = 64;
/// Time for one device to answer.
const ASK_TIME_MAX: Duration = Duration::from_secs(8);

/// Time after which devices that multicast DNS can find have been found.
const SETTLE_TIME: Duration = Duration::from_secs(6);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How to look for the device that has invited this one.
pub struct InviterSearch {
    /// This device's identity, under which it will be a member.
    pub keypair: Keypair,
    /// The words of the invitation, as [`crate::read_words`] returns them.
    pub words: String,
    /// The only device to ask, if it is known.
    pub inviter: Option<PeerId>,
    /// Addresses to ask, beside those that multicast DNS finds.
    pub peers: Vec<Multiaddr>,
    /// Look for devices by multicast DNS.
    pub mdns: bool,
    /// When to give up.
    pub time_max: Duration,
}

/// No device has let this one in.
#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    /// No device was found, or none answered.
    #[error("no device answered")]
    Nobody,
    /// Devices answered, and none has an open invitation with these words.
    #[error("{0} device(s) answered, and none has an open invitation with these words")]
    WrongWords(usize),
    /// The identity cannot be used for the encrypted transport.
    #[error("the device's identity key cannot be used: {0}")]
    Identity(#[from] noise::Error),
}

/// The devices that a search has asked, each by one of its addresses.
#[doc(hidden)]
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct AskedDevices {
    /// These have no open invitation with the words.
    pub refused: BTreeSet<Multiaddr>,
    /// These gave no answer, so one of them may have it.
    pub unreached: BTreeSet<Multiaddr>,
}

/// Finds devices, and does nothing else.
#[derive(NetworkBehaviour)]
struct DiscoveryBehaviour {
    ipv4: discovery::protocols::MdnsBehaviour,
    ipv6: discovery::protocols::MdnsBehaviour,
}

/// A device that may have invited this one; the name is known only of those that multicast DNS has found.
type InviterCandidate = Option<PeerId>;

/// The devices still to be asked, each at one address at a time.
#[derive(Default)]
struct SearchQueue {
    addresses: BTreeMap<InviterCandidate, VecDeque<Multiaddr>>,
    seen: BTreeSet<Multiaddr>,
    asking: BTreeSet<InviterCandidate>,
}

impl SearchQueue {
    fn add(&mut self, device: InviterCandidate, address: Multiaddr) {
        let room = self.addresses.len() < DEVICES_MAX || self.addresses.contains_key(&device);
        if room && self.seen.insert(address.clone()) {
            self.addresses.entry(device).or_default().push_back(address);
        }
    }

    /// The next address to ask, if one can be asked now.
    fn next(&mut self) -> Option<(InviterCandidate, Multiaddr)> {
        let free = |device: &InviterCandidate| device.is_none() || !self.asking.contains(device);
        let (device, waiting) = self.addresses.iter_mut().find(|(device, list)| !list.is_empty() && free(device))?;
        let address = waiting.pop_front()?;
        self.asking.insert(*device);
        Some((*device, address))
    }

    /// The device did not answer at this address.
    fn failed(&mut self, device: &InviterCandidate) {
        self.asking.remove(device);
    }
}

/// Finds the device that has an open invitation with these words, and returns what it gives.
///
/// # Errors
/// See [`SearchError`].
pub async fn search(search: InviterSearch) -> Result<JoinCredentials, SearchError> {
    search_and_list(search, &mut AskedDevices::default()).await
}

/// Like [`search`], and lists the devices that it has asked.
#[doc(hidden)]
pub async fn search_and_list(search: InviterSearch, list: &mut AskedDevices) -> Result<JoinCredentials, SearchError> {
    let me = search.keypair.public().to_peer_id();
    let noise = noise::Config::new(&search.keypair)?;
    let found = discovery::protocols::mdns(me, search.mdns, &NetworkLimits::default());
    let finder = DiscoveryBehaviour { ipv4: found.ipv4, ipv6: found.ipv6 };
    let mut finder = Swarm::new(DummyTransport::new().boxed(), finder, me, swarm::Config::with_tokio_executor());
    let mut plan = SearchQueue::default();
    search.peers.iter().for_each(|address| plan.add(None, crate::reachability::bootstrap::without_peer(address)));

    let mut asked = FuturesUnordered::new();
    let mut first_addresses = BTreeMap::new();
    let began = Instant::now();
    let mut time = std::pin::pin!(tokio::time::sleep(search.time_max));
    loop {
        while let Some((device, address)) = plan.next() {
            let shown = match device {
                Some(peer) => first_addresses.entry(peer).or_insert_with(|| address.clone()).clone(),
                None => address.clone(),
            };
            list.unreached.insert(shown.clone());
            let ask = ask(noise.clone(), (me, search.inviter), search.words.clone(), address.clone());
            asked.push(async move { (device, (address, shown), timeout(ASK_TIME_MAX, ask).await) });
        }

        // All named devices have answered, or the search has found all that are there.
        let settled = !list.refused.is_empty() && (!search.peers.is_empty() || began.elapsed() > SETTLE_TIME);
        if asked.is_empty() && (!search.mdns || settled) {
            break;
        }

        tokio::select! {
                   event = finder.select_next_some() => {
                       let SwarmEvent::Behaviour(event) = event else { continue };
                       let (DiscoveryBehaviourEvent::Ipv4(event) | DiscoveryBehaviourEvent::Ipv6(event)) = event;
                       if let mdns::Event::Discovered(seen) = event {
                           let is_asked = |peer: &PeerId| search.inviter.is_none_or(|inviter| inviter == *peer);
                           for (peer, address) in seen.into_iter().filter(|(peer, _)| is_asked(peer)) {
                               if let Some(address) = discovery::addresses::usable(&address, true) {
                                   plan.add(Some(peer), address);
                               }
                           }
                       }
                   }
                   Some((device, (address, shown), answer)) = asked.next() => match answer {
                       Ok(Ok(Some(welcome))) => return Ok(welcome),
                       Ok(Ok(None)) => {
        list.unreached.remove(&shown);
        list.refused.insert(address);
        }
                       Ok(Err(error)) => {
                           tracing::debug!(%address, %error, "cannot ask this device");
                           plan.failed(&device);
                       }
                       Err(_) => plan.failed(&device),
                   },
                   () = tokio::time::sleep(LOOK_EVERY) => {}
                   () = &mut time => break,
               }
    }

    Err(if list.refused.is_empty() { SearchError::Nobody } else { SearchError::WrongWords(list.refused.len()) })
}

/// Asks the device at this address, unless it is not the inviter.
fn ask(
    noise: noise::Config,
    (me, inviter): (PeerId, Option<PeerId>),
    words: String,
    address: Multiaddr,
) -> BoxFuture<'static, io::Result<Option<JoinCredentials>>> {
    async move {
        let paths = LocalPaths::default();
        paths.refresh(None);
        let stream = tcp::tokio::TcpStream(paths.connect(&address).await?);
        let (protocol, stream) = multistream_select::dialer_select_proto(stream, noise.protocol_info(), Version::V1)
            .await
            .map_err(io::Error::other)?;
        let (peer, mut stream) =
            OutboundConnectionUpgrade::upgrade_outbound(noise, stream, protocol).await.map_err(io::Error::other)?;
        if inviter.is_some_and(|inviter| inviter != peer) {
            return Err(io::Error::other("another device has this address now"));
        }

        words::ask(&mut stream, &me, &peer, &words).await.map_err(io::Error::other)
    }
    .boxed()
}
