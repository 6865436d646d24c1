//! Retries the [barriers](crate::plan::flow::Planned::is_barrier) before a single task, which its user does not know of.

use super::concurrently::each;
use crate::api::model::is_bad_end;
use crate::api::state::App;
use crate::node::api::NodeApi;
use crate::plan::request::head::BarrierMarks;
use rc_scheduler::{Status, TaskId};

/// Retries the barriers that have ended without a result, as far as this task waits for them.
pub(super) async fn retry_barriers<N: NodeApi>(app: &App<N>, task: TaskId) {
    let (mut open, mut failed) = (vec![task], Vec::new());
    while let Some(id) = open.pop() {
        let Ok(report) = app.node().task(id).await else { continue };
        let Some(spec) = report.spec.filter(|spec| spec.batch.is_some()) else { continue };
        let is_barrier = BarrierMarks::of(&spec).barrier.is_some();
        if is_barrier && (is_bad_end(report.status) || report.status == Status::Cancelled) {
            failed.push(id);
        } else if id != task {
            continue;
        }
        open.extend(spec.after);
    }
    each(failed.into_iter().rev(), |barrier| app.node().reopen(barrier)).await;
}
