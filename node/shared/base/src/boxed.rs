//! Tasks and byte streams behind pointers. The code of libraries is compiled again for each type that it is used with, and
//! that of the runtime and of HTTP is long; here all uses share one type. What a call through a pointer costs does not
//! show beside a system call or a new task.

use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// A byte stream of any kind, which another task may own.
pub trait DuplexIo: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> DuplexIo for S {}

/// Starts a task on the current runtime.
pub fn spawn(work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_on(&Handle::current(), work)
}

/// Starts a task on a runtime.
pub fn spawn_on(runtime: &Handle, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let work: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(work);
    runtime.spawn(work)
}
