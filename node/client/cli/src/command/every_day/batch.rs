//! `batch`: submits many tasks at once, shows their progress, and cancels or retries them.

use crate::args::{BatchArgs, BatchSubmitArgs, BatchVerb, TaskSelection};
use crate::batch::ending::JobEnding;
use crate::batch::files::fetch;
use crate::batch::request::{self, BatchInput};
use crate::batch::results;
use crate::client::post_pieces;
use crate::deliver::aftermath::{self, has_ended, name_batch_files};
use crate::describe::command_files::FlagInputs;
use crate::error::{CliError, ExitKind};
use crate::follow::job::{
    BatchWaitOutcome, JobDetails, LISTED, list, look, over_code, print, print_done, wait_for, wait_over, wait_silently,
};
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat};
use crate::prepare::JobPreparation;
use crate::prepare::programs::ProgramSupply;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::software;
use crate::stored::SendOptions;
use crate::submit::{accepted_code, check_key, report_accepted, send_batch};
use rc_node_client::ClientPolicy;
use rc_node_client::prepare::{InlineShare, InputStager, JobOutline};
use rc_node_model::api::JSON_LINES;
use rc_node_model::routes::{BATCHES, CANCEL_BATCH, SUBMIT_BATCH};
use tokio::time::Instant;

/// The length of the command that describes a batch.
const DESCRIBED_CHARS: usize = 200;

pub(crate) async fn batch(paths: &NodePaths, args: BatchArgs) -> Result<u8, CliError> {
    match args.verb {
        BatchVerb::Submit(args) => submit(paths, *args).await,
        BatchVerb::Ls { limit, output } => {
            let mut session = NodeSession::daemon(paths).await?;
            list(&mut session, BATCHES, limit, output.output).await
        }
        BatchVerb::Show { id, tasks, limit, wait, output } => {
            let mut session = NodeSession::daemon(paths).await?;
            let mut output = FormatPrinter::stdout(output.output);
            match wait.wait {
                Some(timeout) => {
                    let code =
                        wait_for(&mut session, &id, timeout, (tasks, limit), JobDetails::Always, &mut output).await?;
                    Ok(name_batch_files(&mut session.client, &id, code).await)
                }
                None => {
                    let view = look(&mut session, &id, tasks, limit).await?;
                    print(&mut session, &mut output, &view).await?;
                    Ok(ExitKind::Ok.code())
                }
            }
        }
        BatchVerb::Results { mut id, wait, output, .. } => {
            let mut session = NodeSession::daemon(paths).await?;
            let mut code = ExitKind::Ok.code();
            id = results::batch_meant(&mut session, id).await?;
            if let Some(timeout) = wait.wait {
                match wait_over(&mut session, &id, timeout, "batch").await? {
                    BatchWaitOutcome::Code(code) => return Ok(code),
                    BatchWaitOutcome::Over(view) => (code, id) = (over_code(&view), view.batch_id),
                }
                name_batch_files(&mut session.client, &id, code).await;
            }
            results::print(&mut session, &id, output, u32::MAX).await.map(|()| code)
        }
        BatchVerb::RetryFailed { id, cancelled, wait, output } => {
            let mut session = NodeSession::daemon(paths).await?;
            let mut output = FormatPrinter::stdout(output.output);
            let done = crate::follow::job::retry(&mut session, &id, cancelled).await?;
            match wait.wait {
                Some(timeout) if done.refused == 0 => {
                    ProgressReporter::stderr().notice(&format!("tasks retried: {}", done.tasks));
                    let code = wait_for(
                        &mut session,
                        &done.batch_id,
                        timeout,
                        (TaskSelection::Failed, LISTED),
                        JobDetails::AfterFailure,
                        &mut output,
                    )
                    .await?;
                    Ok(JobEnding { id: done.batch_id, code, began: None }.leave_files(&mut session).await)
                }
                _ => {
                    if (done.tasks, done.refused) == (0, 0) {
                        let hint = match cancelled {
                            true => "no failed or cancelled tasks to retry",
                            false => "no failed tasks to retry; add --cancelled to retry cancelled ones",
                        };
                        ProgressReporter::stderr().notice(hint);
                    }
                    print_done(&mut output, &done, "retried")
                }
            }
        }
        BatchVerb::Files { id, dir, backup } => {
            let mut session = NodeSession::daemon(paths).await?;
            let id = results::batch_meant(&mut session, id).await?;
            fetched(fetch(paths, &mut session, &id, dir.as_deref(), backup)).await
        }
        BatchVerb::Cancel { id, output } => {
            let mut session = NodeSession::daemon(paths).await?;
            let done = session.client.call(CANCEL_BATCH.of(&id)).await?;
            aftermath::dismiss(&mut session.client, &[&done.batch_id]).await;
            print_done(&mut FormatPrinter::stdout(output.output), &done, "cancelled")
        }
    }
}

async fn submit(paths: &NodePaths, mut args: BatchSubmitArgs) -> Result<u8, CliError> {
    if args.submission.wait.wait.is_some() && !args.argv.is_empty() {
        crate::submit::watched::mark(&mut args.task);
    }
    let supply = ProgramSupply::of_flags(paths, ClientPolicy::BATCH, &args.files, &args.task);
    // An idempotency key covers the batch as a whole.
    let key = args.task.idempotency_key.take();
    // A description is a part of the batch's id, so one with a key gets only what the user has typed.
    if key.is_none() && !args.argv.is_empty() {
        let line = Vec::from_iter(args.argv.iter().map(|word| rc_scheduler::shell_word(word))).join(" ");
        args.description.get_or_insert_with(|| line.chars().take(DESCRIBED_CHARS).collect());
    }
    let options = SendOptions { is_confirmed: args.files.yes, is_keyed: key.is_some(), keeps_links: false };
    let text = request::read(&args)?;
    let mut files = InputStager::new(options);
    let mut input = BatchInput::new(&args, &text)?;
    let mut body = input.json(&mut files)?;
    // Lines, cells and JSON can name programs, too.
    if input.added.is_empty() {
        input.added = supply.for_request(body.as_deref().unwrap_or_default()).await;
    }
    files.list(paths)?;
    input.warn(&files)?;
    if args.files.dry_run {
        return input.print(&files);
    }

    let mut session = NodeSession::daemon(paths).await?;
    let began = Instant::now();
    let outline = JobOutline {
        is_keyed: key.is_some(),
        has_folder: args.files.here,
        has_results: args.files.here || !args.files.outs.is_empty(),
        share: InlineShare::OwnFiles(input.own_inputs()),
        text_bytes: 0,
    };
    let job = JobPreparation {
        policy: ClientPolicy::BATCH,
        outline,
        with: &args.files.with,
        needs_gpu: args.files.needs_gpu,
        has_bars: true,
    };
    let (prepared, _) = job.run(paths, &mut session.client, &mut files).await?;
    if !files.is_empty() || !input.added.is_empty() {
        body = input.json(&mut files)?;
    }

    let call = SUBMIT_BATCH.call().query(&args.submission.query());
    let key = key.as_deref();
    let accepted = match body {
        Some(body) => {
            send_batch(&mut session, call.body(body), key, args.task.traceparent, args.submission.wait.wait).await
        }
        None => {
            check_key(key)?;
            software::resolve(&session.client, &args.files.with, args.files.needs_gpu).await?;
            let answer = post_pieces(&paths.socket, &call.uri, JSON_LINES, key, input.lines(&mut files)).await?;
            answer.and_then(|answer| answer.json()).map_err(CliError::from)
        }
    };
    let accepted = accepted.map_err(|error| input.placed(error))?;
    prepared.note_submission(paths, &accepted.batch_id);

    let mut output = FormatPrinter::stdout(args.submission.output.output);
    match report_accepted(&accepted, &args.submission, "batch", &mut output)? {
        Some(timeout) => {
            let id = &accepted.batch_id;
            let ended = match output.format() {
                OutputFormat::Id => wait_silently(&mut session, id, timeout, "batch").await,
                _ => {
                    wait_for(
                        &mut session,
                        id,
                        timeout,
                        (TaskSelection::Failed, LISTED),
                        JobDetails::AfterFailure,
                        &mut output,
                    )
                    .await
                }
            };
            let code =
                ended.map_err(|error| error.while_waiting(&format!("batch {id}"), &format!("rc-node wait {id}")))?;
            if has_ended(code) && code != 0 && !args.argv.is_empty() {
                let failed = aftermath::tasks_of(&mut session.client, id, "failed").await;
                aftermath::hint(&mut session.client, &failed, FlagInputs { flags: &args.files, stager: &files }).await;
            }

            let ending = JobEnding { id: accepted.batch_id, code, began: Some(began) };
            if outline.has_results {
                ending.fetch_files(paths, &mut session, args.backup).await
            } else {
                Ok(ending.leave_files(&mut session).await)
            }
        }
        None => Ok(accepted_code(&accepted)),
    }
}
