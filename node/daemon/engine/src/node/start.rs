//! Builds a node in stages, and connects them: log, device, scheduler, network, subsystems and driver.

use super::boot::{self, RestoredNode};
use super::local_device::LocalDevice;
use super::preparer::NodePreparer;
use super::{multicast, streams, wiring};
use crate::aliases::AliasFinder;
use crate::devices::checkup::Checkup;
use crate::downloads::UrlDownloader;
use crate::examine::CommandAccess;
use crate::handle::NodeHandle;
use crate::handle::NodeSubsystems;
use crate::membership::MembershipRegistrar;
use crate::membership::invitations::InvitationIssuer;
use crate::membership::revoked_work::RevokedWork;
use crate::notifications::NodeNotifier;
use crate::notifications::driver::NotifierSink;
use crate::secrets::SecretDistributor;
use crate::services::stop_grace;
use crate::software::SoftwareProvisioner;
use crate::start_error::NodeError;
use crate::stats::StatsCollector;
use crate::stores::StoreExchange;
use rc_node_base::boxed;
use rc_node_checkpoint::{CheckpointRepository, NoteShelf};
use rc_node_config::NodeConfig;
use rc_node_device::identity;
use rc_node_device::policy::OrderSender;
use rc_node_driver::attempts::blob_staging::BlobStaging;
use rc_node_driver::attempts::local_attempts::LocalAttempts;
use rc_node_driver::disk::DiskWriter;
use rc_node_driver::event_loop::boot_summary::BootSummary;
use rc_node_driver::event_loop::run::{DriverLoop, EventSources};
use rc_node_driver::event_loop::shutdown::ShutdownState;
use rc_node_driver::event_loop::state::Driver;
use rc_node_driver::event_loop::timed_scheduler::TimedScheduler;
use rc_node_driver::handle::pending::PendingRequests;
use rc_node_driver::network::links::PeerLinks;
use rc_node_driver::network::own_membership::OwnMembership;
use rc_node_driver::network::peers::PeerDirectory;
use rc_node_driver::network::ports::ListenPorts;
use rc_node_driver::submit::needs::read_needs;
use rc_node_driver::tasks::task_index::TaskIndex;
use rc_node_driver::telemetry::DriverTelemetry;
use rc_node_runner::executor::{ExecutorLimits, TaskExecutor};
use rc_node_runner::live::LiveFeeds;
use rc_node_serve::ServiceForwarder;
use rc_node_store::blobs::{BlobRepository, TaskBlobs};
use rc_node_store::storage::StorageWriter;
use rc_node_streams::network::{PeerNetwork, ResumingNetwork, device_id};
use rc_node_telemetry::otlp::SpanExporter;
use rc_node_volumes::{VolumeRegistry, VolumeShelf};
use rc_p2p::statements::{SecretKey, StatementSet};
use rc_p2p::{ClusterSecret, EventReceiver, Multiaddr, NetworkClient, StartError};
use rc_scheduler::{DeviceId, SchedulerConfig, TaskId, TimeSpan};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The notes of checkpoints, in the data directory.
const CHECKPOINTS_DIR: &str = "checkpoints";
/// Batches waiting for the disk; each is one write of the scheduler.
const DISK_QUEUE_MAX: usize = 1024;
/// Executor events waiting for the driver.
const EXECUTOR_EVENTS_MAX: usize = 1024;
/// Time for the answer to a heartbeat, after which the link is renewed: the next one has not been answered either.
const SILENCE_MAX: Duration = Duration::from_millis(1_500);

/// A node whose driver does not run yet.
pub(crate) struct AssembledNode {
    pub(crate) id: DeviceId,
    pub(crate) driver: DriverLoop,
    pub(crate) handle: NodeHandle,
    pub(crate) listening: watch::Receiver<Vec<Multiaddr>>,
}

/// The running network, with what it was started from.
struct StartedNetwork {
    client: NetworkClient,
    events: EventReceiver,
    ports: ListenPorts,
    listening: watch::Sender<Vec<Multiaddr>>,
    secret: ClusterSecret,
    signing_key: Option<SecretKey>,
    /// The statements of a certified cluster, as they are on disk.
    statements: Option<StatementSet>,
    /// Some other member has a known address.
    has_members: bool,
}

/// Starts everything but the driver.
pub(crate) async fn assemble(config: &mut NodeConfig) -> Result<AssembledNode, NodeError> {
    check_webhook(config).map_err(|why| NodeError::AlertWebhook { why })?;
    let mut boot = boot::open(&config.data_dir).await?;
    let secret = identity::load_or_create_cluster(&config.data_dir)?;
    let keypair = identity::load_or_create(&config.data_dir)?;
    let id = device_id(&keypair.public().to_peer_id());
    rc_node_telemetry::set_instance_id(&id.to_string(), boot.durable.incarnation.boots);
    let device = LocalDevice::prepare(config, &keypair, boot.durable.members.len() <= 1).await?;

    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|error| NodeError::Randomness(error.to_string()))?;
    let mut network = rc_p2p::NetworkConfig::new(keypair.clone(), secret.clone());
    network.statements = boot.statements.take();
    network.promised = boot.promised;
    let mut stored = boot.restore(id, scheduler_config(config), seed).await?;

    if let Some(warning) = multicast::warning(config.mdns, device.platform()) {
        tracing::warn!("{warning}");
    }
    let keys = (secret, rc_p2p::identity::signing_key(&keypair));
    let network = start_network(config, network, keys, &mut stored).await?;
    let listening = network.listening.subscribe();
    let subsystems = start_subsystems(config, &device, &network, &mut stored).await?;

    let notifier = subsystems.notify.notifier.clone();
    let mut useless = take(&mut stored.alerts);
    useless.retain(|(name, end)| !notifier.restore_end(name, end));
    let spans = config.otlp.take().map(|to| SpanExporter::start(to, id, device.name.clone()));
    let telemetry = DriverTelemetry::new(stored.core.view(), spans, Box::new(NotifierSink(notifier)));
    let incoming = network.client.take_incoming();
    let client = network.client.clone();
    let (driver, sources) = build_driver(config, stored, device, network, &subsystems, telemetry)?;
    let (driver, handle) = DriverLoop::new(driver, sources, wiring::device_access(&subsystems));
    wiring::connect_features(&subsystems, handle.weak());
    let handle = NodeHandle::new(handle, subsystems.clone());

    if let Some(incoming) = incoming {
        boxed::spawn(streams::serve(incoming, client, subsystems, handle.detached()));
    }
    let names = handle.detached().keep_names();
    // An error means that the node has stopped.
    boxed::spawn(async move { drop(names.await) });
    let node = handle.detached();
    boxed::spawn(async move {
        for (name, _) in useless {
            node.delete_task_end(name).await;
        }
    });
    Ok(AssembledNode { id, driver, handle, listening })
}

fn scheduler_config(config: &NodeConfig) -> SchedulerConfig {
    SchedulerConfig {
        retention: TimeSpan(u64::try_from(config.retention.as_micros()).unwrap_or(u64::MAX)),
        ended_tasks_max: config.keep_tasks,
        queue_max: config.queue_max,
        read_needs,
        ..SchedulerConfig::default()
    }
}

/// Adds the addresses to `network` and starts it.
async fn start_network(
    config: &NodeConfig,
    mut network: rc_p2p::NetworkConfig,
    (secret, signing_key): (ClusterSecret, Option<SecretKey>),
    stored: &mut RestoredNode,
) -> Result<StartedNetwork, NodeError> {
    if !config.listen.is_empty() {
        network.listen.clone_from(&config.listen);
    }

    network.peers = config.peers.iter().chain(&stored.seeds).cloned().collect();
    network.known.clone_from(&stored.known);
    network.mdns = config.mdns;
    let has_members = !network.peers.is_empty() || !network.known.is_empty();
    network.limits.silence_max = Some(SILENCE_MAX);

    let ports = ListenPorts::new(network.listen.clone(), stored.ports.take());
    network.known.push((network.keypair.public().to_peer_id(), ports.used()));
    let statements = network.statements.clone();
    let (client, events) = listen(network, &ports).await?;
    let listening = watch::Sender::new(Vec::new());
    Ok(StartedNetwork { client, events, ports, listening, secret, signing_key, statements, has_members })
}

/// Starts the network on the ports of the previous run, or on others if one of those is taken.
async fn listen(
    mut config: rc_p2p::NetworkConfig,
    ports: &ListenPorts,
) -> Result<(NetworkClient, EventReceiver), NodeError> {
    let asked = std::mem::replace(&mut config.listen, ports.remembered());
    if config.listen == asked {
        return Ok(rc_p2p::start(config).await?);
    }
    match rc_p2p::start(config.clone()).await {
        Err(StartError::AddressInUse(address)) => {
            tracing::warn!(%address, "another program uses the port of the previous run; choosing another port");
            config.listen = asked;
            Ok(rc_p2p::start(config).await?)
        }
        started => Ok(started?),
    }
}

/// Starts the subsystems.
async fn start_subsystems(
    config: &NodeConfig,
    device: &LocalDevice,
    network: &StartedNetwork,
    stored: &mut RestoredNode,
) -> Result<NodeSubsystems, NodeError> {
    let id = stored.core.view().me();
    let client = &network.client;
    let listening = network.listening.subscribe();
    let notes_dir = config.data_dir.join(CHECKPOINTS_DIR);
    let notes = tokio::task::spawn_blocking(move || NoteShelf::open(&notes_dir)).await?;
    stored.blobs.extend(notes.claims());

    let volumes_dir = config.data_dir.join(identity::VOLUMES_DIR);
    let shelf = tokio::task::spawn_blocking(move || VolumeShelf::open(&volumes_dir)).await?;
    stored.blobs.extend(shelf.claims());
    let blobs = blobs(config, client, take(&mut stored.blobs)).await?;
    let shared: Arc<dyn PeerNetwork> = Arc::new(client.clone());
    boxed::spawn(rc_node_streams::clock::learn(Arc::downgrade(&shared), network.has_members));

    let registrar = MembershipRegistrar::new(client.clone(), network.signing_key.clone());
    let peers = (id, Arc::clone(&shared));
    let store = (blobs.clone(), config.data_dir.join(identity::BLOBS_DIR).join("downloads"));
    let policy = device.policy.clone();
    let permit = device.handlers.download_permit.clone();
    let downloads = tokio::task::spawn_blocking(move || UrlDownloader::open(peers, store, policy, permit)).await?;
    let software = SoftwareProvisioner::new(config, id, Arc::clone(&shared));
    software.regrant(&device.handlers.config, &blobs, device.handlers.environments.clone()).await?;

    let checkpoints = CheckpointRepository::new(id, notes, blobs.clone(), Arc::clone(&shared));
    let volumes = VolumeRegistry::new(id, shelf, blobs.clone(), Arc::clone(&shared));
    device.hubs.programs.network.get_or_init(|| (Arc::clone(&shared), id));
    let is_invited = !config.peers.is_empty() || stored.storage.cell(identity::SEEDS_CELL).is_some();
    let given = is_invited.then(|| config.peers.iter().chain(&stored.seeds).cloned().collect());
    Ok(NodeSubsystems {
        checkpoints: device.hubs.checkpoints.get_or_init(|| checkpoints).clone(),
        volumes: device.hubs.volumes.get_or_init(|| volumes).clone(),
        #[cfg(target_os = "linux")]
        views: device.hubs.views.get_or_init(|| view_hub(config, device, (id, Arc::clone(&shared)))).clone(),
        software,
        secrets: SecretDistributor::new(Arc::clone(&device.monitor.secrets), Arc::clone(&shared)),
        stores: StoreExchange::new(id, blobs.clone(), device.hubs.kept.clone(), Arc::clone(&shared)),
        commands: CommandAccess {
            me: id,
            network: Arc::clone(&shared),
            kept: device.hubs.kept.clone(),
            terminals: device.hubs.terminals.clone(),
            tunnels: device.hubs.tunnels.clone(),
            programs: Arc::clone(&device.hubs.programs),
        },
        forwarder: ServiceForwarder::new(id, Arc::clone(&shared), device.monitor.replicas.clone()),
        blobs,
        downloads,
        log_dir: config.data_dir.join(identity::LOG_DIR).into(),
        live: LiveFeeds::new(id, Arc::clone(&shared)),
        policy: device.policy.clone(),
        orders: OrderSender::new(Arc::clone(&shared)),
        aliases: AliasFinder::new(take(&mut stored.aliases), Arc::clone(&shared)),
        notify: NodeNotifier::open(config, device.monitor.secrets.identity().clone(), Arc::clone(&shared)),
        counter: StatsCollector::new(id, shared),
        invitations: InvitationIssuer::new(
            client.clone(),
            network.secret.clone(),
            listening.clone(),
            registrar.clone(),
            &config.data_dir,
        ),
        registrar,
        checkup: Checkup::new(client.clone(), listening, given),
        name: device.name.clone(),
        permissions: Arc::clone(&device.permissions),
    })
}

#[cfg(target_os = "linux")]
fn view_hub(
    config: &NodeConfig,
    device: &LocalDevice,
    (me, network): (DeviceId, Arc<dyn PeerNetwork>),
) -> rc_node_view::ViewHub {
    rc_node_view::ViewHub::new(rc_node_view::ViewSettings {
        me,
        network,
        data_dir: config.data_dir.clone(),
        content_bytes_max: config.packages.bytes_max,
        own_paths: Arc::clone(&device.hubs.own_paths),
    })
}

async fn blobs(
    config: &NodeConfig,
    client: &NetworkClient,
    tasks: Vec<(TaskId, TaskBlobs)>,
) -> Result<BlobRepository, NodeError> {
    let dir = config.data_dir.join(identity::BLOBS_DIR);
    let limits = config.blobs;
    let network = Arc::new(ResumingNetwork(client.clone()));
    let runtime = tokio::runtime::Handle::current();
    let opened = tokio::task::spawn_blocking(move || {
        let _within = runtime.enter();
        BlobRepository::open_for_tasks(&dir, limits, network, tasks)
    });
    opened.await?.map_err(NodeError::Blobs)
}

/// Starts the executor, the writer of the log and the measurements, and builds the driver that they report to.
fn build_driver(
    config: &NodeConfig,
    stored: RestoredNode,
    device: LocalDevice,
    network: StartedNetwork,
    subsystems: &NodeSubsystems,
    telemetry: DriverTelemetry,
) -> Result<(Driver, EventSources), NodeError> {
    let (executor_tell, executor_events) = mpsc::channel(EXECUTOR_EVENTS_MAX);
    let blobs = Arc::new(subsystems.blobs.clone());
    let executor =
        TaskExecutor::with_blobs(device.handlers.registry, executor_limits(config), executor_tell, Some(blobs))
            .for_device(stored.core.view().me());
    let (staging, staging_events) = BlobStaging::new(subsystems.blobs.clone(), Box::new(NodePreparer::new(subsystems)));

    let (disk_tell, disk_events) = mpsc::unbounded_channel();
    // An error means that the driver has ended and needs no more events.
    let tell = move |event| drop(disk_tell.send(event));
    let writer = StorageWriter::start(stored.storage, DISK_QUEUE_MAX, tell).map_err(NodeError::Thread)?;
    let (capacity, capacity_events) = device.monitor.start(subsystems);

    let sources = EventSources {
        disk: disk_events,
        executor: executor_events,
        abandoned: executor.abandoned().count(),
        staging: staging_events,
        network: network.events,
        capacity: capacity_events,
        statements: network.client.statement_changes(),
    };

    let peers = PeerDirectory::new(&stored.known, stored.versions, device.hubs.hosts);
    let observers = wiring::task_observers(subsystems, stored.core.view());
    let driver = Driver {
        disk: DiskWriter::new(writer),
        links: PeerLinks::new(network.client, peers, network.ports, network.listening, !stored.seeds.is_empty()),
        attempts: LocalAttempts::new(executor, staging, subsystems.live.clone(), device.hubs.warm, stop_grace),
        capacity,
        membership: OwnMembership::new(network.statements),
        on_link_up: wiring::link_listener(subsystems),
        device_changes: subsystems.forwarder.changes().clone(),
        telemetry,
        requests: PendingRequests::default(),
        tasks: TaskIndex::new(stored.core.view(), observers, Box::new(RevokedWork::default())),
        boot: BootSummary::new(stored.core.view(), stored.disk_found, stored.ran_least),
        shutdown: ShutdownState::default(),
        core: TimedScheduler::new(stored.core),
    };
    Ok((driver, sources))
}

fn executor_limits(config: &NodeConfig) -> ExecutorLimits {
    let payload_bytes_max = usize::try_from(config.blobs.payload_bytes_max).unwrap_or(usize::MAX);
    let mut limits = ExecutorLimits { payload_bytes_max, run_max: config.max_task_time, ..ExecutorLimits::default() };
    limits.task.disk_bytes_max = config.max_task_disk.unwrap_or(limits.task.disk_bytes_max);
    limits
}

/// Refuses an address for alerts to which this program cannot post.
fn check_webhook(config: &NodeConfig) -> Result<(), String> {
    match &config.alert_webhook {
        #[cfg(feature = "http")]
        Some(url) => rc_node_runner::handlers::http::HttpPoster::new(url).map(drop),
        #[cfg(not(feature = "http"))]
        Some(_) => Err("this rc-node was built without HTTP and cannot send alerts".to_owned()),
        None => Ok(()),
    }
}
