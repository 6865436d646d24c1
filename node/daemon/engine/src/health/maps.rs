//! Judges the jobs of `map` by their files. A task that has completed says nothing about whether its result is written.

use super::tasks::short;
use crate::handle::NodeApi;
use crate::jobs::{MapJob, as_map_job};
use crate::operations::ClusterOperations;
use rc_node_model::api::{BatchView, TroubleKind, TroubleSeverity, TroubleView};
use rc_node_model::catalog::MAP_JOB_KEPT_AS;
use rc_node_model::health::trouble;
use rc_node_model::job::JobId;
use rc_node_model::problem::ApiProblem;
use rc_scheduler::BatchId;
use std::collections::BTreeSet;

/// Most jobs that are looked at, the newest first.
const EXAMINED_MAX: usize = 20;

/// Whether a later run of the same command has taken over the files of a job. A run that has failed counts only if it
/// is `reported` itself.
pub(super) async fn is_superseded<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    job: &MapJob,
    view: &BatchView,
    reported: &[TroubleView],
) -> bool {
    let mut later = cluster.newest_batches().await.unwrap_or_default();
    later.retain(|batch| job.progress.label.is_some() && batch.to_string() > view.batch_id);
    for batch in later.into_iter().rev().take(EXAMINED_MAX) {
        let Ok((Some(other), run)) = as_map_job(cluster, batch).await else { continue };
        let resumes = other.progress.resumes && run.total >= view.total;
        let is_same = other.progress.label == job.progress.label && (resumes || run.description == view.description);
        let is_reported = reported.iter().any(|it| it.batch_id.as_ref() == Some(&run.batch_id));
        if is_same && (is_reported || run.completed == run.total) {
            return true;
        }
    }
    false
}

/// Adds the ended jobs whose results wait for `attach`. A job that has failed in part stays one trouble.
pub(super) async fn add_waiting_results<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    found: &mut Vec<TroubleView>,
) -> Result<(), ApiProblem> {
    let (notes, _) = cluster.node().open_of(MAP_JOB_KEPT_AS.to_owned()).await?;
    let jobs: BTreeSet<BatchId> = notes.iter().filter_map(|note| JobId::of(note).batch()).collect();
    for id in jobs.into_iter().rev().take(EXAMINED_MAX) {
        let Ok((Some(job), view)) = as_map_job(cluster, id).await else { continue };
        if !view.is_over() || view.completed <= job.progress.completed as usize {
            continue;
        }
        let Some((line, device)) = job.attach_line(cluster, &view).await.zip(job.device.clone()) else { continue };

        let advice = format!("`{line}` on {device} writes the results");
        let waiting = match found.iter().position(|it| it.batch_id.as_ref() == Some(&view.batch_id)) {
            Some(at) => {
                found[at].advice += &format!("; {advice}");
                at
            }
            None if is_superseded(cluster, &job, &view, &[]).await => continue,
            None => {
                let name = short(view.name.as_ref().or(view.description.as_ref()).unwrap_or(&view.batch_id));
                let mut new = trouble(TroubleKind::ResultsWaiting, TroubleSeverity::Note, &name);
                new.key = Some(format!("{id} {}", job.progress.number));
                new.batch_id = Some(view.batch_id);
                found.push(new.saying(format!("the results of {name} are not written yet"), "", advice));
                found.len() - 1
            }
        };
        found[waiting].attach_line = Some(line);
        found[waiting].remedy_device = Some(device);
    }
    Ok(())
}
