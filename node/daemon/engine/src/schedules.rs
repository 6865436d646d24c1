//! Stores, lists, pauses, runs and removes schedules.

mod clocks;
mod log;
mod runner;
mod runs;
mod trouble;
mod work;

pub(crate) use work::scheduled_requests;

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::catalog::take_entry;
use crate::operations::concurrently::each;
use crate::submit::TaskSubmitter;
use crate::volumes::VolumeOperations;
use crate::volumes::revision::ScheduleRevision;
use log::{ScheduleLog, logs};
use rc_node_base::calendar::timestamp::{known, rfc3339};
use rc_node_base::suggest::did_you_mean;
use rc_node_base::{clock, names};
use rc_node_model::api::{
    AcceptedView, InvalidRequest, NewSchedule, ScheduleRunView, ScheduleTrouble, ScheduleView, ScheduledWork,
    parse_json,
};
use rc_node_model::catalog::{NewEntry, ScheduleEntry, ScheduleKind, ScheduleSpec};
use rc_node_model::conventions::SECONDS_MAX;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::schedule::{DueTimes, canonical, own_zone};
use rc_node_model::stored_forms::DefinitionForm;
use rc_node_model::task::request::quantities::with_numbers;
use rc_scheduler::catalog::{EntryEdit, EntryStamps};
use rc_scheduler::schedule::{Missed, Overlap, ScheduleEdit};
use rc_scheduler::{BlobRef, PAYLOAD_BYTES_MAX};
use runs::{SeenRun, make_way, seen_runs, with_ends};
use trouble::ScheduleHealth;
use work::{CheckedWork, check, devices, submit};

/// Due times that an answer lists.
const NEXT_SHOWN: usize = 5;
/// Most schedules of a cluster; a device lists at most 1,000 tasks of one type.
const SCHEDULES_MAX: usize = 500;

/// Stores, lists, pauses, runs and removes schedules.
pub struct ScheduleOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> ScheduleOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> ScheduleOperations<'_, N> {
    /// Stores a schedule, or replaces the one of its name.
    ///
    /// # Errors
    /// The request is not valid, or the node cannot store it.
    pub async fn add_schedule(&self, request: impl Into<NewSchedule>) -> Result<ScheduleView, ApiProblem> {
        let mut request = portable(request.into())?;
        request.name = checked_name(&request.name)?;
        request.when = canonical(&request.when)?;
        clock::confirmed().await;

        let now_ms = clock::now().wall_ms;
        let zone = request.zone.map_or_else(own_zone, Ok)?;
        let times = DueTimes::read(&request.when, &zone, now_ms)?;
        if times.next(now_ms).is_none() {
            return Err(InvalidRequest::new("when", format!("{:?} has no due time in the future", request.when)).into());
        }

        let (all, stamps) =
            self.cluster.catalog().begin_edit::<ScheduleKind>(&request.name, EntryEdit::Define, now_ms).await?;
        let older = all.get(&request.name);
        if older.is_none() && all.len() >= SCHEDULES_MAX {
            return Err(
                InvalidRequest::new("schedule", format!("is one too many; the limit is {SCHEDULES_MAX}")).into()
            );
        }

        let mut work = ScheduledWork { task: request.task, flow: request.flow, ..ScheduledWork::default() };
        if let Some(task) = &mut work.task {
            TaskSubmitter::new(self.cluster).hide_stored_inputs(task).await?;
        }

        let CheckedWork { blobs, what, needs, approvals, tasks } = check(self.cluster, &request.name, &work).await?;
        work.approvals = approvals;
        work.devices = devices(self.cluster, &request.name, &work).await?;
        let spec = ScheduleSpec {
            id: older.map_or_else(new_id, |older| older.metadata.id.clone()),
            when: request.when,
            zone: zone + needs.schedule_mark(),
            missed: word("missed", request.missed, Missed::ALL, Missed::word)?,
            overlap: word("overlap", request.overlap, Overlap::ALL, Overlap::word)?,
            begun_ms: now_ms,
            after_ms: now_ms,
            paused: ScheduleEdit::Replace.leaves_paused(older.is_some_and(|older| older.metadata.paused)),
            what,
            late_ms: request.late.map(late_ms).transpose()?,
            first_ms: times.next(now_ms),
            added_by: Some(self.cluster.node().status().await?.name),
            form: DefinitionForm::default(),
        };

        VolumeOperations::new(self.cluster)
            .declare_standing(crate::volumes::StandingUser::Schedule(request.name.clone()), &tasks)
            .await?;
        let stored = store(self.cluster, &request.name, (&spec, stamps), &work, &blobs, older).await?;
        let mut view = view(self.cluster, &request.name, &spec, None).await;
        view.ack_devices = stored.ack_devices;
        Ok(view)
    }

    /// The cluster's schedules by name, without their tasks or flows.
    ///
    /// # Errors
    /// The node is stopping or too busy.
    pub async fn list_schedules(&self) -> Result<Vec<ScheduleView>, ApiProblem> {
        let all = self.cluster.catalog().list::<ScheduleKind>().await?;
        let logs = logs(self.cluster).await?;
        let views = each(all.into_values(), |schedule| {
            let cluster = self.cluster.clone();
            let log = logs.get(&schedule.metadata.id).cloned();
            async move { view(&cluster, &schedule.name, &schedule.metadata, log.as_ref()).await }
        });
        Ok(views.await)
    }

    /// A schedule with its task or flow.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn show_schedule(&self, name: &str) -> Result<ScheduleView, ApiProblem> {
        let schedule = self.schedule_entry(name).await?;
        let log = logs(self.cluster).await?.remove(&schedule.metadata.id);
        let mut view = view(self.cluster, &schedule.name, &schedule.metadata, log.as_ref()).await;
        ScheduledWork { task: view.task, flow: view.flow, .. } = self.cluster.catalog().payload(&schedule).await?;
        Ok(view)
    }

    /// The latest runs of a schedule, newest first.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn schedule_history(&self, name: &str) -> Result<Vec<ScheduleRunView>, ApiProblem> {
        let schedule = self.schedule_entry(name).await?;
        let log = logs(self.cluster).await?.remove(&schedule.metadata.id).unwrap_or_default();
        // The latest first, as in every list.
        let views = each(log.runs.into_iter().rev(), |run| async {
            SeenRun::of(self.cluster, &schedule.metadata, run).await.view
        });
        Ok(views.await)
    }

    /// Pauses a schedule, or ends its pause.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn set_schedule_paused(&self, name: &str, paused: bool) -> Result<ScheduleView, ApiProblem> {
        let (schedule, stamps) = self.edit_schedule(name, EntryEdit::Set).await?;
        let mut spec = schedule.metadata.clone();
        let mut ack_devices = Vec::new();
        let log = logs(self.cluster).await?.remove(&spec.id);
        let paused = if paused { ScheduleEdit::Pause } else { ScheduleEdit::Resume }.leaves_paused(spec.paused);
        // The others may have changed it meanwhile.
        if spec.paused != paused || self.hears_nobody().await {
            spec.set_paused(paused, clock::now().wall_ms);
            ack_devices = self.store_again(&schedule, &spec, stamps).await?.ack_devices;
        }
        let view = view(self.cluster, &schedule.name, &spec, log.as_ref()).await;
        Ok(ScheduleView { ack_devices, ..view })
    }

    /// Stores the definition and the pause that count as one version.
    pub(crate) async fn merge_schedule(&self, name: &str) -> Result<(), ApiProblem> {
        let (schedule, stamps) = self.edit_schedule(name, EntryEdit::Merge).await?;
        self.store_again(&schedule, &schedule.metadata, stamps).await.map(drop)
    }

    /// Gives a schedule an earlier command, and then restores its `files`, which the present one must not see.
    pub(crate) async fn revert_schedule(
        &self,
        name: &str,
        revision: ScheduleRevision,
        files: impl Future<Output = Result<(), ApiProblem>>,
    ) -> Result<(), ApiProblem> {
        let present = self.swap_work(name, revision).await?;
        match files.await {
            Err(problem) => self.swap_work(name, present).await.and(Err(problem)),
            restored => restored,
        }
    }

    async fn swap_work(&self, name: &str, new: ScheduleRevision) -> Result<ScheduleRevision, ApiProblem> {
        let (schedule, stamps) = self.edit_schedule(name, EntryEdit::Define).await?;
        let work = self.cluster.catalog().payload(&schedule).await?;
        let spec = ScheduleSpec { what: new.what, ..schedule.metadata.clone() };
        store(self.cluster, name, (&spec, stamps), &new.work, &new.blobs, Some(&schedule)).await?;
        Ok(ScheduleRevision { what: schedule.metadata.what, work, blobs: schedule.blobs })
    }

    async fn store_again(
        &self,
        schedule: &ScheduleEntry,
        spec: &ScheduleSpec,
        stamps: EntryStamps,
    ) -> Result<AcceptedView, ApiProblem> {
        let work = self.cluster.catalog().payload(schedule).await?;
        store(self.cluster, &schedule.name, (spec, stamps), &work, &schedule.blobs, Some(schedule)).await
    }

    async fn edit_schedule(&self, name: &str, edit: EntryEdit) -> Result<(ScheduleEntry, EntryStamps), ApiProblem> {
        let (all, stamps) = self.cluster.catalog().begin_edit(name, edit, clock::now().wall_ms).await?;
        Ok((take_entry(all, name, |text| ApiProblem::new(ErrorCode::NoSchedule, text))?, stamps))
    }

    /// Removes a schedule; the runs that it has submitted go on.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn remove_schedule(&self, name: &str) -> Result<ScheduleView, ApiProblem> {
        let (schedule, stamps) = self.edit_schedule(name, EntryEdit::Remove).await?;
        let log = logs(self.cluster).await?.remove(&schedule.metadata.id);
        let view = view(self.cluster, &schedule.name, &schedule.metadata, log.as_ref()).await;
        let key = rc_node_notify::TaskJob::key_of_schedule(&schedule.metadata.id);
        self.cluster.catalog().remove(&schedule, stamps).await?;
        if let Some(node) = self.cluster.node().driver_handle() {
            node.notifier().end_job(&key, "was removed");
        }
        self.schedule_trouble_seen(&view.name, None);
        self.cluster.catalog().remove_versions(log.unwrap_or_default().stored_as).await?;
        Ok(view)
    }

    /// Starts a run now, or returns the one that is still going and holds it back.
    ///
    /// # Errors
    /// There is no such schedule, or the node does not accept the run.
    pub async fn run_schedule(&self, name: &str) -> Result<ScheduleRunView, ApiProblem> {
        self.start_run(name, false).await
    }

    /// The same; with `is_forced`, earlier runs do not count.
    pub async fn start_run(&self, name: &str, is_forced: bool) -> Result<ScheduleRunView, ApiProblem> {
        // A second click must see the run of the first.
        let _alone = self.cluster.schedule_signals().starting.lock().await;
        let schedule = self.schedule_entry(name).await?;
        let spec = &schedule.metadata;
        let work = self.cluster.catalog().payload(&schedule).await?;
        let log = logs(self.cluster).await?.remove(&spec.id).unwrap_or_default();
        let mut runs = seen_runs(self.cluster, spec, &log).await;

        if !is_forced {
            if let Some(going) = runs.iter().rfind(|seen| seen.standing.holds_back_a_run_by_hand(spec.overlap())) {
                return Ok(ScheduleRunView { was_going: true, ..going.view.clone() });
            }
            make_way(self.cluster, &mut runs, spec.overlap()).await?;
        }

        // Notifications know the schedule of a task by its key.
        let key = format!("schedule/{}/{}", spec.id, new_id());
        let run = submit(self.cluster, &schedule, &work, Some(&key)).await?.run(None);
        log.store(self.cluster, &schedule, [with_ends(runs), vec![run.clone()]].concat()).await?;
        Ok(SeenRun::of(self.cluster, spec, run).await.view)
    }

    /// This device has looked at a schedule, and found it in this trouble or in none.
    fn schedule_trouble_seen(&self, name: &str, trouble: Option<&ScheduleTrouble>) {
        if let Some(node) = self.cluster.node().driver_handle() {
            node.notifier().schedule_seen(name, trouble);
        }
    }

    async fn hears_nobody(&self) -> bool {
        match self.cluster.node().driver_handle() {
            Some(node) => node.driver().hears_nobody().await,
            None => false,
        }
    }

    async fn schedule_entry(&self, name: &str) -> Result<ScheduleEntry, ApiProblem> {
        self.cluster.catalog().get(name, ErrorCode::NoSchedule).await
    }
}

/// The request with its quantities as numbers, which is their stored form. [`check`] reports quantities that are not
/// valid.
fn portable(request: NewSchedule) -> Result<NewSchedule, InvalidRequest> {
    match serde_json::to_string(&request).ok().and_then(|json| with_numbers(&json).ok().flatten()) {
        Some(rewritten) => parse_json(rewritten.as_bytes()),
        None => Ok(request),
    }
}

/// Stores a schedule in place of older ones of its name, and wakes the runner.
async fn store<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    name: &str,
    (spec, stamps): (&ScheduleSpec, EntryStamps),
    work: &ScheduledWork,
    blobs: &[BlobRef],
    older: Option<&ScheduleEntry>,
) -> Result<AcceptedView, ApiProblem> {
    let bytes = [&work.task, &work.flow].into_iter().flatten().map(|raw| raw.get().len()).sum::<usize>();
    let bytes = bytes + work.approvals.iter().flat_map(serde_json::to_vec).map(|json| json.len()).sum::<usize>();
    if bytes > PAYLOAD_BYTES_MAX - 64 {
        let why = format!("its task or flow is {bytes} bytes long; the limit is {}", PAYLOAD_BYTES_MAX - 64);
        return Err(InvalidRequest::too_large("schedule", why).into());
    }
    let blobs: Vec<_> = blobs.iter().map(|blob| blob.hash.to_string()).collect();
    let entry = NewEntry::<ScheduleKind> { name, metadata: spec, payload: work, blobs: &blobs };
    let stored = cluster.catalog().add(&entry, Some(stamps)).await?;
    let replaced = older.into_iter().flat_map(ScheduleEntry::versions).map(|it| it.stored_as);
    cluster.catalog().remove_versions(replaced.collect()).await?;
    cluster.schedule_signals().stored.notify_one();
    Ok(stored)
}

fn late_ms(seconds: f64) -> Result<u64, InvalidRequest> {
    let is_valid = (1.0..=SECONDS_MAX).contains(&seconds);
    is_valid.then_some((seconds * 1_000.0) as u64).ok_or_else(|| InvalidRequest::new("late", "must be 1s to 365d"))
}

/// The name in its one Unicode form.
fn checked_name(name: &str) -> Result<String, InvalidRequest> {
    let checked = match name {
        "." | ".." => Err("cannot be part of a URL".to_owned()),
        name => names::checked(name, "_-., "),
    };
    checked.map_err(|why| InvalidRequest::new("name", format!("{name:?} is not a valid name: it {why}")))
}

/// One of the words of a choice, or its default.
fn word<T: Copy>(
    field: &str,
    given: Option<String>,
    all: &[T],
    word: fn(T) -> &'static str,
) -> Result<String, InvalidRequest> {
    let words: Vec<_> = all.iter().map(|value| word(*value)).collect();
    match given.map(|given| given.to_ascii_lowercase()) {
        None => Ok(words[0].to_owned()),
        Some(given) if words.contains(&given.as_str()) => Ok(given),
        Some(given) => {
            Err(InvalidRequest::new(field, format!("{given:?} is unknown; {}", did_you_mean(&given, &words))))
        }
    }
}

fn new_id() -> String {
    let mut id = [0; 8];
    // If there is no randomness, the time alone has to make the id unique.
    if getrandom::fill(&mut id).is_err() {
        id = clock::now().wall_ms.to_be_bytes();
    }
    data_encoding::HEXLOWER.encode(&id)
}

/// A schedule without its work.
async fn view<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    name: &str,
    spec: &ScheduleSpec,
    log: Option<&ScheduleLog>,
) -> ScheduleView {
    let added_at = known(spec.begun_ms);
    let spec = &mut spec.clone();
    if !clocks::horizon(cluster, spec.after_ms).await.includes(spec.after_ms) {
        spec.count_from(clock::now().wall_ms);
    }

    let now_ms = clock::now().wall_ms.max(spec.after_ms);
    let none = ScheduleLog::default();
    let log = log.unwrap_or(&none);
    // A later version may have stored what this one cannot read.
    let times = if spec.paused { None } else { spec.due_times().ok() };
    let next = times.map_or_else(Vec::new, |times| times.upcoming(now_ms.max(log.mark.done_ms), NEXT_SHOWN));
    let mut runs = seen_runs(cluster, spec, log).await;
    let trouble = ScheduleHealth { spec, log, runs: &runs, now_ms }.trouble();
    let last = runs.pop().map(|seen| seen.view);

    ScheduleView {
        name: name.to_owned(),
        when: spec.when.clone(),
        zone: spec.zone_name().to_owned(),
        paused: spec.paused,
        missed: spec.missed.clone(),
        overlap: spec.overlap.clone(),
        late: spec.late_ms.map(|late_ms| late_ms as f64 / 1_000.0),
        added_by: spec.added_by.clone(),
        added_at,
        trouble,
        outdated: spec.form.is_outdated(),
        runs: spec.what.clone(),
        next: next.into_iter().map(rfc3339).collect(),
        last,
        task: None,
        flow: None,
        ack_devices: Vec::new(),
    }
}
