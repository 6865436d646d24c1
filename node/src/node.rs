//! Starts and stops a whole node in this process: identity, log, network, executor and scheduler.
//!
//! [`Node::start`] is all a program needs to take part in a cluster; the daemon is one such program. Knows neither HTTP
//! nor the command line.

mod allowed;
pub(crate) mod api;
mod boot;
pub(crate) mod checkup;
#[cfg(unix)]
mod command;
pub mod driver;
mod error;
mod hooks;
pub mod invitations;
pub mod membership;
mod multicast;
mod streams;
mod types;

use crate::base::boxed;
pub use crate::config::{Hooks, INTERNET_PROBE_DEFAULT, NodeConfig, OwnerSays};
use checkup::Checkup;
use driver::ports::Ports;
pub use error::NodeError;
use invitations::Invitations;
use membership::Registrar;

use crate::base::clock;
use crate::base::network::{Network, device_id};
use crate::data::blobs::Blobs;
use crate::data::storage::Writer;
use crate::device::capabilities::Sampler;
use crate::device::identity;
use crate::device::name::DeviceName;
use crate::device::policy::{Controller, Orders, PolicyHandle, Rules};
use crate::observe::alerts::{self, Alert, Outbox};
use crate::observe::aliases::AliasFinder;
use crate::observe::stats::Counter;
use crate::observe::telemetry::otlp::Exporter;
use crate::observe::trace::Trace;
use crate::running::executor::{Executor, ExecutorLimits};
use crate::running::live::Live;
use driver::{
    Driver, Handle, Hosts, Internet, Latest, Owner, Parts, PublishedCapacity, SampleSignal, Watch, first_capacity,
    read_needs, watch_capacity,
};
use rc_p2p::{Client, Events, Multiaddr, StartError};
use rc_scheduler::{BlobRef, Config, DeviceId, Role, Span, TaskId};
use std::collections::BTreeSet;
use std::sync::{Arc, RwLock};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// Batches waiting for the disk; each is one write of the scheduler.
const DISK_QUEUE_MAX: usize = 1024;
/// Executor events waiting for the driver.
const EXECUTOR_EVENTS_MAX: usize = 1024;
/// Time for the answer to a heartbeat, after which the link is renewed: the next one has not been answered either.
const SILENCE_MAX: Duration = Duration::from_millis(1_500);
/// Longest wait for the first listen address at the start.
const LISTEN_TIME_MAX: Duration = Duration::from_secs(1);

/// A running node. Dropping it and all its handles also stops it, but without waiting until it has stopped.
#[derive(Debug)]
pub struct Node {
    handle: Handle,
    id: DeviceId,
    name: String,
    listening: watch::Receiver<Vec<Multiaddr>>,
}

impl Node {
    /// Starts a node, within a tokio runtime with all its features.
    ///
    /// # Errors
    /// See [`NodeError`]; nothing is left running then.
    pub async fn start(mut config: NodeConfig) -> Result<Self, NodeError> {
        let alerts = poster(&config)?;
        let mut boot = boot::open(&config.data_dir).await?;
        let mut alone = BTreeSet::new();
        if boot.durable.members.len() <= 1 {
            alone = config.allow_alone.difference(&config.allow).cloned().collect();
            config.allow.append(&mut config.allow_alone);
        }
        let secret = identity::load_or_create_cluster(&config.data_dir)?;
        let keypair = identity::load_or_create(&config.data_dir)?;
        let id = device_id(&keypair.public().to_peer_id());
        crate::observe::telemetry::set_instance_id(&id.to_string(), boot.durable.incarnation.boots);

        let data_dir = config.data_dir.clone();
        let mut sampler = tokio::task::spawn_blocking(move || Sampler::new(&data_dir)).await?;
        #[cfg(unix)]
        let shelter = command::shelter(&config).await?;
        #[cfg(unix)]
        let sandbox = shelter.as_ref().map(|shelter| shelter.report()).unwrap_or_default();
        #[cfg(not(unix))]
        let sandbox = crate::running::sandbox::SandboxReport::default();
        sampler.set_sandbox_level(sandbox.tier.map_or(0, |tier| tier as u8));
        let latest: Latest = Arc::new(RwLock::new(sampler.capabilities().clone()));
        let hosts: Arc<Hosts> = Arc::default();
        #[cfg(unix)]
        let scripts = shelter.as_ref().map_or_else(Vec::new, |shelter| command::scripts(&config, shelter));
        #[cfg(unix)]
        let command = shelter.map(|shelter| command::handler(&config, shelter));
        #[cfg(unix)]
        let enforces = command.iter().flat_map(|command| command.enforces()).map(str::to_owned).collect();
        #[cfg(not(unix))]
        let (command, scripts, enforces) = (None, Vec::new(), std::collections::BTreeSet::new());
        let name = DeviceName::new(config.name.clone(), &config.data_dir, config.name_from.take());
        let published = PublishedCapacity::default();
        let types = types::registry(&config, name.clone(), (&latest, &published), &hosts, command, scripts)?;
        let owner = Owner {
            name: config.name.clone(),
            role: config.role,
            tags: config.tags.clone(),
            sensors: config.sensors.clone(),
            bandwidth_kbps: config.bandwidth_mbps.map(|mbps| u64::from(mbps) * 1_000),
            max_concurrent_tasks: config.max_concurrent_tasks,
            task_types: types.registry.task_types().map(str::to_owned).collect(),
            lacks: types::lacks(&types.registry),
            paths: types::granted_paths(&config.allowed_paths, &types.permissions),
            permissions: types.permissions,
            enforces,
        };
        let mut controller = match &config.policy {
            Some(said) => {
                let base = Rules::new(config.role == Role::Mobile || sampler.capabilities().platform == "android");
                Controller::open(base, &said.file, &said.flags, &config.data_dir, clock::moment())?
            }
            None => Controller::off(clock::moment()),
        };
        let capacity = first_capacity(&mut controller, &owner, &sampler);
        published.set(&capacity);

        let mut seed = [0; 32];
        getrandom::fill(&mut seed).map_err(|error| NodeError::Randomness(error.to_string()))?;
        let core_config = Config {
            retention: Span(u64::try_from(config.retention.as_micros()).unwrap_or(u64::MAX)),
            ended_tasks_max: config.keep_tasks,
            queue_max: config.queue_max,
            read_needs,
            ..Config::default()
        };
        let (statements, promised) = (boot.statements.take(), boot.promised);
        let boot = boot.restore(id, core_config, seed).await?;
        let core = boot.core;

        let signing_key = rc_p2p::identity::signing_key(&keypair);
        let mut network = rc_p2p::Config::new(keypair, secret.clone());
        (network.statements, network.promised) = (statements.clone(), promised);
        if !config.listen.is_empty() {
            network.listen.clone_from(&config.listen);
        }
        network.peers = config.peers.iter().chain(&boot.seeds).cloned().collect();
        network.known.clone_from(&boot.known);
        network.mdns = config.mdns;
        let has_members = !network.peers.is_empty() || !network.known.is_empty();
        network.limits.silence_max = Some(SILENCE_MAX);
        if let Some(warning) = multicast::warning(config.mdns, &sampler.capabilities().platform) {
            tracing::warn!("{warning}");
        }
        let ports = Ports::new(network.listen.clone(), boot.ports);
        let (client, events) = start_network(network, &ports).await?;

        let (executor_tell, executor_events) = mpsc::channel(EXECUTOR_EVENTS_MAX);
        let (policy, asks) = PolicyHandle::new();
        let blobs = blobs(&config, &client, boot.blobs).await?;
        let live = Live::new(id, Arc::new(client.clone()));
        let spans = config.otlp.take().map(|to| Exporter::start(to, id, name.clone()));
        let (outbox, outgoing) = Outbox::new();
        let shared: Arc<dyn Network> = Arc::new(client.clone());
        boxed::spawn(clock::learn(Arc::downgrade(&shared), has_members));
        let aliases = AliasFinder::new(boot.aliases, Arc::clone(&shared));
        let counter = Counter::new(id, shared);
        let registrar = Registrar::new(client.clone(), signing_key);
        let (listening_tell, mut listening) = watch::channel(Vec::new());
        let checkup = Checkup::new(client.clone(), listening.clone());
        if let Some(incoming) = client.take_incoming() {
            let services = (
                blobs.clone(),
                live.clone(),
                policy.clone(),
                counter.clone(),
                registrar.clone(),
                checkup.clone(),
                aliases.clone(),
            );
            boxed::spawn(streams::serve(incoming, services));
        }
        let payload_bytes_max = usize::try_from(config.blobs.payload_bytes_max).unwrap_or(usize::MAX);
        let mut limits =
            ExecutorLimits { payload_bytes_max, run_max: config.max_task_time, ..ExecutorLimits::default() };
        limits.task.disk_bytes_max = config.max_task_disk.unwrap_or(limits.task.disk_bytes_max);
        let executor = Executor::with_blobs(types.registry, limits, executor_tell, Some(Arc::new(blobs.clone())));
        let (disk_tell, disk_events) = mpsc::unbounded_channel();
        // An error means that the driver has ended and needs no more events.
        let tell = move |event| drop(disk_tell.send(event));
        let writer = Writer::start(boot.storage, DISK_QUEUE_MAX, tell).map_err(NodeError::Thread)?;
        let (out, capacity_events) = mpsc::channel(1);
        let signal: Arc<SampleSignal> = Arc::default();
        let internet = Internet::new(config.internet_probe.clone());
        let names = name.changes();
        let watch =
            Watch { sampler, controller, owner, names, latest, signal: Arc::clone(&signal), internet, asks, out };
        boxed::spawn(watch_capacity(watch, capacity.clone()));
        let orders = Orders::new(Arc::new(client.clone()));
        let invitations = Invitations::new(client.clone(), secret, listening.clone(), registrar.clone());
        let (driver, handle) = Driver::new(Parts {
            core,
            name: name.clone(),
            invitations,
            registrar,
            checkup,
            statements,
            client,
            events,
            known: boot.known,
            versions: boot.versions,
            hosts,
            has_seeds: !boot.seeds.is_empty(),
            writer,
            disk_events,
            executor,
            executor_events,
            blobs,
            live,
            capacity,
            published,
            alone,
            capacity_events,
            signal,
            policy,
            orders,
            counter,
            aliases,
            spans,
            alerts: alerts.is_some().then(|| outbox.clone()),
            listening: listening_tell,
            ports,
            disk_found: boot.disk_found,
            sandbox: Arc::new(sandbox),
            ran_least: boot.ran_least,
        });
        let asked = handle.clone();
        let over = move |alert: Alert| {
            let asked = asked.clone();
            async move { asked.alert_over(alert.name()).await }
        };
        match alerts {
            Some(post) => {
                let asked = handle.clone();
                let trace_id = move |task| {
                    let asked = asked.clone();
                    async move {
                        let spec = asked.task(task).await.ok().and_then(|report| report.spec);
                        Trace::of(task, spec.as_ref()).id.to_string()
                    }
                };
                let told_by = (name, id.to_string(), outbox.count());
                boxed::spawn(alerts::serve(post, boot.alerts, outgoing, told_by, trace_id, over));
            }
            // Alerts are switched off now, so those of earlier runs are dropped.
            None => drop(boxed::spawn(async move {
                for alert in boot.alerts {
                    over(alert).await;
                }
            })),
        }
        if let Some(hooks) = config.hooks.take() {
            boxed::spawn(hooks::tell(hooks, handle.clone()));
        }
        boxed::spawn(driver.run());
        // Only waits to know the addresses; the node also works if its listeners open later.
        let _ = tokio::time::timeout(LISTEN_TIME_MAX, listening.wait_for(|list| !list.is_empty())).await;
        tracing::info!(%id, name = config.name, "started");
        Ok(Self { handle, id, name: config.name, listening })
    }

    /// A handle to the node.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// The id of this device.
    #[must_use]
    pub const fn id(&self) -> DeviceId {
        self.id
    }

    /// The name with which this device was started; [`Handle::name`] tells the present one.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The addresses on which the node listens now.
    #[must_use]
    pub fn listening(&self) -> Vec<Multiaddr> {
        self.listening.borrow().clone()
    }

    /// Stops the node: accepts no new requests, gives running attempts back, writes everything to disk and disconnects.
    /// Takes up to some seconds.
    pub async fn stop(self) {
        self.handle.shutdown().await;
    }
}

/// The sender for alerts, if an address is configured.
#[cfg(feature = "http")]
fn poster(config: &NodeConfig) -> Result<Option<crate::running::handlers::http::Poster>, NodeError> {
    let alerts = |why| NodeError::AlertWebhook { why };
    config.alert_webhook.as_deref().map(crate::running::handlers::http::Poster::new).transpose().map_err(alerts)
}

/// This program was built without HTTP and cannot send alerts.
#[cfg(not(feature = "http"))]
fn poster(config: &NodeConfig) -> Result<Option<crate::base::outgoing::Nobody>, NodeError> {
    match config.alert_webhook {
        Some(_) => Err(NodeError::AlertWebhook {
            why: "this rc-node was built without HTTP and cannot send alerts".to_owned(),
        }),
        None => Ok(None),
    }
}

async fn blobs(config: &NodeConfig, client: &Client, named: Vec<(TaskId, BlobRef)>) -> Result<Blobs, NodeError> {
    let dir = config.data_dir.join(identity::BLOBS_DIR);
    let (limits, network) = (config.blobs, Arc::new(client.clone()));
    let runtime = tokio::runtime::Handle::current();
    let opened = tokio::task::spawn_blocking(move || {
        let _within = runtime.enter();
        Blobs::open(&dir, limits, network)
    });
    let blobs = opened.await?.map_err(NodeError::Blobs)?;
    blobs.restore(named);
    Ok(blobs)
}

/// Starts the network on the ports of the previous run, or on others if one of those is taken.
async fn start_network(mut config: rc_p2p::Config, ports: &Ports) -> Result<(Client, Events), NodeError> {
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
