//! One run over all files: takes the next names, keeps enough commands under way, and ends when all have ended, the user
//! has had enough, or the rest is left to the cluster.

mod ending;

use super::RunRole;
use super::cluster::{MapStallDetector, look_at_cluster, note_outages, slots};
use super::detach;
use super::names::{ListedWork, NameSource};
use super::report::MapReport;
use crate::args::MapArgs;
use crate::client::ApiClient;
use crate::describe::request::encode;
use crate::error::{CliError, ExitKind};
use crate::exec::choice::{InterruptChoice, ask, is_asked};
use crate::interrupt::InterruptListener;
use crate::notices::NoticeKind;
use crate::progress::OpenQuestion;
use crate::session::NodeSession;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use rc_node_client::follow::{DelayWatch, open_tasks};
use rc_node_map::detach::{DetachedBatch, check_room, job_not_stored};
use rc_node_map::groups::NameGroup;
use rc_node_map::job::JobOutcome;
use rc_node_map::journal::JournalEntry;
use rc_node_map::lineup::{AHEAD_MAX, CommandLineup, PlannedCommand};
use rc_node_map::record::JobRecord;
use rc_node_map::resume;
use rc_node_map::subject::InputBlock;
use rc_node_map::walk::WalkOmission;
use rc_node_map::window::InFlightLimits;
use rc_node_map::work::MapContext;
use rc_node_model::map_job::MapProgress;
use rc_node_model::routes::{BLOBS, CANCEL_BATCH};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};

/// Pause between two looks at the devices.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Pause between two questions for the job's time left.
const VIEW_EVERY: Duration = Duration::from_millis(1_500);
/// The share of this device's room for blobs that files under way may take.
const ROOM_SHARE: u64 = 4;

type EndedCommand = (PlannedCommand, Result<JobOutcome, CliError>, ApiClient);

/// The end of a run.
enum RunEnding {
    /// All commands have ended.
    Done,
    /// A signal has arrived.
    Interrupted,
    /// The job was cancelled.
    Cancelled,
    /// A disk is full or not mounted.
    Blocked,
    /// The rest goes on without this process, which exits with this code.
    Detached(u8),
}

enum RunEvent {
    Ended(Box<EndedCommand>),
    Listed(Option<ListedWork>),
    Tick,
}

/// The state of a run.
pub(super) struct MapRun<'a> {
    work: &'a MapContext,
    args: &'a MapArgs,
    role: RunRole,
    record: Option<JobRecord>,
    report: MapReport,
    names: NameSource,
    has_more: bool,
    group: NameGroup,
    /// The number of groups so far.
    number: u64,
    planned: CommandLineup,
    running: FuturesUnordered<LocalBoxFuture<'a, EndedCommand>>,
    limits: InFlightLimits,
    clients: Vec<ApiClient>,
    stall: MapStallDetector,
    delays: DelayWatch,
    online: BTreeSet<String>,
    batch: DetachedBatch,
    viewed_at: Instant,
}

impl<'a> MapRun<'a> {
    pub(super) fn new(
        work: &'a MapContext,
        args: &'a MapArgs,
        names: NameSource,
        report: MapReport,
        role: RunRole,
        record: Option<JobRecord>,
    ) -> Self {
        let jobs = args.jobs.map(usize::from);
        let mut planned = CommandLineup::default();
        planned.keeps_order = jobs == Some(1);
        Self {
            work,
            args,
            role,
            record,
            report,
            names,
            has_more: true,
            group: NameGroup::default(),
            number: 0,
            planned,
            running: FuturesUnordered::new(),
            limits: InFlightLimits::new(jobs, u64::MAX),
            clients: Vec::new(),
            stall: MapStallDetector::new(),
            delays: DelayWatch::default(),
            online: BTreeSet::new(),
            batch: DetachedBatch::new(&work.place.data_dir, jobs),
            viewed_at: Instant::now(),
        }
    }

    /// Works on all files, and returns the exit code.
    pub(super) async fn all(mut self, session: &mut NodeSession) -> Result<u8, CliError> {
        let mut interrupt = InterruptListener::arm()?;
        let mut ending = self.until_end(session, &mut interrupt).await;
        if matches!(ending, Ok(RunEnding::Interrupted) | Err(_)) && interrupt.has_hung_up() {
            // If that fails, the commands are cancelled.
            let are_left = self.leave_running(session).await.unwrap_or(false);
            ending = Ok(if are_left { RunEnding::Detached(interrupt.code()) } else { RunEnding::Interrupted });
        }
        self.running.clear();
        self.work.uploads.release_common(&mut session.client).await;

        match ending {
            Ok(RunEnding::Done) => Ok(self.complete(session).await),
            Ok(RunEnding::Detached(code)) => {
                // `attach` may have begun to repeat commands.
                self.cancel_tasks(session).await;
                Ok(code)
            }
            Ok(RunEnding::Interrupted) if self.is_started_again(session).await => Ok(interrupt.code()),
            Ok(RunEnding::Blocked) => {
                self.stop(session).await;
                let code = self.report.end().max(1);
                let again = if matches!(self.role, RunRole::Collecting) {
                    "`attach`"
                } else {
                    "the same command with --resume"
                };
                self.report
                    .progress
                    .notice(&format!("rc-node: stopped, because a disk is full or missing; {again} does the rest"));
                Ok(code)
            }
            Ok(stopped) => {
                self.stop(session).await;
                self.report.end();
                let is_signal = matches!(stopped, RunEnding::Interrupted);
                let how = if is_signal { "stopped" } else { "the job was cancelled" };
                self.report.progress.notice(&format!("rc-node: {how}; the same command with --resume does the rest"));
                Ok(if is_signal { interrupt.code() } else { ExitKind::ExecOurs.code() })
            }
            Err(error) => {
                self.stop(session).await;
                // The reader of the output is gone; end as a program does on a closed pipe.
                if error.exit == ExitKind::Ok {
                    return Ok(ExitKind::BrokenPipe.code());
                }
                if self.report.ended() > 0 {
                    self.report.end();
                }
                Err(error)
            }
        }
    }

    /// Works on the files, and asks the user what Ctrl-C means.
    async fn until_end(
        &mut self,
        session: &mut NodeSession,
        interrupt: &mut InterruptListener,
    ) -> Result<RunEnding, CliError> {
        self.limits.bytes_max = session.client.call(BLOBS.call()).await?.max_bytes / ROOM_SHARE;
        session.client.set_takes_inline(true);
        look_at_cluster(self.work, &mut session.client).await;
        if matches!(self.role, RunRole::Detaching(_)) {
            return self.detach(session, interrupt).await;
        }

        loop {
            let ending = self.drive(session, interrupt).await?;
            if !matches!(ending, RunEnding::Interrupted) {
                return Ok(ending);
            }
            // A node in this process ends with it.
            let choice = match is_asked(interrupt) && !session.is_embedded() {
                true => ask(interrupt, &mut self.report.progress).await,
                false if matches!(self.role, RunRole::Collecting) => {
                    self.report.progress.notice(&detach::still_running(&self.work.job_id()));
                    return Ok(RunEnding::Detached(interrupt.code()));
                }
                false => InterruptChoice::Cancel,
            };

            match (choice, &self.role) {
                (InterruptChoice::GoOn, _) => {}
                (InterruptChoice::Cancel, RunRole::Collecting) => {
                    session.client.call(CANCEL_BATCH.of(&self.work.job_id())).await?;
                    return Ok(ending);
                }
                (InterruptChoice::Cancel, _) => return Ok(ending),
                (InterruptChoice::Detach, RunRole::Collecting) => {
                    self.report.progress.notice(&detach::still_running(&self.work.job_id()));
                    return Ok(RunEnding::Detached(self.report.exit_code()));
                }
                (InterruptChoice::Detach, _) => match self.detach(session, interrupt).await {
                    Err(error) if !self.work.hand_over.has_begun() => {
                        error.print();
                        self.report.progress.notice("rc-node: the job goes on here");
                    }
                    ending => return ending,
                },
            }
        }
    }

    /// Leaves all that has not ended to the cluster.
    async fn detach(
        &mut self,
        session: &mut NodeSession,
        interrupt: &mut InterruptListener,
    ) -> Result<RunEnding, CliError> {
        let work = self.work;
        self.planned.keeps_order = true;
        let check = async {
            while self.has_more {
                let listed = self.names.next().await?;
                self.plan(session, listed).await?;
            }
            self.record.as_mut().ok_or_else(job_not_stored)?.begun().await?;
            let bytes = self.planned.bytes().saturating_add(self.limits.bytes);
            detach::check_flags(self.args)?;
            if let Some(warning) = check_room(&mut session.client, bytes, &work.inputs).await? {
                self.report.notice((NoticeKind::Differs, warning));
            }
            Ok::<_, CliError>(())
        };
        tokio::select! {
            checked = check => checked?,
            () = interrupt.hit() => return Ok(RunEnding::Interrupted),
        }

        work.journal.borrow_mut().settle()?;
        work.hand_over.begin();
        self.limits.bytes_max = u64::MAX;
        match self.drive(session, interrupt).await? {
            RunEnding::Done if self.report.has_detached() => {}
            ending => return Ok(ending),
        }

        let (RunRole::Attached(file) | RunRole::Detaching(file)) = &mut self.role else { return Ok(RunEnding::Done) };
        file.mark_detached()?;
        if !self.batch.is_empty() {
            self.report.progress.share().tell("copying the files to another device", "");
        }
        let submitted = tokio::select! {
            submitted = self.batch.submit(work) => submitted?,
            () = interrupt.hit() => return Ok(RunEnding::Interrupted),
        };
        let mut progress = self.report.job_progress(self.names.total(), 0);
        progress.detached = submitted.as_ref().map(|submitted| submitted.commands.clone());
        let disks = self.record.take().ok_or_else(job_not_stored)?.end(progress).await?;

        let name = self.args.each.task.name.clone().unwrap_or_else(|| work.job_id());
        let code = tokio::select! {
            code = detach::confirm(&mut session.client, submitted, disks, &name, &mut self.report) => code?,
            () = interrupt.hit() => {
                self.report.progress.notice(&format!("rc-node: the job continues, but may need this device: rc-node attach {name}"));
                interrupt.code()
            }
        };
        self.print_id()?;
        Ok(RunEnding::Detached(code))
    }

    fn print_id(&mut self) -> Result<(), CliError> {
        if self.args.detach { self.report.print_line(&self.work.job_id()) } else { Ok(()) }
    }

    /// Keeps commands under way until all have ended, or something else ends the run.
    async fn drive(
        &mut self,
        session: &mut NodeSession,
        interrupt: &mut InterruptListener,
    ) -> Result<RunEnding, CliError> {
        let mut software = Box::pin(super::flags::preparing(self.work, std::future::pending::<()>()));
        let mut tick = tokio::time::interval(LOOK_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        while self.has_more || !self.planned.is_empty() || !self.running.is_empty() {
            // Only so many, because files that are done already add no command, and Ctrl-C has to be seen.
            for _ in 0..AHEAD_MAX {
                let Some(listed) = self.planned.looks_ahead().then(|| self.names.next_if_file()).flatten() else {
                    break;
                };
                self.plan(session, Some(listed)).await?;
            }

            self.start_planned();
            let event = tokio::select! {
                biased;
                () = interrupt.hit() => return Ok(RunEnding::Interrupted),
                () = JobRecord::cancelled(self.record.as_mut()) => return Ok(RunEnding::Cancelled),
                () = &mut software => continue,
                // Before the others, which may be ready all the time.
                _ = tick.tick() => RunEvent::Tick,
                Some(ended) = self.running.next(), if !self.running.is_empty() => RunEvent::Ended(Box::new(ended)),
                () = self.work.turns.more_held_up() => continue,
                listed = self.names.next(), if self.has_more && self.planned.is_empty() => RunEvent::Listed(listed?),
            };

            match event {
                RunEvent::Ended(ended) => {
                    let has_failed = ended.1.as_ref().is_ok_and(|outcome| outcome.failure.is_some());
                    self.note_end(session, *ended).await?;
                    if has_failed && self.work.is_blocked.get() {
                        return Ok(RunEnding::Blocked);
                    }
                }
                RunEvent::Listed(listed) => self.plan(session, listed).await?,
                RunEvent::Tick => self.look(session).await?,
            }
        }
        Ok(RunEnding::Done)
    }

    fn start_planned(&mut self) {
        let work = self.work;
        while let Some(mut next) = self
            .planned
            .next(work, |bytes| self.limits.admits(self.running.len().saturating_sub(work.turns.held_up()), bytes))
        {
            let mut client = self.clients.pop().unwrap_or_else(|| work.client());
            self.running.push(Box::pin(async move {
                let outcome = work.run(&mut client, next.number, &next.names, &next.subject, next.sent.take()).await;
                (next, outcome, client)
            }));
        }
    }

    /// Takes in the next name, or the end of the names.
    async fn plan(&mut self, session: &mut NodeSession, listed: Option<ListedWork>) -> Result<(), CliError> {
        let work = self.work;
        let client = &mut session.client;
        self.has_more = listed.is_some();
        let (plan, sent) = match listed {
            Some(ListedWork::Omitted(omission, text)) => {
                self.report.omit(omission, text);
                return Ok(());
            }
            Some(ListedWork::Failed(name, why)) => (resume::GroupPlan::failure(name, why), None),
            Some(ListedWork::Found(name)) if resume::is_result(work, &name) => {
                self.names.uncount();
                self.report.omit(WalkOmission::Result, None);
                return Ok(());
            }
            Some(ListedWork::Sent(sent)) => {
                self.number = sent.number;
                (resume::plan_sent(work, client, &sent).await, Some(sent))
            }
            Some(ListedWork::Named(name) | ListedWork::Found(name)) => {
                let Some(files) = self.group.push(name, &work.command.template, &work.command.here) else {
                    return Ok(());
                };
                (self.plan_group(client, files, None).await, None)
            }
            Some(ListedWork::Again(number, files)) => {
                self.number = number.saturating_sub(1);
                (self.plan_group(client, files, None).await, None)
            }
            Some(ListedWork::Block(name, block)) => (self.plan_group(client, vec![name], Some(block)).await, None),
            None => {
                let Some(files) = self.group.take() else { return Ok(()) };
                (self.plan_group(client, files, None).await, None)
            }
        };

        self.report.note_subject(&plan.subject);
        plan.notices.into_iter().for_each(|notice| self.report.notice(notice));
        for outcome in plan.skipped {
            let printed = self.report.skip(client, outcome).await?;
            self.note_printed(printed)?;
        }
        for (name, outcome) in plan.failed {
            let turn = self.report.next_turn();
            let printed = self.report.add(client, (self.number, turn), &[name], outcome).await?;
            self.note_printed(printed)?;
        }
        if !plan.names.is_empty() {
            self.report.files_each = self.report.files_each.max(plan.names.len());
            let turn = self.report.next_turn();
            let resume::GroupPlan { names, subject, bytes, .. } = plan;
            self.planned.push(PlannedCommand { number: self.number, turn, names, subject, bytes, sent });
        }
        Ok(())
    }

    async fn plan_group(
        &mut self,
        client: &mut ApiClient,
        files: Vec<OsString>,
        block: Option<InputBlock>,
    ) -> resume::GroupPlan {
        self.number += 1;
        // With --resume, the files ahead are as likely to be done already as those so far.
        let size = self.work.command.template.group_size().max(1);
        let ahead = (self.names.total().0.div_ceil(size) as u64).saturating_sub(self.number);
        let begun = self.number.saturating_sub((self.report.skipped / size) as u64);
        self.planned.unplanned = ahead.saturating_mul(begun) / self.number;

        resume::plan(self.work, client, (self.number, files), block, self.args.resume).await
    }

    async fn note_end(
        &mut self,
        session: &mut NodeSession,
        (command, outcome, client): EndedCommand,
    ) -> Result<(), CliError> {
        self.limits.note_end(command.bytes);
        self.work.following.borrow_mut().remove(&command.number);
        self.clients.push(client);
        self.stall = MapStallDetector::new();

        let mut outcome = outcome?;
        if let (Some(mut sent), RunRole::Attached(file) | RunRole::Detaching(file)) =
            (outcome.sent.take(), &mut self.role)
        {
            if let Some(request) = &outcome.request {
                sent.place = Some(self.batch.add(request.clone(), &command.names, encode)?);
            }
            file.add(&sent)?;
        }
        let printed =
            self.report.add(&mut session.client, (command.number, command.turn), &command.names, outcome).await?;
        self.note_printed(printed)?;
        if let Some(record) = self.record.as_ref()
            && !self.report.has_detached()
        {
            record.save(&self.report.job_progress(self.names.total(), 0));
        }
        self.report.tell(self.names.total());
        Ok(())
    }

    fn note_printed(&self, entries: Vec<JournalEntry>) -> Result<(), CliError> {
        Ok(entries.into_iter().try_for_each(|entry| self.work.journal.borrow_mut().add(entry, 0))?)
    }

    /// Looks at the cluster, and tells it and the user how far the job is.
    async fn look(&mut self, session: &mut NodeSession) -> Result<(), CliError> {
        self.names.check()?;
        if let Some(peers) = look_at_cluster(self.work, &mut session.client).await {
            self.limits.usual = slots(&peers);
            note_outages(self.work, &mut session.client, &peers, &mut self.online, &mut self.report).await;
        }
        let task = self.work.tasks.borrow().values().next().cloned();
        match self.stall.look(session, task.clone(), &mut self.report).await {
            Err(error) if error.exit == ExitKind::NoDaemon => {}
            looked => looked?,
        }
        // A command may wait for the answer to an open question, which says enough.
        if self.delays.is_due(self.report.ended()) && OpenQuestion::count() == 0 {
            let open = match self.role {
                RunRole::Collecting => open_tasks(&mut session.client, &self.work.job_id()).await,
                _ => Vec::from_iter(self.work.tasks.borrow().values().cloned()),
            };
            let notices = self.delays.examine(&mut session.client, &open).await;
            notices.iter().for_each(|text| self.report.progress.notice(text));
        }
        if self.report.progress.is_terminal() {
            self.report.suspended = self.delays.for_progress_line();
        }

        if let Some(record) = &self.record {
            let running = self.work.tasks.borrow().len() * self.work.command.template.group_size().max(1);
            record.update(MapProgress { oldest_task: task, ..self.report.job_progress(self.names.total(), running) });
        }
        if self.report.progress.is_terminal() && self.viewed_at.elapsed() >= VIEW_EVERY {
            self.viewed_at = Instant::now();
            let view = rc_node_client::follow::job_view(&mut session.client, &self.work.job_id()).await;
            self.report.job = view.ok().filter(|view| !view.is_over());
        }
        self.report.tell(self.names.total());
        Ok(())
    }
}
