//! Offers two Rust functions to the node on this device.
//!
//! `cargo run -p rc-node-worker --example worker`, and on any device:
//! `rc-node submit book -p 'pages=["old phones", "still work"]' --wait`

use rc_node_worker::{TaskContext, TaskError, Worker};
use serde::Deserialize;
use std::process::ExitCode;

#[derive(Deserialize)]
struct Book {
    pages: Vec<String>,
}

fn words(page: String) -> Result<usize, TaskError> {
    Ok(page.split_whitespace().count())
}

/// Counts each page in a task of its own.
fn book(book: Book, task: TaskContext) -> Result<usize, TaskError> {
    println!("{} pages", book.pages.len());
    let counts: Vec<usize> = task.subtask("words").map(&book.pages)?;
    Ok(counts.iter().sum())
}

fn main() -> ExitCode {
    Worker::new().function("words", words).function("book", book).main()
}
