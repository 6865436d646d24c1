//! Reads and checks the payload of `http_request`.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;
use url::Url;

use crate::json::payload_fields::{PayloadCheck, PayloadFields, missing};
use crate::task::error::TaskError;

const FIELDS: [&str; 6] = ["url", "method", "headers", "data", "json", "timeout"];

pub(super) const CHECK: PayloadCheck =
    PayloadCheck { fields: |_| &FIELDS, read: |payload| HttpPayload::read(payload).map(drop) };
const METHODS: [Method; 7] =
    [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::PATCH, Method::DELETE, Method::OPTIONS];
const URL_BYTES_MAX: usize = 8 * 1024;
const HEADERS_MAX: usize = 100;
const HEADER_BYTES_MAX: usize = 32 * 1024;
const TIMEOUT_SECONDS_MAX: f64 = 300.0;

/// Headers that concern framing and routing. Only the handler sets them.
const RESERVED: [&str; 12] = [
    "host",
    "content-length",
    "transfer-encoding",
    "connection",
    "keep-alive",
    "te",
    "trailer",
    "upgrade",
    "expect",
    "proxy-connection",
    "proxy-authorization",
    "http2-settings",
];

/// A checked payload.
#[derive(Debug)]
pub struct HttpPayload {
    /// The target of the first request.
    pub url: Url,
    /// By default POST with a body, otherwise GET.
    pub method: Method,
    /// The headers of the payload, and the content type of the body.
    pub headers: HeaderMap,
    /// Empty if the payload has none.
    pub body: Bytes,
    /// Time for the whole request.
    pub timeout: Option<Duration>,
}

impl HttpPayload {
    /// Reads and checks a payload.
    ///
    /// # Errors
    /// The message names the field that is wrong.
    pub fn read(payload: &Value) -> Result<Self, TaskError> {
        let fields = PayloadFields::new(payload, &FIELDS)?;
        let mut headers = headers(&fields.string_map("headers")?)?;
        let (kind, body) = body(&fields)?;
        if let Some(kind) = kind {
            headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static(kind));
        }

        let default = if body.is_some() { Method::POST } else { Method::GET };
        let timeout = fields.seconds("timeout", TIMEOUT_SECONDS_MAX)?;
        if timeout == Some(0.0) {
            return Err(TaskError::invalid("`timeout` must be more than 0 seconds"));
        }

        Ok(Self {
            url: target(fields.string("url")?.ok_or_else(|| missing("url"))?)?,
            method: fields.string("method")?.map_or(Ok(default), method)?,
            headers,
            body: body.unwrap_or_default(),
            timeout: timeout.map(Duration::from_secs_f64),
        })
    }
}

/// The checked `url` of an entry in a command's `data`.
#[derive(Debug)]
#[non_exhaustive]
pub struct DataUrl {
    /// The address, without its login and its fragment.
    pub url: Url,
    /// Its path and query as they were typed, if they need no escapes. A signature may depend on their spelling.
    pub typed: Option<String>,
    /// `USER:PASSWORD` from before the host.
    pub login: Option<Vec<u8>>,
    /// The SHA-256 that the content must have, in lower-case hexadecimal digits.
    pub sha256: Option<String>,
}

impl DataUrl {
    /// Reads a URL whose fragment may have `sha256=HASH` and `secret=NAME`, joined by `&`.
    ///
    /// # Errors
    /// The URL cannot be requested, or its fragment has another setting: a mistyped pin must not go unnoticed.
    pub fn read(text: &str) -> Result<Self, TaskError> {
        let mut url = parsed(text)?;
        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let login = (login != ":").then(|| percent_encoding::percent_decode_str(&login).collect());
        // These fail only without a host, which the check names.
        let _ = (url.set_username(""), url.set_password(None));
        check_url(&url).map_err(TaskError::invalid)?;

        let is_hash = |hash: &str| hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut sha256 = None;
        for part in url.fragment().into_iter().flat_map(|fragment| fragment.split('&')) {
            match part.split_once('=') {
                Some(("sha256", hash)) if is_hash(hash) => sha256 = Some(hash.to_ascii_lowercase()),
                Some(("secret", _)) => {}
                // An anchor for the browser.
                _ if part.len() < 32
                    && !["sha", "md5", "secret"].iter().any(|word| part.to_lowercase().starts_with(word)) => {}
                _ => {
                    return Err(TaskError::invalid("write #sha256= with 64 hexadecimal digits, or #secret=NAME"));
                }
            }
        }
        url.set_fragment(None);

        let typed = text[crate::command::data_entry::path_start(text)..].split('#').next().unwrap_or_default();
        let is_plain = typed.starts_with('/') && typed.is_ascii() && !typed.contains("/.");
        let typed = (is_plain && typed.parse::<http::Uri>().is_ok()).then(|| typed.to_owned());
        Ok(Self { url, typed, login, sha256 })
    }
}

fn parsed(text: &str) -> Result<Url, TaskError> {
    if text.len() > URL_BYTES_MAX {
        return Err(TaskError::invalid(format!("`url` is longer than {URL_BYTES_MAX} bytes")));
    }
    Url::parse(text).map_err(|e| TaskError::invalid(format!("`url` is not a valid URL: {e}")))
}

/// Parses a URL and checks everything that does not need the network.
fn target(text: &str) -> Result<Url, TaskError> {
    let url = parsed(text)?;
    check_url(&url).map_err(TaskError::invalid)?;
    Ok(url)
}

/// Checks a URL; used for the first request and for every redirect.
pub fn check_url(url: &Url) -> Result<(), String> {
    if !matches!(url.scheme(), "http" | "https") {
        let scheme: String = url.scheme().chars().take(32).collect();
        return Err(format!("`url` must begin with http:// or https://, not {scheme}:"));
    }
    if url.host().is_none() {
        return Err("`url` has no host".to_owned());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err("`url` has a user name or a password; send them in a header".to_owned());
    }
    Ok(())
}

fn method(text: &str) -> Result<Method, TaskError> {
    let upper = text.to_ascii_uppercase();
    METHODS.into_iter().find(|method| method.as_str() == upper).ok_or_else(|| {
        let known: Vec<_> = METHODS.iter().map(Method::as_str).collect();
        TaskError::invalid(format!("`method` must be one of {}", known.join(", ")))
    })
}

fn headers(pairs: &[(&str, &str)]) -> Result<HeaderMap, TaskError> {
    let bytes: usize = pairs.iter().map(|(name, value)| name.len() + value.len()).sum();
    if pairs.len() > HEADERS_MAX || bytes > HEADER_BYTES_MAX {
        return Err(TaskError::invalid(format!(
            "`headers` has more than {HEADERS_MAX} entries or {HEADER_BYTES_MAX} bytes"
        )));
    }

    let mut map = HeaderMap::new();
    for (name, value) in pairs {
        let shown: String = name.chars().take(64).collect();
        let wrong = || TaskError::invalid(format!("`headers.{shown}` is not a valid header"));
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| wrong())?;
        if RESERVED.contains(&name.as_str()) {
            return Err(TaskError::invalid(format!("`headers.{shown}` is set by the device that sends the request")));
        }
        map.insert(name, HeaderValue::from_str(value).map_err(|_| wrong())?);
    }
    Ok(map)
}

/// The body, and its default content type.
fn body(fields: &PayloadFields<'_>) -> Result<(Option<&'static str>, Option<Bytes>), TaskError> {
    match (fields.value("data"), fields.value("json")) {
        (Some(_), Some(_)) => Err(TaskError::invalid("give `data` or `json`, not both")),
        (None, None) => Ok((None, None)),
        (None, Some(json)) => Ok((Some("application/json"), Some(json.to_string().into()))),
        (Some(Value::Object(_)), None) => {
            let pairs = fields.string_map("data")?;
            let form = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
            Ok((Some("application/x-www-form-urlencoded"), Some(form.into())))
        }
        (Some(_), None) => {
            let text = fields.string("data")?.unwrap_or_default();
            Ok((Some("text/plain; charset=utf-8"), Some(text.to_owned().into())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_payload_becomes_a_request() {
        let read = |more: Value| {
            let mut payload = json!({"url": "https://example.org/x"});
            payload.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            HttpPayload::read(&payload).unwrap()
        };
        let plain = read(json!({}));
        assert_eq!((plain.method, plain.body.len(), plain.headers.len()), (Method::GET, 0, 0));
        let json = read(json!({"json": {"a": 1}}));
        assert_eq!((json.method, &json.body[..]), (Method::POST, br#"{"a":1}"#.as_slice()));
        assert_eq!(json.headers[CONTENT_TYPE], "application/json");
        let form = read(json!({"data": {"q": "a b&c"}, "method": "put", "headers": {"Content-Type": "x/y"}}));
        assert_eq!((form.method, &form.body[..]), (Method::PUT, b"q=a+b%26c".as_slice()));
        assert_eq!(form.headers[CONTENT_TYPE], "x/y");
        assert_eq!(read(json!({"timeout": 1.5})).timeout, Some(Duration::from_millis(1500)));
    }

    #[test]
    fn refusals_name_what_is_wrong() {
        let url = "https://example.org";
        let cases = [
            (json!({}), "`url` is missing"),
            (json!({"url": "example.org"}), "`url` is not a valid URL"),
            (json!({"url": "file:///etc/passwd"}), "must begin with http"),
            (json!({"url": "gopher://example.org"}), "must begin with http"),
            (json!({"url": "http://"}), "`url` is not a valid URL"),
            (json!({"url": "http://user:secret@example.org"}), "user name or a password"),
            (json!({"url": format!("http://example.org/{}", "x".repeat(9000))}), "longer than"),
            (json!({"url": url, "method": "CONNECT"}), "`method` must be one of GET"),
            (json!({"url": url, "headers": {"Host": "x"}}), "`headers.Host` is set by the device"),
            (json!({"url": url, "headers": {"Transfer-Encoding": "x"}}), "is set by the device"),
            (json!({"url": url, "headers": {"a b": "x"}}), "`headers.a b` is not a valid header"),
            (json!({"url": url, "headers": {"X": "a\r\nHost: b"}}), "`headers.X` is not a valid header"),
            (json!({"url": url, "data": "a", "json": 1}), "not both"),
            (json!({"url": url, "data": 1}), "`data` must be a string"),
            (json!({"url": url, "timeout": 0}), "more than 0"),
            (json!({"url": url, "timeout": 301}), "between 0 and 300"),
            (json!({"url": url, "body": "x"}), "unknown payload field `body`"),
        ];
        for (payload, expected) in cases {
            let error = HttpPayload::read(&payload).unwrap_err();
            assert!(error.message.contains(expected), "{expected}: {}", error.message);
        }
    }
}
