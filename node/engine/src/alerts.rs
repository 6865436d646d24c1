//! Sends an alert when a task has finally failed: a JSON event, posted to a URL that the device's owner chose. Only the
//! device that decided the failure sends it. Sending never blocks the node: after a few attempts an alert is dropped,
//! as are alerts that arrive faster than they can be sent; both are counted. A waiting alert is written to disk before
//! the task's end is, so that it is sent after a restart. Does not know that storage.

use rc_node_base::outgoing::PostSender;
use rc_node_base::timestamp::rfc3339;
use rc_node_model::states::StateWord;
use rc_scheduler::{ErrorClass, SchedulerEvent, TaskId};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::fmt::Display;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// Maximum number of waiting alerts; more are dropped.
const QUEUE_MAX: usize = 256;
/// Pauses before each retry; after the last one the alert is dropped.
const PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(5), Duration::from_secs(25)];
/// Time limit for one attempt to send.
const SEND_TIME_MAX: Duration = Duration::from_secs(10);

/// The final failure of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureAlert {
    task: String,
    class: StateWord<ErrorClass>,
    message: String,
    attempts: u32,
    /// Milliseconds since 1970.
    at_wall_ms: u64,
}

impl FailureAlert {
    /// Creates an alert from an event; `None` for other events.
    pub(crate) fn of(event: &SchedulerEvent, at_wall_ms: u64) -> Option<Self> {
        let SchedulerEvent::Alert { task, class, message, attempts } = event else { return None };
        let (task, class, message) = (task.to_string(), StateWord::Known(*class), message.clone());
        Some(Self { task, class, message, attempts: *attempts, at_wall_ms })
    }

    /// A unique name: a task may be retried and fail for good more than once.
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.task, self.at_wall_ms)
    }

    /// Orders alerts by time.
    pub(crate) fn by_time(one: &Self, other: &Self) -> std::cmp::Ordering {
        one.at_wall_ms.cmp(&other.at_wall_ms)
    }

    /// Encodes the alert for storage.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Decodes a stored alert.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// The queue of alerts to send; adding to it never waits.
#[derive(Debug, Clone)]
pub(crate) struct AlertQueue {
    queue: mpsc::Sender<FailureAlert>,
    unsent: Arc<AtomicU64>,
}

impl AlertQueue {
    /// Creates the queue and its receiving end.
    pub(crate) fn new() -> (Self, mpsc::Receiver<FailureAlert>) {
        let (queue, queued) = mpsc::channel(QUEUE_MAX);
        (Self { queue, unsent: Arc::default() }, queued)
    }

    /// Queues an alert. Returns false if the queue is full and the alert is dropped.
    pub(crate) fn take(&self, alert: FailureAlert) -> bool {
        let taken = self.queue.try_send(alert).is_ok();
        self.unsent.fetch_add(u64::from(!taken), Ordering::Relaxed);
        taken
    }

    /// Number of alerts that were dropped.
    pub(crate) fn unsent(&self) -> u64 {
        self.unsent.load(Ordering::Relaxed)
    }

    /// The counter of dropped alerts, for the sender.
    pub(crate) fn count(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.unsent)
    }
}

/// Sends the alerts that the last run of the node left, then those from the queue, until the node stops. `trace_id`
/// finds a task's trace; `over` is called for each alert that was sent or dropped.
pub(crate) async fn serve<T, O>(
    post: impl PostSender,
    left: Vec<FailureAlert>,
    mut queued: mpsc::Receiver<FailureAlert>,
    (device, device_id, unsent): (impl Display, String, Arc<AtomicU64>),
    trace_id: impl Fn(TaskId) -> T,
    over: impl Fn(FailureAlert) -> O,
) where
    T: Future<Output = String> + Send,
    O: Future<Output = ()> + Send,
{
    let mut left = left.into_iter();
    loop {
        let alert = match left.next() {
            Some(alert) => alert,
            None => match queued.recv().await {
                Some(alert) => alert,
                None => return,
            },
        };
        let trace_id = match alert.task.parse() {
            Ok(task) => Some(trace_id(task).await),
            Err(_) => None,
        };
        let body = json!({
            "event": "task_failed",
            "task_id": alert.task,
            "trace_id": trace_id,
            "error": {"class": alert.class, "message": alert.message},
            "attempts": alert.attempts,
            "decided_by": device.to_string(),
            "decided_by_id": device_id,
            "at": rfc3339(alert.at_wall_ms),
        });
        if !send(&post, body.to_string().into_bytes(), &PAUSES).await {
            unsent.fetch_add(1, Ordering::Relaxed);
        }
        over(alert).await;
    }
}

/// Sends an alert, with retries. Returns false if none of them succeeded.
async fn send(post: &impl PostSender, body: Vec<u8>, pauses: &[Duration]) -> bool {
    let mut pauses = pauses.iter();
    loop {
        let (why, after) = match tokio::time::timeout(SEND_TIME_MAX, post.post(body.clone())).await {
            Ok(Ok(answer)) if answer.is_success() => return true,
            Ok(Ok(answer)) => (format!("status {}", answer.status), answer.retry_after),
            Ok(Err(why)) => (why, None),
            Err(_) => (format!("no answer within {} s", SEND_TIME_MAX.as_secs()), None),
        };
        match pauses.next() {
            Some(pause) => {
                tracing::warn!(why, "cannot send an alert; trying again");
                tokio::time::sleep(after.unwrap_or(*pause)).await;
            }
            None => {
                tracing::error!(why, "cannot send an alert; dropped it");
                return false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_base::outgoing::PostResponse;
    use std::sync::{Arc, Mutex};

    /// Accepts every second request.
    #[derive(Clone, Default)]
    struct EverySecondPost(Arc<Mutex<Vec<serde_json::Value>>>);

    impl PostSender for EverySecondPost {
        async fn post(&self, body: Vec<u8>) -> Result<PostResponse, String> {
            let mut sent = self.0.lock().unwrap();
            sent.push(serde_json::from_slice(&body).unwrap());
            let status = if sent.len().is_multiple_of(2) { 204 } else { 503 };
            Ok(PostResponse { status, ..PostResponse::default() })
        }
    }

    fn failed(message: &str) -> FailureAlert {
        let (task, message) = (TaskId([7; 16]), message.to_owned());
        let event = SchedulerEvent::Alert { task, class: ErrorClass::Task, message, attempts: 4 };
        FailureAlert::of(&event, 1_000).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn alerts_are_retried_and_stored_ones_are_sent_first() {
        let (outbox, queued) = AlertQueue::new();
        let post = EverySecondPost::default();
        let over = Arc::<Mutex<Vec<String>>>::default();
        let reported = Arc::clone(&over);
        let left = FailureAlert::from_bytes(&failed("left").to_bytes()).unwrap();
        let serving = serve(
            post.clone(),
            vec![left],
            queued,
            ("attic".to_owned(), "1a76".to_owned(), outbox.count()),
            async |_| "feed".to_owned(),
            move |alert| {
                reported.lock().unwrap().push(alert.message);
                std::future::ready(())
            },
        );
        let serving = tokio::spawn(serving);
        assert!(outbox.take(failed("no \"way\"")));
        assert_eq!(outbox.unsent(), 0);
        drop(outbox);
        serving.await.unwrap();
        let sent = post.0.lock().unwrap();
        assert_eq!(sent.len(), 4, "each twice: {sent:?}");
        assert_eq!((&sent[3]["task_id"], &sent[3]["attempts"]), (&TaskId([7; 16]).to_string().into(), &4.into()));
        assert_eq!(sent[3]["error"], json!({"class": "task_error", "message": "no \"way\""}));
        assert_eq!(*over.lock().unwrap(), ["left", "no \"way\""]);
        assert_eq!(FailureAlert::of(&SchedulerEvent::Settled { task: TaskId([7; 16]) }, 1), None);
    }

    #[tokio::test(start_paused = true)]
    async fn dropped_alerts_are_counted() {
        let (outbox, queued) = AlertQueue::new();
        let taken = (0..QUEUE_MAX + 3).filter(|_| outbox.take(failed("x"))).count();
        assert_eq!((taken, outbox.unsent()), (QUEUE_MAX, 3));
        let counted = outbox.clone();
        let count = outbox.count();
        drop(outbox);
        let serving = tokio::spawn(serve(
            RefusingPost(Mutex::new(0)),
            Vec::new(),
            queued,
            ("attic".to_owned(), "1a76".to_owned(), count),
            async |_| String::new(),
            |_| std::future::ready(()),
        ));
        while counted.unsent() < 4 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        serving.abort();
    }

    struct RefusingPost(Mutex<u32>);

    impl PostSender for RefusingPost {
        async fn post(&self, _: Vec<u8>) -> Result<PostResponse, String> {
            *self.0.lock().unwrap() += 1;
            std::future::pending().await
        }
    }

    /// Accepts what comes after the pause that it asks for.
    struct ThrottledPost(tokio::time::Instant);

    impl PostSender for ThrottledPost {
        async fn post(&self, _: Vec<u8>) -> Result<PostResponse, String> {
            let left = self.0.saturating_duration_since(tokio::time::Instant::now());
            let status = if left.is_zero() { 200 } else { 429 };
            Ok(PostResponse { status, retry_after: Some(left), ..PostResponse::default() })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_server_decides_how_long_to_wait() {
        let throttled = ThrottledPost(tokio::time::Instant::now() + Duration::from_secs(300));
        assert!(send(&throttled, Vec::new(), &PAUSES[..1]).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_alert_is_dropped_after_the_last_retry() {
        let never = RefusingPost(Mutex::new(0));
        assert!(!send(&never, Vec::new(), &PAUSES).await);
        assert_eq!(*never.0.lock().unwrap(), 4);
    }
}
