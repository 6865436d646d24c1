//! Counts primes on three nodes, and kills one of them while it works. No result is lost.
//!
//! `cargo run --example failover`
//!
//! The first node is embedded in this process. The other two are processes of this same program, which is the whole
//! `rc-node` when it gets arguments.

use rc_node::{App, Client, NodeConfig, TaskContext, TaskError};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::Duration;
use tokio::process::{Child, Command};

const RANGES: u64 = 60;
const RANGE_LENGTH: u64 = 50_000;
/// The number of primes below 3,000,000.
const PRIMES_EXPECTED: u64 = 216_816;
const VICTIM: &str = "phone";
const POLL_PAUSE: Duration = Duration::from_millis(20);

type ExampleResult<T> = Result<T, Box<dyn Error>>;

#[derive(Serialize, Deserialize)]
struct NumberRange {
    from: u64,
    to: u64,
}

#[derive(Serialize, Deserialize)]
struct PrimeCount {
    primes: u64,
    has_moved: bool,
}

async fn count_primes(range: NumberRange, task: TaskContext) -> Result<PrimeCount, TaskError> {
    // Imitates a slow device, so that the kill finds work in progress on any machine.
    tokio::time::sleep(Duration::from_millis(500)).await;

    let mut primes = 0;
    for number in range.from.max(2)..range.to {
        if task.is_cancelled() {
            return Err(TaskError::stopped());
        }
        if (2..=number.isqrt()).all(|divisor| number % divisor != 0) {
            primes += 1;
        }
    }
    // The epoch grows each time that the task is given to a device.
    Ok(PrimeCount { primes, has_moved: task.epoch() > 1 })
}

fn main() -> ExampleResult<ExitCode> {
    let app = App::new().idempotent_task("count_primes", count_primes);
    if std::env::args_os().len() > 1 {
        return Ok(app.main());
    }

    let dir = tempfile::tempdir()?;
    tokio::runtime::Runtime::new()?.block_on(run_cluster(app, dir.path()))?;
    Ok(ExitCode::SUCCESS)
}

async fn run_cluster(app: App, dir: &Path) -> ExampleResult<()> {
    let mut config = NodeConfig::new(dir.join("laptop"), "laptop");
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
    config.mdns = false;
    // Ignores this machine's battery and temperature.
    config.policy = None;
    let laptop = app.start(config).await?;
    let client = laptop.client();

    let ticket = client.ticket().await?;
    let mut nas = start_node(dir, "nas", &ticket).await?;
    let mut phone = start_node(dir, VICTIM, &ticket).await?;
    wait_for_devices(&client, 3).await?;
    println!("laptop, nas and {VICTIM} offer count_primes");

    let (primes, ()) = tokio::try_join!(count_all(&client), kill_at_work(&client, &mut phone))?;
    if primes != PRIMES_EXPECTED {
        return Err(format!("counted {primes} primes instead of {PRIMES_EXPECTED}").into());
    }
    println!("there are {primes} primes below {}, which is right", RANGES * RANGE_LENGTH);

    laptop.stop().await;
    nas.kill().await?;
    Ok(())
}

async fn count_all(client: &Client) -> ExampleResult<u64> {
    let ranges = (0..RANGES).map(|index| NumberRange { from: index * RANGE_LENGTH, to: (index + 1) * RANGE_LENGTH });
    let mut results = client.task("count_primes").map(ranges);

    let mut primes = 0;
    let mut moved = 0;
    while let Some(result) = results.next().await {
        let count: PrimeCount = result?;
        primes += count.primes;
        if count.has_moved {
            moved += 1;
        }
    }

    println!("all {RANGES} results are here; {moved} tasks moved to another device");
    Ok(primes)
}

async fn kill_at_work(client: &Client, node: &mut Child) -> ExampleResult<()> {
    while !client.peers().await?.iter().any(|peer| peer.name == VICTIM && peer.active_tasks > Some(0)) {
        tokio::time::sleep(POLL_PAUSE).await;
    }

    node.kill().await?;
    println!("{VICTIM} is killed without warning");
    Ok(())
}

/// Does what a user does on another device: joins the cluster, and runs the program.
async fn start_node(dir: &Path, name: &str, ticket: &str) -> ExampleResult<Child> {
    let joined = own_program(dir, name)?.args(["join", ticket]).status().await?;
    if !joined.success() {
        return Err(format!("{name} could not join").into());
    }

    let mut run = own_program(dir, name)?;
    run.args(["run", "--name", name, "--listen", "127.0.0.1:0", "--no-mdns", "--http", "off"]);
    run.args(["--policy", "battery.min=off", "--policy", "temp.max=off"]);
    Ok(run.spawn()?)
}

/// A command for this program that uses none of the user's data and settings.
fn own_program(dir: &Path, name: &str) -> ExampleResult<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env("RC_NODE_DATA_DIR", dir.join(name)).env("XDG_CONFIG_HOME", dir).env("APPDATA", dir);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    Ok(command)
}

async fn wait_for_devices(client: &Client, count: usize) -> ExampleResult<()> {
    let offers_type = |task_types: &[String]| task_types.iter().any(|task_type| task_type == "count_primes");
    while client.peers().await?.iter().filter(|peer| offers_type(&peer.task_types)).count() < count {
        tokio::time::sleep(POLL_PAUSE).await;
    }
    Ok(())
}
