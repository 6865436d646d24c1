//! Shows the defaults of settings in `--help`, as a user would type them. The values are those of a new configuration.

use super::daemon::DaemonConfig;
use super::node::{MOBILE_TASKS, NodeConfig, TASKS_MIN};
use clap::Arg;
use rc_node_base::disks::disk_space::{COMMAND_LARGE_BYTES, COMMAND_SPARE_BYTES, LARGE_COMMAND_SPARE_BYTES};
use rc_node_base::units::show_limit;
use std::fmt::Display;
use std::sync::LazyLock;
use std::time::Duration;

/// The configuration of a device on which nothing is set.
pub(super) static DEFAULTS: LazyLock<DaemonConfig> = LazyLock::new(|| DaemonConfig::new(NodeConfig::new("", "")));

/// Provides `#[arg(shown_default = …)]`. With clap's `default_value`, a flag that was not typed would override the
/// variable and the file.
pub(super) trait ShownDefault {
    /// Appends the default to the help.
    fn shown_default(self, default: impl Display) -> Self;
}

impl ShownDefault for Arg {
    fn shown_default(self, default: impl Display) -> Self {
        let help = self.get_help().map(ToString::to_string).unwrap_or_default();
        self.help(format!("{help} [default: {default}]"))
    }
}

pub(super) fn size(bytes: u64) -> String {
    show_limit(bytes).replace(' ', "")
}

pub(super) fn duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds if seconds.is_multiple_of(3_600) => format!("{}h", seconds / 3_600),
        seconds => format!("{seconds}s"),
    }
}

pub(super) fn internet_probe() -> String {
    let first = DEFAULTS.node.internet_probe.iter().take(2).map(|address| format!("{address}, "));
    first.chain(["…".to_owned()]).collect()
}

pub(super) fn max_concurrent_tasks() -> String {
    format!("one per core and 512MiB of memory, at least {TASKS_MIN}; mobile {MOBILE_TASKS}")
}

pub(super) fn max_task_disk() -> String {
    let [spare, large_spare, large] = [COMMAND_SPARE_BYTES, LARGE_COMMAND_SPARE_BYTES, COMMAND_LARGE_BYTES].map(size);
    format!("all free space except {spare}, or except {large_spare} if the files take more than {large}")
}
