//! Lists the schedules or the large batches whose records are on this device, with its place in line for each.
//! `api/routes` acts on them.

use super::handle::{DriverError, Handle, TaskReport};
use super::report;
use super::request::{Answer, Request, answer};
use super::run::Driver;
use crate::base::clock;
use crate::running::conventions::{LARGE_BATCH_KEPT_AS, SCHEDULE_KEPT_AS};
use rc_scheduler::schedule::turn;
use rc_scheduler::{DeviceId, Incarnation, Liveness, Mono};

/// The schedules that this device stores.
#[derive(Debug)]
pub struct Schedules {
    /// The open tasks that store them, and the number of online devices that act on each before this one.
    pub stored: Vec<(TaskReport, usize)>,
    /// The beginning of its incarnation, or a later time: before that, it may have missed something.
    pub since: Mono,
    /// It has learned what the others did meanwhile.
    pub is_synced: bool,
}

/// The requests that wait until this device stores a schedule.
#[derive(Debug, Default)]
pub(super) struct ScheduleWatch {
    /// Each with the type of the tasks that it waits for.
    waits: Vec<(&'static str, Answer<Schedules>)>,
    /// When the present incarnation was first seen here.
    since: Option<(Incarnation, Mono)>,
}

impl Driver {
    /// Answers as soon as this device stores a schedule, so that a device without one is not woken to look for it.
    pub(super) fn wait_for_schedules(&mut self, task_type: &'static str, to: Answer<Schedules>) {
        let here = self.schedules(task_type);
        if here.stored.is_empty() {
            self.schedule_watch.waits.push((task_type, to));
        } else {
            answer(to, Ok(here));
        }
    }

    /// A task that only stores something has arrived; it may be a schedule.
    pub(super) fn keeper_arrived(&mut self) {
        for (task_type, to) in std::mem::take(&mut self.schedule_watch.waits) {
            if !to.is_closed() {
                self.wait_for_schedules(task_type, to);
            }
        }
    }

    fn schedules(&mut self, task_type: &str) -> Schedules {
        let (view, now) = (self.core.view(), clock::now());
        let incarnation = view.incarnation();
        let since = match self.schedule_watch.since {
            Some((of, since)) if of == incarnation => since,
            _ => now.mono,
        };
        self.schedule_watch.since = Some((incarnation, since));
        let is_online = |device: DeviceId| {
            let mut peers = view.peers();
            peers.any(|peer| peer.device == device && peer.liveness == Liveness::Online)
        };
        let reports = self.keepers.of_type(view, task_type).filter_map(|task| report::kept(view, task, now));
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
        Schedules { stored, since, is_synced: view.is_synced() }
    }
}

impl Handle {
    /// The schedules that this device stores; waits until there is one.
    pub async fn schedules(&self) -> Result<Schedules, DriverError> {
        self.ask(|answer| Request::Schedules { task_type: SCHEDULE_KEPT_AS, answer }).await
    }

    /// The same for the large batches that have not ended.
    pub(crate) async fn large_batches(&self) -> Result<Schedules, DriverError> {
        self.ask(|answer| Request::Schedules { task_type: LARGE_BATCH_KEPT_AS, answer }).await
    }
}
