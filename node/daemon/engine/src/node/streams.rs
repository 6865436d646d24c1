//! Dispatches the streams that peers open, by their first byte. Does not know what they carry.

use crate::handle::NodeHandle;
use crate::handle::NodeSubsystems;
use crate::membership;
use rc_node_base::boxed;
use rc_node_device::policy::serve_order;
use rc_node_model::member_role::MembershipRole;
use rc_node_serve::ClientOrigin;
use rc_node_streams::network::{device_id, holding};
use rc_node_streams::side_protocol::{StreamKind, within};
use rc_p2p::{IncomingStreams, NetworkClient, PeerId, Stream};
use std::io::Cursor;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio_util::compat::FuturesAsyncReadCompatExt;
#[cfg(target_os = "linux")]
use {crate::operations::ClusterOperations, crate::views::cluster::NodeCluster, std::sync::Arc};

/// Time for the first byte to arrive.
const FIRST_BYTE_TIME_MAX: Duration = Duration::from_secs(60);

/// Passes each stream to its service, until the network ends.
pub(crate) async fn serve(
    mut incoming: IncomingStreams,
    client: NetworkClient,
    subsystems: NodeSubsystems,
    node: NodeHandle,
) {
    // The hub must not keep the node's subsystems alive, so its way to the node lasts as long as the network.
    #[cfg(target_os = "linux")]
    let cluster: Arc<dyn rc_node_view::ViewCluster> = Arc::new(NodeCluster(ClusterOperations::new(node.clone())));
    #[cfg(target_os = "linux")]
    subsystems.views.set_cluster(Arc::downgrade(&cluster));

    while let Some((peer, stream)) = incoming.next().await {
        boxed::spawn(hand_over(peer, stream, client.clone(), subsystems.clone(), node.clone()));
    }
}

async fn hand_over(peer: PeerId, stream: Stream, client: NetworkClient, subsystems: NodeSubsystems, node: NodeHandle) {
    let mut stream = stream.compat();
    let first = match within(FIRST_BYTE_TIME_MAX, stream.read_u8()).await {
        Ok(first) => first,
        Err(error) => return tracing::debug!(%peer, %error, "a stream failed before its first byte"),
    };
    let device = device_id(&peer);
    let kind = StreamKind::from_byte(first);
    let stream = holding(stream, client.hold(&peer).filter(|_| kind != Some(StreamKind::Blobs)));
    let is_guest = || !crate::operations::guests::trust(&node)(device);

    match kind {
        Some(StreamKind::LiveOutput) => subsystems.live.serve_stream(device, Box::new(stream)),
        Some(StreamKind::PolicyOrder) => serve_order(subsystems.policy, device, Box::new(stream)).await,
        Some(StreamKind::Stats) => subsystems.counter.serve(device, Box::new(stream)).await,
        Some(StreamKind::Aliases) => subsystems.aliases.serve(node.driver(), device, Box::new(stream)).await,
        Some(StreamKind::Jobs) => crate::jobs::search::serve(node, device, Box::new(stream)).await,
        Some(StreamKind::Downloads) => {
            let only_runs =
                matches!(subsystems.registrar.roles().get(&device), Some((Some(MembershipRole::WorkerOnly), _)));
            subsystems.downloads.serve(device, Box::new(stream), !only_runs).await;
        }
        Some(StreamKind::Notifications) => node.notifier().serve(&node, device, Box::new(stream)).await,
        Some(StreamKind::Stores) => subsystems.stores.serve(device, Box::new(stream), is_guest()).await,
        Some(StreamKind::Membership) => membership::serve(subsystems.registrar, peer, stream).await,
        Some(StreamKind::Checkup) => subsystems.checkup.serve(peer, Box::new(stream)).await,
        Some(StreamKind::Arrival) => subsystems.blobs.serve_arrival(device, Box::new(stream)).await,
        Some(StreamKind::BlobReaders) => subsystems.blobs.serve_readers(device, Box::new(stream)).await,
        Some(StreamKind::Software) => crate::software::serve(node, device, Box::new(stream)).await,
        Some(StreamKind::WorkDirs) => {
            let may_read = |task| crate::operations::guests::may_read_work_dir(&node, device, task);
            rc_node_workdirs::serve(subsystems.commands.kept, may_read, Box::new(stream)).await;
        }
        Some(StreamKind::Terminal) => subsystems.commands.terminals.serve(Box::new(stream)).await,
        Some(StreamKind::Programs) => subsystems.commands.programs.serve(device, Box::new(stream), is_guest()).await,
        Some(StreamKind::ProgramList) => {
            subsystems.commands.programs.serve_list(device, Box::new(stream), is_guest()).await
        }
        Some(StreamKind::Checkpoints) => subsystems.checkpoints.serve(device, Box::new(stream)).await,
        Some(StreamKind::Secrets) => crate::secrets::serve(node, device, Box::new(stream)).await,
        Some(StreamKind::Volumes) => crate::volumes::serve(node, device, Box::new(stream)).await,
        Some(StreamKind::Forward | StreamKind::MemberForward) => {
            let is_member = kind == Some(StreamKind::MemberForward) && !is_guest();
            let origin = if is_member { ClientOrigin::Member } else { ClientOrigin::Stranger };
            if node.may_connect(device).await {
                subsystems.forwarder.serve(device, origin, Box::new(stream)).await;
            }
        }
        Some(StreamKind::Views) => {
            #[cfg(target_os = "linux")]
            subsystems.views.serve_in_background(device, Box::new(stream));
        }
        Some(StreamKind::Roster) => node.serve_roster(device, Box::new(stream)).await,
        // The later of two clocks counts, so the other device would adopt a jump that this one distrusts.
        Some(StreamKind::Clock) if rc_node_base::clock::is_in_doubt() => {}
        Some(StreamKind::Clock) => rc_node_streams::clock::serve(Box::new(stream)).await,
        // The blob store reads the byte as the version of its protocol, and refuses unknown ones.
        Some(StreamKind::Blobs) | None => {
            let (reader, writer) = tokio::io::split(stream);
            let reader = Cursor::new([first]).chain(reader);
            subsystems.blobs.serve_stream(device, Box::new(tokio::io::join(reader, writer)));
        }
    }
}
