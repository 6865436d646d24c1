//! `/v1/templates` and `/v1/file-jobs`: runs a stored template or a shell line with uploaded files.

use super::batches::{AcceptedReply, accepted_reply};
use super::submit;
use crate::body;
use crate::guard::templates_only::TemplateBrowser;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use rc_node_engine::handle::NodeApi;
use rc_node_engine::submit::SubmitOptions;
use rc_node_model::api::{FileJobAccepted, TemplateView, parse_json};
use rc_node_model::flow::plan::GivenValues;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, SubmitQuery};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::TEMPLATES, list::<N>);
    table.add(routes::RUN_TEMPLATE, run::<N>);
    table.add(routes::RUN_FILE_JOB, run_file_job::<N>);
}

async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<TemplateView>>, ApiProblem> {
    Ok(Json(app.jobs().list_templates().await?))
}

async fn run<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    query: Result<Query<SubmitQuery>, QueryRejection>,
    browser: Option<Extension<TemplateBrowser>>,
    headers: HeaderMap,
    body: Body,
) -> Result<AcceptedReply, ApiProblem> {
    let options = submit::options(&headers, query?.0.of_many()?)?;
    let _submission = app.delay_restart();
    let request = parse_json(&body::read_many(&headers, body, app.payload_bytes_max()).await?)?;
    let Some(Extension(TemplateBrowser(session))) = browser else {
        return Ok(accepted_reply(app.jobs().run_template(&name, request, GivenValues::Words, &options).await?));
    };

    // With a key or an id of its choice, the browser could claim the job of somebody else.
    let accepted = app.jobs().run_template(&name, request, GivenValues::Text, &SubmitOptions::default()).await?;
    let noted = app.page().reached(true)?.sessions().note_job(&session.id, accepted.batch_id.clone());
    noted.map_err(|error| ApiProblem::new(ErrorCode::Storage, error.to_string()))?;
    Ok(accepted_reply(accepted))
}

async fn run_file_job<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<FileJobAccepted>), ApiProblem> {
    let options = submit::options(&headers, None)?;
    let _submission = app.delay_restart();
    let request = parse_json(&body::read_many(&headers, body, app.payload_bytes_max()).await?)?;
    Ok((StatusCode::ACCEPTED, Json(app.jobs().run_file_job(request, &options).await?)))
}
