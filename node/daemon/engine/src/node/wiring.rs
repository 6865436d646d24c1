//! Connects the driver with the features. The driver gets the hooks that it calls, and the features that send requests
//! on their own get a handle that does not keep the node running.

use crate::checkpoints::{CheckpointCleaner, CheckpointCluster};
use crate::handle::NodeSubsystems;
use crate::handle::local_schedules::ScheduleWatch;
use crate::services::driver::ServiceIndex;
use crate::software::driver::SoftwareObserver;
use crate::volumes::VolumeObserver;
use crate::work_dirs::WorkDirCleaner;
use rc_node_driver::capacity::own_capacity::CapacityAdditions;
use rc_node_driver::handle::DeviceAccess;
use rc_node_driver::handle::weak_handle::WeakHandle;
use rc_node_driver::hooks::TaskObservers;
use rc_node_driver::tasks::guests::GuestLookup;
use rc_p2p::PeerId;
use rc_scheduler::SchedulerView;
use std::sync::Arc;

/// The features that follow the records of tasks.
pub(super) fn task_observers(subsystems: &NodeSubsystems, view: SchedulerView<'_>) -> TaskObservers {
    TaskObservers(vec![
        Box::new(WorkDirCleaner(subsystems.commands.kept.clone())),
        Box::new(subsystems.aliases.clone()),
        Box::new(ServiceIndex::new(view, subsystems.forwarder.changes().clone())),
        Box::new(SoftwareObserver(Arc::clone(subsystems.software.signals()))),
        Box::new(CheckpointCleaner(subsystems.checkpoints.clone())),
        Box::new(VolumeObserver(subsystems.volumes.clone())),
        Box::new(ScheduleWatch::default()),
    ])
}

/// The features that write into this device's record.
pub(super) fn capacity_additions(subsystems: &NodeSubsystems) -> CapacityAdditions {
    let software = Arc::clone(subsystems.software.signals());
    let vault = Arc::clone(&subsystems.secrets.vault);
    let replicas = subsystems.forwarder.hub().clone();
    let volumes = subsystems.volumes.clone();

    Box::new(move |capacity| {
        software.apply_offer(capacity);
        crate::secrets::offer(&vault, capacity);
        replicas.apply(capacity);
        volumes.apply(capacity);
    })
}

/// The features that act when a link to a device has come up.
pub(super) fn link_listener(subsystems: &NodeSubsystems) -> Box<dyn Fn(PeerId) + Send> {
    let secrets = Arc::clone(&subsystems.secrets);
    let registrar = subsystems.registrar.clone();
    let checkup = subsystems.checkup.clone();
    let software = Arc::clone(subsystems.software.signals());

    Box::new(move |peer| {
        secrets.peer_up();
        registrar.greet(peer);
        checkup.peer_up(peer);
        // The device may know other tasks.
        software.cluster_changed();
    })
}

pub(super) fn device_access(subsystems: &NodeSubsystems) -> DeviceAccess {
    let registrar = subsystems.registrar.clone();
    DeviceAccess {
        name: subsystems.name.clone(),
        guests: GuestLookup(Arc::new(move || registrar.guest_test())),
        programs: Arc::clone(&subsystems.commands.programs),
    }
}

/// Gives the features that were created before the driver their handle to it.
pub(super) fn connect_features(subsystems: &NodeSubsystems, driver: WeakHandle) {
    subsystems.counter.ask(driver.clone());
    subsystems.stores.set_records(Box::new(driver.clone()));
    subsystems.checkup.set_driver(Box::new(driver.clone()));

    let cluster =
        CheckpointCluster { driver, registrar: subsystems.registrar.clone(), policy: subsystems.policy.clone() };
    let listener = cluster.clone().listener(subsystems.notify.notifier.clone(), subsystems.name.clone());
    subsystems.checkpoints.on_trouble(listener);
    subsystems.checkpoints.set_cluster(Box::new(cluster));
}
