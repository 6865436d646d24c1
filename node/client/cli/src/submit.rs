//! Sends tasks and batches to the node, and tells the user how they were accepted.

pub(crate) mod agent_task;
pub(crate) mod watched;

use crate::args::SubmissionFlags;
use crate::describe::request::{self, RequestBody};
use crate::error::{CliError, ExitKind};
use crate::follow::task::NoFitReason;
use crate::output::{FormatPrinter, OutputFormat, short_id};
use crate::progress::{ProgressReporter, transfers};
use crate::session::NodeSession;
use crate::software;
use rc_node_client::follow::job_view;
use rc_node_model::api::{AcceptedView, BatchAccepted, new_batch_id};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::endpoint::ApiCall;
use rc_node_model::routes::{SUBMIT, SubmitQuery};
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task::trace::TraceContext;
use rc_scheduler::ErrorClass;
use std::time::Duration;

/// Sends the request, which is accepted as a whole or not at all.
pub(crate) async fn send(
    session: &mut NodeSession,
    body: RequestBody,
    ack: Option<u16>,
    progress: &ProgressReporter,
) -> Result<Vec<AcceptedView>, CliError> {
    session.client.connect_through_restart().await?;

    // While the answer is pending, two further connections show the progress of copying blobs and resolving software.
    let blobs = transfers::blobs_of(progress, &body.bytes, None);
    let other = session.client.another();
    let observer = software::observer(&session.client, &body.bytes);
    let named = software::named_in(&body.bytes);
    let call = SUBMIT.call().query(&SubmitQuery { disks: ack.map(usize::from), wait: None }).body(body.bytes);
    let answer = async { Ok(session.client.request(call.method, &call.uri, call.body).await?) };
    let answer = software::resolving(observer, &named, transfers::copying(progress, other, blobs, answer)).await?;

    software::tell(&software::notices_in(&answer));
    Ok(if body.many { answer.json()? } else { vec![answer.json()?] })
}

/// Says where the tasks are stored. Each task is on at least `acks` devices, and `disks` has the names of devices that
/// store them. `up` is the number of devices that are online, if known; `asked` is the number of devices that the user
/// has asked for with `--ack`.
pub(crate) fn stored(acks: usize, disks: &[String], up: Option<usize>, asked: Option<u16>) -> String {
    let missed = asked.filter(|asked| usize::from(*asked) > acks);
    let missed = missed.map_or_else(String::new, |asked| format!("; --ack {asked} was not reached in time"));
    stored_on(acks, disks, up) + &missed
}

fn stored_on(acks: usize, disks: &[String], up: Option<usize>) -> String {
    if acks > disks.len() {
        return format!("each task is stored on at least {acks} devices");
    }
    let others_online = up.map_or(0, |up| up.saturating_sub(1));
    match (disks, others_online) {
        ([] | [_], 0) => "stored on 1 device; no other device that stores tasks is online".to_owned(),
        ([] | [_], others) => {
            let others =
                if others == 1 { "1 other device is".to_owned() } else { format!("{others} other devices are") };
            format!("stored on 1 device so far: {}; {others} online but not done storing it", disks.concat())
        }
        _ => format!("stored on {} devices: {}", disks.len(), disks.join(", ")),
    }
}

/// Says that a task is accepted and that no device can run it now.
pub(crate) fn warn_no_fit(task: &str, why: &NoFitReason, progress: &mut ProgressReporter) {
    let now = no_fit_now(why);
    progress.notice(&format!("{now}\nthe task starts when a device becomes available; see: rc-node explain {task}"));
    if let Some(hint) = misspelt(task, why) {
        progress.notice(&hint);
    }
}

/// Advice for a task whose type no device has ever offered, so it may be a typing error.
pub(crate) fn misspelt(task: &str, why: &NoFitReason) -> Option<String> {
    let meant = crate::describe::meant_line::instead_of_type(why.unknown_type.as_ref()?);
    Some(format!("if the type is wrong: rc-node cancel {task}; for the types: rc-node task types\n{meant}"))
}

pub(crate) fn no_fit_now(why: &NoFitReason) -> String {
    format!("no suitable device now: {}", why.words)
}

/// Maximum number of notices about tasks that no device is suitable for.
const UNFIT_SHOWN: usize = 3;

/// Submits a batch or a flow, as part of the given trace or of the one that this process runs in.
///
/// `wait` is `Some` with `--wait`, and holds its time limit, if any. The node then starts the batch before it answers, so
/// the answer may come only when the batch has ended. If the node restarts meanwhile, this waits for it to come back.
pub(crate) async fn send_batch(
    session: &mut NodeSession,
    call: ApiCall<BatchAccepted, SubmitQuery>,
    key: Option<&str>,
    trace: Option<TraceContext>,
    wait: Option<Option<Duration>>,
) -> Result<BatchAccepted, CliError> {
    check_key(key)?;
    session.client.connect_through_restart().await?;
    session.client.set_trace(request::trace_of(trace));
    let id = new_batch_id(None, rc_node_base::clock::now().wall_ms);
    session.client.set_early_batch(wait.map(|_| id));

    let named = software::named_in(call.body.as_deref().unwrap_or_default());
    loop {
        let method = call.method.clone();
        let body = call.body.clone();
        let observer = software::observer(&session.client, body.as_deref().unwrap_or_default());
        let answer = async { Ok(session.client.request_once(method, &call.uri, body, key).await?) };
        let error = match software::resolving(observer, &named, answer).await {
            Ok(answer) => {
                software::tell(&software::notices_in(&answer));
                return Ok(answer.json()?);
            }
            Err(error) => error,
        };

        let Some(limit) = wait else { return Err(error) };
        let is_back = crate::follow::task::outlast_restart(&mut session.client, error.clone());
        tokio::time::timeout(limit.unwrap_or(Duration::MAX), is_back).await.map_err(|_| error.clone())??;
        // With a key, the loop repeats the request, which finds the same batch again. Without a key, that would submit
        // a second batch, so look the batch up by its id instead.
        if key.is_none() {
            let view = job_view(&mut session.client, &id.to_string()).await.map_err(|_| error)?;
            return Ok(BatchAccepted { batch_id: view.batch_id, total: view.total, ..BatchAccepted::default() });
        }
    }
}

/// Checks that an idempotency key is printable ASCII, because it travels in an HTTP header.
pub(crate) fn check_key(key: Option<&str>) -> Result<(), CliError> {
    let Some(key) = key.filter(|key| !key.bytes().all(|byte| (b' '..=b'~').contains(&byte))) else { return Ok(()) };
    let why = format!("--idempotency-key {key:?} has characters other than printable ASCII");
    Err(CliError::usage(why, "use English letters, digits and punctuation"))
}

/// The exit code after a submission without --wait.
pub(crate) const fn accepted_code(accepted: &BatchAccepted) -> u8 {
    if accepted.unfit.is_empty() { ExitKind::Ok.code() } else { ExitKind::NoFit.code() }
}

/// Prints what was accepted; `what` is the word for it, such as `batch`. With `-o id`, it prints the batch's id right
/// away. Returns the value of `--wait`: `None` without the flag, and `Some(None)` without a time limit.
pub(crate) fn report_accepted<W: std::io::Write>(
    accepted: &BatchAccepted,
    flags: &SubmissionFlags,
    what: &str,
    output: &mut FormatPrinter<W>,
) -> Result<Option<Option<Duration>>, CliError> {
    let wait = flags.wait.wait;
    let mut progress = ProgressReporter::stderr();
    let tasks = if accepted.total == 1 { "task" } else { "tasks" };
    let stored = stored(accepted.acks, &accepted.ack_devices, accepted.devices_up, flags.ack);
    // `send_batch` reports no devices if a restart of the node has cut off the answer.
    let stored = if accepted.acks == 0 { "accepted before the restart" } else { &stored };
    let is_watched = wait.is_some() && progress.is_terminal();
    let job = if is_watched { format!("{what} {}: ", short_id(&accepted.batch_id)) } else { String::new() };
    progress.notice(&format!("{job}{} {tasks}, {stored}", accepted.total));

    for unfit in accepted.unfit.iter().take(UNFIT_SHOWN) {
        let mut why = NoFitReason::new(unfit.cause.as_ref(), Some(&unfit.why));
        if unfit.tasks < accepted.total {
            why.words.push_str(&format!(" ({} of {} tasks)", unfit.tasks, accepted.total));
        }
        warn_no_fit(&unfit.task_id, &why, &mut progress);
    }
    match output.format() {
        OutputFormat::Id => output.text(&format!("{}\n", accepted.batch_id))?,
        // The notice above has the id already.
        _ if is_watched => {}
        _ if wait.is_some() => progress.notice(&format!("{what} {}", accepted.batch_id)),
        OutputFormat::Json | OutputFormat::Jsonl => output.json(accepted)?,
        OutputFormat::Table | OutputFormat::Wide => output.text(&format!("{}\n", accepted.batch_id))?,
    }
    Ok(wait)
}

/// A request for a command that somebody waits for. Unless flags say otherwise, timeouts are not retried: the user wants
/// the first result.
pub(crate) fn awaited_command(payload: &CommandPayload<'_>) -> TaskRequest {
    let classes = [ErrorClass::Network, ErrorClass::ResourceExhausted, ErrorClass::DeviceLost, ErrorClass::Preempted];
    let mut task = TaskRequest::command(payload);
    task.retry.retry_on = Some(classes.map(|class| class.word().to_owned()).into());
    task
}

#[cfg(test)]
mod tests {
    use super::stored;

    #[test]
    fn the_notice_says_whether_other_devices_are_online() {
        let names = ["attic".to_owned(), "nas".to_owned()];
        assert_eq!(
            stored(1, &names[..1], Some(1), None),
            "stored on 1 device; no other device that stores tasks is online"
        );
        assert!(
            stored(1, &names[..1], Some(3), None)
                .starts_with("stored on 1 device so far: attic; 2 other devices are online")
        );
        assert!(stored(1, &names[..1], Some(2), None).contains("1 other device is online"));
        assert_eq!(stored(2, &names, None, Some(2)), "stored on 2 devices: attic, nas");
        assert!(stored(2, &names, None, Some(5)).ends_with("nas; --ack 5 was not reached in time"));
        assert_eq!(stored(2, &names[..1], None, None), "each task is stored on at least 2 devices");
    }
}
