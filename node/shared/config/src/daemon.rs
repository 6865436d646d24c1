//! The configuration of the program `rc-node run`: a node, its servers and its log.

use super::http::{HttpSetting, PageReach};
use super::node::NodeConfig;
use super::telemetry::LogFormat;
use std::path::PathBuf;

/// The validated settings of a node and of what the program runs around it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DaemonConfig {
    /// The node itself.
    pub node: NodeConfig,
    /// The HTTP port.
    pub http: HttpSetting,
    /// The browsers that may open the web page.
    pub page: PageReach,
    /// A certificate and its key for the HTTP port, in PEM files.
    pub page_cert: Vec<PathBuf>,
    /// Whether programs on this device may use the older HTTP routes without the token.
    pub tasks_without_token: bool,
    /// The log format.
    pub log_format: LogFormat,
    /// The configuration file, which need not exist.
    pub file: Option<PathBuf>,
    /// Whether the program starts the node again when a client asks for that.
    pub can_restart: bool,
}

impl DaemonConfig {
    /// A node in another program: it has a socket, but no HTTP port.
    #[must_use]
    pub fn embedded(node: NodeConfig) -> Self {
        Self { http: HttpSetting::Off, ..Self::new(node) }
    }

    /// Default values for everything except the node.
    pub(super) fn new(node: NodeConfig) -> Self {
        let page = PageReach::default();
        let http = HttpSetting::On { address: page.default_address(), chosen: false };
        Self {
            node,
            http,
            page,
            page_cert: Vec::new(),
            tasks_without_token: false,
            log_format: LogFormat::Text,
            file: None,
            can_restart: false,
        }
    }
}
