//! Sends spans in batches from a bounded queue.

#[cfg(not(feature = "http"))]
mod plain;

use super::spans::TraceSpan;
use bytes::Bytes;
#[cfg(not(feature = "http"))]
use plain::HttpPoster;
use rc_node_base::boxed;
use rc_node_base::outgoing::{PostResponse, jittered};
use rc_node_config::telemetry::CollectorAddress;
#[cfg(feature = "http")]
use rc_node_runner::handlers::http::HttpPoster;
use rc_scheduler::DeviceId;
use serde::Deserialize;
use serde_json::{Value, json};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Maximum number of waiting tasks; the spans of further ones are dropped.
const QUEUE_MAX: usize = 1_024;
/// Maximum number of spans in a batch, and how long a batch is collected.
const BATCH_MAX: usize = 512;
const GATHER: Duration = Duration::from_secs(1);
/// Time limit for one request.
const TIME_MAX: Duration = Duration::from_secs(10);
/// The pause after each failed attempt to send a batch, unless the collector asks for another; their number is the
/// number of attempts.
const PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(4), Duration::ZERO];
/// Longest answer in bytes.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

#[cfg(feature = "http")]
fn poster(CollectorAddress { secure, host, port, path, .. }: &CollectorAddress) -> Result<HttpPoster, String> {
    HttpPoster::new(&format!("{}://{host}:{port}{path}", if *secure { "https" } else { "http" }))
}

#[cfg(not(feature = "http"))]
fn poster(collector: &CollectorAddress) -> Result<HttpPoster, String> {
    Ok(HttpPoster(collector.clone()))
}

/// Queues spans for export; cheap to clone.
#[derive(Debug, Clone)]
pub struct SpanExporter {
    queue: mpsc::Sender<Vec<TraceSpan>>,
    dropped: Arc<AtomicU64>,
}

impl SpanExporter {
    /// Starts exporting to `collector`, until all clones are dropped. Requires a tokio runtime. `name` may change while
    /// it runs.
    #[must_use]
    pub fn start(collector: CollectorAddress, device: DeviceId, name: impl Display + Send + Sync + 'static) -> Self {
        let (queue, queued) = mpsc::channel(QUEUE_MAX);
        let dropped = Arc::<AtomicU64>::default();
        match poster(&collector) {
            Ok(poster) => drop(boxed::spawn(send(poster, collector, device, name, queued, Arc::clone(&dropped)))),
            // Without the other end of the queue, all spans count as dropped.
            Err(why) => tracing::warn!(why, host = collector.host, "cannot use the collector; dropping all spans"),
        }
        Self { queue, dropped }
    }

    /// Queues spans without waiting; drops them if the queue is full.
    pub fn take(&self, spans: Vec<TraceSpan>) {
        let count = spans.len() as u64;
        if count > 0 && self.queue.try_send(spans).is_err() {
            self.dropped.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// Number of spans that could not be sent.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }
}

/// The collector's decision about a batch.
#[derive(Debug, PartialEq, Eq)]
enum ExportOutcome {
    /// The collector has it. It may have rejected some of the spans, or have a warning.
    Accepted { rejected: u64, message: String },
    /// It may be sent again, after the pause that the collector asks for.
    Retry { why: String, after: Option<Duration> },
    /// The collector will never accept it.
    Refused { why: String },
}

/// The part of an answer that says what was rejected.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PartialSuccess {
    /// A number or, as OTLP writes large numbers, its digits in a string.
    rejected_spans: Value,
    error_message: String,
}

impl ExportOutcome {
    /// Only these errors may be retried, says the specification of OTLP.
    fn of(answer: Result<PostResponse, String>) -> Self {
        match answer {
            Ok(answer) if answer.is_success() => {
                let mut body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
                let part = body.get_mut("partialSuccess").map(Value::take).unwrap_or_default();
                let part: PartialSuccess = serde_json::from_value(part).unwrap_or_default();
                let rejected = part.rejected_spans.as_u64();
                let rejected = rejected.or_else(|| part.rejected_spans.as_str()?.parse().ok());
                Self::Accepted { rejected: rejected.unwrap_or(0), message: part.error_message }
            }
            Ok(PostResponse { status: status @ (429 | 502 | 503 | 504), retry_after, .. }) => {
                Self::Retry { why: format!("HTTP status {status}"), after: retry_after }
            }
            Ok(PostResponse { status, .. }) => Self::Refused { why: format!("HTTP status {status}") },
            Err(why) => Self::Retry { why, after: None },
        }
    }
}

/// Sends a batch, with retries. Also returns how long the collector wants no further request.
async fn deliver(poster: &HttpPoster, body: &Bytes) -> (ExportOutcome, Duration) {
    let mut pauses = PAUSES.into_iter();
    loop {
        let answer = timeout(TIME_MAX, poster.ask(body.clone(), ANSWER_BYTES_MAX)).await;
        let fate = ExportOutcome::of(answer.unwrap_or_else(|late| Err(late.to_string())));
        let (ExportOutcome::Retry { after, .. }, Some(pause)) = (&fate, pauses.next()) else {
            return (fate, Duration::ZERO);
        };
        if pauses.len() == 0 {
            let after = after.unwrap_or_default();
            return (fate, after);
        }
        sleep(after.unwrap_or_else(|| jittered(pause))).await;
    }
}

async fn send(
    poster: HttpPoster,
    to: CollectorAddress,
    device: DeviceId,
    name: impl Display,
    mut queued: mpsc::Receiver<Vec<TraceSpan>>,
    dropped: Arc<AtomicU64>,
) {
    let mut silent = false;
    let mut warned = false;
    while let Some(mut spans) = queued.recv().await {
        let until = Instant::now() + GATHER;
        while spans.len() < BATCH_MAX
            && let Ok(Some(more)) = timeout_at(until, queued.recv()).await
        {
            spans.extend(more);
        }

        let body = Bytes::from(body(&spans, device, &name.to_string()));
        let (fate, pause) = deliver(&poster, &body).await;
        match fate {
            ExportOutcome::Accepted { rejected, message } => {
                dropped.fetch_add(rejected.min(spans.len() as u64), Ordering::Relaxed);
                if std::mem::take(&mut silent) {
                    let dropped = dropped.load(Ordering::Relaxed);
                    tracing::info!(dropped, "the collector accepts spans again");
                }
                let warns = rejected > 0 || !message.is_empty();
                if warns && !warned {
                    tracing::warn!(rejected, answer = message, "the collector rejects spans, or has a warning");
                }
                warned = warns;
            }
            ExportOutcome::Retry { why, .. } | ExportOutcome::Refused { why } => {
                dropped.fetch_add(spans.len() as u64, Ordering::Relaxed);
                if !std::mem::replace(&mut silent, true) {
                    tracing::warn!(
                        error = why,
                        host = to.host,
                        port = to.port,
                        "cannot send spans to the collector; dropping them"
                    );
                }
            }
        }
        sleep(pause).await;
    }
}

fn body(spans: &[TraceSpan], device: DeviceId, name: &str) -> Vec<u8> {
    let attribute = |key: &str, value: String| json!({"key": key, "value": {"stringValue": value}});
    let resource = [
        attribute("service.name", "rc-node".to_owned()),
        attribute("service.instance.id", device.to_string()),
        attribute("host.name", name.to_owned()),
    ];
    let spans: Vec<_> = spans.iter().map(TraceSpan::json).collect();
    let scope = json!({"name": "rc-node", "version": env!("CARGO_PKG_VERSION")});
    let all = json!({"resourceSpans": [{
        "resource": {"attributes": resource},
        "scopeSpans": [{"scope": scope, "spans": spans}],
    }]});
    all.to_string().into_bytes()
}

#[cfg(test)]
mod tests;
