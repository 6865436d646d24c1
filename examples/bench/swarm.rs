//! Measures transfers on limited links, compared with other programs on the same links. Needs root, and Debian's
//! `python3-libtorrent` for the comparison with libtorrent.
//!
//! `swarm [--quick]`: 64 MiB go to seven devices, and every device sends at most 8 MiB/s. Then 32 MiB cross a link of
//! 20 Mbit/s and 20 ms each way, compared with plain TCP: clean, with 2 % loss, and with 15 ms of jitter besides.
//! `--quick` takes a sixteenth of the sizes.

use super::lan::Lan;
use super::net::{Family, Link};
use super::{BenchArgs, BenchResult, figure, ms};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

const MIB: u64 = 1 << 20;
const PYTHON: &str = "/usr/bin/python3";
const PEER_SCRIPT: &str = include_str!("swarm.py");

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let bytes = match args.next().as_deref() {
        None => 64 * MIB,
        Some("--quick") => 4 * MIB,
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };
    seven_devices(&Lan::cluster(8, &[]), bytes)?;
    slow_link(bytes / 2)
}

fn seven_devices(lan: &Lan, bytes: u64) -> BenchResult<()> {
    for host in 0..lan.hosts.len() {
        let limit = format!("tc qdisc replace dev eth0 root tbf rate {}bps burst 64kb latency 100ms", 8 * MIB);
        if !Command::new("ip").args(["netns", "exec", &lan.net.host(host)]).args(limit.split(' ')).status()?.success() {
            return Err("cannot limit a link".into());
        }
    }

    figure("seven_devices_mib", (bytes / MIB) as f64);
    let hash = new_film(lan, bytes);
    let sent_before = sent_bytes(lan);
    let seconds = fetch(lan, &hash, || ())?;
    print_distribution(lan, "rc_node", bytes, seconds, &sent_before);

    if !lan.hosts[0].shell(&format!("{PYTHON} -c 'import libtorrent'")).output()?.status.success() {
        eprintln!("bench: libtorrent is left out, because python3-libtorrent is not installed");
        return Ok(());
    }
    let shared = lan.shared();
    let sent_before = sent_bytes(lan);
    let seconds = time_peer_program(lan, "torrent", |host| {
        let earlier: Vec<_> = (0..host).map(|peer| lan.net.address(peer)).collect();
        format!("{} {} {}", lan.net.address(host), shared.display(), earlier.join(" "))
    })?;
    print_distribution(lan, "libtorrent", bytes, seconds, &sent_before);
    Ok(())
}

/// The bytes that each host has sent so far.
fn sent_bytes(lan: &Lan) -> Vec<u64> {
    lan.hosts.iter().map(|host| host.traffic().sent).collect()
}

/// Prints the time in which a program has distributed `bytes`, and the traffic of the busiest sender, as a multiple of
/// `bytes`.
fn print_distribution(lan: &Lan, name: &str, bytes: u64, seconds: f64, sent_before: &[u64]) {
    let most = sent_bytes(lan).into_iter().zip(sent_before).map(|(now, before)| now - before).max().unwrap_or(0);
    figure(&format!("seven_devices_{name}_s"), seconds);
    figure(&format!("seven_devices_{name}_most_sent_times"), most as f64 / bytes as f64);
}

fn slow_link(bytes: u64) -> BenchResult<()> {
    figure("slow_link_mib", (bytes / MIB) as f64);
    for (case, loss_percent, jitter_ms) in [("clean", 0, 0), ("loss", 2, 0), ("loss_and_jitter", 2, 15)] {
        // The link is slowed before the nodes start. Their multiplexer, yamux, takes up to 10 s to notice a changed delay.
        let mut lan = Lan::new(2, Family::Both);
        lan.net.shape(0, Link { delay_ms: 20, jitter_ms, loss_percent, mbit: Some(20) });
        lan.start_cluster(|_| Vec::new());
        let lan = &lan;

        let hash = new_film(lan, bytes);
        let tcp = time_peer_program(lan, "tcp", |_| lan.net.address(0))?;
        let mut small_task_times = Vec::new();
        let seconds = fetch(lan, &hash, || {
            let begun = Instant::now();
            lan.hosts[0].run("rc-node submit echo --only-device barn --wait");
            small_task_times.push(begun.elapsed());
        })?;

        let figure = |name: &str, value| figure(&format!("slow_link_{case}_{name}"), value);
        figure("tcp_mbit_per_s", bytes as f64 * 8e-6 / tcp);
        figure("rc_node_mbit_per_s", bytes as f64 * 8e-6 / seconds);
        figure("percent_of_tcp", 100.0 * tcp / seconds);
        figure("small_task_meanwhile_max_ms", ms(small_task_times.into_iter().max().unwrap_or_default()));
    }
    Ok(())
}

/// Makes the file `film` on the first host, and stores it there. Returns its hash.
fn new_film(lan: &Lan, bytes: u64) -> String {
    lan.hosts[0].run(&format!("head -c {bytes} /dev/urandom > film; rc-node blob put film | cut -c-64"))
}

/// Has all other hosts fetch a blob at once, and returns the seconds that this takes. Calls `meanwhile` twice a
/// second while it waits.
fn fetch(lan: &Lan, hash: &str, mut meanwhile: impl FnMut()) -> BenchResult<f64> {
    // Reading a single byte of a blob brings all of it to the device.
    let line = format!("rc-node blob get {hash} | head -c 1 | wc -c");
    let begun = Instant::now();
    std::thread::scope(|scope| {
        let mut fetches = Vec::new();
        for host in &lan.hosts[1..] {
            let line = &line;
            fetches.push(scope.spawn(move || (host.run(line) == "1").then(|| begun.elapsed().as_secs_f64())));
        }

        while !fetches.iter().all(std::thread::ScopedJoinHandle::is_finished) {
            meanwhile();
            std::thread::sleep(std::time::Duration::from_millis(500));
        }

        let mut longest: f64 = 0.0;
        for fetch in fetches {
            let seconds = fetch.join().ok().flatten().ok_or("a device did not get the blob")?;
            longest = longest.max(seconds);
        }
        Ok(longest)
    })
}

/// A program of [`PEER_SCRIPT`], which is ended when this is dropped.
struct PeerProgram {
    child: Child,
}

impl PeerProgram {
    fn wait_for_line(&mut self, word: &str) -> BenchResult<()> {
        let mut line = String::new();
        // Dropping the `BufReader` loses no output: the program prints its next line only after it has been sent one.
        BufReader::new(self.child.stdout.as_mut().ok_or("no output")?).read_line(&mut line)?;
        if line.trim() == word { Ok(()) } else { Err(format!("the other program ended before it was {word}").into()) }
    }
}

impl Drop for PeerProgram {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Has another program bring `film` from the first host to all others, and returns the seconds that this takes.
fn time_peer_program(lan: &Lan, program: &str, arguments: impl Fn(usize) -> String) -> BenchResult<f64> {
    let mut programs = Vec::new();
    for (number, host) in lan.hosts.iter().enumerate() {
        host.write("swarm.py", PEER_SCRIPT);
        let role = if number == 0 { "seed" } else { "leech" };
        let mut shell = host.shell(&format!("exec {PYTHON} swarm.py {program} {role} {}", arguments(number)));
        let mut started = PeerProgram { child: shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()? };
        started.wait_for_line("ready")?;
        programs.push(started);
    }

    let begun = Instant::now();
    for program in &mut programs {
        // A line on its input tells each program to begin.
        program.child.stdin.as_mut().ok_or("no input")?.write_all(b"\n")?;
    }
    for program in &mut programs {
        program.wait_for_line("done")?;
    }
    Ok(begun.elapsed().as_secs_f64())
}
