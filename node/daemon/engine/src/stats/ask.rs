//! Asks all devices that are online for their share of the counts, and merges the answers.

use super::exchange::{DeviceStats, ShareAsk, StatsCollector};
use rc_node_base::clock;
use rc_node_model::reports::{DriverError, PeerReport};
use rc_node_model::states::DeviceState;
use rc_node_model::stats::report::{StatsAsk, StatsReport};
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::JoinSet;

/// Number of rounds: if a device is lost in the first one, the others are asked again, so that they count its share.
const ROUNDS: usize = 2;

/// A device that has run for less than the period only had slots for that time.
fn slot_ms(slots: u32, ran_ms: Option<u64>, period_ms: u64) -> u64 {
    u64::from(slots).saturating_mul(ran_ms.map_or(period_ms, |ran_ms| ran_ms.min(period_ms)))
}

impl StatsCollector {
    pub(crate) async fn ask_all(&self, ask: StatsAsk, peers: Vec<PeerReport>) -> Result<StatsReport, DriverError> {
        let to_wall_ms = clock::now().wall_ms;
        let period_ms = u64::try_from(ask.period.as_millis()).unwrap_or(u64::MAX);
        let from_wall_ms = to_wall_ms.saturating_sub(period_ms);
        let is_here = |peer: &&PeerReport| peer.me || DeviceState::answers(peer.state);
        let mut present: BTreeSet<_> = peers.iter().filter(is_here).map(|peer| peer.id).collect();
        let mut shares = BTreeMap::new();

        for _ in 0..ROUNDS {
            let ask = ShareAsk { from_wall_ms, to_wall_ms, by: ask.by, present: present.clone() };
            let mut round = JoinSet::new();
            for device in present.clone() {
                let counter = self.clone();
                let ask = ask.clone();
                round.spawn(async move { (device, counter.share_of(device, &ask).await) });
            }

            shares = BTreeMap::new();
            while let Some(Ok((device, share))) = round.join_next().await {
                match share {
                    Ok(share) => drop(shares.insert(device, share)),
                    Err(DriverError::Stopping) if device == self.me() => return Err(DriverError::Stopping),
                    Err(error) => {
                        tracing::debug!(%device, %error, "did not return its counts");
                        present.remove(&device);
                    }
                }
            }

            if shares.len() == ask.present.len() {
                break;
            }
        }

        let mut report = StatsReport { from_wall_ms, to_wall_ms, by: ask.by, ..StatsReport::default() };
        for (device, DeviceStats { counts, partial, .. }) in &shares {
            report.counts.merge(counts);
            report.partial.extend(partial.then_some(*device));
        }

        for peer in &peers {
            let slots = peer.record.as_ref().map(|record| record.capacity.max_concurrent_tasks);
            match (shares.get(&peer.id), slots) {
                (Some(share), Some(slots)) => {
                    report.slot_ms.insert(peer.id, slot_ms(slots, share.ran_ms, period_ms));
                }
                (Some(_), None) => {}
                (None, _) => report.silent.push(peer.id),
            }
        }
        Ok(report)
    }
}

#[cfg(test)]
mod tests {
    use super::slot_ms;

    #[test]
    fn slot_time_is_limited_by_the_time_that_a_device_has_run() {
        assert_eq!(slot_ms(5, Some(60_000), 86_400_000), 300_000, "a minute old");
        assert_eq!(slot_ms(5, Some(86_400_000), 60_000), 300_000, "a day old");
        assert_eq!(slot_ms(5, None, 60_000), 300_000);
    }
}
