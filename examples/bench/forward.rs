//! Measures what `forward` adds to a connection, compared with `haproxy` in TCP mode, on loopback.
//!
//! `forward [--quick]`: 2,000 connections of one byte each way, and 1 GB from the service; a twentieth with `--quick`.
//! The service runs on the same device as `forward` (`here`) or on another one (`there`). `haproxy` connects directly to the
//! server.

use super::nodes::BenchCluster;
use super::{BenchArgs, BenchResult, figure, ms};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::time::Instant;

/// The first argument with which this program acts as the service.
pub(crate) const SERVER: &str = "__server";

/// Answers each connection with as many bytes as it asks for.
fn answer_all(listener: &TcpListener) {
    let bytes = vec![0; 1 << 18];
    for mut stream in listener.incoming().flatten() {
        let mut asked = [0; 8];
        let mut left = stream.read_exact(&mut asked).map_or(0, |()| u64::from_be_bytes(asked) as usize);
        while left > 0 && stream.write_all(&bytes[..left.min(bytes.len())]).is_ok() {
            left = left.saturating_sub(bytes.len());
        }
    }
}

pub(crate) fn serve() -> BenchResult<()> {
    answer_all(&TcpListener::bind(format!("127.0.0.1:{}", std::env::var("PORT")?))?);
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

async fn bench(divisor: u64) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(&std::env::temp_dir(), "forward")?;
    let program = std::env::current_exe()?;
    cluster.flags = ["--allow", "command,serve"].map(String::from).into();
    let (mut client, ticket) = cluster.start_first().await?;
    cluster.start_next(&ticket)?;
    cluster.wait_for_all(&mut client).await?;

    let listener = TcpListener::bind("127.0.0.1:0")?;
    let proxy_listener = TcpListener::bind("127.0.0.1:0")?;
    let direct = listener.local_addr()?.to_string();
    let proxy = proxy_listener.local_addr()?.to_string();
    std::thread::spawn(move || answer_all(&listener));
    measure("direct", &direct, divisor)?;

    let config = cluster.dir.join("haproxy.cfg");
    let timeouts = "timeout connect 9s\ntimeout client 9s\ntimeout server 9s";
    std::fs::write(
        &config,
        format!("global\nmaxconn 100\nlisten bench\nmode tcp\n{timeouts}\nbind fd@0\nserver one {direct}\n"),
    )?;
    // `haproxy` gets the open listener as its standard input (`fd@0`). The cluster kills it at the end, like its nodes.
    let haproxy = Command::new("haproxy").args(["-db", "-f"]).arg(config).stdin(OwnedFd::from(proxy_listener)).spawn();
    cluster.children.push(haproxy.map_err(|error| format!("haproxy: {error}"))?);
    measure("haproxy", &proxy, divisor)?;

    let mut add = cluster.command(0)?;
    add.args(["serve", "add", "bytes", "--port", "8000", "--only-devices", "bench-0", "--in", "rc-bench"]);
    add.args(["--", "./rc-bench", SERVER]).current_dir(program.parent().ok_or("no directory")?);
    if !add.status()?.success() {
        return Err("the service did not start".into());
    }

    for (device, name) in ["here", "there"].into_iter().enumerate() {
        let mut command = cluster.command(device)?;
        command.args(["forward", "bytes", "--listen", "127.0.0.1:0"]).stdout(Stdio::piped());
        let mut forward = command.spawn()?;
        let output = forward.stdout.take().ok_or("no pipe")?;
        cluster.children.push(forward);

        let mut address = String::new();
        BufReader::new(output).read_line(&mut address)?;
        measure(name, address.trim(), divisor)?;
    }

    // Stops the service and waits for its end. Killing the nodes before that would leave the service's files behind.
    cluster.command(0)?.args(["serve", "rm", "bytes"]).status()?;
    while client.get::<Vec<serde_json::Value>>("/v1/tasks?status=cancelled").await?.is_empty() {
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    Ok(())
}
