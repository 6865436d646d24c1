//! Measures how a job of real computing scales with the number of old devices from a drawer, compared with GNU parallel over
//! SSH (the peer). Needs root and FFmpeg; the peer also needs `sshd`.
//!
//! `drawer [--quick] [1|2|4|8…] [map|parallel] [calm|lost]`: FFmpeg encodes 96 clips with x264. Each device has a fifth of a
//! core for its node, its client and its commands, and all traffic shares 40 Mbit/s. The nodes have their default settings.
//! With `lost`, the last device is unplugged when a third of the results are there; the peer's line has no retries, so only
//! `map` is measured then. `--quick` takes 6 clips on 2 devices.

use super::emulation::{CpuQuota, install_work, output_of, share_link, time_job};
use super::lan::{Lan, NAMES};
use super::net::Family;
use super::{BenchArgs, BenchResult, figure};
use rc_rig::wait::{PATIENCE, until};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::thread;
use std::time::Duration;

/// The share of a core that each device gets, so that eight devices fit on two cores.
const CORES: f64 = 0.2;
const CHOICES: [&[&str]; 3] = [&["1", "2", "4", "8"], &["map", "parallel"], &["calm", "lost"]];
const CLIP: &str = "ffmpeg -v error -f lavfi -i testsrc2=s=480x270:d=1.2 -c:v mpeg4 -q:v 3 -f mp4 clip";
const ENCODE: &str = "ffmpeg -nostdin -v error -y -i $1 -threads 1 -c:v libx264 -f nut $1.out";
/// The script that GNU parallel runs for each clip. Its arguments are the slot, the clip and the addresses of the other
/// devices. Slot 1 works locally, and each further slot on one of those devices, with one SSH session for each clip. That is
/// the peer's fastest way: its own `--trc` needs several sessions for a clip, which starve the submitter.
const ON_SLOT: &str = r#"slot=$1 clip=$2
[ $slot = 1 ] && exec work $clip
shift $slot
exec ssh $1 "cat > $clip; work $clip; cat $clip.out" < $clip > $clip.out
"#;
/// Connections are reused, and a dead one is noticed as quickly as by a node.
const SSH_CONFIG: &str = "Port 2222\nStrictHostKeyChecking no\nLogLevel ERROR\nControlMaster auto\nControlPath /tmp/%h\n\
    ControlPersist 900\nServerAliveInterval 2\nServerAliveCountMax 2\nConnectTimeout 3\n";

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let (quick, mut words): (Vec<_>, Vec<_>) = args.partition(|arg| arg == "--quick");
    if let Some(other) = words.iter().find(|word| !CHOICES.concat().contains(&word.as_str())) {
        return Err(format!("{other}: unknown; --quick; {}", CHOICES.map(|all| all.join(", ")).join("; ")).into());
    }
    if words.is_empty() && !quick.is_empty() {
        words = ["2", "calm"].map(String::from).into();
    }

    let [counts, mut tools, events] = CHOICES.map(|choices| chosen(choices, &words));
    if output_of("test -x /usr/sbin/sshd && parallel --version").is_err() {
        eprintln!("bench: left out: the peer needs GNU parallel and sshd");
        tools.retain(|tool| *tool == "map");
    }

    let clips = if quick.is_empty() { 96 } else { 6 };
    for count in counts {
        // A single device cannot be lost, and GNU parallel would not retry the lost clips.
        for event in events.iter().filter(|event| (count, **event) != ("1", "lost")) {
            for tool in tools.iter().filter(|tool| (**tool, *event) != ("parallel", "lost")) {
                figure(&format!("{tool}_on_{count}_{event}_s"), measure(count.parse()?, tool, event, clips)?);
            }
        }
    }
    Ok(())
}

/// The choices that `words` names, or all choices if it names none.
fn chosen(choices: &[&'static str], words: &[String]) -> Vec<&'static str> {
    let named = Vec::from_iter(choices.iter().copied().filter(|choice| words.iter().any(|word| word == choice)));
    if named.is_empty() { choices.to_vec() } else { named }
}

/// Returns the seconds of one job on new hosts.
fn measure(devices: usize, tool: &str, event: &str, clips: u32) -> BenchResult<f64> {
    // The quotas are declared first, because their control groups can be removed only after the hosts.
    let mut quotas = Vec::new();
    let mut lan = Lan::new(devices, Family::Both);
    for (host, name) in NAMES.iter().enumerate().take(devices) {
        install_work(&lan.hosts[host], &format!("{ENCODE} && printf '\\n{name}\\n' >> $1.out"));
        quotas.push(CpuQuota::of_host(&mut lan, host, CORES)?);
    }

    // Declared outside of the branch, because the connections must stay open until the job has ended.
    let ssh;
    let line = if tool == "map" {
        lan.start_cluster(|_| vec!["--allow=command".to_owned()]);
        "rc-node map 'work {}' *.in".to_owned()
    } else {
        ssh = start_ssh(&lan, &quotas)?;
        let others = ssh.addresses.join(" ");
        lan.hosts[0].write("on-slot", ON_SLOT);
        format!("parallel --will-cite -j {devices} sh ../on-slot {{%}} {{}} {others} ::: *.in")
    };
    share_link(&lan, "rate 40mbit burst 64kb latency 50ms")?;

    let laptop = &lan.hosts[0];
    // Each copy ends with an MP4 `free` box that holds its number, so that the files differ.
    let copy = r"(cat clip; printf '\0\0\0\020free%08d' $n) > w/$n.in";
    laptop.run(&format!("{CLIP} && mkdir w && for n in $(seq {clips}); do {copy}; done"));

    thread::scope(|scope| {
        let job = scope.spawn(|| time_job(laptop, quotas.first(), &line, clips).map_err(|error| error.to_string()));
        if event == "lost" {
            // The directory then has all clips, and a third of their results.
            let files_at_loss = clips as usize * 4 / 3;
            while !job.is_finished() && fs::read_dir(laptop.path("w"))?.count() < files_at_loss {
                thread::sleep(Duration::from_millis(200));
            }
            lan.net.link_down(devices - 1);
        }
        Ok(job.join().map_err(|_| "the job's thread failed")??.seconds)
    })
}

/// SSH servers, and an open connection to each. They end when this is dropped.
#[derive(Default)]
pub(super) struct SshConnections {
    pub(super) addresses: Vec<String>,
    processes: Vec<Pid>,
}

impl SshConnections {
    /// Puts the process whose id is in the text `printed` under a quota, and ends it with the connections.
    fn adopt(&mut self, printed: &str, quota: &CpuQuota) -> BenchResult<()> {
        let pid = printed.trim_matches(|c: char| !c.is_ascii_digit());
        self.processes.extend(Pid::from_raw(pid.parse()?));
        Ok(quota.add(pid)?)
    }
}

impl Drop for SshConnections {
    fn drop(&mut self) {
        for pid in &self.processes {
            // An error means that the process has ended.
            let _ = kill_process(*pid, Signal::KILL);
        }
    }
}

/// Connects the first host to all others.
pub(super) fn start_ssh(lan: &Lan, quotas: &[CpuQuota]) -> BenchResult<SshConnections> {
    let laptop = &lan.hosts[0];
    let key = laptop.run("ssh-keygen -q -N '' -t ed25519 -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub");
    laptop.write(".ssh/config", SSH_CONFIG);

    let mut ssh = SshConnections::default();
    for (number, host) in lan.hosts.iter().enumerate().skip(1) {
        let address = lan.net.address(number);
        host.run(&format!(
            "mkdir .ssh; echo '{key}' > .ssh/authorized_keys; ssh-keygen -q -N '' -t ed25519 -f host
            /usr/sbin/sshd -f /dev/null -h ~/host -o ListenAddress={address}:2222 -o PidFile=$HOME/pid"
        ));
        let (server, _) = until("sshd starts", PATIENCE, || {
            let pid = fs::read_to_string(host.path("pid")).ok().filter(|pid| !pid.is_empty());
            pid.ok_or_else(|| "no process id".to_owned())
        });
        // This comes before the connection, whose process inherits the quota and starts all commands.
        ssh.adopt(&server, &quotas[number])?;

        let master = laptop.run(&format!("ssh {address} true >/dev/null 2>&1 && ssh -O check {address} 2>&1"));
        ssh.adopt(&master, &quotas[0])?;

        let groups = laptop.run(&format!("ssh {address} cat /proc/self/cgroup"));
        if !groups.contains(&lan.net.host(number)) {
            return Err(format!("commands over SSH escape the quota of their host: {groups}").into());
        }
        ssh.addresses.push(address);
    }
    Ok(ssh)
}
