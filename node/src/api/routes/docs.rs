//! `/openapi.json` describes the API, and `/v1/manual` has the manual. `/docs` shows both in a browser.

use crate::api::problem::{Code, Problem};
use crate::api::route_table::RouteTable;
use crate::api::state::App;
use crate::base::manual::{PAGES, title};
use crate::base::near::suggestion;
use crate::model::openapi::DOCUMENT;
use crate::model::routes::{self, TopicView};
use crate::node::api::NodeApi;
use axum::Json;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::IntoResponse;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OPENAPI, openapi::<N>);
    table.add(routes::MANUAL, topics::<N>);
    table.add(routes::MANUAL_PAGE, page::<N>);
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
