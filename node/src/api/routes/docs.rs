//! `/openapi.json` describes the API, and `/v1/manual` has the manual. `/docs` shows both in a browser.

use crate::api::openapi::DOCUMENT;
use crate::api::problem::{Code, Problem};
use crate::api::state::App;
use crate::base::manual::{PAGES, title};
use crate::base::near::suggestion;
use crate::node::api::NodeApi;
use axum::Json;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::IntoResponse;
use serde::{Deserialize, Serialize};

/// A page of the manual.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TopicView {
    topic: String,
    title: String,
}

pub(super) async fn openapi<N: NodeApi>(_: State<App<N>>) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT)
}

pub(super) async fn topics<N: NodeApi>(_: State<App<N>>) -> Json<Vec<TopicView>> {
    let view = |(topic, text): &(&str, &str)| TopicView { topic: (*topic).into(), title: title(text).into() };
    Json(PAGES.iter().map(view).collect())
}

pub(super) async fn page<N: NodeApi>(
    _: State<App<N>>,
    Path(topic): Path<String>,
) -> Result<impl IntoResponse, Problem> {
    let page = PAGES.iter().find(|(name, _)| *name == topic).ok_or_else(|| {
        let like = suggestion(&topic, PAGES.iter().map(|(name, _)| *name));
        Problem::new(Code::NoRoute, format!("the manual has no page {topic:?}{like}"))
    })?;
    Ok(([(header::CONTENT_TYPE, "text/markdown; charset=utf-8")], page.1))
}
