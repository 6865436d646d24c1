//! Random histories of a store beside a model of sets: it never drops what is protected, evicts the least recently used
//! first and no more than it must, refuses only what cannot fit, and counts what is on the disk.

use super::*;
use crate::blobs::encode_list;
use crate::blobs::refs::{ClaimKind, TaskStage};
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use std::collections::{BTreeMap, BTreeSet};

const PLAIN: usize = 12;
/// The members of the lists, which follow the plain blobs.
const LISTS: [&[usize]; 3] = [&[0, 1, 2], &[1, 2, 3], &[4]];
const CAPACITY: u64 = 60_000;

/// The times are numbers of steps.
#[derive(Clone, Copy, Debug, Default)]
struct ModelBlob {
    used: usize,
    claimed: usize,
    uploaded: Option<usize>,
    is_released: bool,
}

#[derive(Debug, Default)]
struct ModelStore {
    blobs: Vec<(BlobRef, Vec<u8>)>,
    here: BTreeMap<usize, ModelBlob>,
    tasks: BTreeMap<u8, (usize, ClaimKind)>,
    pins: BTreeMap<usize, PinGuard>,
    /// Earlier uploads have waited too long.
    pause: usize,
}

impl ModelStore {
    fn new() -> Self {
        let named = |data: Vec<u8>| {
            (BlobRef { hash: BlobHash(*blake3::hash(&data).as_bytes()), bytes: data.len() as u64 }, data)
        };
        let mut blobs: Vec<_> = (0..PLAIN).map(|n| named(data(5_000 + 900 * n, n))).collect();
        for members in LISTS {
            let members: Vec<_> = members.iter().map(|member| blobs[*member].0).collect();
            blobs.push(named([encode_list(&members), vec![0; 4096]].concat()));
        }
        Self { blobs, ..Self::default() }
    }

    fn bytes<'a>(&self, blobs: impl IntoIterator<Item = &'a usize>) -> u64 {
        blobs.into_iter().map(|blob| self.blobs[*blob].0.bytes).sum()
    }

    fn lists_of(&self, blob: usize) -> Vec<usize> {
        let lists = self.here.range(PLAIN..).map(|(list, _)| *list);
        lists.filter(|list| LISTS[list - PLAIN].contains(&blob)).collect()
    }

    fn is_protected(&self, blob: usize) -> bool {
        let is_needed = |blob: usize| {
            let claims = |(of, kind): &(usize, ClaimKind)| *of == blob && *kind >= ClaimKind::Result;
            let since = self.lists_of(blob).iter().map(|list| self.here[list].claimed).fold(self.pause, Ord::max);
            self.tasks.values().any(claims) || self.pins.contains_key(&blob) || self.here[&blob].uploaded > Some(since)
        };
        is_needed(blob) || self.lists_of(blob).into_iter().any(is_needed)
    }

    fn rank(&self, blob: usize) -> usize {
        match (self.here[&blob], self.lists_of(blob)) {
            (own, lists) if own.is_released && lists.is_empty() => 0,
            (own, lists) => lists.iter().map(|list| self.here[list].used).fold(own.used, Ord::max),
        }
    }

    fn task(&self, task: u8) -> Option<TaskBlobs> {
        let (blob, kind) = self.tasks.get(&task)?;
        let stage = if *kind > ClaimKind::Result { TaskStage::Open } else { TaskStage::Ended };
        Some(TaskBlobs::claiming(stage, *kind, &[self.blobs[*blob].0]))
    }

    fn change(&mut self, blob: usize, change: impl FnOnce(&mut ModelBlob)) {
        self.here.get_mut(&blob).map(change);
    }

    /// The blobs that the store has dropped, all of which gave way.
    fn dropped(&self, store: &BlobStore) -> Vec<usize> {
        let gone: Vec<_> = self.here.keys().copied().filter(|blob| !store.has(&self.blobs[*blob].0.hash)).collect();
        gone.iter().for_each(|blob| assert!(!self.is_protected(*blob), "{blob} was protected"));
        gone
    }

    fn remove(&mut self, blobs: Vec<usize>) {
        for blob in blobs {
            let list = self.here.remove(&blob).unwrap();
            for member in blob.checked_sub(PLAIN).map_or(&[][..], |at| LISTS[at]) {
                self.change(*member, |member| {
                    (member.used, member.is_released) = (member.used.max(list.used), false);
                    member.uploaded.take_if(|uploaded| *uploaded < list.claimed);
                });
            }
        }
    }

    /// Returns whether blobs were evicted, or `None` if the new one was refused.
    fn upload(&mut self, store: &Arc<BlobStore>, blob: usize, now: usize) -> Option<bool> {
        let (kept, others): (Vec<_>, Vec<_>) = self.here.keys().copied().partition(|blob| self.is_protected(*blob));
        let (stored, asked) = (put(store, &self.blobs[blob].1, true), self.bytes(&[blob]));
        assert_eq!(stored.is_ok(), self.bytes(&kept) + asked <= CAPACITY, "{stored:?}");
        let gone = self.dropped(store);
        if stored.is_err() {
            assert_eq!(gone, [0; 0], "evicted in vain");
            return None;
        }
        if let Some(last) = gone.iter().map(|blob| self.rank(*blob)).max() {
            let older = others.iter().find(|blob| !gone.contains(*blob) && self.rank(**blob) < last);
            assert_eq!(older, None, "it stays although {gone:?} went");
            let longest = gone.iter().filter(|blob| self.rank(**blob) == last).map(|blob| self.bytes([blob])).max();
            let without_last = self.bytes(self.here.keys()) - self.bytes(&gone) + longest.unwrap();
            assert!(without_last + asked > CAPACITY, "{gone:?} are more than needed");
        }
        let has_evicted = !gone.is_empty();
        self.remove(gone);
        self.here.insert(blob, ModelBlob { used: now, uploaded: Some(now), ..ModelBlob::default() });
        Some(has_evicted)
    }

    /// Begins, ends, retries or purges a task.
    fn advance(&mut self, task: u8, blob: usize, choice: usize, now: usize) {
        use ClaimKind::{EndedNamedInput, EndedUnnamedInput, OpenNamedInput, OpenUnnamedInput};
        let (blob, kind) = match self.tasks.remove(&task) {
            None => (blob, [OpenNamedInput, OpenUnnamedInput, ClaimKind::Result][choice % 3]),
            Some((blob, kind @ (OpenNamedInput | OpenUnnamedInput))) => {
                self.tasks
                    .insert(task, (blob, if kind == OpenNamedInput { EndedNamedInput } else { EndedUnnamedInput }));
                return self.change(blob, |blob| blob.used = now);
            }
            Some((blob, EndedNamedInput)) if choice.is_multiple_of(2) => (blob, OpenNamedInput),
            Some((blob, _)) => {
                let is_last = self.tasks.values().all(|(other, _)| *other != blob);
                return self.change(blob, |blob| blob.is_released |= is_last && blob.uploaded.is_none());
            }
        };
        self.tasks.insert(task, (blob, kind));
        self.change(blob, |blob| *blob = ModelBlob { used: now, claimed: now, ..ModelBlob::default() });
    }

    fn compare(&self, store: &BlobStore) {
        let here: BTreeSet<_> = self.here.keys().map(|blob| self.blobs[*blob].0).collect();
        assert_eq!(store.rows(usize::MAX).iter().map(|row| row.blob).collect::<BTreeSet<_>>(), here);
        assert_eq!([store.usage().used, bytes_below(&store.dir)], [self.bytes(self.here.keys()); 2]);
        for (blob, (named, _)) in self.blobs.iter().enumerate() {
            let members = blob.checked_sub(PLAIN).map_or(&[][..], |at| LISTS[at]);
            let is_whole = members.iter().chain([&blob]).all(|blob| self.here.contains_key(blob));
            assert_eq!(store.is_whole(&named.hash), is_whole, "{blob}");
        }
    }
}

/// With an odd seed the disk is the limit. Returns the numbers of evictions and refusals.
async fn history(seed: u64) -> [usize; 2] {
    let (dir, mut model, mut state, mut counts) = (tempfile::tempdir().unwrap(), ModelStore::new(), seed, [0; 2]);
    let mut below = move |count: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % count
    };
    let start = |model: &ModelStore| {
        let tasks = model.tasks.keys().map(|task| (TaskId([*task; 16]), model.task(*task).unwrap())).collect();
        let limits = StoreLimits { grace: 1000 * RECENT, ..limits(CAPACITY << (10 * (seed % 2))) };
        let store = BlobStore::open(dir.path(), limits, tasks).unwrap();
        store.disk_bytes.set(BLOB_SPARE_BYTES + (CAPACITY << (10 * (1 - seed % 2)))).unwrap();
        store
    };
    let mut store = start(&model);
    for now in 1..300 {
        let (action, blob) = (below(40), below(model.blobs.len()));
        let hash = model.blobs[blob].0.hash;
        println!("seed {seed}, step {now}: action {action} with {blob}; {:?} {:?}", model.here, model.tasks);
        match action {
            0..16 if !model.here.contains_key(&blob) => match model.upload(&store, blob, now) {
                Some(has_evicted) => counts[0] += usize::from(has_evicted),
                None => counts[1] += 1,
            },
            0..16 => {
                let is_upload = action < 4;
                assert!(if is_upload { store.expect_task(&hash) } else { store.touch(&hash) }.is_some());
                model.change(blob, |blob| {
                    (blob.used, blob.is_released) = (now, false);
                    blob.uploaded = is_upload.then_some(now).or(blob.uploaded);
                });
            }
            16..30 => {
                let task = below(6) as u8;
                model.advance(task, blob, below(6), now);
                store.set_task(TaskId([task; 16]), model.task(task));
            }
            30..32 => match model.pins.pop_first() {
                Some((blob, _)) => model.change(blob, |blob| (blob.used, blob.is_released) = (now, false)),
                None => drop(model.pins.insert(blob, store.pin([hash]))),
            },
            32..35 => {
                assert_eq!(store.release(&hash).0, model.here.contains_key(&blob));
                model.change(blob, |blob| (blob.uploaded, blob.is_released) = (None, true));
            }
            35 => {
                store.prune();
                let gone = model.dropped(&store);
                assert!(model.here.keys().all(|blob| gone.contains(blob) || model.is_protected(*blob)));
                model.remove(gone);
            }
            _ => {
                model.pause = now;
                if action == 36 && model.pins.is_empty() {
                    drop(store);
                    store = start(&model);
                    for (blob, _) in model.tasks.clone().into_values() {
                        model.change(blob, |blob| (blob.claimed, blob.uploaded) = (now, None));
                    }
                    model.remove(model.dropped(&store));
                }
                tokio::time::advance(2 * RECENT).await;
            }
        }
        model.compare(&store);
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn a_store_behaves_like_its_model() {
    let mut all = [0; 2];
    for seed in 0..std::env::var("RC_STORE_SEEDS").map_or(12, |seeds| seeds.parse().unwrap()) {
        let [evictions, refusals] = history(seed).await;
        all = [all[0] + evictions, all[1] + refusals];
    }
    assert!(all.iter().all(|count| *count > 20), "the histories must reach both cases: {all:?}");
}
