//! Posts to a URL that the owner of the device or a member configured, for notifications or traces. Private addresses are
//! allowed, and redirects are not followed.

use super::address::AllowedTarget;
use super::dial::HttpDialler;
use super::exchange::ask;
use bytes::Bytes;
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use rc_node_base::outgoing::PostResponse;
use rc_node_model::task_types::http::check_url;
use std::sync::Arc;
use url::Url;

/// The URL, and the means to connect to it.
pub struct HttpPoster {
    url: Url,
    dialler: HttpDialler,
}

impl HttpPoster {
    /// Checks the URL.
    pub fn new(url: &str) -> Result<Self, String> {
        let url = Url::parse(url).map_err(|error| error.to_string())?;
        check_url(&url)?;
        let everything = ["0.0.0.0/0", "[::]/0"].map(str::parse::<AllowedTarget>);
        let everything = everything.into_iter().collect::<Result<_, _>>().map_err(|error| error.to_string())?;
        Ok(Self { url, dialler: HttpDialler::new(everything, Arc::new(|_| false)).with_proxies() })
    }

    /// Trusts only these certificate authorities.
    pub fn trust(&mut self, roots: rustls::RootCertStore) {
        self.dialler.trust(roots);
    }
}

impl HttpPoster {
    /// Posts JSON and returns the whole answer, with at most `bytes_max` bytes of its body.
    pub async fn ask(&self, body: Bytes, bytes_max: usize) -> Result<PostResponse, String> {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        self.send(headers, body, bytes_max).await
    }

    /// Posts with these headers, whose names are in lower case. Returns the answer without its body.
    pub async fn post(&self, headers: Vec<(&'static str, String)>, body: Vec<u8>) -> Result<PostResponse, String> {
        let header = |(name, value): (&'static str, String)| {
            Some((HeaderName::from_static(name), HeaderValue::try_from(value).ok()?))
        };
        let headers: Option<HeaderMap> = headers.into_iter().map(header).collect();
        self.send(headers.ok_or("a header is not valid")?, body.into(), 0).await
    }

    async fn send(&self, headers: HeaderMap, body: Bytes, bytes_max: usize) -> Result<PostResponse, String> {
        let answered = ask(&self.dialler, &self.url, Method::POST, headers, body, bytes_max).await;
        let (head, body) = answered.map_err(|error| error.message)?.into_parts();
        Ok(PostResponse::new(head.status.as_u16(), &head.headers, body))
    }
}
