//! Tells other devices the time, and asks them for it, because this device's clock may be wrong.
//!
//! A request is one byte ([`StreamKind::Clock`]). The answer is the time in milliseconds since 1970, eight bytes, big-endian; 0 if
//! the asked device does not know it either.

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
/// Pause between two comparisons while this device uses a later time than its own: that clock may be the wrong one.
const BORROWED_AGAIN: Duration = Duration::from_secs(60);
/// Pause between two looks at whether the clock has jumped.
const JUMP_PAUSE: Duration = Duration::from_secs(5);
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

/// Asks the connected members a few times, and until one tells the time if this device's clock is not set. Begins anew
/// whenever the clock jumps.
/// `has_members`: the cluster has other members, so [`confirmed`](clock::confirmed) waits for them from now on.
pub fn learn(network: Weak<dyn PeerNetwork>, has_members: bool) -> impl Future<Output = ()> + Send {
    if has_members {
        clock::expect_confirmation();
    }
    ask_repeatedly(network)
}

async fn ask_repeatedly(weak: Weak<dyn PeerNetwork>) {
    let mut pause = PAUSE_FIRST;
    let mut again = AGAIN.into_iter();
    loop {
        let Some(network) = weak.upgrade() else { return };
        let is_alone = network.linked().is_empty();
        let told = ask(&*network).await;
        drop(network);
        if clock::has_jumped() {
            (pause, again) = (PAUSE_FIRST, AGAIN.into_iter());
        }
        clock::compare(&told);

        let wait = if clock::is_confirmation_awaited() {
            PAUSE_FIRST
        } else if is_alone || clock::known_ms().is_none() {
            let longer = (pause * 5 / 4).min(PAUSE_MAX);
            std::mem::replace(&mut pause, longer)
        } else if clock::corrected_ms().is_some_and(|used_ms| used_ms > clock::system_ms()) {
            again.next().map_or(BORROWED_AGAIN, |next| next.min(BORROWED_AGAIN))
        } else {
            again.next().unwrap_or(Duration::MAX)
        };
        sleep_unless_clock_jumps(wait, &weak).await;
    }
}

/// Also ends when the node has stopped.
async fn sleep_unless_clock_jumps(mut left: Duration, network: &Weak<dyn PeerNetwork>) {
    while !left.is_zero() && !clock::has_jumped() && network.strong_count() > 0 {
        sleep(left.min(JUMP_PAUSE)).await;
        left = left.saturating_sub(JUMP_PAUSE);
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
pub async fn ask(network: &dyn PeerNetwork) -> Vec<u64> {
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

    /// A device that closes the stream, one that does not know the time, and one that does.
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
