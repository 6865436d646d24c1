//! Tells other devices the time, and asks them for it, because this device's clock may be wrong.
//!
//! A request is one byte ([`StreamKind::Clock`]). The answer is the time in milliseconds since 1970, eight bytes, big-endian; 0 if
//! the asked device does not know it either. Older versions close the stream.

use crate::network::{PeerNetwork, PeerStream};
use crate::side_protocol::{StreamKind, within};
use futures_util::future::join_all;
use rc_node_base::clock;
use rc_scheduler::DeviceId;
use std::sync::Weak;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

/// Time limit for an exchange.
const TIME_MAX: Duration = Duration::from_secs(5);
/// Pause while no member is connected, or none knows the time; it grows.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// Pauses before the members are asked again after an answer: few may be connected at first.
const AGAIN: [Duration; 4] =
    [Duration::from_secs(5), Duration::from_secs(60), Duration::from_secs(600), Duration::from_secs(6_000)];
/// Most members that are asked at a time.
const ASKED_MAX: usize = 8;

/// Answers a request.
pub async fn serve(mut stream: Box<dyn PeerStream>) {
    let answer = async {
        stream.write_u64(clock::known_ms().unwrap_or_default()).await?;
        stream.shutdown().await
    };
    if within(TIME_MAX, answer).await.is_err() {
        tracing::debug!("could not tell another device the time");
    }
}

/// Asks the connected members a few times, and until one tells the time if this device's clock is not set.
/// `has_members`: the cluster has other members, so [`confirmed`](clock::confirmed) waits for them from now on.
pub fn learn(network: Weak<dyn PeerNetwork>, has_members: bool) -> impl Future<Output = ()> + Send {
    if has_members {
        clock::expect_confirmation();
    }
    ask_repeatedly(network)
}

async fn ask_repeatedly(network: Weak<dyn PeerNetwork>) {
    let mut pause = PAUSE_FIRST;
    let mut again = AGAIN.into_iter();
    loop {
        let Some(network) = network.upgrade() else { return };
        let is_alone = network.linked().is_empty();
        let told = ask(&*network).await;
        drop(network);
        clock::compare(&told);
        if clock::is_confirmation_awaited() {
            sleep(PAUSE_FIRST).await;
        } else if is_alone || clock::known_ms().is_none() {
            sleep(pause).await;
            pause = (pause * 5 / 4).min(PAUSE_MAX);
        } else {
            let Some(next) = again.next() else { return };
            sleep(next).await;
        }
    }
}

/// The time by the clock of one member, if it knows it and answers.
pub async fn time_of(network: &dyn PeerNetwork, device: DeviceId) -> Option<u64> {
    let exchange = async {
        let mut stream = network.open(device).await?;
        StreamKind::Clock.begin(&mut stream, &[]).await?;
        stream.read_u64().await
    };
    within(TIME_MAX, exchange).await.ok().filter(|wall_ms| *wall_ms >= clock::SET_MS)
}

/// The time now, from each member that knows it.
async fn ask(network: &dyn PeerNetwork) -> Vec<u64> {
    let exchange = |device| async move { Some((time_of(network, device).await?, Instant::now())) };
    let told = join_all(network.linked().into_iter().take(ASKED_MAX).map(exchange)).await;
    let now =
        |(wall_ms, at): (u64, Instant)| wall_ms.saturating_add(u64::try_from(at.elapsed().as_millis()).unwrap_or(0));
    told.into_iter().flatten().map(now).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use std::io;

    /// An old device that closes the stream, one that does not know the time, and one that does.
    struct Three;

    #[async_trait]
    impl PeerNetwork for Three {
        fn linked(&self) -> Vec<DeviceId> {
            [1, 2, 3].map(|n| DeviceId([n; 16])).into()
        }

        async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
            let (near, mut far) = tokio::io::duplex(64);
            tokio::spawn(async move {
                assert_eq!(far.read_u8().await.unwrap(), StreamKind::Clock.byte());
                match device.0[0] {
                    1 => drop(far),
                    2 => far.write_u64(0).await.unwrap(),
                    _ => serve(Box::new(far)).await,
                }
            });
            Ok(Box::new(near))
        }
    }

    #[tokio::test]
    async fn members_that_know_the_time_tell_it() {
        let told = ask(&Three).await;
        let [told] = told[..] else { panic!("{told:?}") };
        assert!(clock::now().wall_ms.abs_diff(told) < 600_000, "{told}");
    }
}
