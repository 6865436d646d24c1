//! Tests of the binary on loopback, without a network. Only the test of the full disk needs root; it is skipped
//! without, except in CI. They use only the command line and the API, no code of the project.

mod advice;
mod agree;
mod aliases;
#[path = "../rig/api.rs"]
mod api;
mod batches;
mod blobs;
mod cancel;
mod certified;
#[path = "../rig/channel.rs"]
mod channel;
mod checkpoints;
mod crowd;
mod damage;
mod data;
mod departures;
#[path = "../rig/depth.rs"]
mod depth;
#[path = "../rig/device.rs"]
mod device;
mod differential;
mod directories;
mod directory_clients;
mod doctor;
mod downloads;
mod each_device;
mod events;
mod exec;
#[path = "../rig/executable.rs"]
mod executable;
mod explain;
mod faults;
mod files;
mod flows;
mod full;
mod gate;
mod hosts;
mod identity;
mod input;
mod invitation;
mod kept_files;
mod keys;
mod large_batches;
mod limits;
mod logs;
mod long_output;
mod map;
mod map_directories;
mod map_groups;
mod mcp;
mod mcp_clients;
mod mqtt;
mod names;
mod namesakes;
mod notify;
mod old_version;
mod otlp;
mod owner;
mod packages;
mod placement;
mod programs;
mod queue;
#[path = "../rig/receiver.rs"]
mod receiver;
mod removal;
mod rename;
mod retire_cluster;
mod sandbox;
mod schedule;
mod schedule_trouble;
#[path = "../rig/screen.rs"]
mod screen;
mod secrets;
mod serve;
#[path = "../rig/served.rs"]
mod served;
mod service;
mod shared_software;
mod small_files;
#[path = "../rig/snapshot.rs"]
mod snapshot;
mod software;
mod speed;
mod stats;
mod storage;
mod stragglers;
mod survival;
mod sweeps;
mod templates;
mod terminal;
mod trace;
mod trio;
mod types;
mod unchanged_bytes;
mod urgent;
#[path = "../rig/wait.rs"]
mod wait;
mod warm;
mod watch;
mod with;
mod workdir;

use device::CliOutput;
