//! Prepares this device for work when the node starts: measures it, and creates its sandbox, task types and policy.

use super::command;
use super::error::NodeError;
use super::types::{self, OfferedTypes};
use crate::downloads::DownloadPermit;
use crate::driver::{
    CapacityUpdate, InternetProbe, LatestSample, MemberAddresses, OwnCapacity, OwnerSettings, PublishedCapacity,
    SampleSignal, SamplingTask, first_capacity, watch_capacity,
};
use crate::software::{LocalEnvironments, SoftwareOffer};
use rc_node_base::tunnel::TunnelHub;
use rc_node_base::{boxed, clock};
use rc_node_checkpoint::CheckpointRepository;
use rc_node_config::NodeConfig;
use rc_node_device::capabilities::{DeviceSampler, SpeedMeter};
use rc_node_device::identity::{IDENTITY_FILE, IdentityError, SECRETS_DIR};
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{PolicyController, PolicyHandle, PolicyRules};
use rc_node_handler::TaskPermission;
use rc_node_model::serve::OWN_NETWORK;
use rc_node_runner::handlers::HandlerRegistry;
use rc_node_runner::warm_state::WarmState;
use rc_node_sandbox::{SandboxReport, SandboxTier, pin_thread};
use rc_node_secrets::{DeviceIdentity, SecretVault};
use rc_node_serve::ReplicaHub;
use rc_node_store::blobs::BlobRepository;
use rc_node_terminal::TerminalHub;
use rc_node_volumes::VolumeRegistry;
use rc_node_workdirs::KeptDirs;
use rc_p2p::Keypair;
use rc_scheduler::service::SERVE_PERMISSION;
use rc_scheduler::{Capacity, Role};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, RwLock};
use tokio::sync::mpsc;

/// This device, ready for work.
pub(crate) struct LocalDevice {
    pub(crate) name: DeviceName,
    pub(crate) registry: HandlerRegistry,
    pub(crate) sandbox: Arc<SandboxReport>,
    pub(crate) hosts: Arc<MemberAddresses>,
    pub(crate) policy: PolicyHandle,
    pub(crate) download_permit: Option<DownloadPermit>,
    /// `None` unless it runs commands with software.
    pub(crate) environments: Option<LocalEnvironments>,
    pub(crate) kept: KeptDirs,
    pub(crate) terminals: TerminalHub,
    pub(crate) tunnels: TunnelHub,
    pub(crate) warm: WarmState,
    /// Shared with the handler of commands, and filled when the network runs.
    pub(crate) checkpoints: Arc<OnceLock<CheckpointRepository>>,
    /// The same.
    pub(crate) volumes: Arc<OnceLock<VolumeRegistry>>,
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
            config.allow.append(&mut config.allow_alone);
        }
        let is_measured = config.speed_percent.is_none();
        let speed = tokio::task::spawn_blocking(move || is_measured.then(|| SpeedMeter::measure(pin_thread)));
        let data_dir = config.data_dir.clone();
        let sampler = tokio::task::spawn_blocking(move || DeviceSampler::new(&data_dir));
        let mut failing = types::withdraw_failing(config).await;
        let mut sampler = sampler.await?;
        let shelter = command::shelter(config).await?;
        let shelter = command::after_trial(config, shelter, &mut failing).await;
        let sandbox = shelter.as_ref().map(|shelter| shelter.report()).unwrap_or_default();
        sampler.set_sandbox_level(sandbox.tier.map_or(0, |tier| tier as u8));
        let latest: LatestSample = Arc::new(RwLock::new(sampler.capabilities().clone()));
        let (checkpoints, volumes) = Default::default();
        let hosts: Arc<MemberAddresses> = Arc::default();
        let hardware =
            Arc::new(shelter.as_ref().map(|shelter| super::hardware::grants(config, shelter)).unwrap_or_default());
        let gpus = hardware.gpus.iter().map(|gpu| gpu.maker.clone()).collect();
        let kept = command::kept_dirs(config).await?;
        let (terminals, replicas) = (TerminalHub::default(), ReplicaHub::default());
        let tunnels = TunnelHub::default();
        let warm = WarmState::default();
        let pool = rc_node_runner::handlers::command::WarmPool::new(warm.clone());
        #[cfg(unix)]
        kept.caches().list_with({
            let pool = Arc::clone(&pool);
            move |key| Box::new(pool.list(key))
        });
        let scripts =
            shelter.as_ref().map_or_else(Vec::new, |shelter| command::scripts(config, shelter, &hardware, &pool));
        let environments = command::environments(config, shelter.clone()).await;
        let command = shelter.map(|shelter| {
            let handler = command::handler(config, shelter, environments.clone()).with_secrets(Arc::clone(&secrets));
            #[cfg(unix)]
            let handler = handler.with_terminals(terminals.clone()).with_checkpoints(Arc::clone(&checkpoints));
            #[cfg(unix)]
            let handler = handler.with_tunnels(tunnels.clone()).with_volumes(Arc::clone(&volumes));
            let handler = handler.with_kept_dirs(kept.clone()).with_replicas(replicas.clone());
            handler.with_hardware(hardware).with_warm_pool(pool)
        });
        let enforces = command.iter().flat_map(|command| command.enforces()).map(str::to_owned).collect();
        let name = DeviceName::new(config.name.clone(), &config.data_dir, config.name_from.take());
        let published = PublishedCapacity::default();
        let types = types::registry(config, name.clone(), (&latest, &published), &hosts, command, scripts)?;
        let speed = speed.await?;
        let mut owner = owner(config, &types, speed, enforces, gpus);
        owner.lacks.extend(failing);
        if sandbox.tier == Some(SandboxTier::Namespaces) && owner.permissions.contains(SERVE_PERMISSION) {
            owner.enforces.insert(OWN_NETWORK.to_owned());
        }
        let download_permit = download_permit(&types, &sandbox, &alone);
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
            latest,
            signal,
            internet,
            asks,
            warm: warm.clone(),
            kept: kept.clone(),
            out,
        };
        let monitor = DeviceMonitor { watch, updates, first, published, alone, secrets, replicas };
        Ok(Self {
            name,
            registry: types.registry,
            sandbox: Arc::new(sandbox),
            hosts,
            policy,
            download_permit,
            environments,
            kept,
            terminals,
            tunnels,
            warm,
            checkpoints,
            volumes,
            monitor,
        })
    }

    /// The operating system, as the device reports it.
    pub(crate) fn platform(&self) -> &str {
        &self.monitor.first.platform
    }
}

impl DeviceMonitor {
    /// Starts the task. Returns the driver's side of it, and the changes that it reports.
    pub(crate) fn start(
        self,
        blobs: BlobRepository,
        volumes: VolumeRegistry,
        software: SoftwareOffer,
    ) -> (OwnCapacity, mpsc::Receiver<CapacityUpdate>) {
        let signal = Arc::clone(&self.watch.signal);
        boxed::spawn(watch_capacity(self.watch, self.first.clone(), blobs));
        (
            OwnCapacity::new(
                self.first,
                self.published,
                self.alone,
                software,
                self.secrets,
                (self.replicas, volumes),
                signal,
            ),
            self.updates,
        )
    }
}

async fn vault(config: &NodeConfig, keypair: &Keypair) -> Result<Arc<SecretVault>, NodeError> {
    let (path, why) = (config.data_dir.join(IDENTITY_FILE), "it is no Ed25519 key".to_owned());
    let identity = DeviceIdentity::of_keypair(keypair).ok_or(IdentityError::Damaged { path, why })?;
    let (dir, accepts) = (config.data_dir.join(SECRETS_DIR), config.secrets);
    Ok(tokio::task::spawn_blocking(move || Arc::new(SecretVault::open(dir, identity, accepts))).await?)
}

/// A device downloads if its owner lets tasks use the network. For its own tasks it also does if their commands could do
/// the same anyway: without a sandbox, or because they are those of the device's own user.
fn download_permit(types: &OfferedTypes, sandbox: &SandboxReport, alone: &BTreeSet<String>) -> Option<DownloadPermit> {
    let for_others = types.permissions.contains(TaskPermission::NetworkAccess.as_str());
    let is_permitted = for_others || sandbox.tier == Some(SandboxTier::Limits) || alone.contains("command");
    types.url_opener.clone().filter(|_| is_permitted).map(|opener| DownloadPermit { opener, for_others })
}

fn owner(
    config: &NodeConfig,
    types: &OfferedTypes,
    speed: Option<SpeedMeter>,
    enforces: BTreeSet<String>,
    gpus: Vec<String>,
) -> OwnerSettings {
    OwnerSettings {
        name: config.name.clone(),
        role: config.role,
        tags: config.tags.clone(),
        sensors: config.sensors.clone(),
        gpus,
        bandwidth_kbps: config.bandwidth_mbps.map(|mbps| u64::from(mbps) * 1_000),
        speed_permille: speed.map_or(config.speed_percent.unwrap_or(0).saturating_mul(10), |meter| meter.permille()),
        max_concurrent_tasks: config.max_concurrent_tasks,
        task_types: types.registry.task_types().map(str::to_owned).collect(),
        lacks: types::lacks(&types.registry),
        paths: types::granted_paths(&config.allowed_paths, &types.permissions),
        permissions: types.permissions.clone(),
        enforces,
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
