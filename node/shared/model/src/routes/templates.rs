//! The routes that run a template or a shell line with uploaded files.

use super::tasks::SubmitQuery;
use crate::api::{BatchAccepted, FileJobAccepted, TemplateView};
#[cfg(test)]
use crate::api::{FileJobRequest, TemplateRunRequest};
use crate::endpoint::routes;

routes! {
    /// The stored templates, with their variables.
    TEMPLATES: Quick = GET "/v1/templates" () -> Vec<TemplateView>;
    /// Submits a stored template with values and uploaded files.
    RUN_TEMPLATE: Bulk = POST "/v1/templates/{name}/run" (SubmitQuery; TemplateRunRequest) -> BatchAccepted;
    /// Submits a shell line with uploaded files; a line with `{}` runs for each file.
    RUN_FILE_JOB: Bulk = POST "/v1/file-jobs" (; FileJobRequest) -> FileJobAccepted;
}
