//! The claims of tasks on blobs. They are a function of each task's record, held in memory and rebuilt at every start.

use super::holdings::BlobUse;
use super::withheld::BlobTie;
use rc_node_base::blobs::BodyBlobs;
use rc_scheduler::{BlobHash, BlobRef, DeviceId, Fact, FactRecord, LeaseEnd, TaskId, TaskSpec};
use std::collections::{BTreeSet, HashMap};

/// How far a task is, as far as its files are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TaskStage {
    /// It may still run: its end is not committed.
    Open,
    /// Its end is committed.
    Ended,
    /// A user has removed its files.
    Removed,
}

/// Why a task claims a blob, the weakest reason first. A *named* input is copied to other disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClaimKind {
    /// An awaited result for which this device does not wait: it is neither holder nor acceptor, or another outcome won.
    SpareResult,
    EndedUnnamedInput,
    EndedNamedInput,
    AwaitedResult,
    Result,
    OpenUnnamedInput,
    OpenNamedInput,
}

/// The blobs of one task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskBlobs {
    pub(super) stage: TaskStage,
    /// Without duplicates. The length of an unnamed input is unknown, and 0 here.
    pub(super) blobs: Vec<(BlobRef, ClaimKind)>,
    /// The claim that outlasts the removal of its files: its [short body](BodyBlobs::short_body), if it has one.
    pub(super) lasting: Box<[(BlobRef, ClaimKind)]>,
    /// The other device that waits for the reader of its results: on the acceptor the holder, and the reverse.
    pub(super) partner: Option<DeviceId>,
    /// The other devices on which its inputs and its results have originated.
    pub(super) acceptor: Option<DeviceId>,
    pub(super) holder: Option<DeviceId>,
    pub(super) is_of_batch: bool,
    pub(super) parties: TaskParties,
    /// Its blobs are kept from guests that are no party.
    pub(super) is_private: bool,
    /// The blobs of other tasks that it keeps. Those tasks decide who may read them.
    pub(super) borrowed: Vec<BlobHash>,
    /// The one blob of a private task that guests may read.
    pub(super) public: Option<BlobHash>,
}

/// The devices that have asked for a task, and those that may be running it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskParties {
    acceptors: Box<[DeviceId]>,
    /// The guest for which a member has submitted it.
    pub(super) marked_guest: Option<DeviceId>,
    pub(super) runners: Box<[DeviceId]>,
}

impl TaskParties {
    /// The parties in a record.
    #[must_use]
    pub fn of(record: &FactRecord, marked_guest: Option<DeviceId>) -> Self {
        let mut acceptors = Vec::new();
        let mut runners = Vec::new();
        let is_open = !record.resolve().is_reportable();
        for fact in record.facts() {
            match fact {
                Fact::Submitted(submitted) => acceptors.push(submitted.by),
                Fact::Leased(lease) if is_open && !runners.contains(&lease.to) => runners.push(lease.to),
                _ => {}
            }
        }
        Self { acceptors: acceptors.into(), marked_guest, runners: runners.into() }
    }

    /// The guest whose task it is. A member's task stays a member's if a guest submits it again under its key.
    pub fn guest(&self, is_guest: impl Fn(DeviceId) -> bool) -> Option<DeviceId> {
        if self.acceptors.iter().all(|device| is_guest(*device)) {
            self.acceptors.first().copied()
        } else {
            self.marked_guest
        }
    }
}

impl TaskBlobs {
    /// The blobs on the device `me` of a task with this record and specification, whose payload reads the blobs `read`.
    #[must_use]
    pub fn new(
        me: DeviceId,
        stage: TaskStage,
        record: &FactRecord,
        spec: Option<&TaskSpec>,
        read: Vec<BlobHash>,
    ) -> Self {
        let (named, unnamed) = match stage {
            TaskStage::Open => (ClaimKind::OpenNamedInput, ClaimKind::OpenUnnamedInput),
            TaskStage::Ended | TaskStage::Removed => (ClaimKind::EndedNamedInput, ClaimKind::EndedUnnamedInput),
        };
        let mut blobs: Vec<_> = spec.into_iter().flat_map(TaskSpec::all_blobs).map(|blob| (blob, named)).collect();
        for hash in read {
            if blobs.iter().all(|(blob, _)| blob.hash != hash) {
                blobs.push((BlobRef { hash, bytes: 0 }, unnamed));
            }
        }
        let inputs: BTreeSet<_> = blobs.iter().map(|(blob, _)| blob.hash).collect();
        let is_acceptor = record.facts().any(|fact| matches!(fact, Fact::Submitted(submitted) if submitted.by == me));
        let decided = record.resolve().outcome;
        let mut partner = None;
        let mut holder = None;
        let acceptor = record.resolve().submitted.map(|submitted| submitted.by).filter(|device| *device != me);
        let mut borrowed = Vec::new();
        for fact in record.facts() {
            let (body, [kept, awaited]) = match fact {
                Fact::Closed(closed) => match &closed.close {
                    LeaseEnd::Finished(outcome) => {
                        let is_decided = decided.is_some_and(|decided| std::ptr::eq(decided, outcome));
                        if is_decided {
                            holder = Some(closed.by).filter(|device| *device != me);
                            partner = holder.or(acceptor);
                        }
                        let waits = (is_acceptor || closed.by == me) && (is_decided || stage == TaskStage::Open);
                        let awaited = if waits { ClaimKind::AwaitedResult } else { ClaimKind::SpareResult };
                        (&outcome.body, [ClaimKind::Result, awaited])
                    }
                    LeaseEnd::Released(_) => continue,
                },
                Fact::DepDone(done) => (&done.values, [named, unnamed]),
                Fact::Submitted(_) | Fact::Leased(_) | Fact::CancelAsked(_) | Fact::Reopened(_) => continue,
                Fact::Settled(_) | Fact::Committed(_) | Fact::Unknown { .. } => continue,
            };

            let body = BodyBlobs::of(body);
            if matches!(fact, Fact::DepDone(_)) {
                borrowed.extend(body.body.iter().chain(&body.made).chain(&body.awaited).map(|blob| blob.hash));
            }

            // The acceptor has a result that equals an input, so the holder need not wait.
            let kind = |blob: &BlobRef| match awaited {
                ClaimKind::AwaitedResult if !is_acceptor && inputs.contains(&blob.hash) => ClaimKind::SpareResult,
                kind => kind,
            };
            let named = body.body.iter().chain(&body.made).copied();
            blobs.extend(named.map(|blob| (blob, kept)).chain(body.awaited.iter().map(|it| (*it, kind(it)))));
        }
        blobs.sort_unstable();
        blobs.dedup_by_key(|(blob, kind)| (blob.hash, *kind));
        blobs.shrink_to_fit();

        let short_body = decided.and_then(|outcome| BodyBlobs::of(&outcome.body).short_body());
        Self {
            stage,
            blobs,
            lasting: short_body.into_iter().map(|blob| (blob, ClaimKind::Result)).collect(),
            partner,
            acceptor,
            holder,
            parties: TaskParties::default(),
            is_private: false,
            public: None,
            borrowed,
            is_of_batch: spec.is_some_and(|spec| spec.batch.is_some()),
        }
    }

    /// The same with the facts that decide which guests may read them.
    #[must_use]
    pub fn with_parties(self, parties: TaskParties, is_private: bool) -> Self {
        Self { parties, is_private, ..self }
    }

    /// The same for a task that keeps these blobs for other tasks, and so does not make them public.
    #[must_use]
    pub fn with_borrowed(mut self, blobs: impl IntoIterator<Item = BlobHash>) -> Self {
        self.borrowed.extend(blobs);
        self
    }

    /// The same for a task that is private but for this blob.
    #[must_use]
    pub fn with_public(self, public: Option<BlobHash>) -> Self {
        Self { public, ..self }
    }

    /// Whether one of its blobs is kept from guests that are no party.
    pub(super) fn withholds(&self, hash: &BlobHash) -> bool {
        self.is_private && self.public.as_ref() != Some(hash)
    }

    /// The tie by which guests may read one of its blobs. `author` is its guest, if it has one.
    pub(super) fn opening(&self, hash: &BlobHash, author: Option<DeviceId>) -> Option<BlobTie> {
        // The claims of checkpoints and volumes have no acceptor.
        if self.parties.acceptors.is_empty() || self.borrowed.contains(hash) {
            None
        } else if self.withholds(hash) {
            author.map(|guest| BlobTie::SharedWith { guest })
        } else {
            Some(BlobTie::Public)
        }
    }

    /// Whether the task has no blobs.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.blobs.is_empty()
    }

    /// Its inputs and results, some of them twice.
    pub fn hashes(&self) -> impl Iterator<Item = BlobHash> + '_ {
        self.blobs.iter().map(|(blob, _)| blob.hash)
    }

    pub(super) fn is_removed(&self) -> bool {
        self.stage == TaskStage::Removed
    }

    pub(super) fn claims(&self) -> &[(BlobRef, ClaimKind)] {
        if self.stage == TaskStage::Removed { &self.lasting } else { &self.blobs }
    }
}

/// The claims on one blob.
#[derive(Debug, Default)]
pub(super) struct BlobClaims {
    pub(super) bytes: u64,
    pub(super) tasks: BTreeSet<(ClaimKind, TaskId)>,
    /// The number of claims as an awaited result, and of those whose reader has the blob.
    pub(super) awaited: u32,
    pub(super) taken: u32,
}

impl BlobClaims {
    pub(super) fn of_kind(&self, kind: ClaimKind) -> impl Iterator<Item = TaskId> + '_ {
        self.tasks.range((kind, TaskId([0; 16]))..=(kind, TaskId([u8::MAX; 16]))).map(|(_, task)| *task)
    }

    pub(super) fn has(&self, kind: ClaimKind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    /// Whether the blob is an unnamed input of this ended task.
    pub(super) fn was_read_by(&self, task: TaskId) -> bool {
        self.tasks.contains(&(ClaimKind::EndedUnnamedInput, task))
    }

    /// The strongest use that the claims give the blob.
    pub(super) fn used_as(&self) -> BlobUse {
        match self.tasks.last().map(|(kind, _)| kind) {
            Some(ClaimKind::OpenNamedInput | ClaimKind::OpenUnnamedInput) => BlobUse::OpenTask,
            Some(ClaimKind::Result) => BlobUse::Result,
            _ if self.awaited > self.taken => BlobUse::AwaitedResult,
            _ if self.has(ClaimKind::EndedNamedInput) || self.has(ClaimKind::EndedUnnamedInput) => BlobUse::EndedInput,
            _ => BlobUse::Cached,
        }
    }

    /// The tasks whose records want a copy on this disk.
    pub(super) fn wanting(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.of_kind(ClaimKind::OpenNamedInput).chain(self.of_kind(ClaimKind::Result))
    }

    /// The tasks, each once, those with the strongest claims first.
    pub(super) fn tasks(&self) -> impl Iterator<Item = TaskId> + '_ {
        let mut seen = BTreeSet::new();
        self.tasks.iter().rev().map(|(_, task)| *task).filter(move |task| seen.insert(*task))
    }
}

/// The claims of all tasks on this disk.
#[derive(Debug, Default)]
pub(super) struct BlobReferences {
    pub(super) tasks: HashMap<TaskId, TaskBlobs>,
    pub(super) blobs: HashMap<BlobHash, BlobClaims>,
}

impl BlobReferences {
    /// Replaces the blobs of a task, and returns those that it had.
    pub(super) fn replace(&mut self, task: TaskId, new: Option<TaskBlobs>) -> Option<TaskBlobs> {
        let old = self.tasks.remove(&task);
        let [before, after] = [&old, &new].map(|blobs| blobs.as_ref().map_or(&[][..], TaskBlobs::claims));
        for (blob, kind) in after {
            let claims = self.blobs.entry(blob.hash).or_default();
            claims.bytes = claims.bytes.max(blob.bytes);
            claims.awaited += u32::from(claims.tasks.insert((*kind, task)) && *kind == ClaimKind::AwaitedResult);
        }

        let stays = |hash, kind| after.iter().any(|(blob, other)| (blob.hash, *other) == (hash, kind));
        for (blob, kind) in before.iter().filter(|(blob, kind)| !stays(blob.hash, *kind)) {
            let Some(claims) = self.blobs.get_mut(&blob.hash) else { continue };
            if claims.tasks.remove(&(*kind, task)) && *kind == ClaimKind::AwaitedResult {
                // Readers are not told apart. Assuming that this one had come errs towards keeping the blob.
                (claims.awaited, claims.taken) = (claims.awaited - 1, claims.taken.saturating_sub(1));
            }
            if claims.tasks.is_empty() {
                self.blobs.remove(&blob.hash);
            }
        }

        self.tasks.extend(new.filter(|new| !new.is_empty()).map(|new| (task, new)));
        old
    }

    /// Whether a record wants a copy of the blob on this disk.
    pub(super) fn is_wanted(&self, hash: &BlobHash) -> bool {
        self.blobs.get(hash).is_some_and(|claims| claims.wanting().next().is_some())
    }
}

#[cfg(test)]
impl TaskBlobs {
    /// An open task that names these blobs.
    pub(super) fn naming(blobs: &[BlobRef]) -> Self {
        Self::claiming(TaskStage::Open, ClaimKind::OpenNamedInput, blobs)
    }

    pub(super) fn claiming(stage: TaskStage, kind: ClaimKind, blobs: &[BlobRef]) -> Self {
        Self {
            stage,
            blobs: blobs.iter().map(|blob| (*blob, kind)).collect(),
            lasting: Box::default(),
            partner: None,
            acceptor: None,
            holder: None,
            is_of_batch: false,
            parties: TaskParties::default(),
            is_private: false,
            public: None,
            borrowed: Vec::new(),
        }
    }
}
