//! Measures how much a replica's program is needed, and how much CPU time it uses.

use std::time::Duration;

use rc_scheduler::service::{DemandForecast, LOAD_WINDOW_MS, ReplicaLoad};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::hub::SlotState;
use crate::replica::LocalReplica;

const WINDOW: Duration = Duration::from_millis(LOAD_WINDOW_MS);
/// Looks at the connections for one measurement of the load.
const SAMPLES: u32 = 25;
/// The same for a forecast, in which the error of few samples would hide a trend.
const FORECAST_SAMPLES: u32 = 125;

impl LocalReplica {
    /// Publishes for how much of the time a client waits for the program, which has taken `start_time` to become ready.
    pub(crate) async fn measure_load(&self, start_time: Duration) -> ! {
        let mut forecast = self.slot.options.scale_ahead.then(|| DemandForecast::new(start_time.as_millis() as u64));
        let samples = if forecast.is_some() { FORECAST_SAMPLES } else { SAMPLES };
        let may_change = |it: &SlotState| it.load.is_some_and(|load| load != ReplicaLoad::Quiet || it.connections > 0);

        let mut states = self.slot.state.subscribe();
        loop {
            let paused_at = Instant::now();
            drop(states.wait_for(may_change).await);
            let pause = paused_at.elapsed();

            let mut busy = 0;
            for _ in 0..samples {
                sleep(WINDOW / samples).await;
                busy += u64::from(self.slot.accepted.is_working());
            }
            let percent = 100 * busy / u64::from(samples);

            let load = match &mut forecast {
                Some(forecast) => {
                    forecast.add_pause(pause.as_millis() as u64);
                    forecast.measure(percent, self.slot.state.borrow().ready_replicas)
                }
                None => ReplicaLoad::of_percent(percent),
            };
            if self.slot.state.borrow().load != Some(load) {
                self.publish(|state| state.load = state.load.and(Some(load)));
            }
        }
    }

    /// Notes the CPU usage of a replica that may move. `cpu_micros` reads the program's CPU time so far, and may block.
    pub async fn measure_cpu(&self, cpu_micros: impl FnOnce() -> Option<u64> + Clone + Send + 'static) -> ! {
        let mut before = 0;
        while self.slot.options.move_after.is_some() {
            sleep(WINDOW).await;
            let Ok(Some(now)) = spawn_blocking(cpu_micros.clone()).await else { continue };

            // A microsecond in each millisecond is a thousandth of a core.
            let cpu_milli = u32::try_from(now.saturating_sub(before) / LOAD_WINDOW_MS).unwrap_or(u32::MAX);
            self.slot.state.send_modify(|state| state.cpu_milli = cpu_milli);
            before = now;
        }
        std::future::pending().await
    }
}
