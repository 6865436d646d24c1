//! Tells the user about results that take long to fetch. This mostly concerns commands that must not run again on another
//! device. Any other command transfers its results before its task ends, so little is left to fetch.

use crate::work::MapContext;
use rc_node_base::units::show_duration;
use rc_node_client::follow::DELAY_AFTER;
use rc_node_model::api::ResultView;
use rc_node_model::routes::PEERS;
use std::convert::Infallible;
use tokio::time::{Instant, sleep};

impl MapContext {
    /// Runs while the results of `view` are fetched, and never returns. If no task of the job is added or finished for
    /// `DELAY_AFTER`, prints a notice that names the sending device, once for each device.
    pub(super) async fn notice_slow_results(&self, name: &str, view: &ResultView) -> Infallible {
        let began = Instant::now();
        loop {
            let open = Vec::from_iter(self.tasks.borrow().keys().copied());
            sleep(DELAY_AFTER).await;
            let is_stalled = self.tasks.borrow().keys().eq(&open);
            if is_stalled {
                break;
            }
        }

        let peers = self.client().call(PEERS.call()).await.unwrap_or_default();
        if let Some(peer) = peers.iter().find(|peer| !peer.me && view.device_id.as_ref() == Some(&peer.id))
            && self.slow_senders.borrow_mut().insert(peer.id.clone())
        {
            let device = peer.name.escape_debug();
            let time = show_duration(began.elapsed());
            self.place.user.notice(&format!(
                "rc-node: {name} waits for {device}, which has been sending the results for {time}. Check that \
                 device's connection, or stop the node on {device} to run the command again elsewhere"
            ));
        }
        std::future::pending().await
    }
}
