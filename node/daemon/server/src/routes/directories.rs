//! `/v1/directories`: stores the directory in a tar archive.

use super::blobs;
use crate::body::{discard, ends_early};
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Query, State, rejection::QueryRejection};
use axum::http::StatusCode;
use futures_util::stream::TryStreamExt;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::InvalidRequest;
use rc_node_model::command::payload::CommandFile;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, DirectoryQuery};
use rc_node_tree::{TreeError, TreeFailure, store_tar};
use std::io;
use tokio_util::io::StreamReader;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::PUT_DIRECTORY, put::<N>);
}

async fn put<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<DirectoryQuery>, QueryRejection>,
    body: Body,
) -> Result<(StatusCode, Json<CommandFile>), ApiProblem> {
    let blobs = blobs::of(&app)?;
    let path = query?.0.path.unwrap_or_else(|| ".".to_owned());
    let mut rest = body.into_data_stream();
    let mut broken = None;
    let source = (&mut rest).inspect_err(|error| broken = Some(ends_early(error)));
    let stored = store_tar(blobs, StreamReader::new(source.map_err(io::Error::other)), &blobs.spool_dir()).await;

    // An archive has padding after its end.
    discard(&mut rest).await;
    let stored = stored.map_err(|failure| {
        broken.unwrap_or_else(|| match failure {
            TreeFailure::Blobs(error) => error.into(),
            TreeFailure::Tree(TreeError::Limit(why)) => InvalidRequest::too_large("body", why).into(),
            TreeFailure::Tree(error) => InvalidRequest::new("body", error.to_string()).into(),
        })
    })?;

    let blob = stored.root.hash.to_string();
    let bytes = Some(stored.bytes);
    Ok((StatusCode::CREATED, Json(CommandFile { blob, bytes, directory: Some(true), executable: None, path })))
}
