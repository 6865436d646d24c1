//! The state that all request handlers share: the cluster's operations, the web page, and a stop signal.

use super::bridge::TaskBridge;
use super::page::WebPage;
use super::series::MetricSeries;
use rc_node_config::PageReach;
use rc_node_engine::handle::NodeApi;
use rc_node_engine::operations::ClusterOperations;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// The shared state; cheap to clone. Has all methods of the [`ClusterOperations`] in it.
#[derive(Clone)]
pub struct AppState<N>(Arc<AppStateInner<N>>);

struct AppStateInner<N> {
    cluster: ClusterOperations<N>,
    stop: watch::Sender<bool>,
    /// Set if the program can start the node again. It is true once a client has asked for that.
    restart: OnceLock<Arc<AtomicBool>>,
    /// Has a further owner for each request that delays a restart.
    unrepeatable_requests: Arc<()>,
    page: Arc<WebPage>,
    bridge: Arc<TaskBridge>,
    series: MetricSeries,
}

impl<N> Deref for AppState<N> {
    type Target = ClusterOperations<N>;

    fn deref(&self) -> &Self::Target {
        &self.0.cluster
    }
}

impl<N: NodeApi> AppState<N> {
    /// Creates the state for `node`. The receiver reports a request to stop.
    #[must_use]
    pub fn new(node: N) -> (Self, watch::Receiver<bool>) {
        let (stop, stopped) = watch::channel(false);
        let shared = AppStateInner {
            cluster: ClusterOperations::new(node),
            stop,
            restart: OnceLock::new(),
            unrepeatable_requests: Arc::default(),
            page: Arc::default(),
            bridge: Arc::default(),
            series: MetricSeries::default(),
        };
        (Self(Arc::new(shared)), stopped)
    }

    /// Opens the web page on the HTTP port `address`.
    pub fn open_page(&self, reach: PageReach, address: SocketAddr, is_encrypted: bool, data_dir: &Path) {
        self.0.page.open(reach, address, is_encrypted, data_dir);
        if !is_encrypted {
            self.0.bridge.listens_on(address.port());
        }
    }

    pub(super) fn bridge(&self) -> &Arc<TaskBridge> {
        &self.0.bridge
    }

    pub(super) fn page(&self) -> &Arc<WebPage> {
        &self.0.page
    }

    pub(super) fn series(&self) -> &MetricSeries {
        &self.0.series
    }

    /// Delays a restart while the result lives. For a request that its client cannot send again.
    pub(super) fn delay_restart(&self) -> Arc<()> {
        Arc::clone(&self.0.unrepeatable_requests)
    }

    pub(super) fn unrepeatable_requests(&self) -> usize {
        Arc::strong_count(&self.0.unrepeatable_requests) - 1
    }

    pub(super) fn restart(&self) -> &OnceLock<Arc<AtomicBool>> {
        &self.0.restart
    }

    pub(super) fn stop(&self) {
        self.0.stop.send_replace(true);
    }
}
