//! The page's files, signing in, and the list of signed-in browsers.

use crate::guard;
use crate::guard::templates_only::TemplateBrowser;
use crate::page::{BrowserRights, BrowserSession, CODE_TTL, INVITE_KEY, NewSession, SESSION_TTL, answer};
use crate::route_table::RouteTable;
use crate::serve::FromLoopback;
use crate::state::AppState;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{InvalidRequest, parse_json};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, CodeRequest, SessionView, SignInLink, SignInRequest};

/// Longest request to sign in, in bytes.
const BODY_BYTES_MAX: usize = 1_024;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OPEN_PAGE, codes::<N>);
    table.add(routes::SESSIONS, list::<N>);
    table.add(routes::END_SESSION, end::<N>);
    table.add(routes::PAGE, index::<N>);
    table.add(routes::DOCS_PAGE, docs::<N>);
    table.add(routes::PAGE_FILE, file::<N>);
    table.add(routes::SIGN_IN, sign_in::<N>);
}

pub(super) async fn index<N: NodeApi>(state: State<AppState<N>>, request: Request) -> Result<Response, ApiProblem> {
    file(state, Path("index.html".to_owned()), request).await
}

pub(super) async fn docs<N: NodeApi>(state: State<AppState<N>>, request: Request) -> Result<Response, ApiProblem> {
    file(state, Path("docs.html".to_owned()), request).await
}

pub(super) async fn file<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    request: Request,
) -> Result<Response, ApiProblem> {
    app.page().reached(guard::is_near(&request))?;
    answer(&name, request.headers())
        .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, format!("the page has no file {name:?}")))
}

/// `POST /v1/page/codes`, for the owner: an address with a code that signs one browser in.
pub(super) async fn codes<N: NodeApi>(
    State(app): State<AppState<N>>,
    body: String,
) -> Result<Json<SignInLink>, ApiProblem> {
    let wanted: CodeRequest = if body.trim().is_empty() { CodeRequest::default() } else { read(&body)? };
    let open = app.page().reached(true)?;
    let host = if wanted.phone { open.in_network(&app.node().status().await?.listening)? } else { open.on_device() };
    let rights = match (wanted.read_only, wanted.templates_only) {
        (true, true) => return Err(InvalidRequest::new("templates_only", "cannot be combined with `read_only`").into()),
        (true, false) => BrowserRights::ReadOnly,
        (false, true) => BrowserRights::Templates,
        (false, false) => BrowserRights::Full,
    };

    let code = open.sessions().code(rights);
    let code = code.map_err(|error| ApiProblem::new(ErrorCode::Busy, format!("cannot get random numbers: {error}")))?;
    let scheme = if open.is_encrypted { "https" } else { "http" };
    // After `#`, the code appears in no log, and in no request before the page sends it.
    let url = format!("{scheme}://{host}/#{code}");
    Ok(Json(SignInLink { url, expires_seconds: CODE_TTL.as_secs(), read_only: wanted.read_only }))
}

/// `POST /v1/session`: signs a browser in with a code.
pub(super) async fn sign_in<N: NodeApi>(
    State(app): State<AppState<N>>,
    request: Request,
) -> Result<Response, ApiProblem> {
    guard::from_here(&request)?;
    let open = app.page().reached(guard::is_near(&request))?;
    let is_encrypted = request.headers().get(header::ORIGIN).is_some_and(|from| from.as_bytes().starts_with(b"https:"));
    let browser = browser(request.headers());
    let is_private = open.is_private(guard::is_near(&request));
    let body = axum::body::to_bytes(request.into_body(), BODY_BYTES_MAX).await;
    let body =
        body.map_err(|_| ApiProblem::new(ErrorCode::TooLarge, format!("a code has less than {BODY_BYTES_MAX} bytes")))?;
    let shown: SignInRequest = read(&String::from_utf8_lossy(&body))?;
    let signed_in = open.sessions().sign_in(&shown.code, &browser, is_private).ok_or_else(|| {
        ApiProblem::new(ErrorCode::Unauthorized, "the code is wrong, was used before, or is too old")
            .hint("`rc-node open` makes a new one")
    })?;
    let NewSession { session, cookie: secret, invite_key } =
        signed_in.map_err(|error| ApiProblem::new(ErrorCode::Storage, error.to_string()))?;

    let cookie = format!(
        "{}={secret}; Path=/; HttpOnly; SameSite=Strict; Max-Age={}{}",
        open.cookie(),
        SESSION_TTL.as_secs(),
        if is_encrypted { "; Secure" } else { "" },
    );

    let mut response = Json(session_view(&session, Some(&session))).into_response();
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        response.headers_mut().insert(header::SET_COOKIE, cookie);
    }

    if let Some(key) = invite_key.and_then(|key| HeaderValue::from_str(&key).ok()) {
        response.headers_mut().insert(INVITE_KEY, key);
    }
    Ok(response)
}

/// `GET /v1/sessions`.
pub(super) async fn list<N: NodeApi>(
    State(app): State<AppState<N>>,
    near: Option<Extension<FromLoopback>>,
    browser: Option<Extension<TemplateBrowser>>,
    headers: HeaderMap,
) -> Result<Json<Vec<SessionView>>, ApiProblem> {
    if let Some(Extension(TemplateBrowser(own))) = browser {
        return Ok(Json(vec![session_view(&own, Some(&own))]));
    }

    let own = app.page().session(&headers, near.is_some());
    // The guard has let the request in; over the unix socket, it comes from this device.
    let all = app.page().reached(true)?.sessions().all();
    Ok(Json(all.iter().map(|session| session_view(session, own.as_ref())).collect()))
}

/// `DELETE /v1/sessions/{id}`: signs a browser out, or `all`.
pub(super) async fn end<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<Vec<SessionView>>, ApiProblem> {
    let open = app.page().reached(true)?;
    let ended = open.sessions().end(&id).map_err(|error| ApiProblem::new(ErrorCode::Storage, error.to_string()))?;
    if ended == 0 && id != "all" {
        return Err(InvalidRequest::new("id", format!("no signed-in browser has the id {id:?}")).into());
    }
    Ok(Json(open.sessions().all().iter().map(|session| session_view(session, None)).collect()))
}

fn session_view(session: &BrowserSession, own: Option<&BrowserSession>) -> SessionView {
    SessionView {
        id: session.id.clone(),
        browser: session.browser.clone(),
        read_only: session.rights() == BrowserRights::ReadOnly,
        templates_only: session.rights() == BrowserRights::Templates,
        signed_in_at: rfc3339(session.since_ms),
        this: own.is_some_and(|own| own.id == session.id),
    }
}

fn read<T: serde::de::DeserializeOwned>(body: &str) -> Result<T, ApiProblem> {
    Ok(parse_json(body.as_bytes())?)
}

/// Browser and system in words, from what the browser says of itself.
fn browser(headers: &HeaderMap) -> String {
    let says = headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let first =
        |known: &[(&str, &'static str)]| known.iter().find(|(mark, _)| says.contains(mark)).map(|(_, name)| *name);
    // Each of them also names those that stand after it.
    let program = first(&[
        ("Edg", "Edge"),
        ("OPR/", "Opera"),
        ("Firefox/", "Firefox"),
        ("FxiOS/", "Firefox"),
        ("Chrom", "Chrome"),
        ("CriOS/", "Chrome"),
        ("Safari/", "Safari"),
    ]);

    let system = first(&[
        ("Android", "Android"),
        ("iPhone", "iPhone"),
        ("iPad", "iPad"),
        ("Mac OS X", "macOS"),
        ("Windows", "Windows"),
        ("Linux", "Linux"),
    ]);

    match (program, system) {
        (Some(program), Some(system)) => format!("{program}, {system}"),
        (Some(one), None) | (None, Some(one)) => one.to_owned(),
        (None, None) => "unknown browser".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browsers_are_named_as_their_users_call_them() {
        for (says, name) in [
            ("Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0", "Firefox, Linux"),
            ("Mozilla/5.0 (Linux; Android 14) AppleWebKit/537.36 Chrome/150.0 Mobile Safari/537.36", "Chrome, Android"),
            ("Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X) Version/18.0 Safari/604.1", "Safari, iPhone"),
            ("curl/8.1", "unknown browser"),
        ] {
            let headers = [(header::USER_AGENT, HeaderValue::from_static(says))].into_iter().collect();
            assert_eq!(browser(&headers), name);
        }
    }
}
