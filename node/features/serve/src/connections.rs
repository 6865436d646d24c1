//! Tells connections that are in use from idle ones, by which side sent last. Does not read what they carry.

use rc_node_base::locks::locked;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::origin::ClientOrigin;

/// A connection gives its place to a new one after it has been idle for this long.
const IDLE_TIME_MIN: Duration = Duration::from_secs(3);
/// After a longer pause, an answer is over.
const STREAM_PAUSE_MAX: Duration = Duration::from_millis(500);
/// The pause between two looks for such a connection.
const LOOK_PAUSE: Duration = Duration::from_millis(100);

/// One side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionSide {
    Client,
    Program,
}

/// The last thing that happened on a connection.
#[derive(Clone, Copy, Debug)]
enum LastTraffic {
    /// The client waits for the program.
    Request,
    /// The program has accepted the connection, or has sent something, at this time.
    Answer(Instant),
    /// The client has closed its side, most likely because it has given up.
    ClientEnd(Instant),
}

/// A connection whose traffic is noted.
#[derive(Debug)]
pub(crate) struct WatchedConnection {
    pub(crate) origin: ClientOrigin,
    opened: Instant,
    last: Mutex<LastTraffic>,
    /// When the program began its latest answer.
    answered: Mutex<Instant>,
    /// Cancelled when a new connection needs its place.
    pub(crate) displaced: CancellationToken,
}

impl WatchedConnection {
    /// A connection that waits for a program.
    pub(crate) fn new(origin: ClientOrigin) -> Arc<Self> {
        let last = Mutex::new(LastTraffic::Request);
        Arc::new(Self {
            origin,
            opened: Instant::now(),
            last,
            answered: Instant::now().into(),
            displaced: CancellationToken::new(),
        })
    }

    /// The program has accepted it.
    pub(crate) fn accepted(&self) {
        *locked(&self.last) = LastTraffic::Answer(Instant::now());
    }

    /// A side has sent so many bytes; 0 stands for its end.
    pub(crate) fn sent(&self, side: ConnectionSide, bytes: usize) {
        let mut last = locked(&self.last);
        if side == ConnectionSide::Program && matches!(*last, LastTraffic::Request) {
            *locked(&self.answered) = Instant::now();
        }
        *last = match (side, bytes) {
            (ConnectionSide::Program, _) => LastTraffic::Answer(Instant::now()),
            (ConnectionSide::Client, 0) => LastTraffic::ClientEnd(Instant::now()),
            (ConnectionSide::Client, _) => LastTraffic::Request,
        };
    }

    fn idle_since(&self) -> Option<Instant> {
        match *locked(&self.last) {
            LastTraffic::Request => None,
            LastTraffic::Answer(at) | LastTraffic::ClientEnd(at) => Some(at),
        }
    }
}

/// The connections of a port, of a link, or of a replica.
#[derive(Debug)]
pub(crate) struct ConnectionSet {
    members: Mutex<Vec<Arc<WatchedConnection>>>,
    places: Arc<Semaphore>,
}

/// Keeps a connection in a set until it is dropped.
pub(crate) struct ConnectionPlace {
    set: Arc<ConnectionSet>,
    connection: Arc<WatchedConnection>,
    _permit: OwnedSemaphorePermit,
}

impl Drop for ConnectionPlace {
    fn drop(&mut self) {
        locked(&self.set.members).retain(|other| !Arc::ptr_eq(other, &self.connection));
    }
}

impl ConnectionSet {
    /// A set with so many places.
    pub(crate) fn new(places: usize) -> Arc<Self> {
        Arc::new(Self { members: Mutex::default(), places: Semaphore::new(places).into() })
    }

    /// Waits for a place. If all are taken, the connection that has been idle for the longest time is closed.
    pub(crate) async fn admit(self: &Arc<Self>, connection: &Arc<WatchedConnection>) -> ConnectionPlace {
        let mut acquire = std::pin::pin!(Arc::clone(&self.places).acquire_owned());
        let permit = loop {
            match timeout(LOOK_PAUSE, &mut acquire).await {
                Ok(permit) => break permit.expect("nothing closes the semaphore"),
                Err(_) => self.displace_one(),
            }
        };

        locked(&self.members).push(Arc::clone(connection));
        ConnectionPlace { set: Arc::clone(self), connection: Arc::clone(connection), _permit: permit }
    }

    fn displace_one(&self) {
        let members = locked(&self.members);
        let idle =
            members.iter().filter(|it| !it.displaced.is_cancelled()).filter_map(|it| Some((it.idle_since()?, it)));
        if let Some((since, connection)) = idle.min_by_key(|(since, _)| *since)
            && since.elapsed() >= IDLE_TIME_MIN
        {
            connection.displaced.cancel();
        }
    }

    /// Whether a client waits for an answer, or is getting one that comes bit by bit, as from a language model.
    pub(crate) fn is_working(&self) -> bool {
        locked(&self.members).iter().any(|it| match *locked(&it.last) {
            LastTraffic::Request => true,
            LastTraffic::Answer(at) => at.elapsed() < STREAM_PAUSE_MAX.min(at - *locked(&it.answered)),
            LastTraffic::ClientEnd(_) => false,
        })
    }

    /// Whether the program may be working for a connection that was open at the time `at`: its client waits for an answer,
    /// or has got a part of one within `pause_max`.
    pub(crate) fn is_in_use(&self, at: Instant, pause_max: Duration) -> bool {
        locked(&self.members).iter().filter(|it| it.opened <= at).any(|it| match *locked(&it.last) {
            LastTraffic::Request => true,
            LastTraffic::Answer(at) => at.elapsed() < pause_max,
            LastTraffic::ClientEnd(_) => false,
        })
    }
}
