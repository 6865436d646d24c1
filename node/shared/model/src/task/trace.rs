//! The trace that a task belongs to (W3C trace context), and the ids of its spans.
//!
//! The device that accepts a task creates a trace for it, or adopts that of the submitter. The trace is stored in the
//! task's specification, so every device knows it. The tasks of a batch or a flow share one trace. With an idempotency
//! key, the trace is derived from the id of the task or its batch: two requests with the same key are one task,
//! whatever traces they belong to. Such a task can name its trace in a label, which is a part of its id in all
//! versions. Knows nothing about exporting spans.

mod context;
mod ids;

pub use context::{BadTraceparent, SpanId, TraceContext, TraceId};
pub use ids::TraceIds;

use crate::task::metadata::TaskMetadata;
use rc_scheduler::{Bytes, Epoch, NewTask, TaskId, TaskSpec};
use std::fmt;
use std::str::FromStr;

/// The label in which a single task with an idempotency key names its trace context.
const TRACE_LABEL: &str = "rc-traceparent";

/// The trace of a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TaskTrace {
    /// The trace's id.
    pub id: TraceId,
    /// The submitter's span, if the task was submitted within a trace.
    pub parent: Option<SpanId>,
    /// Whether the creator of the trace wants its spans recorded; true by default.
    pub sampled: bool,
}

impl TaskTrace {
    /// A new trace that starts with this task.
    #[must_use]
    pub const fn new(id: TraceId) -> Self {
        Self { id, parent: None, sampled: true }
    }

    /// The trace of a task with this specification; if it names none, the trace is derived from the task's id.
    #[must_use]
    pub fn of(task: TaskId, spec: Option<&TaskSpec>) -> Self {
        spec.and_then(Self::from_spec).unwrap_or_else(|| Self::new(TraceId::of_task(task)))
    }

    /// The trace in a specification: the one that it names or, with an idempotency key, that of its batch or label.
    #[must_use]
    pub fn from_spec(spec: &TaskSpec) -> Option<Self> {
        let batch = if spec.idempotency_key.is_some() { spec.batch } else { None };
        named(&spec.extra).or_else(|| Some(Self::new(TraceId::of_batch(batch?.batch)))).or_else(|| labelled(spec))
    }

    /// The trace context for an attempt, so that its own operations become part of the trace.
    #[must_use]
    pub fn of_attempt(self, task: TaskId, epoch: Epoch) -> TraceContext {
        TraceContext { trace: self.id, span: SpanId::of(task, "execute", epoch.0), sampled: self.sampled }
    }

    /// The trace context for the submitter: the span of the whole task.
    #[must_use]
    pub fn response(self, task: TaskId) -> TraceContext {
        TraceContext { trace: self.id, span: SpanId::of(task, "task", 0), sampled: self.sampled }
    }
}

impl From<TraceContext> for TaskTrace {
    fn from(context: TraceContext) -> Self {
        Self { id: context.trace, parent: Some(context.span), sampled: context.sampled }
    }
}

/// The id; with a parent also the parent's id and the flags.
impl fmt::Display for TaskTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.parent {
            Some(parent) => write!(f, "{}-{parent}-{:02x}", self.id, u8::from(self.sampled)),
            None => write!(f, "{}", self.id),
        }
    }
}

impl FromStr for TaskTrace {
    type Err = BadTraceparent;

    fn from_str(text: &str) -> Result<Self, BadTraceparent> {
        match text.split_once('-') {
            None => text.parse().map(Self::new),
            Some(_) => format!("00-{text}").parse::<TraceContext>().map(Self::from),
        }
    }
}

/// Stores a trace in a task's specification, unless it has one already or has an idempotency key. Returns whether it
/// did.
pub fn stamp(task: &mut NewTask, trace: impl FnOnce() -> TaskTrace) -> bool {
    let spec = &mut task.spec;
    if spec.idempotency_key.is_some() || named(&spec.extra).is_some() {
        return false;
    }
    let Some(extra) = TaskMetadata::append_trace(&spec.extra, trace) else { return false };
    spec.extra = extra;
    true
}

/// The trace that a specification names.
#[must_use]
pub fn named(extra: &[u8]) -> Option<TaskTrace> {
    TaskMetadata::trace(extra)
}

/// The trace in the label of a task. An invalid one is ignored, like an invalid header.
fn labelled(spec: &TaskSpec) -> Option<TaskTrace> {
    let labels = TaskMetadata::mentioning(spec, TRACE_LABEL.as_bytes()).labels.read()?;
    labels.get(TRACE_LABEL)?.parse::<TraceContext>().ok().map(TaskTrace::from)
}

/// Splits a specification's `extra` into the JSON text without the trace, and the trace.
#[must_use]
pub fn split(extra: &[u8]) -> (Bytes, Option<TaskTrace>) {
    TaskMetadata::split_trace(extra)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{BatchId, BatchPlace};

    fn task(extra: &str, key: Option<&str>) -> NewTask {
        let spec = TaskSpec {
            extra: extra.as_bytes().into(),
            idempotency_key: key.map(str::to_owned),
            ..TaskSpec::idempotent()
        };
        NewTask { spec, payload: b"{}".as_slice().into(), after_new: Vec::new() }
    }

    #[test]
    fn a_trace_goes_into_the_specification_and_comes_out_again() {
        let own = TaskTrace::new(TraceId::new(7).unwrap());
        let told: TraceContext = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00".parse().unwrap();
        for trace in [own, told.into()] {
            for extra in ["", "{}", r#"{"name":"n"}"#, r#"{"labels":{"trace":"00000000000000000000000000000001"}}"#] {
                let mut task = task(extra, None);
                assert_eq!(named(&task.spec.extra), None, "{extra}");
                assert!(stamp(&mut task, || trace), "{extra}");
                assert!(!stamp(&mut task, || unreachable!("it has one")), "{extra}");
                let text = String::from_utf8(task.spec.extra.to_vec()).unwrap();
                let value: serde_json::Value = serde_json::from_str(&text).unwrap();
                assert_eq!(value["trace"], trace.to_string(), "{text}");
                let (rest, found) = split(&task.spec.extra);
                assert_eq!(found, Some(trace), "{text}");
                assert_eq!(rest.as_slice(), if extra == "{}" { b"" } else { extra.as_bytes() });
                assert_eq!(TaskTrace::of(TaskId([9; 16]), Some(&task.spec)), trace);
            }
        }
    }

    #[test]
    fn one_key_is_one_task_whatever_trace_it_comes_with() {
        let mut keyed = task("", Some("k"));
        assert!(!stamp(&mut keyed, || unreachable!("its trace follows from its id")));
        assert_eq!(keyed, task("", Some("k")));
        let id = TaskId([9; 16]);
        assert_eq!(TaskTrace::of(id, Some(&keyed.spec)).id.to_string(), "09".repeat(16));
        let batch = BatchId([7; 16]);
        keyed.spec.batch = Some(BatchPlace { batch, index: 0, of: 2 });
        assert_eq!(TaskTrace::of(id, Some(&keyed.spec)).id.to_string(), "07".repeat(16), "all of a batch are in one");
    }

    #[test]
    fn data_that_is_not_an_object_stays_unchanged() {
        for odd in ["[1]", "null", "{\"a\":1", "  "] {
            let mut task = task(odd, None);
            assert!(!stamp(&mut task, || TaskTrace::new(TraceId::new(7).unwrap())), "{odd}");
            assert_eq!(task.spec.extra.as_slice(), odd.as_bytes());
        }
    }
}
