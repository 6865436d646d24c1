//! Adds hints to 404 answers: whether the id belongs to something of another kind, and the names of devices that did
//! not answer.

use crate::state::AppState;
use axum::response::{IntoResponse, Response};
use rc_node_engine::handle::NodeApi;
use rc_node_model::problem::{ApiProblem, ErrorCode};

/// An improved answer for a `problem` with this path, if there is one.
pub(crate) async fn explain<N: NodeApi>(app: &AppState<N>, path: &str, problem: ApiProblem) -> Option<Response> {
    let code = ErrorCode::from_word(&problem.code)?;
    let is_lost = matches!(code, ErrorCode::NotFound | ErrorCode::NoBatch | ErrorCode::Unknown);
    if is_lost { Some(described(app, code, path, problem).await.into_response()) } else { None }
}

async fn described<N: NodeApi>(app: &AppState<N>, code: ErrorCode, path: &str, mut problem: ApiProblem) -> ApiProblem {
    let mut parts = path.strip_prefix("/v1/").unwrap_or_default().split('/');
    let kind = parts.next().unwrap_or_default();
    let id = parts.next().unwrap_or_default().to_ascii_lowercase();
    match code {
        ErrorCode::NotFound => {
            if let Ok(batch) = id.parse()
                && let Ok((found, _)) = app.node().batch(batch, Vec::new()).await
                && !found.statuses.is_empty()
            {
                return problem.hint(format!("{id} is a batch or a flow: rc-node show {id}"));
            }
        }
        ErrorCode::NoBatch => {
            if kind == "flows" {
                problem.title = "there is no such flow".into();
                problem = problem.hint("`rc-node jobs --all` lists the cluster's flows");
            }
            if let Ok(task) = id.parse()
                && app.node().task(task).await.is_ok()
            {
                return problem.hint(format!("{id} is a task: rc-node show {id}"));
            }
        }
        _ => {
            if kind != "tasks" {
                problem.title = "no device that answered knows it".into();
            }
            problem.detail = app.names().await.in_text(&problem.detail).into();
        }
    }
    problem
}
