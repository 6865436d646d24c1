//! `exec --all`: runs the command once on each device that fits. Each line of output begins with the device's name.

use crate::args::{ExecArgs, TaskSelection};
use crate::client::ApiClient;
use crate::deliver::task_result::command_output;
use crate::deliver::{aftermath, waiting};
use crate::describe::request::{RawObject, to_json};
use crate::error::{CliError, ExitKind};
use crate::follow::logs::TaskLogFormat;
use crate::follow::task::end_of;
use crate::follow::{hangup, job};
use crate::interrupt::{InterruptListener, fetched};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::software;
use crate::submit::send_batch;
use futures_util::future::join_all;
use rc_node_base::names::padded;
use rc_node_base::units::show_duration;
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::{FileSaver, WaitingResults, device_directory};
use rc_node_client::follow::{NO_FIT_AFTER, NoFitTimer, OutputGaps, read_log};
use rc_node_model::api::{BatchAccepted, DeviceShareView, LogView, ResultView};
use rc_node_model::reasons::words_or;
use rc_node_model::routes::{CANCEL, CANCEL_BATCH, LogsQuery, NOT_LIVE, RESULT, SUBMIT_BATCH, TASK};
use rc_node_model::task::metadata::BatchHead;
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task::request::each_device::{EachDevice, EachDeviceRequest};
use rc_scheduler::{ErrorClass, Status};
use serde::Serialize;
use std::cell::RefCell;
use std::io::Write;
use unicode_width::UnicodeWidthStr;

/// A longer line is printed in pieces.
const LINE_BYTES_MAX: usize = 4 << 20;

/// The fields of the task that make it run everywhere. Each device runs the command once: one that fails while it runs
/// does not repeat it.
pub(super) fn apply(task: &mut TaskRequest, args: &ExecArgs) {
    task.retry.max_retries = Some(0);
    task.retry.crash_limit = Some(1);
    let later_seconds = args.later.map(|later| later.as_secs_f64());
    let how = EachDevice { later_seconds, rolling: args.rolling.filter(|_| args.later.is_none()).map(u32::from) };
    let is_plain = how == EachDevice::default();
    task.each_device = Some(if is_plain { EachDeviceRequest::Plain(true) } else { EachDeviceRequest::How(how) });
}

/// A device's end of the command.
enum DeviceOutcome {
    /// The result, and whether all of the output was printed.
    Ended(Box<ResultView>, bool),
    /// The device went offline before the command started.
    Gone,
    /// The device cannot get the software, for this reason.
    LacksSoftware(String),
}

/// Writes output line by line, with the device's name before each.
struct PrefixedWriter<'a> {
    name: &'a str,
    width: usize,
    /// The beginning of a line of standard output and of standard error.
    lines: [Vec<u8>; 2],
    /// The first error of standard output, shared by all devices.
    broken: &'a RefCell<Option<CliError>>,
}

impl PrefixedWriter<'_> {
    fn write(&mut self, is_error: bool, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.lines[usize::from(is_error)].extend_from_slice(piece);
            if piece.ends_with(b"\n") || self.lines[usize::from(is_error)].len() > LINE_BYTES_MAX {
                self.end_line(is_error);
            }
        }
    }

    fn end_line(&mut self, is_error: bool) {
        let mut line = std::mem::take(&mut self.lines[usize::from(is_error)]);
        if line.is_empty() {
            return;
        }

        if !line.ends_with(b"\n") {
            line.push(b'\n');
        }

        let line = [format!("{} | ", padded(self.name, self.width)).as_bytes(), &line].concat();
        // Another device may still install software.
        ProgressReporter::stderr().clear();
        if is_error {
            // If stderr is closed, there is no other place to report to.
            let _ = std::io::stderr().write_all(&line);
            return;
        }

        let mut stdout = std::io::stdout().lock();
        if let Err(error) = stdout.write_all(&line).and_then(|()| stdout.flush()) {
            self.broken.borrow_mut().get_or_insert_with(|| CliError::output("standard output", &error));
        }
    }
}

/// Prints a task's output until it ends.
async fn follow(client: &mut ApiClient, task: &str, out: &mut PrefixedWriter<'_>) -> Result<DeviceOutcome, CliError> {
    let mut poll = client.another();
    let gone = async {
        let mut no_fit = NoFitTimer::default();
        loop {
            let state = poll.call_through_restart(TASK.of(task).query(&NOT_LIVE)).await?;
            if no_fit.verdict(&state).is_some() {
                let why = software::unavailable(&state).map(str::to_owned);
                return Ok::<_, CliError>(why.map_or(DeviceOutcome::Gone, DeviceOutcome::LacksSoftware));
            }
            tokio::time::sleep(NO_FIT_AFTER).await;
        }
    };

    let mut has_output = false;
    let mut is_whole = false;
    let ended = async {
        let logged = read_log(client, task, LogsQuery { follow: true }, OutputGaps::Filled, |view| {
            match view {
                LogView::Output { stream, .. } => {
                    has_output = true;
                    out.write(stream != "stdout", &view.bytes());
                }
                LogView::Ended { truncated, .. } => is_whole = !truncated,
                _ => {}
            }
            out.broken.borrow().is_none()
        });

        // A log that breaks has no end, so it is not whole.
        drop(logged.await);
        let view = end_of(client, task).await?;
        // The output that could not be followed, and the error of a program that never started.
        if !has_output && let Some(left) = command_output(&view) {
            let left = left.complete(client).await;
            is_whole = left.missing(task).is_none();
            let (stdout, stderr) = left.into_streams();
            out.write(false, &stdout);
            out.write(true, &stderr);
        }

        [false, true].into_iter().for_each(|is_error| out.end_line(is_error));
        Ok(DeviceOutcome::Ended(Box::new(view), is_whole))
    };

    tokio::select! {
        ended = ended => ended,
        gone = gone => gone,
    }
}

pub(super) async fn run(
    paths: &NodePaths,
    session: &mut NodeSession,
    task: TaskRequest,
    own: super::OwnCommand<'_>,
) -> Result<u8, CliError> {
    let args = own.args;
    #[derive(Serialize)]
    struct BatchTaskList<'a> {
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<&'a str>,
        tasks: [RawObject; 1],
    }

    let mut interrupt = InterruptListener::arm()?;
    let outlasts_terminal = !session.is_embedded() && super::outlasts_terminal(&task, args);
    let key = args.task.idempotency_key.as_deref();
    let name = args.task.name.as_deref().filter(|name| BatchHead::new(Some((*name).to_owned()), None, false).is_ok());

    let body = to_json(&BatchTaskList { name, tasks: [task.into()] });
    let observer = software::observer(&session.client, &body);
    let accepted = send_batch(session, SUBMIT_BATCH.call().body(body), key, args.task.traceparent, None).await?;
    if args.detach {
        if !own.spec.outs.is_empty() {
            WaitingResults::add_per_device(paths, &accepted.batch_id);
        }
        FormatPrinter::stdout(OutputFormat::Id).text(&format!("{}\n", accepted.batch_id))?;
        return Ok(ExitKind::Ok.code());
    }

    let now: Vec<_> = accepted.devices.iter().filter(|share| share.why.is_none()).collect();
    let width = now.iter().map(|share| share.device.width()).max().unwrap_or(0);
    let broken = RefCell::new(None);
    let each = now.iter().map(|share| {
        let mut client = session.client.another();
        let broken = &broken;
        async move {
            let mut out = PrefixedWriter { name: &share.device, width, lines: Default::default(), broken };
            let task = share.task_id.as_deref().unwrap_or_default();
            (*share, follow(&mut client, task, &mut out).await)
        }
    });

    let tasks = || now.iter().filter_map(|share| share.task_id.clone()).collect();
    let ends = tokio::select! {
        ends = software::preparing(observer, tasks, join_all(each)) => ends,
        () = interrupt.hit() => {
            if outlasts_terminal && interrupt.has_hung_up() && leave_running(&mut session.client, &accepted).await {
                let id = &accepted.batch_id;
                WaitingResults::add_per_device(paths, id);
                ProgressReporter::stderr().notice(&hangup::notice(&format!("`rc-node attach {id}` gets the results")));
                return Ok(interrupt.code());
            }
            ProgressReporter::stderr().notice("rc-node: cancelling the command on all devices");
            session.client.call(CANCEL_BATCH.of(&accepted.batch_id)).await?;
            return Ok(interrupt.code());
        }
    };

    if let Some(error) = broken.into_inner() {
        session.client.call(CANCEL_BATCH.of(&accepted.batch_id)).await?;
        return if error.exit == ExitKind::Ok { Ok(ExitKind::BrokenPipe.code()) } else { Err(error) };
    }

    let mut summary = EachDeviceSummary::default();
    let saver = own.saver(paths);
    for (share, end) in ends {
        match end? {
            DeviceOutcome::Gone => {
                let task = share.task_id.as_deref().unwrap_or_default();
                session.client.call(CANCEL.of(task)).await?;
                summary.offline.push(share.device.clone());
            }
            DeviceOutcome::LacksSoftware(why) => {
                session.client.call(CANCEL.of(share.task_id.as_deref().unwrap_or_default())).await?;
                summary.failed.push(format!("{} ({why})", share.device));
            }
            DeviceOutcome::Ended(view, is_whole) => {
                if !is_whole {
                    summary.cut.push(share.device.clone());
                }
                if !own.spec.outs.is_empty() {
                    saver.save(session.client.another(), &view, &device_directory(&share.device)).await?;
                } else {
                    aftermath::name_files(&view);
                }
                summary.add(&share.device, &view);
            }
        }
    }

    summary.left_out(&accepted);
    summary.print(args, &accepted);
    saver.end()?;
    Ok(summary.code())
}

/// Lets the started commands finish, and cancels the others. Returns whether any has started.
async fn leave_running(client: &mut ApiClient, accepted: &BatchAccepted) -> bool {
    let mut has_started = false;
    // With `--rolling`, a later task would start when the one before it ends.
    for task in accepted.devices.iter().rev().filter_map(|share| share.task_id.as_deref()) {
        if hangup::leave_running(client, task).await {
            has_started = true;
        } else {
            // It may have failed already.
            drop(client.call(CANCEL.of(task)).await);
        }
    }
    has_started
}

/// Follows a run that was detached or has lost its terminal, and writes its files.
pub(crate) async fn attach(paths: &NodePaths, session: &mut NodeSession, run: &WaitingResults) -> Result<u8, CliError> {
    let id = &run.id;
    for task in job::look(session, id, TaskSelection::All, u32::MAX).await?.tasks {
        hangup::withdraw_limit(&mut session.client, &task.task_id).await;
    }
    let code = job::output::print(&mut session.client, id, true, TaskLogFormat::Streams).await?;

    let saver = FileSaver::new(paths, ClientPolicy::BATCH, true);
    saver.name_job(id);
    let mut are_all_written = true;
    for task in job::look(session, id, TaskSelection::All, u32::MAX).await?.tasks {
        let view = session.client.call(RESULT.of(&task.task_id)).await?;
        if view.status() == Some(Status::Cancelled) {
            continue;
        }

        let Some(dir) = task.device.as_deref().map(device_directory) else { continue };
        if waiting::may_write(paths, run, &view, &dir) {
            fetched(saver.save(session.client.another(), &view, &dir)).await?;
        } else {
            aftermath::name_files(&view);
            are_all_written = false;
        }
    }
    saver.end()?;

    if are_all_written {
        WaitingResults::remove(paths, id);
    }
    Ok(code)
}

/// The devices by what became of the command there.
#[derive(Debug, Default)]
struct EachDeviceSummary {
    done: usize,
    failed: Vec<String>,
    /// Part of the output is missing.
    cut: Vec<String>,
    offline: Vec<String>,
    later: Vec<String>,
    refused: Vec<String>,
    /// An earlier device failed.
    untried: Vec<String>,
}

impl EachDeviceSummary {
    fn add(&mut self, device: &str, view: &ResultView) {
        match &view.error {
            None if view.status() == Some(Status::Completed) => self.done += 1,
            Some(error) if error.class() == Some(ErrorClass::DependencyFailed) => self.untried.push(device.to_owned()),
            Some(error) => self.failed.push(format!("{device} ({})", software::error_words(view, &error.message))),
            None => self.failed.push(format!("{device} ({})", view.status)),
        }
    }

    fn left_out(&mut self, accepted: &BatchAccepted) {
        for share @ DeviceShareView { device, task_id, why, cause } in &accepted.devices {
            match why {
                None => {}
                Some(_) if task_id.is_some() => self.later.push(device.clone()),
                Some(_) if share.is_offline() => self.offline.push(device.clone()),
                Some(why) => self.refused.push(format!("{device} ({})", words_or(cause.as_ref(), why))),
            }
        }
    }

    fn print(&self, args: &ExecArgs, accepted: &BatchAccepted) {
        let mut progress = ProgressReporter::stderr();
        let devices = if self.done == 1 { "1 device".to_owned() } else { format!("{} devices", self.done) };
        progress.notice(&format!("rc-node: done on {devices}"));
        let later = args.later.map_or_else(String::new, show_duration);
        let later = format!("when they return, within {later} (rc-node show {})", accepted.batch_id);
        for (what, devices) in [
            ("failed", &self.failed),
            ("part of the output is missing", &self.cut),
            ("not tried after that", &self.untried),
            ("offline", &self.offline),
            ("left out", &self.refused),
            (later.as_str(), &self.later),
        ] {
            if !devices.is_empty() {
                progress.notice(&format!("rc-node: {what}: {}", devices.join(", ")));
            }
        }
    }

    /// As for a batch. Devices that are offline or left out do not count.
    const fn code(&self) -> u8 {
        match (self.done, self.failed.is_empty() && self.cut.is_empty()) {
            (_, true) => ExitKind::Ok.code(),
            (0, _) => ExitKind::Failed.code(),
            _ => ExitKind::SomeFailed.code(),
        }
    }
}
