//! Keeps new tasks away while a restart waits for the running ones. Unlike the owner's order to drain, this is not
//! saved and expires by itself, so an abandoned restart cannot leave the device without work.
//!
//! A restart for a changed setting is in no hurry, and waits until the device is idle. It drains the device only to get
//! between short tasks, which could otherwise follow each other for hours without a gap.

use crate::event_loop::state::Driver;
use crate::handle::DriverHandle;
use rc_node_base::clock;
use rc_node_model::job::JobRef;
use rc_node_model::reports::DriverError;
use rc_node_model::routes::RestartDrainView;
use rc_scheduler::retention::AGENT_PERMISSION;
use rc_scheduler::service::is_replica;
use rc_scheduler::suspension::SuspensionCause;
use rc_scheduler::{Blocked, ExplanationRow, RerunCause, STOPPING, TaskTraits, TimeSpan, UnmetRequirement};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How long one request drains the device.
const DRAIN_TIME: Duration = Duration::from_secs(10);
/// A restart that waits for an idle device keeps new tasks away only while all running ones are younger than this.
const SHORT_TASK: TimeSpan = TimeSpan::from_secs(3);
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// The tasks that a restart waits for.
#[derive(Default)]
struct AwaitedWork {
    /// The tasks, without the resting ones.
    tasks: usize,
    /// The commands that the owner's policy has suspended.
    resting: usize,
    /// Whether one of these tasks has started more than [`SHORT_TASK`] ago.
    has_long_task: bool,
    /// The jobs to which these tasks belong.
    jobs: BTreeSet<u64>,
    /// These tasks or their jobs will bring further tasks that perhaps only this device can run, so it must not drain.
    needs_this_device: bool,
}

impl AwaitedWork {
    /// Whether all of it will probably end within seconds.
    const fn is_short(&self) -> bool {
        self.resting == 0 && !self.has_long_task
    }

    fn view(&self) -> RestartDrainView {
        let mut view = RestartDrainView::default();
        view.running = self.tasks;
        view.resting = self.resting;
        view
    }
}

impl DriverHandle {
    /// Makes the device accept no new tasks for some seconds. The device keeps accepting tasks if a running job needs it:
    /// the job would otherwise hang, or fail on devices that lack one of its programs.
    ///
    /// Returns the tasks that a restart would interrupt.
    pub async fn drain_for_restart(&self) -> Result<RestartDrainView, DriverError> {
        let work = self.query(|driver| awaited_work(driver)).await?;
        if self.is_needed_by(&work).await {
            return Ok(work.view());
        }

        Ok(self.drain_until(CancellationToken::new()).await?.view())
    }

    /// Like [`Self::drain_for_restart`], but the device stays drained only if it has no task left after a few seconds.
    pub async fn drain_if_idle(&self) -> Result<RestartDrainView, DriverError> {
        let work = self.query(|driver| awaited_work(driver)).await?;
        if !work.is_short() || self.is_needed_by(&work).await {
            return Ok(work.view());
        }

        let given_up = CancellationToken::new();
        let mut work = self.drain_until(given_up.clone()).await?;
        while work.tasks > 0 && work.is_short() {
            tokio::time::sleep(POLL_PAUSE).await;
            work = self.query(|driver| awaited_work(driver)).await?;
        }

        if !work.is_short() {
            given_up.cancel();
        }
        Ok(work.view())
    }

    async fn is_needed_by(&self, work: &AwaitedWork) -> bool {
        let mut is_needed = work.needs_this_device;
        for job in &work.jobs {
            is_needed = is_needed || self.device.programs.is_needed_by(*job).await;
        }
        is_needed
    }

    /// Starts one drain, which lasts for [`DRAIN_TIME`] unless it is given up. Returns the work at its start.
    async fn drain_until(&self, given_up: CancellationToken) -> Result<AwaitedWork, DriverError> {
        let node = self.clone();
        self.query(move |driver| {
            begin_drain(driver);
            tokio::spawn(async move {
                given_up.run_until_cancelled(tokio::time::sleep(DRAIN_TIME)).await;
                node.query(expire_drain).await
            });
            awaited_work(driver)
        })
        .await
    }
}

fn awaited_work(driver: &Driver) -> AwaitedWork {
    use RerunCause::{MissingInPipeline, MissingProgram, Placeholder};

    let view = driver.core.view();
    let mut work = AwaitedWork::default();
    let now = clock::now().mono;
    for (task, started_at) in driver.attempts.starts() {
        // The replicas of a service never end, so the restart does not wait for them.
        let Some(spec) = view.spec(task).filter(|spec| !is_replica(spec)) else { continue };
        if view.suspension_cause(task) == Some(SuspensionCause::Policy) {
            work.resting += 1;
            continue;
        }

        work.tasks += 1;
        work.has_long_task |= now.since(started_at) >= SHORT_TASK;
        // An agent is a task that runs a `map`. It submits the commands of that job, and ends only when they have run.
        work.needs_this_device |= spec.required_permissions.contains(AGENT_PERMISSION);

        // Only `job` is read from the traits, and it does not depend on this flag.
        let is_bulk = false;
        if let Some(job) = TaskTraits::in_job(spec, JobRef::of(spec).placement(), is_bulk).job {
            // If an earlier attempt lacked a program, the other commands of the job may need this device as well.
            let mut failures = view.record(task).into_iter().flat_map(|record| record.failures());
            work.needs_this_device |=
                failures.any(|(_, end)| matches!(end.cause(), Some(Placeholder | MissingProgram | MissingInPipeline)));
            work.jobs.insert(job);
        }
    }
    work
}

/// Whether a device refuses a task because its node is stopping, or is draining for a restart.
pub fn is_restart(unmet: &UnmetRequirement) -> bool {
    matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Draining, why } if why == STOPPING)
}

/// Whether some device will take the task once it has restarted. Such a task counts as queued, like a task that waits
/// for a busy device.
pub fn fits_after_restart(rows: &[ExplanationRow]) -> bool {
    let is_temporary =
        |unmet| is_restart(unmet) || matches!(unmet, &UnmetRequirement::Blocked { by: Blocked::Busy, .. });
    rows.iter().any(|row| row.unmet.iter().any(is_restart) && row.unmet.iter().all(is_temporary))
}

fn begin_drain(driver: &mut Driver) {
    driver.shutdown.restart_drains += 1;
    if driver.shutdown.restart_drains == 1 {
        // `update_capacity` blocks all new work while `restart_drains` is above 0.
        driver.update_capacity(driver.capacity.current().clone());
    }
}

/// Ends one drain. After the last one, the device accepts tasks again.
fn expire_drain(driver: &mut Driver) {
    driver.shutdown.restart_drains -= 1;
    if driver.shutdown.restart_drains > 0 {
        return;
    }

    let mut capacity = driver.capacity.current().clone();
    // A drain with another reason, such as the owner's order, must stay.
    if capacity.blocked_why.get(&Blocked::Draining).is_some_and(|why| why == STOPPING) {
        capacity.blocked.remove(&Blocked::Draining);
        capacity.blocked_why.remove(&Blocked::Draining);
        driver.update_capacity(capacity);
    }
}
