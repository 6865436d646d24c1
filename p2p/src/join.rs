//! Finds the device that has invited this one, and asks it for a ticket. This runs before the device is a member, so it
//! does not use the cluster's network.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    time::{Duration, Instant},
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use libp2p::{
    Multiaddr, PeerId,
    core::{
        UpgradeInfo,
        upgrade::{OutboundConnectionUpgrade, Version},
    },
    identity::Keypair,
    noise, tcp,
};
use tokio::time::timeout;

use crate::paths::LocalPaths;
use crate::{
    discovery::{
        addresses::{self, Loopback},
        multicast::{MulticastAnnouncement, MulticastPlan, MulticastReport, MulticastTasks},
    },
    interfaces,
    membership::{JoinCredentials, words},
};

/// Limit on the devices that one search asks.
const DEVICES_MAX: usize = 64;
/// Time for one device to answer.
const ASK_TIME_MAX: Duration = Duration::from_secs(8);

/// Multicast DNS is assumed to have found all devices after this time.
const SETTLE_TIME: Duration = Duration::from_secs(6);
/// How often the search reads the interfaces, and checks whether it can give up.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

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

/// The search ended without a ticket.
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
    /// The devices that have no open invitation with these words.
    pub refused: BTreeSet<Multiaddr>,
    /// The devices that did not answer. One of them may have the invitation.
    pub unreached: BTreeSet<Multiaddr>,
}

/// A device that may have invited this one. Its id is known only if multicast DNS found it. All addresses that the user
/// has given are filed under `None`, although each may be another device.
type InviterCandidate = Option<PeerId>;

/// One request to one address of a candidate.
struct JoinAttempt {
    device: InviterCandidate,
    address: Multiaddr,
    /// The address that stands for the device in [`AskedDevices::unreached`]: the first one that was tried.
    listed_address: Multiaddr,
}

/// The devices still to be asked, each at one address at a time.
#[derive(Default)]
struct SearchQueue {
    addresses: BTreeMap<InviterCandidate, VecDeque<Multiaddr>>,
    seen: BTreeSet<Multiaddr>,
    /// The devices that are being asked. A device that has refused stays here, so its other addresses are not tried.
    asking: BTreeSet<InviterCandidate>,
}

impl SearchQueue {
    fn add(&mut self, device: InviterCandidate, address: Multiaddr) {
        let has_room = self.addresses.len() < DEVICES_MAX || self.addresses.contains_key(&device);
        if has_room && self.seen.insert(address.clone()) {
            self.addresses.entry(device).or_default().push_back(address);
        }
    }

    /// Adds a device that multicast DNS has found. If the inviter is known, all other devices are ignored.
    fn add_discovered(&mut self, report: MulticastReport, inviter: Option<PeerId>) {
        let (MulticastReport::Answer(announcement, _) | MulticastReport::Services(announcement)) = report;
        let MulticastAnnouncement { peer, addresses: mut announced } = announcement;
        if inviter.is_some_and(|inviter| inviter != peer) {
            return;
        }

        announced.sort_by_key(|address| Reverse(addresses::preference(address)));
        for address in announced.iter().filter_map(|address| addresses::usable(address, Loopback::Reject)) {
            self.add(Some(peer), address);
        }
    }

    /// The next address to ask, if one can be asked now.
    fn next(&mut self) -> Option<(InviterCandidate, Multiaddr)> {
        // The user's addresses (`None`) do not wait for each other.
        let is_idle = |device: &InviterCandidate| device.is_none() || !self.asking.contains(device);
        let (device, waiting) = self.addresses.iter_mut().find(|(device, list)| !list.is_empty() && is_idle(device))?;
        let address = waiting.pop_front()?;
        self.asking.insert(*device);
        Some((*device, address))
    }

    /// Lets the device's next address be tried, because the device did not answer at the last one.
    fn failed(&mut self, device: &InviterCandidate) {
        self.asking.remove(device);
    }
}

/// Finds the device that has an open invitation with these words, and returns the credentials that it sends. Their
/// ticket begins with the address at which the device answered.
///
/// # Errors
/// See [`SearchError`].
pub async fn search(search: InviterSearch) -> Result<JoinCredentials, SearchError> {
    search_and_list(search, &mut AskedDevices::default()).await
}

/// Like [`search`], and lists the devices that it has asked.
pub async fn search_and_list(search: InviterSearch, list: &mut AskedDevices) -> Result<JoinCredentials, SearchError> {
    let me = search.keypair.public().to_peer_id();
    let noise = noise::Config::new(&search.keypair)?;
    let mut multicast = MulticastTasks::new(me);
    let mut checks = tokio::time::interval(CHECK_INTERVAL);

    let mut queue = SearchQueue::default();
    for address in &search.peers {
        queue.add(None, crate::reachability::bootstrap::without_peer(address));
    }

    let mut attempts = FuturesUnordered::new();
    let mut first_addresses = BTreeMap::new();
    let began = Instant::now();
    let mut deadline = std::pin::pin!(tokio::time::sleep(search.time_max));
    loop {
        while let Some((device, address)) = queue.next() {
            let listed_address = match device {
                Some(peer) => first_addresses.entry(peer).or_insert_with(|| address.clone()).clone(),
                None => address.clone(),
            };
            // The device counts as unreached until it answers.
            list.unreached.insert(listed_address.clone());

            let request = ask(noise.clone(), me, search.inviter, search.words.clone(), address.clone());
            let attempt = JoinAttempt { device, address, listed_address };
            attempts.push(async move { (attempt, timeout(ASK_TIME_MAX, request).await) });
        }

        // With multicast DNS, the search goes on until the deadline as long as no device has answered. Once a device has
        // refused, it ends sooner: at once if the user gave addresses, and otherwise after `SETTLE_TIME`.
        let has_searched_enough = !search.peers.is_empty() || began.elapsed() > SETTLE_TIME;
        let is_settled = !list.refused.is_empty() && has_searched_enough;
        if attempts.is_empty() && (!search.mdns || is_settled) {
            break;
        }

        tokio::select! {
            Some(report) = multicast.reports.recv() => queue.add_discovered(report, search.inviter),
            Some((attempt, answer)) = attempts.next() => match answer {
                Ok(Ok(Some(JoinCredentials { ticket, statements }))) => {
                    // Behind a forwarded port, the inviter does not know the address at which it was reached.
                    return Ok(JoinCredentials { ticket: ticket.with_first_addresses([attempt.address]), statements });
                }
                // The device has no invitation with these words, or has refused this device.
                Ok(Ok(None)) => {
                    list.unreached.remove(&attempt.listed_address);
                    list.refused.insert(attempt.address);
                }
                Ok(Err(error)) => {
                    tracing::debug!(address = %attempt.address, %error, "cannot ask this device");
                    queue.failed(&attempt.device);
                }
                Err(_timed_out) => queue.failed(&attempt.device),
            },
            _ = checks.tick(), if search.mdns => {
                multicast.apply(MulticastPlan::for_search(&interfaces::list(&[])));
            }
            () = &mut deadline => break,
        }
    }

    Err(if list.refused.is_empty() { SearchError::Nobody } else { SearchError::WrongWords(list.refused.len()) })
}

/// Asks the device at this address for credentials, and returns `None` if it refuses. Fails if `inviter` is known and
/// another device answers.
fn ask(
    noise: noise::Config,
    me: PeerId,
    inviter: Option<PeerId>,
    words: String,
    address: Multiaddr,
) -> BoxFuture<'static, io::Result<Option<JoinCredentials>>> {
    async move {
        let paths = LocalPaths::default();
        // Reads this device's interfaces, from which `connect` chooses.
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
