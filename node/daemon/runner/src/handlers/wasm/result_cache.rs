//! Caches the results of pure runs, which depend only on the module and its input. Held in memory with a size limit;
//! the oldest results are dropped first.

use rc_node_base::locks::locked;
use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard};

/// Limits of the cache: total bytes, and number of results.
const BYTES_MAX: usize = 4 << 20;
const ENTRIES_MAX: usize = 1024;

/// blake3 of the module's hash and the input.
pub(super) type ResultCacheKey = [u8; 32];

/// A cached result with the output of its run.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct CachedResult {
    pub(super) result: serde_json::Value,
    pub(super) stdout: Vec<u8>,
    pub(super) stderr: Vec<u8>,
}

impl CachedResult {
    /// Approximate size in memory.
    fn bytes(&self) -> usize {
        256 + self.result.to_string().len() + self.stdout.len() + self.stderr.len()
    }
}

#[derive(Default)]
struct ResultCacheInner {
    by_key: HashMap<ResultCacheKey, CachedResult>,
    order: VecDeque<ResultCacheKey>,
    bytes: usize,
}

/// Cached results by the hash of the request.
#[derive(Default)]
pub(super) struct ResultCache(Mutex<ResultCacheInner>);

impl ResultCache {
    fn kept(&self) -> MutexGuard<'_, ResultCacheInner> {
        // No code that can panic runs under the lock.
        locked(&self.0)
    }

    pub(super) fn get(&self, key: &ResultCacheKey) -> Option<CachedResult> {
        self.kept().by_key.get(key).cloned()
    }

    pub(super) fn put(&self, key: ResultCacheKey, result: CachedResult) {
        let bytes = result.bytes();
        // Caching it would evict half of the other results.
        if bytes > BYTES_MAX / 2 {
            return;
        }

        let mut kept = self.kept();
        if let Some(before) = kept.by_key.insert(key, result) {
            kept.bytes -= before.bytes();
        } else {
            kept.order.push_back(key);
        }

        kept.bytes += bytes;
        while kept.bytes > BYTES_MAX || kept.order.len() > ENTRIES_MAX {
            let Some(oldest) = kept.order.pop_front() else { return };
            if let Some(gone) = kept.by_key.remove(&oldest) {
                kept.bytes -= gone.bytes();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_bounded_and_drops_the_oldest() {
        let memo = ResultCache::default();
        let of = |n: usize| CachedResult { result: n.into(), stdout: vec![0; 100_000], stderr: Vec::new() };
        let key = |n: usize| *blake3::hash(&n.to_be_bytes()).as_bytes();
        (0..100).for_each(|n| memo.put(key(n), of(n)));
        assert_eq!(memo.get(&key(99)), Some(of(99)));
        assert_eq!(memo.get(&key(0)), None);
        let sizes = |kept: &ResultCacheInner| (kept.bytes, kept.order.len(), kept.by_key.len());
        let (bytes, order, by_key) = sizes(&memo.kept());
        assert!(bytes <= BYTES_MAX && order == by_key, "{bytes} {order} {by_key}");
        memo.put(key(99), of(1));
        assert_eq!(memo.get(&key(99)), Some(of(1)));
        memo.put(key(1000), CachedResult { stdout: vec![0; BYTES_MAX], ..of(0) });
        assert_eq!(memo.get(&key(1000)), None);
        (0..3000).for_each(|n| memo.put(key(n), CachedResult { stdout: Vec::new(), ..of(n) }));
        assert_eq!(memo.kept().by_key.len(), ENTRIES_MAX);
    }
}
