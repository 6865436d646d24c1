//! Measures the transfer of large data between two nodes on this machine, with real processes, disks and streams.
//!
//! `blobs [--quick] [--mib N] [--dir DIR]`: the speed at which a blob (1 GiB; 64 MiB with `--quick`) is stored at one
//! node, copied to the other and read from there; the peak memory of each node; and the time of a small task during the
//! copy.

use super::cost::rss_peak_mb;
use super::nodes::{BenchCluster, run_one};
use super::{BenchArgs, BenchResult, figure, ms};
use hyper::Method;
use rc_node_client::client::{ApiClient, get_blob, put_blob};
use serde_json::{Value, json};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const MIB: u64 = 1 << 20;

/// Generates a given number of bytes that do not repeat.
struct RandomReader {
    left: u64,
    state: u64,
}

impl AsyncRead for RandomReader {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        while self.left > 0 && out.remaining() > 0 {
            self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let word = (self.state ^ self.state >> 29).to_le_bytes();
            let take = (self.left.min(8) as usize).min(out.remaining());
            out.put_slice(&word[..take]);
            self.left -= take as u64;
        }
        Poll::Ready(Ok(()))
    }
}

/// Counts and hashes what is written to it.
#[derive(Default)]
struct HashingSink {
    bytes: u64,
    hasher: blake3::Hasher,
}

impl AsyncWrite for HashingSink {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, data: &[u8]) -> Poll<std::io::Result<usize>> {
        self.bytes += data.len() as u64;
        self.hasher.update(data);
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut mib = 1024;
    let mut dir = std::env::temp_dir();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => mib = 64,
            "--mib" => mib = args.next().ok_or("--mib N")?.parse()?,
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --mib N, --dir DIR").into()),
        }
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(bench(mib, &dir))
}

async fn bench(mib: u64, dir: &Path) -> BenchResult<()> {
    let mut pair = BenchCluster::new(dir, "blobs")?;
    let (mut first, ticket) = pair.start_first().await?;
    pair.start_next(&ticket)?;
    let mut second = pair.client(1).await?;
    pair.wait_for_all(&mut first).await?;
    run_one(&mut second).await?;

    figure("mib", mib as f64);
    let peaks_before = rss_peaks_mb(&pair)?;

    let begun = Instant::now();
    let source = RandomReader { left: mib * MIB, state: 1 };
    let blob = put_blob(&pair.socket(0)?, source, Some(mib * MIB)).await?;
    print_rate("put_mib_per_s", mib, begun);

    let begun = Instant::now();
    let mut small_task_times = Vec::new();
    let mut submitter = second.another();
    // The second node accepts a task that names the blob, and so has to fetch and check the blob. It answers only when two
    // devices have stored both (`acks` is 2), so the time of this request is the time of the copy.
    let task = json!({"task_type": "sleep", "payload": {"duration": 0}, "blobs": [blob.blob], "requirements": {"only_devices": ["bench-1"]}});
    let body = serde_json::to_vec(&task)?;
    let copy = async {
        let accepted: Value = submitter.request(Method::POST, "/v1/tasks", Some(body)).await?.json()?;
        BenchResult::<Value>::Ok(accepted)
    };
    tokio::pin!(copy);
    let accepted = loop {
        tokio::select! {
            accepted = &mut copy => break accepted?,
            took = time_small_task(&mut first) => small_task_times.push(took?),
        }
    };
    print_rate("copy_mib_per_s", mib, begun);

    if accepted["acks"].as_u64() != Some(2) {
        return Err(format!("not on two devices: {accepted}").into());
    }
    print_small_tasks(small_task_times);

    let begun = Instant::now();
    let mut sink = HashingSink::default();
    get_blob(&pair.socket(1)?, &blob.blob, &mut sink).await?;
    print_rate("get_mib_per_s", mib, begun);
    if sink.bytes != blob.bytes || sink.hasher.finalize().to_hex().as_str() != blob.blob {
        return Err("the blob was changed on the way".into());
    }

    for ((side, peak), before) in ["sender", "receiver"].into_iter().zip(rss_peaks_mb(&pair)?).zip(peaks_before) {
        figure(&format!("rss_peak_{side}_mb"), peak);
        figure(&format!("rss_peak_{side}_before_mb"), before);
    }
    Ok(())
}

fn rss_peaks_mb(cluster: &BenchCluster) -> BenchResult<Vec<f64>> {
    cluster.pids().into_iter().map(rss_peak_mb).collect()
}

fn print_small_tasks(mut times: Vec<Duration>) {
    times.sort_unstable();
    if let Some(longest) = times.last() {
        figure("small_task_meanwhile_p50_ms", ms(times[times.len() / 2]));
        figure("small_task_meanwhile_max_ms", ms(*longest));
    }
}

async fn time_small_task(client: &mut ApiClient) -> BenchResult<Duration> {
    let begun = Instant::now();
    run_one(client).await?;
    Ok(begun.elapsed())
}

fn print_rate(name: &str, mib: u64, begun: Instant) {
    figure(name, mib as f64 / begun.elapsed().as_secs_f64());
}
