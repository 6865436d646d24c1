//! Tests of the binary on loopback. They use only the command line and the API, no code of the project.

mod cli;
mod differential;
mod files;
mod gate;
mod installation;
mod jobs;
mod map;
mod membership;
mod mqtt;
mod released_manual;
mod retire_cluster;
mod runner;
mod schedule;
mod scheduler;
mod secrets;
mod serve;
mod software;
mod store;
#[cfg(target_os = "linux")]
mod stored_data;
mod telemetry;
mod trio;
mod upgrade;
mod volumes;
