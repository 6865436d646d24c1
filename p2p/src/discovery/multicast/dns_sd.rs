//! Announces this node as a DNS-SD service (RFC 6763), and finds the services of other nodes. Routers forward these
//! messages like a printer's.
//!
//! A service has one port, so a node has a service `ID-PORT._rc-node-peer._tcp.local` for each port on which it listens.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use libp2p::PeerId;
use mdns_sd::{IfKind, Receiver, ResolvedService, ServiceDaemon, ServiceEvent, ServiceInfo};
use tokio::{sync::mpsc, time::sleep};

use super::{MulticastAnnouncement, MulticastReport};
use crate::discovery::addresses;
use crate::interfaces::LocalAddress;

const SERVICE_TYPE: &str = "_rc-node-peer._tcp.local.";
/// The key of the peer's id in the TXT record. The name cannot carry the id, because DNS ignores the case of letters.
const ID_KEY: &str = "id";
/// Further services are ignored.
const SERVICES_MAX: usize = 1024;
/// The pause before the library is started again after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Where the services run, and what they announce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServiceSetup {
    /// The addresses of the interfaces to use.
    pub(super) lan: Vec<LocalAddress>,
    pub(super) announced: Vec<SocketAddr>,
    /// The time until the start.
    pub(super) delay: Duration,
    /// The time for which the announced addresses are valid.
    pub(super) ttl: Duration,
}

/// The library's thread. Dropping it says goodbye.
struct ServiceThread(ServiceDaemon);

impl Drop for ServiceThread {
    fn drop(&mut self) {
        drop(self.0.shutdown());
    }
}

/// The resolved services of other nodes, by their names.
#[derive(Default)]
struct FoundServices(BTreeMap<String, MulticastAnnouncement>);

impl FoundServices {
    /// Returns all addresses of the peer that the event concerns.
    fn handle(&mut self, event: ServiceEvent) -> Option<MulticastAnnouncement> {
        let peer = match event {
            ServiceEvent::ServiceResolved(service) => {
                let announcement = read(&service)?;
                let peer = announcement.peer;
                if self.0.len() < SERVICES_MAX || self.0.contains_key(&service.fullname) {
                    self.0.insert(service.fullname, announcement);
                }
                peer
            }
            ServiceEvent::ServiceRemoved(_, name) => self.0.remove(&name)?.peer,
            _ => return None,
        };

        let services = self.0.values().filter(|service| service.peer == peer);
        Some(MulticastAnnouncement {
            peer,
            addresses: services.flat_map(|service| service.addresses.clone()).collect(),
        })
    }
}

fn read(service: &ResolvedService) -> Option<MulticastAnnouncement> {
    let peer = service.get_property_val_str(ID_KEY)?.parse().ok()?;
    let sockets = service.addresses.iter().map(|ip| SocketAddr::new(ip.to_ip_addr(), service.port));
    Some(MulticastAnnouncement { peer, addresses: sockets.map(addresses::from_socket).collect() })
}

/// Runs until the reports have no reader.
pub(super) async fn run(me: PeerId, setup: ServiceSetup, reports: mpsc::Sender<MulticastReport>) {
    sleep(setup.delay).await;

    let mut found = FoundServices::default();
    loop {
        match start(me, &setup) {
            // The library closes the channel if its events are read too slowly.
            Ok((_thread, events)) => {
                while let Ok(event) = events.recv_async().await {
                    let Some(changed) = found.handle(event).filter(|changed| changed.peer != me) else { continue };
                    if reports.send(MulticastReport::Services(changed)).await.is_err() {
                        return;
                    }
                }
            }
            Err(error) => tracing::debug!(%error, "cannot use DNS-SD"),
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn start(me: PeerId, setup: &ServiceSetup) -> mdns_sd::Result<(ServiceThread, Receiver<ServiceEvent>)> {
    let thread = ServiceThread(ServiceDaemon::new()?);
    let daemon = &thread.0;
    // The library would wake every few seconds to read the interfaces. A change leads to a new setup instead.
    daemon.set_ip_check_interval(0)?;
    daemon.disable_interface(IfKind::All)?;
    daemon.enable_interface(setup.lan.iter().map(|own| IfKind::Name(own.interface.clone())).collect::<Vec<_>>())?;

    let id = me.to_string();
    let ports: BTreeSet<_> = setup.announced.iter().map(SocketAddr::port).collect();
    for port in ports {
        let name = format!("{}-{port}", id.to_lowercase());
        let ips: Vec<_> = setup.announced.iter().filter(|at| at.port() == port).map(SocketAddr::ip).collect();
        let properties = [(ID_KEY, id.as_str())];
        let mut service =
            ServiceInfo::new(SERVICE_TYPE, &name, &format!("{name}.local."), &ips[..], port, &properties[..])?;
        // No other device has this name.
        service.set_requires_probe(false);
        service.set_host_ttl(u32::try_from(setup.ttl.as_secs()).unwrap_or(u32::MAX))?;
        daemon.register(service)?;
    }

    let events = daemon.browse(SERVICE_TYPE)?;
    Ok((thread, events))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(name: &str, id: &str, ip: &str, port: u16) -> ServiceEvent {
        let service = ServiceInfo::new(SERVICE_TYPE, name, "host.local.", ip, port, &[(ID_KEY, id)][..]).unwrap();
        ServiceEvent::ServiceResolved(Box::new(service.as_resolved_service()))
    }

    #[test]
    fn a_peer_has_the_current_addresses_of_all_its_services() {
        let id = PeerId::random().to_string();
        let removed = |name: &str| ServiceEvent::ServiceRemoved(String::new(), format!("{name}.{SERVICE_TYPE}"));
        let mut found = FoundServices::default();
        for (event, expected) in [
            (resolved("a", &id, "10.0.0.1", 1), Some("/ip4/10.0.0.1/tcp/1")),
            (resolved("b", &id, "fd00::1", 2), Some("/ip4/10.0.0.1/tcp/1/ip6/fd00::1/tcp/2")),
            (resolved("c", "no id", "10.0.0.3", 3), None),
            (resolved("a", &id, "10.0.0.2", 1), Some("/ip4/10.0.0.2/tcp/1/ip6/fd00::1/tcp/2")),
            (removed("a"), Some("/ip6/fd00::1/tcp/2")),
            (removed("b"), Some("")),
            (removed("c"), None),
        ] {
            let changed = found.handle(event);
            let text = changed.map(|changed| changed.addresses.iter().map(ToString::to_string).collect::<String>());
            assert_eq!(text.as_deref(), expected);
        }
    }
}
