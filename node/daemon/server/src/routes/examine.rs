//! `/v1/tasks/{id}/workdir` and `/v1/tasks/{id}/terminal`: passes on streams of the device that runs or ran a command.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, TryStreamExt};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{WorkDirView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, TerminalQuery, WorkDirQuery};
use rc_node_workdirs::{WorkDirContent, WorkDirPart};
use std::io;
use tokio_util::io::{ReaderStream, StreamReader};

/// The buffer of a terminal in each direction, in bytes.
const BUFFER_BYTES: usize = 8 * 1024;
const REQUEST_BYTES_MAX: u64 = 2 << 20;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::WORK_DIR, list::<N>);
    table.add(routes::WORK_DIR_FILE, file::<N>);
    table.add(routes::WORK_DIR_ARCHIVE, archive::<N>);
    table.add(routes::TERMINAL, terminal::<N>);
    table.add(routes::SHELL_PROGRAMS, shell_programs::<N>);
    table.add(routes::MISSING_PROGRAMS, missing_programs::<N>);
    table.add(routes::SURVEY_PROGRAMS, survey_programs::<N>);
}

async fn shell_programs<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<bool>, ApiProblem> {
    Ok(Json(
        app.examine().set_shell_programs(parse_json(&crate::body::read(&headers, body, REQUEST_BYTES_MAX).await?)?)?,
    ))
}

async fn missing_programs<N: NodeApi>(
    app: State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Vec<String>>, ApiProblem> {
    Ok(Json(survey_programs(app, headers, body).await?.0.missing))
}

async fn survey_programs<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<routes::ProgramFindings>, ApiProblem> {
    Ok(Json(
        app.examine()
            .survey_programs(parse_json(&crate::body::read(&headers, body, REQUEST_BYTES_MAX).await?)?)
            .await?,
    ))
}

async fn list<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<WorkDirQuery>, QueryRejection>,
) -> Result<Json<WorkDirView>, ApiProblem> {
    let Query(query) = query?;
    let part = WorkDirPart::List(query.limit.map_or(u64::MAX, u64::from));
    Ok(Json(app.examine().work_dir(&id, query, part).await?.0))
}

async fn file<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<WorkDirQuery>, QueryRejection>,
) -> Result<Response, ApiProblem> {
    Ok(download("application/octet-stream", app.examine().work_dir(&id, query?.0, WorkDirPart::File).await?.1))
}

async fn archive<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<WorkDirQuery>, QueryRejection>,
) -> Result<Response, ApiProblem> {
    Ok(download("application/x-tar", app.examine().work_dir(&id, query?.0, WorkDirPart::Archive).await?.1))
}

/// If the content breaks off, so does the connection. A browser must not run what a task has written.
fn download(kind: &'static str, content: WorkDirContent) -> Response {
    let chunks = stream::try_unfold(content, |mut content| async move {
        io::Result::Ok(content.next().await?.map(|bytes| (bytes, content)))
    });
    ([(header::CONTENT_TYPE, kind), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")], Body::from_stream(chunks))
        .into_response()
}

async fn terminal<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    query: Result<Query<TerminalQuery>, QueryRejection>,
    body: Body,
) -> Result<Response, ApiProblem> {
    let mut body = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
    let (mut keys, input) = tokio::io::duplex(BUFFER_BYTES);
    rc_node_base::boxed::spawn(async move {
        drop(tokio::io::copy(&mut body, &mut keys).await);
        drop(keys);
        // A client whose write fails loses the output that it has not read yet, so read until it closes.
        drop(tokio::io::copy(&mut body, &mut tokio::io::sink()).await);
    });

    let (output, answer) = tokio::io::duplex(BUFFER_BYTES);
    app.examine().relay_terminal(&id, query?.0.key, Box::new(tokio::io::join(input, output))).await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], Body::from_stream(ReaderStream::new(answer)))
        .into_response())
}
