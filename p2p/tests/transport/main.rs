//! Tests of the network through its public interface: real libp2p over loopback TCP.
#![cfg(test)]

#[cfg(test)]
mod cluster;
#[cfg(test)]
#[path = "../../../tests/rig/eventually.rs"]
mod eventually;
#[cfg(test)]
mod exchanges;
#[cfg(test)]
mod links;
#[cfg(test)]
mod loss;
#[cfg(test)]
mod membership;
#[cfg(test)]
#[path = "../../../tests/rig/own_process.rs"]
mod own_process;
#[cfg(test)]
#[path = "../../../tests/rig/pace.rs"]
mod pace;
#[cfg(test)]
mod support;
