//! Measures the device regularly, applies its owner's policy, and tells the driver about changes. Answers requests for
//! the policy meanwhile, even while a slow sensor is being read.

use crate::capacity::internet::InternetProbe;
use crate::capacity::listed_blobs::ListedBlobs;
use crate::capacity::{GrantedOffer, LatestSample, OwnerSettings, is_news, smooth};
use crate::hooks::DiskCache;
use rc_node_base::clock;
use rc_node_base::locks::unpoisoned;
use rc_node_device::capabilities::{DeviceCapabilities, DeviceSampler, SpeedMeter};
use rc_node_device::policy::{PendingPolicyCommand, PolicyController, PolicyError, SensorReadings};
use rc_node_runner::handlers::HandlerRegistry;
use rc_node_runner::warm_state::WarmState;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{Capacity, MonoTime, OVERLOAD_PPM, TimeSpan};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinHandle;

/// Shortest pause between two measurements of CPU and memory. After this time, a node that is awake anyway measures again.
pub(crate) const SAMPLE_EVERY: TimeSpan = TimeSpan::from_secs(3);
/// Longest pause between two measurements. At the latest after this time, an idle node wakes up just to measure.
pub(crate) const SAMPLE_LATEST: TimeSpan = TimeSpan::from_secs(6);
/// The battery is measured every this many rounds, or in every round while a task runs.
const POWER_EVERY: u32 = 5;
/// Everything is measured every this many rounds.
const SLOW_EVERY: u32 = 10;

/// A change reported to the driver.
pub struct CapacityUpdate {
    pub(crate) capacity: Capacity,
    /// CPU use of the attempts on this device in parts per million, if the scheduler should count it.
    pub(crate) own_cpu_ppm: Option<u32>,
    /// The device must now give up its running tasks: suspend them, or give them back to the cluster.
    pub(crate) gives_up: bool,
    pub(crate) grants: Option<Box<GrantChange>>,
}

/// A change of the permissions that the owner grants. It passes through the sampling task, which builds the capacity record,
/// so that the driver gets the new handlers and the record that offers them in one step.
pub struct GrantChange {
    /// The new offer for the record.
    pub offer: GrantedOffer,
    /// The new handlers.
    pub registry: HandlerRegistry,
    /// The permissions that the owner grants.
    pub allowed: BTreeSet<String>,
    /// Attempts that need one of these permissions are stopped.
    pub withdrawn: BTreeSet<String>,
    /// Signalled when the driver uses the new handlers.
    pub applied: oneshot::Sender<()>,
}

/// State shared between the driver and the sampling task.
#[derive(Debug, Default)]
pub struct SampleSignal {
    /// Notified when it is time to measure.
    pub(crate) notify: Notify,
    /// A task is running, so the battery is measured each time.
    pub(crate) busy: AtomicBool,
    /// Some task of the cluster requires Internet access.
    pub(crate) asks_internet: AtomicBool,
}

/// Everything the sampling task needs.
pub struct SamplingTask {
    /// Measures the hardware and its load.
    pub sampler: DeviceSampler,
    /// `None` if the owner states the speed.
    pub speed: Option<SpeedMeter>,
    /// Applies the owner's policy to each sample.
    pub controller: PolicyController,
    /// The owner's settings for the record.
    pub owner: OwnerSettings,
    /// The device's name, which can change.
    pub names: watch::Receiver<String>,
    /// Changes of the owner's permissions.
    pub grants: mpsc::Receiver<Box<GrantChange>>,
    /// Receives each sample.
    pub latest: LatestSample,
    /// The driver asks for a sample through it.
    pub signal: Arc<SampleSignal>,
    /// Checks whether the device reaches the internet.
    pub internet: InternetProbe,
    /// Requests to read or change the owner's policy.
    pub asks: mpsc::Receiver<PendingPolicyCommand>,
    /// The warm programs, which the record lists.
    pub warm: WarmState,
    /// The cache is trimmed during the measurements, so it needs no timer.
    pub cache: Arc<dyn DiskCache>,
    /// The channel to the driver.
    pub out: mpsc::Sender<CapacityUpdate>,
}

/// Creates the first capacity record, before the node starts.
pub fn first_capacity(controller: &mut PolicyController, owner: &OwnerSettings, sampler: &DeviceSampler) -> Capacity {
    let capabilities = sampler.capabilities();
    judge_new_sample(controller, capabilities);
    let mut capacity = owner.capacity(capabilities);
    // No task is running yet, so there is none to give back.
    let _: bool = controller.apply(&mut capacity);
    capacity
}

/// Lets the owner's policy decide on a measurement that was just taken.
fn judge_new_sample(controller: &mut PolicyController, sample: &DeviceCapabilities) {
    // Some rules count consecutive measurements, and count only those that are marked as fresh.
    let is_fresh = true;
    controller.judge(SensorReadings::of(sample), clock::moment(), is_fresh);
}

/// Measures whenever notified, until the driver is gone. `published` is the record published last.
pub async fn watch_capacity(task: SamplingTask, published: Capacity, blobs: BlobRepository) {
    let SamplingTask {
        sampler,
        speed,
        controller,
        owner,
        names,
        grants,
        latest,
        signal,
        internet,
        asks,
        warm,
        cache,
        out,
    } = task;

    let known = sampler.capabilities().clone();
    blobs.limit_uploads(published.upload_rate_max);

    let sources = ChangeSources { signal, names, grants, warm_keys: warm.keys(), policy_commands: asks };
    let publisher = CapacityPublisher {
        cache,
        owner,
        grants: None,
        cpu_usage_ppm: published.cpu_usage_ppm,
        own_cpu_ppm: None,
        blobs,
        listed: ListedBlobs::default(),
        warm,
        published,
        out,
    };
    let sampling_loop = SamplingLoop {
        idle_sampler: Some(sampler),
        sampling: None,
        round: 0,
        speed,
        internet,
        known,
        latest,
        publisher,
    };
    sampling_loop.run(controller, sources).await;
}

/// The channels that wake the sampling task.
struct ChangeSources {
    signal: Arc<SampleSignal>,
    names: watch::Receiver<String>,
    grants: mpsc::Receiver<Box<GrantChange>>,
    /// The keys of the warm processes, which keep running between tasks. The capacity record lists them.
    warm_keys: watch::Receiver<BTreeMap<u32, usize>>,
    policy_commands: mpsc::Receiver<PendingPolicyCommand>,
}

/// Whether the CPU use was measured since the last call of [`CapacityPublisher::publish`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum CpuReading {
    Fresh,
    Unchanged,
}

/// The state of the running sampling task.
struct SamplingLoop {
    /// `None` while a blocking thread measures with the sampler.
    idle_sampler: Option<DeviceSampler>,
    /// The measurement on a blocking thread, which returns the sampler.
    sampling: Option<JoinHandle<DeviceSampler>>,
    /// The number of measurements so far.
    round: u32,
    speed: Option<SpeedMeter>,
    internet: InternetProbe,
    /// The last measurement, with the changes since then.
    known: DeviceCapabilities,
    /// A copy of the last measurement, for the `system_info` task.
    latest: LatestSample,
    publisher: CapacityPublisher,
}

impl SamplingLoop {
    async fn run(mut self, mut controller: PolicyController, mut sources: ChangeSources) {
        loop {
            let judge_again_in = controller.again().map(until);
            // Unless a branch returns or continues, the capacity record is built again below. A branch that does nothing
            // else is there for that purpose.
            let reading = tokio::select! {
                () = self.publisher.out.closed() => return,
                () = sources.signal.notify.notified(), if self.sampling.is_none() => {
                    let Some(sampler) = self.idle_sampler.take() else { return };
                    self.sampling = self.start_round(sampler, &sources.signal).await;
                    if self.sampling.is_some() {
                        // The round goes on in a blocking thread, and the next branch receives its result.
                        continue;
                    }
                    judge_new_sample(&mut controller, &self.known);
                    CpuReading::Fresh
                }
                sampled = next_sample(&mut self.sampling), if self.sampling.is_some() => {
                    self.sampling = None;
                    let Ok(sampler) = sampled else {
                        tracing::error!("stopped reading the device's sensors: restart the node");
                        return;
                    };
                    self.store_sample(&sampler);
                    self.idle_sampler = Some(sampler);
                    judge_new_sample(&mut controller, &self.known);
                    CpuReading::Fresh
                }
                Ok(()) = sources.names.changed() => {
                    self.publisher.owner.name.clone_from(&sources.names.borrow_and_update());
                    CpuReading::Unchanged
                }
                // Not during a measurement, whose result would overwrite `known` with the old sandbox level.
                Some(change) = sources.grants.recv(), if self.sampling.is_none() => {
                    self.known.sandbox_level = change.offer.sandbox_level;
                    self.publisher.owner.offer = change.offer.clone();
                    self.publisher.grants = Some(change);
                    CpuReading::Unchanged
                }
                Ok(()) = sources.warm_keys.changed() => CpuReading::Unchanged,
                () = self.publisher.blobs.receive_rate_dropped() => CpuReading::Unchanged,
                reached = self.internet.finished() => {
                    self.internet.record(reached, clock::now().mono);
                    self.known.internet = self.internet.state(self.known.internet, clock::now().mono);
                    CpuReading::Unchanged
                }
                Some(command) = sources.policy_commands.recv() => {
                    let Some(returned) = self.answer_policy_command(controller, command).await else { return };
                    controller = returned;
                    continue;
                }
                () = sleep(judge_again_in) => {
                    controller.judge_again(clock::moment());
                    CpuReading::Unchanged
                }
            };

            let has_driver = self.publisher.publish(&mut controller, &self.known, reading).await;
            if !has_driver {
                return;
            }
        }
    }

    /// Measures the device. A round that reads slow sensors continues on a blocking thread, whose handle is returned. Any
    /// other round is complete on return.
    async fn start_round(
        &mut self,
        mut sampler: DeviceSampler,
        signal: &SampleSignal,
    ) -> Option<JoinHandle<DeviceSampler>> {
        sampler.set_sandbox_level(self.publisher.owner.offer.sandbox_level);
        self.round = self.round.wrapping_add(1);
        let is_busy = signal.busy.load(Ordering::Relaxed);
        if is_busy {
            measure_speed(&mut self.speed, &mut self.publisher.owner).await;
        }

        let plan = RoundPlan {
            is_busy,
            measures_all: self.round.is_multiple_of(SLOW_EVERY),
            // The node's own share only matters when the CPU use is high.
            measures_own_cpu: is_busy && self.publisher.cpu_usage_ppm.is_some_and(is_high),
        };
        let measures_power = is_busy || self.round.is_multiple_of(POWER_EVERY);
        if plan.measures_all || measures_power {
            let cache = self.publisher.cache.clone();
            return Some(tokio::task::spawn_blocking(move || sample_blocking(sampler, &*cache, plan)));
        }

        // CPU and memory are fast enough to read without a separate thread.
        sampler.sample_fast();
        sampler.sample_own(plan.measures_own_cpu);
        self.store_sample(&sampler);

        // A device that accepts no work does not need to know whether it reaches the Internet.
        let wants_check = signal.asks_internet.load(Ordering::Relaxed) && self.publisher.published.blocked.is_empty();
        self.internet.check(wants_check, sampler.capabilities().internet, clock::now().mono);
        self.idle_sampler = Some(sampler);
        None
    }

    fn store_sample(&mut self, sampler: &DeviceSampler) {
        self.known.clone_from(sampler.capabilities());
        self.known.internet = self.internet.state(self.known.internet, clock::now().mono);
        self.known.clone_into(&mut *unpoisoned(self.latest.write()));
    }

    /// Applies a command to the policy, publishes its effect, and then answers. Returns the controller, or `None` if
    /// the sampling task has to end.
    async fn answer_policy_command(
        &mut self,
        mut controller: PolicyController,
        (command, reply): PendingPolicyCommand,
    ) -> Option<PolicyController> {
        // The change may have to be written to disk.
        let applied = tokio::task::spawn_blocking(move || {
            let answer = controller.answer(command, clock::moment());
            (controller, answer)
        });
        let (mut controller, answer) = applied.await.ok()?;

        let has_driver = self.publisher.publish(&mut controller, &self.known, CpuReading::Unchanged).await;
        // The caller may no longer wait for the answer.
        drop(reply.send(if has_driver { answer } else { Err(PolicyError::Stopping) }));
        has_driver.then_some(controller)
    }
}

/// The choices for one round of measurements.
#[derive(Clone, Copy)]
struct RoundPlan {
    /// A task is running.
    is_busy: bool,
    measures_all: bool,
    measures_own_cpu: bool,
}

/// Measures a round that includes the battery, and trims the cache. Blocks.
fn sample_blocking(mut sampler: DeviceSampler, cache: &dyn DiskCache, plan: RoundPlan) -> DeviceSampler {
    sampler.sample_fast();
    sampler.sample_own(plan.measures_own_cpu);
    sampler.sample_power(plan.is_busy);
    sampler.keep_awake(plan.is_busy);
    cache.trim(plan.measures_all);
    if plan.measures_all {
        sampler.sample_slow();
    }

    #[cfg(unix)]
    if plan.measures_all && !plan.is_busy {
        rc_node_sandbox::give_back_memory();
    }
    sampler
}

/// Measures the speed again if that is due.
async fn measure_speed(speed: &mut Option<SpeedMeter>, owner: &mut OwnerSettings) {
    let now = clock::now().mono;
    if let Some(meter) = speed.filter(|meter| meter.is_due(now))
        && let Ok(meter) = tokio::task::spawn_blocking(move || meter.repeat(now)).await
    {
        *speed = Some(meter);
        owner.speed_permille = meter.permille();
    }
}

async fn next_sample(
    sampling: &mut Option<JoinHandle<DeviceSampler>>,
) -> Result<DeviceSampler, tokio::task::JoinError> {
    match sampling {
        Some(sampling) => sampling.await,
        None => std::future::pending().await,
    }
}

fn until(at: MonoTime) -> Duration {
    Duration::from_micros(at.since(clock::now().mono).0)
}

async fn sleep(time: Option<Duration>) {
    match time {
        Some(time) => tokio::time::sleep(time).await,
        None => std::future::pending().await,
    }
}

/// Builds the capacity record, and sends it to the driver if it has changed.
struct CapacityPublisher {
    cache: Arc<dyn DiskCache>,
    owner: OwnerSettings,
    /// A change of permissions that is sent with the next record.
    grants: Option<Box<GrantChange>>,
    /// The smoothed CPU use of the device.
    cpu_usage_ppm: Option<u32>,
    /// The part of the CPU use that attempts on this device cause, if it was measured.
    own_cpu_ppm: Option<u32>,
    blobs: BlobRepository,
    listed: ListedBlobs,
    warm: WarmState,
    published: Capacity,
    out: mpsc::Sender<CapacityUpdate>,
}

impl CapacityPublisher {
    /// Returns false if the driver is gone.
    async fn publish(
        &mut self,
        controller: &mut PolicyController,
        known: &DeviceCapabilities,
        reading: CpuReading,
    ) -> bool {
        let mut capacity = self.owner.capacity(known);
        // Evictable blobs count as free space. Otherwise a device whose cache has filled its disk would get no large
        // tasks.
        let with_cache = |free: u64| free.saturating_add(self.blobs.evictable_bytes() + self.cache.evictable_bytes());
        capacity.storage_available_bytes = capacity.storage_available_bytes.map(with_cache);

        let is_measured = reading == CpuReading::Fresh;
        let was_high = self.own_cpu_ppm.is_some_and(is_high);
        if is_measured {
            self.cpu_usage_ppm = smooth(self.cpu_usage_ppm, capacity.cpu_usage_ppm);
            self.own_cpu_ppm =
                smooth(self.own_cpu_ppm, known.own_cpu_permille.map(|permille| permille.saturating_mul(1000)));
        }
        capacity.cpu_usage_ppm = self.cpu_usage_ppm;

        // The scheduler counts consecutive high measurements, so it needs each of them, and the first lower one.
        let reports_own_cpu = is_measured && (was_high || self.own_cpu_ppm.is_some_and(is_high));
        let own_cpu_ppm = reports_own_cpu.then(|| self.own_cpu_ppm.unwrap_or(0));

        // `apply` writes the policy's decision into the record. It returns true, once, when the device must suspend its
        // running tasks or give them back.
        let gives_up = controller.apply(&mut capacity);
        self.blobs.limit_uploads(capacity.upload_rate_max);
        self.listed.apply(&self.blobs, &self.warm, &mut capacity);
        // Ends idle warm processes if the device takes no work or is short of memory.
        self.warm.follow(&capacity);

        let must_send = self.grants.is_some() || gives_up || reports_own_cpu || is_news(&self.published, &capacity);
        if !must_send {
            return true;
        }

        self.published = capacity.clone();
        self.out.send(CapacityUpdate { capacity, own_cpu_ppm, gives_up, grants: self.grants.take() }).await.is_ok()
    }
}

const fn is_high(usage_ppm: u32) -> bool {
    usage_ppm > OVERLOAD_PPM
}
