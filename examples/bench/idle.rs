//! Measures an idle cluster: CPU time, wake-ups, traffic and memory per node, and whether any device was wrongly
//! declared lost.
//!
//! `idle [--quick] [--seconds N] [--devices N] [--dir DIR]`. Figures are per node. Those with `air` in their names count
//! all network traffic, including headers; they come from `wire_bytes` and `packets` of [`ResourceCost`].
//!
//! For comparison, the same number of *bare networks* runs first. A bare network is one process that runs only the network
//! layer of a node: the same libp2p protocols, but no messages of rc-node. Each such process is linked to every other.
//! Their cost is close to zero, because idle links need no timers. The figures are only printed if all of them still have
//! all links at the end.
//!
//! If the system allows it, everything runs in a separate network namespace, so that no other traffic is counted; there,
//! all nodes also use multicast DNS.

use super::cost::{ResourceCost, rss_max_mb};
use super::nodes::{BenchCluster, alive};
use super::{BenchArgs, BenchResult, figure};
use rc_node_client::client::ApiClient;
use rc_p2p::{ClusterSecret, Keypair, Multiaddr, NetworkConfig, NetworkEvent};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Time for start-up traffic (look-ups, first gossip) to end before measuring.
const SETTLE: Duration = Duration::from_secs(12);
/// Extra time to settle for each node.
const SETTLE_EACH: Duration = Duration::from_secs(1);
/// Further time to settle for each node of a large cluster. Joining keeps the shared CPU busy, and afterwards each node
/// tells the others that the CPU is idle again. It delays that news by a pause that grows with the cluster, to 96 s among
/// 100 devices (rule 19c). Waiting for two such pauses keeps these messages out of the measurement.
const SETTLE_EACH_IF_LARGE: Duration = Duration::from_secs(2);
/// A cluster with at least this many nodes counts as large.
const LARGE: usize = 17;
/// Time limit for all bare networks to find each other.
const LINK_TIME_MAX: Duration = Duration::from_secs(30);
/// Extra time for each bare network, because every pair connects, all on one machine.
const LINK_TIME_EACH: Duration = Duration::from_secs(2);
/// First argument of a bare network's process.
pub(crate) const BARE: &str = "__bare";
/// Environment variable that is set inside the network namespace.
const IN_NAMESPACE: &str = "RC_BENCH_APART";
/// Gives the namespace a network on which multicast works, with the address [`LAN`].
const NETWORK: &str = "ip link set lo up && ip link add rc-air type veth peer name rc-end && ip link set rc-air up \
    && ip link set rc-end addrgenmode none && ip link set rc-end up && ip address add 192.0.2.1/24 dev rc-air";
const LAN: &str = "192.0.2.1";

struct IdleOptions {
    time: Duration,
    nodes: usize,
    dir: PathBuf,
}

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let options = options(args)?;
    if std::env::var_os(IN_NAMESPACE).is_none() && can_create_namespace() {
        // Replaces this process with the same program in a new network namespace.
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--", "sh", "-c", &format!("{NETWORK} && exec \"$0\" \"$@\"")]);
        unshare.arg(std::env::current_exe()?).args(std::env::args().skip(1)).env(IN_NAMESPACE, "1");
        return Err(unshare.exec().into());
    }
    runtime()?.block_on(bench(&options))
}

/// Uses as many threads for a bare network as a node has.
fn runtime() -> BenchResult<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?)
}

fn options(mut words: BenchArgs) -> BenchResult<IdleOptions> {
    let mut options = IdleOptions { time: Duration::from_secs(600), nodes: 6, dir: std::env::temp_dir() };
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        match word.as_str() {
            "--quick" => options.time = Duration::from_secs(20),
            "--seconds" => options.time = Duration::from_secs(value()?.parse()?),
            "--nodes" | "--devices" => options.nodes = value()?.parse()?,
            "--dir" => options.dir = value()?.into(),
            other => return Err(format!("{other}: unknown; --quick, --seconds N, --devices N, --dir DIR").into()),
        }
    }

    if options.nodes == 0 || options.time.is_zero() {
        return Err("at least one node and one second".into());
    }
    Ok(options)
}

/// Whether this process may create a network namespace.
fn can_create_namespace() -> bool {
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--", "sh", "-c", NETWORK]).stderr(Stdio::null());
    unshare.status().is_ok_and(|status| status.success())
}

async fn bench(options: &IdleOptions) -> BenchResult<()> {
    figure("apart_from_other_traffic", f64::from(u8::from(std::env::var_os(IN_NAMESPACE).is_some())));
    let bare_time = options.time.min(Duration::from_secs(120));
    let bare = measure_bare_networks(options.nodes, bare_time).await?;
    print_cost("libp2p_alone", bare, bare_time, options.nodes);

    let mut cluster = BenchCluster::new(&options.dir, "idle")?;
    cluster.lan = std::env::var_os(IN_NAMESPACE).map(|_| LAN);
    let begun = Instant::now();
    let (mut first, ticket) = cluster.start_first().await?;
    let mut clients = vec![cluster.client(0).await?];
    // One by one: on one machine, the handshakes of many would delay the heartbeats of the others.
    for index in 1..options.nodes {
        cluster.start_next(&ticket)?;
        let mut client = cluster.client(index).await?;
        cluster.wait_for_all(&mut client).await?;
        clients.push(client);
    }
    figure("all_know_each_other_s", begun.elapsed().as_secs_f64());

    settle(options.nodes).await;
    if options.nodes >= LARGE {
        tokio::time::sleep(SETTLE_EACH_IF_LARGE * options.nodes as u32).await;
    }

    let reported_before = ResourceCost::reported_by(&mut clients).await?;
    let spent = measure(&cluster.pids(), options.time).await?;
    let reported = ResourceCost::reported_by(&mut clients).await? - reported_before;

    print_cost("node", spent, options.time, options.nodes);
    let rate = |value: f64| value / options.time.as_secs_f64() / options.nodes as f64;
    let bare_rate = |value: f64| value / bare_time.as_secs_f64() / options.nodes as f64;
    figure("frames_per_s", rate(reported.frames));
    figure("frame_bytes_per_s", rate(reported.frame_bytes));
    figure("beyond_libp2p_thread_wakes_per_s", rate(spent.wakes) - bare_rate(bare.wakes));
    // "Air" is the figures' name for `wire_bytes`.
    figure("beyond_libp2p_air_bytes_per_s", rate(spent.wire_bytes) - bare_rate(bare.wire_bytes));
    figure("rss_mb_max", rss_max_mb(&cluster.pids())?);

    check_no_false_deaths(&cluster, &mut first).await
}

async fn measure_bare_networks(nodes: usize, time: Duration) -> BenchResult<ResourceCost> {
    let mut networks = BareNetworks::start(nodes)?;
    networks.wait_for_all().await?;
    settle(nodes).await;

    let spent = measure(&networks.pids(), time).await?;
    networks.check()?;
    Ok(spent)
}

/// Prints how often a node has declared another one lost, and fails if that has happened at all.
async fn check_no_false_deaths(cluster: &BenchCluster, first: &mut ApiClient) -> BenchResult<()> {
    let mut deaths = 0;
    for index in 0..cluster.children.len() {
        let log = std::fs::read_to_string(cluster.log(index))?;
        deaths += log.lines().filter(|line| line.contains("device offline")).count();
    }

    figure("false_deaths", deaths as f64);
    figure("devices_alive_at_the_end", alive(&first.get::<Value>("/v1/peers").await?) as f64);
    if deaths > 0 { Err("a running device was declared lost".into()) } else { Ok(()) }
}

async fn settle(nodes: usize) {
    tokio::time::sleep(SETTLE + SETTLE_EACH * nodes as u32).await;
}

async fn measure(pids: &[u32], time: Duration) -> BenchResult<ResourceCost> {
    let before = ResourceCost::of(pids)?;
    tokio::time::sleep(time).await;
    Ok(ResourceCost::of(pids)? - before)
}

/// Prints the cost per node and second.
fn print_cost(what: &str, spent: ResourceCost, time: Duration, nodes: usize) {
    let per_second = |value: f64| value / time.as_secs_f64() / nodes as f64;
    figure(&format!("{what}_cpu_percent_of_a_core"), per_second(spent.cpu_s) * 100.0);
    figure(&format!("{what}_thread_wakes_per_s"), per_second(spent.wakes));
    figure(&format!("{what}_air_bytes_per_s"), per_second(spent.wire_bytes));
    figure(&format!("{what}_air_packets_per_s"), per_second(spent.packets));
    figure(&format!("{what}_disk_bytes_per_s"), per_second(spent.disk_bytes));
}

/// Bare networks, each in its own process, that send no messages of rc-node.
struct BareNetworks {
    children: Vec<Child>,
    /// Number of links of each network, as reported by its process.
    links: Vec<Arc<AtomicUsize>>,
}

impl Drop for BareNetworks {
    fn drop(&mut self) {
        for child in &mut self.children {
            // An error means that the process has ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl BareNetworks {
    fn start(nodes: usize) -> BenchResult<Self> {
        let mut started = Self { children: Vec::new(), links: Vec::new() };
        let mut first = None;
        for _ in 0..nodes {
            let mut command = Command::new(std::env::current_exe()?);
            // The first process gets no address. All others get the address of the first one.
            command.arg(BARE).args(&first).stdout(Stdio::piped());
            started.children.push(command.spawn()?);

            let out = started.children.last_mut().and_then(|child| child.stdout.take()).ok_or("no output")?;
            let mut out = BufReader::new(out);
            let mut address = String::new();
            out.read_line(&mut address)?;
            first.get_or_insert_with(|| address.trim().to_owned());

            let links = Arc::new(AtomicUsize::new(0));
            started.links.push(Arc::clone(&links));
            std::thread::spawn(move || {
                for count in out.lines().map_while(Result::ok).filter_map(|line| line.parse().ok()) {
                    links.store(count, Relaxed);
                }
            });
        }
        Ok(started)
    }

    fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }

    /// Waits until every network is linked to every other.
    async fn wait_for_all(&mut self) -> BenchResult<()> {
        let begun = Instant::now();
        while let Err(error) = self.check() {
            if begun.elapsed() > LINK_TIME_MAX + LINK_TIME_EACH * self.children.len() as u32 {
                return Err(error);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Checks that every network is running and linked to every other.
    fn check(&mut self) -> BenchResult<()> {
        for child in &mut self.children {
            if let Some(status) = child.try_wait()? {
                return Err(format!("a bare network has ended: {status}").into());
            }
        }

        let links: Vec<_> = self.links.iter().map(|links| links.load(Relaxed)).collect();
        let are_all_linked = links.iter().all(|count| count + 1 == self.children.len());
        if are_all_linked {
            Ok(())
        } else {
            Err(format!("some networks are not linked to all others: {links:?}").into())
        }
    }
}

/// Runs a bare network: prints its address, joins the network at the given address, and prints its number of links
/// whenever that changes.
pub(crate) fn bare(peers: BenchArgs) -> BenchResult<()> {
    runtime()?.block_on(run_bare_network(&peers.collect::<Vec<_>>()))
}

async fn run_bare_network(peers: &[String]) -> BenchResult<()> {
    let listen: Multiaddr = "/ip4/127.0.0.1/tcp/0".parse()?;
    let mut config = NetworkConfig::new(Keypair::generate_ed25519(), ClusterSecret::from([7; 32]));
    config.listen = vec![listen];
    config.mdns = false;
    config.peers = peers.iter().map(|peer| peer.parse()).collect::<std::result::Result<_, _>>()?;

    let (client, mut events) = rc_p2p::start(config).await?;
    while let Some(event) = events.next().await {
        match event {
            NetworkEvent::Listening(address) => println!("{address}"),
            NetworkEvent::Up { .. } | NetworkEvent::Down { .. } => println!("{}", client.linked().len()),
            _ => {}
        }
    }
    Ok(())
}
