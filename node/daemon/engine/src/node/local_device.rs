//! Prepares this device for work when the node starts: measures it, and creates its sandbox, task types and policy.

use super::wiring;
use crate::handle::NodeSubsystems;
use crate::permissions::handler_factory::{GrantedHandlers, HandlerFactory, HandlerHubs, HandlerParts};
use crate::permissions::{LivePermissions, command, types};
use crate::start_error::NodeError;
use crate::work_dirs::WorkDirCleaner;
use rc_node_base::locks::unpoisoned;
use rc_node_base::{boxed, clock};
use rc_node_config::NodeConfig;
use rc_node_device::capabilities::{DeviceSampler, SpeedMeter};
use rc_node_device::identity::{IDENTITY_FILE, IdentityError, SECRETS_DIR};
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{PolicyController, PolicyHandle, PolicyRules};
use rc_node_driver::capacity::internet::InternetProbe;
use rc_node_driver::capacity::own_capacity::OwnCapacity;
use rc_node_driver::capacity::watch::{CapacityUpdate, SampleSignal, SamplingTask, first_capacity, watch_capacity};
use rc_node_driver::capacity::{GrantedOffer, LatestSample, OwnerSettings, PublishedCapacity};
use rc_node_sandbox::pin_thread;
use rc_node_secrets::{DeviceIdentity, SecretVault};
use rc_node_serve::ReplicaHub;
use rc_p2p::Keypair;
use rc_scheduler::{Capacity, Role};
use std::collections::BTreeSet;
use std::sync::{Arc, RwLock};
use tokio::sync::mpsc;

/// This device, ready for work.
pub(crate) struct LocalDevice {
    pub(crate) name: DeviceName,
    pub(crate) policy: PolicyHandle,
    pub(crate) handlers: GrantedHandlers,
    pub(crate) hubs: HandlerHubs,
    pub(crate) permissions: Arc<LivePermissions>,
    pub(crate) monitor: DeviceMonitor,
}

/// The task that measures the device, before it is started.
pub(crate) struct DeviceMonitor {
    watch: SamplingTask,
    updates: mpsc::Receiver<CapacityUpdate>,
    first: Capacity,
    published: PublishedCapacity,
    /// Task types that are offered only while this device is the only member.
    alone: BTreeSet<String>,
    pub(crate) secrets: Arc<SecretVault>,
    pub(crate) replicas: ReplicaHub,
}

impl LocalDevice {
    /// `is_alone` says that the cluster has no other member, which allows more task types.
    pub(crate) async fn prepare(config: &mut NodeConfig, keypair: &Keypair, is_alone: bool) -> Result<Self, NodeError> {
        let secrets = vault(config, keypair).await?;
        let mut alone = BTreeSet::new();
        if is_alone {
            alone = config.allow_alone.difference(&config.allow).cloned().collect();
        }
        let is_measured = config.speed_percent.is_none();
        let speed = tokio::task::spawn_blocking(move || is_measured.then(|| SpeedMeter::measure(pin_thread)));
        let data_dir = config.data_dir.clone();
        let sampler = tokio::task::spawn_blocking(move || DeviceSampler::new(&data_dir));
        let failing = types::withdraw_failing(config).await;
        let mut sampler = sampler.await?;
        command::sweep(&config.data_dir);

        let name = DeviceName::new(config.name.clone(), &config.data_dir, config.name_from.take());
        let latest: LatestSample = Arc::new(RwLock::new(sampler.capabilities().clone()));
        let parts = HandlerParts {
            name,
            latest: Arc::clone(&latest),
            secrets: Arc::clone(&secrets),
            hubs: HandlerHubs::default(),
        };
        let private = config.private_paths.clone();
        let mut factory = HandlerFactory::new(parts.clone(), &config.data_dir, private, alone.clone(), failing);
        let handlers = factory.build(config.clone()).await?;
        let HandlerParts { name, hubs, .. } = parts;
        let HandlerHubs { published, warm, kept, replicas, .. } = hubs.clone();
        let (permissions, grants) = LivePermissions::new(config.clone(), factory);

        sampler.set_sandbox_level(handlers.offer.sandbox_level);
        sampler.capabilities().clone_into(&mut *unpoisoned(latest.write()));
        let speed = speed.await?;
        let owner = owner(config, speed, handlers.offer.clone());
        let mut controller = controller(config, &sampler)?;
        let first = first_capacity(&mut controller, &owner, &sampler);
        published.set(&first);
        warm.follow(&first);

        let (policy, asks) = PolicyHandle::new();
        let (out, updates) = mpsc::channel(1);
        let signal: Arc<SampleSignal> = Arc::default();
        let internet = InternetProbe::new(config.internet_probe.clone());
        let watch = SamplingTask {
            sampler,
            speed,
            controller,
            owner,
            names: name.changes(),
            grants,
            latest,
            signal,
            internet,
            asks,
            warm,
            cache: Arc::new(WorkDirCleaner(kept)),
            out,
        };
        let monitor = DeviceMonitor { watch, updates, first, published, alone, secrets, replicas };
        Ok(Self { name, policy, handlers, hubs, permissions, monitor })
    }

    /// The operating system, as the device reports it.
    pub(crate) fn platform(&self) -> &str {
        &self.monitor.first.platform
    }
}

impl DeviceMonitor {
    /// Starts the task. Returns the driver's side of it, and the changes that it reports.
    pub(crate) fn start(self, subsystems: &NodeSubsystems) -> (OwnCapacity, mpsc::Receiver<CapacityUpdate>) {
        let signal = Arc::clone(&self.watch.signal);
        subsystems.commands.kept.add_blob_cache(subsystems.blobs.evictor());
        boxed::spawn(watch_capacity(self.watch, self.first.clone(), subsystems.blobs.clone()));

        let mut first = self.first;
        let software = subsystems.software.signals();
        software.set_offer(subsystems.software.offer());
        software.apply_offer(&mut first);
        crate::secrets::offer(&self.secrets, &mut first);

        let additions = wiring::capacity_additions(subsystems);
        (OwnCapacity::new(first, self.published, self.alone, additions, signal), self.updates)
    }
}

async fn vault(config: &NodeConfig, keypair: &Keypair) -> Result<Arc<SecretVault>, NodeError> {
    let path = config.data_dir.join(IDENTITY_FILE);
    let why = "it is no Ed25519 key".to_owned();
    let identity = DeviceIdentity::of_keypair(keypair).ok_or(IdentityError::Damaged { path, why })?;
    let dir = config.data_dir.join(SECRETS_DIR);
    let accepts = config.secrets;
    Ok(tokio::task::spawn_blocking(move || Arc::new(SecretVault::open(dir, identity, accepts))).await?)
}

fn owner(config: &NodeConfig, speed: Option<SpeedMeter>, offer: GrantedOffer) -> OwnerSettings {
    OwnerSettings {
        name: config.name.clone(),
        role: config.role,
        tags: config.tags.clone(),
        sensors: config.sensors.clone(),
        bandwidth_kbps: config.bandwidth_mbps.map(|mbps| u64::from(mbps) * 1_000),
        speed_permille: speed.map_or(config.speed_percent.unwrap_or(0).saturating_mul(10), |meter| meter.permille()),
        max_concurrent_tasks: config.max_concurrent_tasks,
        has_task_limit: config.has_task_limit(),
        offer,
    }
}

fn controller(config: &NodeConfig, sampler: &DeviceSampler) -> Result<PolicyController, NodeError> {
    Ok(match &config.policy {
        Some(said) => {
            let base = PolicyRules::new(config.role == Role::Mobile || sampler.capabilities().platform == "android");
            PolicyController::open(base, &said.file, &said.flags, &config.data_dir, clock::moment())?
        }
        None => PolicyController::off(clock::moment()),
    })
}
