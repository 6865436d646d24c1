//! Records the node's metrics for [`MetricSeries`](super::series::MetricSeries) while it runs.

use super::series::{STEP, SeriesSample};
use super::state::AppState;
use rc_node_base::clock;
use rc_node_engine::handle::NodeApi;
use rc_node_telemetry::metrics::MetricsReport;
use tokio::time::{Instant, MissedTickBehavior};

impl<N: NodeApi> AppState<N> {
    /// Records the node's metrics until it stops.
    pub async fn record_series(self) {
        let mut before = None::<Box<MetricsReport>>;
        let mut at = Instant::now();
        let mut ticks = tokio::time::interval(STEP);
        // After a suspend, what was missed has no metrics.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let (Ok(now), Ok(peers)) = (self.node().metrics().await, self.node().peers().await) else { return };
            if let Some(before) = &before {
                let own = peers.iter().find(|peer| peer.me);
                let minutes = at.elapsed().as_secs_f64().max(1.0) / 60.0;
                let step =
                    SeriesSample { now: &now, before, minutes, own, has_readings: self.node().has_readings().await };
                self.series().add(&step, &peers, clock::now().wall_ms);
            }
            before = Some(now);
            at = Instant::now();
        }
    }
}
