//! `/openapi.json` describes the API, and `/v1/manual` has the manual. `/docs` shows both in a browser.

use crate::route_table::RouteTable;
use axum::Json;
use axum::extract::{Path, Query, rejection::QueryRejection};
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use rc_node_base::suggest::suggestion;
use rc_node_engine::handle::NodeApi;
use rc_node_manual::{ManualHit, ManualPage, ManualText, PAGES, search};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, ManualQuery, TopicView};

/// The description of the API. A test in the model writes it.
const DOCUMENT: &str = include_str!("../openapi.json");

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>, manual: &'static dyn ManualText) {
    table.add(routes::OPENAPI, openapi);
    table.add(routes::MANUAL, move |query| topics(manual, query));
    table.add(routes::MANUAL_PAGE, move |topic, headers| page(manual, topic, headers));
}

async fn openapi() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT)
}

async fn topics(
    manual: &'static dyn ManualText,
    query: Result<Query<ManualQuery>, QueryRejection>,
) -> Result<Json<Vec<TopicView>>, ApiProblem> {
    let of_page = |page: &ManualPage| TopicView {
        topic: page.topic.into(),
        title: manual.title(page).into(),
        anchor: None,
        excerpt: None,
    };

    let of_hit = |hit: ManualHit| TopicView {
        topic: hit.page.topic.into(),
        title: hit.title,
        anchor: Some(hit.anchor),
        excerpt: Some(hit.excerpt),
    };

    Ok(Json(match query?.0.search {
        Some(words) => search(manual, &words).into_iter().map(of_hit).collect(),
        None => PAGES.iter().map(of_page).collect(),
    }))
}

async fn page(
    manual: &'static dyn ManualText,
    Path(topic): Path<String>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, ApiProblem> {
    let page = ManualPage::find(&topic).ok_or_else(|| {
        let like = suggestion(&topic, PAGES.iter().map(|page| page.topic));
        ApiProblem::new(ErrorCode::NoRoute, format!("the manual has no page {topic:?}{like}"))
    })?;
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    // The HTML is only a fragment, so a browser that opens the address and accepts anything gets Markdown.
    let (kind, text) = match accepted {
        "text/html" => ("text/html; charset=utf-8", manual.html(page)),
        _ => ("text/markdown; charset=utf-8", manual.markdown(page).to_owned()),
    };
    Ok(([(header::CONTENT_TYPE, kind), (header::VARY, "accept")], text))
}
