//! Shares a port of the device between the node's listeners for a service and the program of that service, which may
//! listen there itself if it has the device's network. Clients then reach the program directly.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::forward::listen;
use crate::origin::ClientOrigin;

/// The listeners that give way get this pause so many times.
const YIELD_PAUSE: Duration = Duration::from_millis(10);
const YIELD_PAUSES_MAX: u32 = 20;

type ServicePort = Arc<(String, u16)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ClaimStage {
    /// Its owner listens on all addresses.
    Held,
    /// Its owner is about to listen, so all other listeners close.
    Wanted,
}

/// The claims on the ports of this device; cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct PortClaims(watch::Sender<Vec<(ServicePort, ClaimStage)>>);

/// A claim, until it is dropped.
#[derive(Debug)]
pub(crate) struct PortClaim(PortClaims, ServicePort);

impl PortClaims {
    /// Has the node's listeners for a service give way.
    pub(crate) async fn claim(&self, service: &str, port: u16) -> PortClaim {
        let claim = self.add(service, port, ClaimStage::Wanted);
        for _ in (0..YIELD_PAUSES_MAX).take_while(|_| is_taken(port)) {
            sleep(YIELD_PAUSE).await;
        }
        claim
    }

    /// Notes that a port leads to a service on all addresses.
    pub(crate) fn hold(&self, service: &str, port: u16) -> PortClaim {
        self.add(service, port, ClaimStage::Held)
    }

    fn add(&self, service: &str, port: u16, stage: ClaimStage) -> PortClaim {
        let key = Arc::new((service.to_owned(), port));
        self.0.send_modify(|all| all.push((Arc::clone(&key), stage)));
        PortClaim(self.clone(), key)
    }
}

fn is_taken(port: u16) -> bool {
    let bind = |socket: tokio::net::TcpSocket| {
        socket.set_reuseaddr(cfg!(unix)).and_then(|()| socket.bind((Ipv4Addr::UNSPECIFIED, port).into()))
    };
    tokio::net::TcpSocket::new_v4().and_then(bind).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

impl Drop for PortClaim {
    fn drop(&mut self) {
        self.0.0.send_modify(|all| all.retain(|(key, _)| !Arc::ptr_eq(key, &self.1)));
    }
}

/// A socket whose connections go to a service.
#[derive(Debug)]
pub struct ServiceListener {
    /// `None` while it gives way.
    socket: Option<TcpListener>,
    /// `None` if it never gives way.
    shared: Option<SharedPort>,
    /// The origin of the clients that connect from a loopback address.
    local_origin: ClientOrigin,
}

#[derive(Debug)]
struct SharedPort {
    claims: PortClaims,
    service: String,
    address: SocketAddr,
    /// Its own claim, while it listens on all addresses.
    held: Option<PortClaim>,
}

impl ServiceListener {
    /// Uses the socket through which a command reaches a service.
    pub const fn of_command(socket: TcpListener, origin: ClientOrigin) -> Self {
        Self { socket: Some(socket), shared: None, local_origin: origin }
    }

    /// Listens on an address of the device, whenever that does not lead to the service anyway. Clients on this device
    /// have `local_origin`, and all others are strangers.
    ///
    /// # Errors
    /// The system refuses.
    pub fn shared(
        claims: &PortClaims,
        service: &str,
        address: SocketAddr,
        local_origin: ClientOrigin,
    ) -> io::Result<Self> {
        let shared = SharedPort { claims: claims.clone(), service: service.to_owned(), address, held: None };
        let mut this = Self { socket: None, shared: Some(shared), local_origin };
        this.follow_claims().map(|()| this)
    }

    /// The address of one that is [shared](Self::shared).
    pub fn address(&self) -> Option<SocketAddr> {
        self.shared.as_ref().map(|shared| shared.address)
    }

    fn follow_claims(&mut self) -> io::Result<()> {
        let Some(SharedPort { claims, service, address, held }) = &mut self.shared else { return Ok(()) };
        let is_own = |key: &ServicePort| key.0 == *service && key.1 == address.port();
        let stage = claims.0.borrow().iter().filter(|(key, _)| is_own(key)).map(|(_, stage)| *stage).max();

        if stage == Some(ClaimStage::Wanted) {
            self.socket = None;
            *held = None;
        } else if self.socket.is_none() && stage.is_none() {
            *address = self.socket.insert(listen(*address)?).local_addr()?;
            *held = address.ip().is_unspecified().then(|| claims.hold(service, address.port()));
        }
        Ok(())
    }

    /// The next connection; `None` if it has given way, and cannot listen again.
    pub(crate) async fn accept(&mut self) -> Option<io::Result<(TcpStream, ClientOrigin)>> {
        let mut changes = self.shared.as_ref().map(|shared| shared.claims.0.subscribe());
        loop {
            self.follow_claims().ok()?;
            let accepted = async { Some(self.socket.as_ref()?.accept().await) };
            tokio::select! {
                Some(accepted) = accepted => {
                    return Some(accepted.map(|(client, from)| (client, self.local_origin.for_address(from.ip()))));
                }
                Some(_) = async { Some(changes.as_mut()?.changed().await) } => {}
            }
        }
    }
}
