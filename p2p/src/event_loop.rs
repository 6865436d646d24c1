//! The task that owns the swarm: handles commands and events of the swarm and the links, and runs due timers.
//!
//! Tables without I/O decide ([`link::Table`], [`Reachability`], [`Bootstrap`], [`Lookups`], [`Listeners`],
//! [`gossip::Waiting`]); the submodules feed them and carry out their decisions. Frames do not pass through here:
//! links put them into the inbox themselves.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Instant,
};

use futures::StreamExt;
use libp2p::{Multiaddr, PeerId, Stream, Swarm, swarm::ConnectionId};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::sleep_until,
};

use crate::{
    behaviour::Behaviour,
    client::Shared,
    command::Command,
    config::{Config, Limits},
    discovery::{Lookups, StandIns, addresses},
    event::Event,
    exchange, gossip,
    inbox::Inbox,
    link::{
        self,
        task::{Ended, Heard, Stop},
    },
    listeners::Listeners,
    membership::Membership,
    reachability::{Reachability, Source, bootstrap::Bootstrap, renewals::Renewals},
    relay,
};

mod commands;
mod connections;
mod dials;
mod discovered;
mod gossiping;
mod links;
mod streams;

/// Events waiting for room in the inbox. The limit is only reached when the caller does not read at all.
const EVENTS_MAX: usize = 4096;
/// Finished links waiting to be handled; more of them wait for room.
const ENDED_MAX: usize = 64;
/// Reports of silent links waiting to be handled; more of them are dropped.
const HEARD_MAX: usize = 256;

/// The purpose of an outgoing connection attempt.
enum Dial {
    Peer(PeerId),
    Address(Multiaddr),
    /// A connection to replace a silent link.
    Renewal,
}

pub(crate) struct EventLoop {
    swarm: Swarm<Behaviour>,
    membership: Arc<Membership>,
    commands: mpsc::Receiver<Command>,
    shared: Arc<Shared>,
    limits: Limits,
    inbox: Inbox,
    events: VecDeque<Event>,
    links: link::Table<Stream>,
    running: BTreeMap<PeerId, oneshot::Sender<Stop>>,
    ended: mpsc::Receiver<Ended>,
    ended_sender: mpsc::Sender<Ended>,
    heard: mpsc::Receiver<Heard>,
    heard_sender: mpsc::Sender<Heard>,
    renewals: Renewals,
    reachability: Reachability,
    bootstrap: Bootstrap,
    dials: HashMap<ConnectionId, Dial>,
    lookups: Lookups,
    /// `None` if the caller wants no multicast DNS.
    stand_ins: Option<StandIns>,
    listeners: Listeners,
    gossip: gossip::Waiting,
    openings: exchange::Openings,
    incoming: mpsc::Sender<(PeerId, Stream)>,
    relays: relay::service::Service,
    relay_openings: exchange::Openings,
    asks: mpsc::Receiver<relay::Ask>,
    members_changed: watch::Receiver<u64>,
}

/// One input of the event loop.
enum Input {
    Swarm(Box<libp2p::swarm::SwarmEvent<crate::behaviour::BehaviourEvent>>),
    Command(Option<Command>),
    Ended(Ended),
    Heard(Heard),
    Relay(relay::Ask),
    Members,
    EventSent,
    Time,
    CallerGone,
}

impl EventLoop {
    #[expect(clippy::too_many_arguments, reason = "called once, by the function that builds all of them")]
    pub(crate) fn new(
        swarm: Swarm<Behaviour>,
        membership: Arc<Membership>,
        listeners: Listeners,
        inbox: Inbox,
        commands: mpsc::Receiver<Command>,
        shared: Arc<Shared>,
        incoming: mpsc::Sender<(PeerId, Stream)>,
        relays: relay::service::Service,
        asks: mpsc::Receiver<relay::Ask>,
        config: &Config,
        now: Instant,
    ) -> Self {
        let me = membership.me();
        let members_changed = membership.changes();
        let (ended_sender, ended) = mpsc::channel(ENDED_MAX);
        let (heard_sender, heard) = mpsc::channel(HEARD_MAX);
        let mut reachability = Reachability::new(me, config.limits.clone());
        for (peer, saved) in &config.known {
            reachability.expect(*peer, now);
            // Loopback addresses are accepted here: one that was saved belongs to a peer on this host.
            for address in saved.iter().filter_map(|address| addresses::usable(address, true)) {
                reachability.learn(*peer, address, Source::Saved, now);
            }
        }
        let mut bootstrap = Bootstrap::default();
        for address in &config.peers {
            if !bootstrap.add(address, now) {
                tracing::warn!(%address, "too many --peer addresses: this one is ignored");
            }
        }
        Self {
            swarm,
            membership,
            commands,
            shared,
            limits: config.limits.clone(),
            inbox,
            events: VecDeque::new(),
            links: link::Table::new(me),
            running: BTreeMap::new(),
            ended,
            ended_sender,
            heard,
            heard_sender,
            renewals: Renewals::default(),
            reachability,
            bootstrap,
            dials: HashMap::new(),
            lookups: Lookups::new(config.limits.lookup_interval),
            stand_ins: config.mdns.then(StandIns::default),
            listeners,
            gossip: gossip::Waiting::default(),
            openings: exchange::Openings::default(),
            incoming,
            relays,
            relay_openings: exchange::Openings::default(),
            asks,
            members_changed,
        }
    }

    /// Queues events for the caller.
    pub(crate) fn report(&mut self, events: impl IntoIterator<Item = Event>) {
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
            self.act(Instant::now());
            let input = self.next().await;
            let now = Instant::now();
            match input {
                Input::Swarm(event) => self.on_swarm(*event, now),
                Input::Ended(ended) => self.on_ended(&ended, now),
                Input::Heard(heard) => self.on_heard(&heard, now),
                Input::Relay(ask) => self.on_relay_ask(ask, now),
                Input::Members => self.judge_members(now),
                Input::EventSent | Input::Time => {}
                Input::Command(Some(Command::Shutdown(done))) => {
                    self.shut_down().await;
                    // An error means that the caller no longer waits.
                    let _ = done.send(());
                    return;
                }
                Input::Command(Some(command)) => self.on_command(command, now),
                Input::Command(None) | Input::CallerGone => return self.shut_down().await,
            }
        }
    }

    async fn next(&mut self) -> Input {
        let deadline = self.deadline();
        let Self { swarm, commands, ended, heard, inbox, events, asks, members_changed, .. } = self;
        let timer = async {
            match deadline {
                Some(deadline) => sleep_until(deadline.into()).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            event = swarm.select_next_some() => Input::Swarm(Box::new(event)),
            Some(ended) = ended.recv() => Input::Ended(ended),
            Some(heard) = heard.recv() => Input::Heard(heard),
            command = commands.recv() => Input::Command(command),
            Some(ask) = asks.recv() => Input::Relay(ask),
            Ok(()) = members_changed.changed() => Input::Members,
            slot = inbox.slot(), if !events.is_empty() => match (slot, events.pop_front()) {
                (Ok(slot), Some(event)) => {
                    slot.send(event);
                    Input::EventSent
                }
                (Ok(_), None) => Input::EventSent,
                (Err(_), _) => Input::CallerGone,
            },
            () = inbox.closed() => Input::CallerGone,
            () = timer => Input::Time,
        }
    }

    /// Runs everything that is due.
    fn act(&mut self, now: Instant) {
        self.listen(now);
        self.dial(now);
        self.look_up(now);
        self.switch_mdns();
        self.publish(now);
    }

    fn deadline(&self) -> Option<Instant> {
        let dials = if self.may_dial() { [self.reachability.deadline(), self.bootstrap.deadline()] } else { [None; 2] };
        dials
            .into_iter()
            .chain([self.listeners.deadline(), self.lookups.deadline(), self.gossip.deadline()])
            .chain([self.renewals.deadline()])
            .flatten()
            .min()
    }
}
