//! The life of a handler process: it runs the tasks of one type, one after another, until the node closes its pipe.
//!
//! The node ends the process with a signal to cancel a task or to enforce a time limit.

use crate::handler::{Handler, TaskEnd};
use crate::pipes::{NodePipes, WorkerMessage};
use crate::{TaskContext, TaskError, system};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Set only in a handler process: its task type. The node reserves the names that begin with `RC_`.
pub(crate) const TASK_TYPE_VARIABLE: &str = "RCNODE_WORKER_TASK_TYPE";
/// The directory in which the worker was started.
pub(crate) const DIRECTORY_VARIABLE: &str = "RCNODE_WORKER_DIRECTORY";

/// Answers tasks, and exits: the code after `Worker::serve` is for the worker, not for each of its processes.
pub(crate) fn run(task_type: &str, mut handlers: BTreeMap<String, Handler<'_>>) -> ! {
    if let Some(directory) = std::env::var_os(DIRECTORY_VARIABLE) {
        // The sandbox has the directory only if the worker's files are in it.
        let _ = std::env::set_current_dir(directory);
    }

    let handler = handlers.remove(task_type).ok_or_else(|| {
        io::Error::other(format!("the worker's program no longer has the task type `{task_type}`; start it again"))
    });
    let served = system::take_standard_pipes()
        .and_then(|(from_node, to_node)| answer_tasks(&Arc::new(NodePipes::new(from_node, to_node)), handler));

    if let Err(error) = &served {
        eprintln!("{error}");
    }
    std::process::exit(served.is_err().into())
}

fn answer_tasks(pipes: &Arc<NodePipes>, handler: io::Result<Handler<'_>>) -> io::Result<()> {
    let mut handler = match handler {
        Ok(handler) => handler,
        Err(error) => return pipes.end_task(&WorkerMessage::Unable { message: &error.to_string() }),
    };

    while let Some((number, task)) = pipes.next_task()? {
        let context = TaskContext::new(&task, Arc::clone(pipes), number);
        match call(&mut handler, task.payload.get(), context) {
            TaskEnd::Completed(result) => pipes.end_task(&WorkerMessage::Result(&result))?,
            TaskEnd::Failed(error) => pipes.end_task(&WorkerMessage::Error { error: &error, ends_process: false })?,
            TaskEnd::Rejected(why) => pipes.end_task(&WorkerMessage::Rejected(&why))?,
            // The handler's state may be broken, so the next task gets a new process.
            TaskEnd::Panicked(why) => {
                return pipes.end_task(&WorkerMessage::Error { error: &TaskError::task(why), ends_process: true });
            }
        }
    }
    Ok(())
}

fn call(handler: &mut Handler<'_>, payload: &str, context: TaskContext) -> TaskEnd {
    let end = catch_unwind(AssertUnwindSafe(|| handler(payload, context)));
    // An unfinished line belongs to this task's log. A failure loses only that line.
    let _ = io::stdout().flush();

    end.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        TaskEnd::Panicked(format!("the handler panicked: {}", text.unwrap_or("no message")))
    })
}
