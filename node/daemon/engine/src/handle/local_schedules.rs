//! Lists the schedules or the large batches whose records are on this device, with its place in line for each.
//! Their runners act on them.

use super::NodeHandle;
use rc_node_base::clock;
use rc_node_driver::event_loop::state::Driver;
use rc_node_driver::handle::answer::{ReplySender, answer};
use rc_node_driver::hooks::TaskObserver;
use rc_node_driver::report;
use rc_node_driver::tasks::system_tasks::SystemTasks;
use rc_node_model::catalog::{LARGE_BATCH_KEPT_AS, SCHEDULE_KEPT_AS, version_of};
use rc_node_model::reports::{DriverError, TaskReport};
use rc_scheduler::schedule::turn;
use rc_scheduler::service::is_on_standby;
use rc_scheduler::{DeviceId, Incarnation, Liveness, MonoTime, SchedulerView};
use tokio::sync::{Mutex, Notify};

/// The turn of a device that is so far back in line that it does not look at a schedule.
pub(crate) const ON_STANDBY: usize = usize::MAX;

/// The schedules that this device stores.
#[derive(Debug)]
pub struct LocalSchedules {
    /// The open tasks that store them, and the number of online devices that act on each before this one.
    pub stored: Vec<(TaskReport, usize)>,
    /// The beginning of its incarnation, or a later time: before that, it may have missed something.
    pub since: MonoTime,
    /// It has learned what the others did meanwhile.
    pub is_synced: bool,
}

/// Shared by the schedule runner of a node and everything that stores schedules on it.
#[derive(Debug, Default)]
pub(crate) struct ScheduleSignals {
    /// Notified when a schedule was stored through this node.
    pub(crate) stored: Notify,
    /// Held while a user starts a run.
    pub(crate) starting: Mutex<()>,
}

/// The requests that wait until this device stores a schedule.
#[derive(Debug, Default)]
pub(crate) struct ScheduleWatch {
    /// Each with the type of the tasks that it waits for.
    waits: Vec<(&'static str, ReplySender<LocalSchedules>)>,
    /// When the present incarnation was first seen here.
    since: Option<(Incarnation, MonoTime)>,
}

impl ScheduleWatch {
    /// Answers as soon as this device stores a schedule, so that a device without one is not woken to look for it.
    pub(crate) fn wait(
        &mut self,
        task_type: &'static str,
        to: ReplySender<LocalSchedules>,
        view: SchedulerView<'_>,
        system_tasks: &SystemTasks,
    ) {
        let here = self.schedules(task_type, view, system_tasks);
        let is_removal = |report: &TaskReport| {
            let stored = report.spec.as_ref().and_then(|spec| version_of(report.id, task_type, &spec.extra));
            stored.is_some_and(|(_, version)| version.is_removal)
        };
        if here.stored.iter().all(|(report, _)| is_removal(report)) {
            self.waits.push((task_type, to));
        } else {
            answer(to, Ok(here));
        }
    }

    fn schedules(&mut self, task_type: &str, view: SchedulerView<'_>, system_tasks: &SystemTasks) -> LocalSchedules {
        let now = clock::now();
        let incarnation = view.incarnation();
        let since = match self.since {
            Some((of, since)) if of == incarnation => since,
            _ => now.mono,
        };
        self.since = Some((incarnation, since));

        let is_online = |device: DeviceId| {
            let mut peers = view.peers();
            peers.any(|peer| peer.device == device && peer.liveness == Liveness::Online)
        };
        let reports = system_tasks.of_type(view, task_type).filter_map(|task| report::kept(view, task, now));
        let open: Vec<_> = reports.filter(|report| !report.status.is_terminal()).collect();

        // Most devices store no schedule, and need not look at the others.
        let others: Vec<_> = match open[..] {
            [] => Vec::new(),
            _ => view.members().replica_hosts().filter(|device| is_online(*device)).collect(),
        };
        let place = |report: TaskReport| {
            let is_far_back = task_type == SCHEDULE_KEPT_AS && is_on_standby(view, report.id);
            let turn = if is_far_back { ON_STANDBY } else { turn(view.me(), others.iter().copied(), report.id) };
            (report, turn)
        };

        let stored = open.into_iter().map(place).collect();
        LocalSchedules { stored, since, is_synced: view.is_synced() }
    }
}

impl TaskObserver for ScheduleWatch {
    /// A task that only stores something has arrived; it may be a schedule.
    fn system_task_arrived(&mut self, view: SchedulerView<'_>, system_tasks: &SystemTasks) {
        for (task_type, to) in std::mem::take(&mut self.waits) {
            if !to.is_closed() {
                self.wait(task_type, to, view, system_tasks);
            }
        }
    }
}

impl NodeHandle {
    /// The schedules that this device stores; waits until there is one.
    #[doc(hidden)]
    pub async fn schedules(&self) -> Result<LocalSchedules, DriverError> {
        self.driver.call(|driver, to| wait_for_stored(driver, SCHEDULE_KEPT_AS, to)).await
    }

    /// The open large batches that this device stores; waits until there is one.
    pub(crate) async fn large_batches(&self) -> Result<LocalSchedules, DriverError> {
        self.driver.call(|driver, to| wait_for_stored(driver, LARGE_BATCH_KEPT_AS, to)).await
    }
}

fn wait_for_stored(driver: &mut Driver, task_type: &'static str, to: ReplySender<LocalSchedules>) {
    let tasks = &mut driver.tasks;
    tasks.observers.get::<ScheduleWatch>().wait(task_type, to, driver.core.view(), &tasks.system_tasks);
}
