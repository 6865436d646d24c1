//! Attacks on the sandbox: each test runs a program that tries something forbidden, as a task would run it, and checks
//! that it failed. This is repeated for every tier that the system has; missing ones are reported.
#![cfg(target_os = "linux")]

mod cell;

mod bombs;
mod checkpoints;
mod data;
mod environment;
mod files;
mod grants;
mod groups;
mod life;
mod network;
mod processes;
mod reuse;
mod software;
mod start;
mod terminal;
mod users;
mod warm;
