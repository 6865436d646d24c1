//! Measures the figures of the documentation on this machine, with real processes, real disks and the public API.
//!
//! Run `cargo build --release`, then `cargo run --release -p rc-bench -- BENCHMARK [OPTIONS]`. Each file describes its
//! benchmark and options; `--quick` shortens all of them. Figures are printed as JSON lines. The nodes run the
//! `rc-node` binary built beside this program.
//!
//! In the benchmarks, a *peer* is usually another tool that rc-node is compared with, such as GNU parallel. A *host* is an
//! emulated machine with a network namespace of its own; the first host, often called the laptop, submits the work.

mod balance;
mod blobs;
mod checkpoints;
mod cluster;
mod commands;
mod cost;
mod crowd;
mod data;
mod drawer;
mod edit;
mod emulation;
mod forward;
mod here;
mod idle;
mod load;
mod local;
mod long;
mod map;
mod nodes;
mod peers;
mod rough;
mod round_trips;
mod sandbox;
mod shell;
mod speedup;
mod state;
mod swarm;
mod sweep;
#[expect(dead_code, reason = "the tests use more of it")]
mod testbed;
mod volumes;
mod watch;
mod ways;
mod workers;

use serde_json::json;
use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;
use testbed::{host, lan, net};

type BenchResult<T> = std::result::Result<T, Box<dyn Error>>;
/// The arguments after the benchmark's name.
type BenchArgs = std::iter::Skip<std::env::Args>;

fn main() -> ExitCode {
    let name = std::env::args().nth(1).unwrap_or_default();
    let mut args = std::env::args().skip(2);

    let result = match name.as_str() {
        "balance" => balance::run(args),
        "checkpoints" => checkpoints::run(args),
        "cluster" => cluster::run(args),
        "commands" => commands::run(args),
        "crowd" => crowd::run(args),
        "load" => load::run(args),
        "idle" => idle::run(args),
        "map" => map::run(args),
        "here" => here::run(args),
        "local" => local::run(args),
        "watch" => watch::run(args),
        "speedup" => speedup::run(args),
        "rough" => rough::run(args),
        "long" => long::run(args),
        "drawer" => drawer::run(args),
        "edit" => edit::run(args),
        "state" => state::run(args),
        "sweep" => sweep::run(args),
        "blobs" => blobs::run(args),
        "data" => data::run(args),
        "forward" => forward::run(args),
        forward::SERVER => forward::serve(),
        "round-trips" => round_trips::run(args),
        "swarm" => swarm::run(args),
        "volumes" => volumes::run(args),
        "workers" => workers::run(),
        "sandbox" => sandbox::run(args),
        // A node starts its workers and the spawner as `PROGRAM __worker KIND`.
        "__worker" => return rc_node::worker_main(&args.next().unwrap_or_default()),
        idle::BARE => idle::bare(args),
        _ => Err(format!(
            "unknown benchmark `{name}`; choose balance, checkpoints, cluster, commands, crowd, load, idle, map, here, local, speedup, rough, long, drawer, edit, watch, state, sweep, blobs, data, forward, round-trips, swarm, volumes, workers or sandbox"
        )
        .into()),
    };

    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Prints a figure as a JSON line, rounded to three decimals.
fn figure(name: &str, value: f64) {
    println!("{}", json!({"figure": name, "value": (value * 1e3).round() / 1e3}));
}

fn ms(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e6).round() / 1e3
}
