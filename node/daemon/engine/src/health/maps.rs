//! Judges the jobs of `map` by their files. A task that has completed says nothing about whether its result is written.

use super::tasks::short;
use crate::handle::NodeApi;
use crate::jobs::{FetchLine, Job};
use crate::operations::ClusterOperations;
use rc_node_model::api::{TroubleKind, TroubleSeverity, TroubleView};
use rc_node_model::health::trouble;
use rc_node_model::problem::ApiProblem;

/// Most jobs that are looked at, the newest first.
const EXAMINED_MAX: usize = 20;

/// Whether a later run of the same command has taken over the files of a job. A run that has failed counts only if it
/// is `reported` itself.
pub(super) async fn is_superseded<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    job: &Job,
    reported: &[TroubleView],
) -> bool {
    if !job.can_be_superseded() {
        return false;
    }

    let mut later = cluster.newest_batches().await.unwrap_or_default();
    later.retain(|batch| batch.to_string() > job.view.batch_id);
    for batch in later.into_iter().rev().take(EXAMINED_MAX) {
        let Ok(run) = Job::load(cluster, batch).await else { continue };
        let is_reported = reported.iter().any(|it| it.batch_id.as_ref() == Some(&run.view.batch_id));
        if run.repeats(job) && (is_reported || run.view.completed == run.view.total) {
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
    for id in Job::held(cluster).await?.into_iter().rev().take(EXAMINED_MAX) {
        let Some(job) = Job::load(cluster, id).await.ok().filter(Job::has_unwritten_results) else { continue };
        let Some(FetchLine { line, device: Some(device) }) = job.fetch_line(cluster).await else { continue };
        let view = &job.view;

        let advice = format!("`{line}` on {device} writes the results");
        let waiting = match found.iter().position(|it| it.batch_id.as_ref() == Some(&view.batch_id)) {
            Some(at) => {
                found[at].advice += &format!("; {advice}");
                at
            }
            None if is_superseded(cluster, &job, &[]).await => continue,
            None => {
                let name = short(view.name.as_ref().or(view.description.as_ref()).unwrap_or(&view.batch_id));
                let mut new = trouble(TroubleKind::ResultsWaiting, TroubleSeverity::Note, &name);
                new.key = Some(format!("{id} {}", job.report_number()));
                new.batch_id = Some(view.batch_id.clone());
                found.push(new.saying(format!("the results of {name} are not written yet"), "", advice));
                found.len() - 1
            }
        };
        found[waiting].attach_line = Some(line);
        found[waiting].remedy_device = Some(device);
    }
    Ok(())
}
