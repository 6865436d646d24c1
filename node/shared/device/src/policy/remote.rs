//! Pauses or drains another device of the cluster over a separate stream. Every member may do this, because every
//! member may also submit work to the device. The owner's rules on the device still apply: no other device can change
//! them.
//!
//! A request is a [`DeviceOrder`], and the answer an [`OrderReply`].

use super::controller::{PolicyCommand, PolicyError, PolicyHandle, PolicyReport};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{ExchangeError, JsonProtocol, StreamKind};
use rc_scheduler::{DeviceId, TimeSpan};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncRead;

const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::PolicyOrder, Duration::from_secs(10));
/// Longest pause that one device may request from another.
const PAUSE_MAX: TimeSpan = TimeSpan::from_secs(365 * 24 * 3_600);

/// An order for a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case", deny_unknown_fields)]
pub enum DeviceOrder {
    /// Give running tasks back and accept none, for this long or until resumed.
    Pause {
        /// Length in milliseconds.
        ms: Option<u64>,
    },
    /// End a pause.
    Resume,
    /// Let running tasks finish, and accept no new ones.
    Drain,
    /// End draining.
    Undrain,
}

impl DeviceOrder {
    const fn words(self) -> &'static str {
        match self {
            Self::Pause { ms: None } => "pause until it is resumed",
            Self::Pause { ms: Some(_) } => "pause for a while",
            Self::Resume => "resume",
            Self::Drain => "accept no new tasks",
            Self::Undrain => "accept new tasks again",
        }
    }

    const fn ask(self) -> PolicyCommand {
        match self {
            Self::Pause { ms: None } => PolicyCommand::Pause(None),
            Self::Pause { ms: Some(ms) } => {
                let ms = if ms < PAUSE_MAX.as_ms() { ms } else { PAUSE_MAX.as_ms() };
                PolicyCommand::Pause(Some(TimeSpan::from_ms(ms)))
            }
            Self::Resume => PolicyCommand::Resume,
            Self::Drain => PolicyCommand::Drain(true),
            Self::Undrain => PolicyCommand::Drain(false),
        }
    }
}

/// The answer: why the device accepts no work now, or why it refused the order.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum OrderReply {
    Blocked(Vec<(String, String)>),
    Refused(String),
}

/// The order was refused, or its result is unknown.
#[derive(Debug, Clone, thiserror::Error)]
pub enum OrderError {
    /// The order was not sent.
    #[error("the device is not connected to this one")]
    Unreachable,
    /// The connection failed, so the order may have been carried out or not.
    #[error("no valid answer from the device ({0}); it may run another version of rc-node")]
    Broken(String),
    /// The device refused.
    #[error("{0}")]
    Refused(String),
}

/// Sends orders to other devices.
#[derive(Clone)]
pub struct OrderSender(Arc<dyn PeerNetwork>);

impl std::fmt::Debug for OrderSender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OrderSender")
    }
}

impl OrderSender {
    /// Uses this network.
    #[must_use]
    pub fn new(network: Arc<dyn PeerNetwork>) -> Self {
        Self(network)
    }

    /// Sends an order to a device. Returns the reasons why the device accepts no work afterwards, each as its kind and
    /// explanation.
    ///
    /// # Errors
    /// See [`OrderError`].
    pub async fn give(&self, device: DeviceId, order: DeviceOrder) -> Result<Vec<(String, String)>, OrderError> {
        match PROTOCOL.ask(&*self.0, device, &order).await {
            Ok(OrderReply::Blocked(blocked)) => Ok(blocked),
            Ok(OrderReply::Refused(why)) => Err(OrderError::Refused(why)),
            Err(ExchangeError::Unreachable(_)) => Err(OrderError::Unreachable),
            Err(ExchangeError::Broken(error)) => Err(OrderError::Broken(error.to_string())),
        }
    }
}

/// Carries out an order on this device.
pub async fn obey(policy: &PolicyHandle, order: DeviceOrder) -> Result<PolicyReport, PolicyError> {
    policy.ask(order.ask()).await
}

/// Answers one request of a member; the kind has already been read.
pub async fn serve(policy: PolicyHandle, peer: DeviceId, stream: Box<dyn PeerStream>) {
    let answer = |order: DeviceOrder| async move {
        tracing::info!(%peer, "another device told this one to {}", order.words());
        Ok(match obey(&policy, order).await {
            Ok(report) => {
                let blocked = report.reasons.iter().map(|reason| (reason.by.word().to_owned(), reason.text.clone()));
                OrderReply::Blocked(blocked.collect())
            }
            Err(error) => OrderReply::Refused(error.to_string()),
        })
    };
    PROTOCOL.serve(peer, stream, answer).await;
}

/// Fuzz target: reads an order and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    let order: DeviceOrder = PROTOCOL.request.read_json(stream).await?;
    if let PolicyCommand::Pause(Some(span)) = order.ask() {
        assert!(span <= PAUSE_MAX, "a pause exceeds its longest length");
    }
    let again: DeviceOrder = serde_json::from_slice(&serde_json::to_vec(&order)?)?;
    assert_eq!(again, order, "an order must survive encoding");
    PROTOCOL.answer.read_json::<OrderReply, _>(stream).await.map(drop)
}
