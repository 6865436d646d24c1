//! Simulates what would happen to tasks: runs the scheduler in virtual time with the cluster's current devices and
//! tasks.
//!
//! The running time of a task comes from records of finished tasks. Without a record, its timeout is the upper bound,
//! and the result says so. Messages and disk writes take one millisecond each, attempts succeed, and sensors keep their
//! values; only working hours and pauses with a known end are simulated. The simulation changes nothing and asks no
//! other device.

mod cluster;
mod setup;
#[cfg(test)]
mod tests;
mod times;

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::task_list::open_statuses;
use rc_node_base::clock;
use rc_node_model::api::{DeviceNames, ForecastView, SimulateRequest, SimulateView};
use rc_node_model::catalog::only_stores;
use rc_node_model::forecast::{ClusterForecast, ForecastChanges, ForecastError, TASKS_MAX};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::{PeerReport, TaskReport};
use rc_scheduler::DeviceId;
use setup::forecast;
use std::collections::HashSet;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A simulation uses a whole CPU core for seconds, so only one runs at a time.
static TURN: Semaphore = Semaphore::const_new(1);

/// Simulates what would happen to tasks.
pub struct ForecastOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> ForecastOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> ForecastOperations<'_, N> {
    /// Simulates the cluster's tasks as it is, and with the changes in the request.
    pub async fn simulate(&self, request: SimulateRequest) -> Result<SimulateView, ApiProblem> {
        let names = self.cluster.names_now().await;
        let peers = Arc::new(self.cluster.node().peers().await?);
        let capacity = |device: DeviceId| {
            let peer = peers.iter().find(|peer| peer.id == device)?;
            Some(peer.record.clone()?.capacity)
        };
        let asked = request.resolve(&|text| names.find(text), &capacity)?;
        let limit = u32::try_from(2 * TASKS_MAX).unwrap_or(u32::MAX);
        let (mut reports, _) = self.cluster.node().list(limit, Vec::new()).await?;

        // Waiting tasks may be older than all recently ended ones, so they are listed separately.
        let known: HashSet<_> = reports.iter().map(|report| report.id).collect();
        let (waiting, _) = self.cluster.node().list(limit, open_statuses()).await?;
        reports.extend(waiting.into_iter().filter(|report| !known.contains(&report.id)));
        reports.retain(|report| !only_stores(report));

        let reports = Arc::new(reports);
        let now = clock::now().wall_ms;
        let _turn = TURN.acquire().await;
        let plain = ForecastChanges { replay: asked.replay, ..ForecastChanges::default() };
        let as_it_is = play(&peers, &reports, plain.clone(), now).await?;
        let changed = if asked == plain { None } else { Some(play(&peers, &reports, asked.clone(), now).await?) };
        let names = SimulatedNames { names: &names, asked: &asked };

        Ok(SimulateView {
            recorded_makespan: asked.replay.map(|_| recorded(&as_it_is, &reports)),
            more: reports.len() > as_it_is.tasks.len() && as_it_is.tasks.len() == TASKS_MAX,
            as_it_is: ForecastView::new(&as_it_is, &names),
            changed: changed.map(|forecast| ForecastView::new(&forecast, &names)),
        })
    }
}

async fn play(
    peers: &Arc<Vec<PeerReport>>,
    reports: &Arc<Vec<TaskReport>>,
    asked: ForecastChanges,
    now: u64,
) -> Result<ClusterForecast, ApiProblem> {
    let peers = Arc::clone(peers);
    let reports = Arc::clone(reports);
    let played = tokio::task::spawn_blocking(move || forecast(&peers, &reports, &asked, now)).await;
    let problem = |error: ForecastError| ApiProblem::new(ErrorCode::InvalidRequest, error.to_string());
    played.map_err(|error| ApiProblem::new(ErrorCode::InvalidRequest, error.to_string()))?.map_err(problem)
}

/// The time from the first submission to the last end, as recorded.
fn recorded(forecast: &ClusterForecast, reports: &[TaskReport]) -> f64 {
    let of = |report: &&TaskReport| forecast.tasks.iter().any(|task| task.task == report.id);
    let played: Vec<_> = reports.iter().filter(of).collect();
    let first = played.iter().map(|report| report.submitted_wall_ms).filter(|ms| *ms > 0).min().unwrap_or(0);
    let last = played.iter().filter_map(|report| Some(report.outcome.as_ref()?.finished_wall_ms)).max().unwrap_or(0);
    last.saturating_sub(first) as f64 / 1_000.0
}

/// Names of real devices, and of the added ones.
struct SimulatedNames<'a, M> {
    names: &'a M,
    asked: &'a ForecastChanges,
}

impl<M: DeviceNames> DeviceNames for SimulatedNames<'_, M> {
    fn name(&self, device: DeviceId) -> String {
        match setup::extra_of(device) {
            Some(number) if number < self.asked.add.len() => {
                let name = &self.asked.add[number].capacity.name;
                // Several devices may be added with one name.
                match self.asked.add[..number].iter().filter(|before| before.capacity.name == *name).count() {
                    0 => name.clone(),
                    before => format!("{name} ({})", before + 1),
                }
            }
            _ => self.names.name(device),
        }
    }
}
