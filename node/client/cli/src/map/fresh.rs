//! `retry --fresh`: runs the failed commands of a `map` again, with the files as they are now. The new run belongs
//! to the same job.

use super::attach::{attach, enter};
use super::names::{ListedWork, NameSource};
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_client::follow::job_view;
use rc_node_map::attach::{DetachedTasks, last_run};
use rc_node_map::sent::StoredJob;
use rc_node_map::subject::{CommandSubject, ValueRule};
use rc_node_model::api::BatchView;
use rc_node_model::job::JobKind;
use rc_node_model::routes::RESULT;
use rc_scheduler::{Status, shell_word};

pub(crate) async fn retry(
    paths: &NodePaths,
    session: &mut NodeSession,
    job: Option<BatchView>,
) -> Result<u8, CliError> {
    let no_map =
        || CliError::usage("--fresh needs a map that `rc-node jobs` lists", "repeat any other command as you typed it");
    let view = job.filter(|job| job.job_kind() == JobKind::Map).ok_or_else(no_map)?;
    let map = last_run(&mut session.client, &view.batch_id).await?;
    let id = map.batch_id.parse().unwrap_or_default();
    if map.attach_line.is_some() || !view.is_over() {
        paths.user.notice("rc-node: first, the results of the earlier run:");
        Box::pin(attach(paths, session, id, map.clone())).await?;
    }

    let view = job_view(&mut session.client, &view.batch_id).await?;
    let refused =
        |why: &str| CliError::new(ExitKind::Failed, "nothing was retried", why, "repeat the map with --resume");
    if !view.is_over() {
        return Err(refused("the job has not ended"));
    } else if view.completed == view.total {
        paths.user.notice("rc-node: no file of this job has failed");
        return Ok(ExitKind::Ok.code());
    }
    let gone = || refused("its commands are on another device, were never sent, or belong to a later job");
    let mut stored = StoredJob::open(paths, id)?.ok_or_else(gone)?;
    let (args, mut command) = enter(paths, &mut stored)?;
    command.mends.get_or_insert_with(|| id.to_string());
    command.previous_run = Some(id);

    let unread = |error| CliError::file("read", "the commands of the job", &error);
    let mut tasks = DetachedTasks::new(session.client.another(), id);
    let mut failed = Vec::new();
    let mut files = 0;
    for sent in stored.commands().map_err(unread)?.0 {
        let sent = tasks.with_task(sent.map_err(unread)?).await?;
        match sent.subject {
            CommandSubject::Block(_) => return Err(refused("its blocks came from standard input")),
            CommandSubject::Values(_) => command.values.rule.set(ValueRule::UnlessFiles),
            CommandSubject::Files => {}
        }

        let is_listed = map.progress.commands.iter().any(|it| it.task_id == sent.task && it.error.is_some());
        let is_done = match sent.task.as_ref().filter(|_| !is_listed) {
            Some(task) => session.client.call(RESULT.of(task)).await?.status() == Some(Status::Completed),
            None => false,
        };
        if !is_done {
            files += sent.names.len();
            failed.push(ListedWork::Again(sent.number, sent.names));
        }
    }

    paths.user.notice(&format!("rc-node: failed commands that run again with the present files: {}", failed.len()));
    let mut names = NameSource::of_work(failed, files);
    if args.each.files.here {
        names.keep_home(&args, &mut command).await?;
    }
    let code = super::map_names(paths, &args, (command, names), view.description.unwrap_or_default()).await?;
    if code <= super::attach::COUNTED_MAX {
        crate::deliver::aftermath::dismiss(&mut session.client, &[&map.batch_id]).await;
        stored.close(false);
    }
    match (view.total - view.completed).saturating_sub(files) {
        0 => Ok(code),
        left => {
            paths.user.notice(&format!(
                "rc-node: files that were never sent: {left}; for them, repeat the map with --resume"
            ));
            Ok(code.max(1))
        }
    }
}

/// Says that a plain retry has the old files, and names those of the command that have changed.
pub(crate) async fn advice(
    paths: &NodePaths,
    session: &mut NodeSession,
    job: &BatchView,
    typed: &str,
) -> Option<String> {
    let run = last_run(&mut session.client, &job.batch_id).await.ok()?.batch_id;
    let job = job_view(&mut session.client, &run).await.ok()?;
    let stored = StoredJob::open(paths, run.parse().ok()?).ok()??;
    let began =
        std::time::Duration::from_millis(rc_node_base::calendar::timestamp::parse_rfc3339(job.submitted_at.as_ref()?)?);
    let is_changed = |word: &&str| {
        let about = stored.header.here.to_path().join(word).metadata().ok().filter(std::fs::Metadata::is_file);
        about.and_then(|about| about.modified().ok()).is_some_and(|date| date > std::time::UNIX_EPOCH + began)
    };
    let changed = stored.header.args["command"].as_str()?.split([' ', '\'', '"', ';', '|']).find(is_changed);

    Some(format!(
        "rc-node: this repeats the commands with their files as they were sent{}; for the present files: rc-node retry --fresh {}",
        changed.map(|name| format!(", but {name} has changed")).unwrap_or_default(),
        shell_word(typed)
    ))
}
