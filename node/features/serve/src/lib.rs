//! The data path of services: the replicas on this device with their readiness, and the connections to a replica on any
//! device. Does not know how programs start, or which replicas the cluster should have.

#![forbid(unsafe_code)]

mod balance;
mod connections;
mod crashes;
mod device_port;
mod forward;
mod hub;
mod link_window;
mod load;
mod origin;
mod port;
mod publish;
mod replica;
#[cfg(test)]
mod tests;
mod tunnel;

pub use balance::ListedReplica;
pub use device_port::{PortClaims, ServiceListener};
pub use forward::{ServiceDirectory, ServiceForwarder, listen};
pub use hub::{ReplicaHub, ServiceConnector};
pub use origin::ClientOrigin;
pub use port::ProgramPort;
pub use publish::ServicePublication;
pub use replica::{CONNECTIONS_GRACE, LocalReplica, ReplicaStop};
pub use tunnel::fuzz_frames;
