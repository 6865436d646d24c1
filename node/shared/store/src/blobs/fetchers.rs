//! Remembers to whom this device sends a blob or list, or has lately sent it. It serves one such fetcher and refers the
//! next ones to it, so that they form a chain and every device sends about one copy.

use super::wire::{ChainKey, FETCHER_NUMBER_MAX, REFERRALS_MAX, SourceOffer};
use rc_node_base::locks::locked;
use rc_scheduler::DeviceId;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long a fetcher is remembered after its last stream.
const MEMORY_TIME: Duration = Duration::from_secs(600);
/// Chains that are remembered; beyond it, those without a stream are forgotten.
const CHAINS_MAX: usize = 1024;

#[derive(Debug)]
struct ServedFetcher {
    peer: DeviceId,
    /// Its place in the order of arrival, from 1.
    number: u8,
    streams: usize,
    lags: bool,
    /// It has received enough to be a source for others.
    remembered_until: Option<Instant>,
}

#[derive(Debug, Default)]
struct ChainFetchers {
    /// The oldest first.
    fetchers: Vec<ServedFetcher>,
    numbered: u8,
}

impl ChainFetchers {
    fn forget_gone(&mut self) {
        let now = Instant::now();
        self.fetchers
            .retain(|fetcher| fetcher.streams > 0 || fetcher.remembered_until.is_some_and(|until| until > now));
    }

    /// The offer to a peer, which names only fetchers that came before it. So two are never referred to each other.
    /// The caller adds the groups that are here.
    fn offer(&mut self, peer: DeviceId) -> SourceOffer {
        self.forget_gone();
        let before: Vec<_> =
            self.fetchers.iter().take_while(|fetcher| fetcher.peer != peer).filter(|it| !it.lags).collect();
        SourceOffer {
            load: u8::try_from(before.len()).unwrap_or(u8::MAX),
            groups_done: 0,
            newest: before.last().map_or(0, |fetcher| fetcher.number),
            fetchers: before[before.len().saturating_sub(REFERRALS_MAX)..].iter().map(|fetcher| fetcher.peer).collect(),
        }
    }
}

/// The fetchers of this device, by chain.
#[derive(Debug, Default)]
pub(super) struct FetcherTable(Mutex<HashMap<ChainKey, ChainFetchers>>);

impl FetcherTable {
    /// The offer that a peer would get.
    pub(super) fn offer(&self, key: ChainKey, peer: DeviceId) -> SourceOffer {
        locked(&self.0).get_mut(&key).map(|chain| chain.offer(peer)).unwrap_or_default()
    }

    /// Refers nobody to a peer for the blobs that it has begun to fetch.
    pub(super) fn pass_over(&self, peer: DeviceId) {
        let mut chains = locked(&self.0);
        let all = chains.values_mut().flat_map(|chain| &mut chain.fetchers);
        all.filter(|fetcher| fetcher.peer == peer).for_each(|fetcher| fetcher.lags = true);
    }

    /// Admits a stream of a peer, unless there is an earlier fetcher with a number above `passed`.
    pub(super) fn admit(&self, key: ChainKey, peer: DeviceId, passed: u8) -> Result<AdmittedStream<'_>, SourceOffer> {
        let mut chains = locked(&self.0);
        if chains.len() >= CHAINS_MAX && !chains.contains_key(&key) {
            chains.retain(|_, chain| chain.fetchers.iter().any(|fetcher| fetcher.streams > 0));
        }

        let chain = chains.entry(key).or_default();
        let offer = chain.offer(peer);
        if offer.newest > passed {
            return Err(offer);
        }

        if let Some(fetcher) = chain.fetchers.iter_mut().find(|fetcher| fetcher.peer == peer) {
            fetcher.streams += 1;
        } else {
            chain.numbered = (chain.numbered + 1).min(FETCHER_NUMBER_MAX);
            chain.fetchers.push(ServedFetcher {
                peer,
                number: chain.numbered,
                streams: 1,
                lags: false,
                remembered_until: None,
            });
        }

        Ok(AdmittedStream { table: self, key, peer, is_remembered: false })
    }
}

/// A stream that counts as a fetcher's until it is dropped.
pub(super) struct AdmittedStream<'a> {
    table: &'a FetcherTable,
    key: ChainKey,
    peer: DeviceId,
    is_remembered: bool,
}

impl AdmittedStream<'_> {
    /// Lets the peer count as a fetcher after the stream, too.
    pub(super) const fn remember(&mut self) {
        self.is_remembered = true;
    }
}

impl Drop for AdmittedStream<'_> {
    fn drop(&mut self) {
        let mut chains = locked(&self.table.0);
        let mut fetchers = chains.get_mut(&self.key).into_iter().flat_map(|chain| &mut chain.fetchers);
        if let Some(fetcher) = fetchers.find(|fetcher| fetcher.peer == self.peer) {
            fetcher.streams -= 1;
            if self.is_remembered {
                fetcher.remembered_until = Some(Instant::now() + MEMORY_TIME);
            }
        }
    }
}
