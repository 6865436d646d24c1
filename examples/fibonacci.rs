//! The whole `rc-node` program, with a task type written in Rust.
//!
//! `cargo run --example fibonacci -- submit fibonacci -p n=90 --wait`

use rc_node::{App, TaskError};
use serde::{Deserialize, Serialize};
use std::process::ExitCode;

#[derive(Deserialize)]
struct Input {
    n: u32,
}

#[derive(Serialize)]
struct Output {
    fibonacci: u128,
}

fn fibonacci(input: Input) -> Result<Output, TaskError> {
    let mut pair = [0_u128, 1];
    for _ in 0..input.n {
        let next = pair[0].checked_add(pair[1]).ok_or_else(|| TaskError::invalid("`n` is too large"))?;
        pair = [pair[1], next];
    }
    Ok(Output { fibonacci: pair[0] })
}

fn main() -> ExitCode {
    App::new().idempotent_function("fibonacci", fibonacci).main()
}
