//! Makes hosts as slow as old devices on Wi-Fi, and times a job on them. Needs root.

use super::BenchResult;
use super::host::Host;
use super::lan::Lan;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

const QUOTA_PERIOD_US: f64 = 20_000.0;

/// The result of [`time_job`].
pub(crate) struct TimedJob {
    pub(crate) seconds: f64,
    /// The last line of each result file, which names the device that has made the file.
    pub(crate) devices: String,
}

/// Times a shell line in the directory `w`. The line must leave `files` result files named `*.out`.
pub(crate) fn time_job(laptop: &Host, quota: Option<&CpuQuota>, line: &str, files: u32) -> BenchResult<TimedJob> {
    // `read` holds the job back until the shell has its quota. The job starts when `wait_with_output` closes the input.
    let mut shell = laptop.shell(&format!("read -r _; cd w && ({line}) 2>&1"));
    let begun = Instant::now();
    let child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    if let Some(quota) = quota {
        quota.add(&child.id().to_string())?;
    }
    let output = child.wait_with_output()?;
    let seconds = begun.elapsed().as_secs_f64();

    let devices = laptop.say("tail -qn1 w/*.out").out;
    if devices.lines().count() != files as usize {
        return Err(format!("{line}: results are missing: {}", String::from_utf8_lossy(&output.stdout)).into());
    }
    Ok(TimedJob { seconds, devices })
}

/// Installs a shell script as the program `work`.
pub(crate) fn install_work(host: &Host, script: &str) {
    host.write("work", format!("#!/bin/sh\n{script}\n"));
    host.run_as_root("install /home/user/work /usr/local/bin/work");
}

/// Limits a host's link in each direction, with these settings of `tbf`, the token bucket filter of `tc`.
pub(crate) fn limit_link(lan: &Lan, host: usize, limit: &str) -> BenchResult<()> {
    output_of(&format!("tc -n {} qdisc replace dev eth0 root tbf {limit}", lan.net.host(host)))?;
    output_of(&format!("tc -n {} qdisc replace dev p{host} root tbf {limit}", lan.net.switch())).map(drop)
}

/// Limits the traffic of all hosts together, as on Wi-Fi, with these settings of `tbf`. Every packet that enters the switch
/// is redirected through one limited interface, `air`.
pub(crate) fn share_link(lan: &Lan, limit: &str) -> BenchResult<()> {
    let switch = lan.net.switch();
    output_of(&format!("ip -n {switch} link add name air up type ifb"))?;
    output_of(&format!("tc -n {switch} qdisc add dev air root tbf {limit}"))?;
    for port in 0..lan.hosts.len() {
        let redirect = "parent ffff: u32 match u32 0 0 action mirred egress redirect dev air";
        output_of(&format!("tc -n {switch} qdisc add dev p{port} ingress"))?;
        output_of(&format!("tc -n {switch} filter add dev p{port} {redirect}"))?;
    }
    Ok(())
}

pub(crate) fn output_of(line: &str) -> BenchResult<String> {
    let output = Command::new("sh").args(["-c", line]).output()?;
    if !output.status.success() {
        return Err(format!("{line}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// A control group that limits the CPU time of a host's processes.
pub(crate) struct CpuQuota {
    dir: PathBuf,
}

impl CpuQuota {
    /// Limits a host before its node starts, because a node measures its device then.
    pub(crate) fn of_host(lan: &mut Lan, host: usize, cores: f64) -> BenchResult<Self> {
        let quota = Self::new(&lan.net.host(host), cores)?;
        lan.hosts[host].run_as_root(quota.mount_line());
        lan.devices[host].prefix.splice(..0, quota.prefix());
        Ok(quota)
    }

    fn new(namespace: &str, cores: f64) -> BenchResult<Self> {
        let root = Path::new("/sys/fs/cgroup");
        let is_version_1 = root.join("cpu/cpu.cfs_quota_us").exists();
        let group = Self { dir: root.join(if is_version_1 { "cpu" } else { "" }).join(namespace) };
        fs::create_dir(&group.dir)?;

        let quota = (cores * QUOTA_PERIOD_US).round();
        if is_version_1 {
            fs::write(group.dir.join("cpu.cfs_period_us"), QUOTA_PERIOD_US.to_string())?;
            fs::write(group.dir.join("cpu.cfs_quota_us"), quota.to_string())?;
        } else {
            fs::write(group.dir.join("cpu.max"), format!("{quota} {QUOTA_PERIOD_US}"))?;
        }
        Ok(group)
    }

    /// The shell line that mounts the control groups on a host, whose own `/sys` has none.
    fn mount_line(&self) -> &'static str {
        if self.dir.starts_with("/sys/fs/cgroup/cpu") {
            "g=/sys/fs/cgroup; mount -t tmpfs none $g && mkdir $g/cpu &&
            mount -t cgroup -o $(cut -d: -f2 /proc/self/cgroup | grep -w cpu) none $g/cpu"
        } else {
            "mount -t cgroup2 none /sys/fs/cgroup"
        }
    }

    /// The words that start a program in this group.
    fn prefix(&self) -> [String; 4] {
        ["sh", "-c", "echo $$ > $0/cgroup.procs && exec \"$@\"", &self.dir.to_string_lossy()].map(String::from)
    }

    pub(crate) fn add(&self, pid: &str) -> std::io::Result<()> {
        fs::write(self.dir.join("cgroup.procs"), pid)
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.dir));
    }
}
