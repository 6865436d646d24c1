//! Prints what the commands print, reports progress, and counts.

use super::helpers::HelpingDevices;
use super::similar_notices::SimilarNotices;
use crate::client::ApiClient;
use crate::deliver::task_result::{CommandOutput, command_output, print_streams};
use crate::error::CliError;
use crate::notices::{NoticeKind, NoticeLog, PendingNotice};
use crate::output::{FormatPrinter, OutputFormat, blocks, outlook, progress_line};
use crate::progress::ProgressReporter;
use rc_node_base::units::show_duration;
use rc_node_map::job::JobOutcome;
use rc_node_map::journal::JournalEntry;
use rc_node_map::shown;
use rc_node_map::subject::CommandSubject;
use rc_node_map::walk::WalkOmission;
use rc_node_map::work::task_name;
use rc_node_model::api::BatchView;
use rc_node_model::job::seconds_left;
use rc_node_model::map_job::{LISTED_COMMANDS_MAX, ListedCommand, MapProgress};
use rc_node_model::reasons::JobRemarks;
use rc_node_model::routes::RESULT;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{Stdout, Write};
use std::time::Duration;
use tokio::time::Instant;

/// Most bytes of output that wait for their turn; longer output stays with its task until then.
const HELD_BYTES_MAX: usize = 16 << 20;
/// Failed files that are named again at the end.
const NAMED_MAX: usize = 20;
/// The largest number of failed commands that the exit code gives.
const COUNTED_MAX: usize = 100;

/// The length of the reason for a failure in the report of the job.
const WHY_CHARS_MAX: usize = 160;

/// Output that waits for that of earlier files.
enum HeldOutput {
    Nothing,
    Here(CommandOutput),
    /// It is with this task.
    There(String),
}

/// The state of all files.
pub(super) struct MapReport {
    pub(super) progress: ProgressReporter,
    pub(super) remarks: JobRemarks,
    notices: NoticeLog,
    similar: SimilarNotices,
    output: FormatPrinter<Stdout>,
    began: Instant,
    keep_order: bool,
    /// The word for the things that are counted.
    pub(super) noun: &'static str,
    /// The turn whose output is printed next, and the last one that was given out.
    turn: u64,
    last_turn: u64,
    /// Each with the journal's entry for the time when it is printed.
    held: BTreeMap<u64, (HeldOutput, Option<JournalEntry>)>,
    held_bytes: usize,
    completed: usize,
    failed: usize,
    pub(super) skipped: usize,
    omitted: BTreeMap<WalkOmission, usize>,
    /// The first failed files.
    named: Vec<String>,
    /// The numbers of the first commands that have failed for some file.
    failed_commands: BTreeSet<u64>,
    /// The files that were left to the cluster, and those whose commands were cancelled there.
    detached: usize,
    cancelled: usize,
    /// For the job: the first failed commands, those that run on elsewhere, and the files that each device did.
    listed: Vec<ListedCommand>,
    left_running: Vec<ListedCommand>,
    devices: BTreeMap<String, u32>,
    /// The highest number of a command with a task of its own, and the places of those in the detached batch.
    last_attached: u32,
    in_batch: BTreeSet<u32>,
    pub(super) label: Option<String>,
    pub(super) resumes: bool,
    pub(super) jobs: Option<u16>,
    pub(super) helpers: HelpingDevices,
    /// The time of this run is not that of its commands.
    pub(super) is_collecting: bool,
    /// The job as the cluster sees it, while it is open and a terminal shows its progress.
    pub(super) job: Option<BatchView>,
    /// The terminal has closed, so output stays with its task.
    pub(super) is_muted: bool,
    /// The most files that a command has got.
    pub(super) files_each: usize,
    /// The words about suspended commands.
    pub(super) suspended: Option<String>,
    /// A copy of the standard output, for a later attempt of an agent.
    copy: Option<File>,
}

impl MapReport {
    pub(super) fn new(keep_order: bool) -> Self {
        Self {
            progress: ProgressReporter::stderr(),
            remarks: JobRemarks::default(),
            notices: NoticeLog::default(),
            similar: SimilarNotices::default(),
            output: FormatPrinter::stdout(OutputFormat::Table),
            began: Instant::now(),
            keep_order,
            noun: "file",
            turn: 1,
            last_turn: 0,
            held: BTreeMap::new(),
            held_bytes: 0,
            completed: 0,
            failed: 0,
            skipped: 0,
            omitted: BTreeMap::new(),
            named: Vec::new(),
            failed_commands: BTreeSet::new(),
            detached: 0,
            cancelled: 0,
            listed: Vec::new(),
            left_running: Vec::new(),
            devices: BTreeMap::new(),
            last_attached: 0,
            in_batch: BTreeSet::new(),
            label: None,
            resumes: false,
            jobs: None,
            helpers: HelpingDevices::default(),
            is_collecting: false,
            job: None,
            is_muted: false,
            files_each: 1,
            suspended: None,
            copy: None,
        }
    }

    pub(super) const fn note_subject(&mut self, subject: &CommandSubject) {
        if matches!(subject, CommandSubject::Values(_)) {
            self.noun = "value";
        }
    }

    /// Files for which a command has ended.
    pub(super) const fn ended(&self) -> usize {
        self.completed + self.failed
    }

    /// Shows how far the work is; `total` is the number of files, and whether it is final.
    pub(super) fn tell(&mut self, (total, is_final): (usize, bool)) {
        if !self.progress.is_terminal() {
            return;
        }
        if self.is_collecting
            && let Some(job) = &self.job
        {
            return self.progress.tell(&progress_line(job, self.suspended.as_deref()), "");
        }
        if self.detached > 0 {
            return self.progress.tell(&format!("storing the files: {} of {total}", self.handled()), "");
        }

        let mut text = blocks(self.completed + self.skipped, self.failed, total);
        text.push_str(&format!(" {} of {total}{}", self.handled(), if is_final { "" } else { " or more" }));
        if self.failed > 0 {
            text.push_str(&format!(", {} failed", self.failed));
        }
        if self.ended() > 0 && self.suspended.is_none() {
            text.push_str(&format!(", {}", pace(self.ended(), self.began.elapsed().as_secs_f64())));
        }
        let job = if is_final && self.handled() < total { self.job.as_ref() } else { None };
        text.push_str(&outlook(job, self.suspended.as_deref()));
        self.progress.tell(&text, "");
    }

    /// The files for which this run has nothing more to do.
    const fn handled(&self) -> usize {
        self.ended() + self.skipped + self.detached + self.cancelled
    }

    fn time_left(&self, total: usize) -> Option<Duration> {
        let left = total.saturating_sub(self.handled());
        let seconds = seconds_left(self.ended() as f64, left as f64, self.began.elapsed().as_secs_f64())?;
        (left > 0).then(|| Duration::from_secs_f64(seconds.min(1e9)))
    }

    /// The report for the cluster, while the commands of so many files are `running`.
    pub(super) fn job_progress(&self, (total, is_final): (usize, bool), running: usize) -> MapProgress {
        let count = |files: usize| u32::try_from(files).unwrap_or(u32::MAX);
        MapProgress {
            total: count(total),
            completed: count(self.completed + self.skipped),
            failed: count(self.failed),
            running: count(running),
            eta_seconds: self.time_left(total).filter(|_| is_final).map(|time| time.as_secs_f64().round()),
            files_each: (self.files_each > 1).then(|| count(self.files_each)),
            devices: self.devices.clone(),
            repeated: self.remarks.repeated.clone(),
            suspensions: self.remarks.suspensions.clone(),
            last_attached: self.last_attached,
            handed_over: self.in_batch.range(..self.last_attached).copied().collect(),
            label: self.label.clone(),
            resumes: self.resumes,
            jobs: self.jobs,
            // The node leaves out the last ones if they do not fit.
            commands: self.left_running.iter().chain(&self.listed).cloned().collect(),
            ..MapProgress::default()
        }
    }

    pub(super) const fn has_detached(&self) -> bool {
        self.detached > 0
    }

    /// The tasks that were left running, with the numbers of their commands: the job does not go on after all.
    pub(super) fn take_back_detached(&mut self) -> impl Iterator<Item = (u64, String)> {
        self.left_running.drain(..).filter_map(|listed| Some((u64::from(listed.index) + 1, listed.task_id?)))
    }

    /// Prints what is in this file, and from now on adds the standard output to it.
    #[cfg(unix)]
    pub(super) fn repeat_and_copy_output(&mut self, mut file: File) -> Result<(), CliError> {
        std::io::copy(&mut file, &mut std::io::stdout())
            .map_err(|error| CliError::output("standard output", &error))?;
        self.copy = Some(file);
        Ok(())
    }

    pub(super) fn print_line(&mut self, line: &str) -> Result<(), CliError> {
        self.output.text(&format!("{line}\n"))
    }

    /// Prints a notice, unless there were too many of its kind.
    pub(super) fn notice(&mut self, notice: PendingNotice) {
        self.notices.tell(&self.progress, notice);
    }

    /// Counts something that a walk has left out.
    pub(super) fn omit(&mut self, omission: WalkOmission, notice: Option<String>) {
        *self.omitted.entry(omission).or_default() += 1;
        notice.into_iter().for_each(|text| self.notice((NoticeKind::Differs, text)));
    }

    /// Counts the notices that were not printed, and all that was left out.
    pub(super) fn end_notices(&mut self) {
        for text in self.similar.end() {
            self.progress.notice(&format!("rc-node: {text}"));
        }
        self.notices.end(&self.progress);
        let omitted: Vec<_> = self.omitted.iter().map(|(omission, count)| omission.counted(*count)).collect();
        if !omitted.is_empty() {
            self.progress.notice(&format!("rc-node: left out: {}", omitted.join(", ")));
        }
    }

    /// Reserves the next place in the order of the output.
    pub(super) const fn next_turn(&mut self) -> u64 {
        self.last_turn += 1;
        self.last_turn
    }

    /// An earlier run has done this file; `finished` has its output, if that was not printed. Returns the entries of
    /// files whose output is printed now.
    pub(super) async fn skip(
        &mut self,
        client: &mut ApiClient,
        finished: JobOutcome,
    ) -> Result<Vec<JournalEntry>, CliError> {
        self.skipped += 1;
        let turn = self.next_turn();
        self.print(client, turn, finished.output, finished.task, finished.when_printed).await
    }

    /// The command with this number has ended for the files with these `names`. Returns the entries of files whose
    /// output is printed now.
    pub(super) async fn add(
        &mut self,
        client: &mut ApiClient,
        (number, turn): (u64, u64),
        names: &[OsString],
        finished: JobOutcome,
    ) -> Result<Vec<JournalEntry>, CliError> {
        let JobOutcome { task, output, failure, notices, when_printed: done, run, device, .. } = finished;
        let has_errors = output.as_ref().is_some_and(|output| !output.stderr().is_empty());
        self.remarks.add_suspensions(&finished.suspensions);
        self.remarks.add(&finished.repeated, device.as_ref().filter(|_| failure.is_none()).map(|it| (it, has_errors)));
        if let Some(run) = run {
            self.helpers.add(&run, failure.is_none());
        }
        for (kind, text) in notices {
            // A log names each file.
            if !self.progress.is_terminal() || !self.similar.is_repeated(&shown(names), &text) {
                self.notice((kind, text));
            }
        }

        let index = u32::try_from(number.saturating_sub(1)).unwrap_or(u32::MAX);
        let listed = |task_id, error| ListedCommand {
            index,
            name: task_name(&shown(names)).unwrap_or_default(),
            files: names.len() as u32,
            task_id,
            error,
        };
        if (failure.is_some() || finished.is_cancelled) && self.failed_commands.len() <= COUNTED_MAX {
            // One more stands for all larger numbers.
            self.failed_commands.insert(number);
        }
        if !task.is_empty() {
            self.last_attached = self.last_attached.max(index.saturating_add(1));
        } else if finished.is_detached {
            self.in_batch.insert(index);
        }
        match failure {
            None if finished.is_cancelled => self.cancelled += names.len(),
            None if finished.is_detached => {
                self.detached += names.len();
                self.left_running.extend((!task.is_empty()).then(|| listed(Some(task.clone()), None)));
            }
            None => {
                self.completed += names.len();
                device.into_iter().for_each(|device| *self.devices.entry(device).or_default() += names.len() as u32);
            }
            Some(failure) => {
                self.failed += names.len();
                if self.listed.len() < LISTED_COMMANDS_MAX {
                    let why = failure.why.chars().take(WHY_CHARS_MAX).collect();
                    self.listed.push(listed(failure.has_failed_task.then(|| task.clone()), Some(why)));
                }
                self.progress.notice(&failure.of(&shown(names)));
                let more = names.iter().take(NAMED_MAX - self.named.len());
                self.named.extend(more.map(|name| shown(std::slice::from_ref(name))));
            }
        }
        self.print(client, turn, output, task, done).await
    }

    /// Prints the output of a file, and of others that waited for it.
    async fn print(
        &mut self,
        client: &mut ApiClient,
        turn: u64,
        output: Option<CommandOutput>,
        task: String,
        done: Option<JournalEntry>,
    ) -> Result<Vec<JournalEntry>, CliError> {
        if self.is_muted {
            return Ok(Vec::new());
        }
        if !self.keep_order {
            self.write(output.as_ref())?;
            return Ok(done.into_iter().collect());
        }

        let bytes = output.as_ref().map_or(0, CommandOutput::bytes);
        let held = match output {
            Some(output) if bytes > 0 && (turn == self.turn || self.held_bytes + bytes <= HELD_BYTES_MAX) => {
                self.held_bytes += bytes;
                HeldOutput::Here(output)
            }
            Some(_) if bytes > 0 => HeldOutput::There(task),
            _ => HeldOutput::Nothing,
        };

        self.held.insert(turn, (held, done));
        let mut printed = Vec::new();
        while let Some((held, done)) = self.held.remove(&self.turn) {
            self.turn += 1;
            match held {
                HeldOutput::Nothing => {}
                HeldOutput::Here(output) => {
                    self.held_bytes -= output.bytes();
                    self.write(Some(&output))?;
                }
                HeldOutput::There(task) => {
                    let view = client.call(RESULT.of(&task)).await?;
                    let output = match command_output(&view) {
                        Some(output) => Some(output.complete(client).await),
                        None => None,
                    };
                    self.write(output.as_ref())?;
                    if let Some(missing) = output.and_then(|output| output.missing(&task)) {
                        self.progress.clear();
                        missing.print();
                        continue;
                    }
                }
            }
            printed.extend(done);
        }
        Ok(printed)
    }

    fn write(&mut self, output: Option<&CommandOutput>) -> Result<(), CliError> {
        let Some(output) = output else { return Ok(()) };
        if output.bytes() > 0 {
            self.progress.clear();
            if let Some(copy) = &mut self.copy {
                copy.write_all(output.stdout()).map_err(|error| CliError::file("keep", "the output", &error))?;
            }
            print_streams(&mut self.output, output)?;
        }
        Ok(())
    }

    /// Sums up, and returns the exit code: the number of failed commands.
    pub(super) fn end(&mut self) -> u8 {
        self.end_notices();
        for text in self.remarks.lines() {
            let text = crate::software::remark_for_shell(text, !self.failed_commands.is_empty());
            self.progress.notice(&format!("rc-node: {text}"));
        }
        let seconds = self.began.elapsed();
        let files = |count: usize| format!("{count} {}{}", self.noun, if count == 1 { "" } else { "s" });
        let mut text = match self.is_collecting {
            true => format!("rc-node: the results of {} are written", files(self.completed)),
            false => format!("rc-node: {} done in {}", files(self.completed), show_duration(seconds)),
        };
        if self.completed > 1 && !self.is_collecting {
            text.push_str(&format!(" ({})", pace(self.completed, seconds.as_secs_f64())));
        }

        if self.skipped > 0 {
            text.push_str(&format!(", {} done before", self.skipped));
        }

        if self.failed > 0 {
            let more = self.failed - self.named.len();
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            text.push_str(&format!(", {} failed: {}{more}", self.failed, self.named.join(", ")));
        }

        if self.cancelled > 0 {
            text.push_str(&format!(", {} cancelled", self.cancelled));
        }

        self.progress.notice(&text);
        self.exit_code()
    }

    /// The same for a run that has left its other files to the cluster.
    pub(super) fn end_detached(&mut self) -> u8 {
        if self.ended() + self.skipped > 0 {
            return self.end();
        }
        self.end_notices();
        self.exit_code()
    }

    pub(super) fn exit_code(&self) -> u8 {
        u8::try_from(self.failed_commands.len()).unwrap_or(u8::MAX)
    }
}

/// Files in a second, or in a minute if they take long.
fn pace(files: usize, seconds: f64) -> String {
    let per_second = files as f64 / seconds.max(0.001);
    if per_second >= 1.0 { format!("{per_second:.0}/s") } else { format!("{:.1}/min", per_second * 60.0) }
}
