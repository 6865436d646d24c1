//! Downloads a URL of a command's `data` with the guards of `http_request`, but of any length and for any time. A broken
//! download continues where it was (RFC 9110, `Range` and `If-Range`).

use std::io;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream;
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::Body;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use ring::digest::{Context, SHA256};
use tokio::time::{sleep, timeout};
use tokio_util::io::StreamReader;

use super::HttpRequest;
use super::dial::HttpDialler;
use super::exchange::{StreamingResponse, get};
use crate::download::{DownloadBody, UrlOpener};
use rc_node_base::units::{show_duration, show_size};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::http::DataUrl;

/// Longest wait for the response, and for each further part of its body.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The pauses before the tries to continue, in seconds. They begin anew whenever bytes arrive.
const RESUME_PAUSES: [u64; 6] = [0, 1, 2, 4, 15, 45];
/// Longest wait for a server that answers with `Retry-After`, in all.
const PATIENCE: Duration = Duration::from_secs(900);
const VALIDATOR_BYTES_MAX: usize = 256;
/// Neither an `ETag` nor a date contains this.
const PREFIX_END: &str = " @ ";

/// The parts that all requests of one download have.
struct DownloadSource {
    dialler: HttpDialler,
    url: DataUrl,
    authorization: Option<HeaderValue>,
}

/// A body that is being read.
struct ArrivingBody {
    source: DownloadSource,
    answer: StreamingResponse,
    validator: Option<String>,
    bytes: Option<u64>,
    bytes_done: u64,
    /// The bytes that a server without ranges sends again.
    bytes_repeated: u64,
    /// The hash of the content so far, if the URL has a pin.
    hasher: Option<Context>,
}

fn network(message: String) -> TaskError {
    TaskError::new(ErrorClass::NetworkError, message)
}

fn silent() -> TaskError {
    network(format!("the server sent nothing for {}", show_duration(SILENCE_MAX)))
}

fn text(answer: &StreamingResponse, name: HeaderName) -> Option<&str> {
    answer.response.headers().get(name)?.to_str().ok()
}

fn date(answer: &StreamingResponse, name: HeaderName) -> Option<SystemTime> {
    httpdate::parse_http_date(text(answer, name)?).ok()
}

/// The `ETag`, or else the date, unless the content could change again within that second.
fn validator_of(answer: &StreamingResponse) -> Option<String> {
    let is_settled = date(answer, header::LAST_MODIFIED) != date(answer, header::DATE);
    let validator = text(answer, header::ETAG).or(text(answer, header::LAST_MODIFIED).filter(|_| is_settled));
    validator.filter(|text| text.len() <= VALIDATOR_BYTES_MAX).map(str::to_owned)
}

/// A validator holds only for the resource that has sent it (RFC 9110, section 8.8.1), so after a redirect it is stored
/// behind this prefix. Mirrors differ in their hosts, and signed addresses in their queries.
fn resource_prefix(answer: &StreamingResponse) -> String {
    let Some(url) = &answer.redirected_to else { return String::new() };
    let has_tag = answer.response.status() == StatusCode::NOT_MODIFIED || text(answer, header::ETAG).is_some();
    let query = if has_tag { "" } else { url.query().unwrap_or_default() };
    format!("{:.16}{PREFIX_END}", blake3::hash(format!("{}?{query}", url.path()).as_bytes()).to_hex())
}

/// Whether a copy must not stand in for a server that is out of reach (RFC 9111, section 4.2.4).
fn is_volatile(answer: &StreamingResponse) -> bool {
    let lines = answer.response.headers().get_all(header::CACHE_CONTROL).iter().flat_map(HeaderValue::to_str);
    let mut directives = lines.flat_map(|line| line.split(',')).map(|directive| directive.trim().to_ascii_lowercase());
    directives.any(|directive| ["no-store", "no-cache", "must-revalidate"].contains(&&*directive))
}

fn retry_after(answer: &StreamingResponse) -> Option<Duration> {
    let until = || date(answer, header::RETRY_AFTER)?.duration_since(date(answer, header::DATE)?).ok();
    let seconds = text(answer, header::RETRY_AFTER)?.trim().parse().ok();
    Some(seconds.map(Duration::from_secs).or_else(until)?.max(Duration::from_secs(1)))
}

/// `USER:PASSWORD` is for the scheme `Basic`, and a value with a space names its own.
fn authorization(credential: &[u8]) -> Result<HeaderValue, TaskError> {
    let value = match credential.trim_ascii() {
        pair if pair.contains(&b':') => format!("Basic {}", data_encoding::BASE64.encode(pair)).into_bytes(),
        whole if whole.contains(&b' ') => whole.to_vec(),
        token => [b"Bearer ", token].concat(),
    };
    HeaderValue::from_bytes(&value).map_err(|_| TaskError::task("its secret has several lines, and so is no token"))
}

impl DownloadSource {
    /// Sends a request with these headers. Fails unless the answer has the content, or says that it is unchanged.
    async fn request(&self, own: &[(HeaderName, &str)]) -> Result<StreamingResponse, TaskError> {
        let mut headers = HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static("identity"))]);
        headers.extend(self.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        headers.extend(own.iter().filter_map(|(name, value)| Some((name.clone(), value.parse().ok()?))));

        let mut patience = PATIENCE;
        loop {
            let answer = timeout(SILENCE_MAX, get(&self.dialler, &self.url, headers.clone()));
            let answer = answer.await.map_err(|_| silent())??;
            let status = answer.response.status();
            let refusal = format!("the server answered {status}");
            match status.as_u16() {
                200 => return Ok(answer),
                206 if headers.contains_key(header::RANGE) => return Ok(answer),
                304 if !own.is_empty() => return Ok(answer),
                401 | 403 if self.authorization.is_none() => {
                    return Err(TaskError::task(format!("{refusal}; URL#secret=NAME sends a secret as the token")));
                }
                408 | 429 | 500.. => {}
                _ => return Err(TaskError::task(refusal)),
            }

            let pause = retry_after(&answer).filter(|pause| *pause <= patience).ok_or_else(|| network(refusal))?;
            patience -= pause;
            sleep(pause).await;
        }
    }
}

/// Downloads through the owner's proxy.
#[async_trait]
impl UrlOpener for HttpRequest {
    async fn open(
        &self,
        url: &str,
        token: Option<&[u8]>,
        known: Option<&str>,
    ) -> Result<Option<DownloadBody>, TaskError> {
        let url = DataUrl::read(url)?;
        let authorization = token.or(url.login.as_deref()).map(authorization).transpose()?;
        let source = DownloadSource { dialler: self.dialler.clone().with_proxies(), url, authorization };

        // `If-Modified-Since` would overlook a file that is replaced by an older one, so dates are compared here.
        let tag = known.and_then(|known| known.rsplit(PREFIX_END).next()).filter(|known| known.ends_with('"'));
        let mut answer = source.request(tag.map(|tag| (header::IF_NONE_MATCH, tag)).as_slice()).await?;
        if answer.response.status() == StatusCode::NOT_MODIFIED {
            if known.and_then(|known| known.strip_prefix(&resource_prefix(&answer))) == tag {
                return Ok(None);
            }
            answer = source.request(&[]).await?;
        }
        let validator = validator_of(&answer).map(|validator| resource_prefix(&answer) + &validator);
        if known.is_some() && validator.as_deref() == known {
            return Ok(None);
        }

        let is_volatile = is_volatile(&answer);
        let bytes = answer.response.body().size_hint().exact();
        let hasher = source.url.sha256.is_some().then(|| Context::new(&SHA256));
        let body = ArrivingBody {
            source,
            validator: validator_of(&answer),
            answer,
            bytes,
            bytes_done: 0,
            bytes_repeated: 0,
            hasher,
        };
        let parts = stream::try_unfold(body, |mut body| async move {
            let part = body.next().await.map_err(io::Error::other)?;
            io::Result::Ok(part.map(|part| (part, body)))
        });
        Ok(Some(DownloadBody { bytes, validator, is_volatile, content: Box::pin(StreamReader::new(parts)) }))
    }
}

impl ArrivingBody {
    /// The next part; `None` at the end of a body that is as it must be.
    async fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        let mut read = self.read().await;
        // Otherwise nothing would tell whether the parts belong together.
        let may_resume = self.hasher.is_some() || self.strong_validator().is_some();
        for pause in RESUME_PAUSES {
            if read.is_ok() || !may_resume {
                break;
            }
            sleep(Duration::from_secs(pause)).await;
            match self.resume().await {
                Ok(true) => read = self.read().await,
                Ok(false) => return Err(network("its content changed during the download".to_owned())),
                Err(error) if error.class == ErrorClass::NetworkError => {}
                Err(_) => break,
            }
        }

        let Some(part) = read? else { return self.check_pin().map(|()| None) };
        self.bytes_done += part.len() as u64;
        self.hasher.iter_mut().for_each(|hasher| hasher.update(&part));
        Ok(Some(part))
    }

    fn strong_validator(&self) -> Option<&str> {
        self.validator.as_deref().filter(|validator| !validator.starts_with("W/"))
    }

    /// The next new bytes of the current response.
    async fn read(&mut self) -> Result<Option<Bytes>, TaskError> {
        let done = self.bytes_done;
        let broken = || network(format!("the connection broke after {}", show_size(done)));
        loop {
            let frame = timeout(SILENCE_MAX, self.answer.response.body_mut().frame()).await.map_err(|_| silent())?;
            let Some(frame) = frame else {
                let is_whole = self.bytes_repeated == 0 && self.bytes.is_none_or(|bytes| bytes == done);
                return if is_whole { Ok(None) } else { Err(broken()) };
            };

            // Trailers are no content.
            let part = frame.map_err(|_| broken())?.into_data().unwrap_or_default();
            let repeated = self.bytes_repeated.min(part.len() as u64);
            self.bytes_repeated -= repeated;
            if repeated < part.len() as u64 {
                return Ok(Some(part.slice(repeated as usize..)));
            }
        }
    }

    /// Requests the rest. Returns whether the answer belongs to the same content.
    async fn resume(&mut self) -> Result<bool, TaskError> {
        let range = format!("bytes={}-", self.bytes_done);
        let mut headers = vec![(header::RANGE, range.as_str())];
        headers.extend(self.strong_validator().map(|validator| (header::IF_RANGE, validator)));
        self.answer = self.source.request(&headers).await?;

        let start = match self.answer.response.status() {
            StatusCode::OK => Some(0),
            _ => {
                text(&self.answer, header::CONTENT_RANGE).and_then(|range| range.split([' ', '-']).nth(1)?.parse().ok())
            }
        };
        let Some(repeated) = start.and_then(|start| self.bytes_done.checked_sub(start)) else { return Ok(false) };
        self.bytes_repeated = repeated;
        // A part that matches `If-Range` need not repeat the date.
        let is_same = validator_of(&self.answer).map_or(start != Some(0), |now| Some(now) == self.validator);
        Ok(is_same || self.hasher.is_some())
    }

    fn check_pin(&mut self) -> Result<(), TaskError> {
        let Some(hasher) = self.hasher.take() else { return Ok(()) };
        let found = data_encoding::HEXLOWER.encode(hasher.finish().as_ref());
        if self.source.url.sha256.as_ref() == Some(&found) {
            return Ok(());
        }
        Err(TaskError::task(format!("its content has the SHA-256 {found}, not the one after #sha256=")))
    }
}
