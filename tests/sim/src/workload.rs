//! Generates the clients' work: scripts of tasks, with the times of all requests.

use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::CALM_BEFORE;
use crate::rng::SimRng;
use rc_scheduler::{
    Backoff, BatchId, BlobHash, BlobRef, DataReader, DeviceId, ErrorClass, JobPlace, NewTask, Priority, Requirements,
    RerunCause, RetryPolicy, Status, TaskId, TaskSpec, TimeSpan,
};
use serde::{Deserialize, Serialize};

/// How the attempts of a task end.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum AttemptPattern {
    /// Succeeds.
    #[default]
    Ok,
    /// Fails with an error that no retry can repair.
    Final,
    /// The given number of attempts fail, then one succeeds.
    Retry(u32),
    /// Exceeds its time limit.
    Overrun,
    /// Crashes its device at its end; the device restarts some seconds later.
    Kills,
}

/// The statement of a holder about an attempt that has had its effects and then failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HolderBlame {
    /// The cause in its mark, which it sets whether the task may run again or not.
    pub cause: Option<RerunCause>,
    /// It names the device on which the task succeeds.
    pub names_device: bool,
}

/// The versions of a handler that reject a payload.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RejectingVersions {
    /// Only the old one.
    Old,
    /// Only the new one.
    New,
    /// The payload is wrong.
    Both,
}

impl RejectingVersions {
    /// Whether the new or else the old version is among them.
    #[must_use]
    pub fn include(self, is_new: bool) -> bool {
        self == Self::Both || (self == Self::New) == is_new
    }
}

/// One task and the requests of its client.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TaskScript {
    /// Virtual time of the submit.
    pub at: TrueMicros,
    /// The device where it is submitted.
    pub device: usize,
    /// The specification; dependencies are filled in at the submit.
    #[serde(with = "crate::scenario::wish")]
    pub spec: TaskSpec,
    /// The duration of an attempt.
    pub length: TrueMicros,
    /// The cores that its attempts want, in thousandths, if a device measures that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_milli: Option<u32>,
    /// The script of a subtask. Its attempts wait from their start until that has ended, and then run for `length`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<usize>,
    /// Its handler is abandoned at the end of each attempt, and works on for this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub abandoned_for: Option<TrueMicros>,
    /// How its attempts end.
    pub plot: AttemptPattern,
    /// Time from the reply to the submit to a cancel.
    pub cancel_after: Option<TrueMicros>,
    /// A cancel near the end of an attempt, at this time less 20 ms after it.
    pub cancel_at_end: Option<TrueMicros>,
    /// A second submit of the same task at another device, and how much later.
    pub twice: Option<(usize, TrueMicros)>,
    /// The script of a task that this one depends on.
    pub after: Option<usize>,
    /// Further dependencies, if `after` is set.
    pub also_after: Vec<usize>,
    /// Whether the task gets the results of all its dependencies as input.
    pub uses: bool,
    /// Time from the reply to the submit to a retry request.
    pub again_after: Option<TrueMicros>,
    /// Interval at which its attempts report their progress.
    pub progress_every: Option<TrueMicros>,
    /// Number of following scripts submitted with the same command.
    pub batch: usize,
    /// The device where its attempts take [`SLOWER`] times as long.
    pub slow_on: Option<usize>,
    /// The device where all its attempts fail.
    pub fails_on: Option<usize>,
    /// The device that cannot run it and reports that this is its own fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unable_on: Option<usize>,
    /// The device on which it fails at once, as if by its own fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spoilt_on: Option<usize>,
    /// It fails at its end on all devices but the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blames: Option<HolderBlame>,
    /// The versions of its handler that reject its payload at once. The last device has the new one, all others the old.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected_by: Option<RejectingVersions>,
    /// The device that leaves for a while. The task must not suffer from that on the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub away: Option<usize>,
    /// The memory that its attempts use without having asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hunger_bytes: Option<u64>,
    /// The only device that has its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_on: Option<usize>,
    /// The time that another device needs to fetch this data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer: Option<TrueMicros>,
    /// An attempt that was suspended fails at its end, like a command whose server has hung up.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fails_after_suspension: bool,
    /// The longest wait for a slot: before its start, and each time that it has lent its slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_at_most: Option<TrueMicros>,
    /// The trouble that one device has with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trouble: Option<DeviceTrouble>,
    /// The device to which the acceptor gives the record for its blobs, and how long after the reply to the submit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_with: Option<(usize, TrueMicros)>,
    /// The number of the [`large_blob`] that it reads. The device where it is submitted has that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub large_blob: Option<u8>,
    /// It asks for the one warm process that the simulator knows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub warm: bool,
    /// The key of the [`rc_scheduler::PreferredDevices`] that it asks for instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefers: Option<u32>,
    /// How long after the reply to the submit the devices that are running then annotate the record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotated_after: Option<TrueMicros>,
    /// Requests for a report of the batch, each with the time after the reply to the submit and the device asked. If
    /// there are any, the scripts submitted together form a batch.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub asks: Vec<(TrueMicros, usize)>,
    /// The due time of a schedule: the devices submit the task themselves, and then the next script as its log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due: Option<TrueMicros>,
    /// Another part that it plays in the schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_schedule: Option<ScheduleRole>,
    /// Its part in a service. If any script has one, the first does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_service: Option<ServiceRole>,
    /// No task: a user changes the catalog at the script's device. If any script has a change, the first does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<CatalogChange>,
}

/// A user's change of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CatalogChange {
    /// Its virtual time.
    pub at: TrueMicros,
    /// The kind of the entry, as an index in `ENTRY_TYPES`. There is one entry of each kind.
    pub kind: usize,
    /// The command.
    pub verb: CatalogVerb,
}

/// A command that changes an entry. A setting is the number of replicas, or 0 for a paused schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CatalogVerb {
    /// Adds it with a new definition, and perhaps a setting.
    Add(Option<usize>),
    /// Scales, pauses or resumes it.
    Set(usize),
    /// Restarts it.
    Restart,
    /// Removes it.
    Remove,
}

/// The part of a script in a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ServiceRole {
    /// A definition; later scripts are newer.
    Definition {
        /// The revision of its replicas.
        revision: u64,
        /// Their number.
        replicas: usize,
    },
    /// A replica, which the devices submit.
    Replica,
    /// A replica whose program ends this long after each start.
    DyingReplica(TrueMicros),
    /// A replica that has no connections between these times.
    SleepingReplica(TrueMicros, TrueMicros),
    /// No task: each replica listens on the same port of its device.
    FixedPort,
    /// No task: a user drains the script's device at this time.
    Drain(TrueMicros),
    /// No task: the script's device lists the volume between these times.
    VolumeHome(TrueMicros, TrueMicros),
    /// No task: the script's device has the software of the update from this time on.
    Installed(TrueMicros),
    /// No task: from this time on, clients need so many percent of one replica. The service may then use all devices.
    Demand(TrueMicros, u64),
    /// No task: the service scales ahead, and may use all devices.
    ForecastDemand {
        /// The demand at the beginning, in percent of one replica.
        percent: u64,
        /// The points that it gains in each minute.
        rise: u64,
        /// The most points that a measurement adds.
        noise: u64,
    },
    /// No task: other work keeps the script's device busy between these times. Replicas then may move.
    OtherWork(TrueMicros, TrueMicros),
}

/// The part of a script in a schedule, other than a due time or its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ScheduleRole {
    /// A further task in the run of this script.
    Beside(usize),
    /// A run that a user starts at this time, at the script's device.
    ByHand(TrueMicros),
    /// No task: a user pauses the schedule at this time.
    Pause(TrueMicros),
    /// No task: a user adds it again.
    Replace(TrueMicros),
    /// No task: a user resumes it.
    Resume(TrueMicros),
}

/// The id of the batch whose first script has this number. It is a part of a large one.
#[must_use]
pub fn batch_of(first: usize) -> BatchId {
    BatchId::default().with_part(first as u16 + 1)
}

/// The first number of a [`large_blob`] that has only 4 MiB.
pub const PHOTO: u8 = 128;

/// A gigabyte of data, or a photo.
#[must_use]
pub const fn large_blob(number: u8) -> BlobRef {
    BlobRef { hash: BlobHash([number; 32]), bytes: if number < PHOTO { 1 << 30 } else { 4 << 20 } }
}

/// The word in its payload by which a task asks for a warm process. Another key may follow.
const WARM: &str = " warm";
const WARM_KEY: u32 = 7;

/// Every outcome names the process; that counts only for tasks that ask for it.
#[must_use]
pub fn warm_reader() -> DataReader {
    DataReader {
        warm: warm_process,
        results: |_| [(WARM_KEY, 0)].into(),
        job: map_place,
        work: |spec, _| if *spec.extra == *LARGE_OF_MAP { 10 << 20 } else { 1 << 20 },
        ..DataReader::default()
    }
}

/// The `extra` of a task of `map`.
pub const OF_MAP: &[u8] = b"map";
/// The same for a task whose input is ten times as large as that of any other.
pub const LARGE_OF_MAP: &[u8] = b"map, large";

/// The `extra` of a task in a run with several `map` jobs, which are numbered from 1.
#[must_use]
pub fn of_map(job: usize) -> rc_scheduler::Bytes {
    [OF_MAP, job.to_string().as_bytes()].concat().into()
}

fn map_place(spec: &TaskSpec) -> Option<JobPlace> {
    let number = std::str::from_utf8(spec.extra.strip_prefix(OF_MAP)?).ok()?;
    let mut place = JobPlace::default();
    place.job = number.parse().unwrap_or(1);
    Some(place)
}

/// The process that a task asks for.
#[must_use]
pub fn warm_process(_: &TaskSpec, payload: &[u8]) -> Option<u32> {
    Some(std::str::from_utf8(payload).ok()?.split_once(WARM)?.1.parse().unwrap_or(WARM_KEY))
}

/// From some time on, the last device takes [`SLOWER`] times the length of a task for one step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum DeviceTrouble {
    /// For its input.
    Input(TrueMicros),
    /// For its run.
    Run(TrueMicros),
    /// For its results.
    Results(TrueMicros),
}

/// The interval at which an attempt reports the transfer of its data.
pub const TRANSFER_REPORT: TrueMicros = 5 * SECOND;

/// The type of the tasks that a sandbox can keep from side effects.
pub const COMMAND: &str = "command";

/// Whether the cores may copy a task unasked (rule 28e). A named submitter stands for all that rules this out for a
/// real command.
#[must_use]
pub fn is_bulk_command(spec: &TaskSpec) -> bool {
    spec.task_type == COMMAND && spec.submitter.is_none()
}

/// See [`TaskScript::slow_on`].
pub const SLOWER: TrueMicros = 100;

impl TaskScript {
    /// The task as it is submitted.
    #[must_use]
    pub fn task(&self, index: usize) -> NewTask {
        let mut spec = self.spec.clone();
        spec.blobs.extend(self.large_blob.map(large_blob));
        let warm = if self.warm { WARM } else { "" };
        let key = self.prefers.map(|key| key.to_string()).unwrap_or_default();
        NewTask::new(spec, format!("{{\"n\":{index}}}{warm}{key}").into_bytes().into())
    }

    /// The expected end if there are no faults and no cancel.
    #[must_use]
    pub fn end(&self) -> Status {
        match self.plot {
            AttemptPattern::Ok => Status::Completed,
            AttemptPattern::Retry(fails) if fails <= self.spec.retry.max_retries => Status::Completed,
            AttemptPattern::Overrun => Status::Timeout,
            AttemptPattern::Retry(_) | AttemptPattern::Final | AttemptPattern::Kills => Status::Failed,
        }
    }

    /// The expected number of attempts in that case.
    #[must_use]
    pub fn attempts(&self) -> u32 {
        match self.plot {
            AttemptPattern::Ok | AttemptPattern::Final | AttemptPattern::Kills => 1,
            AttemptPattern::Retry(fails) => fails.min(self.spec.retry.max_retries) + 1,
            AttemptPattern::Overrun => self.spec.retry.max_retries + 1,
        }
    }

    /// The error of attempt number `attempt`, if it fails.
    #[must_use]
    pub fn error(&self, attempt: u32) -> Option<ErrorClass> {
        match self.plot {
            AttemptPattern::Ok | AttemptPattern::Kills => None,
            AttemptPattern::Final => Some(ErrorClass::Task),
            AttemptPattern::Retry(fails) => (attempt <= fails).then_some(ErrorClass::Network),
            AttemptPattern::Overrun => Some(ErrorClass::Timeout),
        }
    }
}

/// The index of the script to which a payload belongs.
#[must_use]
pub fn script_of(payload: &[u8]) -> Option<usize> {
    let text = std::str::from_utf8(payload).ok()?;
    text.strip_prefix("{\"n\":")?.split(WARM).next()?.strip_suffix('}')?.parse().ok()
}

/// A request of a client.
#[derive(Clone, Debug)]
pub enum ClientOp {
    /// Submits a script and the given number of following ones; the flag marks a repetition.
    Submit(usize, usize, bool),
    /// Checks whether the submit was answered, and may repeat it if not.
    Check(usize),
    /// Has the first device give the record of a task to the second one.
    Share(TaskId, usize, usize),
    /// Has all running devices annotate the record of a task.
    Annotate(TaskId),
    /// Cancels a task.
    Cancel(TaskId, usize),
    /// Retries a task that has ended.
    Reopen(TaskId, usize),
    /// Reads a task's status.
    Read(TaskId, usize),
    /// Asks a device for the report of the batch that begins with this script.
    Batch(usize, usize),
    /// Asks a device for the tasks that have not ended.
    ListOpen(usize),
}

/// Draws `count` scripts for `devices`, submitted up to `end`.
#[must_use]
pub fn scripts(
    class: FaultClass,
    devices: &[DeviceId],
    count: usize,
    end: TrueMicros,
    rng: &mut SimRng,
) -> Vec<TaskScript> {
    let n = devices.len();
    let burst = rng.chance(300_000);
    let cancels = rng.chance(500_000);
    let mut out: Vec<TaskScript> = Vec::new();
    for index in 0..count {
        let at = if burst { CALM_BEFORE + rng.between(0, SECOND) } else { rng.between(CALM_BEFORE, end) };
        let keyed = rng.chance(400_000);
        let plot = match rng.index(10) {
            0 => AttemptPattern::Final,
            1 => AttemptPattern::Retry(rng.between(1, 5) as u32),
            2 if rng.chance(300_000) => AttemptPattern::Overrun,
            _ => AttemptPattern::Ok,
        };
        let mut requirements = Requirements { exclusive: rng.chance(80_000), ..Requirements::default() };
        if n > 1 && rng.chance(100_000) {
            requirements.exclude_devices.insert(rng.pick(devices));
        }
        if rng.chance(60_000) {
            requirements.only_devices.insert(rng.pick(devices));
            requirements.only_devices.insert(rng.pick(devices));
            requirements.exclude_devices.clear();
        }
        let length = rng.skewed(5 * MS, 15 * SECOND);
        let timeout = if plot == AttemptPattern::Overrun {
            TimeSpan(length / 2 + 50 * MS)
        } else {
            TimeSpan(length + 20 * SECOND)
        };
        let spec = TaskSpec {
            task_type: rng.pick(&["echo", "sleep"]).to_owned(),
            priority: rng.pick(Priority::ALL),
            timeout,
            requirements,
            retry: RetryPolicy {
                max_retries: rng.between(0, 3) as u32,
                backoff: rng.pick(Backoff::ALL),
                base_delay: TimeSpan::from_ms(rng.skewed(50, 2_000)),
                max_delay: TimeSpan::from_secs(5),
                retry_on: None,
                ..RetryPolicy::default()
            },
            side_effects: rng.chance(500_000),
            idempotency_key: keyed.then(|| format!("key-{index}")),
            ..TaskSpec::idempotent()
        };
        out.push(TaskScript {
            at,
            device: rng.index(n),
            spec,
            length,
            plot,
            cancel_after: (cancels && rng.chance(150_000)).then(|| rng.skewed(0, 10 * SECOND)),
            cancel_at_end: (cancels && rng.chance(150_000)).then(|| rng.between(0, 40 * MS)),
            twice: (keyed && rng.chance(400_000)).then(|| (rng.index(n), rng.skewed(0, SECOND))),
            after: (index > 0 && rng.chance(60_000)).then(|| rng.index(index)),
            progress_every: index.is_multiple_of(7).then_some(300 * MS),
            batch: 0,
            ..TaskScript::default()
        });
    }
    if class == FaultClass::Clients {
        share_keys(&mut out, rng);
    }
    if class != FaultClass::None || rng.chance(500_000) {
        batch(&mut out, rng);
    }
    depend(&mut out, rng);
    out
}

/// Gives some tasks several dependencies or one in the same command, and retries some after they have failed.
fn depend(scripts: &mut [TaskScript], rng: &mut SimRng) {
    let mut first = 0;
    for index in 0..scripts.len() {
        first = if scripts[first].batch + first < index { index } else { first };
        if first < index && rng.chance(400_000) {
            scripts[index].after = Some(rng.between(first as u64, index as u64 - 1) as usize);
        }
        if scripts[index].after.is_some() {
            scripts[index].uses = rng.chance(700_000);
            scripts[index].also_after = (0..rng.index(4)).map(|_| rng.index(index)).collect();
        }
        scripts[index].again_after = rng.chance(100_000).then(|| rng.skewed(100 * MS, 25 * SECOND));
    }
}

/// Gives some tasks the idempotency key of another one with a different specification.
fn share_keys(scripts: &mut [TaskScript], rng: &mut SimRng) {
    for index in 1..scripts.len() {
        let other = rng.index(index);
        if rng.chance(300_000) && scripts[other].spec.idempotency_key.is_some() {
            scripts[index].spec.idempotency_key = scripts[other].spec.idempotency_key.clone();
            scripts[index].at = scripts[other].at + rng.skewed(0, SECOND);
        }
    }
}

/// Submits some tasks without a key together.
fn batch(scripts: &mut [TaskScript], rng: &mut SimRng) {
    let mut index = 0;
    while index < scripts.len() {
        let most = scripts.len() - index - 1;
        let with = if rng.chance(100_000) { rng.between(0, most.min(4) as u64) as usize } else { 0 };
        let together = &mut scripts[index..=index + with];
        let (at, device) = (together[0].at, together[0].device);
        if with > 0 {
            for script in &mut *together {
                script.at = at;
                script.device = device;
                script.spec.idempotency_key = None;
                script.twice = None;
                script.after = None;
            }
            together[0].batch = with;
        }
        index += with + 1;
    }
}
