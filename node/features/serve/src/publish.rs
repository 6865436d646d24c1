//! Lets hosts without a node reach a service at `NAME.local`. Every device that may publish opens the port, and one of them
//! answers for the name by multicast DNS. Does not know how that one is chosen.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use mdns_sd::{DaemonEvent, IfKind, ServiceDaemon, ServiceInfo};
use rc_node_base::text::strip_os_error_code;
use rc_node_model::serve::{ADDRESS_NOTE_PREFIX, PUBLISHED_NOTE_PREFIX, PublicationState, published_host};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::device_port::ServiceListener;
use crate::forward::{ServiceDirectory, ServiceForwarder};
use crate::hub::ReplicaHub;
use crate::origin::ClientOrigin;

/// The library announces a host only with a service. Which protocol the port speaks is unknown.
const SERVICE_TYPE: &str = "_rc-node._tcp.local.";
/// A client that misses the announcement of the next device tries the lost one for this many seconds.
const ADDRESS_TTL_SECONDS: u32 = 10;
/// The pause before a port or a name is tried again; it doubles.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The open port of a service on this device, until it is dropped.
#[derive(Debug)]
pub struct ServicePublication {
    port: u16,
    is_chosen: watch::Sender<bool>,
    _work: AbortOnDropHandle<()>,
}

/// The state in this device's record, until it is dropped.
struct PublicationNote {
    hub: ReplicaHub,
    service: Arc<str>,
}

impl PublicationNote {
    fn set(&self, state: &PublicationState) {
        let answers = matches!(state, PublicationState::Answers | PublicationState::NameTaken);
        self.write(Some(state.encode()), answers.then(own_address).flatten());
    }

    fn write(&self, state: Option<String>, address: Option<String>) {
        self.hub.set_note(format!("{ADDRESS_NOTE_PREFIX}{}", self.service), address);
        self.hub.set_note(format!("{PUBLISHED_NOTE_PREFIX}{}", self.service), state);
    }
}

impl Drop for PublicationNote {
    fn drop(&mut self) {
        self.write(None, None);
    }
}

/// A thread that answers for one name. Dropping it says goodbye.
struct NameResponder(ServiceDaemon);

impl Drop for NameResponder {
    fn drop(&mut self) {
        drop(self.0.shutdown());
    }
}

impl ServicePublication {
    /// Opens the port to the whole network, as soon as it is free.
    pub fn start(forwarder: ServiceForwarder, directory: Arc<dyn ServiceDirectory>, service: &str, port: u16) -> Self {
        let (is_chosen, choices) = watch::channel(false);
        let work = tokio::spawn(publish(forwarder, directory, service.into(), port, choices));
        Self { port, is_chosen, _work: AbortOnDropHandle::new(work) }
    }

    /// Its port.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Says whether this device answers for the name.
    pub fn choose(&self, is_chosen: bool) {
        self.is_chosen.send_if_modified(|known| std::mem::replace(known, is_chosen) != is_chosen);
    }
}

fn own_address() -> Option<String> {
    rc_p2p::lan_addresses().into_iter().next().map(|address| address.to_string())
}

fn pauses() -> impl Iterator<Item = Duration> {
    std::iter::successors(Some(PAUSE_MIN), |pause| Some(PAUSE_MAX.min(2 * *pause)))
}

async fn publish(
    forwarder: ServiceForwarder,
    directory: Arc<dyn ServiceDirectory>,
    service: Arc<str>,
    port: u16,
    choices: watch::Receiver<bool>,
) {
    let note = PublicationNote { hub: forwarder.hub().clone(), service: Arc::clone(&service) };
    for pause in pauses() {
        let claims = forwarder.hub().claims();
        // A client on this device may be a reverse proxy, or a guest's command.
        let open =
            || ServiceListener::shared(claims, &service, (Ipv4Addr::UNSPECIFIED, port).into(), ClientOrigin::Stranger);
        let opened = match open() {
            // A listener for the same service may have one of the addresses.
            Err(_) => {
                drop(claims.claim(&service, port).await);
                open()
            }
            opened => opened,
        };

        match opened {
            Ok(listener) => {
                let host = published_host(&service);
                tokio::select! {
                    () = forwarder.clone().forward(listener, Arc::clone(&service), Arc::clone(&directory)) => {}
                    () = answer_if_chosen(&host, port, choices.clone(), &note) => return,
                }
            }
            Err(error) => {
                note.set(&PublicationState::Failed(format!(
                    "cannot open port {port}: {}; --publish-port chooses another",
                    strip_os_error_code(&error)
                )));
                sleep(pause).await;
            }
        }
    }
}

async fn answer_if_chosen(host: &str, port: u16, mut choices: watch::Receiver<bool>, note: &PublicationNote) {
    loop {
        note.set(&PublicationState::Open);
        if choices.wait_for(|is_chosen| *is_chosen).await.is_err() {
            return;
        }

        let failure = tokio::select! {
            _ = choices.wait_for(|is_chosen| !is_chosen) => continue,
            failure = keep_name(host, port, note) => failure,
        };
        // Another device is chosen meanwhile.
        note.set(&PublicationState::Failed(format!("cannot use multicast DNS: {failure}")));
        sleep(PAUSE_MAX).await;
    }
}

/// Answers for the name whenever no other host has it. That host may be the device that was chosen before.
async fn keep_name(host: &str, port: u16, note: &PublicationNote) -> mdns_sd::Error {
    let mut pauses = pauses();
    loop {
        if let Err(error) = answer_until_conflict(host, port, note).await {
            return error;
        }
        note.set(&PublicationState::NameTaken);
        sleep(pauses.next().unwrap_or(PAUSE_MAX)).await;
    }
}

/// The library would go on as `NAME-2.local`, which no client knows.
async fn answer_until_conflict(host: &str, port: u16, note: &PublicationNote) -> mdns_sd::Result<()> {
    let responder = NameResponder(ServiceDaemon::new()?);
    responder.0.disable_interface(vec![IfKind::LoopbackV4, IfKind::LoopbackV6])?;
    let events = responder.0.monitor()?;

    let instance = host.trim_end_matches(".local");
    let mut info = ServiceInfo::new(SERVICE_TYPE, instance, &format!("{host}."), (), port, None)?.enable_addr_auto();
    // Android asks over IPv6 first. The answer has only IPv4 addresses: the Internet may reach the others.
    info.set_interfaces(vec![IfKind::IPv4]);
    info.set_host_ttl(ADDRESS_TTL_SECONDS)?;
    responder.0.register(info)?;

    loop {
        match events.recv_async().await.map_err(|_| mdns_sd::Error::DaemonShutdown)? {
            DaemonEvent::Announce(..) => note.set(&PublicationState::Answers),
            // Only the host's name counts. The service's also collides with our own goodbye from an earlier port.
            DaemonEvent::NameChange(change) if !change.original.ends_with(SERVICE_TYPE) => return Ok(()),
            DaemonEvent::Error(error) => return Err(error),
            _ => {}
        }
    }
}
