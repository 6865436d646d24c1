//! The arguments and examples of the verbs, as clap definitions.

mod autostart;
mod batch;
mod blob;
mod cluster;
mod events;
mod flow;
mod map;
#[cfg(feature = "mcp")]
mod mcp;
mod owner;
mod schedule;
pub(super) mod stored;
mod task;
mod verbs;

pub(super) use autostart::{AutostartArgs, AutostartVerb, InstallArgs, RunArgs, UnitScope};
pub(super) use batch::{BatchArgs, BatchSubmitArgs, BatchVerb, ResultsFormat, SubmissionFlags, TaskSelection};
pub(super) use blob::{BlobArgs, BlobVerb, RmArgs};
pub(super) use cluster::{
    DemoArgs, DoctorArgs, InviteArgs, JoinArgs, LeaveArgs, NameArgs, OpenArgs, PeersArgs, StatusArgs,
};
pub(super) use events::EventsArgs;
pub(super) use flow::{FlowArgs, FlowVerb, RunFlags, SetFlags, TemplateArgs, TemplateLine, TemplateVerb};
pub(super) use map::{EachFileFlags, MapArgs, WatchArgs};
#[cfg(feature = "mcp")]
pub(super) use mcp::McpArgs;
pub(super) use owner::{ChangeArgs, DeviceArgs, PeersVerb, PolicyArgs, PolicyVerb};
pub(super) use schedule::{ScheduleAddArgs, ScheduleArgs, ScheduleVerb};
pub(super) use task::{BackupFlag, CommandFlags, TaskFlags};
pub(super) use verbs::{
    AttachArgs, CancelArgs, ExecArgs, ExecOnlyFlags, IdArgs, LogsArgs, OutputArgs, PsArgs, ResultArgs, SchedArgs,
    SchedVerb, SimulateArgs, SubmitArgs, TaskArgs, TaskVerb, WaitArgs, duration,
};

use clap::Args;
use std::path::PathBuf;

/// In the help, options of every command stand after the command's own.
const LAST: usize = 900;

#[derive(Args, Debug, Clone)]
pub(super) struct GlobalFlags {
    /// Directory with the node's identity, data and socket [env: RC_NODE_DATA_DIR] [default: ~/.local/share/rc-node]
    #[arg(long, global = true, value_name = "DIR", display_order = LAST)]
    pub(super) data_dir: Option<PathBuf>,
    /// Configuration file [env: RC_NODE_CONFIG] [default: ~/.config/rc-node/config.toml]
    #[arg(long, global = true, value_name = "FILE", display_order = LAST)]
    pub(super) config: Option<PathBuf>,
}
