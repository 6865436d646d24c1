//! Measures whether a job is done sooner than on the laptop alone: `rc-node map` beside `xargs` there, and beside a
//! schedule that knows everything. Needs root.
//!
//! `speedup [--quick] [JOB…]`: three devices with two slots each take 1, 2 and 6 times as long. The first has the files
//! and a link of 40 Mbit/s each way. `--quick` takes a tenth of the files.

use super::lan::{Lan, NAMES};
use super::net::Family;
use super::{BenchArgs, BenchResult, figure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

const SLOWNESS: [f64; 3] = [1.0, 2.0, 6.0];
const SLOTS: usize = 2;
/// The payload of a link for each Mbit/s, in kB a second.
const KB_PER_S_PER_MBIT: f64 = 118.75;
/// The share of a core that the first device gets under [`JobSetting::CpuQuotas`].
const QUOTA: f64 = 0.9;
const QUOTA_PERIOD_US: f64 = 20_000.0;

#[derive(Clone, Copy, PartialEq)]
enum JobSetting {
    /// The commands sleep.
    Plain,
    /// They compute, and each device, with its node, has a quota of CPU time.
    CpuQuotas,
    /// They sleep, and all traffic in any direction shares the 40 Mbit/s, as on Wi-Fi.
    SharedLink,
    /// They sleep, and the link has 2 Mbit/s.
    SlowLink,
}

impl JobSetting {
    fn mbit(self) -> f64 {
        if self == Self::SlowLink { 2.0 } else { 40.0 }
    }
}

#[derive(Clone, Copy)]
struct SpeedupJob {
    name: &'static str,
    files: u32,
    input_kb: u32,
    /// On the first device.
    seconds: f64,
    result_kb: u32,
    setting: JobSetting,
}

const fn job(
    name: &'static str,
    (files, input_kb, seconds, result_kb): (u32, u32, f64, u32),
    setting: JobSetting,
) -> SpeedupJob {
    SpeedupJob { name, files, input_kb, seconds, result_kb, setting }
}

const JOBS: [SpeedupJob; 9] = [
    job("notes", (300, 20, 0.1, 1), JobSetting::Plain),
    job("photos", (80, 3_000, 0.3, 200), JobSetting::Plain),
    job("checksums", (24, 40_000, 0.4, 1), JobSetting::Plain),
    job("clips", (18, 8_000, 4.0, 2_000), JobSetting::Plain),
    job("unpack", (20, 100, 1.0, 20_000), JobSetting::Plain),
    job("cpu", (60, 200, 0.6, 20), JobSetting::CpuQuotas),
    job("wifi", (60, 2_000, 0.5, 1_000), JobSetting::SharedLink),
    job("far_notes", (120, 20, 0.1, 1), JobSetting::SlowLink),
    job("far_scans", (40, 300, 0.3, 20), JobSetting::SlowLink),
];

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let (quick, names): (Vec<_>, Vec<_>) = args.partition(|arg| arg == "--quick");
    if let Some(other) = names.iter().find(|name| JOBS.iter().all(|job| job.name != **name)) {
        return Err(format!("{other}: unknown; --quick, {}", JOBS.map(|job| job.name).join(", ")).into());
    }
    let mut chosen = JOBS.into_iter().filter(|job| names.is_empty() || names.iter().any(|name| name == job.name));
    chosen.try_for_each(|job| {
        measure(SpeedupJob { files: if quick.is_empty() { job.files } else { job.files / 10 }, ..job })
    })
}

fn measure(job: SpeedupJob) -> BenchResult<()> {
    // The groups can be removed only after the hosts.
    let mut quotas = Vec::new();
    let lan = cluster(job)?;
    for (host, slowness) in SLOWNESS.iter().enumerate().filter(|_| job.setting == JobSetting::CpuQuotas) {
        quotas.push(CpuQuota::new(&lan.net.host(host), QUOTA / slowness)?);
    }

    let (laptop, SpeedupJob { files, input_kb, .. }) = (&lan.hosts[0], job);
    let figure = |name: &str, value| figure(&format!("{}_{name}", job.name), value);
    laptop.run(&format!(
        "mkdir w; for n in $(seq {files}); do head -c {input_kb}000 /dev/urandom > w/$n.in; done; sync -f w"
    ));
    let time = |line: &str| -> BenchResult<(f64, String)> {
        let (mut shell, begun) = (laptop.shell(&format!("read -r _; cd w && {line}")), Instant::now());
        let child = shell.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped()).spawn()?;
        quotas.iter().take(1).try_for_each(|quota| quota.add(&child.id().to_string()))?;
        let (output, seconds) = (child.wait_with_output()?, begun.elapsed().as_secs_f64());
        if laptop.run("ls w/*.out | wc -l; rm w/*.out") != files.to_string() {
            return Err(format!("{line}: results are missing").into());
        }
        Ok((seconds, String::from_utf8(output.stdout)?))
    };
    let (alone, _) = time(&format!("ls *.in | xargs -P{SLOTS} -n1 work"))?;
    let (together, names) = time("rc-node map 'work {}' *.in")?;

    figure("alone_s", alone);
    figure("rc_node_s", together);
    figure("ideal_s", ideal(job));
    figure("times_alone", together / alone);
    for (host, name) in NAMES.iter().enumerate().take(SLOWNESS.len()) {
        figure(&format!("files_on_{host}"), names.matches(name).count() as f64);
    }
    Ok(())
}

/// Three devices with the program `work`, which prints the name of its device.
fn cluster(job: SpeedupJob) -> BenchResult<Lan> {
    let mut lan = Lan::new(SLOWNESS.len(), Family::Both).ok_or("this machine cannot make a LAN")?;
    for ((host, slowness), name) in lan.hosts.iter().zip(SLOWNESS).zip(NAMES) {
        let work = match job.setting {
            JobSetting::CpuQuotas => {
                format!(
                    "perl -e 'do {{ $x += sqrt for 1..9999 }} while (times)[0] < {}'",
                    job.seconds * QUOTA / SLOTS as f64
                )
            }
            _ => format!("sleep {}", job.seconds * slowness),
        };
        let result = format!("head -c {}000 /dev/urandom > $1.out", job.result_kb);
        host.write("work", format!("#!/bin/sh\ntest -s $1 && {work} && {result} && echo {name}\n"));
        host.run_as_root("install /home/user/work /usr/local/bin/work");
    }
    lan.start_cluster(|name| {
        let speed = NAMES.iter().zip(SLOWNESS).find(|(other, _)| **other == name).map_or(100.0, |(_, it)| 100.0 / it);
        format!("--allow command --max-concurrent-tasks {SLOTS} --speed {speed:.0}")
            .split(' ')
            .map(str::to_owned)
            .collect()
    });

    let switch = lan.net.switch();
    let limit = format!("root tbf rate {}mbit burst 64kb latency 50ms", job.setting.mbit());
    if job.setting == JobSetting::SharedLink {
        // Every packet crosses one limited wire before it reaches the switch.
        output_of(&format!(
            "ip -n {switch} link add name air up type ifb && tc -n {switch} qdisc add dev air {limit}"
        ))?;
        for port in 0..SLOWNESS.len() {
            let redirect = "parent ffff: u32 match u32 0 0 action mirred egress redirect dev air";
            output_of(&format!("tc -n {switch} qdisc add dev p{port} ingress"))?;
            output_of(&format!("tc -n {switch} filter add dev p{port} {redirect}"))?;
        }
    } else {
        output_of(&format!("tc -n {} qdisc add dev eth0 {limit}", lan.net.host(0)))?;
        output_of(&format!("tc -n {switch} qdisc add dev p0 {limit}"))?;
    }
    Ok(lan)
}

fn output_of(line: &str) -> BenchResult<String> {
    let output = Command::new("sh").args(["-c", line]).output()?;
    if !output.status.success() {
        return Err(format!("{line}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// The seconds of a schedule that gives each file to the slot that brings its result back first.
fn ideal(job: SpeedupJob) -> f64 {
    let [there, back] =
        [job.input_kb, job.result_kb].map(|kb| f64::from(kb) / (KB_PER_S_PER_MBIT * job.setting.mbit()));
    let (mut free, mut link, mut link_back, mut last) = ([0.0_f64; SLOWNESS.len() * SLOTS], 0.0, 0.0, 0.0_f64);
    for _ in 0..job.files {
        let remote = |slot: usize, seconds: f64| if slot < SLOTS { 0.0 } else { seconds };
        let done = |slot: usize| free[slot].max(remote(slot, link + there)) + job.seconds * SLOWNESS[slot / SLOTS];
        let end = |slot: usize| done(slot).max(remote(slot, link_back)) + remote(slot, back);
        let best = (0..free.len()).min_by(|a, b| end(*a).total_cmp(&end(*b))).unwrap_or(0);
        (last, free[best]) = (last.max(end(best)), done(best));
        link_back += remote(best, back);
        link += remote(best, there + if job.setting == JobSetting::SharedLink { back } else { 0.0 });
    }
    last
}

/// A control group with the processes of a host.
struct CpuQuota(PathBuf);

impl CpuQuota {
    fn new(namespace: &str, cores: f64) -> BenchResult<Self> {
        let (root, quota) = (Path::new("/sys/fs/cgroup"), (cores * QUOTA_PERIOD_US).round());
        let is_version_1 = root.join("cpu/cpu.cfs_quota_us").exists();
        let group = Self(root.join(if is_version_1 { "cpu" } else { "" }).join(namespace));
        fs::create_dir(&group.0)?;
        if is_version_1 {
            fs::write(group.0.join("cpu.cfs_period_us"), QUOTA_PERIOD_US.to_string())?;
            fs::write(group.0.join("cpu.cfs_quota_us"), quota.to_string())?;
        } else {
            fs::write(group.0.join("cpu.max"), format!("{quota} {QUOTA_PERIOD_US}"))?;
        }
        // Sandboxes that are ready for a command have networks of their own.
        let descend = "while [ -n \"$p\" ]; do echo $p; p=$(pgrep -P $(echo $p | tr ' ' ,)); done; true";
        let processes = output_of(&format!("p=$(ip netns pids {namespace}); {descend}"))?;
        // A process may have ended meanwhile.
        processes.split_whitespace().for_each(|pid| drop(group.add(pid)));
        Ok(group)
    }

    fn add(&self, pid: &str) -> std::io::Result<()> {
        fs::write(self.0.join("cgroup.procs"), pid)
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.0));
    }
}
