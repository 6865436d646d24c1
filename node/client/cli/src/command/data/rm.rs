//! `rm`: deletes the files of ended tasks and batches on all devices.

use crate::args::RmArgs;
use crate::client::ApiClient;
use crate::command::shared::stored::freed_space::{exit_code, print_devices};
use crate::deliver::aftermath;
use crate::deliver::waiting::ResultNames;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use rc_node_base::units::show_size;
use rc_node_client::deliver::WaitingResults;
use rc_node_client::follow::job_view;
use rc_node_model::api::{RemoveRequest, StoreView};
use rc_node_model::routes::{MAP_JOB, REMOVE_FILES};
use std::collections::BTreeMap;

pub(crate) async fn rm(paths: &NodePaths, args: RmArgs) -> Result<u8, CliError> {
    let body = serde_json::to_vec(&RemoveRequest { ids: args.ids.clone() }).expect("it has only strings");
    let mut session = NodeSession::daemon(paths).await?;
    let unwritten = unwritten_results(&mut session, &args.ids).await;
    let view = session.client.call(REMOVE_FILES.call().body(body)).await?;
    for id in &view.ids {
        if let Some(notice) = unwritten.get(id) {
            paths.user.notice(notice);
        } else if WaitingResults::of(paths, id).is_some() {
            // A result still lists its files.
            let names = ResultNames::of(&mut session.client, id).await;
            if !names.is_empty() {
                paths
                    .user
                    .notice(&format!("rc-node: {id}: deleted results that were never fetched: {}", names.words()));
            }
            WaitingResults::remove(paths, id);
        }
    }

    aftermath::dismiss(&mut session.client, &view.ids).await;
    let mut out = FormatPrinter::stdout(args.output.output);
    match out.format() {
        OutputFormat::Json | OutputFormat::Jsonl => out.json(&view)?,
        OutputFormat::Id => out.text(&view.ids.iter().map(|id| format!("{id}\n")).collect::<String>())?,
        OutputFormat::Table | OutputFormat::Wide => {
            out.text(&match view.tasks {
                0 => "found no files to remove\n".to_owned(),
                1 => "removed the files of 1 task\n".to_owned(),
                tasks => format!("removed the files of {tasks} tasks\n"),
            })?;

            let note = |store: &StoreView| match store.shared {
                Some(shared @ 1..) => {
                    format!("{} stay: other tasks use them, or they have just arrived", show_size(shared))
                }
                _ => String::new(),
            };

            let later = if view.tasks == 0 { "" } else { ON_RETURN };
            print_devices(&mut out, &view.stores, note, later)?;
        }
    }
    if view.unknown_tasks > 0 {
        let what = format!("the files of {} tasks were not removed", view.unknown_tasks);
        let hint = "repeat the command when more devices are online";
        return Err(CliError::new(ExitKind::SomeFailed, what, "no device that answered knows these tasks", hint));
    }
    Ok(exit_code(&view.stores))
}

/// A notice for each of these jobs of `map` whose results wait for `attach`, by the job's id.
async fn unwritten_results(session: &mut NodeSession, texts: &[String]) -> BTreeMap<String, String> {
    let mut notices = BTreeMap::new();
    for text in texts {
        if let Ok(map) = session.client.call(MAP_JOB.of(text)).await
            && map.attach_line.is_some()
            && let Some(files) = unwritten_files(&mut session.client, &map.batch_id).await
        {
            notices.insert(map.batch_id, format!("rc-node: {text}: deleted results that waited for `attach`: {files}"));
        }
    }
    notices
}

/// The number of a job's files that are done and not written, with the first names of their results.
async fn unwritten_files(client: &mut ApiClient, job: &str) -> Option<String> {
    let run = rc_node_map::attach::last_run(client, job).await.ok()?;
    let done = job_view(client, &run.batch_id).await.ok()?.completed;
    let count = done.checked_sub(run.progress.completed as usize).filter(|count| *count > 0)?;

    let followed = run.progress.commands.into_iter().filter(|listed| listed.error.is_none());
    let mut tasks = Vec::from_iter(followed.filter_map(|listed| listed.task_id));
    if let Some(detached) = &run.progress.detached {
        tasks.extend(aftermath::tasks_of(client, &detached.batch_id, "all").await);
    }

    let names = ResultNames::of_tasks(client, &tasks).await;
    Some(if names.is_empty() { count.to_string() } else { format!("{count} ({})", names.words()) })
}

const ON_RETURN: &str = "; it removes the files when it returns";
