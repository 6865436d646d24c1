//! Asks other devices whether they keep blobs for tasks, and answers such questions.
//!
//! A survey is a number of questions, each a task id and a hash. The answer has one byte for each.

use super::repository::BlobRepository;
use super::wire::{self, BlobWireRequest};
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::within;
use rc_scheduler::{BlobHash, DeviceId, TaskId};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

/// Most questions on one stream.
pub(super) const QUESTIONS_MAX: usize = 1024;

/// A task and one of its blobs.
pub(super) type CopyQuestion = (TaskId, BlobHash);

/// A device's part in storing a blob for a task. The numbers are those on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CopyStanding {
    /// It has neither the blob nor a record that needs it.
    Lacks = 0,
    /// Its record of the task needs the blob, which it lacks.
    Wants = 1,
    /// It has found too few copies, for this task or another one, and can fetch the blob.
    Ready = 2,
    /// It is fetching the blob.
    Coming = 3,
    /// It has the whole blob, but may drop it whatever becomes of this task.
    Has = 4,
    /// It has the whole blob, and keeps it as long as the task needs it.
    Keeps = 5,
    /// It keeps the blob, and [sees to the second copy](super::owed) itself.
    Owes = 6,
}

impl CopyStanding {
    /// A byte of a later version promises nothing.
    fn from_byte(byte: u8) -> Self {
        let known = [Self::Wants, Self::Ready, Self::Coming, Self::Has, Self::Keeps, Self::Owes];
        known.into_iter().find(|standing| *standing as u8 == byte).unwrap_or(Self::Lacks)
    }
}

impl BlobRepository {
    /// A peer's answers, in the order of the questions. `patience` is the time for each stream.
    pub(super) async fn survey(
        &self,
        peer: DeviceId,
        questions: &[CopyQuestion],
        patience: Duration,
    ) -> io::Result<Vec<CopyStanding>> {
        let mut answers = Vec::with_capacity(questions.len());
        for part in questions.chunks(QUESTIONS_MAX) {
            let ask = async {
                let mut stream = self.inner().network.open(peer).await?;
                wire::send_request(&mut stream, BlobWireRequest::Survey { count: part.len() as u64 }).await?;
                let body: Vec<u8> = part.iter().flat_map(|(task, hash)| task.0.into_iter().chain(hash.0)).collect();
                stream.write_all(&body).await?;
                stream.flush().await?;
                let mut bytes = vec![0; part.len()];
                stream.read_exact(&mut bytes).await.map(|_| bytes)
            };
            answers.extend(within(patience, ask).await?.into_iter().map(CopyStanding::from_byte));
        }
        Ok(answers)
    }

    pub(super) async fn answer_survey(&self, stream: &mut Box<dyn PeerStream>, count: u64) -> io::Result<()> {
        let questions = read_questions(stream, count).await?;
        let answers: Vec<_> = questions.into_iter().map(|question| self.standing(question) as u8).collect();
        stream.write_all(&answers).await?;
        stream.flush().await
    }

    fn standing(&self, (task, hash): CopyQuestion) -> CopyStanding {
        let is_wanted = self.wants_for(task, &hash);
        if is_wanted && self.is_owed(&hash) {
            return CopyStanding::Owes;
        } else if self.is_whole(&hash) {
            return if is_wanted { CopyStanding::Keeps } else { CopyStanding::Has };
        }
        let idle = if is_wanted { CopyStanding::Wants } else { CopyStanding::Lacks };
        self.inner().background.standing(&hash).unwrap_or(idle)
    }
}

pub(super) async fn read_questions<R: AsyncRead + Unpin>(stream: &mut R, count: u64) -> io::Result<Vec<CopyQuestion>> {
    if count > QUESTIONS_MAX as u64 {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "too many questions about blobs"));
    }
    let mut questions = Vec::new();
    for _ in 0..count {
        let mut task = TaskId::default();
        let mut hash = BlobHash([0; 32]);
        stream.read_exact(&mut task.0).await?;
        stream.read_exact(&mut hash.0).await?;
        questions.push((task, hash));
    }
    Ok(questions)
}
