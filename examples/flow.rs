//! Runs steps that depend on each other, in an embedded node: a task for each number, and one that uses all results.
//!
//! `cargo run --example flow -- 5`

use rc_node::{App, CallError, Client, NodeConfig, TaskError};
use std::error::Error;

fn square(number: u64) -> Result<u64, TaskError> {
    number.checked_mul(number).ok_or_else(|| TaskError::invalid("the number is too large"))
}

fn sum(numbers: Vec<u64>) -> Result<u64, TaskError> {
    numbers.into_iter().try_fold(0, u64::checked_add).ok_or_else(|| TaskError::invalid("the sum is too large"))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let last = std::env::args().nth(1).map_or(Ok(5), |text| text.parse())?;
    println!("the squares of 1 to {last} add up to {}", run(last).await?);
    Ok(())
}

/// Starts a node that stays alone, and runs the steps on it.
pub(crate) async fn run(last: u64) -> Result<u64, Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let mut config = NodeConfig::new(dir.path(), "flow");
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
    config.mdns = false;
    // Ignores this machine's battery and temperature.
    config.policy = None;

    let node = App::new().idempotent_function("square", square).idempotent_function("sum", sum).start(config).await?;
    let total = sum_of_squares(&node.client(), last).await;
    node.stop().await;
    Ok(total?)
}

async fn sum_of_squares(client: &Client, last: u64) -> Result<u64, CallError> {
    let mut ids = Vec::new();
    for number in 1..=last {
        ids.push(client.task("square").submit(&number).await?.id().to_owned());
    }

    // The last step waits for the others. The device that runs it replaces each placeholder with a result.
    let squares: Vec<_> = ids.iter().map(|id| format!("{{{{tasks.{id}.result}}}}")).collect();
    client.task("sum").field("after", ids).call(&squares).await
}
