//! Defines tasks: specification, retry policy, and the words for status and errors.

mod after;
mod data;
mod needs;
mod rerun;
mod retry;
mod spec;
mod status;
mod traits;

pub use after::{AFTER_MAX, DEPENDENCY_FACTS_MAX, DependencyGroup, USES_MAX, dependency_groups};
pub(crate) use data::TaskData;
pub use data::{BlobSizes, DataReader, JobPlace, LARGE_DATA_BYTES};
pub use needs::{ReadNeeds, TaskNeeds};
pub use rerun::{RerunCause, RerunRefusal, RunSandboxes, may_rerun};
pub use retry::{Backoff, CRASH_LIMIT_MAX, RetryPolicy};
pub(crate) use spec::type_computes;
pub use spec::{BATCH_TASKS_MAX, BatchPlace, PAYLOAD_BYTES_MAX, Priority, Role, SPEC_BYTES_MAX, SpecError, TaskSpec};
pub(crate) use status::words;
pub use status::{ErrorClass, Reason, Status};
pub use traits::{OutsideGrant, TaskTraits};
