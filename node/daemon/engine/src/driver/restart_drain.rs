//! Keeps new tasks away while a restart waits for the running ones. Unlike the owner's order to drain, this is not
//! saved and expires by itself, so an abandoned restart cannot leave the device without work.

use super::NodeHandle;
use super::state::Driver;
use rc_node_model::reports::DriverError;
use rc_node_model::task_data::job_place;
use rc_scheduler::retention::AGENT_PERMISSION;
use rc_scheduler::service::is_replica;
use rc_scheduler::suspension::SuspensionCause;
use rc_scheduler::{Blocked, ExplanationRow, RerunCause, STOPPING, TaskTraits, UnmetRequirement};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long one request drains the device.
const DRAIN_TIME: Duration = Duration::from_secs(10);

/// The tasks that a restart waits for.
#[derive(Default)]
struct AwaitedWork {
    tasks: usize,
    jobs: BTreeSet<u64>,
    /// Further tasks will follow that may run nowhere else.
    needs_this_device: bool,
}

impl NodeHandle {
    /// Accepts no new tasks for some seconds, unless a running job would then hang, or fail on the other devices.
    /// Returns the number of tasks that a restart would interrupt.
    #[doc(hidden)]
    pub async fn drain_for_restart(&self) -> Result<usize, DriverError> {
        let work = self.query(|driver| awaited_work(driver)).await?;
        let mut is_needed = work.needs_this_device;
        for job in work.jobs {
            is_needed = is_needed || self.commands().programs.is_needed_by(job).await;
        }
        if is_needed {
            return Ok(work.tasks);
        }

        let node = self.clone();
        self.query(move |driver| begin_drain(driver, node)).await
    }
}

fn awaited_work(driver: &Driver) -> AwaitedWork {
    use RerunCause::{MissingInPipeline, MissingProgram, Placeholder};

    let view = driver.core.view();
    let mut work = AwaitedWork::default();
    for task in driver.attempts.tasks() {
        // Replicas never end.
        let Some(spec) = view.spec(task).filter(|spec| !is_replica(spec)) else { continue };
        // A suspension by the owner's policy can last for days, and the restart may be meant to end it.
        if view.suspension_cause(task) == Some(SuspensionCause::Policy) {
            continue;
        }

        work.tasks += 1;
        // An agent waits for tasks of its own.
        work.needs_this_device |= spec.required_permissions.contains(AGENT_PERMISSION);

        if let Some(job) = TaskTraits::in_job(spec, job_place(spec), false).job {
            let mut failures = view.record(task).into_iter().flat_map(|record| record.failures());
            work.needs_this_device |=
                failures.any(|(_, end)| matches!(end.cause(), Some(Placeholder | MissingProgram | MissingInPipeline)));
            work.jobs.insert(job);
        }
    }
    work
}

/// Whether this obstacle ends with the device's restart.
pub(crate) fn is_restart(unmet: &UnmetRequirement) -> bool {
    matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Draining, why } if why == STOPPING)
}

/// Whether some device will take the task once it has restarted. Such a task counts as queued, like a task that waits
/// for a busy device.
pub(crate) fn fits_after_restart(rows: &[ExplanationRow]) -> bool {
    let is_temporary =
        |unmet| is_restart(unmet) || matches!(unmet, &UnmetRequirement::Blocked { by: Blocked::Busy, .. });
    rows.iter().any(|row| row.unmet.iter().any(is_restart) && row.unmet.iter().all(is_temporary))
}

/// Starts one drain, and returns the number of tasks that a restart would interrupt.
fn begin_drain(driver: &mut Driver, node: NodeHandle) -> usize {
    driver.shutdown.restart_drains += 1;
    if driver.shutdown.restart_drains == 1 {
        driver.update_capacity(driver.capacity.current().clone());
    }

    tokio::spawn(async move {
        tokio::time::sleep(DRAIN_TIME).await;
        node.query(expire_drain).await
    });
    awaited_work(driver).tasks
}

/// Ends one drain. After the last one, the device accepts tasks again.
fn expire_drain(driver: &mut Driver) {
    driver.shutdown.restart_drains -= 1;
    if driver.shutdown.restart_drains > 0 {
        return;
    }

    let mut capacity = driver.capacity.current().clone();
    if capacity.blocked_why.get(&Blocked::Draining).is_some_and(|why| why == STOPPING) {
        capacity.blocked.remove(&Blocked::Draining);
        capacity.blocked_why.remove(&Blocked::Draining);
        driver.update_capacity(capacity);
    }
}
