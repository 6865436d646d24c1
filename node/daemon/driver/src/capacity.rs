//! The record that this device publishes: its measurements and its owner's settings, sent only when they have changed
//! noticeably.

pub mod internet;
pub(crate) mod listed_blobs;
pub mod own_capacity;
pub mod watch;

use rc_node_base::locks::unpoisoned;
use rc_node_device::capabilities::{DeviceCapabilities, NO_GPU};
use rc_node_handler::TaskHandler;
use rc_node_model::task_types::handler_notes::{FINGERPRINTS_MAX, fingerprint_note, is_fingerprint, stopped_note};
use rc_node_model::task_types::volume::short_hash;
use rc_scheduler::service::{listed_replicas, sleeping_replicas};
use rc_scheduler::suspension::memory_floor_bytes;
use rc_scheduler::{CPU_WATCH_NOTE, Capacity, DEFAULT_SLOTS_NOTE, Role, WhyNot};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLock, Weak};

/// The owner's settings for the device.
#[derive(Clone, Debug)]
pub struct OwnerSettings {
    /// The device's name in the cluster.
    pub name: String,
    /// The kind of device.
    pub role: Role,
    /// The tags that tasks can require.
    pub tags: BTreeSet<String>,
    /// Sensors in addition to the detected ones.
    pub sensors: BTreeSet<String>,
    /// The speed of the network link, if the owner states it: most radios do not report theirs.
    pub bandwidth_kbps: Option<u64>,
    /// The speed of the device as the owner states it, or else as it was measured.
    pub speed_permille: u32,
    /// The number of slots for tasks.
    pub max_concurrent_tasks: u32,
    /// The owner has set `max_concurrent_tasks`, so it also limits replicas.
    pub has_task_limit: bool,
    /// The part that follows from the owner's permissions.
    pub offer: GrantedOffer,
}

/// The part of the record that follows from the owner's permissions.
#[derive(Clone, Debug, Default)]
pub struct GrantedOffer {
    /// The makers of the GPUs that commands may use.
    pub gpus: Vec<String>,
    /// The tier of the sandbox for commands; 0 without one.
    pub sandbox_level: u8,
    /// The task types that have a handler.
    pub task_types: BTreeSet<String>,
    /// Task types that this device does not offer, and why.
    pub lacks: BTreeMap<String, WhyNot>,
    /// The permissions and capabilities that tasks can require.
    pub permissions: BTreeSet<String>,
    /// Files and directories that tasks may use, if they may use any and the list is complete.
    pub paths: Option<BTreeSet<String>>,
    /// Limits that the sandbox for commands enforces on this device.
    pub enforces: BTreeSet<String>,
    /// The handlers of the owner's own types. Each record asks for their fingerprints, because a script can change at any
    /// time.
    pub own_handlers: Vec<Weak<dyn TaskHandler>>,
    /// The task types whose workers have stopped.
    pub stopped_types: Vec<String>,
}

impl GrantedOffer {
    fn handler_notes(&self) -> BTreeMap<String, String> {
        let note =
            |handler: Arc<dyn TaskHandler>| Some((fingerprint_note(handler.task_type()), handler.fingerprint()?));
        let fingerprints = self.own_handlers.iter().filter_map(Weak::upgrade).filter_map(note).take(FINGERPRINTS_MAX);

        let mut notes = BTreeMap::new();
        for (name, text) in fingerprints {
            let fingerprint =
                if is_fingerprint(&text) { text } else { format!("{:016x}", short_hash(text.as_bytes())) };
            notes.insert(name, fingerprint);
        }
        notes.extend(self.stopped_types.iter().map(|task_type| (stopped_note(task_type), String::new())));
        notes
    }
}

/// The last sample, for the `system_info` task.
pub type LatestSample = Arc<RwLock<DeviceCapabilities>>;

/// The record that this device has published last, for the `system_info` task.
#[derive(Clone, Debug, Default)]
pub struct PublishedCapacity(Arc<RwLock<Capacity>>);

impl PublishedCapacity {
    /// Replaces the record.
    pub fn set(&self, capacity: &Capacity) {
        unpoisoned(self.0.write()).clone_from(capacity);
    }

    /// The fields that depend on the owner's settings, and not on measurements alone.
    pub fn settings(&self) -> [(&'static str, Value); 8] {
        let capacity = unpoisoned(self.0.read());
        [
            ("role", json!(capacity.role.map(Role::word))),
            ("tags", json!(capacity.tags)),
            ("sensors", json!(capacity.sensors)),
            ("bandwidth_kbps", json!(capacity.bandwidth_kbps)),
            ("max_concurrent_tasks", json!(capacity.max_concurrent_tasks)),
            ("task_types", json!(capacity.task_types)),
            ("permissions", json!(rc_node_model::conventions::granted(&capacity.permissions))),
            ("enforces", json!(capacity.enforces)),
        ]
    }
}

impl OwnerSettings {
    /// Combines the measurements with the owner's settings.
    pub(crate) fn capacity(&self, measured: &DeviceCapabilities) -> Capacity {
        let capabilities = rc_node_model::capabilities::own().map(str::to_owned);
        let battery_percent = measured.battery.and_then(|battery| battery.level_percent);

        Capacity {
            name: self.name.clone(),
            role: Some(self.role),
            tags: self.tags(measured),
            platform: measured.platform.clone(),
            arch: measured.arch.clone(),
            os_version: measured.os_version.clone().unwrap_or_default(),
            cpu_cores_milli: Some(measured.cpu_cores.saturating_mul(1000)),
            speed_permille: Some(self.speed_permille),
            cpu_usage_ppm: measured.cpu_usage_permille.map(permille_to_ppm),
            load_milli: measured.load_1m_milli,
            memory_total_bytes: measured.memory_total_bytes,
            memory_available_bytes: measured.memory_available_bytes,
            storage_total_bytes: measured.storage_total_bytes,
            storage_available_bytes: measured.storage_available_bytes,
            gpu: if self.offer.gpus.is_empty() { measured.gpu.as_ref().map(|gpu| gpu != NO_GPU) } else { Some(true) },
            gpus: self.offer.gpus.clone(),
            sensors: self.sensors(measured),
            battery_ppm: battery_percent.map(|percent| permille_to_ppm(u32::from(percent) * 10)),
            charging: measured.battery.and_then(|battery| battery.charging),
            mains: measured.battery.map_or(measured.no_battery, |battery| battery.charging == Some(true)),
            temperature_milli_c: measured.temperature_milli_c,
            internet: measured.internet,
            bandwidth_kbps: self.bandwidth_kbps.or(measured.bandwidth_kbps),
            max_concurrent_tasks: self.max_concurrent_tasks,
            task_types: self.offer.task_types.clone(),
            lacks: self.offer.lacks.clone(),
            permissions: self.offer.permissions.iter().cloned().chain(capabilities).collect(),
            paths: self.offer.paths.clone(),
            sandbox_level: measured.sandbox_level,
            enforces: self.offer.enforces.clone(),
            blocked: BTreeSet::new(),
            blocked_why: BTreeMap::new(),
            notes: self.notes(),
            ..Capacity::default()
        }
    }

    /// The owner's tags, and one for each GPU maker. The GPUs that commands may use replace the detected one.
    fn tags(&self, measured: &DeviceCapabilities) -> BTreeSet<String> {
        let maker_tag = |maker: &String| format!("{}{}", Capacity::GPU_MAKER_TAG, maker.to_lowercase());

        let mut tags = self.tags.clone();
        if !self.offer.gpus.is_empty() {
            tags.extend(self.offer.gpus.iter().map(maker_tag));
        } else if let Some(maker) = &measured.gpu
            && maker != NO_GPU
        {
            tags.insert(maker_tag(maker));
        }
        tags
    }

    fn notes(&self) -> BTreeMap<String, String> {
        let mut notes = self.offer.handler_notes();
        if !self.has_task_limit {
            notes.insert(DEFAULT_SLOTS_NOTE.to_owned(), String::new());
            // With this note, commands start only while the device has free CPU (rule 26c). Other systems do not report
            // whether a process waits for a core.
            if cfg!(any(target_os = "linux", target_os = "android")) {
                notes.insert(CPU_WATCH_NOTE.to_owned(), String::new());
            }
        }
        notes
    }

    /// The detected sensors and those that the owner names. Naming any makes the list known, even if none could be
    /// detected.
    fn sensors(&self, measured: &DeviceCapabilities) -> Option<BTreeSet<String>> {
        if measured.sensors.is_none() && self.sensors.is_empty() {
            return None;
        }
        Some(measured.sensors.iter().flatten().chain(&self.sensors).cloned().collect())
    }
}

fn permille_to_ppm(permille: u32) -> u32 {
    permille.saturating_mul(1000).min(1_000_000)
}

/// The number of extra slots that a device offers, so that the replicas of services do not take the slots of tasks. A
/// sleeping replica always gets an extra slot. Any other replica gets one while the device has memory to spare, unless
/// the owner has limited the number of tasks.
pub(crate) fn slots_for_replicas(capacity: &Capacity) -> u32 {
    /// A record has room for 256 notes, and a replica has several.
    const BY_MEMORY_MAX: usize = 32;

    let has_memory = capacity.memory_available_bytes.is_some_and(|free| free >= memory_floor_bytes(capacity));
    let extra_max = if has_memory && !capacity.has_task_limit() { BY_MEMORY_MAX } else { 0 };
    let by_memory = listed_replicas(capacity).count().min(extra_max);
    let sleeping = sleeping_replicas(capacity).count();
    by_memory.max(sleeping) as u32
}

/// Smooths the CPU use: a device in use may be busy in one second and idle in the next. The published value moves
/// a quarter of the way with each sample; otherwise every change would wake all other devices.
pub(crate) fn smooth(old: Option<u32>, new: Option<u32>) -> Option<u32> {
    let (Some(old), Some(new)) = (old, new) else { return new };
    Some(if new >= old { old + (new - old).div_ceil(4) } else { old - (old - new).div_ceil(4) })
}

/// Returns whether something relevant to placement has changed: any fixed value, or a measured one by more than its
/// step.
pub(crate) fn is_news(published: &Capacity, now: &Capacity) -> bool {
    // Undo the small changes of measurements in a copy. Any difference that remains is news.
    let mut damped = now.clone();

    let load_step = i128::from(published.load_milli.unwrap_or(0) / 4).max(500);
    damp(published.cpu_usage_ppm, &mut damped.cpu_usage_ppm, 100_000);
    damp(published.load_milli, &mut damped.load_milli, load_step);

    // Scarce memory is published in finer steps, because suspended commands and new replicas depend on it.
    let is_memory_scarce = is_below_memory_floor(published) || is_below_memory_floor(now);
    let memory_step = step_of_total(published.memory_total_bytes) / if is_memory_scarce { 5 } else { 1 };
    let storage_step = step_of_total(published.storage_total_bytes);
    damp(published.memory_available_bytes, &mut damped.memory_available_bytes, memory_step);
    damp(published.storage_available_bytes, &mut damped.storage_available_bytes, storage_step);

    damp(published.battery_ppm, &mut damped.battery_ppm, 50_000);
    damp(published.temperature_milli_c, &mut damped.temperature_milli_c, 5_000);
    damp(published.receive_rate, &mut damped.receive_rate, i128::from(published.receive_rate.unwrap_or(0) / 4));

    damped != *published
}

/// Resets a measured value to the published one, unless the two are at least a step apart.
fn damp<T: Copy + Into<i128>>(published: Option<T>, measured: &mut Option<T>, step: i128) {
    if let (Some(old), Some(new)) = (published, *measured)
        && (old.into() - new.into()).abs() < step
    {
        *measured = published;
    }
}

/// A twentieth of the total, and at least 1.
fn step_of_total(total_bytes: Option<u64>) -> i128 {
    total_bytes.map_or(1, |total| i128::from(total / 20)).max(1)
}

/// Unknown free memory counts as below the floor.
fn is_below_memory_floor(capacity: &Capacity) -> bool {
    capacity.memory_available_bytes < Some(memory_floor_bytes(capacity))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_change_gets_through_and_a_short_one_hardly_does() {
        assert_eq!((smooth(None, Some(7)), smooth(Some(7), None)), (Some(7), None));
        assert_eq!(smooth(Some(100_000), Some(500_000)), Some(200_000));
        let mut usage = Some(0);
        for _ in 0..60 {
            usage = smooth(usage, Some(1_000_000));
        }
        assert_eq!(usage, Some(1_000_000));
        for _ in 0..60 {
            usage = smooth(usage, Some(0));
        }
        assert_eq!(usage, Some(0));
    }

    #[test]
    fn the_owner_can_state_what_is_not_detected() {
        let owner = |sensors: &[&str]| OwnerSettings {
            name: String::new(),
            role: Role::Mobile,
            tags: BTreeSet::new(),
            sensors: sensors.iter().map(|name| (*name).to_owned()).collect(),
            bandwidth_kbps: None,
            speed_permille: 1_000,
            max_concurrent_tasks: 1,
            has_task_limit: true,
            offer: GrantedOffer::default(),
        };
        let found = |sensors: Option<&[&str]>| DeviceCapabilities {
            sensors: sensors.map(|names| names.iter().map(|name| (*name).to_owned()).collect()),
            ..DeviceCapabilities::default()
        };
        let published = |named: &[&str], seen: Option<&[&str]>| {
            owner(named).capacity(&found(seen)).sensors.map(|all| all.into_iter().collect::<Vec<_>>().join(" "))
        };
        assert_eq!(published(&["gps"], Some(&["camera"])).as_deref(), Some("camera gps"));
        assert_eq!(published(&["gps"], None).as_deref(), Some("gps"));
        assert_eq!((published(&[], None), published(&[], Some(&[]))), (None, Some(String::new())));

        let bandwidth = |stated, found| {
            let now = DeviceCapabilities { bandwidth_kbps: found, ..DeviceCapabilities::default() };
            OwnerSettings { bandwidth_kbps: stated, ..owner(&[]) }.capacity(&now).bandwidth_kbps
        };
        assert_eq!((bandwidth(Some(50), None), bandwidth(Some(50), Some(1_000))), (Some(50), Some(50)));
        assert_eq!((bandwidth(None, Some(1_000)), bandwidth(None, None)), (Some(1_000), None));
    }

    #[test]
    fn small_changes_are_not_published_and_drift_is() {
        let published = Capacity {
            cpu_usage_ppm: Some(300_000),
            memory_total_bytes: Some(1 << 30),
            memory_available_bytes: Some(1 << 29),
            ..Capacity::default()
        };
        let with =
            |cpu, memory| Capacity { cpu_usage_ppm: cpu, memory_available_bytes: Some(memory), ..published.clone() };
        assert!(!is_news(&published, &with(Some(399_999), (1 << 29) + 1000)));
        assert!(is_news(&published, &with(Some(200_000), 1 << 29)));
        assert!(is_news(&published, &with(Some(300_000), 1 << 28)));
        assert!(is_news(&published, &with(None, 1 << 29)), "unknown is not the same as unchanged");
        let receiving = |rate| Capacity { receive_rate: Some(rate), ..published.clone() };
        assert!(!is_news(&receiving(1_000), &receiving(1_200)) && is_news(&receiving(1_000), &receiving(700)));
        assert!(is_news(&published, &Capacity { internet: Some(false), ..published.clone() }));
    }
}
