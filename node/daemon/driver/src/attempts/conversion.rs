//! Converts attempts between the scheduler's types and the executor's, and defines how a result is stored.

use data_encoding::BASE64;
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::TaskPermission;
use rc_node_model::task::error::ErrorClass as HandlerErrorClass;
use rc_node_model::task::limits::SandboxOptions;
use rc_node_model::task::trace::TaskTrace;
use rc_node_runner::executor::{self, AttemptAssignment, AttemptListener};
use rc_node_store::blobs::BodyBlobs;
use rc_scheduler::{AttemptOutcome, Bytes, ErrorClass, RerunMark, StartAttempt, StopReason, TimeSpan};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use std::time::Duration;

/// The result of an attempt, as stored in [`AttemptOutcome::body`].
#[derive(Serialize, Debug, Clone)]
pub struct ResultBody {
    /// The value that the handler returned, with its numbers as they were written.
    pub result: Option<Box<RawValue>>,
    /// The stored part of its standard output.
    pub stdout: String,
    /// The stored part of its standard error.
    pub stderr: String,
    /// The bytes of `stdout` if they are not UTF-8, which the text cannot hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdout_base64: Option<String>,
    /// The bytes of `stderr` if they are not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stderr_base64: Option<String>,
    /// One of the fields above was too long and has been shortened.
    pub truncated: bool,
    /// The names of the shortened fields. Another task that uses one of them would get incomplete data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cut: Vec<&'static str>,
    /// The resources used.
    pub resource_usage: ResourceUsage,
}

/// The fields that can be too long.
const CUTTABLE_FIELDS: [&str; 3] = ["result", "stdout", "stderr"];

impl ResultBody {
    fn empty() -> Self {
        Self {
            result: None,
            stdout: String::new(),
            stderr: String::new(),
            stdout_base64: None,
            stderr_base64: None,
            truncated: false,
            cut: Vec::new(),
            resource_usage: ResourceUsage::default(),
        }
    }

    fn to_json(&self) -> Vec<u8> {
        // Cannot fail, because there are only strings, numbers and valid JSON values.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// JSON text of at most `limit` bytes. A field that is too long is removed as a whole and listed in `cut`.
    fn into_bytes(mut self, limit: u64) -> Vec<u8> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let json = self.to_json();
        if json.len() <= limit {
            return json;
        }

        self.truncated = true;
        self.cut.push("result");
        self.result = None;
        let json = self.to_json();
        if json.len() <= limit {
            return json;
        }

        self.cut = CUTTABLE_FIELDS.to_vec();
        self.stdout.clear();
        self.stderr.clear();
        self.stdout_base64 = None;
        self.stderr_base64 = None;
        self.to_json()
    }
}

/// The body of an attempt that has neither a result nor output.
pub(crate) fn empty_body() -> Bytes {
    ResultBody::empty().to_json().into()
}

/// The body of an attempt whose result and output cannot be stored.
pub(crate) fn lost_body() -> Bytes {
    ResultBody { truncated: true, cut: CUTTABLE_FIELDS.to_vec(), ..ResultBody::empty() }.to_json().into()
}

/// Adds the blobs that the attempt produced to the beginning of a body, which is where readers look for them.
pub fn with_blobs(blobs: &BodyBlobs, body: &[u8]) -> Bytes {
    with_fields(blobs, body)
}

/// The part of a long body that stays in the record, for `show`.
pub(crate) fn only_usage(body: &[u8]) -> Vec<u8> {
    #[derive(Default, Serialize, serde::Deserialize)]
    struct UsageField {
        resource_usage: serde_json::Value,
    }

    let usage: UsageField = serde_json::from_slice(body).unwrap_or_default();
    serde_json::to_vec(&usage).unwrap_or_default()
}

/// Adds the fields of an object to the beginning of a body.
pub(crate) fn with_fields(object: &impl Serialize, body: &[u8]) -> Bytes {
    let mut text = serde_json::to_vec(object).unwrap_or_default();
    let has_fields = text.len() > "{}".len();
    match body {
        // Joins the two JSON objects into one.
        [b'{', rest @ ..] if has_fields => {
            text.pop();
            text.push(b',');
            text.extend_from_slice(rest);
            text.into()
        }
        _ => body.into(),
    }
}

/// The executor's assignment for an attempt.
pub(crate) fn assignment(start: &StartAttempt, payload: Vec<u8>) -> AttemptAssignment {
    AttemptAssignment {
        task: start.task.to_string().into(),
        epoch: start.epoch.0,
        attempt: start.attempt,
        task_type: start.spec.task_type.clone(),
        payload,
        timeout: Duration::from_micros(start.timeout.0),
        traceparent: Some(TaskTrace::of(start.task, Some(&start.spec)).of_attempt(start.task, start.epoch).to_string()),
        sandbox: SandboxOptions {
            writes: start.spec.required_permissions.contains(TaskPermission::WriteFiles.as_str()),
            ..SandboxOptions::of(&start.spec.extra)
        },
        env: Vec::new(),
        listener: AttemptListener::default(),
    }
}

/// The scheduler's outcome for an ended attempt, with a body of at most `body_bytes_max` bytes. `mark` is the handler's
/// reason for running the task again.
pub(crate) fn outcome(
    ended: executor::ExecutionOutcome,
    mark: Option<RerunMark>,
    started_wall_ms: u64,
    finished_wall_ms: u64,
    body_bytes_max: u64,
) -> AttemptOutcome {
    let error = match ended.error {
        Some(error) => Some((class(error.class), error.message)),
        // A stopped attempt is not complete; the scheduler decides what that means.
        None if ended.stopped.is_some() => Some((ErrorClass::Preempted, "stopped before it finished".to_owned())),
        None => None,
    };

    let result = match (ended.written_result, &ended.result) {
        (Some(written), _) => RawValue::from_string(written).ok(),
        (None, Some(value)) => to_raw_value(value).ok(),
        (None, None) => None,
    };
    let body = ResultBody {
        result,
        stdout: ended.stdout,
        stderr: ended.stderr,
        stdout_base64: ended.stdout_bytes.map(|bytes| BASE64.encode(&bytes)),
        stderr_base64: ended.stderr_bytes.map(|bytes| BASE64.encode(&bytes)),
        truncated: !ended.cut.is_empty(),
        cut: ended.cut,
        resource_usage: ended.usage,
    };

    let outcome = AttemptOutcome {
        error,
        body: body.into_bytes(body_bytes_max).into(),
        started_wall_ms,
        finished_wall_ms,
        run: TimeSpan(u64::try_from(ended.duration.as_micros()).unwrap_or(u64::MAX)),
    };

    // The handler's mark says why the task may run again, but the executor decides whether the device was at fault,
    // and overrules the handler after a timeout, for example. So the mark is kept only if it implies the same fault.
    let mark = match (ended.device_fault, mark) {
        (Some(fault), Some(mark)) if mark.cause.fault() == fault => Some(mark),
        (Some(fault), _) => Some(fault.into()),
        (None, _) => None,
    };
    marked(outcome, mark, ended.over_own_limit)
}

/// Marks a failure as one after which the task may run again, or as one that no retry can fix.
pub fn marked(outcome: AttemptOutcome, mark: Option<RerunMark>, over_own_limit: bool) -> AttemptOutcome {
    match mark {
        Some(mark) => outcome.with_rerun_mark(&mark),
        None if over_own_limit => outcome.with_own_limit(),
        None => outcome,
    }
}

/// The executor's reason for stopping an attempt.
pub(crate) fn stop_reason(why: StopReason) -> executor::AttemptStopReason {
    match why {
        StopReason::Cancelled => executor::AttemptStopReason::Cancelled,
        StopReason::Superseded | StopReason::Isolated | StopReason::Woke => executor::AttemptStopReason::LeaseLost,
        StopReason::Drained => executor::AttemptStopReason::Preempted,
    }
}

/// The scheduler's class for the error of a handler.
pub fn class(class: HandlerErrorClass) -> ErrorClass {
    use HandlerErrorClass as Handler;
    match class {
        Handler::NetworkError => ErrorClass::Network,
        Handler::TimeoutError => ErrorClass::Timeout,
        Handler::ResourceExhausted => ErrorClass::ResourceExhausted,
        Handler::DeviceLost => ErrorClass::DeviceLost,
        Handler::Preempted => ErrorClass::Preempted,
        Handler::InvalidPayload => ErrorClass::InvalidPayload,
        Handler::PermissionDenied => ErrorClass::PermissionDenied,
        Handler::UnsupportedOperation => ErrorClass::UnsupportedOperation,
        Handler::TaskError => ErrorClass::Task,
        Handler::DependencyFailed => ErrorClass::DependencyFailed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use serde_json::json;

    const MAX: u64 = 2 << 20;

    #[test]
    fn a_stopped_attempt_is_never_successful() {
        for why in [executor::AttemptStopReason::Cancelled, executor::AttemptStopReason::LeaseLost] {
            let ended = executor::ExecutionOutcome { stopped: Some(why), ..executor::ExecutionOutcome::default() };
            assert!(!outcome(ended, None, 0, 0, MAX).is_ok());
        }
        let ended = executor::ExecutionOutcome { result: Some(json!(null)), ..executor::ExecutionOutcome::default() };
        assert!(outcome(ended, None, 0, 0, MAX).is_ok());
    }

    #[test]
    fn a_body_names_the_blobs_of_the_attempt_first() {
        let blob = rc_scheduler::BlobRef { hash: rc_scheduler::BlobHash([3; 32]), bytes: 9 };
        let blobs = BodyBlobs { made: vec![blob], disks: Some(2), ..BodyBlobs::default() };
        let ended = executor::ExecutionOutcome { result: Some(json!([1])), ..executor::ExecutionOutcome::default() };
        let plain = outcome(ended, None, 0, 0, MAX).body;
        assert_eq!(with_blobs(&BodyBlobs::default(), &plain), plain);
        let named = with_blobs(&blobs, &plain);
        assert_eq!(BodyBlobs::of(&named), blobs);
        assert_eq!(BodyBlobs::of(&plain), BodyBlobs::default());
        let value: Value = serde_json::from_slice(&named).unwrap();
        assert_eq!((&value["result"], &value["stdout"]), (&json!([1]), &json!("")));
    }

    #[test]
    fn a_result_that_is_too_long_is_marked() {
        let ended = |bytes| executor::ExecutionOutcome {
            result: Some(Value::String("x".repeat(bytes))),
            stdout: "out".to_owned(),
            ..executor::ExecutionOutcome::default()
        };
        let body = |bytes| -> Value { serde_json::from_slice(&outcome(ended(bytes), None, 0, 0, MAX).body).unwrap() };
        assert_eq!(body(1 << 20)["truncated"], false);
        let long = body(2 << 20);
        assert_eq!((&long["truncated"], &long["result"], &long["stdout"]), (&json!(true), &json!(null), &json!("out")));
        assert_eq!(long["cut"], json!(["result"]), "its output is complete");
    }
}
