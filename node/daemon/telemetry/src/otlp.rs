//! Exports the traces of tasks to an OpenTelemetry collector, if the owner configured one. Uses OTLP over HTTP in JSON,
//! without additional libraries.
//!
//! The device that accepted a task exports its whole trace once its end may be reported; the task's record includes the
//! attempts on other devices. The export never blocks the node: spans that the collector does not accept in time are
//! dropped and counted.

mod send;
mod spans;

pub use send::SpanExporter;
pub use spans::TraceSpan;
pub use spans::{of_submit, of_task};
