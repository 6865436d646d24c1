//! Shows a command the GPU and the sensors that its task asks for, as far as the owner allows them.

use rc_node_device::capabilities::{GpuFiles, HardwareFiles, SENSOR_KINDS, sensor_files};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::conventions::{GPU_PERMISSION, GPU_VARIABLE, SENSORS_VARIABLE};
use rc_node_sandbox::{AccessPolicy, ProgramSpec, SandboxTier};
use std::sync::Arc;

use crate::handlers::command::CommandHandler;

/// The hardware that the owner of the device lets commands use.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct HardwareGrants {
    /// The GPUs, in the order in which the device's record lists them.
    pub gpus: Vec<GpuFiles>,
    /// Kinds of sensors.
    pub sensors: Vec<&'static str>,
}

pub(crate) fn variable<'a>(ctx: &'a TaskContext, name: &str) -> Option<&'a str> {
    ctx.env().iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
}

impl CommandHandler {
    /// Lets commands use this hardware, if their tasks ask for it.
    #[must_use]
    pub fn with_hardware(mut self, hardware: Arc<HardwareGrants>) -> Self {
        self.hardware = hardware;
        self
    }

    /// The GPU of an attempt, if the owner allows it.
    pub(crate) fn gpu(&self, ctx: &TaskContext) -> Option<&GpuFiles> {
        self.hardware.gpus.get(variable(ctx, GPU_VARIABLE)?.parse::<usize>().ok()?)
    }

    /// Adds the hardware of an attempt to what its program may reach.
    pub(crate) fn grant_hardware(&self, ctx: &TaskContext, access: &mut AccessPolicy, program: &mut ProgramSpec) {
        let mut show = |what: &str, files: Option<HardwareFiles>| match files {
            Some(files) => {
                access.write.extend(files.nodes);
                access.read.extend(files.read);
            }
            // Many programs would go on without it, and say nothing.
            None if self.shelter.tier() > SandboxTier::Limits => {
                let notice = format!(
                    "rc-node: the sandbox hides the {what}; the device's owner can show it: rc-node allow {what}\n"
                );
                ctx.output(OutputStream::Stderr, notice.as_bytes());
            }
            None => {}
        };

        if variable(ctx, GPU_VARIABLE).is_some() {
            let gpu = self.gpu(ctx);
            program
                .env
                .extend(gpu.and_then(|gpu| gpu.files.nodes.first()).map(|node| ("RC_GPU_NODE".into(), node.into())));
            show(GPU_PERMISSION, gpu.map(GpuFiles::current_files));
        }

        let asked = variable(ctx, SENSORS_VARIABLE).into_iter().flat_map(|kinds| kinds.split(','));
        for kind in asked.filter(|kind| SENSOR_KINDS.contains(kind)) {
            // It may have been plugged in since the node started.
            show(kind, self.hardware.sensors.contains(&kind).then(|| sensor_files(kind)));
        }
    }
}
