//! Starts and stops multicast DNS as the interfaces and the cluster change, and handles the announcements of peers.

use std::time::{Duration, Instant};

use libp2p::{
    Multiaddr, PeerId,
    core::transport::ListenerId,
    mdns,
    swarm::{FromSwarm, NetworkBehaviour, NewListenAddr},
};

use super::EventLoop;
use crate::discovery::{
    MdnsSuppression,
    addresses::{self, Loopback},
    multicast::{
        Libp2pFamilies, MulticastAnnouncement, MulticastPlan, MulticastReport, MulticastTasks, is_mdns_port_taken,
    },
    protocols,
};
use crate::event::NetworkEvent;
use crate::locks::unpoisoned;
use crate::reachability::AddressSource;

/// Interfaces and listen addresses change in bursts. One review follows this long after the first change.
const SETTLE_TIME: Duration = Duration::from_millis(20);
/// How often a node tries port 5353 while another program has it.
const PORT_RETRY_PAUSE: Duration = Duration::from_secs(10);
const PORT_TAKEN: &str = "another program has taken UDP port 5353";

pub(super) struct MulticastControl {
    /// `None` if the caller wants no multicast DNS.
    suppression: Option<MdnsSuppression>,
    libp2p: Libp2pFamilies,
    /// The system's error, if it does not let libp2p's behaviour start.
    libp2p_problem: Option<String>,
    is_port_taken: bool,
    pub(super) tasks: MulticastTasks,
    review_due: Option<Instant>,
}

impl MulticastControl {
    /// Nothing runs until the first review.
    pub(super) fn new(me: PeerId, is_wanted: bool) -> Self {
        Self {
            suppression: is_wanted.then(MdnsSuppression::default),
            libp2p: Libp2pFamilies::default(),
            libp2p_problem: None,
            is_port_taken: false,
            tasks: MulticastTasks::new(me),
            review_due: None,
        }
    }

    /// Schedules a review, because the interfaces or the listen addresses may have changed.
    pub(super) fn review(&mut self, now: Instant) {
        if self.suppression.is_some() {
            let soon = now + SETTLE_TIME;
            self.review_due = Some(self.review_due.map_or(soon, |due| due.min(soon)));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.review_due
    }
}

impl EventLoop {
    /// Handles an event of libp2p's behaviour. An expired announcement proves nothing: connections and dial attempts
    /// show whether the peer is there.
    pub(super) fn on_mdns(&mut self, event: mdns::Event, now: Instant) {
        match event {
            mdns::Event::Discovered(seen) => {
                for (peer, address) in seen {
                    unpoisoned(self.shared.multicast.write()).answers.insert(peer, &address, None, now);
                    self.on_sighting(peer, &address, now);
                }
            }
            mdns::Event::Expired(expired) => {
                for (peer, address) in expired {
                    unpoisoned(self.shared.multicast.write()).answers.remove(&peer, &address);
                }
            }
        }
    }

    pub(super) fn on_multicast_report(&mut self, report: MulticastReport, now: Instant) {
        let mut state = unpoisoned(self.shared.multicast.write());
        if !state.is_on {
            // The report was waiting when its task was stopped.
            return;
        }

        let (peer, new_addresses) = match report {
            MulticastReport::Answer(MulticastAnnouncement { peer, mut addresses }, ttl) => {
                addresses.retain(|address| state.answers.insert(peer, address, now.checked_add(ttl), now));
                (peer, addresses)
            }
            MulticastReport::Services(MulticastAnnouncement { peer, mut addresses }) => {
                state.services.retain(&peer, &addresses);
                addresses.retain(|address| state.services.insert(peer, address, None, now));
                (peer, addresses)
            }
        };
        drop(state);

        // The address that was announced first is learned last, which puts it in front.
        for address in new_addresses.into_iter().rev() {
            self.on_sighting(peer, &address, now);
        }
    }

    fn on_sighting(&mut self, peer: PeerId, address: &Multiaddr, now: Instant) {
        if let Some(address) = addresses::usable(address, Loopback::Reject) {
            self.reachability.learn(peer, address, AddressSource::Sighting, now);
        }
    }

    /// Stops multicast DNS while other members answer in place of this node, and restarts it when they are gone. A node
    /// with an open invitation always takes part, because the invited device has to find this particular node.
    pub(super) fn switch_mdns(&mut self, now: Instant) {
        let Some(suppression) = &mut self.multicast.suppression else { return };
        let mut state = unpoisoned(self.shared.multicast.write());

        // A peer that still waits to be dialled counts as a responder, too. The nodes of a large cluster cannot wait for
        // their links before they stop multicast DNS, because its traffic alone would keep the handshakes from finishing.
        let can_respond = |peer: &PeerId| self.running.contains_key(peer) || self.reachability.is_queued(peer);
        let may_stop = suppression.update(self.membership.me(), state.answers.peers(now), can_respond);
        let is_on = !may_stop || self.membership.is_inviting();
        let has_switched = std::mem::replace(&mut state.is_on, is_on) != is_on;
        drop(state);

        if self.multicast.review_due.take_if(|due| *due <= now).is_some() || has_switched {
            self.review_multicast(is_on, now);
        }
    }

    /// Makes the running multicast DNS fit the interfaces, and reports a new problem.
    fn review_multicast(&mut self, is_on: bool, now: Instant) {
        let is_port_taken = is_on && is_mdns_port_taken();
        let was_port_taken = std::mem::replace(&mut self.multicast.is_port_taken, is_port_taken);
        if is_port_taken {
            self.multicast.review_due = Some(now + PORT_RETRY_PAUSE);
        }
        if !is_on || (was_port_taken && !is_port_taken) {
            // A socket that could not be opened is only tried again by a new start.
            self.follow_plan(MulticastPlan::default());
            unpoisoned(self.shared.multicast.write()).answers.clear();
        }

        if is_on {
            let mut listening: Vec<_> = self.swarm.listeners().filter_map(addresses::to_socket).collect();
            listening.sort_unstable();
            let plan = MulticastPlan::for_node(&self.shared.paths.interfaces.borrow(), &listening, &self.limits);
            self.follow_plan(plan);
        }

        let problem = self.multicast.libp2p_problem.clone().or_else(|| is_port_taken.then(|| PORT_TAKEN.to_owned()));
        let before = std::mem::replace(&mut unpoisoned(self.shared.multicast.write()).problem, problem.clone());
        if problem != before {
            self.report(problem.map(|reason| NetworkEvent::NoMdns { reason }));
        }
    }

    fn follow_plan(&mut self, plan: MulticastPlan) {
        let families = plan.libp2p;
        if self.multicast.tasks.apply(plan) {
            unpoisoned(self.shared.multicast.write()).services.clear();
        }
        if std::mem::replace(&mut self.multicast.libp2p, families) == families {
            return;
        }

        let mut mdns = protocols::mdns(self.membership.me(), families, &self.limits);
        // The swarm reports each listen address only once, so the new behaviours need a replay.
        for addr in self.swarm.listeners() {
            let event = FromSwarm::NewListenAddr(NewListenAddr { listener_id: ListenerId::next(), addr });
            mdns.ipv4.on_swarm_event(event);
            mdns.ipv6.on_swarm_event(event);
        }

        // The new behaviours do not report when the announcements that the old ones heard expire.
        unpoisoned(self.shared.multicast.write()).answers.clear();
        self.multicast.libp2p_problem = mdns.problem.map(|error| error.to_string());
        let behaviour = self.swarm.behaviour_mut();
        behaviour.mdns_ipv4 = mdns.ipv4;
        behaviour.mdns_ipv6 = mdns.ipv6;
    }
}
