//! The reports of a node about itself: [`events`] for listeners, [`metrics`] for Prometheus, traces for [`otlp`], and the
//! log on stderr, as short lines for people or as one JSON object per line for programs. Does not decide what is reported.

#![forbid(unsafe_code)]

pub mod events;
mod json;
mod log_copy;
pub mod metrics;
pub mod otlp;
mod target;
pub mod terminal;

pub use log_copy::copy_log_to;
use log_copy::{CopiedStderr, LogFile};
use rc_node_config::LogFormat;

use std::io::IsTerminal;
use std::sync::OnceLock;
use tokio::sync::mpsc;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The device's id and number of starts, for every JSON line; set once they are known.
static INSTANCE_ID: OnceLock<String> = OnceLock::new();

/// The default filter. libp2p-mdns reports an error whenever it cannot send from an address, which is normal during the
/// first second of every IPv6 address (it is still tentative) and while an interface goes away; it retries by itself. A
/// complete failure of mDNS is reported by `rc_p2p`.
const FILTER: &str = "error,libp2p_mdns=off,rc_node=info,rc_p2p=info,rc_scheduler=info";

/// Sets the instance id in log lines; only the first call has an effect.
pub fn set_instance_id(device: &str, boots: u32) {
    // A second node in the same process shares the log of the first one.
    let _ = INSTANCE_ID.set(instance_id(device, boots));
}

/// Lines are numbered from zero after each start; together with the number of starts, each line of a device is unique.
fn instance_id(device: &str, boots: u32) -> String {
    format!("{device}.{boots}")
}

/// Starts logging. `RC_NODE_LOG` selects what is logged, e.g. `rc_node=debug,libp2p=info`. Only the first call in a
/// process has an effect.
pub fn init(format: LogFormat) {
    let chosen = std::env::var("RC_NODE_LOG").ok().and_then(|said| EnvFilter::try_new(target::in_crates(&said)).ok());
    let filter = chosen.unwrap_or_else(|| EnvFilter::new(FILTER));
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| CopiedStderr);
    let started = match format {
        LogFormat::Json => {
            let lines = json::NumberedLines::new(CopiedStderr);
            builder.with_ansi(false).event_format(json::JsonFormatter).with_writer(lines).finish().try_init()
        }
        LogFormat::Text => {
            let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
            builder
                .with_ansi(std::io::stderr().is_terminal() && !no_colour)
                .with_target(false)
                .compact()
                .finish()
                .try_init()
        }
    };

    // A program that embeds the node may have set up its own subscriber.
    drop(started);
}

/// Starts logging only to the file of [`copy_log_to`]. `notices` gets a line for each event that the owner should see.
pub fn init_for_terminal(notices: mpsc::Sender<String>) {
    let builder = tracing_subscriber::fmt().with_env_filter(EnvFilter::new(FILTER)).with_writer(|| LogFile);
    let log = builder.with_ansi(false).with_target(false).compact().finish();
    drop(log.with(terminal::TerminalNotices::new(notices)).try_init());
}
