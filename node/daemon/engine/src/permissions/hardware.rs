//! Finds the GPUs and sensors that the owner lets commands use, and warns of those that they could not open.

use rc_node_config::NodeConfig;
use rc_node_device::capabilities::{SENSOR_KINDS, gpu_files};
use rc_node_model::conventions::GPU_PERMISSION;
use rc_node_runner::handlers::command::HardwareGrants;
use rc_node_sandbox::Sandbox;

/// The hardware that `--allow` names.
#[cfg_attr(windows, expect(unused_variables, reason = "only Unix has device files"))]
pub(super) fn grants(config: &NodeConfig, shelter: &Sandbox) -> HardwareGrants {
    let mut grants = HardwareGrants::default();
    if config.allow.contains(GPU_PERMISSION) {
        grants.gpus = gpu_files();
    }
    grants.sensors = SENSOR_KINDS.into_iter().filter(|kind| config.allow.contains(*kind)).collect();
    #[cfg(unix)]
    warn_of_closed(&grants, shelter);
    grants
}

#[cfg(unix)]
fn warn_of_closed(grants: &HardwareGrants, shelter: &Sandbox) {
    let sensors = grants.sensors.iter().flat_map(|kind| rc_node_device::capabilities::sensor_files(kind).nodes);
    let nodes = grants.gpus.iter().flat_map(|gpu| gpu.files.nodes.clone()).chain(sensors);
    for node in nodes.filter(|node| !rc_node_sandbox::may_use_device(node, shelter.other_user())) {
        let node = node.display();
        tracing::warn!(%node, "commands cannot open this device: add their user to its group, and restart the node");
    }
}
