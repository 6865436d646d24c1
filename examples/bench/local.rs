//! Measures `--with local`: a command is typed on a laptop, and runs on a worker that lacks its programs. The laptop's link
//! has 40 Mbit/s and a delay of 10 ms each way; the links between the workers are not limited. Needs root, `strace`, GCC,
//! Make, NumPy and FFmpeg.
//!
//! `local [--quick] [--apt] [--outrun] [c|numpy|ffmpeg|map…]`. Each job gets new hosts, and has these figures:
//!
//! | figure | meaning |
//! |---|---|
//! | `alone_s` | the line in the laptop's shell |
//! | `read_mb`, `transfer_s` | the whole files that it opens outside its folder, and the time that the link needs for them |
//! | `cold_s`, `cold_mb` | the first job, with empty stores, and its traffic on the laptop's link |
//! | `warm_s`, `warm_mb` | further jobs on that worker |
//! | `installed_s` | `exec` without `--with local`, on a worker that has the programs |
//! | `second_s`, `second_from_…_mb` | the first job on a second worker, and the bytes that the other two hosts send meanwhile |
//!
//! `map` is the time per command of 200 tiny commands. `--apt` and `--outrun` add the [peers](peers), which need the
//! Internet. `--quick` takes a smaller C build and 20 commands.

mod jobs;
mod peers;

use super::host::Host;
use super::lan::{Lan, NAMES};
use super::net::Link;
use super::{BenchArgs, BenchResult, figure};
use jobs::LocalJob;
use std::time::Instant;

const MBIT: u32 = 40;
const DELAY_MS: u32 = 10;
const CHOICES: [&str; 4] = ["c", "numpy", "ffmpeg", "map"];

/// The hosts.
const LAPTOP: usize = 0;
const WORKER: usize = 1;
const SECOND_WORKER: usize = 2;
const EQUIPPED_WORKER: usize = 3;

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let (flags, mut chosen): (Vec<_>, Vec<_>) = args.partition(|arg| arg.starts_with("--"));
    let known = [&["--quick", "--apt", "--outrun"], &CHOICES[..]].concat();
    if let Some(other) = flags.iter().chain(&chosen).find(|arg| !known.contains(&arg.as_str())) {
        return Err(format!("{other}: unknown; {}", known.join(", ")).into());
    }
    let has_flag = |flag: &str| flags.iter().any(|other| other == flag);
    let is_quick = has_flag("--quick");
    if chosen.is_empty() {
        let usual = if is_quick { &["c", "map"][..] } else { &CHOICES };
        chosen = usual.iter().map(ToString::to_string).collect();
    }
    rc_rig::needs!(Program("ping"), Program("strace"));

    let runs = if is_quick { 1 } else { 5 };
    let jobs = [LocalJob::c_build(if is_quick { 3 } else { 20 }), LocalJob::numpy(), LocalJob::ffmpeg()];
    for job in jobs.iter().filter(|job| chosen.iter().any(|name| name == job.name)) {
        measure(job, runs)?;
        if has_flag("--apt") {
            peers::measure_apt(job, runs)?;
        }
        if has_flag("--outrun") {
            peers::measure_outrun(job, runs)?;
        }
    }
    if chosen.iter().any(|name| name == "map") {
        measure_map(if is_quick { 20 } else { 200 }, runs);
    }
    Ok(())
}

fn measure(job: &LocalJob, runs: usize) -> BenchResult<()> {
    let mut lan = new_lan(4);
    job.hide_programs(&lan.hosts[WORKER]);
    job.hide_programs(&lan.hosts[SECOND_WORKER]);
    lan.start_cluster(|_| vec!["--allow=command".to_owned()]);
    let laptop = &lan.hosts[LAPTOP];
    let report = |name: &str, value| figure(&format!("{}_{name}", job.name), value);
    let round_trip_s = round_trip_s(&lan)?;
    report("round_trip_ms", round_trip_s * 1e3);

    job.prepare(laptop);
    let read_mb = job.read_bytes(laptop)? as f64 / 1e6;
    let transfer_s = read_mb * 8.0 / f64::from(MBIT);
    let alone = median_run(runs, || job.time(laptop, ""));
    report("alone_s", alone.seconds);
    report("read_mb", read_mb);
    report("transfer_s", transfer_s);

    let with_local = exec_on(WORKER, "--with local");
    let cold = job.time(laptop, &with_local);
    cold.report(job, "cold");
    report("cold_start_ratio_to_transfer", (cold.seconds - alone.seconds) / transfer_s);

    let warm = median_run(runs, || job.time(laptop, &with_local));
    warm.report(job, "warm");
    report("warm_ratio_to_alone", (warm.seconds - round_trip_s) / alone.seconds);
    median_run(runs, || job.time(laptop, &exec_on(EQUIPPED_WORKER, ""))).report(job, "installed");

    let sent = || [LAPTOP, WORKER].map(|host| lan.hosts[host].traffic().sent);
    let before = sent();
    report("second_s", job.time(laptop, &exec_on(SECOND_WORKER, "--with local")).seconds);
    let [from_origin, from_first] = [0, 1].map(|index| (sent()[index] - before[index]) as f64 / 1e6);
    report("second_from_origin_mb", from_origin);
    report("second_from_first_mb", from_first);
    if from_origin > from_first {
        return Err(format!("{}: the second worker has taken its files from the origin", job.name).into());
    }
    Ok(())
}

fn measure_map(commands: u32, runs: usize) {
    let mut lan = new_lan(2);
    lan.start_cluster(|_| vec!["--allow=command".to_owned()]);
    let laptop = &lan.hosts[LAPTOP];

    for (name, flags) in [("plain", ""), ("local", "--with local")] {
        let map = format!("rc-node map --only-device {} {flags} 'basename {{}}'", NAMES[WORKER]);
        let line = format!("test $({map} ::: $(seq {commands}) | sort -u | wc -l) = {commands}");
        // The first job fills the worker's store.
        laptop.run(&format!("{map} ::: 1"));
        let run = median_run(runs, || TimedRun::of(laptop, &line));
        figure(&format!("map_{name}_ms_per_command"), run.seconds * 1e3 / f64::from(commands));
    }
}

/// Hosts without nodes, of which the laptop has the slow link.
fn new_lan(hosts: usize) -> Lan {
    let mut lan = Lan::with_fuse(hosts);
    lan.net.shape(LAPTOP, Link { delay_ms: DELAY_MS, mbit: Some(MBIT), ..Link::default() });
    lan
}

/// The shortest round trip between the laptop and the worker.
fn round_trip_s(lan: &Lan) -> BenchResult<f64> {
    let pings = lan.hosts[LAPTOP].run_as_root(&format!("ping -n -q -c 5 -i 0.05 {}", lan.net.address(WORKER)));
    // The last line is `rtt min/avg/max/mdev = 20.1/…`.
    let least_ms = pings.rsplit_once("= ").and_then(|(_, times)| times.split('/').next()?.parse::<f64>().ok());
    Ok(least_ms.ok_or_else(|| format!("ping has printed no times: {pings}"))? / 1e3)
}

/// The words before a command that run it on a host, in a copy of the current folder.
fn exec_on(host: usize, flags: &str) -> String {
    format!("rc-node exec --here --only-device {} {flags} --", NAMES[host])
}

/// One run of a line on the laptop.
struct TimedRun {
    seconds: f64,
    /// The traffic on the laptop's link, in both directions.
    link_bytes: u64,
}

impl TimedRun {
    fn of(laptop: &Host, line: &str) -> Self {
        let before = laptop.traffic();
        let begun = Instant::now();
        laptop.run(line);
        let seconds = begun.elapsed().as_secs_f64();

        let after = laptop.traffic();
        Self { seconds, link_bytes: after.sent + after.received - before.sent - before.received }
    }

    fn report(&self, job: &LocalJob, name: &str) {
        figure(&format!("{}_{name}_s", job.name), self.seconds);
        figure(&format!("{}_{name}_mb", job.name), self.link_bytes as f64 / 1e6);
    }
}

/// The run with the median time.
fn median_run(runs: usize, run: impl FnMut() -> TimedRun) -> TimedRun {
    let mut all = Vec::from_iter(std::iter::repeat_with(run).take(runs));
    all.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
    all.swap_remove(runs / 2)
}
