//! `map`: runs a shell command for each of many files, on all devices, as if it ran here. At any time only some files are
//! under way, so neither memory nor the room for blobs limits their number.

mod commit;
mod inline_window;
mod inputs;
mod job;
mod names;
mod preview;
mod redo;
mod report;
mod resume;
mod submitter;
mod sync;
mod trees;
mod uploads;
mod watch;
mod window;
mod work;

use super::explain::advice;
use crate::args::MapArgs;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::files::inline_room;
use crate::interrupt::InterruptListener;
use crate::notices::NoticeKind;
use crate::session::{NodePaths, NodeSession};
use crate::watch::{NO_FIT_AFTER, NoFitReason};
use futures_util::stream::{FuturesUnordered, StreamExt};
use journal::MapJournal;
use names::NameSource;
use rc_node_map::groups::NameGroup;
use rc_node_map::{journal, layout, presence, template, turns};
use rc_node_model::api::PeerView;
use rc_node_model::routes::{BLOBS, CANCEL, MAP_COMPLETED, MapCompletedQuery, NOT_LIVE, PEERS, TASK};
use rc_node_model::states::DeviceState;
use rc_scheduler::Reason;
use report::MapReport;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};
pub(super) use watch::watch;
use window::{InFlightLimits, JOBS_MAX, JOBS_MIN};
use work::{FileCommand, MapContext, delete_setting};

/// Pause between two looks at the devices.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Files under way for each task that the devices can run at once: while some are worked on, others travel.
const AHEAD: usize = 2;
/// The share of this device's room for blobs that files under way may take.
const ROOM_SHARE: u64 = 4;

/// Errors of rc-node must not look like a number of failed commands.
fn ours(error: CliError) -> CliError {
    match error.exit {
        ExitKind::Usage | ExitKind::Ok => error,
        _ => error.with_exit(ExitKind::ExecOurs),
    }
}

pub(super) async fn map(place: &NodePaths, args: MapArgs) -> Result<u8, CliError> {
    let is_dry_run = args.each.files.dry_run;
    let mut command = FileCommand::new(&args.command, args.max_replace_args.map_or(1, usize::from), args.each, false)?;
    let names = NameSource::open(args.names, args.null)?;
    if is_dry_run {
        return preview::print(place, &command, names).await;
    }

    let mut session = NodeSession::daemon_or_embedded(place, true).await.map_err(ours)?;
    let done = async {
        let inputs = command.upload(place).await?;
        let mut settings = command.settings();
        settings.extend([delete_setting(command.deletes)]);
        let mut journal = MapJournal::of_map(&place.data_dir, &command.identity, &command.here, settings)?;
        let mut report = MapReport::new(args.keep_order);
        command.keeps_order = args.keep_order;
        command.differences.drain(..).for_each(|notice| report.notice(notice));
        if !args.resume {
            if let earlier @ 1.. = journal.earlier() {
                let text = format!(
                    "this command has run here before (files done: {earlier}); --resume skips those that have not changed"
                );
                report.notice((NoticeKind::Resumed, text));
            }
            journal.begin_anew();
        } else if journal.is_empty() {
            report
                .notice((NoticeKind::Resumed, "no earlier run of this command in this directory is known".to_owned()));
        }
        let (work, jobs) = (MapContext::new(place, command, inputs, journal), args.jobs.map(usize::from));
        work.syncing(MapRun { work: &work, names, report, jobs, resumes: args.resume }.all(&mut session)).await
    };
    let done = done.await.map_err(ours);
    session.close();
    done
}

/// One run over all files.
struct MapRun<'a> {
    work: &'a MapContext,
    names: NameSource,
    report: MapReport,
    /// Most commands under way, if the user has set it.
    jobs: Option<usize>,
    resumes: bool,
}

/// Notices when no device runs the command, because the wait would be silent and without an end.
struct MapStallDetector {
    since: Instant,
    said: bool,
}

impl MapRun<'_> {
    async fn all(&mut self, session: &mut NodeSession) -> Result<u8, CliError> {
        let mut interrupt = InterruptListener::arm()?;
        let ended = self.run(session, &mut interrupt).await;
        self.work.uploads.release_common(&mut session.client).await;
        match ended {
            Ok(true) => {
                self.report.tally.jobs = self.jobs;
                self.report.estimate_gain(&mut session.client).await;
                let code = self.report.end();
                if code == 0 {
                    // The files are done, whether the node knows the route or not.
                    let query = MapCompletedQuery { map: self.work.command.label.clone() };
                    drop(session.client.call(MAP_COMPLETED.call().query(&query)).await);
                }
                Ok(code)
            }
            Ok(false) => {
                self.cancel(session).await;
                self.report.end();
                self.report.progress.notice("rc-node: stopped; the same command with --resume does the rest");
                Ok(interrupt.code())
            }
            // The reader of the output is gone; end as a program does on a closed pipe.
            Err(error) if error.exit == ExitKind::Ok => {
                self.cancel(session).await;
                Ok(ExitKind::BrokenPipe.code())
            }
            Err(error) => {
                self.cancel(session).await;
                if self.report.ended() > 0 {
                    self.report.end();
                }
                Err(error)
            }
        }
    }

    /// Works on all files. Returns `false` if a signal ended that.
    async fn run(&mut self, session: &mut NodeSession, interrupt: &mut InterruptListener) -> Result<bool, CliError> {
        // The jobs share this, while the rest changes.
        let Self { work, names, report, jobs, resumes } = self;
        let work = *work;
        let mut room = InFlightLimits::new(*jobs, room_for_files(session).await?);
        session.client.set_takes_inline(true);
        look_at_cluster(work, &mut session.client).await;
        let mut running = FuturesUnordered::new();
        let mut software = Box::pin(work.preparing(std::future::pending::<()>()));
        let mut clients: Vec<ApiClient> = Vec::new();
        let (mut next, mut has_more, mut number) = (None::<(Vec<OsString>, u64, u64)>, true, 0);
        let mut group = NameGroup::default();
        let mut stuck = MapStallDetector { since: Instant::now(), said: false };
        let mut online = BTreeSet::new();
        let mut tick = tokio::time::interval(LOOK_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while has_more || next.is_some() || !running.is_empty() {
            if let Some((files, bytes, turn)) = next.take_if(|(_, bytes, _)| room.admits(running.len(), *bytes)) {
                let mut client = clients.pop().unwrap_or_else(|| work.client());
                running.push(async move {
                    let finished = work.run(&mut client, number, &files).await;
                    ((number, turn), files, bytes, finished, client)
                });
            }
            work.redo.under_way.set(running.len());
            let mut printed = Vec::new();
            tokio::select! {
                biased;
                () = interrupt.hit() => return Ok(false),
                () = &mut software => {}
                Some((place, files, bytes, finished, client)) = running.next(), if !running.is_empty() => {
                    room.note_end(bytes);
                    report.tally.bytes += bytes;
                    clients.push(client);
                    stuck = MapStallDetector { since: Instant::now(), said: false };
                    printed = report.add(&mut session.client, place, &files, finished?).await?;
                    report.tell(names.total());
                }
                name = names.next(), if has_more && next.is_none() => {
                    let name = name?;
                    has_more = name.is_some();
                    let complete = match name {
                        Some(name) => group.push(name, &work.command.template, &work.command.here),
                        None => group.take(),
                    };
                    let Some(files) = complete else { continue };
                    number += 1;
                    // With --resume, the files ahead are as likely to be done already as those so far.
                    let size = work.command.template.group_size().max(1);
                    let ahead = (names.total().0.div_ceil(size) as u64).saturating_sub(number);
                    let begun = number.saturating_sub((report.skipped / size) as u64);
                    work.total.set(number + ahead.saturating_mul(begun) / number);
                    let client = &mut session.client;
                    let plan = resume::plan(work, client, report, (number, files), *resumes).await;
                    for finished in plan.skipped {
                        printed.extend(report.skip(client, finished).await?);
                    }
                    for (name, finished) in plan.failed {
                        let turn = report.next_turn();
                        printed.extend(report.add(client, (number, turn), &[name], finished).await?);
                    }
                    next = (!plan.names.is_empty()).then(|| (plan.names, plan.bytes, report.next_turn()));
                }
                _ = tick.tick() => {
                    if let Some(peers) = look_at_cluster(work, &mut session.client).await {
                        room.usual = slots(&peers);
                        note_outages(&peers, &mut online, report);
                    }
                    let task = work.tasks.borrow().values().next().cloned();
                    match task {
                        Some(task) => match stuck.look(session, &task, report).await {
                            Err(error) if error.exit == ExitKind::NoDaemon => {}
                            looked => looked?,
                        },
                        None => stuck.since = Instant::now(),
                    }
                    report.tell(names.total());
                }
            }
            printed.into_iter().try_for_each(|entry| work.journal.borrow_mut().add(entry, 0))?;
        }
        Ok(true)
    }

    /// Cancels the tasks under way, because nothing waits for them any more.
    async fn cancel(&mut self, session: &mut NodeSession) {
        let tasks = std::mem::take(&mut *self.work.tasks.borrow_mut());
        for task in tasks.into_values().chain(self.work.submitter.abandoned().await) {
            // It may have ended, or the node may be gone.
            drop(session.client.call(CANCEL.of(&task)).await);
        }
    }
}

/// The files of a command, for people.
fn shown(names: &[OsString]) -> String {
    let first = names.first().map(|name| name.to_string_lossy()).unwrap_or_default();
    if names.len() > 1 { format!("{first} and {} more", names.len() - 1) } else { first.into_owned() }
}

/// The bytes of files under way that this device's node has room for.
async fn room_for_files(session: &mut NodeSession) -> Result<u64, CliError> {
    Ok(session.client.call(BLOBS.call()).await?.max_bytes / ROOM_SHARE)
}

/// Tells the jobs what the cluster is like now. Returns its devices, unless the node is about to start again.
async fn look_at_cluster(work: &MapContext, client: &mut ApiClient) -> Option<Vec<PeerView>> {
    let room = inline_room(client).await;
    work.inline.borrow_mut().room = room;

    let peers = client.call(PEERS.call()).await.ok()?;
    work.inline.borrow_mut().is_alone = peers.iter().all(|peer| peer.me || !is_online(peer) || peer.only_submits());
    if work.command.may_run_again_here() {
        work.redo.peers.replace(peers.clone());
    }
    Some(peers)
}

fn is_online(peer: &PeerView) -> bool {
    !matches!(peer.state(), Some(DeviceState::NotResponding | DeviceState::Offline))
}

/// Names the devices that were `online` at the last look, and no longer answer.
fn note_outages(peers: &[PeerView], online: &mut BTreeSet<String>, report: &mut MapReport) {
    for peer in peers {
        if is_online(peer) {
            online.insert(peer.name.clone());
        } else if online.remove(&peer.name) {
            let effect =
                "commands may run twice, and `rc-node result` may then show the other result; the files here stay";
            report.notice((
                NoticeKind::Differs,
                format!("{} does not answer. If it is only cut off, {effect}", peer.name),
            ));
        }
    }
}

/// The number of files under way that keeps all devices busy.
fn slots(peers: &[PeerView]) -> usize {
    let works = |peer: &&PeerView| {
        let accepts = matches!(peer.state(), Some(DeviceState::Idle | DeviceState::Working));
        accepts && !peer.only_submits() && peer.task_types.iter().any(|offered| offered == "command")
    };
    let slots: u32 = peers.iter().filter(works).filter_map(|peer| peer.max_concurrent_tasks).sum();
    (slots as usize * AHEAD).clamp(JOBS_MIN, JOBS_MAX)
}

impl MapStallDetector {
    /// Looks at the oldest task under way.
    async fn look(&mut self, session: &mut NodeSession, task: &str, report: &mut MapReport) -> Result<(), CliError> {
        if self.said || self.since.elapsed() < NO_FIT_AFTER {
            return Ok(());
        }
        let task = session.client.call(TASK.of(task).query(&NOT_LIVE)).await?;
        if task.reason() != Some(Reason::NoEligibleDevice) || !task.attempts.is_empty() {
            return Ok(());
        }
        let why = NoFitReason::new(task.cause.as_ref(), task.detail.as_ref()).words;
        if report.ended() == 0 {
            let hint = advice(session, &task.task_id).await;
            return Err(CliError::new(ExitKind::ExecOurs, "no device can run this command", why, hint));
        }
        self.said = true;
        report.progress.notice(&format!("rc-node: waiting for a device: {why}"));
        Ok(())
    }
}
