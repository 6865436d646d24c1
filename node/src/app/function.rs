//! The forms of function that [`App::function`](crate::App::function) accepts, and how their errors fail a task.

use futures_util::future::BoxFuture;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use std::any::Any;
use std::error::Error;
use std::fmt::Display;
use std::sync::Arc;

/// A function that can be a task type: plain or `async`, with an input and optionally a [`TaskContext`], returning a
/// `Result` with any error that can be displayed. The compiler infers `Form`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a handler",
    note = "a handler is `fn(Input) -> Result<Output, Error>`; it may be `async`, and take a `TaskContext` after its input"
)]
pub trait HandlerFunction<Form, I, O>: Send + Sync + 'static {
    /// Runs the function for one task.
    #[doc(hidden)]
    fn run(self: Arc<Self>, input: I, task: TaskContext) -> BoxFuture<'static, Result<O, TaskError>>;
}

/// The values of `Form`, which keep the implementations from overlapping.
pub mod form {
    pub struct Plain;
    pub struct PlainWithContext;
    pub struct Async;
    pub struct AsyncWithContext;
}

impl<F, I, O, E> HandlerFunction<form::Plain, I, O> for F
where
    F: Fn(I) -> Result<O, E> + Send + Sync + 'static,
    I: Send + 'static,
    O: Send + 'static,
    E: Display + 'static,
{
    fn run(self: Arc<Self>, input: I, _: TaskContext) -> BoxFuture<'static, Result<O, TaskError>> {
        Box::pin(run_plain(move || self(input).map_err(task_error)))
    }
}

impl<F, I, O, E> HandlerFunction<form::PlainWithContext, I, O> for F
where
    F: Fn(I, TaskContext) -> Result<O, E> + Send + Sync + 'static,
    I: Send + 'static,
    O: Send + 'static,
    E: Display + 'static,
{
    fn run(self: Arc<Self>, input: I, task: TaskContext) -> BoxFuture<'static, Result<O, TaskError>> {
        Box::pin(run_plain(move || self(input, task).map_err(task_error)))
    }
}

impl<F, R, I, O, E> HandlerFunction<form::Async, I, O> for F
where
    F: Fn(I) -> R + Send + Sync + 'static,
    R: Future<Output = Result<O, E>> + Send,
    I: Send + 'static,
    E: Display + 'static,
{
    fn run(self: Arc<Self>, input: I, _: TaskContext) -> BoxFuture<'static, Result<O, TaskError>> {
        Box::pin(async move { self(input).await.map_err(task_error) })
    }
}

impl<F, R, I, O, E> HandlerFunction<form::AsyncWithContext, I, O> for F
where
    F: Fn(I, TaskContext) -> R + Send + Sync + 'static,
    R: Future<Output = Result<O, E>> + Send,
    I: Send + 'static,
    E: Display + 'static,
{
    fn run(self: Arc<Self>, input: I, task: TaskContext) -> BoxFuture<'static, Result<O, TaskError>> {
        Box::pin(async move { self(input, task).await.map_err(task_error) })
    }
}

/// Runs a plain function outside of async code, where it may call `block_on` or a library that does.
async fn run_plain<O: Send + 'static>(
    function: impl FnOnce() -> Result<O, TaskError> + Send + 'static,
) -> Result<O, TaskError> {
    match tokio::task::spawn_blocking(function).await {
        Ok(returned) => returned,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(error) => Err(error.into()),
    }
}

/// A `TaskError` keeps its class, also in a box. Any other error gets the class `task_error`.
fn task_error(error: impl Display + 'static) -> TaskError {
    let any: &dyn Any = &error;
    if let Some(own) = any.downcast_ref::<TaskError>() {
        own.clone()
    } else if let Some(boxed) = any.downcast_ref::<Box<dyn Error>>() {
        TaskError::from_error(&**boxed)
    } else if let Some(boxed) = any.downcast_ref::<Box<dyn Error + Send + Sync>>() {
        TaskError::from_error(&**boxed)
    } else {
        // With `#`, the errors of anyhow and eyre include their causes.
        TaskError::task(format!("{error:#}"))
    }
}
