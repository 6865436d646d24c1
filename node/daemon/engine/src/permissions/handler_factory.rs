//! Builds the task handlers from the owner's permissions, at the start and after each change. The sandbox and the store of
//! software are created when they are first needed, and then kept, because running attempts use them.

use super::types::{self, OfferedTypes};
use super::worker_handlers::WorkerHandlers;
use super::{command, disk_notes, hardware, own_files};
use crate::downloads::DownloadPermit;
use crate::software::LocalEnvironments;
use crate::start_error::NodeError;
use rc_node_base::locks::locked;
use rc_node_checkpoint::CheckpointRepository;
use rc_node_config::NodeConfig;
use rc_node_device::name::DeviceName;
use rc_node_driver::capacity::{GrantedOffer, LatestSample, PublishedCapacity};
use rc_node_driver::network::hosts::MemberAddresses;
use rc_node_handler::TaskPermission;
use rc_node_model::serve::OWN_NETWORK;
use rc_node_runner::handlers::HandlerRegistry;
use rc_node_runner::handlers::command::{CommandGrants, CommandHandler, WarmPool};
use rc_node_runner::programs::ProgramSurvey;
use rc_node_runner::warm_state::WarmState;
use rc_node_sandbox::own_paths::OwnPaths;
use rc_node_sandbox::{Sandbox, SandboxReport, SandboxTier, work_roots};
use rc_node_secrets::SecretVault;
use rc_node_serve::ReplicaHub;
use rc_node_streams::tunnel::TunnelHub;
use rc_node_terminal::TerminalHub;
use rc_node_volumes::VolumeRegistry;
use rc_node_workdirs::KeptDirs;
use rc_scheduler::{Capacity, WhyNot};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use tokio_util::task::AbortOnDropHandle;

/// The state that handlers share with the rest of the node.
#[derive(Clone, Default)]
pub(crate) struct HandlerHubs {
    pub(crate) published: PublishedCapacity,
    pub(crate) hosts: Arc<MemberAddresses>,
    pub(crate) kept: KeptDirs,
    pub(crate) terminals: TerminalHub,
    pub(crate) tunnels: TunnelHub,
    pub(crate) replicas: ReplicaHub,
    pub(crate) warm: WarmState,
    pub(crate) programs: Arc<ProgramSurvey>,
    /// Filled when the network runs.
    pub(crate) checkpoints: Arc<OnceLock<CheckpointRepository>>,
    /// The same.
    pub(crate) volumes: Arc<OnceLock<VolumeRegistry>>,
    /// The same.
    #[cfg(target_os = "linux")]
    pub(crate) views: Arc<OnceLock<rc_node_view::ViewHub>>,
    /// The node's own files, as the current settings have them.
    pub(crate) own_paths: Arc<Mutex<Arc<OwnPaths>>>,
}

/// The parts of handlers that do not depend on permissions.
#[derive(Clone)]
pub(crate) struct HandlerParts {
    pub(crate) name: DeviceName,
    pub(crate) latest: LatestSample,
    pub(crate) secrets: Arc<SecretVault>,
    pub(crate) hubs: HandlerHubs,
}

/// All that follows from one set of permissions.
pub(crate) struct GrantedHandlers {
    /// The configuration without the permissions that do not work on this device.
    pub(crate) config: NodeConfig,
    pub(crate) registry: HandlerRegistry,
    pub(crate) offer: GrantedOffer,
    pub(crate) download_permit: Option<DownloadPermit>,
    /// `None` unless the device runs commands with software.
    pub(crate) environments: Option<LocalEnvironments>,
}

/// The handler of commands, with the permissions and grants that it was made for.
struct GrantedCommands {
    allow: BTreeSet<String>,
    grants: CommandGrants,
    handler: CommandHandler,
}

/// Builds handlers.
pub(crate) struct HandlerFactory {
    parts: HandlerParts,
    /// Further files to keep from tasks.
    private: Vec<PathBuf>,
    /// Words that are allowed while this device is the only member.
    alone: BTreeSet<String>,
    /// Task types whose trial has failed at the start.
    failing: BTreeMap<String, WhyNot>,
    pub(super) workers: WorkerHandlers,
    pub(super) pool: Arc<WarmPool>,
    /// The sandbox, and a handler without grants whose clones share their unpacked data.
    commands: Option<(Arc<Sandbox>, CommandHandler)>,
    granted: Option<GrantedCommands>,
    environments: Option<LocalEnvironments>,
    /// Notes the granted disks as they are mounted.
    disk_watch: Option<AbortOnDropHandle<()>>,
    pub(super) sandbox: Arc<OnceLock<SandboxReport>>,
}

impl HandlerFactory {
    pub(crate) fn new(
        parts: HandlerParts,
        data_dir: &std::path::Path,
        private: Vec<PathBuf>,
        alone: BTreeSet<String>,
        failing: BTreeMap<String, WhyNot>,
    ) -> Self {
        let pool = WarmPool::new(parts.hubs.warm.clone());
        Self {
            parts,
            private,
            alone,
            failing,
            workers: WorkerHandlers::new(data_dir),
            pool,
            commands: None,
            granted: None,
            environments: None,
            disk_watch: None,
            sandbox: Arc::default(),
        }
    }

    /// The sandbox, if a build has needed it and programs start in it.
    pub(super) fn working_sandbox(&self) -> Option<&Sandbox> {
        self.commands.as_ref().map(|(sandbox, _)| &**sandbox)
    }

    pub(crate) async fn build(&mut self, mut config: NodeConfig) -> Result<GrantedHandlers, NodeError> {
        let mut failing = self.failing.clone();
        config.allow.extend(self.alone.iter().cloned());
        config
            .allow
            .retain(|word| !failing.contains_key(word) && (cfg!(unix) || word != Capacity::SOFTWARE_PERMISSION));

        if self.commands.is_none() {
            let is_needed = config.allow.contains("command") || !config.scripts.is_empty() || !self.workers.is_empty();
            let sandbox = if is_needed { Some(Arc::new(command::create_sandbox(&config).await?)) } else { None };
            let sandbox = command::after_trial(&mut config, sandbox, &mut failing).await;
            command::open_kept_dirs(&config, self.parts.hubs.kept.clone()).await?;
            self.parts.hubs.kept.add_originals(&rc_node_sandbox::work_roots::writer_dirs(&config.data_dir));
            self.commands = sandbox.map(|sandbox| (Arc::clone(&sandbox), self.command_handler(&config, sandbox)));
        }

        self.disk_watch = disk_notes::follow(config.data_dir.clone(), command::grants(&config).paths);
        let own_paths = Arc::new(own_files::find(&config, self.private.clone()));
        *locked(&self.parts.hubs.own_paths) = Arc::clone(&own_paths);
        let mut offer = GrantedOffer::default();
        let mut handler = None;
        let mut scripts = Vec::new();
        let mut environments = None;
        let mut tier = None;
        if let Some((sandbox, ungranted)) = self.commands.clone() {
            sandbox.protect(Arc::clone(&own_paths));
            tier = self.sandbox.get_or_init(|| sandbox.report()).tier;
            let hardware = Arc::new(hardware::grants(&config, &sandbox));
            offer.gpus = hardware.gpus.iter().map(|gpu| gpu.maker.clone()).collect();
            offer.enforces = ungranted.enforces().into_iter().map(str::to_owned).collect();
            scripts = command::scripts(&config, &sandbox, &hardware, &self.pool);
            scripts.extend(self.workers.build(&config, &sandbox, &hardware, &self.pool));
            environments = self.environments(&mut config, sandbox).await;

            let granted = self.with_owners_grants(ungranted, &config).with_hardware(hardware);
            handler = Some(environments.iter().cloned().fold(granted, CommandHandler::with_environments));
        }

        let own_handlers = scripts.iter().chain(&config.handlers).map(Arc::downgrade).collect();
        #[cfg_attr(not(target_os = "linux"), expect(unused_mut, reason = "only Linux has views"))]
        let mut types = types::registry(&config, &self.parts, own_paths, handler, scripts)?;
        #[cfg(target_os = "linux")]
        if config.allow.contains("command")
            && std::env::var_os("RC_NO_FUSE").is_none()
            && self.working_sandbox().is_some_and(Sandbox::can_serve_roots)
        {
            types.permissions.insert(rc_node_model::command::local_view::view_permission(std::env::consts::ARCH));
        }
        let runs_programs = config.allow.contains("command") || !config.scripts.is_empty();
        let download_permit = download_permit(&types, tier.filter(|_| runs_programs), &self.alone);
        if tier == Some(SandboxTier::Namespaces) {
            offer.enforces.insert(OWN_NETWORK.to_owned());
        }
        let offer = GrantedOffer {
            sandbox_level: tier.map_or(0, |tier| tier as u8),
            task_types: types.registry.task_types().map(str::to_owned).collect(),
            lacks: types::lacks(&types.registry).into_iter().chain(failing).collect(),
            paths: types::granted_paths(&config.allowed_paths, &types.permissions),
            permissions: types.permissions,
            own_handlers,
            stopped_types: self.workers.stopped_types(),
            ..offer
        };
        Ok(GrantedHandlers { config, registry: types.registry, offer, download_permit, environments })
    }

    /// Setting the grants ends all idle warm processes. So the handler is reused while the permissions stay the same, as
    /// they do when a worker starts or stops.
    fn with_owners_grants(&mut self, ungranted: CommandHandler, config: &NodeConfig) -> CommandHandler {
        let grants = command::grants(config);
        if let Some(earlier) = &self.granted
            && earlier.allow == config.allow
            && earlier.grants == grants
        {
            return earlier.handler.clone();
        }

        let handler = ungranted.with_grants(grants.clone());
        self.granted = Some(GrantedCommands { allow: config.allow.clone(), grants, handler: handler.clone() });
        handler
    }

    fn command_handler(&self, config: &NodeConfig, sandbox: Arc<Sandbox>) -> CommandHandler {
        let hubs = self.parts.hubs.clone();
        #[cfg(unix)]
        hubs.kept.caches().list_with({
            let pool = Arc::clone(&self.pool);
            move |key| Box::new(pool.list(key))
        });

        let work_root = sandbox.work_root().to_owned();
        let data_base = work_roots::data_base(&config.data_dir, &work_root);
        let handler = CommandHandler::new(sandbox, work_root, CommandGrants::default())
            .with_software(&config.software)
            .with_programs(hubs.programs)
            .with_data_in(&data_base)
            .with_disk_notes(&config.data_dir)
            .with_secrets(Arc::clone(&self.parts.secrets));
        #[cfg(unix)]
        let handler = handler
            .with_terminals(hubs.terminals)
            .with_checkpoints(hubs.checkpoints)
            .with_tunnels(hubs.tunnels)
            .with_volumes(hubs.volumes);
        #[cfg(target_os = "linux")]
        let handler = handler.with_views(hubs.views);
        handler.with_kept_dirs(hubs.kept).with_replicas(hubs.replicas).with_warm_pool(Arc::clone(&self.pool))
    }

    /// The installed software, if commands may have any.
    async fn environments(&mut self, config: &mut NodeConfig, sandbox: Arc<Sandbox>) -> Option<LocalEnvironments> {
        if !["command", Capacity::SOFTWARE_PERMISSION].iter().all(|word| config.allow.contains(*word)) {
            return None;
        }
        if self.environments.is_none() {
            self.environments = command::environments(config, sandbox).await;
        }
        self.environments.clone()
    }
}

/// A device downloads if its owner lets tasks use the network. For its own tasks it also does if their commands could do
/// the same anyway: without a sandbox, or because they are those of the device's own user.
fn download_permit(
    types: &OfferedTypes,
    tier: Option<SandboxTier>,
    alone: &BTreeSet<String>,
) -> Option<DownloadPermit> {
    let for_others = types.permissions.contains(TaskPermission::NetworkAccess.as_str());
    let is_permitted = for_others || tier == Some(SandboxTier::Limits) || alone.contains("command");
    types.url_opener.clone().filter(|_| is_permitted).map(|opener| DownloadPermit { opener, for_others })
}
