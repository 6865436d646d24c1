//! Checks the flags of a `map` that is being [detached](rc_node_map::detach), and tells the user how that went.

use super::report::MapReport;
use crate::args::MapArgs;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::progress::ProgressReporter;
use rc_node_map::detach::{DetachOutcome, SubmittedBatch};
use rc_scheduler::shell_word;
use std::path::Path;

pub(super) fn still_running(job: &str) -> String {
    format!("rc-node: the job continues; to see it again: rc-node attach {}", shell_word(job))
}

/// Fails if a later `attach` could not repeat a command with these flags.
pub(super) fn check_flags(args: &MapArgs) -> Result<(), CliError> {
    if args.each.files.stdin.as_ref().is_some_and(|file| !Path::new(file).is_file()) {
        return Err(CliError::usage("a detached job cannot read its --stdin again", "save the input in a file first"));
    }
    Ok(())
}

pub(super) fn show_wait_for_software(progress: &mut ProgressReporter, device: &str) {
    progress.tell(&format!("rc-node: waiting until {device} has the software, which it may need this device for"), "");
}

/// Says whether the job, whose last report is on so many `disks`, goes on without this device. Returns the exit code.
pub(super) async fn confirm(
    client: &mut ApiClient,
    batch: Option<SubmittedBatch>,
    disks: usize,
    name: &str,
    report: &mut MapReport,
) -> Result<u8, CliError> {
    let waits_for = |device: &str| show_wait_for_software(&mut report.progress, device);
    let DetachOutcome { holder, needs_this_device, is_alone } =
        DetachOutcome::of(client, batch, disks, waits_for).await?;

    let code = report.end_detached();
    let attach = format!("to get the results, here: rc-node attach {}", shell_word(name));
    let stored = holder.map(|holder| format!("{holder} has the files, and ")).unwrap_or_default();
    report.progress.notice(&match &needs_this_device {
        None => format!("rc-node: {stored}the job goes on without this device; {attach}"),
        Some(why) => format!("rc-node: the job needs this device to stay on ({why}); {attach}"),
    });
    Ok(if needs_this_device.is_some() && !is_alone && code == 0 { ExitKind::NoFit.code() } else { code })
}
