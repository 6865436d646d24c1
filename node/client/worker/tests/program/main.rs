//! The worker of the tests. Its argument is a directory that the handlers may write to.

use rc_node_worker::{ErrorClass, TaskContext, TaskError, Worker};
use serde::Deserialize;
use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Nothing,
    Print(String),
    Parse(String),
    Deny,
    Panic,
    Overflow,
    /// Writes to this file, reports progress, and never returns.
    Hang(String),
}

fn act(action: Action, task: &TaskContext) -> Result<(), Box<dyn Error>> {
    match action {
        Action::Nothing => {}
        Action::Print(text) => print!("{text}"),
        Action::Parse(text) => _ = text.parse::<u32>()?,
        Action::Deny => return Err(TaskError::new(ErrorClass::PermissionDenied, "not today").into()),
        Action::Panic => panic!("ouch"),
        Action::Overflow => _ = nest(u64::MAX),
        Action::Hang(file) => {
            std::fs::write(file, task.task())?;
            task.progress(40, "stuck");
            std::thread::sleep(Duration::MAX);
        }
    }
    Ok(())
}

fn nest(depth: u64) -> u64 {
    if depth == 0 { 0 } else { std::hint::black_box(nest(depth - 1)) + 1 }
}

fn sum(texts: Vec<String>, task: TaskContext) -> Result<u32, TaskError> {
    Ok(task.subtask("parse").map::<u32>(texts)?.iter().sum())
}

/// Passes a blob to a subtask, and reads the blob that it returns.
fn count_capitals(text: String, task: TaskContext) -> Result<usize, TaskError> {
    let shouted: String = task.call("shout", &task.put_blob(text.repeat(1 << 20))?)?;
    Ok(task.blob(&shouted)?.iter().filter(|byte| byte.is_ascii_uppercase()).count())
}

fn shout(hash: String, task: TaskContext) -> Result<String, TaskError> {
    Ok(task.put_blob(task.blob(&hash)?.to_ascii_uppercase())?)
}

fn main() -> ExitCode {
    // Returns the number of tasks that this process has begun.
    let mut count = 0;
    let counted = |action, task: TaskContext| {
        count += 1;
        act(action, &task).map(|()| count)
    };

    Worker::new()
        .function("act", counted)
        .function("parse", |text: String| text.parse::<u32>())
        .function("sum", sum)
        .function("count_capitals", count_capitals)
        .function("shout", shout)
        .writable(std::env::args().skip(1))
        .main()
}
