//! Finds the newest jobs of the cluster, however many tasks they have.
//!
//! The scheduler lists tasks, and at most 1,000 of them. After `rc-node exec --name backup …` and then a batch of 5,000
//! tasks, such a list has only tasks of the batch, and `rc-node jobs` would not show `backup`. So this module asks each
//! device for jobs instead. A device finds its open jobs among the records in its memory, which include all open tasks.
//! The records of ended tasks are on disk, so it finds those jobs in its [`JobStarts`](crate::aliases::JobStarts).
//!
//! A request is a [`JobQuery`], and the answer a list of [`JobStart`].

use crate::aliases::JobStart;
use crate::handle::NodeHandle;
use futures_util::future::join_all;
use rc_node_model::job::{JobId, JobRef};
use rc_node_model::reports::DriverError;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{JsonProtocol, StreamKind};
use rc_scheduler::{DeviceId, SchedulerView, Status};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;
use tokio::io::AsyncRead;

const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::Jobs, Duration::from_secs(2));
/// The highest limit of a query. Twice as many jobs fit into one answer.
const LIMIT_MAX: usize = 100;

/// A request for the newest open or ended jobs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct JobQuery {
    pub(super) ended: bool,
    /// The most single tasks, and the most other jobs.
    pub(super) limit: usize,
}

/// The answers of all devices.
pub(super) struct FoundJobs {
    /// The newest first. The caller must check their states: a device knows only the tasks that it stores, and takes a
    /// batch for ended when its first task has.
    pub(super) jobs: Vec<JobId>,
    /// Whether all connected devices have answered.
    pub(super) is_complete: bool,
}

/// Asks this device and the connected ones.
pub(super) async fn newest_jobs(node: &NodeHandle, query: JobQuery) -> Result<FoundJobs, DriverError> {
    let network = node.aliases().network();
    let asked = network.linked().into_iter().map(|device| PROTOCOL.ask::<_, Vec<JobStart>>(network, device, &query));
    let answers = join_all(asked).await;
    let is_complete = answers.iter().all(Result::is_ok);

    let mut starts = jobs_here(node, query).await?;
    starts.extend(answers.into_iter().flatten().flatten());
    Ok(FoundJobs { jobs: keep_newest(starts, query.limit).iter().map(JobStart::job).collect(), is_complete })
}

/// Answers one request of another member, whose kind was already read.
pub(crate) async fn serve(node: NodeHandle, peer: DeviceId, stream: Box<dyn PeerStream>) {
    let answer = |query| async move { jobs_here(&node, query).await.map_err(io::Error::other) };
    PROTOCOL.serve(peer, stream, answer).await;
}

async fn jobs_here(node: &NodeHandle, query: JobQuery) -> Result<Vec<JobStart>, DriverError> {
    let starts = if query.ended {
        let starts = node.aliases().index().job_starts.to_vec();
        node.query(move |driver| ended_jobs(driver.core.view(), starts)).await?
    } else {
        node.query(|driver| open_jobs(driver.core.view())).await?
    };
    Ok(keep_newest(starts, query.limit))
}

fn ended_jobs(view: SchedulerView<'_>, mut starts: Vec<JobStart>) -> Vec<JobStart> {
    starts.retain(|start| view.keeps(start.task) && view.status(start.task).is_some_and(Status::is_terminal));
    starts
}

/// The open tasks that belong to a job, and only one of each batch.
fn open_jobs(view: SchedulerView<'_>) -> Vec<JobStart> {
    let mut batches = BTreeSet::new();
    let mut found = Vec::new();
    for task in view.tasks() {
        let (Some(spec), Some(record)) = (view.spec(task), view.record(task)) else { continue };
        let job = JobRef::of(spec);
        if job.batch().is_some_and(|batch| batches.contains(&batch)) {
            continue;
        }
        let state = record.resolve();
        if state.status().is_terminal() {
            continue;
        }

        batches.extend(job.batch());
        let batch = job.id(task).batch();
        if batch.is_some() || job.is_single(task) {
            let submitted_ms = state.submitted.map_or(0, |submitted| submitted.wall_ms);
            found.push(JobStart { submitted_ms, task, batch });
        }
    }
    found
}

/// Keeps each job once, the newest first. Single tasks have a limit of their own, so that they hide no other job.
fn keep_newest(mut starts: Vec<JobStart>, limit: usize) -> Vec<JobStart> {
    starts.sort_unstable_by_key(|start| Reverse(*start));

    let mut singles = BTreeSet::new();
    let mut others = BTreeSet::new();
    starts.retain(|start| {
        let kept = if start.batch.is_some() { &mut others } else { &mut singles };
        kept.len() < limit.min(LIMIT_MAX) && kept.insert(start.job())
    });
    starts
}

/// Entry point for the fuzz targets: reads a request and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    let query: JobQuery = PROTOCOL.request.read_json(stream).await?;
    keep_newest(PROTOCOL.answer.read_json(stream).await?, query.limit);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{BatchId, TaskId};

    #[test]
    fn neither_the_tasks_of_a_job_nor_single_tasks_hide_an_older_job() {
        let start = |number: u8, batch: Option<u8>| JobStart {
            submitted_ms: number.into(),
            task: TaskId([number; 16]),
            batch: batch.map(|batch| BatchId([batch; 16])),
        };
        let singles = (10..20).map(|number| start(number, None));
        let commands = (20..30).map(|number| start(number, Some(2)));
        let starts = singles.chain(commands).chain([start(1, Some(1))]).collect();

        let expected = [start(29, Some(2)), start(19, None), start(18, None), start(1, Some(1))];
        assert_eq!(keep_newest(starts, 2), expected);
    }
}
