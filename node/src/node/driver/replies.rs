//! Turns replies of the scheduler into answers to the pending requests.

use super::handle::{Accepted, DriverError};
use super::report;
use super::request::{Pending, answer};
use super::run::Driver;
use super::users::is_users;
use crate::base::clock;
use rc_scheduler::{CommandId, Record, Reply};

impl Driver {
    pub(super) fn handle_reply(&mut self, id: CommandId, reply: Reply) {
        let Some(pending) = self.pending.remove(&id) else { return };
        let (view, now) = (self.core.view(), clock::now());
        match (pending, reply) {
            (Pending::Submit(to), Reply::Accepted { tasks, disks, least }) => {
                // The later parts of a large batch are submitted by the node.
                let part = |task| view.spec(task).and_then(|spec| spec.batch?.batch.part());
                let own = tasks.iter().rev().copied().find(|task| is_users(view, *task) && part(*task) <= Some(1));
                self.last_accepted = own.or(self.last_accepted);
                answer(to, Ok(Accepted { tasks, disks, least }));
            }
            (Pending::Cancel(to), Reply::Status(_, status)) => answer(to, Ok(status)),
            (Pending::Cancel(to), Reply::Found(found)) => {
                answer(to, Ok(Record::from_facts(found.facts).resolve().status()));
            }
            (Pending::Task(to), Reply::Found(found)) => answer(to, Ok(report::found(view, found, now))),
            (Pending::History(to), Reply::Found(found)) => {
                answer(to, Ok(report::history(&Record::from_facts(found.facts))));
            }
            (Pending::Explain(to), Reply::Found(found)) => {
                let explained = report::explain(view, found.task, &Record::from_facts(found.facts), found.live);
                answer(to, explained.ok_or(DriverError::NotFound));
            }
            (Pending::Find(to), Reply::Tasks { tasks, .. }) => {
                answer(to, Ok(tasks.into_iter().map(|found| found.task).collect()));
            }
            (Pending::List(to), Reply::Tasks { tasks, silent, .. }) => {
                let mut rows: Vec<_> = tasks.into_iter().map(|found| report::found(view, found, now)).collect();
                rows.sort_by_key(report::newest_first);
                answer(to, Ok((rows, silent)));
            }
            (Pending::Batch(to), Reply::Batch { found, silent }) => answer(to, Ok((found, silent))),
            (Pending::Batches(to), Reply::Batches { batches, silent, .. }) => answer(to, Ok((batches, silent))),
            (pending, reply) => fail(pending, why_not(reply)),
        }
    }
}

fn why_not(reply: Reply) -> DriverError {
    match reply {
        Reply::Refused(refusal) => DriverError::Refused(refusal),
        Reply::Unknown(silent) => DriverError::Unknown(silent),
        _ => DriverError::NotFound,
    }
}

fn fail(pending: Pending, error: DriverError) {
    match pending {
        Pending::Submit(to) => answer(to, Err(error)),
        Pending::Cancel(to) => answer(to, Err(error)),
        Pending::Task(to) => answer(to, Err(error)),
        Pending::History(to) => answer(to, Err(error)),
        Pending::Explain(to) => answer(to, Err(error)),
        Pending::Find(to) => answer(to, Err(error)),
        Pending::List(to) => answer(to, Err(error)),
        Pending::Batch(to) => answer(to, Err(error)),
        Pending::Batches(to) => answer(to, Err(error)),
    }
}
