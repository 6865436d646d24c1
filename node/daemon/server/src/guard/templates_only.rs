//! The part of the API for a browser that may only run templates. All routes that are not listed here are refused.
//!
//! Such a browser sees only the jobs that it has started. It reads a blob by its hash, which it can learn only from the
//! results of these jobs, or by having the content.

use crate::page::BrowserSession;
use crate::state::AppState;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use rc_node_engine::handle::NodeApi;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;
use rc_scheduler::{BlobHash, TaskId};

/// Marks a request from a browser that may only run templates.
#[derive(Clone)]
pub(crate) struct TemplateBrowser(pub(crate) BrowserSession);

/// Refuses the requests that a [`TemplateBrowser`] may not send.
pub(crate) async fn limit<N: NodeApi>(
    State(app): State<AppState<N>>,
    request: Request,
    next: Next,
) -> Result<Response, ApiProblem> {
    let Some(TemplateBrowser(session)) = request.extensions().get().cloned() else {
        return Ok(next.run(request).await);
    };

    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    macro_rules! any_of {
        ($($route:ident),+) => { $((*routes::$route.method() == method && fits(&path, routes::$route.path())))||+ };
    }

    // As in `/v1/batches/ID`.
    let id = path.split('/').nth(3).unwrap_or_default();
    let is_allowed = if any_of!(BATCH, FLOW, CANCEL_BATCH, RETRY_BATCH) {
        session.has_started(id)
    } else if any_of!(RESULT) {
        job_of(&app, id).await.is_some_and(|job| session.has_started(&job))
    } else if any_of!(GET_BLOB) {
        // Other routes have a word in the place of the hash.
        id.parse::<BlobHash>().is_ok()
    } else {
        // The handlers of the last two leave out the jobs and sessions of others.
        any_of!(TEMPLATES, RUN_TEMPLATE, PUT_BLOB, BATCHES, SESSIONS)
    };

    if is_allowed { Ok(next.run(request).await) } else { Err(ApiProblem::templates_only()) }
}

/// Whether a path fits that of a route, in which a part such as `{id}` stands for any text.
fn fits(path: &str, route: &str) -> bool {
    path.split('/').count() == route.split('/').count()
        && path.split('/').zip(route.split('/')).all(|(part, wanted)| part == wanted || wanted.starts_with('{'))
}

/// The id of the job that the task with this whole id belongs to.
async fn job_of<N: NodeApi>(app: &AppState<N>, task: &str) -> Option<String> {
    // A name could mean another task by the time the handler looks it up.
    task.parse::<TaskId>().ok()?;
    app.jobs().resolve_target(task).await.ok()?.part_of
}
