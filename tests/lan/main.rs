//! Scenarios on a LAN: the real binary on hosts made of namespaces, each with its own files, programs and link. They
//! need root and the programs in `net::PROGRAMS`, so they run only with `--ignored`. They use only the command line
//! and the API, no code of the project.

mod cookbook;
mod failover;
mod faults;
mod files;
mod hardware;
mod household;
mod images;
mod local_view;
mod manual;
mod network;
mod node_control;
mod public_sources;
mod readme;
mod serve;
mod setup;
mod soak;
mod software;
mod testbed;
mod volumes;
mod wake;
