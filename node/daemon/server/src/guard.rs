//! Access control for the TCP port: requires the token or a signed-in browser, and refuses requests from web pages that
//! a browser was tricked into loading. The unix socket needs none of this, because the file system restricts access to
//! it.

mod advice;
pub(super) mod templates_only;

use super::bridge::{self, TaskBridge};
use super::page::{BrowserRights, BrowserSession, WebPage};
use super::serve::FromLoopback;
use super::token::ApiToken;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use std::net::IpAddr;
use std::sync::Arc;
use templates_only::TemplateBrowser;

/// The secrets that let requests in, and what they are for.
#[derive(Clone)]
pub(super) struct AccessSecrets {
    pub(super) token: ApiToken,
    pub(super) page: Arc<WebPage>,
    pub(super) bridge: Arc<TaskBridge>,
    /// The paths of `POST` requests that only ask something.
    pub(super) questions: [&'static str; 3],
}

/// Passes the request on, or refuses it.
pub(super) async fn check(State(keys): State<AccessSecrets>, mut request: Request, next: Next) -> Response {
    if let Some(port) = keys.bridge.port()
        && is_older(request.uri().path())
        && is_near(&request)
        && !request.headers().contains_key(header::AUTHORIZATION)
        && from_here(&request).is_ok()
    {
        return bridge::forward(request, port).await.into_response();
    }
    match allow(&keys, &request) {
        Ok(session) => {
            if let Some(session) = session.filter(|session| session.rights() == BrowserRights::Templates) {
                request.extensions_mut().insert(TemplateBrowser(session));
            }
            next.run(request).await
        }
        Err(mut problem) => {
            let is_unauthorized = &*problem.code == ErrorCode::Unauthorized.word();
            let has_wrong_token = is_unauthorized && matches!(bearer_token(request.headers()), Ok(Some(_)));
            if is_unauthorized && is_near(&request) {
                problem = problem.hint(advice::with_token(&keys.token, request).await);
            }
            let mut response = problem.into_response();
            if has_wrong_token {
                let challenge = HeaderValue::from_static("Bearer realm=\"rc-node\", error=\"invalid_token\"");
                response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            }
            response
        }
    }
}

/// Whether a program on this device sent the request.
pub(super) fn is_near(request: &Request) -> bool {
    request.extensions().get::<FromLoopback>().is_some()
}

/// Whether the path is one of the older system.
fn is_older(path: &str) -> bool {
    path == "/tasks" || path.starts_with("/tasks/")
}

/// Whether the request may change something.
fn is_change(request: &Request, questions: &[&str]) -> bool {
    !matches!(*request.method(), Method::GET | Method::HEAD) && !questions.contains(&request.uri().path())
}

/// Refuses requests under a foreign name, and changes that a page of another origin asks for.
pub(super) fn from_here(request: &Request) -> Result<(), ApiProblem> {
    let headers = request.headers();
    let host = one(headers, &header::HOST)?;
    // Anyone can make a host name point at this machine, but not an address.
    if !host.is_some_and(names_this_machine) {
        return Err(ApiProblem::new(
            ErrorCode::Forbidden,
            format!("the Host header is {:?}", host.unwrap_or("nothing")),
        )
        .hint("use an address or localhost in the URL"));
    }

    let changes = !matches!(*request.method(), Method::GET | Method::HEAD);
    if changes && let Some(origin) = one(headers, &header::ORIGIN)? {
        let from = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        if from != host {
            return Err(ApiProblem::new(
                ErrorCode::Forbidden,
                format!("web pages from {origin:?} may not change anything here"),
            ));
        }
    }
    Ok(())
}

/// Whether a signed-in browser may do this. It also sends its cookie with requests that come from pages at other ports
/// of this device.
fn allow_browser(session: &BrowserSession, request: &Request, questions: &[&str]) -> Result<(), ApiProblem> {
    let site = one(request.headers(), &header::HeaderName::from_static("sec-fetch-site"))?;
    if !matches!(site, None | Some("same-origin" | "none")) {
        return Err(ApiProblem::new(ErrorCode::Forbidden, "the request comes from another web page"));
    }
    if session.rights() == BrowserRights::ReadOnly && is_change(request, questions) {
        return Err(ApiProblem::new(ErrorCode::ReadOnly, "it was signed in with --read-only")
            .hint("`rc-node open` signs in a browser that may change things"));
    }
    Ok(())
}

/// Whether the request may come in. Returns the session if a browser's cookie has let it in.
fn allow(
    AccessSecrets { token, page, questions, .. }: &AccessSecrets,
    request: &Request,
) -> Result<Option<BrowserSession>, ApiProblem> {
    from_here(request)?;
    let headers = request.headers();
    let shown = bearer_token(headers)?;
    let is_open = token.opens_tasks() && is_older(request.uri().path()) && is_near(request);
    let why = match shown {
        Some(text) if token.matches(text.trim()) => return Ok(None),
        Some(_) => "the token is wrong",
        None if is_open => return Ok(None),
        None => match page.session(headers, is_near(request)) {
            Some(session) => return allow_browser(&session, request, questions).map(|()| Some(session)),
            None => "there is no `Authorization: Bearer …` header",
        },
    };
    Err(ApiProblem::new(ErrorCode::Unauthorized, why)
        .hint(format!("the token is in the file `{}` of the node's data directory", rc_node_config::paths::TOKEN_FILE)))
}

fn bearer_token(headers: &HeaderMap) -> Result<Option<&str>, ApiProblem> {
    let credentials = one(headers, &header::AUTHORIZATION)?.and_then(|value| value.split_once(' '));
    Ok(credentials.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, token)| token))
}

fn one<'a>(headers: &'a HeaderMap, name: &header::HeaderName) -> Result<Option<&'a str>, ApiProblem> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    let text = first.map(|value| value.to_str()).transpose();
    match (text, values.next()) {
        (Ok(text), None) => Ok(text),
        _ => Err(ApiProblem::new(ErrorCode::InvalidRequest, format!("the {name} header is malformed or given twice"))),
    }
}

fn names_this_machine(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit()) => name,
        _ => host,
    };
    let bare = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(name);
    name.eq_ignore_ascii_case("localhost") || bare.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_and_localhost_name_this_machine() {
        for host in ["localhost", "localhost:8081", "127.0.0.1:80", "[::1]:80", "[::1]", "192.168.1.7"] {
            assert!(names_this_machine(host), "{host}");
        }
        for host in ["", "evil.example", "localhost.evil.example:80", "127.0.0.1.evil.example", ":80"] {
            assert!(!names_this_machine(host), "{host}");
        }
    }
}
