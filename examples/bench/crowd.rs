//! Measures devices that all start at the same moment, each on a host of its own: for the first time, and again after
//! a power cut. They find each other by mDNS, or through the address of the first one. Needs root.
//!
//! `crowd [--quick] [--devices N] [--only mdns|peer]`. Times count from the start. One task is submitted at once and
//! must run on another device; `exec --all` follows when the submitting device sees all others.

use super::cost::{ResourceCost, rss_max_mb};
use super::net::{self, Family, Net};
use super::nodes::alive;
use super::{BenchArgs, BenchResult, figure};
use rc_rig::device::Device;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const TIME_MAX: Duration = Duration::from_secs(300);
const POLL_PAUSE: Duration = Duration::from_millis(250);
/// The hosts share one network of this many addresses.
const DEVICES_MAX: usize = 254;

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut count = 100;
    let mut discoveries = vec!["mdns", "peer"];
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => count = 6,
            "--devices" => count = args.next().ok_or("--devices N")?.parse()?,
            "--only" => {
                let only = args.next();
                discoveries.retain(|discovery| only.as_deref() == Some(discovery));
            }
            other => return Err(format!("{other}: unknown; --quick, --devices N, --only mdns|peer").into()),
        }
    }
    if discoveries.is_empty() || !(2..=DEVICES_MAX).contains(&count) {
        return Err(format!("choose mdns or peer, and 2 to {DEVICES_MAX} devices").into());
    }

    net::require_tools();
    let net = Net::new(count, Family::Both);
    for discovery in discoveries {
        let dir = tempfile::tempdir()?;
        let mut devices = create_devices(&net, dir.path(), count, discovery);
        for start in ["first_start", "power_returns"] {
            measure(&net, &mut devices, &dir.path().join(start), &format!("{discovery}_{start}"))?;
            cut_power(&net, &mut devices)?;
        }
    }
    Ok(())
}

/// Kills all processes of all hosts.
fn cut_power(net: &Net, devices: &mut [Device]) -> BenchResult<()> {
    // All processes stop before the first one dies, so that no node notices a loss.
    for pid in processes(net, devices.len())?.into_iter().filter_map(|pid| Pid::from_raw(pid.cast_signed())) {
        // An error means that the process has ended.
        let _ = kill_process(pid, Signal::STOP);
    }

    devices.iter_mut().for_each(Device::kill);
    for host in 0..devices.len() {
        net.signal(host, Signal::KILL);
    }
    Ok(())
}

/// Creates devices that belong to one cluster, but have never been connected.
fn create_devices(net: &Net, dir: &Path, count: usize, discovery: &str) -> Vec<Device> {
    let mut devices = Vec::new();
    for host in 0..count {
        let mut device = Device::new(dir, &format!("pc{host}"), &["nsenter", &namespace(net, host)]);
        device.variables.clear();
        devices.push(device);
    }

    // The first device makes the ticket while it listens only on loopback, so the ticket names no address that the others
    // can use. They have to find each other by the method that is measured.
    devices[0].flags = ["--no-mdns", "--listen", "127.0.0.1:0", "--http", "off"].map(String::from).into();
    devices[0].start();
    let ticket = devices[0].ticket();
    devices[0].kill();
    for device in &devices[1..] {
        device.join(&ticket);
    }

    let peer = format!("--no-mdns --listen 0.0.0.0:4001 --peer {}:4001", net.address(0));
    let flags = format!("--http off --allow command {}", if discovery == "peer" { &peer } else { "" });
    for device in &mut devices {
        device.flags = flags.split_whitespace().map(String::from).collect();
    }
    devices
}

fn namespace(net: &Net, host: usize) -> String {
    format!("--net=/run/netns/{}", net.host(host))
}

/// Starts all devices at once by unlocking the file `gate`, and prints how soon the cluster works.
fn measure(net: &Net, devices: &mut [Device], gate: &Path, name: &str) -> BenchResult<()> {
    let count = devices.len();
    // Each node is spawned behind `flock`, and so waits until this exclusive lock is released.
    let lock = File::create(gate)?;
    lock.lock()?;
    for (host, device) in devices.iter_mut().enumerate() {
        let wait = ["flock", "--shared", "--no-fork", &gate.to_string_lossy(), "nsenter", &namespace(net, host)];
        device.prefix = wait.map(String::from).into();
        device.spawn();
    }

    let accepted_before = accepted_connections(net, count)?;
    let offline_before = offline_reports(devices);
    let begun = Instant::now();
    lock.unlock()?;

    let report = |what: &str, value: f64| figure(&format!("{name}_{what}"), value);
    let wait = |is_done: &dyn Fn() -> bool| wait_until(name, begun, is_done);
    let sees_all = |device: &Device| device.get("/v1/peers").is_ok_and(|peers| alive(&peers) == count);

    let user = &devices[count / 2];
    wait(&|| user.get("/v1/peers").is_ok())?;
    // The exit code is ignored: it reports a failure if no other device is known yet, but the task is submitted anyway.
    user.command(&["submit", "echo", "--exclude-devices", &user.name]).output()?;
    wait(&|| user.get("/v1/tasks/last").is_ok_and(|task| task["status"] == "completed"))?;
    report("task_s", begun.elapsed().as_secs_f64());

    wait(&|| sees_all(user))?;
    let reached = output(user.command(&["exec", "--all", "--", "echo", "reached"]))?.matches("reached").count();
    if reached != count {
        return Err(format!("{name}: exec --all has reached {reached} of {count} devices").into());
    }
    report("exec_all_s", begun.elapsed().as_secs_f64());

    for device in devices.iter() {
        wait(&|| sees_all(device))?;
    }
    report("all_see_all_s", begun.elapsed().as_secs_f64());

    let pids = processes(net, count)?;
    report("cpu_s", ResourceCost::of(&pids)?.cpu_s);
    report(
        "handshakes_per_pair",
        (accepted_connections(net, count)? - accepted_before) / (count * (count - 1) / 2) as f64,
    );
    report("false_deaths", (offline_reports(devices) - offline_before) as f64);
    report("rss_mb_max", rss_max_mb(&pids)?);
    Ok(())
}

/// Polls a condition, and fails [`TIME_MAX`] after `begun`.
fn wait_until(name: &str, begun: Instant, is_done: &dyn Fn() -> bool) -> BenchResult<()> {
    while !is_done() {
        if begun.elapsed() > TIME_MAX {
            return Err(format!("{name}: the cluster does not settle").into());
        }
        std::thread::sleep(POLL_PAUSE);
    }
    Ok(())
}

fn output(mut command: Command) -> BenchResult<String> {
    let output = command.output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// The processes of all hosts.
fn processes(net: &Net, count: usize) -> BenchResult<Vec<u32>> {
    let mut pids = String::new();
    for host in 0..count {
        let mut list = Command::new("ip");
        list.args(["netns", "pids", &net.host(host)]);
        pids += &output(list)?;
    }
    Ok(pids.lines().map(str::parse).collect::<Result<_, _>>()?)
}

/// How often a device has declared another one lost.
fn offline_reports(devices: &[Device]) -> usize {
    devices.iter().map(|device| device.log().matches("device offline").count()).sum()
}

/// The TCP connections that the hosts have accepted.
fn accepted_connections(net: &Net, count: usize) -> BenchResult<f64> {
    let mut sum = 0.0;
    for host in 0..count {
        let mut cat = Command::new("nsenter");
        cat.args([&namespace(net, host), "cat", "/proc/net/snmp"]);
        let table = output(cat)?;

        // The first row has the names of the counters, and the second row has their values.
        let mut rows = table.lines().filter(|line| line.starts_with("Tcp:"));
        let names = rows.next().unwrap_or_default().split(' ');
        let values = rows.next().ok_or("no counters of TCP")?.split(' ');
        let (_, opens) = names.zip(values).find(|(name, _)| *name == "PassiveOpens").ok_or("no counters of TCP")?;
        sum += opens.parse::<f64>()?;
    }
    Ok(sum)
}
