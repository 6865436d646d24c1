//! Sends a request, follows redirects and returns the last response. Each redirect opens a new connection and passes
//! the same checks as the first.

use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, HeaderMap, HeaderName, HeaderValue,
    LOCATION, PROXY_AUTHORIZATION, SET_COOKIE, USER_AGENT,
};
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioIo;
use rc_node_base::boxed::{self, DuplexIo};
use serde_json::{Map, Value, json};
use tokio::io::AsyncWriteExt;
use tokio::task::JoinHandle;
use url::{Position, Url};

use super::body;
use super::dial::HttpDialler;
use crate::handlers::DeviceFault;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::http::{DataUrl, HttpPayload, check_url};

const REDIRECTS_MAX: u32 = 5;
/// As many as curl follows.
const DOWNLOAD_REDIRECTS_MAX: u32 = 50;

/// Limits on the headers of a response: bytes, and number.
const HEADER_BYTES_MAX: usize = 64 * 1024;
const HEADERS_MAX: usize = 200;

/// One request of a chain of redirects.
struct RedirectHop {
    url: Url,
    /// Its path and query as they were typed, if they are to be sent in that spelling.
    typed: Option<String>,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
}

/// A response whose body is still arriving. `driver` runs the connection and is aborted with it.
pub(super) struct StreamingResponse {
    pub(super) response: Response<Incoming>,
    /// The URL that has answered a download, unless it is the requested one.
    pub(super) redirected_to: Option<Url>,
    driver: JoinHandle<()>,
}

impl Drop for StreamingResponse {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

pub(super) async fn exchange(
    ctx: &TaskContext,
    dialler: &HttpDialler,
    payload: HttpPayload,
) -> Result<Value, TaskError> {
    let HttpPayload { url, method, mut headers, body, .. } = payload;
    // Lets the server continue the trace, unless the task sets its own header.
    if let Some(Ok(trace)) = ctx.traceparent().map(HeaderValue::from_str) {
        headers.entry("traceparent").or_insert(trace);
    }
    let (url, mut answer) = follow(Some(ctx), dialler, RedirectHop { url, typed: None, method, headers, body }).await?;
    finish(ctx, &url, &mut answer).await
}

/// Returns the response after all redirects.
pub(super) async fn get(
    dialler: &HttpDialler,
    data: &DataUrl,
    headers: HeaderMap,
) -> Result<StreamingResponse, TaskError> {
    let hop = RedirectHop {
        url: data.url.clone(),
        typed: data.typed.clone(),
        method: Method::GET,
        headers,
        body: Bytes::new(),
    };
    let (url, mut answer) = follow(None, dialler, hop).await?;
    answer.redirected_to = (url != data.url).then_some(url);
    Ok(answer)
}

/// Returns the first response that is no redirect, with its URL.
async fn follow(
    ctx: Option<&TaskContext>,
    dialler: &HttpDialler,
    mut hop: RedirectHop,
) -> Result<(Url, StreamingResponse), TaskError> {
    let redirects_max = if ctx.is_some() { REDIRECTS_MAX } else { DOWNLOAD_REDIRECTS_MAX };
    for number in 0..=redirects_max {
        let connection = dialler.dial(&hop.url).await.inspect_err(|error| {
            // Owners allow different addresses. After a redirect, a server has already received the request.
            if let Some(ctx) = ctx
                && number == 0
                && matches!(error.class, ErrorClass::PermissionDenied | ErrorClass::UnsupportedOperation)
            {
                ctx.set_device_fault(Some(DeviceFault::Unable));
            }
        })?;

        let answer = hop.send_on(connection, dialler.proxy_for(&hop.url)).await?;
        match hop.redirect(&answer.response)? {
            Some(next) => hop = next,
            None => return Ok((hop.url, answer)),
        }
    }

    Err(TaskError::task(format!(
        "more than {redirects_max} redirects, the last one to {}",
        hop.url.host_str().unwrap_or_default()
    )))
}

/// Sends one request and returns the response with the first `bytes_max` bytes of its body.
pub(super) async fn ask(
    dialler: &HttpDialler,
    url: &Url,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
    bytes_max: usize,
) -> Result<Response<Bytes>, TaskError> {
    let hop = RedirectHop { url: url.clone(), typed: None, method, headers, body };
    let mut answer = hop.send(dialler).await?;
    let mut read = BytesMut::new();
    while read.len() < bytes_max
        && let Some(Ok(frame)) = answer.response.body_mut().frame().await
    {
        if let Ok(part) = frame.into_data() {
            read.extend_from_slice(&part);
        }
    }

    let mut response = Response::new(read.freeze());
    *response.status_mut() = answer.response.status();
    *response.headers_mut() = std::mem::take(answer.response.headers_mut());
    Ok(response)
}

async fn finish(ctx: &TaskContext, url: &Url, answer: &mut StreamingResponse) -> Result<Value, TaskError> {
    let status = answer.response.status();
    let headers = headers_to_json(answer.response.headers());
    let content = body::read(ctx, answer.response.body_mut()).await?;
    let mut result = json!({"status_code": status.as_u16(), "headers": headers, "content": null, "url": url.as_str()});
    match content {
        body::ResponseContent::Text(text) => result["content"] = text.into(),
        body::ResponseContent::Blob(blob) => {
            result["blob"] = blob.hash.to_string().into();
            result["bytes"] = blob.bytes.into();
        }
    }
    Ok(result)
}

/// Headers by name. Values of repeated headers are joined with commas, and invalid UTF-8 becomes U+FFFD. Several
/// cookies are a list, because a cookie may contain commas itself (RFC 9110, section 5.3).
fn headers_to_json(headers: &HeaderMap) -> Map<String, Value> {
    let value = |name: &HeaderName| {
        let values: Vec<_> = headers.get_all(name).iter().map(|v| String::from_utf8_lossy(v.as_bytes())).collect();
        if *name == SET_COOKIE && values.len() > 1 { json!(values) } else { Value::String(values.join(", ")) }
    };
    headers.keys().map(|name| (name.as_str().to_owned(), value(name))).collect()
}

fn network(error: impl std::fmt::Display) -> TaskError {
    TaskError::new(ErrorClass::NetworkError, error.to_string())
}

impl RedirectHop {
    async fn send(&self, dialler: &HttpDialler) -> Result<StreamingResponse, TaskError> {
        self.send_on(dialler.dial(&self.url).await?, dialler.proxy_for(&self.url)).await
    }

    async fn send_on(
        &self,
        connection: Box<dyn DuplexIo>,
        proxy: Option<Intercept>,
    ) -> Result<StreamingResponse, TaskError> {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(HEADER_BYTES_MAX).max_headers(HEADERS_MAX);
        let (mut sender, driver) = builder.handshake(TokioIo::new(connection)).await.map_err(network)?;
        // Connection errors also reach the request that is waiting.
        let driver = boxed::spawn(async move { drop(driver.await) });
        let request = self.request(proxy.filter(|_| self.url.scheme() == "http"));
        let sent = match request {
            Ok(request) => sender.send_request(request).await.map_err(|e| self.send_error(&e)),
            Err(error) => Err(error),
        };

        match sent {
            Ok(response) => Ok(StreamingResponse { response, redirected_to: None, driver }),
            Err(error) => {
                driver.abort();
                Err(error)
            }
        }
    }

    fn send_error(&self, error: &hyper::Error) -> TaskError {
        if error.is_parse_too_large() {
            return TaskError::task(format!(
                "the response has more than {HEADER_BYTES_MAX} bytes of headers, or more than {HEADERS_MAX} headers"
            ));
        }
        if error.is_parse() {
            return TaskError::task(format!("the response is not valid HTTP: {error}"));
        }
        network(format!("{} did not answer: {error}", self.url.host_str().unwrap_or_default()))
    }

    /// A `proxy` gets the whole URL.
    fn request(&self, proxy: Option<Intercept>) -> Result<Request<Full<Bytes>>, TaskError> {
        let invalid = |e: &dyn std::fmt::Display| TaskError::invalid(format!("`url` is not valid: {e}"));
        let origin = if proxy.is_some() { &self.url[..Position::BeforePath] } else { "" };
        let path = self.typed.as_deref().unwrap_or(&self.url[Position::BeforePath..Position::AfterQuery]);
        let path: Uri = format!("{origin}{path}").parse().map_err(|e| invalid(&e))?;
        let host =
            HeaderValue::from_str(&self.url[Position::BeforeHost..Position::AfterPort]).map_err(|e| invalid(&e))?;
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = path;

        let headers = request.headers_mut();
        headers.extend(self.headers.clone());
        headers.extend(proxy.and_then(|proxy| Some((PROXY_AUTHORIZATION, proxy.basic_auth()?.clone()))));
        headers.insert(HOST, host);
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        headers.entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));

        let own = HeaderValue::from_static(concat!("rc-node/", env!("CARGO_PKG_VERSION")));
        headers.entry(USER_AGENT).or_insert(own);
        Ok(request)
    }

    /// The next request if the response is a redirect.
    fn redirect(&self, answer: &Response<Incoming>) -> Result<Option<Self>, TaskError> {
        let status = answer.status();
        let to_get = match status {
            StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => self.method == Method::POST,
            StatusCode::SEE_OTHER => self.method != Method::HEAD,
            StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => false,
            _ => return Ok(None),
        };

        let Some(location) = answer.headers().get(LOCATION) else { return Ok(None) };
        let bad = |why: String| TaskError::task(format!("cannot follow the redirect: {why}"));
        let location = str::from_utf8(location.as_bytes()).map_err(|e| bad(e.to_string()))?;
        let url = self.url.join(location).map_err(|e| bad(e.to_string()))?;
        check_url(&url).map_err(bad)?;
        if self.url.scheme() == "https" && url.scheme() == "http" {
            return Err(bad("it leads from https to http".to_owned()));
        }

        let mut next = Self {
            url,
            typed: None,
            method: self.method.clone(),
            headers: self.headers.clone(),
            body: self.body.clone(),
        };

        if to_get {
            next.method = Method::GET;
            next.body = Bytes::new();
            next.headers.remove(CONTENT_TYPE);
            next.headers.remove(CONTENT_LENGTH);
        }

        if next.url.origin() != self.url.origin() {
            // Credentials for one server must not be sent to another.
            next.headers.remove(AUTHORIZATION);
            next.headers.remove(COOKIE);
        }
        Ok(Some(next))
    }
}

/// Fuzz target: reads bytes as the response to a request.
pub fn fuzz_response(bytes: &[u8]) {
    thread_local!(static RUNTIME: Option<tokio::runtime::Runtime> =
        tokio::runtime::Builder::new_current_thread().enable_time().build().ok());
    let Ok(url) = Url::parse("http://example.org/") else { return };
    let hop = RedirectHop { url, typed: None, method: Method::GET, headers: HeaderMap::new(), body: Bytes::new() };
    RUNTIME.with(|runtime| {
        runtime.as_ref().map(|runtime| {
            runtime.block_on(async {
                let (ours, mut theirs) = tokio::io::duplex(1 << 20);
                // Writes as much as fits; the reader may hang up early.
                let _ = theirs.write_all(&bytes[..bytes.len().min(1 << 20)]).await;
                let _ = theirs.shutdown().await;
                let (_, rest) = tokio::io::split(theirs);
                let Ok(mut answer) = hop.send_on(Box::new(ours), None).await else { return };
                drop(hop.redirect(&answer.response));
                drop(finish(&TaskContext::detached("t"), &hop.url, &mut answer).await);
                drop(rest);
            });
        })
    });
}
