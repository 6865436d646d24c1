//! The task that owns the swarm: handles commands and events of the swarm and the links, and runs due timers.
//!
//! Other modules call it the network task. A *link* is the one long-lived stream that carries the frames between this
//! node and a member. The *caller* is the program that uses this crate, and it reads its events from the *inbox*.
//!
//! The decisions are made by tables without I/O ([`link::LinkTable`], [`ReachabilityTable`], [`BootstrapAddresses`],
//! [`LookupSchedule`], [`ListenerSet`], [`gossip::HeldGossip`]). The submodules feed these tables and carry out their
//! decisions. Frames do not pass through the event loop: each link puts its frames into the inbox itself.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use futures::StreamExt;
use libp2p::{Multiaddr, PeerId, Stream, Swarm, swarm::ConnectionId};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::sleep_until,
};

use crate::behaviour::NodeBehaviour;
use crate::client::NetworkShared;
use crate::command::NetworkCommand;
use crate::event::NetworkEvent;
use crate::inbox::EventSender;
use crate::interfaces::LocalAddress;
use crate::listeners::ListenerSet;
use crate::membership::LocalMembership;
use crate::{
    config::{NetworkConfig, NetworkLimits},
    discovery::{
        LookupSchedule,
        addresses::{self, Loopback},
        multicast::MulticastReport,
        protocols,
    },
    exchange, gossip,
    link::{
        self,
        task::{LinkActivity, LinkEnded, LinkStopMode},
    },
    reachability::{
        AddressSource, ReachabilityTable,
        bootstrap::{BootstrapAddresses, without_peer},
        renewals::ConnectionRenewals,
    },
    relay,
};

mod commands;
mod connections;
mod dials;
mod discovered;
mod gossiping;
mod links;
mod lookups;
mod multicast;
mod paths;
mod streams;

/// Events waiting for room in the inbox. The limit is only reached when the caller does not read at all.
const EVENTS_MAX: usize = 4096;
/// Finished links waiting to be handled; more of them wait for room.
const ENDED_MAX: usize = 64;
/// Reports of silent links waiting to be handled; more of them are dropped.
const ACTIVITY_MAX: usize = 256;

/// The purpose of an outgoing connection attempt.
enum DialPurpose {
    /// An attempt that the reachability table has scheduled.
    Peer(PeerId),
    /// An address from the user (`--peer`), at which any member may answer.
    Address(Multiaddr),
    /// A connection to replace a silent link.
    Renewal,
    /// A connection on a better path than the link's.
    Move,
    /// Addresses that DHCP may have given to a member since the last run.
    Guess,
}

pub(crate) struct EventLoop {
    swarm: Swarm<NodeBehaviour>,
    membership: Arc<LocalMembership>,
    commands: mpsc::Receiver<NetworkCommand>,
    shared: Arc<NetworkShared>,
    limits: NetworkLimits,
    inbox: EventSender,
    /// Events that wait for room in the inbox.
    events: VecDeque<NetworkEvent>,
    links: link::LinkTable<Stream>,
    /// The peers whose link task runs, each with the channel that stops the task.
    running: BTreeMap<PeerId, oneshot::Sender<LinkStopMode>>,
    ended: mpsc::Receiver<LinkEnded>,
    ended_sender: mpsc::Sender<LinkEnded>,
    activity: mpsc::Receiver<LinkActivity>,
    activity_sender: mpsc::Sender<LinkActivity>,
    renewals: ConnectionRenewals,
    paths: paths::LinkPaths,
    interfaces_changed: watch::Receiver<Vec<LocalAddress>>,
    reachability: ReachabilityTable,
    bootstrap: BootstrapAddresses,
    dials: HashMap<ConnectionId, DialPurpose>,
    lookups: LookupSchedule,
    /// The last member that was linked since the last lookup.
    newest_link: Option<PeerId>,
    multicast: multicast::MulticastControl,
    listeners: ListenerSet,
    gossip: gossip::HeldGossip,
    /// The caller's requests for exchange streams that have not opened yet.
    openings: exchange::PendingOpens,
    /// Passes the exchange streams that peers open to the caller.
    incoming: mpsc::Sender<(PeerId, Stream)>,
    relays: relay::server::RelayServer,
    /// The requests for relay streams that have not opened yet.
    relay_openings: exchange::PendingOpens,
    relay_queries: mpsc::Receiver<relay::RelayQuery>,
    members_changed: watch::Receiver<u64>,
}

/// One input of the event loop.
enum LoopInput {
    Swarm(Box<libp2p::swarm::SwarmEvent<crate::behaviour::NodeBehaviourEvent>>),
    /// `None` if the caller has dropped all its clients.
    Command(Option<NetworkCommand>),
    Ended(LinkEnded),
    Activity(LinkActivity),
    Relay(relay::RelayQuery),
    Multicast(MulticastReport),
    Members,
    Interfaces,
    EventSent,
    Time,
    CallerGone,
}

impl EventLoop {
    #[expect(clippy::too_many_arguments, reason = "called once, by the function that builds all of them")]
    pub(crate) fn new(
        swarm: Swarm<NodeBehaviour>,
        membership: Arc<LocalMembership>,
        listeners: ListenerSet,
        inbox: EventSender,
        commands: mpsc::Receiver<NetworkCommand>,
        shared: Arc<NetworkShared>,
        incoming: mpsc::Sender<(PeerId, Stream)>,
        relays: relay::server::RelayServer,
        relay_queries: mpsc::Receiver<relay::RelayQuery>,
        config: &NetworkConfig,
        now: Instant,
    ) -> Self {
        let me = membership.me();
        let members_changed = membership.changes();
        let mut interfaces_changed = shared.paths.interfaces.subscribe();
        // Makes the loop read the current interfaces at once, instead of waiting for their first change.
        interfaces_changed.mark_changed();

        let (ended_sender, ended) = mpsc::channel(ENDED_MAX);
        let (activity_sender, activity) = mpsc::channel(ACTIVITY_MAX);
        let reachability = known_peers(me, config, now);
        let bootstrap = bootstrap_addresses(config, now);

        Self {
            swarm,
            membership,
            commands,
            shared,
            limits: config.limits.clone(),
            inbox,
            events: VecDeque::new(),
            links: link::LinkTable::new(me),
            running: BTreeMap::new(),
            ended,
            ended_sender,
            activity,
            activity_sender,
            renewals: ConnectionRenewals::default(),
            paths: paths::LinkPaths::new(config.known.clone()),
            interfaces_changed,
            reachability,
            bootstrap,
            dials: HashMap::new(),
            lookups: LookupSchedule::new(config.limits.lookup_interval),
            newest_link: None,
            multicast: multicast::MulticastControl::new(me, config.mdns),
            listeners,
            gossip: gossip::HeldGossip::default(),
            openings: exchange::PendingOpens::default(),
            incoming,
            relays,
            relay_openings: exchange::PendingOpens::default(),
            relay_queries,
            members_changed,
        }
    }

    /// Queues events for the caller.
    pub(crate) fn report(&mut self, events: impl IntoIterator<Item = NetworkEvent>) {
        for event in events {
            if self.events.len() < EVENTS_MAX {
                self.events.push_back(event);
            } else {
                tracing::warn!(?event, "network event dropped: the program does not read its events");
            }
        }
    }

    pub(crate) async fn run(mut self) {
        loop {
            self.run_due(Instant::now());
            let input = self.next().await;
            let now = Instant::now();
            match input {
                LoopInput::Swarm(event) => self.on_swarm(*event, now),
                LoopInput::Ended(ended) => self.on_ended(&ended, now),
                LoopInput::Activity(activity) => self.on_activity(&activity, now),
                LoopInput::Relay(query) => self.on_relay_query(query, now),
                LoopInput::Members => self.apply_membership_changes(now),
                LoopInput::Multicast(report) => self.on_multicast_report(report, now),
                LoopInput::Interfaces => {
                    self.on_interfaces(now);
                    self.multicast.review(now);
                }
                // `next` has already sent the event, and `run_due` handles the timers in the next round.
                LoopInput::EventSent | LoopInput::Time => {}
                LoopInput::Command(Some(NetworkCommand::Shutdown(done))) => {
                    self.shut_down().await;
                    // An error means that the caller no longer waits.
                    let _ = done.send(());
                    return;
                }
                LoopInput::Command(Some(command)) => self.on_command(command, now),
                LoopInput::Command(None) | LoopInput::CallerGone => return self.shut_down().await,
            }
        }
    }

    async fn next(&mut self) -> LoopInput {
        let deadline = self.deadline();
        let Self {
            swarm,
            commands,
            ended,
            activity,
            inbox,
            events,
            relay_queries,
            members_changed,
            interfaces_changed,
            multicast,
            ..
        } = self;
        let timer = async {
            match deadline {
                Some(deadline) => sleep_until(deadline.into()).await,
                None => std::future::pending().await,
            }
        };

        tokio::select! {
            event = swarm.select_next_some() => LoopInput::Swarm(Box::new(event)),
            Some(ended) = ended.recv() => LoopInput::Ended(ended),
            Some(activity) = activity.recv() => LoopInput::Activity(activity),
            command = commands.recv() => LoopInput::Command(command),
            Some(query) = relay_queries.recv() => LoopInput::Relay(query),
            Some(report) = multicast.tasks.reports.recv() => LoopInput::Multicast(report),
            Ok(()) = members_changed.changed() => LoopInput::Members,
            Ok(()) = interfaces_changed.changed() => LoopInput::Interfaces,
            slot = inbox.reserve_slot(), if !events.is_empty() => match (slot, events.pop_front()) {
                (Ok(slot), Some(event)) => {
                    slot.send(event);
                    LoopInput::EventSent
                }
                (Ok(_), None) => LoopInput::EventSent,
                (Err(_), _) => LoopInput::CallerGone,
            },
            () = inbox.closed() => LoopInput::CallerGone,
            () = timer => LoopInput::Time,
        }
    }

    /// Runs everything that is due.
    fn run_due(&mut self, now: Instant) {
        self.shared.paths.is_crowded.store(self.reachability.is_crowded(now), Ordering::Relaxed);
        self.listen(now);
        self.dial(now);
        self.maintain_paths(now);
        self.update_directory();
        self.look_up(now);
        protocols::end_bootstrap(&mut self.swarm.behaviour_mut().kademlia);
        self.switch_mdns(now);
        self.publish(now);
    }

    fn deadline(&self) -> Option<Instant> {
        let dials = if self.may_dial() { [self.reachability.deadline(), self.bootstrap.deadline()] } else { [None; 2] };
        let others = [
            self.listeners.deadline(),
            self.lookups.deadline(),
            self.gossip.deadline(),
            self.renewals.deadline(),
            self.paths.deadline(),
            self.multicast.deadline(),
        ];
        dials.into_iter().chain(others).flatten().min()
    }
}

/// Builds the reachability table from the members that an earlier run saved.
fn known_peers(me: PeerId, config: &NetworkConfig, now: Instant) -> ReachabilityTable {
    let mut reachability = ReachabilityTable::new(me, config.limits.clone());
    for (peer, saved) in &config.known {
        reachability.expect(*peer, now);

        // A loopback address was only saved if its peer runs on this host.
        let usable = saved.iter().filter_map(|address| {
            if addresses::is_name(address) {
                Some(without_peer(address))
            } else {
                addresses::usable(address, Loopback::Allow)
            }
        });
        // The most useful address is learned last, which puts it in front.
        for address in usable.rev() {
            reachability.learn(*peer, address, AddressSource::Saved, now);
        }
    }
    reachability
}

fn bootstrap_addresses(config: &NetworkConfig, now: Instant) -> BootstrapAddresses {
    let mut bootstrap = BootstrapAddresses::default();
    for address in &config.peers {
        if !bootstrap.add(address, now) {
            tracing::warn!(%address, "too many --peer addresses: this one is ignored");
        }
    }
    bootstrap
}
