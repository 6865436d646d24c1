//! Remembers the recovery phrase for an hour after it was typed or printed at this node, in memory only, so that a
//! person who invites several members types it once.

use rc_node_base::locks::locked;
use rc_node_base::{boxed, clock};
use rc_p2p::RecoveryPhrase;
use rc_scheduler::{MonoTime, TimeSpan};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const TIME: Duration = Duration::from_secs(3_600);

/// The phrase that was typed or printed last.
#[derive(Clone, Default)]
pub(super) struct RecentPhrase(Arc<Mutex<Option<(RecoveryPhrase, MonoTime)>>>);

impl RecentPhrase {
    pub(super) fn remember(&self, phrase: &RecoveryPhrase) {
        let until = clock::now().mono + TimeSpan::from_secs(TIME.as_secs());
        *locked(&self.0) = Some((phrase.clone(), until));
        let recent = self.clone();
        boxed::spawn(async move {
            tokio::time::sleep(TIME).await;
            recent.get();
        });
    }

    /// The phrase, and when it is forgotten.
    pub(super) fn get(&self) -> Option<(RecoveryPhrase, MonoTime)> {
        let mut recent = locked(&self.0);
        // The clock goes on while the device sleeps; the timer does not.
        if recent.as_ref().is_some_and(|(_, until)| *until <= clock::now().mono) {
            *recent = None;
        }
        recent.clone()
    }
}
