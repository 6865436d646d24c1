//! Measures the device regularly, applies its owner's policy, and tells the driver about changes. Answers requests for
//! the policy meanwhile, even while a slow sensor is being read.

use super::capacity::{GrantedOffer, LatestSample, OwnerSettings, is_news, smooth};
use super::internet::InternetProbe;
use super::listed_blobs::ListedBlobs;
use rc_node_base::clock;
use rc_node_base::locks::unpoisoned;
use rc_node_device::capabilities::{DeviceCapabilities, DeviceSampler, SpeedMeter};
use rc_node_device::policy::{PendingPolicyCommand, PolicyController, PolicyError, SensorReadings};
use rc_node_runner::handlers::HandlerRegistry;
use rc_node_runner::warm_state::WarmState;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{Capacity, MonoTime, OVERLOAD_PPM, TimeSpan};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinHandle;

/// Shortest pause between two measurements of CPU and memory, used when the node is awake anyway.
pub(super) const SAMPLE_EVERY: TimeSpan = TimeSpan::from_secs(3);
/// Longest pause: the node wakes up for the next measurement.
pub(super) const SAMPLE_LATEST: TimeSpan = TimeSpan::from_secs(6);
/// The battery is measured every this many rounds, or in every round while a task runs.
const POWER_EVERY: u32 = 5;
/// Everything is measured every this many rounds.
const SLOW_EVERY: u32 = 10;

/// A change reported to the driver.
pub(crate) struct CapacityUpdate {
    pub(super) capacity: Capacity,
    /// CPU use of the attempts on this device in parts per million, if the scheduler should count it.
    pub(super) own_cpu_ppm: Option<u32>,
    /// The owner wants running tasks given back.
    pub(super) gives_up: bool,
    pub(super) grants: Option<Box<GrantChange>>,
}

/// New permissions. They pass through the sampling task, so the driver gets the handlers and the record in one step.
pub(crate) struct GrantChange {
    pub(crate) offer: GrantedOffer,
    pub(crate) registry: HandlerRegistry,
    /// The words that the owner allows.
    pub(crate) allowed: BTreeSet<String>,
    /// Attempts that need one of these words are stopped.
    pub(crate) withdrawn: BTreeSet<String>,
    pub(crate) applied: oneshot::Sender<()>,
}

/// State shared between the driver and the sampling task.
#[derive(Debug, Default)]
pub(crate) struct SampleSignal {
    /// Notified when it is time to measure.
    pub(super) notify: Notify,
    /// A task is running, so the battery is measured each time.
    pub(super) busy: AtomicBool,
    /// Some task of the cluster requires Internet access.
    pub(super) asks_internet: AtomicBool,
}

/// Everything the sampling task needs.
pub(crate) struct SamplingTask {
    pub(crate) sampler: DeviceSampler,
    /// `None` if the owner states the speed.
    pub(crate) speed: Option<SpeedMeter>,
    pub(crate) controller: PolicyController,
    pub(crate) owner: OwnerSettings,
    pub(crate) names: watch::Receiver<String>,
    pub(crate) grants: mpsc::Receiver<Box<GrantChange>>,
    pub(crate) latest: LatestSample,
    pub(crate) signal: Arc<SampleSignal>,
    pub(crate) internet: InternetProbe,
    pub(crate) asks: mpsc::Receiver<PendingPolicyCommand>,
    pub(crate) warm: WarmState,
    /// They expire and give way with the measurements, so they need no timer.
    pub(crate) kept: rc_node_workdirs::KeptDirs,
    pub(crate) out: mpsc::Sender<CapacityUpdate>,
}

/// Creates the first capacity record, before the node starts.
pub(crate) fn first_capacity(
    controller: &mut PolicyController,
    owner: &OwnerSettings,
    sampler: &DeviceSampler,
) -> Capacity {
    let now = sampler.capabilities();
    controller.judge(SensorReadings::of(now), clock::moment(), true);
    let mut capacity = owner.capacity(now);
    // No task is running yet, so there is none to give back.
    let _: bool = controller.apply(&mut capacity);
    capacity
}

/// Measures whenever notified, until the driver is gone. `published` is the record published last.
pub(crate) async fn watch(watch: SamplingTask, published: Capacity, blobs: BlobRepository) {
    let SamplingTask {
        sampler,
        mut speed,
        mut controller,
        owner,
        mut names,
        mut grants,
        latest,
        signal,
        mut internet,
        mut asks,
        warm,
        kept,
        out,
    } = watch;

    let mut known = sampler.capabilities().clone();
    kept.add_blob_cache(blobs.evictor());
    blobs.limit_uploads(published.upload_rate_max);
    let usage = published.cpu_usage_ppm;
    let listed = ListedBlobs::default();
    let mut warm_keys = warm.keys();

    let mut publisher = CapacityPublisher {
        owner,
        grants: None,
        usage,
        own: None,
        blobs,
        kept: kept.clone(),
        listed,
        warm,
        published,
        out: out.clone(),
    };

    let mut idle_sampler = Some(sampler);
    let mut sampling: Option<JoinHandle<DeviceSampler>> = None;
    let mut round = 0u32;
    loop {
        let again = controller.again().map(until);
        let news = tokio::select! {
                    () = out.closed() => return,
                    () = signal.notify.notified(), if sampling.is_none() => {
                        let Some(mut sampler) = idle_sampler.take() else { return };
                        sampler.set_sandbox_level(publisher.owner.offer.sandbox_level);
                        round = round.wrapping_add(1);
                        let busy = signal.busy.load(Ordering::Relaxed);
                        if busy {
                            measure_speed(&mut speed, &mut publisher.owner).await;
                        }
                        let (slow, power) = (round.is_multiple_of(SLOW_EVERY), busy || round.is_multiple_of(POWER_EVERY));
                        // The node's own share only matters when the CPU use is high.
                        let own = busy && publisher.usage.is_some_and(is_high);
                        if slow || power {
                            let kept = kept.clone();
                            sampling = Some(tokio::task::spawn_blocking(move || {
                                sampler.sample_fast();
                                sampler.sample_own(own);
                                sampler.sample_power(busy);
                                sampler.keep_awake(busy);
                                kept.make_room(0);
                                if slow {
        kept.expire_originals();
        sampler.sample_slow();
                                }
                                #[cfg(unix)]
                                if slow && !busy {
                                    rc_node_sandbox::give_back_memory();
                                }
                                sampler
                            }));
                            continue;
                        }
                        // Fast enough to run without a separate thread.
                        sampler.sample_fast();
                        sampler.sample_own(own);
                        store_sample(&sampler, &mut known, &internet, &latest);
                        // A device that accepts no work does not need to know.
                        let wanted = signal.asks_internet.load(Ordering::Relaxed) && publisher.published.blocked.is_empty();
                        internet.check(wanted, sampler.capabilities().internet, clock::now().mono);
                        idle_sampler = Some(sampler);
                        controller.judge(SensorReadings::of(&known), clock::moment(), true);
                        true
                    }
                    sampled = next_sample(&mut sampling), if sampling.is_some() => {
                        sampling = None;
                        let Ok(sampler) = sampled else {
                            tracing::error!("stopped reading the device's sensors: restart the node");
                            return;
                        };
                        store_sample(&sampler, &mut known, &internet, &latest);
                        idle_sampler = Some(sampler);
                        controller.judge(SensorReadings::of(&known), clock::moment(), true);
                        true
                    }
                    Ok(()) = names.changed() => {
                        publisher.owner.name.clone_from(&names.borrow_and_update());
                        false
                    }
                    Some(change) = grants.recv(), if sampling.is_none() => {
                        known.sandbox_level = change.offer.sandbox_level;
                        publisher.owner.offer = change.offer.clone();
                        publisher.grants = Some(change);
                        false
                    }
                    Ok(()) = warm_keys.changed() => false,
                    () = publisher.blobs.receive_rate_dropped() => false,
                    reached = internet.finished() => {
                        internet.record(reached, clock::now().mono);
                        known.internet = internet.state(known.internet, clock::now().mono);
                        false
                    }
                    Some((ask, answer)) = asks.recv() => {
                        // The change may have to be written to disk.
                        let asked = tokio::task::spawn_blocking(move || {
                            let answer = controller.answer(ask, clock::moment());
                            (controller, answer)
                        });
                        let Ok((returned, answered)) = asked.await else { return };
                        controller = returned;
                        let sent = publisher.publish(&mut controller, &known, false).await;
                        // The caller may no longer wait for the answer.
                        drop(answer.send(if sent { answered } else { Err(PolicyError::Stopping) }));
                        if !sent {
                            return;
                        }
                        continue;
                    }
                    () = sleep(again) => {
                        controller.judge_again(clock::moment());
                        false
                    }
                };

        if !publisher.publish(&mut controller, &known, news).await {
            return;
        }
    }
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

fn store_sample(
    sampler: &DeviceSampler,
    known: &mut DeviceCapabilities,
    internet: &InternetProbe,
    latest: &LatestSample,
) {
    known.clone_from(sampler.capabilities());
    known.internet = internet.state(known.internet, clock::now().mono);
    known.clone_into(&mut *unpoisoned(latest.write()));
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

/// Publishes changes.
struct CapacityPublisher {
    kept: rc_node_workdirs::KeptDirs,
    owner: OwnerSettings,
    /// Goes with the next record.
    grants: Option<Box<GrantChange>>,
    usage: Option<u32>,
    /// The part caused by attempts on this device, if it was measured.
    own: Option<u32>,
    blobs: BlobRepository,
    listed: ListedBlobs,
    warm: WarmState,
    published: Capacity,
    out: mpsc::Sender<CapacityUpdate>,
}

impl CapacityPublisher {
    /// `measured` means that the CPU use was just measured. Returns false if the driver is gone.
    async fn publish(&mut self, controller: &mut PolicyController, known: &DeviceCapabilities, measured: bool) -> bool {
        let mut capacity = self.owner.capacity(known);
        // Blobs that give way would otherwise keep large tasks from a device whose cache has filled its disk.
        let with_cache = |free: u64| free.saturating_add(self.blobs.evictable_bytes() + self.kept.original_bytes());
        capacity.storage_available_bytes = capacity.storage_available_bytes.map(with_cache);

        let was_high = self.own.is_some_and(is_high);
        if measured {
            self.usage = smooth(self.usage, capacity.cpu_usage_ppm);
            self.own = smooth(self.own, known.own_cpu_permille.map(|permille| permille.saturating_mul(1000)));
        }

        capacity.cpu_usage_ppm = self.usage;
        // The scheduler counts consecutive high measurements, so it needs each of them, and the first lower one.
        let counts = measured && (was_high || self.own.is_some_and(is_high));
        let own_cpu_ppm = counts.then(|| self.own.unwrap_or(0));
        let gives_up = controller.apply(&mut capacity);
        self.blobs.limit_uploads(capacity.upload_rate_max);
        self.listed.apply(&self.blobs, &self.warm, &mut capacity);
        self.warm.follow(&capacity);
        if self.grants.is_none() && !gives_up && !counts && !is_news(&self.published, &capacity) {
            return true;
        }

        self.published = capacity.clone();
        self.out.send(CapacityUpdate { capacity, own_cpu_ppm, gives_up, grants: self.grants.take() }).await.is_ok()
    }
}

const fn is_high(usage_ppm: u32) -> bool {
    usage_ppm > OVERLOAD_PPM
}
