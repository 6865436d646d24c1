//! `/v1/invitations`: three words that let other devices join the cluster.

use crate::body::read_or_default;
use crate::guard;
use crate::page::{INVITE_KEY, WebPage};
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router, routing};
use qrcode::{Color, EcLevel, QrCode};
use rc_node_engine::handle::NodeApi;
use rc_node_model::member_role::MembershipRole;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, InvitationReport, InviteRequest};
use std::fmt::Write;
use std::sync::Arc;

const SVG: &str = "image/svg+xml";

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OPEN_INVITATION, invite::<N>);
    table.add(routes::INVITATION, show::<N>);
    table.add(routes::END_INVITATION, end::<N>);
}

pub(super) async fn invite<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<InvitationReport>, ApiProblem> {
    Ok(Json(app.membership().open_invitation(read_or_default(from).await?)?))
}

/// The open invitation, or `null`.
pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<Json<Option<InvitationReport>>, ApiProblem> {
    Ok(Json(app.membership().invitations()?.current()))
}

pub(super) async fn end<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<Json<Option<InvitationReport>>, ApiProblem> {
    Ok(Json(app.membership().invitations()?.end()))
}

/// The routes for "Add a device" on the web page. A browser chooses neither role, number nor time.
pub(super) fn for_browsers<N: NodeApi>(app: &AppState<N>) -> Router<AppState<N>> {
    let invite = |State(app): State<AppState<N>>| async move {
        app.membership().open_invitation(InviteRequest::default()).map(Json)
    };
    let end = |State(app): State<AppState<N>>| async move { app.membership().invitations().map(|all| drop(all.end())) };
    let methods = routing::get(show_to_browser::<N>).post(invite).delete(end);
    let only_owner = middleware::from_fn_with_state(Arc::clone(app.page()), only_owners_browser);
    Router::new().route(routes::INVITATION.path(), methods).route_layer(only_owner)
}

async fn only_owners_browser(State(page): State<Arc<WebPage>>, request: Request, next: Next) -> Response {
    let is_near = guard::is_near(&request);
    let Some(session) = page.session(request.headers(), is_near) else {
        // The token opens no invitations.
        return super::no_route(request).await.into_response();
    };
    let key = request.headers().get(INVITE_KEY).and_then(|key| key.to_str().ok());
    let is_private = page.reached(is_near).is_ok_and(|open| open.is_private(is_near));
    if !is_private || !key.is_some_and(|key| session.has_invite_key(key)) {
        let problem = ApiProblem::new(ErrorCode::Forbidden, "this browser may not add devices");
        return problem.hint("run `rc-node invite`, or `rc-node open` on the device itself").into_response();
    }
    let mut response = next.run(request).await;
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// The open invitation or, for a browser that accepts only SVG, the QR code of its ticket. An invitation for a full
/// member stays with whoever typed the recovery phrase.
async fn show_to_browser<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
) -> Result<Response, ApiProblem> {
    let role = |open: &InvitationReport| open.role.as_deref().and_then(MembershipRole::from_word);
    let open = app.membership().invitations()?.current().filter(|open| role(open) != Some(MembershipRole::Member));
    if headers.get(header::ACCEPT).is_none_or(|kind| kind != SVG) {
        return Ok(Json(open).into_response());
    }
    let picture = open.and_then(|open| qr_picture(&open.ticket));
    let picture = picture.ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "no invitation is open"))?;
    Ok(([(header::CONTENT_TYPE, SVG)], picture).into_response())
}

/// The same code as `rc-node invite` prints, with the margin of four modules that scanners expect.
fn qr_picture(ticket: &str) -> Option<String> {
    let code = QrCode::with_error_correction_level(ticket.to_ascii_uppercase(), EcLevel::L).ok()?;
    let width = code.width();
    let mut path = String::new();
    for (at, _) in code.into_colors().into_iter().enumerate().filter(|(_, colour)| *colour == Color::Dark) {
        write!(path, "M{} {}h1v1h-1z", at % width + 4, at / width + 4).ok()?;
    }
    let size = width + 8;
    Some(format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {size} {size}' shape-rendering='crispEdges'>\
         <rect width='{size}' height='{size}' fill='#fff'/><path d='{path}'/></svg>"
    ))
}
