//! A malicious member. It has the cluster's ticket, greets, sends heartbeats, answers questions and stores what it
//! receives, so that others keep it as a peer. Beyond that it sends whatever a test wants.

use super::super::support::{eventually, until};
use rc_node::driver::NodeHandle;
use rc_node::node::Node;
use rc_node_streams::network::device_id;
use rc_p2p::{EventReceiver, JoinTicket, NetworkClient, NetworkEvent, PeerId};
use rc_scheduler::{
    ClosedFact, DeviceId, Epoch, Fact, FactsFrame, Heartbeat, Incarnation, LeaseEnd, LeasedFact, PROTOCOL_VERSION,
    PeerMessage, ReleaseReason, SessionHello, StoredAck, SubmittedFact, SyncReply, TaskId, TaskSpec, wire,
};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };

#[derive(Default)]
struct ReceivedTraffic {
    lives: BTreeMap<DeviceId, Incarnation>,
    facts: BTreeMap<TaskId, Vec<Fact>>,
}

/// The malicious member.
pub(crate) struct Liar {
    pub(crate) id: DeviceId,
    client: NetworkClient,
    peers: BTreeMap<DeviceId, PeerId>,
    seen: Arc<Mutex<ReceivedTraffic>>,
    guards: Arc<AtomicBool>,
    frames: AtomicU64,
    leases: AtomicU64,
}

impl Liar {
    /// Joins the cluster of these nodes and waits until it has a session with each.
    pub(crate) async fn join(nodes: &[&Node]) -> Self {
        let ticket: JoinTicket = nodes[0].handle().invite().await.unwrap().parse().unwrap();
        let keypair = rc_p2p::identity::generate();
        let mut config = rc_p2p::NetworkConfig::new(keypair, ticket.secret().clone());
        config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
        config.peers = nodes.iter().flat_map(|node| node.listening()).collect();
        config.mdns = false;
        let (client, events) = rc_p2p::start(config).await.unwrap();
        let (id, seen, guards) = (device_id(&client.me()), Arc::default(), Arc::new(AtomicBool::new(true)));
        tokio::spawn(listen(client.clone(), events, Arc::clone(&seen), Arc::clone(&guards)));
        let (frames, leases) = (AtomicU64::new(1 << 32), AtomicU64::new(0));
        let mut liar = Self { id, client, peers: BTreeMap::new(), seen, guards, frames, leases };
        for node in nodes {
            until(&node.handle(), "the liar is a member", |peers| {
                peers.iter().any(|peer| peer.id == id && peer.state != "suspect" && peer.state != "dead")
            })
            .await;
        }
        let all =
            async || liar.client.linked().len() == nodes.len() && liar.seen.lock().unwrap().lives.len() == nodes.len();
        eventually("it is linked with everybody", all).await;
        liar.peers = liar.client.linked().into_iter().map(|peer| (device_id(&peer), peer)).collect();
        liar
    }

    /// Stops acting as coordinator, so that other devices take over the tasks that it accepted.
    pub(crate) fn resign(&self) {
        self.guards.store(false, Ordering::Relaxed);
    }

    pub(crate) fn life_of(&self, device: DeviceId) -> Incarnation {
        self.seen.lock().unwrap().lives[&device]
    }

    /// A task that this member claims to have accepted.
    pub(crate) fn submitted(&self, spec: &TaskSpec, payload: &[u8]) -> (TaskId, Fact) {
        let (spec, nonce) = (wire::encode_spec(spec), self.leases.load(Ordering::Relaxed) + 77);
        let mut hasher = blake3::Hasher::new();
        for part in [&b"task"[..], &spec, payload, &self.id.0, &nonce.to_le_bytes()] {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        let wall_ms = 1_700_000_000_000;
        let task = TaskId::new(wall_ms, hasher.finalize().as_bytes());
        let payload = payload.into();
        (
            task,
            Fact::Submitted(SubmittedFact { by: self.id, by_inc: INC, number: nonce, nonce, wall_ms, spec, payload }),
        )
    }

    /// A forged lease in the name of `by`.
    pub(crate) fn lease(&self, to: DeviceId, by: DeviceId) -> Fact {
        let n = u32::try_from(self.leases.fetch_add(1, Ordering::Relaxed)).unwrap();
        let by_inc = if by == self.id { INC } else { self.life_of(by) };
        let (epoch, to_inc) = (Epoch::new(9, n, 1), self.life_of(to));
        Fact::Leased(LeasedFact { epoch, to, to_inc, by, by_inc, attempt: 1, losses: 0, score_ppm: 1, copy_of: None })
    }

    /// Sends a task with a lease of it, as its coordinator would.
    pub(crate) fn leases_to(&self, to: DeviceId, by: DeviceId, spec: &TaskSpec, payload: &[u8]) -> TaskId {
        let (task, submitted) = self.submitted(spec, payload);
        self.says_facts(to, vec![(task, submitted), (task, self.lease(to, by))]);
        task
    }

    pub(crate) fn says_facts(&self, to: DeviceId, facts: Vec<(TaskId, Fact)>) {
        let frame = self.frames.fetch_add(1, Ordering::Relaxed) + 1;
        self.says(to, &PeerMessage::Facts(FactsFrame { frame, first: frame, facts }));
    }

    pub(crate) fn says(&self, to: DeviceId, message: &PeerMessage) {
        self.says_bytes(to, wire::encode(message)).expect("the frame is queued");
    }

    pub(crate) fn says_bytes(&self, to: DeviceId, bytes: Vec<u8>) -> Result<(), rc_p2p::SendError> {
        self.client.send(self.peers[&to], bytes)
    }

    pub(crate) fn gossips(&self, bytes: Vec<u8>) {
        self.client.gossip(bytes).expect("the message is queued");
    }

    /// Waits until a device releases the lease of a task, and returns the reason.
    pub(crate) async fn refusal(&self, task: TaskId, by: DeviceId) -> ReleaseReason {
        let find = async || {
            self.seen.lock().unwrap().facts.get(&task)?.iter().find_map(|fact| match fact {
                Fact::Closed(ClosedFact { by: holder, close: LeaseEnd::Released(why), .. }) if *holder == by => {
                    Some(*why)
                }
                Fact::Closed(ClosedFact { by: holder, close: LeaseEnd::Finished(outcome), .. }) if *holder == by => {
                    panic!("it ran: {outcome:?}")
                }
                _ => None,
            })
        };
        eventually("it is refused", find).await
    }

    pub(crate) async fn leave(self) {
        self.client.shutdown().await;
    }
}

/// Answers what keeps the sessions alive.
async fn listen(
    client: NetworkClient,
    mut events: EventReceiver,
    seen: Arc<Mutex<ReceivedTraffic>>,
    guards: Arc<AtomicBool>,
) {
    let me = device_id(&client.me());
    let hello = |known, reply| {
        PeerMessage::Hello(SessionHello {
            incarnation: INC,
            protocol: PROTOCOL_VERSION,
            members_hash: 0,
            declared_dead: None,
            known,
            reply,
        })
    };
    let mut beats = 0;
    while let Some(event) = events.next().await {
        let (from, message) = match event {
            NetworkEvent::Up { peer, .. } => {
                let _ = client.send(peer, wire::encode(&hello(None, true)));
                continue;
            }
            NetworkEvent::Frame { from, bytes } => match wire::decode(&bytes) {
                Ok(message) => (from, message),
                Err(_) => continue,
            },
            _ => continue,
        };
        let answer = match message {
            PeerMessage::Hello(theirs) => {
                seen.lock().unwrap().lives.insert(device_id(&from), theirs.incarnation);
                theirs.reply.then(|| hello(Some(theirs.incarnation), false))
            }
            PeerMessage::Beat(theirs) if !theirs.reply => {
                beats += 1;
                Some(PeerMessage::Beat(Heartbeat {
                    incarnation: INC,
                    number: beats,
                    echo: theirs.number,
                    reply: true,
                    can_coordinate: guards.load(Ordering::Relaxed),
                    take: false,
                    synced: true,
                    held: 0,
                    held_hash: 0,
                }))
            }
            PeerMessage::Facts(frame) => {
                let mut seen = seen.lock().unwrap();
                for (task, fact) in frame.facts {
                    seen.facts.entry(task).or_default().push(fact);
                }
                Some(PeerMessage::Stored(StoredAck { upto: frame.frame }))
            }
            PeerMessage::Ask(ask) => {
                Some(PeerMessage::Answer(SyncReply { round: ask.round, heard: Vec::new(), term: (0, me) }))
            }
            _ => None,
        };
        if let Some(answer) = answer {
            let _ = client.send(from, wire::encode(&answer));
        }
    }
}

/// Waits until a device's history of the task has a row by `by` with this text.
pub(crate) async fn told(handle: &NodeHandle, task: TaskId, by: DeviceId, text: &str) {
    let look = async || {
        let rows = handle.history(task).await.unwrap_or_default();
        if rows.iter().any(|row| row.by == Some(by) && row.text == text) { Ok(()) } else { Err(rows) }
    };
    eventually(text, look).await;
}
