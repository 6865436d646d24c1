//! `retry`: retries tasks that ended without a result, also all those of a job; they keep their ids.

use crate::args::CancelArgs;
use crate::error::{CliError, ExitKind};
use crate::follow::job;
use crate::map::fresh;
use crate::output::FormatPrinter;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_client::resolve::JobIntent;
use rc_node_model::job::JobLabels;
use rc_node_model::routes::{MAP_JOB, NOT_LIVE, RETRY, TASK};

pub(crate) async fn retry(paths: &NodePaths, args: CancelArgs, is_fresh: bool) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    if is_fresh {
        let [id] = &args.ids[..] else { return Err(CliError::usage("--fresh takes one job", "")) };
        let job = job::resolve(&mut session, id, JobIntent::Attach).await?.job;
        return Box::pin(fresh::retry(paths, &mut session, job)).await;
    }

    let (jobs, ids) = job::resolve_all(&mut session, &args.ids, JobIntent::Retry).await?;
    let mut ends = Vec::new();
    for target in jobs {
        let done = job::retry(&mut session, &target.id, true).await;
        if let Some(job) = &target.job
            && let Some(advice) = fresh::advice(paths, &mut session, job, &target.id).await
        {
            paths.user.notice(&advice);
        }
        ends.push(
            done.and_then(|done| job::print_done(&mut FormatPrinter::stdout(args.output.output), &done, "retried")),
        );
    }
    if !ids.is_empty() {
        ends.push(retry_tasks(session, CancelArgs { ids, ..args }).await);
    }
    Ok(job::joint_code(ends))
}

/// The `map` or `exec` that would have written the files of a task has ended, so this names the line that does.
async fn tell_of_files(session: &mut NodeSession, id: &str) -> Option<()> {
    let extra = session.client.call(TASK.of(id).query(&NOT_LIVE)).await.ok()?.extra?;
    let labels = JobLabels::decode(extra.get().as_bytes());
    let extra: serde_json::Value = serde_json::from_str(extra.get()).ok()?;
    let map = match labels.map_id() {
        Some(map) => Some(session.client.call(MAP_JOB.of(map)).await.ok()?),
        None => None,
    };

    if let Some(map) = map.as_ref().filter(|map| map.attach_line.is_some()) {
        job::tell_of_results(map);
    } else if map.is_some() || extra["keep_files"] == false {
        ProgressReporter::stderr()
            .notice(&format!("rc-node: when it has ended, this writes its files: rc-node result {id} --out ."));
    }
    Some(())
}

async fn retry_tasks(mut session: NodeSession, args: CancelArgs) -> Result<u8, CliError> {
    let mut done = Vec::new();
    let mut failed = Vec::new();
    for id in &args.ids {
        match session.client.call(RETRY.of(id)).await {
            Ok(view) => done.push(view),
            Err(error) => failed.push(CliError::from(error)),
        }
    }
    if let Some(first) = done.first() {
        tell_of_files(&mut session, &first.task_id).await;
    }

    let mut output = FormatPrinter::stdout(args.output.output);
    match (&done[..], failed.pop()) {
        ([one], None) => output.one(one)?,
        ([], Some(error)) if failed.is_empty() => return Err(error),
        (_, last) => {
            output.list(&done)?;
            failed.iter().chain(&last).for_each(CliError::print);
            return Ok(match (done.is_empty(), last) {
                (_, None) => ExitKind::Ok.code(),
                (true, Some(error)) => error.exit.code(),
                (false, Some(_)) => ExitKind::SomeFailed.code(),
            });
        }
    }
    Ok(ExitKind::Ok.code())
}
