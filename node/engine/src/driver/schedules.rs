//! Lists the schedules or the large batches whose records are on this device, with its place in line for each.
//! `service` acts on them.

use super::answer::{ReplySender, answer};
use super::report;
use super::system_tasks::SystemTasks;
use rc_node_base::clock;
use rc_node_model::reports::TaskReport;
use rc_scheduler::schedule::turn;
use rc_scheduler::{DeviceId, Incarnation, Liveness, MonoTime, SchedulerView};
use tokio::sync::{Mutex, Notify};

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
    /// Held by the runner, so that there is only one.
    pub(crate) running: Mutex<()>,
    /// Held while a user starts a run.
    pub(crate) starting: Mutex<()>,
}

/// The requests that wait until this device stores a schedule.
#[derive(Debug, Default)]
pub(super) struct ScheduleWatch {
    /// Each with the type of the tasks that it waits for.
    waits: Vec<(&'static str, ReplySender<LocalSchedules>)>,
    /// When the present incarnation was first seen here.
    since: Option<(Incarnation, MonoTime)>,
}

impl ScheduleWatch {
    /// Answers as soon as this device stores a schedule, so that a device without one is not woken to look for it.
    pub(super) fn wait(
        &mut self,
        task_type: &'static str,
        to: ReplySender<LocalSchedules>,
        view: SchedulerView<'_>,
        system_tasks: &SystemTasks,
    ) {
        let here = self.schedules(task_type, view, system_tasks);
        if here.stored.is_empty() {
            self.waits.push((task_type, to));
        } else {
            answer(to, Ok(here));
        }
    }

    /// A task that only stores something has arrived; it may be a schedule.
    pub(super) fn system_task_arrived(&mut self, view: SchedulerView<'_>, system_tasks: &SystemTasks) {
        for (task_type, to) in std::mem::take(&mut self.waits) {
            if !to.is_closed() {
                self.wait(task_type, to, view, system_tasks);
            }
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
            let turn = turn(view.me(), others.iter().copied(), report.id);
            (report, turn)
        };
        let stored = open.into_iter().map(place).collect();
        LocalSchedules { stored, since, is_synced: view.is_synced() }
    }
}
