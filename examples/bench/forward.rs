//! Measures what `forward` adds to a connection, compared with `haproxy` in TCP mode, on loopback.
//!
//! `forward [--quick]`: 2,000 connections of one byte each way, and 1 GB from the service; a twentieth with `--quick`.
//! The service runs on the same device as `forward` (`here`) or on another one (`there`). `haproxy` connects directly to the
//! server. The rows `unequal` have two replicas, of which one is [`SLOWDOWN`] times slower.

use super::nodes::BenchCluster;
use super::{BenchArgs, BenchResult, figure, ms};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The first argument with which this program acts as the service.
pub(crate) const SERVER: &str = "__server";

/// The ratio of the speeds of the unequal replicas.
const SLOWDOWN: u32 = 8;
/// The time that the faster of them needs for a request.
const WORK_TIME: Duration = Duration::from_millis(10);

/// Answers one connection after the other with as many bytes as it asks for, after working for some time.
fn answer_all(listener: &TcpListener, work_time: Duration) {
    let bytes = vec![0; 1 << 18];
    for mut stream in listener.incoming().flatten() {
        let mut asked = [0; 8];
        let mut left = stream.read_exact(&mut asked).map_or(0, |()| u64::from_be_bytes(asked) as usize);
        if left > 0 {
            std::thread::sleep(work_time);
        }
        while left > 0 && stream.write_all(&bytes[..left.min(bytes.len())]).is_ok() {
            left = left.saturating_sub(bytes.len());
        }
    }
}

pub(crate) fn serve() -> BenchResult<()> {
    let work_time = match (std::env::var("UNEQUAL").is_ok(), &*std::env::var("RC_DEVICE")?) {
        (false, _) => Duration::ZERO,
        (true, "bench-0") => SLOWDOWN * WORK_TIME,
        (true, _) => WORK_TIME,
    };
    answer_all(&TcpListener::bind(format!("127.0.0.1:{}", std::env::var("PORT")?))?, work_time);
    Ok(())
}

/// Asks the service for some bytes, and returns the milliseconds from connecting to the last byte.
fn fetch(address: &str, bytes: u64) -> BenchResult<f64> {
    let begun = Instant::now();
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(&bytes.to_be_bytes())?;
    let mut answer = BufReader::with_capacity(bytes.min(1 << 18) as usize, stream.take(bytes));
    let is_whole = std::io::copy(&mut answer, &mut std::io::sink())? == bytes;
    if is_whole { Ok(ms(begun.elapsed())) } else { Err("the answer is short".into()) }
}

/// Prints the time of a connection and the throughput. `divisor` reduces the work for `--quick`.
fn measure(name: &str, address: &str, divisor: u64) -> BenchResult<()> {
    let mut times = (0..2_000 / divisor).map(|_| fetch(address, 1)).collect::<BenchResult<Vec<_>>>()?;
    times.sort_by(f64::total_cmp);
    figure(&format!("{name}_connection_ms"), times[times.len() / 2]);

    let megabytes = 1_000 / divisor;
    figure(&format!("{name}_mb_per_s"), megabytes as f64 * 1e3 / fetch(address, megabytes * 1_000_000)?);
    Ok(())
}

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let divisor = match args.next().as_deref() {
        None => 1,
        Some("--quick") => 20,
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(bench(divisor))
}

/// Prints the mean time of a request for a lone client, and the requests a second for 16 clients.
fn measure_unequal(name: &str, address: &str, divisor: u64) -> BenchResult<()> {
    let count = 180 / divisor;
    let total_ms = (0..count).map(|_| fetch(address, 1)).sum::<BenchResult<f64>>()?;
    figure(&format!("{name}_lone_ms"), total_ms / count as f64);

    let begun = Instant::now();
    let client = || (0..count / 3).all(|_| fetch(address, 1).is_ok());
    let are_answered = std::thread::scope(|scope| {
        let clients = Vec::from_iter((0..16).map(|_| scope.spawn(client)));
        clients.into_iter().all(|client| client.join().is_ok_and(|is_answered| is_answered))
    });
    if !are_answered {
        return Err("a request has failed".into());
    }
    figure(&format!("{name}_requests_per_s"), (16 * (count / 3)) as f64 / begun.elapsed().as_secs_f64());
    Ok(())
}

/// Starts a server in this process, and returns its address.
fn start_server(work_time: Duration) -> BenchResult<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    std::thread::spawn(move || answer_all(&listener, work_time));
    Ok(address)
}

/// Starts `haproxy` with these lines about its servers, and returns its address.
fn start_haproxy(cluster: &mut BenchCluster, servers: &str) -> BenchResult<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let config = cluster.dir.join(format!("haproxy-{}.cfg", address.port()));
    let timeouts = "timeout connect 9s\ntimeout client 9s\ntimeout server 9s";
    std::fs::write(
        &config,
        format!("global\nmaxconn 100\nlisten bench\nmode tcp\n{timeouts}\nbind fd@0\n{servers}\n"),
    )?;

    // `haproxy` gets the open listener as its standard input (`fd@0`). The cluster kills it at the end, like its nodes.
    let haproxy = Command::new("haproxy").args(["-db", "-f"]).arg(config).stdin(OwnedFd::from(listener)).spawn();
    cluster.children.push(haproxy.map_err(|error| format!("haproxy: {error}"))?);
    Ok(address.to_string())
}

fn add_service(cluster: &BenchCluster, name: &str, flags: &[&str]) -> BenchResult<()> {
    let program = std::env::current_exe()?;
    let mut add = cluster.command(0)?;
    add.args(["serve", "add", name, "--port", "8000", "--in", "rc-bench"]).args(flags);
    add.args(["--", "./rc-bench", SERVER]).current_dir(program.parent().ok_or("no directory")?);
    if add.status()?.success() { Ok(()) } else { Err("the service did not start".into()) }
}

/// Starts `forward` on a device, and returns its address.
fn start_forward(cluster: &mut BenchCluster, device: usize, service: &str) -> BenchResult<String> {
    let mut command = cluster.command(device)?;
    command.args(["forward", service, "--listen", "127.0.0.1:0"]).stdout(Stdio::piped());
    let mut forward = command.spawn()?;
    let output = forward.stdout.take().ok_or("no pipe")?;
    cluster.children.push(forward);

    let mut address = String::new();
    BufReader::new(output).read_line(&mut address)?;
    Ok(address.trim().to_owned())
}

async fn bench(divisor: u64) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(&std::env::temp_dir(), "forward")?;
    let flags = |speed: u32| ["--allow", "command,serve", "--speed", &speed.to_string()].map(String::from).into();
    cluster.flags = flags(50);
    let (mut client, ticket) = cluster.start_first().await?;
    cluster.flags = flags(50 * SLOWDOWN);
    cluster.start_next(&ticket)?;
    cluster.wait_for_all(&mut client).await?;

    let direct = start_server(Duration::ZERO)?;
    measure("direct", &direct, divisor)?;
    measure("haproxy", &start_haproxy(&mut cluster, &format!("server one {direct}"))?, divisor)?;

    add_service(&cluster, "bytes", &["--only-devices", "bench-0"])?;
    for (device, name) in ["here", "there"].into_iter().enumerate() {
        measure(name, &start_forward(&mut cluster, device, "bytes")?, divisor)?;
    }

    let fast = start_server(WORK_TIME)?;
    let slow = start_server(SLOWDOWN * WORK_TIME)?;
    let servers = format!("balance leastconn\nserver fast {fast} weight {SLOWDOWN}\nserver slow {slow} weight 1");
    measure_unequal("unequal_haproxy", &start_haproxy(&mut cluster, &servers)?, divisor)?;

    add_service(&cluster, "unequal", &["--replicas", "2", "--env", "UNEQUAL=1"])?;
    measure_unequal("unequal", &start_forward(&mut cluster, 0, "unequal")?, divisor)?;

    // Stops the services and waits for their ends. Killing the nodes before that would leave the services' files behind.
    for service in ["bytes", "unequal"] {
        cluster.command(0)?.args(["serve", "rm", service]).status()?;
    }
    while client.get::<Vec<serde_json::Value>>("/v1/tasks?status=cancelled").await?.len() < 3 {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
