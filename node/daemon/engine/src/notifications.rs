//! Gives the notifier what it needs of a node: HTTP, a file that only this device can read, and the roles of the members.

pub(crate) mod driver;
mod troubles;

use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use rc_node_base::outgoing::PostResponse;
use rc_node_config::NodeConfig;
use rc_node_device::identity::{NOTIFICATIONS_FILE, read_private, write_private};
use rc_node_model::member_role::MembershipRole;
use rc_node_notify::{Notifier, NotifyHost, OutgoingPost};
use rc_node_secrets::{DeviceIdentity, SealedValue};
use rc_node_streams::network::PeerNetwork;
use rc_scheduler::DeviceId;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

const SEAL_CONTEXT: &[u8] = b"notifications";
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Watches jobs and devices, and describes their problems for notifications.
pub(crate) struct NotificationOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> NotificationOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub(crate) const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

/// The notifier of a node, with the place of its state.
#[derive(Clone)]
pub(crate) struct NodeNotifier {
    pub(crate) notifier: Notifier,
    file: Arc<(PathBuf, DeviceIdentity)>,
    /// The owner lets this device send to the targets of the cluster.
    takes_part: bool,
}

impl std::fmt::Debug for NodeNotifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeNotifier")
    }
}

impl NodeNotifier {
    /// Reads the state of the last run. If that is damaged, the other devices replace it.
    pub(crate) fn open(config: &NodeConfig, identity: DeviceIdentity, network: Arc<dyn PeerNetwork>) -> Self {
        let path = config.data_dir.join(NOTIFICATIONS_FILE);
        let unsealed = |bytes: Vec<u8>| {
            let opened = serde_json::from_slice::<SealedValue>(&bytes)?.open(SEAL_CONTEXT, &identity);
            opened.ok_or_else(|| io::Error::other("it is damaged, or belongs to another identity"))
        };
        let stored = read_private(&path, FILE_BYTES_MAX).and_then(|bytes| bytes.map(unsealed).transpose());
        let stored = stored.unwrap_or_else(|error| {
            tracing::error!(file = %path.display(), %error, "cannot read the targets of notifications; check `rc-node notify ls`");
            None
        });
        let notifier = Notifier::new(identity.key().id(), network, stored.as_deref(), config.alert_webhook.clone());
        if !config.notify {
            notifier.forget_targets();
        }
        Self { notifier, file: Arc::new((path, identity)), takes_part: config.notify }
    }
}

impl NotifyHost for NodeHandle {
    fn can_post(&self) -> bool {
        cfg!(feature = "http")
    }

    #[cfg(feature = "http")]
    async fn post(&self, post: OutgoingPost) -> Result<PostResponse, String> {
        rc_node_runner::handlers::http::HttpPoster::new(&post.url)?.post(post.headers, post.body).await
    }

    #[cfg(not(feature = "http"))]
    async fn post(&self, _: OutgoingPost) -> Result<PostResponse, String> {
        Err("this rc-node was built without HTTP".to_owned())
    }

    async fn save(&self, state: Vec<u8>) -> Result<(), String> {
        let file = Arc::clone(&self.node_notifier().file);
        let write = move || {
            let sealed = SealedValue::seal(&state, SEAL_CONTEXT, &[file.1.key()]).map_err(io::Error::other)?;
            write_private(&file.0, &serde_json::to_vec(&sealed)?)
        };
        let written = tokio::task::spawn_blocking(write).await.unwrap_or_else(|error| Err(error.into()));
        written.map_err(|error| error.to_string())
    }

    async fn delete_end(&self, name: String) {
        self.delete_task_end(name).await;
    }

    fn trusts(&self, device: DeviceId) -> bool {
        let own = self.node_notifier();
        let registrar = self.registrar();
        let role = || registrar.roles().get(&device).and_then(|(role, _)| *role);
        (own.takes_part || device != own.notifier.device())
            && (!registrar.is_certified() || matches!(role(), Some(MembershipRole::Member | MembershipRole::Worker)))
    }

    async fn is_synced(&self) -> bool {
        self.status().await.is_ok_and(|status| status.synced)
    }
}
