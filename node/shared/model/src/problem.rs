//! Errors as `application/problem+json` (RFC 9457) with a stable `code`, an explanation and a suggestion.

#[cfg(feature = "axum")]
mod response;

use crate::api::InvalidRequest;
use crate::reports::DriverError;
use http::StatusCode;
use rc_node_base::blobs::BlobError;
use rc_scheduler::{CommandRefusal, SpecError, TaskId};
use serde::{Deserialize, Serialize};

/// Suggestion for a request with too many or too large tasks.
pub const MANY_HINT: &str = "submit several smaller requests, or store large data as blobs (`rc-node blob put`)";
/// Suggestion for a task that is too large.
pub const LARGE_HINT: &str = "store large data as a blob (`rc-node blob put`) and list it in the task's `blobs`";
const FULL_HINT: &str = "`rc-node blob ls` says what is kept and why; `rc-node rm TASK` removes the files of a task, and \
                         `rc-node blob prune` cached ones; `rc-node config set blobs_max_bytes SIZE` makes more room";
const MISSING_HINT: &str = "store it again, or try again when the devices that have it are online";

macro_rules! codes {
    ($($(#[$meta:meta])* $variant:ident $word:literal $status:ident $title:literal,)+) => {
        /// The kind of problem. The words are stable, so programs can compare them.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum ErrorCode { $($(#[$meta])* $variant,)+ }

        impl ErrorCode {
            #[cfg(test)]
            pub(crate) const ALL: &[Self] = &[$(Self::$variant),+];

            /// The word in JSON.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }

            /// The code for a word.
            #[must_use]
            pub fn from_word(word: &str) -> Option<Self> {
                match word { $($word => Some(Self::$variant),)+ _ => None }
            }

            const fn status(self) -> StatusCode {
                match self { $(Self::$variant => StatusCode::$status,)+ }
            }

            const fn title(self) -> &'static str {
                match self { $(Self::$variant => $title,)+ }
            }
        }
    };
}

codes! {
    /// The request is malformed or out of range.
    InvalidRequest "invalid_request" BAD_REQUEST "the request is not valid",
    /// The payload or the whole body is too large.
    TooLarge "payload_too_large" PAYLOAD_TOO_LARGE "the request is too large",
    /// The token is missing or wrong.
    Unauthorized "unauthorized" UNAUTHORIZED "this request needs the node's token",
    /// The `Host` or `Origin` header names another machine.
    Forbidden "forbidden_origin" FORBIDDEN "requests from this origin are not allowed",
    /// The browser may only look.
    ReadOnly "read_only" FORBIDDEN "this browser may not change anything",
    /// The path does not exist.
    NoRoute "no_such_path" NOT_FOUND "there is no such path",
    /// The path does not support the method.
    Method "method_not_allowed" METHOD_NOT_ALLOWED "this path does not support this method",
    /// No member has the task.
    NotFound "task_not_found" NOT_FOUND "there is no such task",
    /// None of the members that answered has the task.
    Unknown "task_unknown" SERVICE_UNAVAILABLE "no device that answered knows this task",
    /// Several tasks or devices match.
    Ambiguous "ambiguous_id" CONFLICT "the id or name is ambiguous",
    /// No member has a task of the batch.
    NoBatch "batch_not_found" NOT_FOUND "there is no such batch",
    /// The cluster has no schedule of this name.
    NoSchedule "schedule_not_found" NOT_FOUND "there is no such schedule",
    /// No member has this name or id.
    NoDevice "device_not_found" NOT_FOUND "there is no such device",
    /// Only a device that is gone can be removed.
    DeviceOnline "device_online" CONFLICT "that device is still online",
    /// The membership cannot be changed in this way.
    Membership "membership_refused" CONFLICT "the cluster's members were not changed",
    /// Another device did not answer, or refused.
    NoAnswer "device_does_not_answer" BAD_GATEWAY "the device did not carry out the request",
    /// A limit of the policy is invalid, or fixed by a flag.
    Policy "policy_refused" BAD_REQUEST "the policy was not changed",
    /// The idempotency key was used for another task before.
    KeyConflict "key_conflict" CONFLICT "the idempotency key belongs to another task",
    /// The task has not ended, or has completed.
    NotFailed "not_failed" CONFLICT "only failed, timed-out or cancelled tasks can be retried",
    /// The device's role is to run tasks only.
    MayNotSubmit "may_not_submit" FORBIDDEN "this device may not submit tasks",
    /// The node has reached its limit of open tasks.
    QueueFull "queue_full" TOO_MANY_REQUESTS "the node's queue is full",
    /// The node cannot write to its disk.
    Storage "storage_failed" INSUFFICIENT_STORAGE "the node cannot write to its disk",
    /// An internal queue is full.
    Busy "busy" SERVICE_UNAVAILABLE "the node is too busy",
    /// The node is shutting down.
    Stopping "stopping" SERVICE_UNAVAILABLE "the node is stopping",
    /// No device that answered has the blob.
    BlobMissing "blob_missing" NOT_FOUND "the blob is not available",
    /// The disk or the blob limit is full.
    BlobsFull "blobs_full" INSUFFICIENT_STORAGE "this node has no room for the data",
    /// The requested range is outside the blob.
    Range "range_not_satisfiable" RANGE_NOT_SATISFIABLE "the requested range is outside the blob",
    /// The node did not answer in time.
    Timeout "timeout" GATEWAY_TIMEOUT "the node did not answer in time",
}

/// Defines the codes that came later. Programs match on [`ErrorCode`], so it gains no variants.
macro_rules! later_codes {
    ($($(#[$meta:meta])* $name:ident $word:literal,)+) => {
        $($(#[$meta])* pub const $name: &str = $word;)+

        #[cfg(test)]
        pub(crate) const LATER_CODES: &[&str] = &[$($word),+];
    };
}

later_codes! {
    /// The code for software that the cluster does not know.
    SOFTWARE_NOT_FOUND "software_not_found",
    /// The code for a secret that the cluster does not have.
    SECRET_NOT_FOUND "secret_not_found",
    /// The code for software whose versions no device can choose now.
    SOFTWARE_UNAVAILABLE "software_unavailable",
    /// The code for a name that no target of notifications has.
    TARGET_NOT_FOUND "target_not_found",
    /// The code for a name that no template has.
    TEMPLATE_NOT_FOUND "template_not_found",
    /// The code for a request that a browser which may only run templates has no right to.
    TEMPLATES_ONLY "templates_only",
    /// The code for a device that has no part in the cluster's notifications.
    MAY_NOT_NOTIFY "may_not_notify",
    /// The code for a result that a guest may not read.
    RESULT_PRIVATE "result_private",
    /// The code for a work directory, or a path in it, that is not kept.
    WORK_DIR_NOT_FOUND "workdir_not_found",
    /// The code for a name that no service has.
    SERVICE_NOT_FOUND "service_not_found",
    /// The code for a name that no volume has.
    VOLUME_NOT_FOUND "volume_not_found",
    /// The code for a volume that cannot be moved, copied or removed now.
    VOLUME_REFUSED "volume_refused",
}

/// An error of the API, as it is sent and as the client reads it.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{title}: {detail}")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Problem"))]
pub struct ApiProblem {
    /// A URN for the kind of problem.
    #[serde(rename = "type", default)]
    pub kind: Box<str>,
    /// The kind of problem in a few words.
    pub title: Box<str>,
    /// The HTTP status.
    #[serde(default)]
    pub status: u16,
    /// The kind as a stable word.
    #[serde(default)]
    pub code: Box<str>,
    /// The details of this request.
    #[serde(default)]
    pub detail: Box<str>,
    /// The next step for the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<Box<str>>,
    /// The matching ids, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<String>,
}

impl ApiProblem {
    /// A problem of this kind.
    pub fn new(code: ErrorCode, detail: impl Into<Box<str>>) -> Self {
        Self {
            kind: format!("urn:rc-node:problem:{}", code.word()).into(),
            title: code.title().into(),
            status: code.status().as_u16(),
            code: code.word().into(),
            detail: detail.into(),
            hint: None,
            matches: Vec::new(),
        }
    }

    /// The cluster has no software with this id or these words.
    pub fn software_not_found(detail: String) -> Self {
        Self::new(ErrorCode::NotFound, detail).named(SOFTWARE_NOT_FOUND, "there is no such software")
    }

    /// The cluster has no secret of this name.
    pub fn secret_not_found(detail: String) -> Self {
        Self::new(ErrorCode::NotFound, detail).named(SECRET_NOT_FOUND, "there is no such secret")
    }

    /// The cluster has no service of this name.
    pub fn service_not_found(detail: String) -> Self {
        Self::new(ErrorCode::NotFound, detail).named(SERVICE_NOT_FOUND, "there is no such service")
    }

    /// The cluster has no volume of this name.
    pub fn volume_not_found(detail: String) -> Self {
        Self::new(ErrorCode::NotFound, detail).named(VOLUME_NOT_FOUND, "there is no such volume")
    }

    /// A volume cannot be moved, copied or removed now.
    pub fn volume_refused(detail: String) -> Self {
        Self::new(ErrorCode::DeviceOnline, detail).named(VOLUME_REFUSED, "that is not possible with the volume now")
    }

    /// No device can choose the versions of software now.
    pub fn software_unavailable(detail: String) -> Self {
        Self::new(ErrorCode::Busy, detail).named(SOFTWARE_UNAVAILABLE, "the cluster cannot get the software")
    }

    /// No target of notifications has the name.
    pub fn target_not_found() -> Self {
        Self::new(ErrorCode::NotFound, "").named(TARGET_NOT_FOUND, "there is no such target")
    }

    /// No template has this name.
    pub fn template_not_found(detail: String) -> Self {
        Self::new(ErrorCode::NotFound, detail).named(TEMPLATE_NOT_FOUND, "there is no such template")
    }

    /// The browser may only run templates, and follow the jobs that it has started.
    pub fn templates_only() -> Self {
        Self::new(ErrorCode::ReadOnly, "it sees only the jobs that it has started")
            .named(TEMPLATES_ONLY, "this browser may only run templates")
            .hint("`rc-node open` signs in a browser with all rights")
    }

    /// This device is a guest, and the result is that of another device's private task.
    pub fn result_private() -> Self {
        let detail = "this device is a guest, and the task uses --here, a volume or --env-file of another device";
        Self::new(ErrorCode::MayNotSubmit, detail).named(RESULT_PRIVATE, "the task's result is private")
    }

    /// This device is a guest, or its owner has switched notifications off.
    pub fn may_not_notify() -> Self {
        let problem = Self::new(ErrorCode::MayNotSubmit, "it is a guest, or runs with --no-notify");
        problem.named(MAY_NOT_NOTIFY, "this device has no part in the cluster's notifications")
    }

    /// The work directory of a task, or a path in it, is not kept.
    pub fn work_dir_not_found(title: &str, detail: String) -> Self {
        Self::new(ErrorCode::NotFound, detail).named(WORK_DIR_NOT_FOUND, title)
    }

    fn named(self, code: &str, title: &str) -> Self {
        Self { kind: format!("urn:rc-node:problem:{code}").into(), title: title.into(), code: code.into(), ..self }
    }

    /// Adds a suggestion.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<Box<str>>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Reports that several tasks match `text`.
    #[must_use]
    pub fn ambiguous(text: &str, ids: &[TaskId]) -> Self {
        let detail = format!("at least {} ids start with {text:?}", ids.len());
        let matches = ids.iter().map(TaskId::to_string).collect();
        Self { matches, ..Self::new(ErrorCode::Ambiguous, detail).hint("give more characters of the id") }
    }
}

impl From<InvalidRequest> for ApiProblem {
    fn from(invalid: InvalidRequest) -> Self {
        if invalid.too_large {
            return Self::new(ErrorCode::TooLarge, invalid.to_string()).hint(LARGE_HINT);
        }
        Self::new(ErrorCode::InvalidRequest, invalid.to_string())
    }
}

impl From<BlobError> for ApiProblem {
    fn from(error: BlobError) -> Self {
        let text = error.to_string();
        match error {
            _ if error.is_full() => Self::new(ErrorCode::BlobsFull, text).hint(FULL_HINT),
            BlobError::TooLong { .. } => Self::new(ErrorCode::TooLarge, text),
            BlobError::Missing { .. } | BlobError::Damaged(_) => {
                Self::new(ErrorCode::BlobMissing, text).hint(MISSING_HINT)
            }
            _ => Self::new(ErrorCode::Storage, text).hint("see the node's log"),
        }
    }
}

impl From<DriverError> for ApiProblem {
    fn from(error: DriverError) -> Self {
        let text = error.to_string();
        match error {
            DriverError::Stopping => Self::new(ErrorCode::Stopping, text).hint("restart the node"),
            DriverError::Busy => Self::new(ErrorCode::Busy, text).hint("try again in a moment"),
            DriverError::NotFound => Self::new(ErrorCode::NotFound, "all devices answered, and none has it")
                .hint("`rc-node ps` lists the cluster's tasks"),
            DriverError::Unknown(silent) => {
                let names: Vec<_> = silent.iter().take(8).map(ToString::to_string).collect();
                Self::new(ErrorCode::Unknown, format!("{text} ({})", names.join(", ")))
                    .hint("try again when they are online; `rc-node peers` shows which devices are offline")
            }
            DriverError::Refused(refusal) => refused(refusal),
            DriverError::PayloadTooLarge { .. } => Self::new(ErrorCode::TooLarge, text).hint(LARGE_HINT),
            DriverError::BlobsFull(_) => Self::new(ErrorCode::BlobsFull, text).hint(FULL_HINT),
            DriverError::BlobMissing(_) => Self::new(ErrorCode::BlobMissing, text).hint(MISSING_HINT),
        }
    }
}

fn refused(refusal: CommandRefusal) -> ApiProblem {
    match refusal {
        CommandRefusal::Spec { index, error } => {
            let code = match error {
                SpecError::PayloadTooLarge(_) | SpecError::SpecTooLarge(_) => ErrorCode::TooLarge,
                SpecError::NoTaskType
                | SpecError::TooManyBlobs(_)
                | SpecError::TooManyDependencies(_)
                | SpecError::TooManyUses(_)
                | SpecError::DependencyTwice(_)
                | SpecError::NotEarlier(_)
                | SpecError::BadUse(_)
                | SpecError::CopiesDoHarm
                | SpecError::CopiesOfExclusive
                | SpecError::BatchPlace(_) => ErrorCode::InvalidRequest,
            };
            ApiProblem::new(code, format!("task {index}: {error}"))
        }
        CommandRefusal::QueueFull { limit } => ApiProblem::new(
            ErrorCode::QueueFull,
            format!(
                "it has reached its limit of {limit} open tasks (--queue-max); no task of this request was accepted"
            ),
        )
        .hint("wait until some have ended, or submit to another device"),
        CommandRefusal::NotFailed { status } => ApiProblem::new(ErrorCode::NotFailed, format!("the task is {status}"))
            .hint(if status.is_terminal() {
                "to run it again, submit it again"
            } else {
                "cancel it first, or wait for its end"
            }),
        CommandRefusal::Storage => {
            ApiProblem::new(ErrorCode::Storage, "its disk is full or failing; nothing was accepted")
                .hint("free some space, or submit to another device")
        }
        CommandRefusal::MayNotSubmit => ApiProblem::new(
            ErrorCode::MayNotSubmit,
            "it may only run tasks, or does not belong to the cluster any more",
        )
        .hint("submit on another device; `rc-node doctor` on this one says more"),
        CommandRefusal::KeyConflict { earlier } => ApiProblem {
            matches: vec![earlier.to_string()],
            ..ApiProblem::new(
                ErrorCode::KeyConflict,
                format!("task {earlier} was submitted with this key and differs from the request"),
            )
            .hint("use a new key for a new task")
        },
    }
}
