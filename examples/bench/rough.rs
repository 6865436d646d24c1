//! Measures what an unreliable device costs a job, compared with the same job without that device. Needs root.
//!
//! `rough [--quick] [EVENT…] [map|batch|executor…]`: four equal devices with two slots and 40 Mbit/s each run 64 commands
//! that sleep for a second, with 150 kB in and out. After 3.3 s, something happens to the fourth. Each figure is the median
//! of three runs on new clusters. `--quick` makes one run of `map` with a throttled device.

use super::emulation::{install_work, limit_link, time_job};
use super::lan::{Lan, NAMES};
use super::net::Family;
use super::ways::{self, SubmitWay, WAYS};
use super::{BenchArgs, BenchResult, figure};
use std::thread::{self, ScopedJoinHandle, sleep};
use std::time::{Duration, Instant};

const FILES: u32 = 64;
/// The index of the host that gets into trouble.
const FOURTH: usize = 3;
const TROUBLE_AFTER: Duration = Duration::from_millis(3_300);
const CLIENTS: [&str; 3] = ["map", "batch", "executor"];

/// Waits for a time, or until the job has ended. Returns whether the job still runs.
type JobPause<'a> = &'a dyn Fn(Duration) -> bool;
type DeviceEvent = fn(&Lan, JobPause<'_>) -> BenchResult<()>;

const EVENTS: [(&str, DeviceEvent); 6] = [
    ("calm", |_, _| Ok(())),
    ("unplugged", |lan, _| {
        lan.net.link_down(FOURTH);
        Ok(())
    }),
    ("fading", |lan, pause| {
        shape(lan, FOURTH, "500kbit")?;
        pause(Duration::from_millis(1_500));
        lan.net.link_down(FOURTH);
        Ok(())
    }),
    ("flapping", |lan, pause| {
        loop {
            lan.net.link_down(FOURTH);
            pause(Duration::from_secs(4));
            lan.net.link_up(FOURTH);
            if !pause(Duration::from_secs(1)) {
                return Ok(());
            }
        }
    }),
    ("weak_signal", |lan, _| shape(lan, FOURTH, "100kbit")),
    ("throttled", |lan, _| {
        // `work` reads its duration from this file, so commands that start from now on take 40 s instead of one.
        lan.hosts[FOURTH].run_as_root("echo 40 > /usr/local/next && mv /usr/local/next /usr/local/seconds");
        Ok(())
    }),
];

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let (quick, mut words): (Vec<_>, Vec<_>) = args.partition(|arg| arg == "--quick");
    let events = EVENTS.map(|(name, _)| name);
    if let Some(other) = words.iter().find(|word| !events.contains(&word.as_str()) && !CLIENTS.contains(&word.as_str()))
    {
        return Err(format!("{other}: unknown; --quick; {}; {}", events.join(", "), CLIENTS.join(", ")).into());
    }
    if words.is_empty() && !quick.is_empty() {
        words = ["map", "throttled"].map(String::from).into();
    }

    let runs = if quick.is_empty() { 3 } else { 1 };
    for way in WAYS.iter().filter(|way| is_chosen(way.name, &CLIENTS, &words)) {
        let absent = median(runs, || measure(way, None))?;
        figure(&format!("{}_absent_s", way.name), absent);
        for (name, event) in EVENTS.into_iter().filter(|(name, _)| is_chosen(name, &events, &words)) {
            let seconds = median(runs, || measure(way, Some(event)))?;
            figure(&format!("{}_{name}_s", way.name), seconds);
            figure(&format!("{}_{name}_times_absent", way.name), seconds / absent);
        }
    }
    Ok(())
}

/// Whether the arguments (`words`) choose `name` from `choices`. If they name none of the choices, all are chosen.
fn is_chosen(name: &str, choices: &[&str], words: &[String]) -> bool {
    let named: Vec<&str> = words.iter().map(String::as_str).filter(|word| choices.contains(word)).collect();
    if named.is_empty() { choices.contains(&name) } else { named.contains(&name) }
}

fn median(runs: usize, measure: impl Fn() -> BenchResult<f64>) -> BenchResult<f64> {
    let mut all = (0..runs).map(|_| measure()).collect::<BenchResult<Vec<_>>>()?;
    all.sort_by(f64::total_cmp);
    Ok(all[runs / 2])
}

fn shape(lan: &Lan, host: usize, rate: &str) -> BenchResult<()> {
    limit_link(lan, host, &format!("rate {rate} burst 16kb latency 200ms"))
}

/// The seconds of one job. Without an event, there is no fourth device.
fn measure(way: &SubmitWay, event: Option<DeviceEvent>) -> BenchResult<f64> {
    let devices = if event.is_some() { FOURTH + 1 } else { FOURTH };
    let mut lan = Lan::new(devices, Family::Both);
    for (host, name) in lan.hosts.iter().zip(NAMES) {
        install_work(host, &format!("sleep $(cat /usr/local/seconds) && (cat $1; echo; echo {name}) > $1.out"));
        host.run_as_root("echo 1 > /usr/local/seconds");
    }
    lan.start_cluster(|_| ["--allow=command", "--max-concurrent-tasks=2", "--speed=100"].map(String::from).into());
    for host in 0..lan.hosts.len() {
        shape(&lan, host, "40mbit")?;
    }

    let laptop = &lan.hosts[0];
    ways::install(laptop, FILES)?;
    laptop.run(&format!("mkdir w; for n in $(seq {FILES}); do head -c 150000 /dev/urandom > w/$n.in; done"));

    thread::scope(|scope| {
        let job = scope.spawn(|| time_job(laptop, None, way.line, FILES).map_err(|error| error.to_string()));
        let pause = |time| sleep_while_running(&job, time);
        pause(TROUBLE_AFTER);
        if let Some(event) = event {
            event(&lan, &pause)?;
        }
        Ok(job.join().map_err(|_| "the job's thread failed")??.seconds)
    })
}

/// Sleeps for `time`, or until the job has ended. Returns whether the job still runs.
fn sleep_while_running<T>(job: &ScopedJoinHandle<'_, T>, time: Duration) -> bool {
    let end = Instant::now() + time;
    while Instant::now() < end && !job.is_finished() {
        sleep(Duration::from_millis(20));
    }
    !job.is_finished()
}
