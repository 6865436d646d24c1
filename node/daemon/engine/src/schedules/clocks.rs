//! Finds out whether stored times come from a clock that was wrong (rule 32f).

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_base::clock;
use rc_scheduler::schedule::ClockHorizon;

/// The horizon by which times up to `latest_ms` are judged. Asks other devices only if this device's clock has not
/// reached that time.
pub(super) async fn horizon<N: NodeApi>(cluster: &ClusterOperations<N>, latest_ms: u64) -> ClockHorizon {
    let own = ClockHorizon::new(clock::now().wall_ms, &[]);
    match cluster.node().driver_handle() {
        Some(node) if !own.includes(latest_ms) => {
            let told = rc_node_streams::clock::ask(node.aliases().network()).await;
            ClockHorizon::new(clock::now().wall_ms, &told)
        }
        _ => own,
    }
}
