//! Decides which blobs a guest gets. A blob is private until a task makes it public, or this device shares it with the
//! guest. The blobs of private tasks and the snapshots of volumes stay private even then.
//!
//! Guests can read every task, and so know the hashes. The device that has a blob need not have the task, so it asks the
//! other members what their tasks say about the blob.

use super::repository::BlobRepository;
use super::serve::in_time;
use super::wire::{self, BlobWireRequest, BlobWireStatus};
use futures_util::future::join_all;
use rc_node_base::blobs::BlobError;
use rc_node_base::locks::locked;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{ExchangeError, JsonProtocol, StreamKind};
use rc_scheduler::{BlobHash, DeviceId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::time::Duration;

const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::BlobReaders, ANSWER_TIME_MAX);
/// The part of a blob that a proof covers, so that a phone makes one in time.
const PROOF_BYTES_MAX: u64 = 4 << 20;
/// Limit on the ties that no record backs. The oldest is dropped: a guest fetches a blob right after it was shared.
const SHARED_MAX: usize = 2048;

/// Tells whether a device is a guest.
pub type GuestTest = Box<dyn Fn(DeviceId) -> bool + Send + Sync>;
/// Makes a [`GuestTest`] from the current roles; `None` in a cluster without roles.
pub(super) type RoleSource = Box<dyn Fn() -> Option<GuestTest> + Send + Sync>;

/// The tie of a blob to a task. An `author` is a guest, or `None` for the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum BlobTie {
    /// It is private to this author.
    Private { author: Option<DeviceId> },
    /// A task of this guest has made it.
    MadeFor { guest: DeviceId },
    /// This guest needs it to run a task.
    NeededBy { runner: DeviceId, author: Option<DeviceId> },
    /// A task that is not private has made it, or its author had it.
    Public,
    /// This guest has brought it, or was given it outside of a task's record.
    SharedWith { guest: DeviceId },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ReaderQuestion {
    Ties(BlobHash),
    Proof(BlobHash),
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct ReaderAnswer {
    ties: BTreeSet<BlobTie>,
    /// The ties that open the blob to guests.
    openings: BTreeSet<BlobTie>,
    proof: Option<BlobHash>,
}

impl ReaderAnswer {
    fn of(all: BTreeSet<BlobTie>) -> Self {
        let (openings, ties) =
            all.into_iter().partition(|tie| matches!(tie, BlobTie::Public | BlobTie::SharedWith { .. }));
        Self { ties, openings, proof: None }
    }
}

fn is_private_to_another(ties: &BTreeSet<BlobTie>, guest: DeviceId) -> bool {
    ties.iter().any(|tie| matches!(tie, BlobTie::Private { author } if *author != Some(guest)))
}

/// Whether a guest may have a blob for itself.
fn is_open_to(ties: &BTreeSet<BlobTie>, guest: DeviceId) -> bool {
    let is_opened = ties.contains(&BlobTie::Public) || ties.contains(&BlobTie::SharedWith { guest });
    ties.contains(&BlobTie::MadeFor { guest }) || (is_opened && !is_private_to_another(ties, guest))
}

/// Whether a guest runs a task whose author may have the blob.
fn is_needed_by(ties: &BTreeSet<BlobTie>, guest: DeviceId) -> bool {
    ties.iter().any(|tie| match *tie {
        BlobTie::NeededBy { runner, author } => runner == guest && author.is_none_or(|it| is_open_to(ties, it)),
        BlobTie::Private { .. } | BlobTie::MadeFor { .. } | BlobTie::Public | BlobTie::SharedWith { .. } => false,
    })
}

impl BlobRepository {
    /// Names the source of the devices' roles.
    pub fn set_roles(&self, source: impl Fn() -> Option<GuestTest> + Send + Sync + 'static) {
        self.inner().roles.get_or_init(|| Box::new(source));
    }

    /// Replaces the snapshots of one volume. An earlier one stays withheld while it is on this disk.
    pub fn withhold(&self, owner: &str, lists: Vec<BlobHash>) {
        let mut all = locked(&self.inner().withheld);
        let own = all.entry(owner.to_owned()).or_default();
        own.retain(|list| self.total_bytes(list).is_some());
        own.extend(lists);
    }

    /// Whether a blob is the snapshot of a volume.
    #[must_use]
    pub fn is_withheld(&self, hash: &BlobHash) -> bool {
        locked(&self.inner().withheld).values().any(|lists| lists.contains(hash))
    }

    /// Lets a guest and its tasks read a blob that no record names, with its members, unless they are private.
    pub fn share_with(&self, device: DeviceId, hash: BlobHash) {
        if self.guest_test().is_some_and(|is_guest| is_guest(device)) {
            self.add_tie(hash, BlobTie::SharedWith { guest: device });
        }
    }

    /// Lets a guest fetch a blob with its members, because it runs a task that needs them. If the `author` of that task is a
    /// guest, this holds only for the blobs that the author may have.
    pub fn lend_to(&self, runner: DeviceId, author: Option<DeviceId>, hash: BlobHash) {
        if self.guest_test().is_some_and(|is_guest| is_guest(runner)) {
            self.add_tie(hash, BlobTie::NeededBy { runner, author });
        }
    }

    /// Whether a device may have the content of a blob, which need not be on this disk.
    ///
    /// # Errors
    /// A member is too slow to say.
    pub async fn may_have(&self, peer: DeviceId, hash: BlobHash) -> io::Result<bool> {
        let Some(is_guest) = self.guest_test().filter(|is_guest| is_guest(peer)) else { return Ok(true) };
        let ties = self.all_ties(hash, &is_guest).await?;
        Ok(is_open_to(&ties, peer) || is_needed_by(&ties, peer))
    }

    /// Lets a guest fetch a result of its task before the record names that result.
    pub fn note_made_for(&self, guest: DeviceId, hash: BlobHash) {
        self.add_tie(hash, BlobTie::MadeFor { guest });
    }

    fn add_tie(&self, hash: BlobHash, tie: BlobTie) {
        let mut shared = locked(&self.inner().shared);
        shared.retain(|known| *known != (hash, tie));
        shared.truncate(SHARED_MAX - 1);
        shared.push_front((hash, tie));
    }

    /// Whether a peer may fetch a blob. Fails if a member is too slow to say.
    pub(super) async fn may_fetch(&self, peer: DeviceId, hash: BlobHash) -> io::Result<bool> {
        let Some(is_guest) = self.guest_test().filter(|is_guest| is_guest(peer)) else { return Ok(true) };
        if self.own_ties(hash, &is_guest).contains(&BlobTie::NeededBy { runner: peer, author: None }) {
            return Ok(true);
        }
        if self.total_bytes(&hash).is_none() && self.running_fetch(&hash).is_none() {
            return Ok(false);
        }
        self.may_have(peer, hash).await
    }

    /// Whether the task of a guest may read a blob. A guest's own file may equal a private one.
    ///
    /// # Errors
    /// A member is too slow to say, or the guest is needed and does not answer.
    pub async fn may_read_for(&self, guest: DeviceId, hash: BlobHash) -> io::Result<bool> {
        let Some(is_guest) = self.guest_test() else { return Ok(true) };
        let ties = self.all_ties(hash, &is_guest).await?;
        if is_open_to(&ties, guest) {
            return Ok(true);
        }
        if !is_private_to_another(&ties, guest) {
            let has_it = self.is_on_device(guest, hash).await;
            // The reader reports a blob that no device has as missing.
            let is_harmless = matches!(has_it, Ok(true)) || self.is_missing(hash).await;
            return if is_harmless { Ok(true) } else { has_it };
        }

        let Some(proof) = self.ask_reader(guest, &ReaderQuestion::Proof(hash)).await?.proof else { return Ok(false) };
        Ok(self.ensure_for_task(hash, None).await.is_ok() && self.proof(guest, hash).await == Some(proof))
    }

    /// Answers the question of a peer, whose first byte has been read.
    pub async fn serve_readers(&self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        let answer = |question| async move {
            let mut answer = ReaderAnswer::default();
            match (question, self.guest_test(), self.inner().background.driver.get()) {
                (ReaderQuestion::Ties(hash), Some(is_guest), _) => {
                    answer = ReaderAnswer::of(self.own_ties(hash, &is_guest))
                }
                (ReaderQuestion::Proof(hash), _, Some((me, _))) => answer.proof = self.proof(*me, hash).await,
                _ => {}
            }
            Ok(answer)
        };
        PROTOCOL.serve(peer, stream, answer).await;
    }

    pub(super) fn guest_test(&self) -> Option<GuestTest> {
        self.inner().roles.get()?()
    }

    fn own_ties(&self, hash: BlobHash, is_guest: &GuestTest) -> BTreeSet<BlobTie> {
        let snapshots = locked(&self.inner().withheld).values().flatten().copied().collect();
        let me = self.inner().background.driver.get().map(|(me, _)| *me);
        let mut ties = self.inner().store.ties(&hash, me, is_guest, &snapshots);

        let lists = self.inner().store.lists_of(&hash);
        for (shared, tie) in locked(&self.inner().shared).iter() {
            let covers_members = matches!(tie, BlobTie::SharedWith { .. } | BlobTie::NeededBy { .. });
            if *shared == hash || (covers_members && lists.contains(shared)) {
                ties.insert(*tie);
            }
        }
        ties
    }

    async fn all_ties(&self, hash: BlobHash, is_guest: &GuestTest) -> io::Result<BTreeSet<BlobTie>> {
        let question = ReaderQuestion::Ties(hash);
        let members = self.inner().network.linked().into_iter().filter(|peer| !is_guest(*peer));
        let mut ties = self.own_ties(hash, is_guest);
        for answer in join_all(members.map(|member| self.ask_reader(member, &question))).await {
            let answer = answer?;
            ties.extend(answer.ties);
            ties.extend(answer.openings);
        }
        Ok(ties)
    }

    /// The answer is empty from a device that is offline.
    async fn ask_reader(&self, peer: DeviceId, question: &ReaderQuestion) -> io::Result<ReaderAnswer> {
        match PROTOCOL.ask(&*self.inner().network, peer, question).await {
            Err(ExchangeError::Broken(error)) if error.kind() == io::ErrorKind::TimedOut => Err(error),
            answer => Ok(answer.unwrap_or_default()),
        }
    }

    /// Whether a peer offers a blob.
    async fn is_on_device(&self, peer: DeviceId, hash: BlobHash) -> io::Result<bool> {
        let ask = async {
            let mut stream = self.inner().network.open(peer).await?;
            wire::send_request(&mut stream, BlobWireRequest::Has { hash }).await?;
            wire::read_status(&mut stream).await
        };
        match in_time(ANSWER_TIME_MAX, ask).await? {
            BlobWireStatus::Here => Ok(true),
            BlobWireStatus::Absent => Ok(false),
            BlobWireStatus::Busy | BlobWireStatus::Full => Err(io::ErrorKind::ResourceBusy.into()),
        }
    }

    async fn is_missing(&self, hash: BlobHash) -> bool {
        self.ensure_for_task(hash, None).await.is_err_and(|failed| matches!(failed.error, BlobError::Missing { .. }))
    }

    /// Shows that `owner` has the content. No device gives away the proof for another one.
    async fn proof(&self, owner: DeviceId, hash: BlobHash) -> Option<BlobHash> {
        let path = self.inner().store.file(&hash)?;
        let read = move || {
            let mut start = Vec::new();
            std::fs::File::open(path)?.take(PROOF_BYTES_MAX).read_to_end(&mut start)?;
            let key = blake3::derive_key("rc-node blob proof 1", &owner.0);
            Ok(BlobHash(*blake3::keyed_hash(&key, &start).as_bytes()))
        };
        self.blocking(read).await.ok()
    }
}

/// Entry point for the fuzz targets: reads a question and an answer.
///
/// # Errors
/// The bytes are neither.
pub async fn fuzz_decode_readers<R: tokio::io::AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    PROTOCOL.request.read_json::<ReaderQuestion, _>(stream).await?;
    PROTOCOL.answer.read_json::<ReaderAnswer, _>(stream).await.map(drop)
}
